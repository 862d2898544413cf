/*
 * assignment.h - a row of an assignment: which leg goes to which rotation, and which airplane flies it.
 */
#ifndef CMD_FLIGHT_ASSIGNMENT_H
#define CMD_FLIGHT_ASSIGNMENT_H

#include "actors/apps/flight/series.h"
#include "cmd/flight/csv.h"

extern const char *const ld_row_columns[]; /* for ld_csv_open */

struct ld_assignment {
	const char *rotation, *airplane; /* borrowed; airplane: "" for none */
	struct flight_dated_leg leg;     /* its key */
};

/* False: *out_fault says what is wrong with the first cell that is. */
bool ld_row_read(const char *const *cells, struct ld_assignment *out, struct ld_fault *out_fault);

#define LD_ROW_CHARS 48u
/* The leg that is asked for, as people write it: ZZ101 FRA-LIS 2026-06-01 0700. */
void ld_row_print(const struct flight_dated_leg *leg, char out[LD_ROW_CHARS]);

#endif
