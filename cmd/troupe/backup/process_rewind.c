/* process_rewind.c - rewinds process managers to the events whose commands a restore leaves out. */
#include "cmd/troupe/backup/process_rewind.h"

#include "actors/consumer/process/job.h"
#include "actors/system/consumer_table.h"
#include "actors/system/journal_type.h"
#include "actors/system/progress.h"
#include "actors/system/progress.pb-c.h"
#include "actors/system/stored_run.h"
#include "persistence/events.h"
#include "proto/validate.h"
#include "runtime/base/array.h"

/* The most events that a restore marks as unfinished again, so that their process manager reruns
 * them, in one row (Finished.except). */
#define REOPENED_MAX 1024u

bool tr_order_of(const struct tr_stored *stored, struct tr_order *out)
{
	*out = (struct tr_order){.shard = stored->shard,
		.offset = stored->offset,
		.time_ms = stored->record.time_ms};
	if (stored->record.permissions != 0 || !ac_job_command_parse_id(stored->record.command_id,
						       stored->record.depends_on, &out->event)) {
		return false;
	}
	/* The built-in aggregate "$journal" (journal_type.h) may have recorded the command, under
	 * the same command id. Double the command's number within its run, so that such an
	 * entry can take the number just before the command. */
	struct rt_bytes type, id;
	ac_pid_split(stored->record.pid, &type, &id);
	out->number = 2 * ac_job_command_number(stored->record.command_id) +
		      !rt_bytes_is(type, AC_JOURNAL_TYPE);
	return true;
}

void tr_orders_add_runs(struct tr_orders *orders, const struct tr_stored *stored)
{
	struct rt_bytes rest = stored->record.timers, packed;
	struct ac_stored_row row;
	struct ps_timer timer;
	while (ps_timers_next(&rest, &packed, &timer)) {
		if (ac_stored_row_peek(&timer, &row) &&
			row.name.offset <= orders->ends[stored->shard]) {
			tr_orders_add(orders, &(struct tr_order){.event = ac_stored_row_trigger(
									 &row, stored->shard),
						      .number = UINT32_MAX,
						      .shard = stored->shard,
						      .offset = stored->offset});
		}
	}
}

void tr_orders_add(struct tr_orders *orders, const struct tr_order *order)
{
	RT_ARRAY_GROW(orders->at, orders->cap, orders->count + 1);
	orders->at[orders->count++] = *order;
}

static int orders_compare(const void *left, const void *right)
{
	const struct tr_order *a = left, *b = right;
	const uint64_t keys[][2] = {{a->event.key, b->event.key}, {a->event.shard, b->event.shard},
		{a->event.offset, b->event.offset}, {a->event.index, b->event.index},
		{a->number, b->number}};
	for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
		if (keys[i][0] != keys[i][1]) {
			return keys[i][0] < keys[i][1] ? -1 : 1;
		}
	}
	return 0;
}

void tr_orders_sort(struct tr_orders *orders)
{
	if (orders->count > 0) {
		qsort(orders->at, orders->count, sizeof(*orders->at), orders_compare);
	}
}

void tr_orders_done(struct tr_orders *orders)
{
	free(orders->at);
	*orders = (struct tr_orders){0};
}

const struct tr_order *tr_orders_first(const struct tr_orders *orders, const struct tr_order *order)
{
	const struct tr_order least = {.event = order->event};
	size_t low = 0;
	for (size_t high = orders->count; low < high;) {
		size_t middle = low + (high - low) / 2;
		bool before = orders_compare(&orders->at[middle], &least) < 0;
		low = before ? middle + 1 : low;
		high = before ? high : middle;
	}
	return low < orders->count ? &orders->at[low] : NULL;
}

bool tr_orders_precedes(
	const struct tr_orders *orders, const struct tr_order *other, const struct tr_order *order)
{
	return other != NULL && other < orders->at + orders->count &&
	       orders_compare(other, order) < 0;
}

/* ---- the progress of process managers ---- */

static uint64_t orders_bound(const struct tr_orders *orders, uint32_t key, uint32_t shard)
{
	const struct tr_order least = {.event = {.key = key, .shard = shard}};
	const struct tr_order *first = tr_orders_first(orders, &least);
	uint64_t end = shard < orders->shard_count ? orders->ends[shard] : 0;
	return first != NULL && first->event.key == key && first->event.shard == shard
		       ? first->event.offset - 1
		       : end;
}

static struct rt_bytes orders_pack(const ProtobufCMessage *message, struct rt_arena *arena)
{
	uint8_t *packed =
		RT_MUST(rt_arena_alloc(arena, protobuf_c_message_get_packed_size(message) + 1));
	return rt_bytes_of(packed, protobuf_c_message_pack(message, packed));
}

