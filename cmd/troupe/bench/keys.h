/*
 * keys.h - the distributions that choose the entity for each call of a load test.
 *
 * Memory:  none. A draw takes constant time, whatever the number of entities.
 * Threads: any thread may draw.
 */
#ifndef CMD_TROUPE_BENCH_KEYS_H
#define CMD_TROUPE_BENCH_KEYS_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"
#include "runtime/base/random.h"

enum tr_keys_kind {
	TR_KEYS_UNIFORM,
	TR_KEYS_SEQUENTIAL,
	TR_KEYS_ZIPF, /* entity k is drawn in proportion to 1 / (k + 1)^exponent */
	TR_KEYS_HOT   /* the share hot_calls of all calls goes to the first hot_count entities */
};

struct tr_keys {
	enum tr_keys_kind kind;
	/* hot_entities and hot_calls are fractions of 1. */
	double exponent, hot_entities, hot_calls;
	/* Set by tr_keys_spread. */
	uint32_t count, hot_count;
	double zipf_low, zipf_high;
};

/* Parses the value of --keys: uniform, sequential, zipf, zipf:1.2, hot or hot:10%:90%. */
rt_err tr_keys_read(struct rt_bytes text, struct tr_keys *out, struct rt_errinfo *info);
void tr_keys_print(const struct tr_keys *keys, char *out, size_t capacity);
/* Prepares the distribution for `count` entities, which must be at least 1. */
void tr_keys_spread(struct tr_keys *keys, uint32_t count);
/* Returns the index of an entity, below keys->count. `number` is the number of the call, from 0. */
uint32_t tr_keys_draw(const struct tr_keys *keys, uint64_t number, struct rt_random *random);

/* Returns a random number that is uniform in [0, 1). */
static inline double tr_keys_random_unit(struct rt_random *random)
{
	return (double)(rt_random_next(random) >> 11) * 0x1p-53;
}

#endif
