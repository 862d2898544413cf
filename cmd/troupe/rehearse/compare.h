/*
 * compare.h - compares the states that two releases have for one entity, as JSON values.
 *
 * A field that only one release has is no difference: it is counted in a table, and reported once.
 * But a key that only one map has is a difference, and no declaration describes a state. So keys
 * count as fields only at the top, in the items of a list, and in an object that has the fields of
 * a declared message. A field that both releases were seen to have is always compared.
 *
 * Threads: one.
 * Limits:  TR_STATE_FIELDS_MAX fields; further ones are compared.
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
	char path[TR_PATH_BYTES];              /* "lines[2].sku"; empty: the whole state */
	char values[TR_SIDES][TR_VALUE_BYTES]; /* JSON, cut off with "..."; empty: absent */
};

struct tr_state_field {
	char pattern[TR_PATH_BYTES]; /* "lines[].note", "byDay.*.total" */
	bool seen[TR_SIDES];
	uint64_t lone;               /* entities in which only one release had it */
	uint64_t last_round;         /* that counted in `lone` */
	char example[PR_ID_MAX + 1]; /* one of them */
};

/* For the entities of one type. */
struct tr_comparer {
	const Troupe__Work__Type *declaration;
	const struct tr_texts *ignored; /* patterns */
	struct tr_state_field *fields;
	uint32_t field_count, field_cap;
	json_t *index; /* pattern -> place in `fields` */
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
/* id NULL: these are states of the past, which leave the table as it is. */
enum tr_verdict tr_comparer_compare(struct tr_comparer *comparer, const char *id,
	const struct rt_bytes states[TR_SIDES], struct tr_difference *out);

#endif
