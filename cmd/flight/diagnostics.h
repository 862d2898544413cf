/*
 * diagnostics.h - what is wrong with a file, each kind once: where it is found first, where else, and how
 * often.
 *
 * Threads: one.
 */
#ifndef CMD_FLIGHT_DIAGNOSTICS_H
#define CMD_FLIGHT_DIAGNOSTICS_H

#include <stdbool.h>

#include "actors/apps/flight/diagnostic.h"
#include "proto/json.h"

#define LD_KINDS_MAX 64u
#define LD_LINES_MAX 4u /* of a kind that are named, after the first */

struct ld_kind {
	struct flight_diagnostic first;
	uint32_t count;
	uint32_t lines[LD_LINES_MAX]; /* where it is found again */
};
struct ld_kinds {
	struct ld_kind list[LD_KINDS_MAX];
	uint32_t count;
	uint32_t others; /* diagnostics of further kinds */
};

void ld_kinds_add(struct ld_kinds *kinds, const struct flight_diagnostic *diagnostic);

/* Does it help to say what was found? An empty cell does, a column that is not there does not. */
bool ld_kind_found(const struct flight_diagnostic *diagnostic);
/* What is wrong, without place and code: "column std: expected a time like 0700". */
void ld_kind_message(struct pr_buffer *out, const struct flight_diagnostic *diagnostic);
/* Likewise with what was found and where else: `...: "7am" (also in lines 4 and 5)`. */
void ld_kind_print(struct pr_buffer *out, const struct ld_kind *kind);

#endif
