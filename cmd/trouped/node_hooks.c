#include "cmd/trouped/node_hooks.h"

#include <string.h>

#include "proto/call_kinds.h"
#include "sharding/cluster/version.h"

#define RETRY_MS 100u

static bool porter_answer(void *arg, struct ac_call *call)
{
	struct sh_node_desk keys = td_keys_desk(((struct td_porter *)arg)->keys);
	return keys.answer(keys.arg, call);
}

static void porter_status(void *arg, struct pr_text *fields, struct pr_text *attention)
{
	struct td_porter *porter = arg;
	struct sh_node_desk keys = td_keys_desk(porter->keys);
	if (keys.status != NULL) {
		keys.status(keys.arg, fields, attention);
	}
	td_traces_status(porter->traces, fields);
	td_effects_status(porter->effects, fields);
	td_guard_status(porter->guard, fields);
	td_views_add_bytes(porter->views, fields);
	td_room_status(porter->room, fields);
}

static void porter_follow(void *arg, struct ac_call *call)
{
	td_traces_follow(((struct td_porter *)arg)->traces, call);
}

static void porter_tell_status(struct td_porter *porter, struct ac_call *call)
{
	struct pr_text text = {0};
	uint64_t behind = 0;
	bool views = porter->views != NULL, effects = porter->effects != NULL;
	pr_text_str(&text, "{");
	sh_version_add_json(&text);
	pr_text_printf(&text, "\"roles\":[%s%s%s],\"instance\":", views ? "\"view\"" : "",
		views && effects ? "," : "", effects ? "\"effects\"" : "");
	pr_text_json_string(&text, rt_bytes_str(porter->instance));
	pr_text_str(&text, ",\"commandsAt\":");
	pr_text_json_string(&text, rt_bytes_str(porter->elsewhere));
	pr_text_printf(&text, ",\"ready\":%s,",
		!views || td_views_settled(porter->views, &behind) ? "true" : "false");
	td_traces_status(porter->traces, &text);
	td_effects_status(porter->effects, &text);
	td_guard_status(porter->guard, &text);
	td_views_add_bytes(porter->views, &text);
	td_room_status(porter->room, &text);
	text.data[text.size - 1] = '}';
	ac_call_payload_take(call, (uint8_t *)text.data, text.size);
}

static void porter_take_alone(void *arg, struct ac_call *call)
{
	struct td_porter *porter = arg;
	bool views = porter->views != NULL;
	if (views && (pr_kind_of(call->in.kind)->by == PR_BY_VIEWS ||
			     call->in.kind == TROUPE__KIND__KIND_TYPES)) {
		td_views_take(porter->views, call);
		return;
	}
	call->heap = NULL;
	call->out = (struct pr_answer){.call_id = call->in.call_id};
	if (call->in.kind == TROUPE__KIND__KIND_STATUS) {
		porter_tell_status(porter, call);
	} else {
		call->out.retry_after_ms = RETRY_MS;
		call->out.lasting = true;
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE,
			"this node has the %s only; ask %s%.300s",
			!views                    ? "role effects"
			: porter->effects != NULL ? "roles view and effects"
						  : "view role",
			strchr(porter->elsewhere, ',') != NULL ? "one of " : "", porter->elsewhere);
	}
	call->done(call);
}

struct sh_node_desk td_porter_desk(struct td_porter *porter)
{
	return (struct sh_node_desk){.answer = porter_answer,
		.status = porter_status,
		.follow = porter->traces != NULL ? porter_follow : NULL,
		.arg = porter};
}

void td_porter_take(struct td_porter *porter, struct ac_call *call)
{
	td_keys_take(porter->keys, call, porter_take_alone, porter);
}
