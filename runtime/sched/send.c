#include <stdlib.h>
#include <string.h>

#include "runtime/base/bytes.h"
#include "runtime/sched/core.h"

#define CHUNK_ENVELOPES 4096u

/* ---- pool: the first envelope of a chunk links the chunks ---- */

static RT_COLD void pool_grow(struct rt_thread *thread)
{
	struct rt_envelope *chunk =
		RT_MUST(aligned_alloc(RT_CACHELINE, CHUNK_ENVELOPES * sizeof(struct rt_envelope)));
	chunk->next = thread->pool.chunks;
	thread->pool.chunks = chunk;
	thread->pool.left = CHUNK_ENVELOPES - 1;
}

static struct rt_envelope *pool_take(struct rt_thread *thread)
{
	struct rt_envelope *env = thread->pool.free;
	if (__builtin_expect(env != NULL, 1)) {
		thread->pool.free = env->next;
		return env;
	}
	if (thread->pool.left == 0) {
		pool_grow(thread);
	}
	return &thread->pool.chunks[CHUNK_ENVELOPES - thread->pool.left--];
}

void rt_envelope_pool_done(struct rt_thread *thread)
{
	while (thread->pool.chunks != NULL) {
		struct rt_envelope *chunk = thread->pool.chunks;
		thread->pool.chunks = chunk->next;
		free(chunk);
	}
}

struct rt_envelope *rt_envelope_new(struct rt_thread *thread, uint32_t type)
{
	RT_DASSERT(rt_is_owner(thread));
	struct rt_envelope *env = pool_take(thread);
	env->from = RT_REF_NONE;
	env->ask = 0;
	env->type = type;
	env->size = 0;
	env->lane = RT_REQUEST;
	env->flags = 0;
	memset(&env->body, 0, sizeof(env->body));
	return env;
}

void rt_envelope_drop(struct rt_envelope *env)
{
	if ((env->flags & RT_ENV_OUT) != 0) {
		env->flags &= (uint8_t)~RT_ENV_OUT;
		if (env->body.out.drop != NULL) {
			env->body.out.drop(env->body.out.bytes);
		}
	}
}

void rt_envelope_free(struct rt_thread *thread, struct rt_envelope *env)
{
	rt_envelope_drop(env);
	rt_envelope_put(thread, env);
}

/* ---- here ---- */

static void send_deliver(struct rt_thread *thread, struct rt_actor *actor, struct rt_envelope *env)
{
	env->next = NULL;
	if (actor->head == NULL) {
		actor->head = env;
	} else {
		actor->tail->next = env;
	}
	actor->tail = env;
	actor->count++;
	thread->run.queued++;
	if (actor->state == RT_ACTOR_IDLE) {
		rt_run_push(thread, actor);
	}
}

/* ---- elsewhere ---- */

static void publish_to(struct rt_thread *thread, uint32_t to)
{
	struct rt_out *out = &thread->lanes.out[to];
	out->unpublished = 0;
	bool any = rt_lane_publish(out->lane[RT_ANSWER]);
	any |= rt_lane_publish(out->lane[RT_REQUEST]);
	struct rt_thread *there = thread->system->threads[to];
	if (any && rt_call_ring(&there->call, RT_CALL_LANE(thread->index))) {
		thread->stats.wakes++;
		thread->system->ports.wake(thread->system->ports.arg, there);
	}
}

static void send_put(struct rt_thread *thread, uint32_t to, struct rt_envelope *env)
{
	struct rt_out *out = &thread->lanes.out[to];
	rt_lane_put(out->lane[env->lane], env);
	rt_envelope_put(thread, env); /* the payload has moved with the copy */
	thread->lanes.dirty |= UINT64_C(1) << to;
	if (++out->unpublished >= RT_LANE_BATCH) {
		publish_to(thread, to);
	}
}

/* An answer that finds no room in the lane waits here, in order. There are never too many: each is
 * for an actor that has a question or a refused request outstanding. */
static void send_owe(struct rt_thread *thread, uint32_t to, struct rt_envelope *env)
{
	struct rt_out *out = &thread->lanes.out[to];
	env->next = NULL;
	if (out->owed_first == NULL) {
		out->owed_first = env;
	} else {
		out->owed_last->next = env;
	}
	out->owed_last = env;
	thread->lanes.dirty |= UINT64_C(1) << to;
}

