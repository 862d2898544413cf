/*
 * template.h - the JSON of a call, with placeholders that are filled anew for each call.
 *
 * {{id}} the entity, {{key}} its number, {{other}} another entity, {{n}} the number of the call,
 * {{1..100}} a number, {{text 20}} so many letters, {{uuid}}, {{a|b|c}} one of these.
 *
 * Memory:  borrows the text that it was read from.
 * Limits:  PR_PAYLOAD_MAX when filled. Threads: any may fill.
 */
#ifndef CMD_TROUPE_BENCH_TEMPLATE_H
#define CMD_TROUPE_BENCH_TEMPLATE_H

#include "cmd/troupe/bench/keys.h"

struct tr_piece;

struct tr_template {
	struct rt_bytes text;
	struct tr_piece *pieces; /* NULL: it has no placeholder */
	size_t count;
	size_t size_max; /* when filled */
};

/* What placeholders are filled from. */
struct tr_filling {
	struct rt_bytes prefix; /* of ids, escaped for JSON; at most PR_ID_MAX bytes */
	const struct tr_keys *keys;
	uint32_t key;
	uint64_t number;
	struct rt_random random;
};

/* RT_E_INVAL: a placeholder is unknown, or it would not be JSON. Done may follow in any case. */
RT_NODISCARD rt_err tr_template_read(
	struct rt_bytes text, struct tr_template *out, struct rt_errinfo *info);
/* In `room`, which has size_max bytes, or the text itself. */
struct rt_bytes tr_template_fill(
	const struct tr_template *template, struct tr_filling *filling, char *buffer);
void tr_template_done(struct tr_template *template);

/* Writes at most 20 digits; returns the place behind them. */
char *tr_template_digits(char *at, uint64_t number);

#endif
