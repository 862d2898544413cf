#include "cmd/trouped/porter.h"

#include "proto/troupe.pb-c.h"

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
	td_room_status(porter->room, fields);
}

static void porter_follow(void *arg, struct ac_call *call)
{
	td_traces_follow(((struct td_porter *)arg)->traces, call);
}

static void porter_answered(struct ac_call *call)
{
	(void)call;
}

/* Without a node the views answer STATUS, and do so at once. */
static void porter_take_alone(void *arg, struct ac_call *call)
{
	struct td_porter *porter = arg;
	if (call->in.kind != TROUPE__KIND__KIND_STATUS) {
		td_views_take(porter->views, call);
		return;
	}
	struct ac_call rest = {.in = call->in, .done = porter_answered};
	struct pr_text text = {0};
	td_views_take(porter->views, &rest);
	pr_text_add(&text, (const char *)rest.out.payload.data, rest.out.payload.size - 1);
	pr_text_str(&text, ",");
	td_traces_status(porter->traces, &text);
	td_room_status(porter->room, &text);
	text.data[text.size - 1] = '}';
	call->heap = NULL;
	call->out = (struct pr_answer){.call_id = call->in.call_id};
	ac_call_payload_take(call, (uint8_t *)text.data, text.size);
	ac_call_clear(&rest);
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
