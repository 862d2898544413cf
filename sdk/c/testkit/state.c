/* state.c - tracks the memory of aggregate states, and checks that replaying events and restoring a
 * snapshot give the same state. */
#include <malloc.h>
#include <search.h>

#include "actors/module/rules.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "sdk/c/testkit/test.h"

/* An entity's state is checked after each of its first 100 steps, however large the state is. */
#define STEPS_CHECKED 100u
/* after those steps, a state is checked once every (its size / STEP_BYTES) steps */
#define STEP_BYTES    256u

struct tk_state {
	size_t bytes; /* bytes from troupe_alloc; must be the first member */
	void *blocks; /* the blocks from troupe_alloc, in a tsearch(3) tree */
	void *data;
	struct tk_entity *entity;
};

static int state_order_blocks(const void *one, const void *other)
{
	return ((uintptr_t)one > (uintptr_t)other) - ((uintptr_t)one < (uintptr_t)other);
}

static void state_took(size_t *account, void *block, size_t kept)
{
	struct tk_state *state = (struct tk_state *)account;
	size_t size = malloc_usable_size(block);
	/* The whole block is hashed, so no byte may stay uninitialised. */
	if (size > kept) {
		memset((char *)block + kept, 0xa5, size - kept);
	}
	(void)RT_MUST(tsearch(block, &state->blocks, state_order_blocks));
}

static void state_gives(size_t *account, void *block)
{
	struct tk_state *state = (struct tk_state *)account;
	if (tdelete(block, &state->blocks, state_order_blocks) == NULL) {
		tk_fail("%s frees memory twice, or memory that did not come from troupe_alloc",
			state->entity->aggregate->name);
	}
}

void *tk_state_enter(struct tk_state *state)
{
	static const struct ac_memory_watcher watcher = {state_took, state_gives};
	ac_memory_account(&state->bytes);
	ac_memory_watch(&watcher);
	return state->data;
}

void tk_state_leave(void)
{
	ac_memory_account(NULL);
	ac_memory_watch(NULL);
}

struct tk_state *tk_state_new(struct tk_entity *entity)
{
	struct tk_state *state = RT_MUST(calloc(1, sizeof(*state)));
	state->entity = entity;
	state->data = RT_MUST(calloc(1, entity->aggregate->state_size));
	if (entity->aggregate->init != NULL) {
		entity->aggregate->init(tk_state_enter(state), entity->id);
		tk_state_leave();
	}
	return state;
}

void tk_state_free(struct tk_state *state)
{
	if (state == NULL) {
		return;
	}
	const struct troupe_aggregate *aggregate = state->entity->aggregate;
	if (aggregate->done != NULL) {
		aggregate->done(tk_state_enter(state));
		tk_state_leave();
	}
	if (state->bytes != 0) {
		tk_fail("%s leaks: %zu bytes from troupe_alloc are left when its state is freed",
			aggregate->name, state->bytes);
	}
	free(state->data);
	free(state);
}

static void state_hash_block(const void *node, VISIT visit, void *hash)
{
	void *block = *(void *const *)node;
	if (visit == postorder || visit == leaf) {
		*(uint64_t *)hash +=
			rt_hash_mix(rt_hash(block, malloc_usable_size(block)) ^ (uintptr_t)block);
	}
}

uint64_t tk_state_hash(const struct tk_state *state)
{
	uint64_t hash = rt_hash(state->data, state->entity->aggregate->state_size);
	twalk_r(state->blocks, state_hash_block, &hash);
	return hash;
}

bool tk_state_is_due(struct tk_entity *entity)
{
	entity->credit_bytes += STEP_BYTES;
	if (entity->steps++ >= STEPS_CHECKED &&
		entity->credit_bytes < entity->state->bytes + entity->aggregate->state_size) {
		return false;
	}
	entity->credit_bytes = 0;
	return true;
}

bool tk_state_evolve(struct tk_state *state, const struct ac_projection_event *event)
{
	struct troupe_event read = tk_event_read(state->entity, event);
	bool fits = state->entity->aggregate->evolve(tk_state_enter(state), &read);
	tk_state_leave();
	return fits;
}

void tk_state_check_pointers(struct tk_state *state)
{
	const char *field = ac_rules_stray(state->entity->aggregate, state->data);
	if (field != NULL) {
		tk_fail("evolve of %s points the field %s to memory that is not the state's: use "
			"troupe_format, TROUPE_NEW or TROUPE_APPEND",
			state->entity->aggregate->name, field);
	}
}

/* ---- snapshots ---- */
bool tk_state_restore(struct tk_state *state, const ProtobufCMessage *snapshot)
{
	const struct troupe_aggregate *aggregate = state->entity->aggregate;
	if (aggregate->restore == NULL || snapshot->descriptor != aggregate->snapshot) {
		tk_fail("%s is not the snapshot message of %s", snapshot->descriptor->name,
			aggregate->name);
	}
	bool good = aggregate->restore(tk_state_enter(state), snapshot);
	tk_state_leave();
	return good;
}

