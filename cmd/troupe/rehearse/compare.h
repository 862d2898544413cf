/*
 * compare.h - compares the states that two releases compute for one entity, as JSON values.
 *
 * A field that only one release has is not a difference: it is counted in a table, and reported
 * once. A key that only one of two maps has is a difference. No schema describes a state, so the
 * two cases are told apart by position: keys count as fields at the top level, in the items of a
 * list, and in an object that has the fields of a declared message. A field that has been seen in
 * both releases is always compared.
 *
 * Threads: one.
 * Limits:  the table holds TR_STATE_FIELDS_MAX fields; further fields are always compared.
 */
#ifndef CMD_TROUPE_REHEARSE_COMPARE_H
#define CMD_TROUPE_REHEARSE_COMPARE_H

#include <jansson.h>

#include "cmd/troupe/options.h"
#include "proto/wire.h"
#include "proto/work.pb-c.h"

#define TR_STATE_FIELDS_MAX 512u
#define TR_PATH_BYTES       200u
#define TR_VALUE_BYTES      120u

enum tr_side {
	TR_OLD,
	TR_NEW,
	TR_SIDES
};

struct tr_difference {
	char path[TR_PATH_BYTES]; /* such as "lines[2].sku"; empty for the whole state */
	/* Each release's value as JSON, truncated with "..."; empty if the value is absent. */
	char values[TR_SIDES][TR_VALUE_BYTES];
};

struct tr_state_field {
	char pattern[TR_PATH_BYTES]; /* such as "lines[].note" or "byDay.*.total" */
	bool seen[TR_SIDES];
	uint64_t lone; /* number of entities in which only one release had the field */
	/* tr_comparer.round when `lone` was last raised, so that each comparison counts once */
	uint64_t last_round;
	/* the id of one entity in which only one release had the field */
	char example[PR_ID_MAX + 1];
};

/* The state of the comparison for the entities of one type. */
struct tr_comparer {
	const Troupe__Work__Type *declaration;
	const struct tr_texts *ignored; /* the patterns of --ignore */
	struct tr_state_field *fields;
	uint32_t field_count, field_cap;
	json_t *index; /* maps a field's path pattern to its index in `fields` */
	uint64_t round;
};

enum tr_verdict {
	TR_SAME,
	TR_DIFFERENT,
	TR_NO_JSON
};

void tr_comparer_init(struct tr_comparer *comparer, const Troupe__Work__Type *declaration,
	const struct tr_texts *ignored);
void tr_comparer_done(struct tr_comparer *comparer);
/* Compares the states that the two releases computed for an entity, and stores a difference in
 * *out. Pass NULL for `id` when comparing past states, so that comparer->fields, the table of the
 * fields seen in each release, stays unchanged. */
enum tr_verdict tr_comparer_compare(struct tr_comparer *comparer, const char *id,
	const struct rt_bytes states[TR_SIDES], struct tr_difference *out);

#endif
