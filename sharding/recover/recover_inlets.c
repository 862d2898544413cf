/* recover_inlets.c - finds the last valid rows of the inlets in their log, and adjusts them. */
#include "sharding/recover/recover_inlets.h"

#include <stdio.h>

#include "actors/call/inlet_calls.h"
#include "persistence/index/timer_rows.h"
#include "persistence/pid_table.h"
#include "proto/inlets.pb-c.h"
#include "proto/pack.h"
#include "proto/shard_offsets.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "sharding/shard.h"

struct inlet_row_history {
	struct rt_bytes key;
	struct rt_bytes packed; /* the row before the loss; empty if there is nothing to put back */
	bool is_undone;
};

struct inlets_search {
	const uint64_t *last;
	uint32_t shard_count;
	bool is_torn;     /* a record of an inlet has lost a cause */
	bool lacks_shard; /* A sweep may have removed the causes in it, so all redrives are undone. */
	struct ps_pid_table rows;
};

static struct rt_bytes inlets_search_pack(const struct ps_timer *timer)
{
	uint8_t *bytes = RT_MUST(malloc(ps_timer_size(timer)));
	return rt_bytes_of(bytes, (size_t)(ps_timer_put(bytes, timer) - bytes));
}

static void inlets_search_take_row(struct inlets_search *search, const struct ps_timer *timer)
{
	char key[PS_PID_MAX];
	snprintf(
		key, sizeof(key), "%.*s|%.*s", RT_BYTES_ARG(timer->pid), RT_BYTES_ARG(timer->name));
	struct inlet_row_history *row = ps_pid_table_put(&search->rows, rt_bytes_str(key));
	const bool is_position = rt_bytes_is(timer->name, "position"), is_set = timer->due_ms != 0;
	row->is_undone = is_position ? is_set && search->is_torn
				     : !is_set && !rt_bytes_is(timer->name, "settings") &&
					       (search->is_torn || search->lacks_shard);
	if (!row->is_undone) {
		rt_bytes_free(row->packed);
		row->packed = is_set ? inlets_search_pack(timer) : (struct rt_bytes){0};
	} else if (is_position && row->packed.size == 0) {
		const struct ps_timer cleared = {.pid = timer->pid, .name = timer->name};
		row->packed = inlets_search_pack(&cleared);
	}
}

static bool inlets_search_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct inlets_search *search = arg;
	struct pr_shard_offsets causes;
	struct ps_record record;
	struct ps_timer timer;
	struct rt_bytes packed;
	(void)offset;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		return true;
	}
	const bool is_of_inlet = rt_bytes_has_prefix(record.pid, AC_INLETS_TYPE "|");
	if (is_of_inlet && record.depends_on.size > 0 &&
		pr_shard_offsets_parse(record.depends_on, search->shard_count, &causes) == NULL) {
		for (uint32_t i = 0; i < causes.count; i++) {
			const uint64_t last = search->last[causes.at[i].shard];
			search->is_torn |= last != 0 && causes.at[i].offset > last;
		}
	}
	while (ps_timers_next(&record.timers, &packed, &timer)) {
		if (rt_bytes_has_prefix(timer.pid, AC_INLETS_TYPE "|")) {
			search->is_torn &=
				is_of_inlet; /* Otherwise an earlier recovery wrote it. */
			inlets_search_take_row(search, &timer);
		}
	}
	return true;
}

static void inlets_add_changed(
	struct rt_byte_list *rows, struct ps_timer row, const ProtobufCMessage *value)
{
	row.what = pr_pack(value);
	rt_byte_list_add(rows, inlets_search_pack(&row));
	rt_bytes_free(row.what);
}

/* Adds a position from which the inlet reads its topic again for the lost shards, including those
 * of an earlier recovery that it has not finished. */
static void inlets_search_rewind(
	const struct inlets_search *search, const struct ps_timer *row, struct rt_byte_list *rows)
{
	Troupe__Inlets__Position *old =
		pr_validate_unpack_large(&troupe__inlets__position__descriptor, NULL, row->what);
	protobuf_c_boolean lost[SH_SHARDS_MAX];
	if (old == NULL) {
		return;
	}
	Troupe__Inlets__Position next = *old;
	for (next.lost = lost, next.n_lost = 0; next.n_lost < search->shard_count; next.n_lost++) {
		lost[next.n_lost] = search->last[next.n_lost] == 0 ||
				    (next.n_lost < old->n_lost && old->lost[next.n_lost]);
	}
	if (old->n_lost == 0) {
		next.passed = old->partitions;
		next.n_passed = old->n_partitions;
	}
	next.n_partitions = 0;
	inlets_add_changed(rows, *row, &next.base);
	troupe__inlets__position__free_unpacked(old, NULL);
}

static void inlets_pause_reader(const struct ps_timer *row, struct rt_byte_list *rows)
{
	Troupe__Inlets__Inlet *settings =
		pr_validate_unpack_large(&troupe__inlets__inlet__descriptor, NULL, row->what);
	if (settings != NULL && settings->removed_ms == 0 &&
		!rt_bytes_has_prefix(rt_bytes_str(settings->from), AC_INLET_WEBHOOK)) {
		settings->paused = true;
		inlets_add_changed(rows, *row, &settings->base);
	}
	troupe__inlets__inlet__free_unpacked(settings, NULL);
}

rt_err sh_inlets_recover(struct ps_store *store, const uint64_t *last, enum sh_inlets_change change,
	struct rt_byte_list *rows, struct rt_errinfo *info)
{
	struct inlets_search search = {.last = last,
		.shard_count = ps_store_shard_count(store),
		.rows.entry_size = sizeof(struct inlet_row_history)};
	const struct inlet_row_history *row;
	for (uint32_t shard = 0; shard < search.shard_count; shard++) {
		search.lacks_shard |= last[shard] == 0;
	}
	const uint64_t first = ps_store_first_offset(store, AC_INLETS_SHARD);
	const rt_err err =
		last[AC_INLETS_SHARD] < first
			? RT_OK
			: ps_store_read(store, AC_INLETS_SHARD, first, last[AC_INLETS_SHARD],
				  inlets_search_visit, &search, info);
	for (size_t cursor = 0; (row = ps_pid_table_next(&search.rows, &cursor)) != NULL;) {
		struct rt_bytes rest = row->packed, packed;
		struct ps_timer timer;
		if (!ps_timers_next(&rest, &packed, &timer)) {
			continue;
		}
		if (change == SH_INLETS_PAUSE) {
			if (rt_bytes_is(timer.name, "settings")) {
				inlets_pause_reader(&timer, rows);
			}
		} else if (search.lacks_shard && timer.due_ms != 0 &&
			   rt_bytes_is(timer.name, "position")) {
			inlets_search_rewind(&search, &timer, rows);
		} else if (row->is_undone) {
			rt_byte_list_add(rows, rt_bytes_dup(row->packed));
		}
		rt_bytes_free(row->packed);
	}
	ps_pid_table_clear(&search.rows);
	return err == RT_E_CORRUPT ? RT_OK : err; /* Damage does not prevent a recovery. */
}
