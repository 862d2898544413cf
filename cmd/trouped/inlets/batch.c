/* batch.c - takes a batch of messages through their stages, with one round of calls at a time. */
#include "actors/call/content_hash.h"
#include "actors/catalog/registry.h"
#include "actors/system/journal_type.h"
#include "cmd/trouped/inlets/inlets_core.h"
#include "cmd/trouped/outlets/mapper_call.h"
#include "persistence/record.h"
#include "persistence/store.h"
#include "proto/utf8.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"
#include "runtime/base/search.h"
#include "runtime/base/text.h"
#include "sharding/region/region.h"

#define PIN_ENTITIES  1024u
#define ORDER_BITS    (1u << 19) /* Two keys with the same bit only wait for each other. */
#define ERROR_BYTES   600u
#define HEADER_COST   32u  /* keeps the fields of a call below PR_FIELDS_MAX */
#define PARKS_MAX     512u /* in one call */
#define ARRIVAL_BYTES 10u  /* 4 for the entity's hash, and 6 for the time */
/* From this age on, a message's events may have expired. Half a day is left for the clocks. */
#define LATE_MS       ((AC_INLET_RETRY_DAYS * 24u - 12u) * UINT64_C(3600000))

void td_inlet_batch_init(struct td_inlet_batch *batch)
{
	*batch = (struct td_inlet_batch){0};
	rt_arena_init(&batch->arena, 64u * 1024u, 0);
}

void td_inlet_batch_clear(struct td_inlet_batch *batch)
{
	while (batch->count > 0) {
		ac_call_clear(&batch->items[--batch->count].call);
	}
	rt_arena_reset(&batch->arena);
}

void td_inlet_batch_done(struct td_inlet_batch *batch)
{
	td_inlet_batch_clear(batch);
	rt_arena_done(&batch->arena);
	free(batch->items);
}

/* The command id must never change between releases. It includes the time, because a topic that is
 * created again has the same offsets. */
struct td_inlet_item *td_inlet_batch_add(const struct td_inlet *inlet, struct td_inlet_batch *batch,
	Troupe__Inlets__Message *message)
{
	const char *topic = ac_inlet_topic(inlet->settings);
	uint64_t key[2] = {rt_hash_mix(rt_hash(inlet->name, strlen(inlet->name))) ^
				   rt_hash(topic, strlen(topic)),
		message->time_ms};
	uint8_t hash[12];
	rt_put_le(hash, rt_hash_keyed(key, message->id, strlen(message->id)), 8);
	key[0] = ~key[0];
	rt_put_le(hash + 8, rt_hash_keyed(key, message->id, strlen(message->id)), 4);
	RT_ARRAY_GROW(batch->items, batch->cap, batch->count + 1);
	struct td_inlet_item *item = &batch->items[batch->count++];
	*item = (struct td_inlet_item){.message = message};
	rt_put_hex(rt_bytes_put(item->command_id, rt_bytes_str(PS_LASTING_ID)),
		rt_bytes_of(hash, sizeof(hash)));
	return item;
}

static void inlet_item_end(
	const struct td_inlet *inlet, struct td_inlet_item *item, const char *outcome)
{
	item->outcome = outcome;
	item->stage = inlet->settings->outcomes[0] != '\0' ? TD_STAGE_TELL : TD_STAGE_DONE;
}

void td_inlet_item_park(
	struct td_inlet_batch *batch, struct td_inlet_item *item, struct rt_bytes why)
{
	why = rt_text_truncate(why, ERROR_BYTES);
	item->message->error = RT_MUST(rt_arena_copy(&batch->arena, rt_bytes_chars(why), why.size));
	pr_utf8_sanitize(item->message->error, why.size);
	item->message->parked_ms =
		batch->is_redrive ? item->message->parked_ms : td_inlet_time_ms();
	item->stage = TD_STAGE_PARK;
}

/* ---- mapping ---- */

static uint64_t inlet_entity_hash(const struct pr_call *command)
{
	return rt_hash_mix(rt_hash(command->type.data, command->type.size)) ^
	       rt_hash(command->id.data, command->id.size);
}

static uint32_t inlet_entity_digest(const struct pr_call *command)
{
	return (uint32_t)inlet_entity_hash(command) | 2;
}

