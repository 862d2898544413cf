#include <stdlib.h>
#include <string.h>

#include "runtime/sched/core.h"

static struct rt_actor *cell_at(const struct rt_thread *thread, uint32_t index)
{
	return &thread->cells.slabs[index / RT_SLAB_CELLS][index % RT_SLAB_CELLS];
}

/* ---- cells ---- */

static struct rt_actor *cell_new(struct rt_thread *thread)
{
	uint32_t index = thread->cells.made;
	if (index >= RT_ACTORS_MAX) {
		return NULL;
	}
	struct rt_actor **slab = &thread->cells.slabs[index / RT_SLAB_CELLS];
	if (*slab == NULL) {
		*slab = RT_MUST(aligned_alloc(128, RT_SLAB_CELLS * sizeof(struct rt_actor)));
	}
	thread->cells.made++;
	struct rt_actor *actor = &(*slab)[index % RT_SLAB_CELLS];
	actor->generation = 1;
	actor->address = thread->index << RT_INDEX_BITS | index;
	return actor;
}

static struct rt_actor *cell_take(struct rt_thread *thread)
{
	struct rt_actor *actor = thread->cells.free;
	if (actor != NULL) {
		RT_DASSERT(actor->state == RT_ACTOR_DEAD);
		thread->cells.free = actor->run_next;
		return actor;
	}
	return cell_new(thread);
}

void rt_actor_release(struct rt_thread *thread, struct rt_actor *actor)
{
	RT_ASSERT(actor->state == RT_ACTOR_DEAD && actor->head == NULL);
	actor->run_next = thread->cells.free;
	thread->cells.free = actor;
}

static bool is_outside(const struct rt_actor *actor)
{
	return actor->behaviour->state_size > RT_CELL_STATE;
}

/* ---- start ---- */

static const struct rt_behaviour nothing = {.name = "not started"};

static void cell_fill(
	struct rt_thread *thread, struct rt_actor *actor, const struct rt_behaviour *behaviour)
{
	actor->head = actor->tail = NULL;
	actor->run_next = NULL;
	actor->behaviour = behaviour;
	actor->count = 0;
	actor->cap = behaviour->mailbox_cap != 0 ? behaviour->mailbox_cap
						 : thread->system->options.mailbox_cap;
	actor->more = NULL;
	actor->state = RT_ACTOR_IDLE;
	actor->flags = 0;
	actor->refusals = 0;
	memset(&actor->data, 0, sizeof(actor->data));
	thread->cells.count++;
}

struct rt_more *rt_more_of(struct rt_actor *actor)
{
	if (actor->more == NULL) {
		actor->more = RT_MUST(calloc(1, sizeof(*actor->more)));
		actor->more->alarms = RT_NO_INDEX;
	}
	return actor->more;
}

static void actor_make_state(struct rt_actor *actor)
{
	const struct rt_behaviour *behaviour = actor->behaviour;
	if (is_outside(actor)) {
		actor->data.outside = RT_MUST(calloc(1, behaviour->state_size));
	}
}

static rt_err call_started(struct rt_thread *thread, struct rt_actor *actor, void *arg)
{
	struct rt_thread *outer = rt_thread_current;
	rt_thread_current = thread;
	actor->state = RT_ACTOR_RUNNING; /* it may send to itself and stop itself */
	rt_err err = actor->behaviour->started(actor, arg);
	actor->state = RT_ACTOR_IDLE;
	rt_thread_current = outer;
	return err;
}

rt_err rt_spawn(struct rt_thread *thread, const struct rt_behaviour *behaviour, void *arg,
	struct rt_ref *out)
{
	RT_DASSERT(rt_is_owner(thread));
	struct rt_actor *actor = cell_take(thread);
	if (actor == NULL) {
		return RT_E_NOMEM;
	}
	cell_fill(thread, actor, behaviour);
	actor_make_state(actor);
	rt_err err = behaviour->started != NULL ? call_started(thread, actor, arg) : RT_OK;
	if (err != RT_OK) {
		actor->flags |= RT_ACTOR_UNSTARTED;
		rt_actor_bury(thread, actor);
		return err;
	}
	*out = rt_actor_ref(actor);
	if ((actor->flags & RT_ACTOR_STOP_ASKED) != 0) {
		rt_actor_bury(thread, actor);
	} else {
		rt_actor_ready(thread, actor);
	}
	return RT_OK;
}

/* ---- end ---- */

static void end_mailbox(struct rt_thread *thread, struct rt_actor *actor)
{
	struct rt_envelope *env = actor->head;
	thread->run.queued -= actor->count;
	actor->head = actor->tail = NULL;
	actor->count = 0;
	while (env != NULL) {
		struct rt_envelope *next = env->next;
		rt_dead_letter(thread, env, RT_DEAD_STOPPED);
		env = next;
	}
}

void rt_actor_bury(struct rt_thread *thread, struct rt_actor *actor)
{
	RT_ASSERT(actor->state != RT_ACTOR_DEAD && actor->state != RT_ACTOR_RUNNING);
	bool listed = actor->state == RT_ACTOR_RUNNABLE || actor->state == RT_ACTOR_STALLED;
	struct rt_thread *outer = rt_thread_current;
	rt_thread_current = thread;
	actor->state = RT_ACTOR_RUNNING; /* nothing schedules it while `stopped` sends */
	if (actor->behaviour->stopped != NULL && (actor->flags & RT_ACTOR_UNSTARTED) == 0) {
		actor->behaviour->stopped(actor);
	}
	if (is_outside(actor)) {
		free(actor->data.outside);
	}
	if (actor->more != NULL) {
		rt_alarms_end_all(thread, actor->more);
		free(actor->more);
		actor->more = NULL;
	}
	actor->generation += actor->generation == UINT32_MAX ? 2 : 1; /* 0 would be nobody */
	actor->behaviour = &nothing;
	actor->state = RT_ACTOR_DEAD;
	thread->cells.count--;
	if (actor->head != NULL) {
		end_mailbox(thread, actor);
	}
	if (!listed) {
		rt_actor_release(thread, actor);
	}
	rt_thread_current = outer;
}

void rt_actor_bury_all(struct rt_thread *thread)
{
	for (uint32_t i = 0; i < thread->cells.made; i++) {
		struct rt_actor *actor = cell_at(thread, i);
		if (actor->state != RT_ACTOR_DEAD) {
			rt_actor_bury(thread, actor);
		}
	}
}

void rt_stop(struct rt_thread *thread, struct rt_ref ref)
{
	RT_DASSERT(rt_is_owner(thread));
	struct rt_actor *actor = rt_actor_resolve(thread, ref);
	if (actor == NULL) {
		return;
	}
	if (actor->state == RT_ACTOR_RUNNING) {
		actor->flags |= RT_ACTOR_STOP_ASKED;
	} else {
		rt_actor_bury(thread, actor);
	}
}

/* ---- self ---- */

void *rt_actor_state(struct rt_actor *self)
{
	return is_outside(self) ? self->data.outside : (void *)&self->data;
}

struct rt_ref rt_actor_ref(const struct rt_actor *self)
{
	return rt_actor_self(self);
}

struct rt_thread *rt_actor_thread(const struct rt_actor *self)
{
	return rt_thread_here(self);
}
