#include "runtime/base/hash.h"
#include "runtime/sched/core.h"

/* The limit as it is; in a simulation any number from 1 to it. */
static inline uint32_t slice_limit(struct rt_thread *thread, uint32_t limit)
{
	bool simulated = __builtin_expect(thread->chaos != NULL, 0);
	return simulated ? 1 + rt_random_below(thread->chaos, limit) : limit;
}

static void put_back(struct rt_thread *thread, struct rt_actor *actor, struct rt_envelope *env)
{
	env->next = actor->head;
	if (actor->head == NULL) {
		actor->tail = env;
	}
	actor->head = env;
	actor->count++;
	thread->run.queued++;
}

/* The asker learns that there will be no answer. */
static void end_failed_message(struct rt_thread *thread, struct rt_envelope *env)
{
	thread->run.current = NULL;
	rt_envelope_drop(env);
	if (env->ask != 0 && env->lane == RT_REQUEST) {
		rt_answer_send(thread, env, RT_MSG_FAILED);
	} else {
		rt_envelope_free(thread, env);
	}
}

/* What the turn said about its message. */
static void after_message(struct rt_thread *thread, struct rt_actor *actor, struct rt_envelope *env,
	enum rt_turn turn)
{
	switch (turn) {
	case RT_AGAIN:
		put_back(thread, actor, env);
		break;
	case RT_KEEP:
		break;
	case RT_FAIL:
		end_failed_message(thread, env);
		break;
	case RT_DONE:
	case RT_STOP:
		if (__builtin_expect((env->flags & RT_ENV_OUT) != 0, 0)) {
			rt_envelope_drop(env);
		}
		rt_envelope_put(thread, env);
		break;
	}
}

static enum rt_turn run_message(struct rt_thread *thread, struct rt_actor *actor)
{
	struct rt_envelope *env = actor->head;
	actor->head = env->next;
	actor->count--;
	thread->run.queued--;
	thread->run.current = env;
	if (__builtin_expect(thread->chaos != NULL, 0)) {
		/* Where a payload lies in memory is chance. */
		uint64_t word = (env->flags & RT_ENV_OUT) != 0 ? 0 : env->body.words[0];
		uint64_t what = env->to.bits ^ rt_hash_mix(env->type) ^ word;
		thread->trace = rt_hash_mix(thread->trace ^ what);
	}
	enum rt_turn turn = __builtin_expect(env->lane == RT_REQUEST, 1)
				    ? actor->behaviour->turn(actor, env)
				    : rt_answer_turn(thread, actor, env);
	if (thread->run.current != NULL) {
		after_message(thread, actor, env, turn);
	}
	return turn;
}

/* Puts the answers in a mailbox before its requests; the order within each class stays. An actor
 * that waits for room with RT_AGAIN would else never read the refusals that keep it waiting. */
static void answers_first(struct rt_actor *actor)
{
	struct rt_envelope *first[2] = {NULL, NULL};
	struct rt_envelope **end[2] = {&first[0], &first[1]};
	struct rt_envelope *last[2] = {NULL, NULL};
	for (struct rt_envelope *env = actor->head; env != NULL; env = env->next) {
		last[env->lane] = env;
		*end[env->lane] = env;
		end[env->lane] = &env->next;
	}
	*end[RT_REQUEST] = NULL;
	*end[RT_ANSWER] = first[RT_REQUEST];
	actor->head = first[RT_ANSWER];
	actor->tail = last[RT_REQUEST] != NULL ? last[RT_REQUEST] : last[RT_ANSWER];
}

static void after_turn(struct rt_thread *thread, struct rt_actor *actor, enum rt_turn last)
{
	if (last == RT_AGAIN && thread->run.refused) {
		if (actor->refusals > 0 && rt_refusals_full(actor)) {
			answers_first(actor);
		}
		actor->state = RT_ACTOR_STALLED;
		actor->run_next = thread->run.stalled;
		thread->run.stalled = actor;
	} else {
		rt_actor_ready(thread, actor);
	}
}

