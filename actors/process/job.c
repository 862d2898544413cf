#include "actors/process/job.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/contract/content_hash.h"
#include "actors/contract/copy_command.h"
#include "actors/contract/crash_blame.h"
#include "actors/contract/plans.h"
#include "actors/contract/progress.h"
#include "actors/contract/timer_calls.h"
#include "persistence/key.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"

/* Collects the orders of one run of react or outcome. */
struct troupe_orders {
	struct ac_deeds *deeds;
	const struct ac_projection_event *event;
	struct ac_deed *deed; /* NULL: nothing was ordered so far */
	const char *defect;
};

void ac_deeds_init(struct ac_deeds *deeds, const struct troupe_process *process,
	const struct ac_registry *registry, void (*answered)(struct ac_call *call))
{
	*deeds = (struct ac_deeds){
		.process = process, .key = ac_process_key(process->name), .answered = answered};
	deeds->is_built_in = ac_registry_module_of(process) == NULL;
	ac_codec_init(&deeds->codec, registry);
}

void ac_deeds_done(struct ac_deeds *deeds)
{
	ac_codec_done(&deeds->codec);
	free(deeds->partings);
}

/* ---- a copy of an event ---- */
static size_t text_size(const char *text)
{
	return strlen(text) + 1;
}

static void *deed_put(uint8_t **at, const void *from, size_t size)
{
	uint8_t *to = *at;
	if (size > 0) {
		memcpy(to, from, size);
	}
	*at += size;
	return to;
}

static const char *put_text(uint8_t **at, const char *text)
{
	return deed_put(at, text, text_size(text));
}

static struct rt_bytes deed_put_bytes(uint8_t **at, struct rt_bytes bytes)
{
	return rt_bytes_of(deed_put(at, bytes.data, bytes.size), bytes.size);
}

struct ac_deed *ac_deed_new(const struct ac_projection_event *event)
{
	size_t tags = event->tag_count * sizeof(char *);
	const char *by = event->by != NULL ? event->by : "";
	size_t size = tags + text_size(by) + text_size(event->type) + text_size(event->id) +
		      text_size(event->manifest) + event->payload.size + event->command_id.size;
	for (size_t i = 0; i < event->tag_count; i++) {
		size += text_size(event->tags[i]);
	}
	struct ac_deed *deed = RT_MUST(calloc(1, sizeof(*deed) + size));
	uint8_t *at = (uint8_t *)(deed->tags + event->tag_count);
	deed->event = *event;
	deed->event.type = put_text(&at, event->type);
	deed->event.id = put_text(&at, event->id);
	deed->event.manifest = put_text(&at, event->manifest);
	deed->event.depends_on = "";
	deed->event.by = put_text(&at, by);
	deed->event.traceparent = "";
	deed->trace.maker = PR_TRACE_PROCESS;
	if (event->traceparent != NULL && event->traceparent[0] != '\0') {
		(void)pr_trace_read(rt_bytes_str(event->traceparent), &deed->trace);
	}
	deed->event.payload = deed_put_bytes(&at, event->payload);
	deed->event.command_id = deed_put_bytes(&at, event->command_id);
	for (size_t i = 0; i < event->tag_count; i++) {
		deed->tags[i] = put_text(&at, event->tags[i]);
	}
	deed->event.tags = deed->tags;
	deed->orders_end = &deed->orders;
	return deed;
}

static void free_order(struct ac_order *order)
{
	order->home->open--;
	ac_call_clear(&order->call);
	free(order);
}

void ac_deed_free(struct ac_deed *deed)
{
	for (struct ac_order *order = deed->orders, *next; order != NULL; order = next) {
		next = order->next;
		free_order(order);
	}
	free(deed);
}

/* ---- orders ---- */
static uint32_t history_of(const struct ac_deeds *deeds, const struct ac_projection_event *event)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < deeds->parting_count; i++) {
		size_t at = (size_t)i * deeds->shard_count + event->shard;
		count += event->shard < deeds->shard_count && event->offset > deeds->partings[at];
	}
	return count;
}

void ac_order_id(const struct ac_process_step *event, uint32_t number, uint32_t history,
	uint8_t out[AC_ORDER_ID])
{
	uint8_t offset[8];
	ps_put_u64(offset, event->offset);
	ps_put_u16(ps_put_u32(out, event->key), event->shard);
	memcpy(out + 6, offset + 2, 6);
	ps_put_u16(out + 12, event->index);
	out[14] = (uint8_t)number;
	out[15] = (uint8_t)(number >> 8 | history << 2);
}

uint32_t ac_order_number(struct rt_bytes command_id)
{
	return command_id.data[14] | (command_id.data[15] & 3u) << 8;
}

bool ac_order_is_decided(const struct pr_call *order, uint32_t code)
{
	return code == TROUPE__CODE__CODE_OK || code == TROUPE__CODE__CODE_REFUSED ||
	       (code == TROUPE__CODE__CODE_BAD_REQUEST && !ac_id_is_good(order->id));
}

