/* status_probe.c - sends a STATUS call to this node, and waits a limited time for the response. */
#include "cmd/trouped/alerts/status_probe.h"

#include "cmd/text.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/clock.h"

#define TIMEOUT_NS (500 * RT_NS_PER_MS)

void td_status_probe_init(struct td_status_probe *probe)
{
	*probe = (struct td_status_probe){0};
	uv_mutex_init(&probe->lock);
	uv_cond_init(&probe->completed);
}

static void status_probe_completed(struct ac_call *call)
{
	struct td_status_probe *probe = call->owner;
	uv_mutex_lock(&probe->lock);
	probe->in_flight = false;
	uv_cond_signal(&probe->completed);
	uv_mutex_unlock(&probe->lock);
}

struct ac_call *td_status_probe_begin(struct td_status_probe *probe)
{
	uv_mutex_lock(&probe->lock);
	bool busy = probe->in_flight;
	probe->in_flight = true;
	uv_mutex_unlock(&probe->lock);
	if (busy) {
		return NULL;
	}
	ac_call_clear(&probe->call);
	probe->call = (struct ac_call){
		.in = {.kind = TROUPE__KIND__KIND_STATUS, .name = rt_bytes_str(PR_FIELD(threads))},
		.done = status_probe_completed,
		.owner = probe};
	return &probe->call;
}

json_t *td_status_probe_wait(struct td_status_probe *probe)
{
	const struct pr_answer *answer = &probe->call.out;
	uint64_t now_ns = 0, until_ns = rt_clock_now_ns() + TIMEOUT_NS;
	uv_mutex_lock(&probe->lock);
	while (probe->in_flight && (now_ns = rt_clock_now_ns()) < until_ns) {
		(void)uv_cond_timedwait(&probe->completed, &probe->lock, until_ns - now_ns);
	}
	bool ok = !probe->in_flight && answer->code == TROUPE__CODE__CODE_OK;
	uv_mutex_unlock(&probe->lock);
	return ok ? cmd_json_parse(answer->payload.data, answer->payload.size) : NULL;
}

void td_status_probe_done(struct td_status_probe *probe)
{
	uv_mutex_lock(&probe->lock);
	while (probe->in_flight) {
		uv_cond_wait(&probe->completed, &probe->lock);
	}
	uv_mutex_unlock(&probe->lock);
	ac_call_clear(&probe->call);
	uv_cond_destroy(&probe->completed);
	uv_mutex_destroy(&probe->lock);
}
