#include <stdlib.h>
#include <string.h>

#include "cmd/trouped/effects/transport.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"

struct near {
	struct td_way way;
	void (*submit)(void *arg, struct ac_call *call);
	void *arg;
	uv_async_t bell;

	uv_mutex_t lock;
	struct ac_calls answered; /* guarded by lock, like the next */
	bool closed;
};

struct errand {
	struct ac_call call;
	struct td_question question;
	uint8_t bytes[]; /* id and payload */
};

static void near_free_errand(struct ac_call *call)
{
	ac_call_clear(call);
	free(RT_CONTAINER(call, struct errand, call));
}

/* On any thread. */
static void near_done(struct ac_call *call)
{
	struct near *near = call->owner;
	uv_mutex_lock(&near->lock);
	ac_calls_add(&near->answered, call);
	if (!near->closed) {
		(void)uv_async_send(&near->bell);
	}
	uv_mutex_unlock(&near->lock);
}

static void near_on_bell(uv_async_t *bell)
{
	struct near *near = bell->data;
	uv_mutex_lock(&near->lock);
	struct ac_calls calls = near->answered;
	near->answered = (struct ac_calls){0};
	uv_mutex_unlock(&near->lock);
	for (struct ac_call *call; (call = ac_calls_take(&calls)) != NULL;) {
		const struct errand *errand = RT_CONTAINER(call, struct errand, call);
		errand->question.answered(errand->question.arg, &call->out);
		near_free_errand(call);
	}
}

static void near_ask(struct td_way *way, const struct td_question *question)
{
	struct near *near = RT_CONTAINER(way, struct near, way);
	const struct rt_bytes id = question->call.id, payload = question->call.payload;
	struct errand *errand = RT_MUST(malloc(sizeof(*errand) + id.size + payload.size));
	errand->question = *question;
	errand->call = (struct ac_call){.in = question->call,
		.deadline_ms = rt_clock_now_ms() + question->call.timeout_ms,
		.done = near_done,
		.owner = near};
	errand->call.in.id.data = memcpy(errand->bytes, id.data, id.size);
	errand->call.in.payload.data = memcpy(errand->bytes + id.size, payload.data, payload.size);
	near->submit(near->arg, &errand->call);
}

static void near_close(struct td_way *way)
{
	struct near *near = RT_CONTAINER(way, struct near, way);
	uv_mutex_lock(&near->lock);
	near->closed = true;
	uv_mutex_unlock(&near->lock);
	uv_close((uv_handle_t *)&near->bell, NULL);
}

static void near_free(struct td_way *way)
{
	struct near *near = RT_CONTAINER(way, struct near, way);
	for (struct ac_call *call; (call = ac_calls_take(&near->answered)) != NULL;) {
		near_free_errand(call);
	}
	uv_mutex_destroy(&near->lock);
	free(near);
}

struct td_way *td_way_near(
	uv_loop_t *loop, void (*submit)(void *arg, struct ac_call *call), void *arg)
{
	struct near *near = RT_MUST(malloc(sizeof(*near)));
	*near = (struct near){
		.way = {near_ask, near_close, near_free}, .submit = submit, .arg = arg};
	bool made = uv_mutex_init(&near->lock) == 0 &&
		    uv_async_init(loop, &near->bell, near_on_bell) == 0;
	RT_ASSERT(made);
	near->bell.data = near;
	return &near->way;
}
