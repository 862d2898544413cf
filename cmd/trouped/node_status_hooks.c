/* node_status_hooks.c - implements the node's callbacks into the daemon, and serves calls in a
 * process that has no write role. */
#include <string.h>

#include "actors/call/operations.h"
#include "cmd/trouped/daemon.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "sharding/cluster/version.h"

#define RETRY_MS 100u

static bool hooks_answer(void *arg, struct ac_call *call)
{
	return td_certs_answer(((struct td_daemon *)arg)->certs, call);
}

static void hooks_add_fields(struct td_daemon *server, struct pr_buffer *fields)
{
	td_traces_status(server->traces, fields);
	td_effects_status(server->effects, fields);
	td_inlets_status(server->inlets, fields);
	td_auth_status(server->auth, fields);
	td_views_add_bytes(server->views, fields);
	td_memory_budget_status(&server->budget, fields);
}

static void hooks_status(void *arg, struct pr_buffer *fields, struct pr_buffer *attention)
{
	struct td_daemon *server = arg;
	td_certs_status(server->certs, fields, attention);
	hooks_add_fields(server, fields);
}

static void hooks_usage(void *arg, struct pr_buffer *object)
{
	td_views_add_usage(((struct td_daemon *)arg)->views, object);
}

static void hooks_follow(void *arg, struct ac_call *call)
{
	td_traces_follow(((struct td_daemon *)arg)->traces, call);
}

static void hooks_respond_status(struct td_daemon *server, struct ac_call *call)
{
	struct pr_buffer text = {0}, tls = {0}, attention = {0};
	uint64_t behind = 0;
	bool views = server->views != NULL, effects = server->effects != NULL;
	td_certs_status(server->certs, &tls, &attention);
	pr_buffer_str(&text, "{");
	if (attention.size > 0) {
		pr_json_key(&text, PR_FIELD(attention));
		pr_buffer_printf(&text, "[%.*s],", (int)attention.size, attention.data);
	}
	pr_buffer_add(&text, tls.data, tls.size);
	pr_buffer_clear(&attention);
	pr_buffer_clear(&tls);
	sh_version_add_json(&text);
	pr_json_key(&text, PR_FIELD(roles));
	pr_buffer_printf(&text, "[%s%s%s]", views ? "\"view\"" : "", views && effects ? "," : "",
		effects ? "\"effects\"" : "");
	pr_json_text(&text, PR_FIELD(instance), server->instance);
	pr_json_text(&text, PR_FIELD(commandsAt), server->feed);
	pr_json_bool(&text, PR_FIELD(ready), !views || td_views_caught_up(server->views, &behind));
	pr_buffer_str(&text, ",");
	hooks_add_fields(server, &text);
	text.data[text.size - 1] = '}';
	ac_call_payload_take(call, (uint8_t *)text.data, text.size);
}

static void hooks_respond_usage(struct td_daemon *server, struct ac_call *call)
{
	struct pr_buffer text = {0};
	pr_buffer_str(&text, "{\"complete\":true");
	hooks_usage(server, &text);
	pr_buffer_str(&text, "}");
	ac_call_payload_take(call, (uint8_t *)text.data, text.size);
}

void td_node_hooks_dispatch(struct td_daemon *server, struct ac_call *call)
{
	bool views = server->views != NULL;
	ac_call_look_up(call);
	if (views && (ac_call_server(call) == AC_BY_VIEWS ||
			     call->in.kind == TROUPE__KIND__KIND_TYPES)) {
		td_views_submit(server->views, call);
		return;
	}
	call->heap = NULL;
	call->out = (struct pr_answer){.call_id = call->in.call_id};
	if (call->in.kind == TROUPE__KIND__KIND_STATUS) {
		hooks_respond_status(server, call);
	} else if (call->operation == AC_OP_CLUSTER_USAGE) {
		hooks_respond_usage(server, call);
	} else if (server->certs == NULL || !td_certs_answer(server->certs, call)) {
		call->out.lasting = true;
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, RETRY_MS,
			"this node has the %s only; ask %s%.300s",
			!views                    ? "role effects"
			: server->effects != NULL ? "roles view and effects"
						  : "view role",
			strchr(server->feed, ',') != NULL ? "one of " : "", server->feed);
	}
	call->done(call);
}

static rt_err hooks_scrub(void *arg, uint64_t *cursor, struct rt_errinfo *info)
{
	const struct td_daemon *server = arg;
	return server->views != NULL ? td_views_scrub(server->views, cursor, info) : RT_OK;
}

struct sh_node_hooks td_node_hooks_table(struct td_daemon *server)
{
	return (struct sh_node_hooks){.answer = hooks_answer,
		.scrub = hooks_scrub,
		.status = hooks_status,
		.usage = hooks_usage,
		.follow = server->traces != NULL ? hooks_follow : NULL,
		.arg = server};
}