static void run_actor(struct rt_thread *thread, struct rt_actor *actor)
{
	RT_DASSERT(actor->state == RT_ACTOR_RUNNABLE);
	actor->state = RT_ACTOR_RUNNING;
	thread->run.refused = false;
	uint32_t quantum = slice_limit(thread, RT_QUANTUM);
	uint32_t count = 0;
	enum rt_turn turn = RT_DONE;
	while (turn <= RT_KEEP && count < quantum && actor->head != NULL) {
		turn = run_message(thread, actor);
		count++;
		if ((actor->flags & RT_ACTOR_STOP_ASKED) != 0) {
			turn = RT_STOP;
		}
	}
	thread->run.current = NULL;
	thread->stats.messages += count;
	if (turn <= RT_AGAIN) {
		after_turn(thread, actor, turn);
		return;
	}
	actor->state = RT_ACTOR_IDLE;
	if (turn == RT_STOP) {
		rt_actor_bury(thread, actor);
	} else {
		thread->stats.failures++;
		rt_actor_ready(thread, actor);
	}
}

static bool run_actors(struct rt_thread *thread)
{
	uint32_t turns = 0;
	uint32_t most = slice_limit(thread, RT_ROUND_TURNS);
	while (thread->run.first != NULL && turns < most) {
		struct rt_actor *actor = thread->run.first;
		thread->run.first = actor->run_next;
		if (__builtin_expect(actor->state != RT_ACTOR_RUNNABLE, 0)) {
			rt_actor_release(thread, actor); /* stopped while it was listed */
			continue;
		}
		run_actor(thread, actor);
		turns++;
	}
	return turns > 0;
}

/* Actors whose last send was refused try again, once a round and after the others. */
static void slice_unstall(struct rt_thread *thread)
{
	struct rt_actor *actor = thread->run.stalled;
	thread->run.stalled = NULL;
	while (actor != NULL) {
		struct rt_actor *next = actor->run_next;
		if (actor->state == RT_ACTOR_DEAD) {
			rt_actor_release(thread, actor);
		} else {
			rt_run_push(thread, actor);
		}
		actor = next;
	}
}

bool rt_slice_is_idle(const struct rt_thread *thread)
{
	return thread->run.first == NULL && thread->run.posts_first == NULL &&
	       atomic_load_explicit(&thread->call, memory_order_relaxed) == 0;
}

bool rt_slice_is_stuck(const struct rt_thread *thread)
{
	return thread->run.stalled != NULL || thread->lanes.open != 0 || thread->lanes.dirty != 0;
}

static uint64_t look_at_clock(struct rt_thread *thread)
{
	const struct rt_ports *ports = &thread->system->ports;
	uint64_t now_ns = ports->now_ns(ports->arg);
	thread->run.now_ms = now_ns / 1000000;
	return now_ns;
}

/* Runs the hook at the end of a turn. While more work waits, the hook waits too, for some rounds:
 * it makes fewer and larger writes and frames then, which on a busy machine is a fifth more
 * commands. */
static void end_turn(struct rt_thread *thread)
{
	uint32_t most = slice_limit(thread, RT_TURN_ROUNDS);
	if (++thread->run.rounds >= most || rt_slice_is_idle(thread)) {
		thread->run.rounds = 0;
		thread->run.hook(thread, thread->run.hook_arg);
	}
}

static void run_round(struct rt_thread *thread)
{
	rt_intake(thread);
	bool ran = rt_timers_fire(thread);
	ran |= rt_posts_run(thread, RT_ROUND_POSTS);
	slice_unstall(thread);
	ran |= run_actors(thread);
	if ((ran || thread->run.rounds > 0) && thread->run.hook != NULL) {
		end_turn(thread);
	}
	rt_publish(thread);
}

void rt_slice(struct rt_thread *thread, uint64_t budget_ns)
{
	struct rt_thread *outer = rt_thread_current;
	rt_thread_current = thread;
	thread->run.in_slice = true;
	uint64_t end = look_at_clock(thread) + budget_ns;
	do {
		run_round(thread);
	} while (thread->run.first != NULL && look_at_clock(thread) < end);
	thread->run.in_slice = false;
	rt_thread_current = outer;
}