static struct rt_bytes orders_lower(const struct tr_orders *orders, uint32_t key,
	struct rt_bytes payload, struct rt_arena *arena)
{
	Troupe__Process__Reached *reached =
		pr_validate_unpack(&troupe__process__reached__descriptor, NULL, payload);
	if (orders == NULL || reached == NULL) {
		troupe__process__reached__free_unpacked(reached, NULL);
		return rt_bytes_str("");
	}
	for (size_t i = 0; i < reached->n_shards && i < reached->n_offsets; i++) {
		uint64_t bound = orders_bound(orders, key, reached->shards[i]);
		reached->offsets[i] = bound < reached->offsets[i] ? bound : reached->offsets[i];
	}
	payload = orders_pack(&reached->base, arena);
	troupe__process__reached__free_unpacked(reached, NULL);
	return payload;
}

/* `row` lists the events that a process manager has finished: all up to `upto`, apart from those in
 * `except`. Adds to `except` each event that caused a command which the restore leaves out, so that
 * the event counts as unfinished. */
static void orders_add_exceptions(const struct tr_orders *orders, Troupe__Consumer__Finished *row)
{
	const struct tr_order least = {
		.event = {.key = ac_process_key(row->name), .shard = row->shard}};
	struct tr_order end = {.event = least.event};
	const size_t most = row->n_except + REOPENED_MAX;
	uint64_t previous = 0;
	end.event.offset = row->upto + 1;
	row->except = RT_MUST(realloc(row->except, most * sizeof(*row->except)));
	for (const struct tr_order *order = tr_orders_first(orders, &least);
		tr_orders_precedes(orders, order, &end); order++) {
		if (order->event.offset == previous) {
			continue;
		}
		if (row->n_except == most) {
			row->upto = order->event.offset - 1;
			break;
		}
		row->except[row->n_except++] = previous = order->event.offset;
	}
	qsort(row->except, row->n_except, sizeof(*row->except), rt_compare_u64);
}

/* Rewinds a row that says which events a process manager has finished beyond its checkpoint
 * (Finished in consumer_table.proto), so that the events in `orders` count as unfinished. Returns
 * the packed row, or empty bytes, which mark no event as finished. */
static struct rt_bytes orders_reopen(
	const struct tr_orders *orders, struct rt_bytes payload, struct rt_arena *arena)
{
	Troupe__Consumer__Row *row =
		pr_validate_unpack_large(&troupe__consumer__row__descriptor, NULL, payload);
	Troupe__Consumer__Finished *finished =
		row == NULL ? NULL
			    : pr_validate_unpack_large(&troupe__consumer__finished__descriptor,
				      NULL, rt_bytes_of(row->value.data, row->value.len));
	payload = rt_bytes_str("");
	if (orders != NULL && finished != NULL && finished->n_except > 0) {
		Troupe__Consumer__Row rewound = *row;
		orders_add_exceptions(orders, finished);
		const struct rt_bytes value = orders_pack(&finished->base, arena);
		rewound.value = (ProtobufCBinaryData){
			.len = value.size, .data = (uint8_t *)(uintptr_t)value.data};
		payload = orders_pack(&rewound.base, arena);
	}
	troupe__consumer__finished__free_unpacked(finished, NULL);
	troupe__consumer__row__free_unpacked(row, NULL);
	return payload;
}

struct rt_bytes tr_orders_rewind_progress(
	const struct tr_orders *orders, const struct tr_stored *stored, struct rt_arena *arena)
{
	const struct ps_record *record = &stored->record;
	struct rt_bytes type = {0}, id = {0};
	if (record->event_count > 0) {
		ac_pid_split(record->pid, &type, &id);
	}
	const bool lists_finished =
		rt_bytes_is(type, AC_CONSUMER_TABLE_TYPE) && rt_bytes_has_prefix(id, "finished-");
	if (!rt_bytes_is(type, AC_PROGRESS_TYPE) && !lists_finished) {
		return stored->bytes;
	}
	uint32_t key = ac_process_key(RT_MUST(rt_arena_copy(arena, id.data, id.size)));
	struct ps_event_out *events = RT_MUST(ps_events_of(record, arena));
	for (uint32_t i = 0; i < record->event_count; i++) {
		if (lists_finished) {
			events[i].payload = orders_reopen(orders, events[i].payload, arena);
		} else if (rt_bytes_is(events[i].manifest, "Reached")) {
			events[i].payload = orders_lower(orders, key, events[i].payload, arena);
		}
	}
	size_t size = ps_record_size(record, events);
	uint8_t *bytes = RT_MUST(rt_arena_alloc(arena, size));
	ps_record_encode(bytes, record, events);
	return rt_bytes_of(bytes, size);
}
