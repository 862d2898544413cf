#include "runtime/sched/ask.h"

#include <stdlib.h>
#include <string.h>

#include "runtime/sched/core.h"

#define CHUNK_SLOTS        256u
#define TIMEOUT_DEFAULT_MS 10000u
#define TIMEOUT_LISTS      8u

enum kind {
	FREE,
	ASK,
	ALARM
};

/* One question or alarm of an actor of this worker. */
struct rt_pending {
	struct rt_timer timer; /* ALARM, or an ASK that is in no list */
	uint64_t due_ms;       /* ASK */
	struct rt_ref who;
	rt_ask_fn *then; /* ASK */
	void *arg;
	uint64_t word; /* ALARM */
	uint32_t type;
	uint32_t next, prev; /* ALARM: the actor's others; ASK: of its list; FREE: next free */
	uint32_t list;       /* of timeouts; RT_NO_INDEX: none */
	uint32_t generation, slot;
	enum kind kind;
};

/* The questions with one timeout, which is the order in which they are due: most questions of a
 * program have one of a few timeouts, and a heap of them costs more than the question. */
struct rt_timeouts {
	struct rt_timer timer; /* for the first one, or earlier */
	uint64_t timeout_ms;   /* 0: the list was never used */
	uint32_t first, last;
};

/* ---- slots ---- */

static struct rt_pending *ask_slot_at(const struct rt_thread *thread, uint32_t slot)
{
	return &thread->asks.chunks[slot / CHUNK_SLOTS][slot % CHUNK_SLOTS];
}

static void ask_on_timer(struct rt_thread *thread, struct rt_timer *timer);

static struct rt_pending *slot_new(struct rt_thread *thread)
{
	uint32_t slot = thread->asks.made;
	if (slot >= RT_PENDING_MAX) {
		return NULL;
	}
	if (thread->asks.chunks == NULL) {
		thread->asks.chunks =
			RT_MUST(calloc(RT_PENDING_MAX / CHUNK_SLOTS, sizeof(*thread->asks.chunks)));
	}
	struct rt_pending **chunk = &thread->asks.chunks[slot / CHUNK_SLOTS];
	if (*chunk == NULL) {
		*chunk = RT_MUST(calloc(CHUNK_SLOTS, sizeof(struct rt_pending)));
	}
	thread->asks.made++;
	struct rt_pending *pending = ask_slot_at(thread, slot);
	pending->slot = slot;
	pending->generation = 1;
	pending->list = RT_NO_INDEX;
	rt_timer_init(&pending->timer, ask_on_timer);
	return pending;
}

/* asks.free is a slot + 1, so that a zeroed worker has none. */
static struct rt_pending *slot_take(struct rt_thread *thread, enum kind kind, struct rt_ref who)
{
	struct rt_pending *pending;
	if (thread->asks.free != 0) {
		pending = ask_slot_at(thread, thread->asks.free - 1);
		thread->asks.free = pending->next;
	} else {
		pending = slot_new(thread);
		if (pending == NULL) {
			return NULL;
		}
	}
	RT_ASSERT(pending->kind == FREE);
	pending->kind = kind;
	pending->who = who;
	thread->asks.count++;
	return pending;
}

/* ---- timeouts ---- */

static void time_out(struct rt_thread *thread, struct rt_pending *pending);

static void ask_list_remove(struct rt_thread *thread, struct rt_pending *pending)
{
	struct rt_timeouts *list = &thread->asks.timeouts[pending->list];
	if (pending->prev != RT_NO_INDEX) {
		ask_slot_at(thread, pending->prev)->next = pending->next;
	} else {
		list->first = pending->next;
	}
	if (pending->next != RT_NO_INDEX) {
		ask_slot_at(thread, pending->next)->prev = pending->prev;
	} else {
		list->last = pending->prev;
	}
	pending->list = RT_NO_INDEX;
}

/* The timer is not stopped when the first one is answered: it looks at the list when it fires. */
static void on_list_timer(struct rt_thread *thread, struct rt_timer *timer)
{
	struct rt_timeouts *list = (struct rt_timeouts *)timer;
	uint64_t now_ms = rt_thread_now_ms(thread);
	while (list->first != RT_NO_INDEX) {
		struct rt_pending *pending = ask_slot_at(thread, list->first);
		if (pending->due_ms > now_ms) {
			rt_timer_start(thread, timer, pending->due_ms - now_ms);
			return;
		}
		ask_list_remove(thread, pending);
		time_out(thread, pending);
	}
}

static struct rt_timeouts *ask_list_of(struct rt_thread *thread, uint32_t timeout_ms)
{
	if (__builtin_expect(thread->asks.timeouts == NULL, 0)) {
		thread->asks.timeouts =
			RT_MUST(calloc(TIMEOUT_LISTS, sizeof(*thread->asks.timeouts)));
	}
	for (uint32_t i = 0; i < TIMEOUT_LISTS; i++) {
		struct rt_timeouts *list = &thread->asks.timeouts[i];
		if (list->timeout_ms == timeout_ms) {
			return list;
		}
		bool unused = list->timeout_ms == 0;
		if (unused || (list->first == RT_NO_INDEX && list->timer.place == 0)) {
			rt_timer_init(&list->timer, on_list_timer);
			list->timeout_ms = timeout_ms;
			list->first = list->last = RT_NO_INDEX;
			return list;
		}
	}
	return NULL;
}