static enum td_stage inlet_stage_after_arrival(const Troupe__Inlets__Inlet *settings)
{
	return settings->n_earlier_maps > 0  ? TD_STAGE_LOOK
	       : settings->mapper[0] != '\0' ? TD_STAGE_PIN
					     : TD_STAGE_SEND;
}

static rt_err inlet_item_take_command(const struct td_inlet *inlet, struct td_inlet_batch *batch,
	struct td_inlet_item *item, struct rt_bytes object, struct rt_errinfo *info)
{
	const Troupe__Inlets__Inlet *settings = inlet->settings;
	const Troupe__Inlets__Message *message = item->message;
	if (object.size == 0) {
		inlet_item_end(inlet, item, "ignored");
		return RT_OK;
	}
	RT_TRY(ac_inlet_read_command(object, &batch->arena, &item->command, info));
	if (settings->n_types > 0 &&
		!rt_search_strings(settings->types, settings->n_types, item->command.type)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the mapper addresses %.*s, which the inlet's --type does not list",
			RT_BYTES_ARG(item->command.type));
	}
	const struct rt_bytes traceparent = ac_inlet_header(message, rt_bytes_str("traceparent"));
	if (traceparent.size > 0) {
		(void)pr_trace_read(traceparent, &item->command.trace);
	}
	item->order[0] = inlet_entity_hash(&item->command);
	item->order[1] = message->key.len > 0 ? rt_hash(message->key.data, message->key.len)
					      : item->order[0];
	item->stage = ac_inlet_is_webhook(settings) ? TD_STAGE_ARRIVE
						    : inlet_stage_after_arrival(settings);
	return RT_OK;
}

/* Applies the rules, or takes the mapper's response. Returns false if the mapper did not run. */
static bool inlet_item_map(const struct td_inlet *inlet, struct td_inlet_batch *batch,
	struct td_inlet_item *item, struct rt_errinfo *info)
{
	static const char *const members[] = {"entity", "command", "data", "metadata", NULL};
	struct rt_bytes object = {0};
	rt_err err =
		item->is_called
			? td_mapper_result(&item->call.out, members, &batch->arena, &object, info)
			: ac_inlet_apply(rt_text_trim(rt_bytes_str(inlet->settings->map)),
				  item->message, &batch->arena, &object, info);
	err = err == RT_OK ? inlet_item_take_command(inlet, batch, item, object, info) : err;
	if (err != RT_OK && err != RT_E_AGAIN) {
		td_inlet_item_park(batch, item, rt_bytes_str(info->text));
	}
	return err != RT_E_AGAIN;
}

/* ---- calls ---- */

/* Returns true if the message was handled before a recovery that has kept the entity's shard. */
static bool inlet_item_has_survived(const struct td_inlet_item *item, const struct pr_call *to)
{
	return item->recovered != NULL && !item->recovered->lost[sh_region_shard_of(to->type,
						  to->id, (uint32_t)item->recovered->n_lost)];
}

/* Finds the next entity other than the item's own that earlier rules choose for its message. */
static bool inlet_item_find_earlier(const struct td_inlet *inlet, struct td_inlet_batch *batch,
	struct td_inlet_item *item, struct pr_call *out)
{
	const Troupe__Inlets__Inlet *settings = inlet->settings;
	struct rt_errinfo info;
	struct rt_bytes object;
	for (; item->looked < settings->n_earlier_maps; item->looked++) {
		if (ac_inlet_apply(rt_text_trim(rt_bytes_str(settings->earlier_maps[item->looked])),
			    item->message, &batch->arena, &object, &info) == RT_OK &&
			ac_inlet_read_command(object, &batch->arena, out, &info) == RT_OK &&
			inlet_entity_hash(out) != item->order[0]) {
			out->expected = PS_SEQ_MAX; /* Only a repeat gets past that. */
			item->recovered =
				inlet_item_has_survived(item, out) ? item->recovered : NULL;
			if (item->first_entity == inlet_entity_digest(out)) {
				item->first_entity = 0;
			}
			return true;
		}
	}
	item->stage = settings->mapper[0] != '\0' ? TD_STAGE_PIN : TD_STAGE_SEND;
	return false;
}

