/* open_locks.c - clears the locks that have no verdict, and erases the prepared records of the others. */
#include "cmd/troupe/backup/open_locks.h"

#include "actors/contract/call.h"
#include "cmd/troupe/terminal.h"
#include "persistence/events.h"
#include "persistence/together.h"

struct locks_verdict {
	struct rt_bytes id;
	bool is_known;
	uint32_t code;
};

struct locks_reading {
	struct ps_pid_table verdicts; /* of the transactions that have an open lock */
	uint64_t end;                 /* the last restored offset of the shard that is read */
};

struct locks_search {
	const struct ps_record *prepared;
	const struct ps_together *together;
	uint64_t offset; /* of the release, or 0 */
};

/* A locked entity writes nothing before its release. */
static bool locks_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct locks_search *search = arg;
	struct ps_together together;
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK || record.kind != PS_KIND_COMMAND ||
		record.together.size == 0 || !rt_bytes_equal(record.pid, search->prepared->pid)) {
		return true;
	}
	if (ps_together_unpack(record.together, &together) &&
		memcmp(together.id, search->together->id, PR_TOGETHER_ID) == 0) {
		search->offset = offset;
	}
	return false;
}

static void locks_find_release(
	struct locks_search *search, struct ps_backup *backup, uint32_t shard, uint64_t after)
{
	struct rt_errinfo info = {0};
	if (backup != NULL && search->offset == 0) {
		const struct ps_backup_span rest = {
			.log = shard, .last = backup->part_count - 1, .from = after + 1};
		search->offset = ps_backup_read(backup, &rest, locks_visit, search, &info) == RT_OK
					 ? search->offset
					 : 0;
	}
}

/* Returns the record, malloc'd, with its timers held. */
static struct rt_bytes locks_pack(
	struct tr_held_timers *held, struct ps_record record, const uint64_t *ends)
{
	struct pr_buffer timers = {.limit = SIZE_MAX};
	struct rt_arena arena;
	rt_arena_init(&arena, 0, 0);
	tr_held_timers_hold(held, &record, ends, &timers);
	record.timers = rt_bytes_of(timers.data, timers.size);
	const struct ps_event_out *events = RT_MUST(ps_events_of(&record, &arena));
	const size_t size = ps_record_size(&record, events);
	uint8_t *bytes = RT_MUST(malloc(size));
	(void)ps_record_encode(bytes, &record, events);
	pr_buffer_clear(&timers);
	rt_arena_done(&arena);
	return rt_bytes_of(bytes, size);
}

/* Replaces stored->record, the prepared one, by what the patches have made of its release. */
static void locks_patch(struct tr_erasures *erasures, struct ps_backup *backup,
	struct tr_stored *stored, const struct ps_together *together)
{
	const struct ps_record prepared = stored->record;
	struct locks_search search = {&prepared, together, 0};
	struct rt_errinfo why = {0};
	struct rt_bytes type, id;
	locks_find_release(&search, backup, stored->shard, stored->offset);
	locks_find_release(&search, erasures->newest, stored->shard, stored->offset);
	stored->offset = search.offset;
	if (search.offset == 0 || tr_erasures_apply(erasures, stored, &why) != RT_OK) {
		stored->record = prepared;
		ac_pid_split(prepared.pid, &type, &id);
		tr_terminal_error(
			"%.*s/%.*s may have erased values again: %s; run the erasure again",
			RT_BYTES_ARG(type), RT_BYTES_ARG(id),
			search.offset != 0 ? why.text
					   : "its transaction is open at the restore point, and "
					     "the newest generation lacks the end of it");
	}
}

static void locks_put(struct tr_held_timers *held, uint32_t shard, const struct ps_timer *row)
{
	const size_t size = ps_timer_size(row);
	uint8_t *packed = RT_MUST(malloc(size));
	(void)ps_timer_put(packed, row);
	rt_byte_list_add(&held->rows[shard], rt_bytes_of(packed, size));
}

