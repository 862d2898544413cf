/*
 * template.h - a JSON payload with placeholders, which are filled again for each call.
 *
 *   {{id}}        the entity's id        {{1..100}}    a random number in that range
 *   {{key}}       the entity's number    {{text 20}}   that many random letters
 *   {{other}}     another entity's id    {{uuid}}      a random UUID
 *   {{n}}         the call's number      {{a|b|c}}     one of these, at random
 *
 * Memory:  a template borrows the text that it was parsed from.
 * Limits:  a filled template has at most PR_PAYLOAD_MAX bytes.
 * Threads: any thread may fill a template.
 */
#ifndef CMD_TROUPE_BENCH_TEMPLATE_H
#define CMD_TROUPE_BENCH_TEMPLATE_H

#include "cmd/troupe/bench/keys.h"

struct tr_piece;

struct tr_template {
	struct rt_bytes text;
	struct tr_piece *pieces; /* NULL if the text has no placeholder */
	size_t count;
	size_t size_max; /* the largest size of the filled text */
};

/* The values from which the placeholders of one call are filled. */
struct tr_filling {
	/* Prefix of entity ids, escaped for JSON; at most PR_ID_MAX bytes. */
	struct rt_bytes prefix;
	const struct tr_keys *keys;
	uint32_t key;
	uint64_t number;
	struct rt_random random;
};

/* Parses a template. Returns RT_E_INVAL if a placeholder is unknown or the filled text would not be
 * JSON. tr_template_done may be called even after a failure. */
rt_err tr_template_read(struct rt_bytes text, struct tr_template *out, struct rt_errinfo *info);
/* Fills the placeholders into `buffer`, which must hold size_max bytes, and returns the result.
 * Without placeholders it returns the template's own text. */
struct rt_bytes tr_template_fill(
	const struct tr_template *template, struct tr_filling *filling, char *buffer);
void tr_template_done(struct tr_template *template);

#endif
