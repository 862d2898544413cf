/* recover_tables.c - finds the last row of each key, and writes it to the meta group's new log. */
#include "sharding/recover/recover_tables.h"

#include <string.h>

#include "actors/call/sweep_calls.h"
#include "actors/system/consumer_table.h"
#include "actors/system/stored_state.h"
#include "proto/pack.h"
#include "proto/validate.h"
#include "runtime/base/clock.h"
#include "runtime/base/text.h"

#define REGISTRY AC_CONSUMER_TABLE_TYPE "|" AC_CONSUMER_REGISTRY_ID
#define REMOVALS AC_CONSUMER_TABLE_TYPE "|" AC_REMOVALS_ID

struct rows {
	const char *pid;
	/* Returns true to keep a non-empty row, which it may modify. NULL keeps all rows. */
	bool (*keeps)(const struct rows *rows, Troupe__Consumer__Row *row);
	Troupe__Consumer__Row **at;
	uint32_t count, cap;
	const struct sh_positions *positions;
	const struct ps_pid_table *untold;
};

static bool tables_is_untold(const struct rows *rows, const Troupe__Consumer__Registration *entry)
{
	bool is = false;
	for (size_t i = 0; rows->untold != NULL && i < entry->n_releases; i++) {
		const Troupe__Consumer__Release *release = entry->releases[i];
		is = is || (release->n_types == 0 && rows->untold->count > 0);
		for (size_t k = 0; k < release->n_types; k++) {
			is = is || ps_pid_table_find(
					   rows->untold, rt_bytes_str(release->types[k])) != NULL;
		}
	}
	return is;
}

/* Returns true if a consumer's registration is kept. That of a process manager without a checkpoint
 * is not: its start position may be lost, and its worker sets that when it registers again. A
 * recovery also unpauses process managers. An entry without releases is kept; it only records since
 * when a module has waited for the feature `runs`. */
static bool tables_keep_consumer(const struct rows *rows, Troupe__Consumer__Row *row)
{
	Troupe__Consumer__Registration *entry =
		pr_validate_unpack_large(&troupe__consumer__registration__descriptor, NULL,
			rt_bytes_of(row->value.data, row->value.len));
	const struct sh_manager_position *position =
		entry != NULL && !entry->projection
			? sh_positions_of_key(rows->positions, ac_process_key(entry->name))
			: NULL;
	const bool has = entry != NULL &&
			 (entry->projection || entry->n_releases == 0 ||
				 (position != NULL &&
					 (position->has_progress || entry->copy_of[0] != '\0')));
	if (has) {
		entry->paused = entry->paused && position == NULL;
		entry->has_skipped =
			entry->has_skipped || (entry->projection && tables_is_untold(rows, entry));
		const struct rt_bytes packed = pr_pack(&entry->base);
		free(row->value.data);
		row->value = (ProtobufCBinaryData){packed.size, (uint8_t *)(uintptr_t)packed.data};
	}
	troupe__consumer__registration__free_unpacked(entry, NULL);
	return has;
}

/* Takes ownership of the row, which replaces the row with the same key, or deletes it if empty. */
static void tables_put(struct rows *rows, Troupe__Consumer__Row *row)
{
	for (uint32_t i = 0; i < rows->count; i++) {
		if (strcmp(rows->at[i]->key, row->key) == 0) {
			troupe__consumer__row__free_unpacked(rows->at[i], NULL);
			rows->at[i] = rows->at[--rows->count];
			break;
		}
	}
	if (row->value.len == 0 || (rows->keeps != NULL && !rows->keeps(rows, row))) {
		troupe__consumer__row__free_unpacked(row, NULL);
		return;
	}
	/* NOLINTNEXTLINE(bugprone-sizeof-expression): an array of pointers */
	RT_ARRAY_GROW(rows->at, rows->cap, rows->count + 1);
	rows->at[rows->count++] = row;
}

static bool tables_take(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct rows *rows = arg;
	struct ps_record record;
	struct ps_event event;
	(void)offset;
	if (ps_record_decode(bytes, &record) != RT_OK || !rt_bytes_is(record.pid, rows->pid)) {
		return true;
	}
	while (record.boundary == PS_BOUNDARY_BEGINS && rows->count > 0) {
		troupe__consumer__row__free_unpacked(rows->at[--rows->count], NULL);
	}
	while (ps_record_next_event(&record.events, &event)) {
		Troupe__Consumer__Row *row = pr_validate_unpack_large(
			&troupe__consumer__row__descriptor, NULL, event.payload);
		if (row != NULL) {
			tables_put(rows, row);
		}
	}
	return true;
}

/* Adds a row to the table of removals for each aggregate type in rows->untold: the types in which
 * the restore has applied an erasure again. The meta group's restored log may predate that erasure,
 * and so lack the row. */
static void tables_note_untold(struct rows *rows)
{
	const struct rt_bytes *type;
	for (size_t cursor = 0; (type = ps_pid_table_next(rows->untold, &cursor)) != NULL;) {
		Troupe__Consumer__Row row = TROUPE__CONSUMER__ROW__INIT;
		uint64_t time_ms = rt_clock_wall_ms();
		uint8_t time[8];
		row.key = rt_text_format("%c%.*s", AC_REMOVAL_CHANGED, RT_BYTES_ARG(*type));
		for (uint32_t i = 0; i < rows->count; i++) {
			const ProtobufCBinaryData *old = &rows->at[i]->value;
			if (strcmp(rows->at[i]->key, row.key) == 0 && old->len >= sizeof(time) &&
				rt_get_le(old->data, sizeof(time)) > time_ms) {
				time_ms = rt_get_le(old->data, sizeof(time));
			}
		}
		rt_put_le(time, time_ms, sizeof(time));
		row.value = (ProtobufCBinaryData){sizeof(time), time};
		tables_put(rows, pr_copy(&row.base, NULL));
		free(row.key);
	}
}

static rt_err tables_copy(
	struct ps_store *store, struct rows rows, struct sh_meta_log *log, struct rt_errinfo *info)
{
	rt_err err = sh_meta_log_read(store, tables_take, &rows, info);
	if (rows.untold != NULL && strcmp(rows.pid, REMOVALS) == 0) {
		tables_note_untold(&rows);
	}
	for (uint32_t i = 0; i < rows.count; i++) {
		const struct rt_bytes packed = pr_pack(&rows.at[i]->base);
		sh_meta_log_add_event(log, rows.pid, i + 1, "Stored", packed);
		rt_bytes_free(packed);
		troupe__consumer__row__free_unpacked(rows.at[i], NULL);
	}
	free(rows.at);
	return err;
}

rt_err sh_tables_records(struct ps_store *store, const struct sh_positions *positions,
	const struct ps_pid_table *untold, struct sh_meta_log *log, struct rt_errinfo *info)
{
	for (const struct ac_stored_kind *kind = ac_stored_kinds; kind->name != NULL; kind++) {
		const struct rows rows = {.pid = kind->name,
			.keeps = strcmp(kind->name, REGISTRY) == 0 ? tables_keep_consumer : NULL,
			.positions = positions,
			.untold = untold};
		RT_TRY(kind->recovery == AC_RECOVERY_ROWS ? tables_copy(store, rows, log, info)
							  : RT_OK);
	}
	return RT_OK;
}