static struct pr_call inlet_item_pin(const char *mapper, const struct td_inlet_item *item,
	struct pr_buffer *text, struct rt_arena *arena)
{
	const bool arrives = item->stage == TD_STAGE_ARRIVE;
	pr_buffer_str(text, arrives ? AC_INLET_ARRIVALS : "pin-");
	pr_buffer_number(text, rt_hash(item->command_id, sizeof(item->command_id)) % PIN_ENTITIES);
	struct pr_call in = {.kind = TROUPE__KIND__KIND_COMMAND,
		.type = rt_bytes_str(arrives ? AC_JOURNAL_TYPE : mapper),
		.id = pr_buffer_move(text, arena),
		.name = rt_bytes_str(AC_PIN_COMMAND)};
	if (arrives) {
		uint8_t *arrival = RT_MUST(rt_arena_alloc(arena, ARRIVAL_BYTES));
		rt_put_le(rt_put_le(arrival, inlet_entity_digest(&item->command), 4),
			td_inlet_time_ms(), 6);
		in.payload = rt_bytes_of(arrival, ARRIVAL_BYTES);
	} else {
		in.content = inlet_entity_digest(&item->command);
	}
	return in;
}

/* Such a message is redriven only by its id, which is an operator's word that it is to run. */
static bool inlet_item_is_forced(
	const struct td_inlet_batch *batch, const struct td_inlet_item *item)
{
	return batch->is_redrive && strcmp(item->message->error, AC_INLET_PINNED) == 0;
}

/* Compares a webhook with its first arrival. */
static void inlet_item_take_arrival(const struct td_inlet *inlet,
	const struct td_inlet_batch *batch, struct td_inlet_item *item)
{
	const struct rt_bytes first = item->call.out.payload;
	if (first.size == ARRIVAL_BYTES && !inlet_item_is_forced(batch, item)) {
		const uint64_t came_ms =
			batch->is_redrive ? item->message->parked_ms : td_inlet_time_ms();
		const uint32_t entity = (uint32_t)rt_get_le(first.data, 4);
		item->first_entity = entity != inlet_entity_digest(&item->command) ? entity : 0;
		item->is_late = came_ms > rt_get_le(first.data + 4, 6) + LATE_MS;
	}
	item->stage = inlet_stage_after_arrival(inlet->settings);
}

/* Returns false if the item needs no call at its stage. */
static bool inlet_item_prepare(const struct td_inlet *inlet, struct td_inlet_batch *batch,
	struct td_inlet_item *item, struct pr_buffer *text)
{
	const char *mapper = inlet->settings->mapper;
	struct pr_call *in = &item->call.in;
	ac_call_clear(&item->call);
	item->call = (struct ac_call){.in = item->command};
	if (item->stage == TD_STAGE_MAP) {
		pr_buffer_str(text, "{");
		ac_inlet_add_message(item->message, &batch->arena, text);
		pr_buffer_str(text, "}");
		*in = td_mapper_call(mapper, (uint32_t)(item - batch->items), text, &batch->arena);
		return true;
	}
	if (item->stage == TD_STAGE_LOOK && !inlet_item_find_earlier(inlet, batch, item, in)) {
		return false;
	}
	if (item->stage == TD_STAGE_SEND && inlet_item_has_survived(item, in)) {
		item->outcome = "ignored";
		item->stage = TD_STAGE_DONE;
		return false;
	}
	if (item->stage == TD_STAGE_PIN || item->stage == TD_STAGE_ARRIVE) {
		*in = inlet_item_pin(mapper, item, text, &batch->arena);
	} else if (item->is_late || item->first_entity != 0) {
		in->expected = PS_SEQ_MAX;
	}
	/* A message with an older timestamp may be the copy of one that another topic had. */
	if (inlet->floors_ms != 0 && item->message->time_ms >= inlet->floors_ms &&
		!batch->is_redrive && inlet->inlets->shard_count > 0) {
		in->after = inlet->floors[sh_region_shard_of(
			in->type, in->id, inlet->inlets->shard_count)];
	}
	in->command_id = rt_bytes_of(item->command_id, sizeof(item->command_id));
	in->by = rt_bytes_str(inlet->by);
	in->settled = true;
	in->content |= AC_CONTENT_GIVEN;
	return true;
}

