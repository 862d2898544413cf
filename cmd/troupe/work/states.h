/*
 * states.h - a worker's cache of entity states, with a memory budget. A state is found by the
 * session and by the number that the node uses for the entity in that session (struct tr_key).
 *
 * The least recently used states are evicted first. A state that is waiting for more of its history
 * is never evicted; otherwise an entity larger than the budget could never be served.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_WORK_STATES_H
#define CMD_TROUPE_WORK_STATES_H

#include <sys/queue.h>

#include "actors/catalog/registry.h"

struct tr_key {
	uint64_t number;
	uint32_t session;
};

struct tr_state {
	struct tr_state *next; /* the next state in the same hash bucket */
	struct tr_key key;
	TAILQ_ENTRY(tr_state) use;
	const struct ac_type *type;
	struct rt_bytes entity; /* "type/id", followed by a NUL byte */
	const char *id;
	uint64_t seq;
	size_t bytes;   /* size of the state, including its memory from troupe_alloc */
	size_t counted; /* how many of those bytes tr_states.bytes includes so far */
	bool droppable; /* true while the state is in the eviction list tr_states.uses */
	max_align_t data[];
};

struct tr_states {
	struct tr_state **buckets;
	size_t mask, count, bytes, budget_bytes;
	TAILQ_HEAD(, tr_state) uses; /* the eviction list, least recently used first */
};

void tr_states_init(struct tr_states *states, size_t budget_bytes);
void tr_states_done(struct tr_states *states);
/* Returns the state with this key, or NULL. */
struct tr_state *tr_states_find(const struct tr_states *states, struct tr_key key);
/* Prefetches the state with this key into the CPU cache, because it is needed soon. */
void tr_states_expect(const struct tr_states *states, struct tr_key key);
/* Adds a zeroed state, replacing any state with the same key. */
struct tr_state *tr_states_add(struct tr_states *states, struct tr_key key,
	const struct ac_type *type, struct rt_bytes id);
/* Marks the state as used after a turn, and evicts other states if the budget is exceeded.
 * `loading` is true if more of its history follows, which protects it from eviction. */
void tr_states_used(struct tr_states *states, struct tr_state *state, bool loading);
/* Frees a state. Does nothing for NULL. */
void tr_states_drop(struct tr_states *states, struct tr_state *state);
void tr_states_drop_session(struct tr_states *states, uint32_t session);

#endif