static void deed_make_id(const struct ac_deeds *deeds, const struct ac_deed *deed, uint8_t *out)
{
	const struct ac_process_step event = {.offset = deed->event.offset,
		.shard = deed->event.shard,
		.index = deed->event.index,
		.key = deeds->key};
	ac_order_id(&event, deed->count, history_of(deeds, &deed->event), out);
}

bool ac_order_is(
	struct rt_bytes command_id, struct rt_bytes depends_on, struct ac_process_step *out)
{
	const uint8_t *id = command_id.data;
	char cause[AC_ORDER_CAUSE];
	if (command_id.size != AC_ORDER_ID || depends_on.size == 0) {
		return false;
	}
	*out = (struct ac_process_step){.offset = ps_get_u64(id + 4) & ((UINT64_C(1) << 48) - 1),
		.shard = ps_get_u16(id + 4),
		.index = ps_get_u16(id + 12),
		.key = ps_get_u32(id)};
	snprintf(cause, sizeof(cause), "%" PRIu32 ":%" PRIu64, out->shard, out->offset);
	return rt_bytes_equal(depends_on, rt_bytes_str(cause));
}

static const char *deed_check(const struct troupe_orders *orders, const char *type, const char *id,
	const char *command, const void *message)
{
	if (type == NULL || id == NULL || command == NULL || message == NULL) {
		return "an order needs type, id, command and message";
	}
	return orders->deed != NULL && orders->deed->count == AC_ORDERS_MAX
		       ? "more than 1000 orders for one event"
		       : NULL;
}

/* Returns the room for its payload of so many bytes. */
static uint8_t *deed_order(struct troupe_orders *orders, uint32_t tag, const char *type,
	const char *id, const char *command, size_t payload)
{
	if (orders->deed == NULL) {
		orders->deed = ac_deed_new(orders->event);
	}
	struct ac_deed *deed = orders->deed;
	size_t names = strlen(type) + strlen(id) + strlen(command);
	struct ac_order *order = RT_MUST(calloc(1, sizeof(*order) + names + payload));
	uint8_t *at = order->bytes;
	deed_make_id(orders->deeds, deed, order->id);
	int cause = snprintf(order->cause, sizeof(order->cause), "%" PRIu32 ":%" PRIu64,
		deed->event.shard, deed->event.offset);
	order->home = orders->deeds;
	order->home->open++;
	order->deed = deed;
	order->tag = tag;
	order->call.in = (struct pr_call){.kind = TROUPE__KIND__KIND_COMMAND,
		.type = deed_put_bytes(&at, rt_bytes_str(type)),
		.id = deed_put_bytes(&at, rt_bytes_str(id)),
		.name = deed_put_bytes(&at, rt_bytes_str(command)),
		.payload = rt_bytes_of(order->bytes + names, payload),
		.command_id = rt_bytes_of(order->id, sizeof(order->id)),
		.depends_on = rt_bytes_of((const uint8_t *)order->cause, (size_t)cause),
		.by = rt_bytes_str(deed->event.by),
		.trace = deed->trace,
		.settled = true,
		.content = AC_CONTENT_GIVEN}; /* An upgrade may fill the command in another way. */
	order->call.done = orders->deeds->answered;
	deed->count++;
	*deed->orders_end = order;
	deed->orders_end = &order->next;
	return order->bytes + names;
}

/* NOLINTNEXTLINE(readability-function-size): the contract's shape */
void troupe_order(struct troupe_orders *orders, uint32_t tag, const char *type, const char *id,
	const char *command, const ProtobufCMessage *message)
{
	const char *wrong = deed_check(orders, type, id, command, message);
	if (wrong != NULL) {
		orders->defect = wrong;
		return;
	}
	size_t size = protobuf_c_message_get_packed_size(message);
	protobuf_c_message_pack(message, deed_order(orders, tag, type, id, command, size));
}

void troupe_order_effect(struct troupe_orders *orders, uint32_t tag, const char *type,
	const char *id, const struct troupe_effect *effect)
{
	const char *wrong = deed_check(orders, type, id, AC_EFFECT_COMMAND, effect);
	if (wrong != NULL) {
		orders->defect = wrong;
		return;
	}
	struct rt_bytes packed = ac_effect_pack(effect);
	memcpy(deed_order(orders, tag, type, id, AC_EFFECT_COMMAND, packed.size), packed.data,
		packed.size);
	rt_bytes_free(packed);
}

/* ---- the author's functions ---- */
static rt_err view_of(struct ac_deeds *deeds, const struct ac_projection_event *event,
	uint32_t outcome, struct troupe_view_event *out, struct rt_errinfo *info)
{
	const struct ac_process_step step = {
		event->offset, event->shard, event->index, deeds->key, outcome};
	const char *why = deeds->forbid != NULL ? deeds->forbid(&step) : NULL;
	rt_err err = why != NULL ? rt_errinfo_set(info, RT_E_INVAL, "%s", why)
				 : ac_projection_event_read(&deeds->codec, event, out, info);
	if (err == RT_OK) {
		return RT_OK;
	}
	rt_arena_reset(&deeds->codec.arena);
	return rt_errinfo_wrap(
		info, err, "%s/%s event %" PRIu64, event->type, event->id, event->seq);
}

