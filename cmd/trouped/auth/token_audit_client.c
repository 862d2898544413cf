/* token_audit_client.c - sends and retries the auth thread's own calls. */
#include "cmd/trouped/auth/auth_core.h"
#include "proto/client/pending.h"
#include "proto/pack.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define QUERY_MS   600u /* a stalled leader must not delay a revocation for long */
#define COMMAND_MS 1500u
#define AGAIN_MS   250u

static void internal_call_done(struct ac_call *call)
{
	struct td_internal_call *internal = (struct td_internal_call *)call;
	struct td_auth *auth = internal->auth;
	uv_mutex_lock(&auth->thread.lock);
	internal->state = TD_INTERNAL_DONE;
	uv_cond_signal(&auth->thread.wake);
	uv_mutex_unlock(&auth->thread.lock);
}

void td_internal_call_drop(struct td_internal_call *internal)
{
	rt_bytes_free(internal->payload);
	internal->payload = (struct rt_bytes){0};
	ac_call_clear(&internal->call);
	internal->state = TD_INTERNAL_IDLE;
}

void td_internal_call_load(struct td_internal_call *internal, const ProtobufCMessage *message)
{
	td_internal_call_drop(internal);
	internal->payload = pr_pack(message);
	int failed = uv_random(NULL, NULL, internal->id, sizeof(internal->id), 0, NULL);
	RT_ASSERT(failed == 0);
}

void td_internal_call_send(struct td_internal_call *internal, uint32_t kind, const char *type,
	const char *id, const char *name)
{
	struct td_auth *auth = internal->auth;
	bool command = kind == TROUPE__KIND__KIND_COMMAND;
	uint32_t within_ms = command ? COMMAND_MS : QUERY_MS;
	ac_call_clear(&internal->call);
	internal->call = (struct ac_call){.in = {.kind = kind,
						  .type = rt_bytes_str(type),
						  .id = rt_bytes_str(id),
						  .name = rt_bytes_str(name),
						  .payload = internal->payload,
						  .command_id = rt_bytes_of(internal->id,
							  command ? sizeof(internal->id) : 0)},
		.deadline_ms = rt_clock_now_ms() + within_ms,
		.done = internal_call_done};
	internal->state = TD_INTERNAL_IN_FLIGHT;
	uv_mutex_unlock(&auth->thread.lock);
	td_client_submit(&auth->options.client, &internal->call);
	uv_mutex_lock(&auth->thread.lock);
}

bool td_internal_call_is_due(struct td_internal_call *internal, uint64_t now_ms)
{
	const struct pr_answer *answer = &internal->call.out;
	if (internal->state == TD_INTERNAL_DONE) {
		/* NOT_FOUND is retried too: the coordinator may run an older release that lacks
		 * these entities, until it is upgraded. */
		bool passes =
			pr_may_retry(answer->code) || answer->code == TROUPE__CODE__CODE_NOT_FOUND;
		if (!passes && answer->code != TROUPE__CODE__CODE_OK) {
			rt_log(RT_LOG_WARN, "auth",
				"cannot write to %.*s, and the entry is dropped: %.*s",
				RT_BYTES_ARG(internal->call.in.type), RT_BYTES_ARG(answer->error));
		}
		internal->state = TD_INTERNAL_IDLE;
		internal->next_ms = passes ? now_ms + AGAIN_MS : 0;
		if (!passes) {
			td_internal_call_drop(internal);
		}
	}
	return internal->state == TD_INTERNAL_IDLE && internal->payload.data != NULL &&
	       now_ms >= internal->next_ms;
}