static void start_timeout(struct rt_thread *thread, struct rt_pending *pending, uint32_t timeout_ms)
{
	struct rt_timeouts *list = ask_list_of(thread, timeout_ms);
	if (list == NULL) {
		rt_timer_start(thread, &pending->timer, timeout_ms);
		return;
	}
	pending->due_ms = rt_thread_now_ms(thread) + timeout_ms;
	pending->list = (uint32_t)(list - thread->asks.timeouts);
	pending->next = RT_NO_INDEX;
	pending->prev = list->last;
	if (list->last != RT_NO_INDEX) {
		ask_slot_at(thread, list->last)->next = pending->slot;
	} else {
		list->first = pending->slot;
	}
	list->last = pending->slot;
	if (list->timer.place == 0) {
		rt_timer_start(thread, &list->timer, timeout_ms);
	}
}

static void end_timeout(struct rt_thread *thread, struct rt_pending *pending)
{
	if (pending->list != RT_NO_INDEX) {
		ask_list_remove(thread, pending);
	} else {
		rt_timer_stop(thread, &pending->timer);
	}
}

static void alarm_unlink(struct rt_thread *thread, struct rt_pending *pending)
{
	struct rt_actor *actor = rt_actor_resolve(thread, pending->who);
	if (pending->prev != RT_NO_INDEX) {
		ask_slot_at(thread, pending->prev)->next = pending->next;
	} else if (actor != NULL) {
		actor->more->alarms = pending->next;
	}
	if (pending->next != RT_NO_INDEX) {
		ask_slot_at(thread, pending->next)->prev = pending->prev;
	}
}

static void slot_free(struct rt_thread *thread, struct rt_pending *pending)
{
	RT_ASSERT(pending->kind != FREE);
	end_timeout(thread, pending);
	if (pending->kind == ALARM) {
		alarm_unlink(thread, pending);
	}
	pending->kind = FREE;
	pending->generation += pending->generation == UINT32_MAX ? 2 : 1;
	pending->next = thread->asks.free;
	thread->asks.free = pending->slot + 1;
	thread->asks.count--;
}

static uint64_t ask_id_of(const struct rt_pending *pending)
{
	return (uint64_t)pending->generation << 32 | pending->slot;
}

static struct rt_pending *ask_find(struct rt_thread *thread, uint64_t id, struct rt_ref who)
{
	uint32_t slot = (uint32_t)id;
	if (slot >= thread->asks.made) {
		return NULL;
	}
	struct rt_pending *pending = ask_slot_at(thread, slot);
	bool same = pending->generation == (uint32_t)(id >> 32) && pending->kind != FREE;
	return same && rt_ref_equal(pending->who, who) ? pending : NULL;
}

void rt_pending_drop(struct rt_thread *thread, const struct rt_envelope *env)
{
	struct rt_pending *pending = ask_find(thread, env->ask, env->to);
	if (pending != NULL) {
		slot_free(thread, pending);
	}
}

void rt_pending_done(struct rt_thread *thread)
{
	for (uint32_t i = 0; i < thread->asks.made; i += CHUNK_SLOTS) {
		free(thread->asks.chunks[i / CHUNK_SLOTS]);
	}
	free(thread->asks.chunks);
	free(thread->asks.timeouts);
}

/* The time is over. The slot stays until its message is handled: an answer that is in the mailbox
 * already still wins, and a cancelled alarm is recognised. */
static void time_out(struct rt_thread *thread, struct rt_pending *pending)
{
	if (rt_actor_resolve(thread, pending->who) == NULL) {
		slot_free(thread, pending);
		return;
	}
	bool ask = pending->kind == ASK;
	struct rt_envelope *env = rt_envelope_new(thread, ask ? RT_MSG_TIMEOUT : pending->type);
	thread->stats.timeouts += ask ? 1 : 0;
	env->to = pending->who;
	env->from = ask ? RT_REF_NONE : pending->who;
	env->ask = ask_id_of(pending);
	env->lane = RT_ANSWER;
	env->flags = ask ? 0 : RT_ENV_ALARM;
	env->body.words[0] = ask ? 0 : pending->word;
	env->size = ask ? 0 : sizeof(pending->word);
	rt_err err = rt_send(thread, env);
	RT_ASSERT(err == RT_OK);
}

static void ask_on_timer(struct rt_thread *thread, struct rt_timer *timer)
{
	time_out(thread, (struct rt_pending *)timer);
}

/* ---- questions ---- */

