/* Calls of the guard's thread: into the node of this process, or through a client to others. */
#include <troupe/client.h>

#include "cmd/trouped/auth/auth_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define QUERY_MS   600u /* a leader that stands still must not hold up a revocation for long */
#define COMMAND_MS 1500u
#define AGAIN_MS   250u

static void errand_return(struct ac_call *call)
{
	struct td_errand *errand = (struct td_errand *)call;
	struct td_guard *guard = errand->guard;
	uv_mutex_lock(&guard->lock);
	errand->state = TD_ERRAND_BACK;
	uv_cond_signal(&guard->news);
	uv_mutex_unlock(&guard->lock);
}

static void errand_came_back(void *arg, const struct troupe_answer *answer)
{
	uint32_t code = answer->code >= TROUPE_E_CONNECT ? TROUPE__CODE__CODE_UNAVAILABLE
							 : (uint32_t)answer->code;
	ac_call_refuse(
		arg, code, answer->error, rt_bytes_of(answer->payload, answer->payload_size));
	errand_return(arg);
}

void td_errand_drop(struct td_errand *errand)
{
	rt_bytes_free(errand->payload);
	errand->payload = (struct rt_bytes){0};
	ac_call_clear(&errand->call);
	errand->state = TD_ERRAND_IDLE;
}

void td_errand_load(struct td_errand *errand, const ProtobufCMessage *message)
{
	td_errand_drop(errand);
	uint8_t *packed = RT_MUST(malloc(protobuf_c_message_get_packed_size(message) + 1));
	errand->payload = rt_bytes_of(packed, protobuf_c_message_pack(message, packed));
	int failed = uv_random(NULL, NULL, errand->id, sizeof(errand->id), 0, NULL);
	RT_ASSERT(failed == 0);
}

void td_errand_send(
	struct td_errand *errand, uint32_t kind, const char *type, const char *id, const char *name)
{
	struct td_guard *guard = errand->guard;
	bool command = kind == TROUPE__KIND__KIND_COMMAND;
	uint32_t within_ms = command ? COMMAND_MS : QUERY_MS;
	ac_call_clear(&errand->call);
	errand->call = (struct ac_call){
		.in = {.kind = kind,
			.type = rt_bytes_str(type),
			.id = rt_bytes_str(id),
			.name = rt_bytes_str(name),
			.payload = errand->payload,
			.command_id = rt_bytes_of(errand->id, command ? sizeof(errand->id) : 0)},
		.deadline_ms = rt_clock_now_ms() + within_ms,
		.done = errand_return};
	const struct troupe_call passed = {.kind = (enum troupe_kind)kind,
		.type = type,
		.id = id,
		.name = name,
		.payload = errand->payload.data,
		.payload_size = errand->payload.size,
		.command_id = command ? errand->id : NULL,
		.command_id_size = errand->call.in.command_id.size,
		.expected = -1,
		.timeout_ms = within_ms};
	errand->state = TD_ERRAND_AWAY;
	uv_mutex_unlock(&guard->lock);
	if (guard->elsewhere == NULL) {
		guard->options.ask(guard->options.arg, &errand->call);
	} else if (troupe_client_submit(guard->elsewhere, &passed, errand_came_back, errand) != 0) {
		ac_call_fail(&errand->call, TROUPE__CODE__CODE_BUSY, "no room for the call");
		errand_return(&errand->call);
	}
	uv_mutex_lock(&guard->lock);
}

bool td_errand_is_due(struct td_errand *errand, uint64_t now_ms)
{
	const struct pr_answer *answer = &errand->call.out;
	if (errand->state == TD_ERRAND_BACK) {
		/* NOT_FOUND: a release without these entities coordinates, until it is upgraded. */
		bool passes = answer->code == TROUPE__CODE__CODE_BUSY ||
			      answer->code == TROUPE__CODE__CODE_UNAVAILABLE ||
			      answer->code == TROUPE__CODE__CODE_UNKNOWN ||
			      answer->code == TROUPE__CODE__CODE_TIMEOUT ||
			      answer->code == TROUPE__CODE__CODE_NOT_FOUND;
		if (!passes && answer->code != TROUPE__CODE__CODE_OK) {
			rt_log(RT_LOG_WARN, "guard", "%.*s is not written: %.*s",
				(int)errand->call.in.type.size,
				(const char *)errand->call.in.type.data, (int)answer->error.size,
				(const char *)answer->error.data);
		}
		errand->state = TD_ERRAND_IDLE;
		errand->next_ms = passes ? now_ms + AGAIN_MS : 0;
		if (!passes) {
			td_errand_drop(errand);
		}
	}
	return errand->state == TD_ERRAND_IDLE && errand->payload.data != NULL &&
	       now_ms >= errand->next_ms;
}
