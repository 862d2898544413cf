/* read_forwarding.c - forwards reads through the client library to the nodes that store the
 * events. */
#include "cmd/trouped/http/read_forwarding.h"

#include <stdio.h>
#include <troupe/client.h>

#include "actors/system/consumer_table.h"
#include "actors/system/run_rows.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/clock.h"

rt_err td_proxy_open(const char *urls, struct troupe_client **out, struct rt_errinfo *info)
{
	const struct troupe_client_options options = {.url = urls};
	char why[200] = "";
	*out = troupe_client_open(&options, why, sizeof(why));
	return *out != NULL ? RT_OK : rt_errinfo_set(info, RT_E_INVAL, "http: %s: %s", urls, why);
}

static void proxy_on_answer(void *arg, const struct troupe_answer *answer)
{
	struct ac_call *call = arg;
	uint32_t code = answer->code >= TROUPE_E_CONNECT ? TROUPE__CODE__CODE_UNAVAILABLE
							 : (uint32_t)answer->code;
	if (code == TROUPE__CODE__CODE_UNAUTHENTICATED || code == TROUPE__CODE__CODE_FORBIDDEN) {
		/* The caller's token is valid; it is this node's token that was rejected. */
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE,
			"cannot forward the read: the nodes that store the events refuse this "
			"node's own token: %s",
			answer->error);
	} else if (code == TROUPE__CODE__CODE_OK) {
		ac_call_payload(call, rt_bytes_of(answer->payload, answer->payload_size));
	} else {
		ac_call_refuse(call, code, answer->error,
			rt_bytes_of(answer->payload, answer->payload_size));
	}
	call->out.seq = answer->seq;
	call->out.shard = answer->shard;
	call->out.offset = answer->offset;
	call->out.retry_after_ms = answer->retry_after_ms;
	call->done(call);
}

/* A NUL-terminated copy of a name. The node rejects any name that is too long to fit. */
struct name {
	char text[256];
};
static struct name proxy_name_of(struct rt_bytes bytes)
{
	struct name name;
	snprintf(name.text, sizeof(name.text), "%.*s", (int)bytes.size,
		bytes.size > 0 ? (const char *)bytes.data : "");
	return name;
}

bool td_proxy_forward(struct troupe_client *client, struct ac_call *call)
{
	const struct pr_call *in = &call->in;
	if (client == NULL ||
		(in->kind != TROUPE__KIND__KIND_QUERY && in->kind != TROUPE__KIND__KIND_EVENTS &&
			in->kind != TROUPE__KIND__KIND_STATE &&
			in->kind != TROUPE__KIND__KIND_FEED)) {
		return false;
	}
	/* Not forwarded: a session would get this node's token, which may read more than the
	 * caller's. */
	if ((ac_consumers_is_call(in) && !rt_bytes_is(in->name, "List")) || ac_runs_is_call(in)) {
		ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND,
			"this node only serves views; call %.*s at a node that has the events",
			RT_BYTES_ARG(in->type));
		call->done(call);
		return true;
	}
	uint64_t now_ms = rt_clock_now_ms();
	struct name type = proxy_name_of(in->type), id = proxy_name_of(in->id),
		    name = proxy_name_of(in->name);
	const struct troupe_call passed = {.kind = (enum troupe_kind)in->kind,
		.type = type.text,
		.id = id.text,
		.name = name.text,
		.payload = in->payload.data,
		.payload_size = in->payload.size,
		.json = in->json,
		.expected = -1,
		.timeout_ms =
			call->deadline_ms > now_ms ? (uint32_t)(call->deadline_ms - now_ms) : 1};
	int refused = troupe_client_submit(client, &passed, proxy_on_answer, call);
	if (refused != 0) {
		ac_call_fail(call,
			refused >= TROUPE_E_CONNECT ? TROUPE__CODE__CODE_UNAVAILABLE
						    : (uint32_t)refused,
			"%s", troupe_code_name(refused));
		call->done(call);
	}
	return true;
}