static bool locks_read(
	const struct ps_timer *row, struct ps_record *out_prepared, struct ps_together *out)
{
	return ps_record_decode(row->what, out_prepared) == RT_OK &&
	       ps_together_unpack(out_prepared->together, out);
}

static void locks_erase_one(struct tr_held_timers *held, struct ps_backup *backup,
	const uint64_t *ends, const struct ps_pid_table *verdicts, uint32_t shard,
	struct ps_timer row)
{
	struct tr_stored stored = {.shard = shard, .offset = ends[shard], .bytes = row.what};
	struct ps_together together;
	if (!locks_read(&row, &stored.record, &together)) {
		return;
	}
	const struct locks_verdict *verdict =
		ps_pid_table_find(verdicts, rt_bytes_of(together.id, PR_TOGETHER_ID));
	if (!verdict->is_known) {
		locks_put(held, shard, &(struct ps_timer){.name = row.name, .pid = row.pid});
	} else if (verdict->code == 0) {
		/* The prepared record may be the first one of its entity that names an erased subject. */
		if (tr_erasures_come_later(held->erasures, stored.record.pid, ends) ||
			ac_subjects_are_named(
				&held->erasures->again.plan.subjects, &stored.record)) {
			locks_patch(held->erasures, backup, &stored, &together);
		}
		row.what = locks_pack(held, stored.record, ends);
		row.is_new = false;
		locks_put(held, shard, &row);
		rt_bytes_free(row.what);
	}
}

static void locks_note_verdict(struct locks_reading *reading, struct rt_bytes packed)
{
	struct ps_together together;
	struct locks_verdict *verdict = ps_together_unpack(packed, &together)
						? ps_pid_table_find(&reading->verdicts,
							  rt_bytes_of(together.id, PR_TOGETHER_ID))
						: NULL;
	if (verdict != NULL) {
		verdict->is_known = true;
		verdict->code = together.code;
	}
}

/* Either sign can be missing: a sweep may leave only the row of a part's record, and a recovery can bring
 * a lock back whose verdict's row was cleared. */
static bool locks_visit_restored(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct locks_reading *reading = arg;
	struct ps_record record, prepared;
	struct rt_bytes packed;
	struct ps_timer row;
	if (offset > reading->end || ps_record_decode(bytes, &record) != RT_OK) {
		return offset <= reading->end;
	}
	if (!ps_together_prepared(&record, &prepared)) {
		locks_note_verdict(reading, record.together);
	}
	while (ps_timers_next(&record.timers, &packed, &row)) {
		if (rt_bytes_is(row.pid, PS_TOGETHER_PID) && row.payload.size == 0) {
			locks_note_verdict(reading, row.what);
		}
	}
	return true;
}

rt_err tr_open_locks_erase(struct tr_held_timers *held, struct ps_backup *backup,
	const uint64_t *ends, struct rt_errinfo *info)
{
	struct locks_reading reading = {.verdicts.entry_size = sizeof(struct locks_verdict)};
	struct ps_together together;
	struct ps_record prepared;
	struct ps_timer row;
	uint32_t shard;
	rt_err err = RT_OK;
	if (!tr_erasures_any_comes_later(held->erasures, ends)) {
		return RT_OK;
	}
	for (size_t cursor = 0; tr_held_timers_next_lock(held, &cursor, &shard, &row);) {
		if (locks_read(&row, &prepared, &together)) {
			(void)ps_pid_table_put(
				&reading.verdicts, rt_bytes_of(together.id, PR_TOGETHER_ID));
		}
	}
	for (shard = 0; err == RT_OK && reading.verdicts.count > 0 && shard + 1 < backup->log_count;
		shard++) {
		const struct ps_backup_span all = {
			.log = shard, .last = backup->part_count - 1, .from = 1};
		reading.end = ends[shard];
		err = ps_backup_read(backup, &all, locks_visit_restored, &reading, info);
	}
	for (size_t cursor = 0;
		err == RT_OK && tr_held_timers_next_lock(held, &cursor, &shard, &row);) {
		locks_erase_one(held, backup, ends, &reading.verdicts, shard, row);
	}
	ps_pid_table_clear(&reading.verdicts);
	return err;
}
