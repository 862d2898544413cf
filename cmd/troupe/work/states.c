/* states.c - a hash table of entity states with LRU eviction. */
#include "cmd/troupe/work/states.h"

#include "actors/module/out.h"
#include "cmd/troupe/work/fault.h"
#include "runtime/base/assert.h"
#include "runtime/base/crash.h"
#include "runtime/base/hash.h"

#define BUCKETS_MIN    1024u
#define LINE_BYTES     64u
#define FETCHED_BYTES  256u
#define OVERHEAD_BYTES 32u /* per state: malloc's overhead, and its share of the buckets */

/* Returns the hash bucket of an entity state's key. A node assigns consecutive key numbers within a
 * session, so these states rarely share a bucket. */
static struct tr_state **states_bucket(const struct tr_states *states, struct tr_key key)
{
	return &states->buckets[(key.number + rt_hash_mix(key.session)) & states->mask];
}

void tr_states_expect(const struct tr_states *states, struct tr_key key)
{
	const char *state = (const char *)*states_bucket(states, key);
	for (size_t at = 0; state != NULL && at < FETCHED_BYTES; at += LINE_BYTES) {
		__builtin_prefetch(state + at, 1);
	}
}

static struct tr_state **states_slot(const struct tr_states *states, struct tr_key key)
{
	struct tr_state **slot = states_bucket(states, key);
	while (*slot != NULL &&
		((*slot)->key.number != key.number || (*slot)->key.session != key.session)) {
		slot = &(*slot)->next;
	}
	return slot;
}

static void states_grow(struct tr_states *states)
{
	struct tr_state **old = states->buckets;
	size_t count = states->mask + 1;
	states->buckets = RT_MUST(calloc(2 * count, sizeof(*old)));
	states->mask = 2 * count - 1;
	for (size_t i = 0; i < count; i++) {
		for (struct tr_state *state = old[i], *next; state != NULL; state = next) {
			next = state->next;
			state->next = NULL;
			*states_slot(states, state->key) = state;
		}
	}
	free(old);
}

void tr_states_init(struct tr_states *states, size_t budget_bytes)
{
	*states = (struct tr_states){.mask = BUCKETS_MIN - 1, .budget_bytes = budget_bytes};
	states->buckets = RT_MUST(calloc(BUCKETS_MIN, sizeof(*states->buckets)));
	TAILQ_INIT(&states->uses);
}

void tr_states_done(struct tr_states *states)
{
	for (size_t i = 0; i <= states->mask; i++) {
		for (struct tr_state *state = states->buckets[i], *next; state != NULL;
			state = next) {
			next = state->next;
			tr_states_drop(states, state);
		}
	}
	free(states->buckets);
}

struct tr_state *tr_states_find(const struct tr_states *states, struct tr_key key)
{
	return *states_slot(states, key);
}

struct tr_state *tr_states_add(
	struct tr_states *states, struct tr_key key, const struct ac_type *type, struct rt_bytes id)
{
	const struct troupe_aggregate *aggregate = ac_type_aggregate(type);
	size_t name_size = strlen(aggregate->name);
	size_t size = sizeof(struct tr_state) + aggregate->state_size + name_size + id.size + 2;
	tr_states_drop(states, tr_states_find(states, key));
	if (++states->count > states->mask) {
		states_grow(states);
	}
	struct tr_state *state = RT_MUST(calloc(1, size));
	char *entity = (char *)state->data + aggregate->state_size;
	memcpy(entity, aggregate->name, name_size);
	entity[name_size] = '/';
	state->id = memcpy(entity + name_size + 1, id.data, id.size);
	state->entity = rt_bytes_of(entity, name_size + 1 + id.size);
	state->key = key;
	state->type = type;
	state->bytes = size + OVERHEAD_BYTES;
	*states_slot(states, key) = state;
	return state;
}

void tr_states_used(struct tr_states *states, struct tr_state *state, bool loading)
{
	if (state->droppable) {
		TAILQ_REMOVE(&states->uses, state, use);
	}
	states->bytes += state->bytes - state->counted;
	state->counted = state->bytes;
	for (struct tr_state *old = TAILQ_FIRST(&states->uses), *next;
		old != NULL && states->bytes > states->budget_bytes; old = next) {
		next = TAILQ_NEXT(old, use);
		tr_states_drop(states, old);
	}
	state->droppable = !loading;
	if (state->droppable) {
		TAILQ_INSERT_TAIL(&states->uses, state, use);
	}
}

void tr_states_drop(struct tr_states *states, struct tr_state *state)
{
	if (state == NULL) {
		return;
	}
	const struct troupe_aggregate *aggregate = ac_type_aggregate(state->type);
	if (aggregate->done != NULL) {
		size_t *last = ac_memory_account(NULL);
		tr_fault_reset_timer();
		rt_crash_enter("done", state->entity, (struct rt_bytes){0});
		aggregate->done(state->data);
		rt_crash_leave();
		ac_memory_account(last);
	}
	if (state->droppable) {
		TAILQ_REMOVE(&states->uses, state, use);
	}
	*states_slot(states, state->key) = state->next;
	states->count--;
	states->bytes -= state->counted;
	free(state);
}

void tr_states_drop_session(struct tr_states *states, uint32_t session)
{
	for (size_t i = 0; i <= states->mask; i++) {
		for (struct tr_state *state = states->buckets[i], *next; state != NULL;
			state = next) {
			next = state->next;
			if (state->key.session == session) {
				tr_states_drop(states, state);
			}
		}
	}
}
