#include "cmd/trouped/views/call_pool.h"

#include <pthread.h>
#include <stdlib.h>

#include "proto/client/now.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define THREADS_MAX      64u
#define CLOSING_RETRY_MS 200u

static const char shutting_down[] = "the node is shutting down";

struct list {
	struct ac_call *first, **end;
};

struct td_desk {
	struct td_desk_options options;
	pthread_mutex_t lock;
	pthread_cond_t changed; /* there is something to serve, or the end */
	struct list ready, waiting;
	uint32_t count;        /* in the lists and being served */
	uint64_t looked_at_ms; /* when the waiting calls were last made ready */
	bool closing;
	pthread_t threads[THREADS_MAX];
	uint32_t thread_count;
};

/* ---- lists ---- */
static void list_init(struct list *list)
{
	list->first = NULL;
	list->end = &list->first;
}

static void list_add(struct list *list, struct ac_call *call)
{
	call->next = NULL;
	*list->end = call;
	list->end = &call->next;
}

static struct ac_call *list_take(struct list *list)
{
	struct ac_call *call = list->first;
	list->first = call->next;
	if (list->first == NULL) {
		list->end = &list->first;
	}
	call->next = NULL;
	return call;
}

static void list_move(struct list *from, struct list *to)
{
	if (from->first != NULL) {
		*to->end = from->first;
		to->end = from->end;
		list_init(from);
	}
}

/* ---- serving ---- */
static void desk_look_again(struct td_desk *desk)
{
	list_move(&desk->waiting, &desk->ready);
	desk->looked_at_ms = rt_clock_now_ms();
}

static void desk_wait_for_work(struct td_desk *desk)
{
	if (desk->waiting.first == NULL) {
		pthread_cond_wait(&desk->changed, &desk->lock);
		return;
	}
	const struct timespec until = pr_wait_until(TD_DESK_LOOK_MS);
	(void)pthread_cond_timedwait(&desk->changed, &desk->lock, &until);
}

/* Calls that wait are looked at again even if the threads always have others to serve. */
static void look_if_due(struct td_desk *desk)
{
	if (desk->waiting.first != NULL &&
		rt_clock_now_ms() - desk->looked_at_ms >= TD_DESK_LOOK_MS) {
		desk_look_again(desk);
	}
}

/* With the lock. NULL: the desk closes. */
static struct ac_call *desk_next_call(struct td_desk *desk)
{
	look_if_due(desk);
	while (desk->ready.first == NULL && !desk->closing) {
		desk_wait_for_work(desk);
		look_if_due(desk);
	}
	return desk->closing ? NULL : list_take(&desk->ready);
}

static enum td_served desk_serve(struct td_desk *desk, struct ac_call *call)
{
	bool late = call->deadline_ms != 0 && rt_clock_now_ms() >= call->deadline_ms;
	enum td_served served = desk->options.serve(desk->options.arg, call, late);
	RT_ASSERT(served != TD_LATER || !late);
	if (served == TD_SERVED) {
		call->done(call);
	}
	return served;
}

static void *desk_run(void *arg)
{
	struct td_desk *desk = arg;
	struct ac_call *call;
	pthread_mutex_lock(&desk->lock);
	while ((call = desk_next_call(desk)) != NULL) {
		pthread_mutex_unlock(&desk->lock);
		enum td_served served = desk_serve(desk, call);
		pthread_mutex_lock(&desk->lock);
		if (served == TD_LATER) {
			list_add(&desk->waiting, call);
		} else {
			desk->count--;
		}
	}
	pthread_mutex_unlock(&desk->lock);
	return NULL;
}

static void desk_refuse(struct ac_call *call, uint32_t code, uint32_t retry_ms, const char *text)
{
	call->out.retry_after_ms = retry_ms;
	ac_call_fail(call, code, "%s", text);
	call->done(call);
}

void td_desk_take(struct td_desk *desk, struct ac_call *call)
{
	call->heap = NULL;
	call->out = (struct pr_answer){.call_id = call->in.call_id};
	pthread_mutex_lock(&desk->lock);
	bool closing = desk->closing;
	bool room = desk->count < desk->options.calls_max && !closing;
	if (room) {
		desk->count++;
		list_add(&desk->ready, call);
		pthread_cond_signal(&desk->changed);
	}
	pthread_mutex_unlock(&desk->lock);
	if (closing) {
		desk_refuse(call, TROUPE__CODE__CODE_UNAVAILABLE, CLOSING_RETRY_MS, shutting_down);
	} else if (!room) {
		desk_refuse(call, TROUPE__CODE__CODE_BUSY, TD_DESK_LOOK_MS,
			"too many calls wait for views and projections");
	}
}

void td_desk_look_again(struct td_desk *desk)
{
	pthread_mutex_lock(&desk->lock);
	if (desk->waiting.first != NULL) {
		desk_look_again(desk);
		pthread_cond_broadcast(&desk->changed);
	}
	pthread_mutex_unlock(&desk->lock);
}

rt_err td_desk_open(
	const struct td_desk_options *options, struct td_desk **out, struct rt_errinfo *info)
{
	struct td_desk *desk = RT_MUST(calloc(1, sizeof(*desk)));
	desk->options = *options;
	RT_ASSERT(options->threads <= THREADS_MAX);
	desk->options.calls_max = options->calls_max == 0 ? 1024 : options->calls_max;
	list_init(&desk->ready);
	list_init(&desk->waiting);
	pr_wait_init(&desk->lock, &desk->changed);
	for (; desk->thread_count < options->threads; desk->thread_count++) {
		int failed =
			pthread_create(&desk->threads[desk->thread_count], NULL, desk_run, desk);
		if (failed != 0) {
			td_desk_close(desk);
			return rt_errinfo_set(info, RT_E_NOMEM, "no thread for a desk");
		}
		pthread_setname_np(desk->threads[desk->thread_count], "desk");
	}
	*out = desk;
	return RT_OK;
}

void td_desk_stop(struct td_desk *desk)
{
	pthread_mutex_lock(&desk->lock);
	desk->closing = true;
	pthread_cond_broadcast(&desk->changed);
	pthread_mutex_unlock(&desk->lock);
	for (uint32_t i = 0; i < desk->thread_count; i++) {
		pthread_join(desk->threads[i], NULL);
	}
	desk->thread_count = 0;
	/* Projections still run, and tell the desk when they have moved. */
	pthread_mutex_lock(&desk->lock);
	list_move(&desk->waiting, &desk->ready);
	while (desk->ready.first != NULL) {
		struct ac_call *call = list_take(&desk->ready);
		pthread_mutex_unlock(&desk->lock);
		desk_refuse(call, TROUPE__CODE__CODE_UNAVAILABLE, CLOSING_RETRY_MS, shutting_down);
		pthread_mutex_lock(&desk->lock);
	}
	pthread_mutex_unlock(&desk->lock);
}

void td_desk_close(struct td_desk *desk)
{
	if (desk == NULL) {
		return;
	}
	td_desk_stop(desk);
	pthread_cond_destroy(&desk->changed);
	pthread_mutex_destroy(&desk->lock);
	free(desk);
}
