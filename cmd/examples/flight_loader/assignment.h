/*
 * assignment.h - parses one row of an assignment file, which says to which rotation a leg belongs
 * and which airplane flies it.
 */
#ifndef CMD_EXAMPLES_FLIGHT_LOADER_ASSIGNMENT_H
#define CMD_EXAMPLES_FLIGHT_LOADER_ASSIGNMENT_H

#include "cmd/examples/flight/series.h"
#include "cmd/examples/flight_loader/csv.h"

extern const char *const ld_row_columns[]; /* the column names, for ld_csv_open */

struct ld_assignment {
	/* Borrowed from the cells; `airplane` is "" if the row names none. */
	const char *rotation, *airplane;
	struct flight_dated_leg leg; /* only the fields that identify the leg are set */
};

/* Parses the cells of one row. Returns false if a cell is invalid; *out_fault then describes the
 * first such cell. */
bool ld_row_read(
	const char *const *cells, struct ld_assignment *out, struct flight_diagnostic *out_fault);

#define LD_ROW_CHARS 48u
/* Formats the leg of a row as people write it: ZZ101 FRA-LIS 2026-06-01 0700. */
void ld_row_print(const struct flight_dated_leg *leg, char out[LD_ROW_CHARS]);

#endif