static rt_err deed_blame(struct ac_deeds *deeds, const char *what,
	const struct troupe_view_event *event, struct rt_errinfo *info)
{
	rt_err err = ac_blame_event(what, deeds->process->name, event, info);
	if (err != RT_OK) {
		rt_arena_reset(&deeds->codec.arena);
	}
	return err;
}

/* The orders of this run are to be sent, or are taken back after a defect. */
static rt_err end_run(
	struct troupe_orders *orders, struct ac_order **first, struct rt_errinfo *info)
{
	struct ac_deeds *deeds = orders->deeds;
	const struct ac_projection_event *event = orders->event;
	rt_arena_reset(&deeds->codec.arena);
	for (struct ac_order *order = *first, *next; order != NULL; order = next) {
		next = order->next;
		if (orders->defect != NULL) {
			free_order(order);
			continue;
		}
		ac_calls_add(&deeds->fresh, &order->call);
		order->deed->away++;
	}
	if (orders->defect == NULL) {
		return RT_OK;
	}
	*first = NULL;
	orders->deed->orders_end = first;
	return rt_errinfo_set(info, RT_E_INVAL, "%s/%s event %" PRIu64 " (%s): %s", event->type,
		event->id, event->seq, event->manifest, orders->defect);
}

rt_err ac_deed_react(struct ac_deeds *deeds, const struct ac_projection_event *event,
	struct ac_deed **deed, struct rt_errinfo *info)
{
	struct troupe_view_event view;
	struct troupe_orders orders = {.deeds = deeds, .event = event, .deed = *deed};
	if (event->by != NULL && ac_copy_is_by(rt_bytes_str(event->by))) {
		return RT_OK;
	}
	RT_TRY(view_of(deeds, event, 0, &view, info));
	RT_TRY(deed_blame(deeds, "react", &view, info));
	deeds->process->react(&view, &orders);
	rt_crash_leave();
	if (orders.deed == NULL && orders.defect != NULL) {
		orders.deed = ac_deed_new(event);
	}
	*deed = orders.deed;
	if (orders.deed == NULL) {
		rt_arena_reset(&deeds->codec.arena);
		return RT_OK;
	}
	return end_run(&orders, &orders.deed->orders, info);
}

/* The reply as a message in the codec's arena. NULL: there is none, or it cannot be read here. */
static const ProtobufCMessage *deed_reply_of(struct ac_deeds *deeds, const struct ac_call *call)
{
	const struct ac_type *type = ac_registry_find(deeds->codec.registry, call->in.type);
	int index = type == NULL ? -1 : ac_type_command(type, call->in.name);
	const ProtobufCMessageDescriptor *reply =
		index < 0 ? NULL : ac_type_aggregate(type)->commands[index].reply;
	struct rt_bytes payload = call->out.payload;
	/* A refusal without bytes has no reply; that of an accepted command may be all zeroes. */
	if (reply == NULL || (payload.size == 0 && call->out.code != TROUPE__CODE__CODE_OK)) {
		return NULL;
	}
	return pr_validate_unpack_large(reply, &deeds->codec.allocator, payload);
}

static rt_err tell_one(struct ac_deeds *deeds, struct ac_deed *deed, const struct ac_order *order,
	struct rt_errinfo *info)
{
	struct troupe_view_event view;
	struct troupe_orders orders = {.deeds = deeds, .event = &deed->event, .deed = deed};
	const struct ac_call *call = &order->call;
	struct ac_order **first = deed->orders_end;
	char why[512];
	if (deeds->process->outcome == NULL) {
		return RT_OK;
	}
	RT_TRY(view_of(deeds, &deed->event, deed->told + 1, &view, info));
	snprintf(why, sizeof(why), "%.*s", (int)call->out.error.size,
		call->out.error.size > 0 ? (const char *)call->out.error.data : "");
	const struct troupe_outcome outcome = {.tag = order->tag,
		.refused = call->out.code != TROUPE__CODE__CODE_OK,
		.error = why,
		.reply = deed_reply_of(deeds, call),
		.seq = call->out.seq};
	RT_TRY(deed_blame(deeds, "outcome", &view, info));
	deeds->process->outcome(&view, &outcome, &orders);
	rt_crash_leave();
	return end_run(&orders, first, info);
}

rt_err ac_deed_tell(struct ac_deeds *deeds, struct ac_deed *deed, struct rt_errinfo *info)
{
	while (deed->orders != NULL && deed->orders->over) {
		struct ac_order *order = deed->orders;
		RT_TRY(tell_one(deeds, deed, order, info));
		deed->told++;
		deed->orders = order->next;
		if (deed->orders == NULL) {
			deed->orders_end = &deed->orders;
		}
		free_order(order);
	}
	return RT_OK;
}
