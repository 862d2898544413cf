/*
 * plan.h - builds the plan of a load from its two files: which legs go to which rotation, in which
 * order, and which airplanes fly each rotation.
 *
 * Invalid content in a file does not make ld_plan_make fail; it is recorded in the plan's
 * diagnostics. A plan may be executed if ld_plan_good returns true.
 *
 * Memory:  the plan owns everything, about 50 bytes for each dated leg.
 * Threads: one thread builds the plan; afterwards any thread may read it.
 */
#ifndef CMD_EXAMPLES_FLIGHT_LOADER_PLAN_H
#define CMD_EXAMPLES_FLIGHT_LOADER_PLAN_H

#include "cmd/examples/flight/series.h"
#include "cmd/examples/flight_loader/diagnostics.h"
#include "runtime/base/err.h"

#define LD_NONE            UINT32_MAX
#define LD_DIAGNOSTICS_MAX 1000u /* further diagnostics are only counted */

struct ld_row {
	uint32_t leg;
	/* index of the next row of the same rotation (sequence of flights), or LD_NONE */
	uint32_t next;
};
struct ld_rotation {
	char *label;
	/* indexes of the first and last row of the rotation (a sequence of legs that one airplane
	 * flies) */
	uint32_t first, last;
	uint32_t airplane; /* index of the airplane assigned last, or LD_NONE */
};
struct ld_pair { /* the assignment of an airplane to a rotation */
	uint32_t rotation;
	uint32_t next; /* index of the next pair of the same airplane, or LD_NONE */
};
struct ld_airplane {
	char *registration;
	/* indexes in plan->pairs of the airplane's first and last assignment */
	uint32_t first, last;
};

struct ld_plan {
	struct flight_dated_leg *legs;
	struct ld_row *rows; /* the rows of the assignment file that matched a flight leg */
	struct ld_rotation *rotations;
	struct ld_airplane *airplanes;
	struct ld_pair *pairs;
	uint32_t leg_count, row_count, rotation_count, airplane_count, pair_count;

	uint32_t leg_records; /* number of leg records in the schedule file */
	bool assigned;        /* true if the assignment file was read */
	/* Rows in the assignment file, and how many of them matched no leg. */
	uint32_t asked, unmatched;

	struct flight_diagnostic diagnostics[LD_DIAGNOSTICS_MAX];
	uint32_t diagnostic_count;                 /* also counts those beyond LD_DIAGNOSTICS_MAX */
	uint32_t severe[FLIGHT_FILE_REJECTED + 1]; /* number of diagnostics of each severity */
	/* Invalid records of the schedule and invalid rows of the assignment. A lenient load skips
	 * them; any other load is refused. */
	uint32_t wrong_records, wrong_rows;
	struct ld_kinds kinds; /* all diagnostics, grouped by kind */
};

struct ld_files {
	const char *schedule; /* path of the SSIM file. Both files may be compressed with gzip */
	/* Path of the assignment file, or NULL. It is not read if the schedule is invalid. */
	const char *assignment;
	bool lenient; /* skip invalid records; see ld_plan_good */
	/* the last day of a leg's period if the SSIM file gives it no end (ssim.h) */
	int32_t horizon;
};

/* Reads the files and builds the plan. Returns RT_E_INVAL for a file of the wrong kind, or RT_E_IO,
 * RT_E_CORRUPT, RT_E_TOOLARGE or RT_E_NOMEM; info names the file and the reason. */
rt_err ld_plan_make(const struct ld_files *files, struct ld_plan **out, struct rt_errinfo *info);
/* Frees the plan. Does nothing for NULL. */
void ld_plan_free(struct ld_plan *plan);

/* Returns true if the plan may be executed. With `lenient`, rejected records do not prevent that,
 * provided that something is left to load. */
bool ld_plan_good(const struct ld_plan *plan, bool lenient);
/* Returns the number of legs that no row of the assignment matched. */
uint32_t ld_plan_unassigned(const struct ld_plan *plan);
/* Returns true if diagnostics with this code are about the assignment file, not the schedule. */
bool ld_plan_of_assignment(enum flight_code code);

#endif
