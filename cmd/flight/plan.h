/*
 * plan.h - what a load will do, made from its two files: which legs go to which rotation, in which
 * order, and which airplanes fly it.
 *
 * A file with something wrong in it is no error: the plan's diagnostics tell. It may be carried out
 * when ld_plan_good says yes.
 *
 * Memory:  the plan owns everything; about 50 bytes a dated leg.
 * Threads: one makes it, any read.
 */
#ifndef CMD_FLIGHT_PLAN_H
#define CMD_FLIGHT_PLAN_H

#include "actors/apps/flight/series.h"
#include "cmd/flight/diagnostics.h"
#include "runtime/base/err.h"

#define LD_NONE            UINT32_MAX
#define LD_DIAGNOSTICS_MAX 1000u /* kept; the others are counted */

struct ld_row {
	uint32_t leg;
	uint32_t next; /* row of the same rotation, or LD_NONE */
};
struct ld_rotation {
	char *label;
	uint32_t first, last; /* rows */
	uint32_t airplane;    /* that was assigned to it last, or LD_NONE */
};
struct ld_pair { /* an airplane is assigned to a rotation */
	uint32_t rotation;
	uint32_t next; /* pair of the same airplane, or LD_NONE */
};
struct ld_airplane {
	char *registration;
	uint32_t first, last; /* pairs */
};

struct ld_plan {
	struct flight_dated_leg *legs;
	struct ld_row *rows; /* those that found their leg */
	struct ld_rotation *rotations;
	struct ld_airplane *airplanes;
	struct ld_pair *pairs;
	uint32_t leg_count, row_count, rotation_count, airplane_count, pair_count;

	uint32_t leg_records;      /* of the schedule */
	bool assigned;             /* the assignment was read */
	uint32_t asked, unmatched; /* rows of the assignment; those without a leg */

	struct flight_diagnostic diagnostics[LD_DIAGNOSTICS_MAX];
	uint32_t diagnostic_count;                 /* all, kept or not */
	uint32_t severe[FLIGHT_FILE_REJECTED + 1]; /* how many of each severity */
	uint32_t wrong_records, wrong_rows;        /* left out, or the reason to refuse the load */
	struct ld_kinds kinds;                     /* all of them */
};

struct ld_files {
	const char *schedule;   /* SSIM; both may be compressed with gzip */
	const char *assignment; /* not read when the schedule is not good; NULL: none */
	bool lenient;           /* see ld_plan_good */
	int32_t horizon;        /* see ssim.h */
};

/* RT_E_IO, RT_E_INVAL (another kind of file), RT_E_CORRUPT, RT_E_TOOLARGE, RT_E_NOMEM: info says
 * which file and why. */
RT_NODISCARD rt_err ld_plan_make(
	const struct ld_files *files, struct ld_plan **out, struct rt_errinfo *info);
void ld_plan_free(struct ld_plan *plan); /* NULL is a no-op */

/* lenient: records that are rejected are done without; but something must be left to load. */
bool ld_plan_good(const struct ld_plan *plan, bool lenient);
/* Legs that no row asked for. */
uint32_t ld_plan_unassigned(const struct ld_plan *plan);
/* The diagnostic is about the assignment, not the schedule. */
bool ld_plan_of_assignment(enum flight_code code);

#endif
