/* leader_transport_local.c - the transport to the node in this process: submits calls directly, and
 * hands their responses back to the effects thread. */
#include <stdlib.h>
#include <string.h>

#include "cmd/trouped/effects/leader_transport.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"

struct local {
	struct td_transport transport;
	void (*submit)(void *arg, struct ac_call *call);
	void *arg;
	uv_async_t wakeup;

	uv_mutex_t lock;
	struct ac_calls answered; /* `lock` guards this field and `closed` */
	bool closed;
};

struct pending {
	struct ac_call call;
	struct td_leader_call leader_call;
	uint8_t bytes[]; /* copies of the call's id and payload */
};

static void local_transport_free_call(struct ac_call *call)
{
	ac_call_clear(call);
	free(RT_CONTAINER(call, struct pending, call));
}

/* Runs on any thread, and hands the completed call to the effects thread. */
static void local_transport_done(struct ac_call *call)
{
	struct local *local = call->owner;
	uv_mutex_lock(&local->lock);
	ac_calls_add(&local->answered, call);
	if (!local->closed) {
		(void)uv_async_send(&local->wakeup);
	}
	uv_mutex_unlock(&local->lock);
}

static void local_transport_on_wakeup(uv_async_t *wakeup)
{
	struct local *local = wakeup->data;
	uv_mutex_lock(&local->lock);
	struct ac_calls calls = local->answered;
	local->answered = (struct ac_calls){0};
	uv_mutex_unlock(&local->lock);
	for (struct ac_call *call; (call = ac_calls_take(&calls)) != NULL;) {
		const struct pending *pending = RT_CONTAINER(call, struct pending, call);
		pending->leader_call.answered(pending->leader_call.arg, &call->out);
		local_transport_free_call(call);
	}
}

static void local_transport_ask(
	struct td_transport *transport, const struct td_leader_call *leader_call)
{
	struct local *local = RT_CONTAINER(transport, struct local, transport);
	const struct rt_bytes id = leader_call->call.id, payload = leader_call->call.payload;
	struct pending *pending = RT_MUST(malloc(sizeof(*pending) + id.size + payload.size));
	pending->leader_call = *leader_call;
	pending->call = (struct ac_call){.in = leader_call->call,
		.deadline_ms = rt_clock_now_ms() + leader_call->call.timeout_ms,
		.done = local_transport_done,
		.owner = local};
	pending->call.in.id.data = memcpy(pending->bytes, id.data, id.size);
	pending->call.in.payload.data =
		memcpy(pending->bytes + id.size, payload.data, payload.size);
	local->submit(local->arg, &pending->call);
}

static void local_transport_close(struct td_transport *transport)
{
	struct local *local = RT_CONTAINER(transport, struct local, transport);
	uv_mutex_lock(&local->lock);
	local->closed = true;
	uv_mutex_unlock(&local->lock);
	uv_close((uv_handle_t *)&local->wakeup, NULL);
}

static void local_transport_free(struct td_transport *transport)
{
	struct local *local = RT_CONTAINER(transport, struct local, transport);
	for (struct ac_call *call; (call = ac_calls_take(&local->answered)) != NULL;) {
		local_transport_free_call(call);
	}
	uv_mutex_destroy(&local->lock);
	free(local);
}

struct td_transport *td_transport_local(
	uv_loop_t *loop, void (*submit)(void *arg, struct ac_call *call), void *arg)
{
	struct local *local = RT_MUST(malloc(sizeof(*local)));
	*local = (struct local){
		.transport = {local_transport_ask, local_transport_close, local_transport_free},
		.submit = submit,
		.arg = arg};
	bool made = uv_mutex_init(&local->lock) == 0 &&
		    uv_async_init(loop, &local->wakeup, local_transport_on_wakeup) == 0;
	RT_ASSERT(made);
	local->wakeup.data = local;
	return &local->transport;
}