static void send_settle(struct rt_thread *thread, uint32_t to)
{
	struct rt_out *out = &thread->lanes.out[to];
	while (out->owed_first != NULL && rt_lane_has_room(out->lane[RT_ANSWER])) {
		struct rt_envelope *env = out->owed_first;
		out->owed_first = env->next;
		send_put(thread, to, env);
	}
}

void rt_publish(struct rt_thread *thread)
{
	uint64_t left = 0;
	for (uint64_t dirty = thread->lanes.dirty; dirty != 0; dirty &= dirty - 1) {
		uint32_t to = (uint32_t)__builtin_ctzll(dirty);
		if (rt_chance(thread, 4)) {
			left |= UINT64_C(1) << to;
			continue;
		}
		send_settle(thread, to);
		publish_to(thread, to);
		if (thread->lanes.out[to].owed_first != NULL) {
			left |= UINT64_C(1) << to;
		}
	}
	thread->lanes.dirty = left;
}

static bool has_too_many_refusals(struct rt_thread *thread, struct rt_ref from)
{
	if (__builtin_expect(thread->lanes.refusals_unread == 0, 1) ||
		rt_ref_thread(from) != thread->index) {
		return false;
	}
	const struct rt_actor *actor = rt_actor_resolve(thread, from);
	return actor != NULL && rt_refusals_full(actor);
}

static rt_err send_away(struct rt_thread *thread, struct rt_envelope *env)
{
	uint32_t to = rt_ref_thread(env->to);
	if (rt_ref_is_none(env->to) || to >= thread->system->thread_count) {
		rt_dead_letter(thread, env, RT_DEAD_GONE);
		return RT_OK;
	}
	struct rt_out *out = &thread->lanes.out[to];
	bool room = env->lane == RT_ANSWER ? out->owed_first == NULL
					   : !has_too_many_refusals(thread, env->from);
	if (room && !rt_chance(thread, 16) && rt_lane_has_room(out->lane[env->lane])) {
		send_put(thread, to, env);
		return RT_OK;
	}
	if (env->lane == RT_ANSWER) {
		send_owe(thread, to, env);
		return RT_OK;
	}
	thread->run.refused = true;
	return RT_E_FULL;
}

rt_err rt_send(struct rt_thread *thread, struct rt_envelope *env)
{
	RT_DASSERT(rt_is_owner(thread));
	if (rt_ref_thread(env->to) != thread->index) {
		return send_away(thread, env);
	}
	struct rt_actor *actor = rt_actor_resolve(thread, env->to);
	if (__builtin_expect(actor == NULL, 0)) {
		rt_dead_letter(thread, env, RT_DEAD_GONE);
		return RT_OK;
	}
	if (actor->count >= actor->cap && env->lane == RT_REQUEST) {
		thread->run.refused = true;
		return RT_E_FULL;
	}
	send_deliver(thread, actor, env);
	return RT_OK;
}

static inline rt_err send_tell(struct rt_thread *thread, struct rt_ref from, struct rt_ref to,
	uint32_t type, struct rt_bytes bytes)
{
	RT_ASSERT(bytes.size <= RT_INLINE_MAX);
	struct rt_envelope *env = rt_envelope_new(thread, type);
	/* Nearly all are a word or two, and a call of memcpy for so little is dear. */
	if (bytes.size == 8) {
		memcpy(env->body.bytes, bytes.data, 8);
	} else if (bytes.size == 16) {
		memcpy(env->body.bytes, bytes.data, 16);
	} else if (bytes.size > 0) {
		memcpy(env->body.bytes, bytes.data, bytes.size);
	}
	env->size = (uint16_t)bytes.size;
	env->from = from;
	env->to = to;
	rt_err err = rt_send(thread, env);
	if (__builtin_expect(err != RT_OK, 0)) {
		rt_envelope_put(thread, env);
	}
	return err;
}

rt_err rt_tell(
	struct rt_actor *self, struct rt_ref to, uint32_t type, const void *bytes, size_t size)
{
	struct rt_thread *thread = rt_thread_here(self);
	return send_tell(thread, rt_actor_self(self), to, type, rt_bytes_of(bytes, size));
}