/* Returns false if the call has to be repeated. */
static bool inlet_item_take_answer(struct td_inlet *inlet, struct td_inlet_batch *batch,
	struct td_inlet_item *item, struct rt_errinfo *info)
{
	const struct pr_answer *out = &item->call.out;
	/* An import that replaces the entity may bring it back. */
	const bool is_deleted = out->code == TROUPE__CODE__CODE_REFUSED && !out->repeated &&
				rt_bytes_has_prefix(out->error, "the entity was deleted");
	const uint32_t code = is_deleted ? TROUPE__CODE__CODE_NOT_FOUND : out->code;
	const bool is_decided = code == TROUPE__CODE__CODE_OK || code == TROUPE__CODE__CODE_REFUSED;
	const bool is_unfit =
		code == TROUPE__CODE__CODE_BAD_REQUEST || code == TROUPE__CODE__CODE_TOO_LARGE ||
		code == TROUPE__CODE__CODE_INTERNAL || code == TROUPE__CODE__CODE_QUARANTINED ||
		(code == TROUPE__CODE__CODE_NOT_FOUND &&
			!rt_bytes_has_prefix(out->error, AC_NO_TYPE));
	if (is_decided && out->shard < SH_SHARDS_MAX && out->offset > inlet->causes[out->shard]) {
		inlet->causes[out->shard] = out->offset;
	}
	if (item->stage == TD_STAGE_LOOK && !out->repeated &&
		code != TROUPE__CODE__CODE_QUARANTINED &&
		(is_decided || is_unfit || code == TROUPE__CODE__CODE_CONFLICT ||
			code == TROUPE__CODE__CODE_NOT_FOUND)) {
		item->looked++;
	} else if (item->stage == TD_STAGE_ARRIVE && is_decided) {
		inlet_item_take_arrival(inlet, batch, item);
	} else if ((item->stage == TD_STAGE_PIN && code == TROUPE__CODE__CODE_BAD_REQUEST &&
			   !inlet_item_is_forced(batch, item)) ||
		   (code == TROUPE__CODE__CODE_CONFLICT && item->call.in.expected == PS_SEQ_MAX)) {
		td_inlet_item_park(batch, item, rt_bytes_str(AC_INLET_PINNED));
	} else if (item->stage == TD_STAGE_PIN &&
		   (is_decided || code == TROUPE__CODE__CODE_BAD_REQUEST)) {
		item->stage = TD_STAGE_SEND;
	} else if (is_decided) {
		inlet_item_end(inlet, item, code == TROUPE__CODE__CODE_OK ? "accepted" : "refused");
	} else if (is_unfit) {
		td_inlet_item_park(batch, item, out->error);
	} else {
		(void)rt_errinfo_set(info, RT_E_UNAVAILABLE, "%.*s", RT_BYTES_ARG(out->error));
		return false;
	}
	return true;
}

/* Notes the item's entity and key. Returns false if an earlier item has one of them. */
static bool inlet_item_is_next(const struct td_inlet_item *item, uint8_t *taken)
{
	const uint64_t bits[2] = {item->order[0] % ORDER_BITS, item->order[1] % ORDER_BITS};
	const bool is =
		((taken[bits[0] / 8] >> bits[0] % 8 | taken[bits[1] / 8] >> bits[1] % 8) & 1) == 0;
	taken[bits[0] / 8] |= (uint8_t)(1u << bits[0] % 8);
	taken[bits[1] / 8] |= (uint8_t)(1u << bits[1] % 8);
	return is;
}

