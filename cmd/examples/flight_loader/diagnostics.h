/*
 * diagnostics.h - groups the errors and warnings of an input file by kind. Each kind keeps its
 * first occurrence, a few further line numbers, and a count.
 *
 * Threads: one.
 */
#ifndef CMD_EXAMPLES_FLIGHT_LOADER_DIAGNOSTICS_H
#define CMD_EXAMPLES_FLIGHT_LOADER_DIAGNOSTICS_H

#include "cmd/examples/flight/diagnostic.h"
#include "proto/json.h"

#define LD_KINDS_MAX 64u
#define LD_LINES_MAX 4u /* line numbers kept for each kind, besides the first */

struct ld_kind {
	struct flight_diagnostic first;
	uint32_t count;
	uint32_t lines[LD_LINES_MAX]; /* line numbers of the occurrences after `first` */
};
struct ld_kinds {
	struct ld_kind list[LD_KINDS_MAX];
	uint32_t count;
	uint32_t others; /* diagnostics whose kind did not fit into `list` */
};

void ld_kinds_add(struct ld_kinds *kinds, const struct flight_diagnostic *diagnostic);

/* Returns true if the error message should quote what was found in the input file. It should even
 * for an empty cell, but not if the whole column is missing. */
bool ld_kind_found(const struct flight_diagnostic *diagnostic);
/* Appends the problem without its location and code: "column std: expected a time like 0700". */
void ld_kind_message(struct pr_buffer *out, const struct flight_diagnostic *diagnostic);
/* Appends the problem, the text that was found and the further lines: `...: "7am" (also in lines 4
 * and 5)`. */
void ld_kind_print(struct pr_buffer *out, const struct ld_kind *kind);

#endif
