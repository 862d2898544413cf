/* internal_client.c - passes a call to the local node, or converts it for the client library. */
#include "cmd/trouped/internal_client.h"

#include <stdio.h>
#include <troupe/client.h>

#include "actors/catalog/example_names.h"
#include "proto/client/relay.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/clock.h"

rt_err td_client_open(struct td_client *client, struct rt_errinfo *info)
{
	char why[300] = "";
	if (client->local != NULL) {
		return RT_OK;
	}
	client->remote = troupe_client_open(
		&(struct troupe_client_options){.url = client->urls}, why, sizeof(why));
	return client->remote != NULL ? RT_OK : rt_errinfo_set(info, RT_E_INVAL, "feed: %s", why);
}

void td_client_close(struct td_client *client)
{
	troupe_client_close(client->remote);
}

static void internal_client_answered(void *arg, const struct troupe_answer *answer)
{
	struct ac_call *call = arg;
	ac_call_refuse(call,
		answer->code >= TROUPE_E_CONNECT ? TROUPE__CODE__CODE_UNAVAILABLE
						 : (uint32_t)answer->code,
		answer->error, rt_bytes_of(answer->payload, answer->payload_size));
	call->out.seq = answer->seq;
	call->out.shard = answer->shard;
	call->out.offset = answer->offset;
	call->out.node = answer->node;
	call->out.retry_after_ms = answer->retry_after_ms;
	call->done(call);
}

static void internal_client_forwarded(void *arg, const struct troupe_answer *answer)
{
	struct ac_call *call = arg;
	if (answer->code != TROUPE_UNAUTHENTICATED && answer->code != TROUPE_FORBIDDEN) {
		internal_client_answered(call, answer);
		return;
	}
	ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE,
		"cannot forward the call with this node's own token (%s); use a node with the "
		"write role",
		answer->error);
	call->out.lasting = true;
	call->done(call);
}

static void internal_client_send(
	const struct td_client *client, struct ac_call *call, troupe_answer_fn *answered)
{
	if (client->local != NULL) {
		client->local(client->arg, call);
		return;
	}
	const struct pr_call *in = &call->in;
	const bool has_id = in->kind == TROUPE__KIND__KIND_COMMAND && in->command_id.size > 0;
	const uint64_t now_ms = rt_clock_now_ms();
	/* a name that snprintf truncates to this size is still rejected as too long */
	char type[256], id[256], name[256];
	snprintf(type, sizeof(type), "%.*s", RT_BYTES_ARG(in->type));
	snprintf(id, sizeof(id), "%.*s", RT_BYTES_ARG(in->id));
	snprintf(name, sizeof(name), "%.*s", RT_BYTES_ARG(in->name));
	const struct troupe_call passed = {.kind = (enum troupe_kind)in->kind,
		.type = type,
		.id = id,
		.name = name,
		.payload = in->payload.data,
		.payload_size = in->payload.size,
		.command_id = has_id ? in->command_id.data : NULL,
		.command_id_size = has_id ? in->command_id.size : 0,
		.json = in->json,
		.stale = in->kind == TROUPE__KIND__KIND_FEED && in->stale,
		.expected = -1,
		.after = in->kind == TROUPE__KIND__KIND_FEED ? in->after : 0, /* AC_EXAMPLE_ONLY */
		.timeout_ms =
			call->deadline_ms > now_ms ? (uint32_t)(call->deadline_ms - now_ms) : 1};
	/* struct troupe_call has no field to mark a query as one for a built-in example. */
	if (in->content == AC_EXAMPLE_QUERY) {
		const struct pr_call marked = {.kind = in->kind,
			.type = in->type,
			.id = in->id,
			.name = in->name,
			.payload = in->payload,
			.json = in->json,
			.content = in->content};
		pr_client_relay(client->remote, &marked, passed.timeout_ms, answered, call);
		return;
	}
	int code = troupe_client_submit(client->remote, &passed, answered, call);
	if (code != TROUPE_OK) {
		answered(call,
			&(struct troupe_answer){.code = code, .error = troupe_code_name(code)});
	}
}

void td_client_submit(const struct td_client *client, struct ac_call *call)
{
	internal_client_send(client, call, internal_client_answered);
}

void td_client_forward(const struct td_client *client, struct ac_call *call)
{
	internal_client_send(client, call, internal_client_forwarded);
}
