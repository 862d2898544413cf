/*
 * keys.h - which of the entities a call goes to.
 *
 * Memory: none; a draw takes the same time however many there are. Threads: any may draw.
 */
#ifndef CMD_TROUPE_BENCH_KEYS_H
#define CMD_TROUPE_BENCH_KEYS_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"
#include "runtime/base/random.h"

enum tr_keys_kind {
	TR_KEYS_UNIFORM,
	TR_KEYS_SEQUENTIAL,
	TR_KEYS_ZIPF, /* entity k in proportion to 1 / (k + 1)^exponent */
	TR_KEYS_HOT   /* so many of the calls to so many of the entities, the first ones */
};

struct tr_keys {
	enum tr_keys_kind kind;
	double exponent, hot_entities, hot_calls; /* the last two are shares of 1 */
	/* Set by tr_keys_spread. */
	uint32_t count, hot_count;
	double zipf_low, zipf_high;
};

/* uniform, sequential, zipf, zipf:1.2, hot, hot:10%:90% */
RT_NODISCARD rt_err tr_keys_read(
	struct rt_bytes text, struct tr_keys *out, struct rt_errinfo *info);
void tr_keys_print(const struct tr_keys *keys, char *out, size_t capacity);
void tr_keys_spread(struct tr_keys *keys, uint32_t count); /* over at least one entity */
/* Below count. number: of the call, from 0. */
uint32_t tr_keys_draw(const struct tr_keys *keys, uint64_t number, struct rt_random *random);

/* Even over [0, 1). */
static inline double tr_keys_random_unit(struct rt_random *random)
{
	return (double)(rt_random_next(random) >> 11) * 0x1p-53;
}

#endif
