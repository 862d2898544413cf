/* recover_subscriptions.c - finds the last row of each outlet, subscription and process manager in the
 * registry of consumers, and writes it to the meta group's new log. */
#include "sharding/node/recover_subscriptions.h"

#include <string.h>

#include "actors/contract/consumer_table.h"
#include "proto/pack.h"
#include "proto/validate.h"
#include "runtime/base/clock.h"

#define REGISTRY AC_CONSUMER_TABLE_TYPE "|" AC_CONSUMER_REGISTRY_ID

struct rows {
	Troupe__Consumer__Row **at;
	uint32_t count, cap;
	const struct sh_positions *positions;
};

/* A process manager without a checkpoint may have lost its first position, which its worker sets again
 * when it registers. A pause ends with the recovery. */
static bool subscriptions_keep(const struct rows *rows, Troupe__Consumer__Row *row)
{
	Troupe__Consumer__Registration *entry =
		pr_validate_unpack_large(&troupe__consumer__registration__descriptor, NULL,
			rt_bytes_of(row->value.data, row->value.len));
	const struct sh_manager_position *position =
		entry != NULL && !entry->projection
			? sh_positions_of_key(rows->positions, ac_process_key(entry->name))
			: NULL;
	const bool has = position != NULL ? position->has_progress || entry->copy_of[0] != '\0'
					  : entry != NULL && entry->subscription != NULL;
	if (position != NULL && entry->paused) {
		entry->paused = false;
		row->value.len = troupe__consumer__registration__pack(entry, row->value.data);
	}
	troupe__consumer__registration__free_unpacked(entry, NULL);
	return has;
}

/* Takes ownership of the row, which replaces or removes the one with the same key. */
static void subscriptions_put(struct rows *rows, Troupe__Consumer__Row *row)
{
	for (uint32_t i = 0; i < rows->count; i++) {
		if (strcmp(rows->at[i]->key, row->key) == 0) {
			troupe__consumer__row__free_unpacked(rows->at[i], NULL);
			rows->at[i] = rows->at[--rows->count];
			break;
		}
	}
	if (!subscriptions_keep(rows, row)) {
		troupe__consumer__row__free_unpacked(row, NULL);
		return;
	}
	/* NOLINTNEXTLINE(bugprone-sizeof-expression): an array of pointers */
	RT_ARRAY_GROW(rows->at, rows->cap, rows->count + 1);
	rows->at[rows->count++] = row;
}

static bool subscriptions_take(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct ps_record record;
	struct ps_event event;
	(void)offset;
	if (ps_record_decode(bytes, &record) != RT_OK || !rt_bytes_is(record.pid, REGISTRY)) {
		return true;
	}
	while (ps_record_next_event(&record.events, &event)) {
		Troupe__Consumer__Row *row = pr_validate_unpack_large(
			&troupe__consumer__row__descriptor, NULL, event.payload);
		if (row != NULL) {
			subscriptions_put(arg, row);
		}
	}
	return true;
}

rt_err sh_subscriptions_records(struct ps_store *store, const struct sh_positions *positions,
	struct sh_meta_log *log, struct rt_errinfo *info)
{
	struct rows rows = {.positions = positions};
	rt_err err = sh_meta_log_read(store, subscriptions_take, &rows, info);
	for (uint32_t i = 0; i < rows.count; i++) {
		const struct ps_event_out event = {.manifest = rt_bytes_str("Stored"),
			.version = 1,
			.payload = pr_pack(&rows.at[i]->base)};
		const struct ps_record record = {.kind = PS_KIND_COMMAND,
			.time_ms = rt_clock_wall_ms(),
			.pid = rt_bytes_str(REGISTRY),
			.first_seq = i + 1,
			.event_count = 1};
		sh_meta_log_add(log, record, &event);
		rt_bytes_free(event.payload);
		troupe__consumer__row__free_unpacked(rows.at[i], NULL);
	}
	free(rows.at);
	return err;
}