static rt_err inlet_batch_call(struct td_inlet *inlet, struct td_inlet_batch *batch,
	enum td_stage stage, struct rt_errinfo *info)
{
	uint8_t taken[ORDER_BITS / 8] = {0};
	struct pr_buffer text = {.limit = SIZE_MAX / 2};
	struct ac_calls calls = {0};
	bool has_moved = false;
	for (struct td_inlet_item *item = batch->items; item < batch->items + batch->count;
		item++) {
		const bool is_due = item->stage == stage &&
				    (stage != TD_STAGE_SEND || inlet_item_is_next(item, taken));
		item->is_called = false;
		if (is_due && stage == TD_STAGE_MAP && inlet->settings->mapper[0] == '\0') {
			(void)inlet_item_map(inlet, batch, item, info);
		} else if (is_due && item->has_failed) {
			/* Preparing it again would grow the arena for as long as no worker runs. */
			struct pr_call in = item->call.in;
			in.command_id.size = in.made ? 0 : in.command_id.size;
			ac_call_clear(&item->call);
			item->call = (struct ac_call){.in = in};
			item->is_called = true;
		} else if (is_due) {
			item->is_called = inlet_item_prepare(inlet, batch, item, &text);
		}
		if (item->is_called) {
			ac_calls_add(&calls, &item->call);
		}
		has_moved |= is_due && !item->is_called;
	}
	pr_buffer_clear(&text);
	/* Commands by the earlier rules may still be in flight, but no further ones are sent. */
	const int64_t left_ms = (int64_t)(inlet->begun_ms + TD_INLET_CALL_MS - rt_clock_now_ms());
	if (stage == TD_STAGE_LOOK && calls.count > 0 && left_ms > 0 &&
		!rt_background_sleep(&inlet->thread, left_ms * 1000000)) {
		return rt_errinfo_set(info, RT_E_UNAVAILABLE, "the inlet is stopping");
	}
	td_inlets_call(inlet->inlets, &calls);
	for (struct td_inlet_item *item = batch->items; item < batch->items + batch->count;
		item++) {
		if (item->is_called) {
			item->has_failed =
				stage == TD_STAGE_MAP
					? !inlet_item_map(inlet, batch, item, info)
					: !inlet_item_take_answer(inlet, batch, item, info);
			has_moved |= !item->has_failed;
		}
	}
	return has_moved ? RT_E_AGAIN : RT_E_UNAVAILABLE;
}

/* Stores as many of the messages that are to be parked as one call takes. */
static rt_err inlet_batch_park(
	struct td_inlet *inlet, struct td_inlet_batch *batch, struct rt_errinfo *info)
{
	Troupe__Inlets__Ask ask = TROUPE__INLETS__ASK__INIT;
	Troupe__Inlets__Message kept[PARKS_MAX], *pointers[PARKS_MAX];
	struct td_inlet_item *items[PARKS_MAX];
	ask.parked = pointers;
	ask.redriven = batch->is_redrive;
	for (size_t i = 0, bytes = 0; i < batch->count && ask.n_parked < PARKS_MAX; i++) {
		if (batch->items[i].stage != TD_STAGE_PARK) {
			continue;
		}
		Troupe__Inlets__Message *one = pointers[ask.n_parked] = &kept[ask.n_parked];
		*one = *batch->items[i].message;
		one->cut = one->n_headers * HEADER_COST > AC_INLET_MESSAGE_BYTES ||
			   troupe__inlets__message__get_packed_size(one) >
				   AC_INLET_MESSAGE_BYTES + 4 * ERROR_BYTES;
		if (one->cut) {
			one->key.len = one->value.len = one->n_headers = 0;
		}
		bytes += troupe__inlets__message__get_packed_size(one) +
			 one->n_headers * HEADER_COST;
		if (ask.n_parked > 0 && bytes > AC_INLET_MESSAGE_BYTES) {
			break;
		}
		items[ask.n_parked++] = &batch->items[i];
	}
	const size_t count = ask.n_parked;
	inlet->has_parked = true;
	RT_TRY(td_inlet_save(inlet, &ask, info));
	for (size_t i = 0; i < count; i++) {
		inlet_item_end(inlet, items[i], "parked");
	}
	return RT_E_AGAIN;
}

rt_err td_inlet_batch_step(
	struct td_inlet *inlet, struct td_inlet_batch *batch, struct rt_errinfo *info)
{
	enum td_stage stage = TD_STAGE_DONE;
	for (size_t i = 0; i < batch->count; i++) {
		stage = batch->items[i].stage < stage ? batch->items[i].stage : stage;
	}
	RT_TRY(stage == TD_STAGE_SEND ? td_inlet_confirm(inlet, NULL, info) : RT_OK);
	if (stage < TD_STAGE_TELL) {
		return stage == TD_STAGE_PARK ? inlet_batch_park(inlet, batch, info)
					      : inlet_batch_call(inlet, batch, stage, info);
	}
	RT_TRY(stage == TD_STAGE_TELL ? td_inlet_tell(inlet, batch, info) : RT_OK);
	for (size_t i = 0; i < batch->count; i++) {
		batch->items[i].stage = TD_STAGE_DONE;
	}
	return RT_OK;
}