rt_err rt_thread_tell(
	struct rt_thread *thread, struct rt_ref to, uint32_t type, const void *bytes, size_t size)
{
	return send_tell(thread, RT_REF_NONE, to, type, rt_bytes_of(bytes, size));
}

/* ---- from elsewhere ---- */

/* True: the request is too much for its mailbox and goes back, or is dropped when nobody asks. */
static bool is_too_much(const struct rt_actor *actor, const struct rt_envelope *env)
{
	return env->lane == RT_REQUEST && actor->count >= actor->cap &&
	       actor->count - actor->cap >= RT_HEADROOM;
}

/* Whether the way back has room for a refusal. */
static bool can_refuse(struct rt_thread *thread, struct rt_ref from)
{
	uint32_t to = rt_ref_thread(from);
	if (rt_ref_is_none(from) || to == thread->index || to >= thread->system->thread_count) {
		return true;
	}
	return rt_lane_has_room(thread->lanes.out[to].lane[RT_ANSWER]);
}

static void send_back(struct rt_thread *thread, struct rt_envelope *env)
{
	if (rt_ref_is_none(env->from)) {
		rt_dead_letter(thread, env, RT_DEAD_REFUSED);
		return;
	}
	thread->stats.bounced++;
	if (env->ask != 0) {
		rt_answer_send(thread, env, RT_MSG_BUSY);
	} else {
		env->ask = env->type;
		rt_answer_send(thread, env, RT_MSG_REFUSED);
	}
}

static void take_in(struct rt_thread *thread, struct rt_actor *actor, struct rt_envelope *env)
{
	if (actor == NULL) {
		rt_dead_letter(thread, env, RT_DEAD_GONE);
		return;
	}
	if (env->type == RT_MSG_REFUSED && env->lane == RT_ANSWER) {
		actor->refusals++;
		thread->lanes.refusals_unread++;
	}
	send_deliver(thread, actor, env);
}

/* False: envelopes stay in the lane because their refusals would find no room. Answers are always
 * taken, so this cannot be a circle. */
static bool send_drain(struct rt_thread *thread, uint32_t from, enum rt_class class)
{
	struct rt_lane *lane = thread->lanes.in[from][class];
	const struct rt_envelope *in;
	rt_lane_look(lane);
	while ((in = rt_lane_peek(lane)) != NULL) {
		struct rt_actor *actor = rt_actor_resolve(thread, in->to);
		bool back = actor != NULL && is_too_much(actor, in);
		if (back && !can_refuse(thread, in->from)) {
			break;
		}
		struct rt_envelope *env = pool_take(thread);
		*env = *in;
		rt_lane_next(lane);
		if (back) {
			send_back(thread, env);
		} else {
			take_in(thread, actor, env);
		}
	}
	rt_lane_release(lane);
	return in == NULL;
}

static void drain_all(struct rt_thread *thread)
{
	uint64_t skip = 0;
	if (__builtin_expect(thread->chaos != NULL, 0)) {
		skip = rt_random_next(thread->chaos);
	}
	for (uint64_t open = thread->lanes.open & ~skip; open != 0; open &= open - 1) {
		if (thread->run.queued >= RT_QUEUED_MAX && thread->run.first != NULL) {
			break;
		}
		uint32_t from = (uint32_t)__builtin_ctzll(open) - 2;
		bool whole = send_drain(thread, from, RT_ANSWER);
		if (send_drain(thread, from, RT_REQUEST) && whole) {
			thread->lanes.open &= ~RT_CALL_LANE(from);
		}
	}
}

void rt_intake(struct rt_thread *thread)
{
	uint64_t called = rt_call_take(&thread->call);
	if ((called & RT_CALL_POST) != 0) {
		rt_posts_take(thread);
	}
	thread->lanes.open |= called & ~(RT_CALL_POST | RT_CALL_PARKED);
	if (thread->lanes.open != 0) {
		drain_all(thread);
	}
}

void rt_actor_prefetch(const struct rt_thread *thread, struct rt_ref ref)
{
	uint32_t index = (uint32_t)ref.bits & RT_INDEX_MASK;
	if (index < thread->cells.made) {
		const struct rt_actor *actor =
			&thread->cells.slabs[index / RT_SLAB_CELLS][index % RT_SLAB_CELLS];
		__builtin_prefetch(actor);
		__builtin_prefetch(&actor->data);
	}
}