rt_err rt_ask(struct rt_actor *self, struct rt_ref to, struct rt_envelope *env, uint32_t timeout_ms,
	rt_ask_fn *then, void *arg)
{
	struct rt_thread *thread = rt_thread_here(self);
	struct rt_pending *pending = slot_take(thread, ASK, rt_actor_self(self));
	if (pending == NULL) {
		return RT_E_NOMEM;
	}
	pending->then = then;
	pending->arg = arg;
	env->to = to;
	env->from = pending->who;
	env->ask = ask_id_of(pending);
	env->lane = RT_REQUEST;
	start_timeout(thread, pending, timeout_ms != 0 ? timeout_ms : TIMEOUT_DEFAULT_MS);
	rt_err err = rt_send(thread, env);
	if (err != RT_OK) {
		slot_free(thread, pending);
		env->ask = 0;
	}
	return err;
}

static enum rt_turn continue_ask(
	struct rt_thread *thread, struct rt_actor *actor, struct rt_envelope *env)
{
	uint64_t id = env->ask;
	struct rt_pending *pending = ask_find(thread, id, env->to);
	if (pending == NULL || pending->kind != ASK) {
		thread->run.current = NULL;
		rt_dead_letter(thread, env, RT_DEAD_LATE);
		return RT_DONE;
	}
	env->ask = 0;
	env->flags |= RT_ENV_SEEN;
	enum rt_turn turn = pending->then(actor, env, pending->arg);
	if (turn == RT_AGAIN && thread->run.current != NULL) {
		end_timeout(thread, pending);
		env->ask = id;
		env->flags &= (uint8_t)~RT_ENV_SEEN;
		return turn;
	}
	slot_free(thread, pending);
	return turn;
}

enum rt_turn rt_answer_turn(
	struct rt_thread *thread, struct rt_actor *actor, struct rt_envelope *env)
{
	if ((env->flags & RT_ENV_SEEN) != 0) {
		return actor->behaviour->turn(actor, env);
	}
	if (env->type == RT_MSG_REFUSED) {
		RT_ASSERT(actor->refusals > 0 && thread->lanes.refusals_unread > 0);
		actor->refusals--;
		thread->lanes.refusals_unread--;
	} else if ((env->flags & RT_ENV_ALARM) != 0) {
		struct rt_pending *pending = ask_find(thread, env->ask, env->to);
		if (pending == NULL) { /* cancelled */
			thread->run.current = NULL;
			rt_envelope_free(thread, env);
			return RT_DONE;
		}
		slot_free(thread, pending);
		env->ask = 0;
		env->flags = 0;
	} else {
		return continue_ask(thread, actor, env);
	}
	env->flags |= RT_ENV_SEEN;
	return actor->behaviour->turn(actor, env);
}

/* ---- answers ---- */

void rt_answer_send(struct rt_thread *thread, struct rt_envelope *env, uint32_t type)
{
	struct rt_ref from = env->from;
	env->from = env->to;
	env->to = from;
	env->lane = RT_ANSWER;
	env->type = type;
	rt_err err = rt_send(thread, env);
	RT_ASSERT(err == RT_OK); /* answers are never refused */
}

void rt_reply(struct rt_actor *self, struct rt_envelope *env, uint32_t type, const void *bytes,
	size_t size)
{
	RT_ASSERT(size <= RT_INLINE_MAX && type < RT_MSG_FIRST);
	struct rt_thread *thread = rt_thread_here(self);
	rt_envelope_drop(env);
	env->type = type;
	env->size = (uint16_t)size;
	if (size > 0) {
		memmove(env->body.bytes, bytes, size);
	}
	if (env == thread->run.current) {
		thread->run.current = NULL;
	}
	if (env->ask == 0 || env->lane != RT_REQUEST || rt_ref_is_none(env->from)) {
		env->ask = 0;
		rt_dead_letter(thread, env, RT_DEAD_LATE);
		return;
	}
	rt_answer_send(thread, env, type);
}

/* ---- alarms ---- */

rt_err rt_alarm_start(struct rt_actor *self, uint64_t after_ms, uint32_t type, uint64_t word,
	struct rt_alarm *out)
{
	struct rt_thread *thread = rt_thread_here(self);
	struct rt_more *more = rt_more_of(self);
	struct rt_pending *pending = slot_take(thread, ALARM, rt_actor_self(self));
	if (pending == NULL) {
		return RT_E_NOMEM;
	}
	pending->type = type;
	pending->word = word;
	pending->prev = RT_NO_INDEX;
	pending->next = more->alarms;
	if (more->alarms != RT_NO_INDEX) {
		ask_slot_at(thread, more->alarms)->prev = pending->slot;
	}
	more->alarms = pending->slot;
	rt_timer_start(thread, &pending->timer, after_ms);
	out->bits = ask_id_of(pending);
	return RT_OK;
}

bool rt_alarm_cancel(struct rt_actor *self, struct rt_alarm alarm)
{
	struct rt_thread *thread = rt_thread_here(self);
	struct rt_pending *pending = ask_find(thread, alarm.bits, rt_actor_self(self));
	if (pending == NULL || pending->kind != ALARM) {
		return false;
	}
	slot_free(thread, pending);
	return true;
}

void rt_alarms_end_all(struct rt_thread *thread, struct rt_more *more)
{
	while (more->alarms != RT_NO_INDEX) {
		slot_free(thread, ask_slot_at(thread, more->alarms));
	}
}
