/*
 * states.h - the states that a worker keeps, by session and key, within a budget of memory.
 *
 * Those that were used longest ago are dropped first. One that waits for more of its history stays,
 * or an entity that is larger than the budget would never be served.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_WORK_STATES_H
#define CMD_TROUPE_WORK_STATES_H

#include <sys/queue.h>

#include "actors/contract/registry.h"

struct tr_key {
	uint64_t number;
	uint32_t session;
};

struct tr_state {
	struct tr_state *next; /* in its bucket */
	struct tr_key key;
	TAILQ_ENTRY(tr_state) use;
	const struct ac_type *type;
	struct rt_bytes entity; /* "type/id", with a zero byte behind it */
	const char *id;
	uint64_t seq;
	size_t bytes;   /* with what troupe_alloc gave it */
	size_t counted; /* of them in tr_states.bytes */
	bool droppable; /* it is in tr_states.uses */
	max_align_t data[];
};

struct tr_states {
	struct tr_state **buckets;
	size_t mask, count, bytes, budget_bytes;
	TAILQ_HEAD(, tr_state) uses; /* the oldest first */
};

void tr_states_init(struct tr_states *states, size_t budget_bytes);
void tr_states_done(struct tr_states *states);
struct tr_state *tr_states_find(const struct tr_states *states, struct tr_key key); /* or NULL */
/* It is needed soon: the processor begins to fetch it. */
void tr_states_expect(const struct tr_states *states, struct tr_key key);
/* A state of zeroes, in the place of one with that key. */
struct tr_state *tr_states_add(struct tr_states *states, struct tr_key key,
	const struct ac_type *type, struct rt_bytes id);
/* After a turn. loading: more of its history follows. Others may be dropped. */
void tr_states_used(struct tr_states *states, struct tr_state *state, bool loading);
void tr_states_drop(struct tr_states *states, struct tr_state *state); /* NULL is a no-op */
void tr_states_drop_session(struct tr_states *states, uint32_t session);

#endif
