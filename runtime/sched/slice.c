#include "runtime/base/hash.h"
#include "runtime/sched/core.h"

/* The limit as it is; in a simulation any number from 1 to it. */
static inline uint32_t slice_limit(struct rt_thread *worker, uint32_t limit)
{
	bool simulated = __builtin_expect(worker->chaos != NULL, 0);
	return simulated ? 1 + rt_random_below(worker->chaos, limit) : limit;
}

static void put_back(struct rt_thread *worker, struct rt_actor *actor, struct rt_envelope *env)
{
	env->next = actor->head;
	if (actor->head == NULL) {
		actor->tail = env;
	}
	actor->head = env;
	actor->count++;
	worker->run.queued++;
}

/* The asker learns that there will be no answer. */
static void end_failed_message(struct rt_thread *worker, struct rt_envelope *env)
{
	worker->run.current = NULL;
	rt_envelope_drop(env);
	if (env->ask != 0 && env->lane == RT_REQUEST) {
		rt_answer_send(worker, env, RT_MSG_FAILED);
	} else {
		rt_envelope_free(worker, env);
	}
}

/* What the turn said about its message. */
static void after_message(struct rt_thread *worker, struct rt_actor *actor, struct rt_envelope *env,
	enum rt_turn turn)
{
	switch (turn) {
	case RT_AGAIN:
		put_back(worker, actor, env);
		break;
	case RT_KEEP:
		break;
	case RT_FAIL:
		end_failed_message(worker, env);
		break;
	case RT_DONE:
	case RT_STOP:
		if (__builtin_expect((env->flags & RT_ENV_OUT) != 0, 0)) {
			rt_envelope_drop(env);
		}
		rt_envelope_put(worker, env);
		break;
	}
}

static enum rt_turn run_message(struct rt_thread *worker, struct rt_actor *actor)
{
	struct rt_envelope *env = actor->head;
	actor->head = env->next;
	actor->count--;
	worker->run.queued--;
	worker->run.current = env;
	if (__builtin_expect(worker->chaos != NULL, 0)) {
		/* Where a payload lies in memory is chance. */
		uint64_t word = (env->flags & RT_ENV_OUT) != 0 ? 0 : env->body.words[0];
		uint64_t what = env->to.bits ^ rt_hash_mix(env->type) ^ word;
		worker->trace = rt_hash_mix(worker->trace ^ what);
	}
	enum rt_turn turn = __builtin_expect(env->lane == RT_REQUEST, 1)
				    ? actor->behaviour->turn(actor, env)
				    : rt_answer_turn(worker, actor, env);
	if (worker->run.current != NULL) {
		after_message(worker, actor, env, turn);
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

static void after_turn(struct rt_thread *worker, struct rt_actor *actor, enum rt_turn last)
{
	if (last == RT_AGAIN && worker->run.refused) {
		if (actor->refusals > 0 && rt_refusals_full(actor)) {
			answers_first(actor);
		}
		actor->state = RT_ACTOR_STALLED;
		actor->run_next = worker->run.stalled;
		worker->run.stalled = actor;
	} else {
		rt_actor_ready(worker, actor);
	}
}

static void run_actor(struct rt_thread *worker, struct rt_actor *actor)
{
	RT_DASSERT(actor->state == RT_ACTOR_RUNNABLE);
	actor->state = RT_ACTOR_RUNNING;
	worker->run.refused = false;
	uint32_t quantum = slice_limit(worker, RT_QUANTUM);
	uint32_t count = 0;
	enum rt_turn turn = RT_DONE;
	while (turn <= RT_KEEP && count < quantum && actor->head != NULL) {
		turn = run_message(worker, actor);
		count++;
		if ((actor->flags & RT_ACTOR_STOP_ASKED) != 0) {
			turn = RT_STOP;
		}
	}
	worker->run.current = NULL;
	worker->stats.messages += count;
	if (turn <= RT_AGAIN) {
		after_turn(worker, actor, turn);
		return;
	}
	actor->state = RT_ACTOR_IDLE;
	if (turn == RT_STOP) {
		rt_actor_bury(worker, actor);
	} else {
		worker->stats.failures++;
		rt_actor_ready(worker, actor);
	}
}

static bool run_actors(struct rt_thread *worker)
{
	uint32_t turns = 0;
	uint32_t most = slice_limit(worker, RT_ROUND_TURNS);
	while (worker->run.first != NULL && turns < most) {
		struct rt_actor *actor = worker->run.first;
		worker->run.first = actor->run_next;
		if (__builtin_expect(actor->state != RT_ACTOR_RUNNABLE, 0)) {
			rt_actor_release(worker, actor); /* stopped while it was listed */
			continue;
		}
		run_actor(worker, actor);
		turns++;
	}
	return turns > 0;
}

/* Actors whose last send was refused try again, once a round and after the others. */
static void slice_unstall(struct rt_thread *worker)
{
	struct rt_actor *actor = worker->run.stalled;
	worker->run.stalled = NULL;
	while (actor != NULL) {
		struct rt_actor *next = actor->run_next;
		if (actor->state == RT_ACTOR_DEAD) {
			rt_actor_release(worker, actor);
		} else {
			rt_run_push(worker, actor);
		}
		actor = next;
	}
}

bool rt_slice_is_idle(const struct rt_thread *worker)
{
	return worker->run.first == NULL && worker->run.posts_first == NULL &&
	       atomic_load_explicit(&worker->call, memory_order_relaxed) == 0;
}

bool rt_slice_is_stuck(const struct rt_thread *worker)
{
	return worker->run.stalled != NULL || worker->lanes.open != 0 || worker->lanes.dirty != 0;
}

static uint64_t look_at_clock(struct rt_thread *worker)
{
	const struct rt_ports *ports = &worker->system->ports;
	uint64_t now_ns = ports->now_ns(ports->arg);
	worker->run.now_ms = now_ns / 1000000;
	return now_ns;
}

/* Runs the hook at the end of a turn. While more work waits, the hook waits too, for some rounds:
 * it makes fewer and larger writes and frames then, which on a busy machine is a fifth more
 * commands. */
static void end_turn(struct rt_thread *worker)
{
	uint32_t most = slice_limit(worker, RT_TURN_ROUNDS);
	if (++worker->run.rounds >= most || rt_slice_is_idle(worker)) {
		worker->run.rounds = 0;
		worker->run.hook(worker, worker->run.hook_arg);
	}
}

static void run_round(struct rt_thread *worker)
{
	rt_intake(worker);
	bool ran = rt_timers_fire(worker);
	ran |= rt_posts_run(worker, RT_ROUND_POSTS);
	slice_unstall(worker);
	ran |= run_actors(worker);
	if ((ran || worker->run.rounds > 0) && worker->run.hook != NULL) {
		end_turn(worker);
	}
	rt_publish(worker);
}

void rt_slice(struct rt_thread *worker, uint64_t budget_ns)
{
	struct rt_thread *outer = rt_thread_current;
	rt_thread_current = worker;
	worker->run.in_slice = true;
	uint64_t end = look_at_clock(worker) + budget_ns;
	do {
		run_round(worker);
	} while (worker->run.first != NULL && look_at_clock(worker) < end);
	worker->run.in_slice = false;
	rt_thread_current = outer;
}