static struct rt_bytes state_save(struct tk_state *state, struct troupe_out *out)
{
	const struct troupe_aggregate *aggregate = state->entity->aggregate;
	ac_out_begin_state(out, aggregate);
	aggregate->save(tk_state_enter(state), out);
	tk_state_leave();
	if (!out->has_reply || out->reply_type != aggregate->snapshot) {
		tk_fail("the save function of %s did not write a %s. %s", aggregate->name,
			aggregate->snapshot->name, out->defect);
	}
	return ac_out_piece(out, &out->reply);
}

static const char *state_show(struct tk_state *state)
{
	struct troupe_test *test = state->entity->test;
	struct rt_bytes saved = state_save(state, &test->codec.scratch);
	return tk_show(test, tk_unpack(test, state->entity->aggregate->snapshot, saved));
}

void tk_state_expect(const char *what, struct tk_state *expected, struct tk_state *found)
{
	struct troupe_out one = {0}, other = {0};
	bool same = expected->entity->aggregate->save == NULL ||
		    rt_bytes_equal(state_save(expected, &one), state_save(found, &other));
	ac_out_done(&one);
	ac_out_done(&other);
	if (!same) {
		tk_expect(what, state_show(expected), state_show(found));
		tk_fail("%s", what);
	}
}

struct tk_state *tk_state_restored(struct tk_entity *entity)
{
	const struct troupe_aggregate *aggregate = entity->aggregate;
	struct rt_errinfo info = {0};
	if (aggregate->save == NULL || entity->seq == 0) {
		return NULL;
	}
	struct rt_bytes saved = state_save(entity->state, &entity->test->codec.scratch);
	if (pr_validate_large(aggregate->snapshot, saved, &info) == RT_E_PROTO) {
		tk_fail("the snapshot of %s cannot be read: %s", aggregate->name, info.text);
	}
	struct tk_state *state = tk_state_new(entity);
	ProtobufCMessage *snapshot =
		protobuf_c_message_unpack(aggregate->snapshot, NULL, saved.size, saved.data);
	if (snapshot == NULL || !tk_state_restore(state, snapshot)) {
		tk_fail("restore returns false for the snapshot that save wrote: %s",
			state_show(entity->state));
	}
	protobuf_c_message_free_unpacked(snapshot, NULL);
	tk_state_expect("the state from a snapshot differs from the state from the events",
		entity->state, state);
	return state;
}

struct tk_state *tk_state_replayed(struct tk_entity *entity)
{
	const struct troupe_test *test = entity->test;
	struct tk_state *state = tk_state_new(entity);
	bool fits = entity->origin == NULL || tk_state_restore(state, entity->origin);
	for (size_t i = entity->first; fits && i < entity->end; i++) {
		fits = test->log[i].entity != entity ||
		       tk_state_evolve(state, &test->log[i].stored);
	}
	if (!fits) {
		tk_fail("%s cannot replay its own events: evolve or restore returns false",
			entity->aggregate->name);
	}
	tk_state_expect(
		"the same events give a different state the second time", entity->state, state);
	return state;
}

/* ---- steps ---- */
static void state_replace(struct tk_state *state)
{
	tk_state_free(state->entity->state);
	state->entity->state = state;
}

static struct tk_entity *state_with_snapshots(struct troupe_test *test)
{
	struct tk_entity *entity = tk_entity_chosen(test);
	if (entity->aggregate->save == NULL) {
		tk_fail("%s has no snapshots", entity->aggregate->name);
	}
	return entity;
}

void troupe_given_state(struct troupe_test *test, uint64_t seq, const ProtobufCMessage *snapshot)
{
	struct tk_entity *entity = tk_entity_chosen(test);
	entity->origin = tk_unpack(test, snapshot->descriptor, tk_pack(test, snapshot));
	entity->first = test->log_count;
	entity->seq = seq;
	state_replace(tk_state_new(entity));
	if (!tk_state_restore(entity->state, entity->origin)) {
		tk_fail("restore returns false for %s", tk_show(test, snapshot));
	}
}

void troupe_when_replayed(struct troupe_test *test)
{
	state_replace(tk_state_replayed(tk_entity_chosen(test)));
}

void troupe_when_restored(struct troupe_test *test)
{
	struct tk_state *state = tk_state_restored(state_with_snapshots(test));
	if (state != NULL) {
		state_replace(state);
	}
}

void troupe_then_state(struct troupe_test *test, const ProtobufCMessage *state)
{
	tk_expect("the state differs", tk_show(test, state),
		state_show(state_with_snapshots(test)->state));
}

size_t troupe_test_memory(struct troupe_test *test)
{
	return tk_entity_chosen(test)->state->bytes;
}
