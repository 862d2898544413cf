/* open_locks.c - clears the locks of undecided transactions, and repeats erasures in the prepared
 * records of committed transactions. */
#include "cmd/troupe/backup/open_locks.h"

#include "persistence/events.h"

struct locks_verdict {
	struct rt_bytes id;
	bool is_known;
	uint32_t code;
};

struct locks_reading {
	struct ps_pid_table verdicts; /* the outcomes of the transactions with an open lock */
	uint64_t end;                 /* the last restored offset of the shard being read */
};

struct locks_search {
	const struct tr_open_lock *lock;
	uint64_t offset; /* the offset of the record that releases the lock; 0 if none was found */
};

/* Looks for the record that releases the lock. Only the entity's next transaction record can be
 * that record, because a locked entity writes nothing before the release. */
static bool locks_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct locks_search *search = arg;
	struct ps_together together;
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK || record.kind != PS_KIND_COMMAND ||
		record.together.size == 0 ||
		!rt_bytes_equal(record.pid, search->lock->prepared.record.pid)) {
		return true;
	}
	if (ps_together_unpack(record.together, &together) &&
		memcmp(together.id, search->lock->together.id, PR_TOGETHER_ID) == 0) {
		search->offset = offset;
	}
	return false;
}

static rt_err locks_find_release(
	struct locks_search *search, struct ps_backup *backup, struct rt_errinfo *info)
{
	if (backup == NULL || search->offset != 0) {
		return RT_OK;
	}
	const struct tr_stored *lock = &search->lock->prepared;
	return ps_backup_read(backup, lock->shard, lock->offset + 1, locks_visit, search, info);
}

/* Returns the encoded record, malloc'd. In the result, those of the record's timers that could send
 * erased personal data are suspended. */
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

/* Erases values in a prepared record: the record that a transaction's lock holds until the verdict.
 * Applies to it the patches that were made for the later record which releases the lock. A sweep
 * may have kept those patches out of the backup, so the restore erases any remaining values with a
 * patch of its own (erase_again.h). `stored` is valid after an error too. */
static rt_err locks_patch(struct tr_erasures *erasures, struct ps_backup *backup,
	const uint64_t *ends, const struct tr_open_lock *lock, struct tr_stored *stored,
	struct rt_errinfo *info)
{
	const bool is_later = tr_erasures_come_later(erasures, lock->prepared.record.pid, ends);
	struct locks_search search = {.lock = lock};
	struct rt_errinfo why = {0};
	rt_err err = locks_find_release(&search, backup, &why);
	err = err == RT_OK ? locks_find_release(&search, erasures->newest, &why) : err;
	if (search.offset != 0) {
		stored->offset = search.offset;
		err = tr_erasures_apply(erasures, stored, &why);
		stored->offset = lock->prepared.offset;
	} else if (err == RT_OK && is_later &&
		   (erasures->again.has_redactions || erasures->again.newest_ms == 0)) {
		err = rt_errinfo_set(&why, RT_E_NOTFOUND,
			"its transaction is open at the restore point, and the backup lacks the "
			"end of it");
	}
	RT_TRY(tr_erasures_apply_next(erasures, backup, ends, stored, info));
	return err == RT_OK ? RT_OK : rt_errinfo_set(info, err, "%s", why.text);
}

static void locks_complete(struct tr_held_timers *held, struct ps_backup *backup,
	const uint64_t *ends, const struct tr_open_lock *lock)
{
	struct tr_stored stored = lock->prepared;
	struct ps_timer row = lock->row;
	struct rt_errinfo why = {0};
	/* The record that the locked entity writes if the transaction commits may be its first
	 * record to name an erased person. */
	if ((tr_erasures_concern(held->erasures, stored.record.pid) ||
		    ac_subjects_are_named(&held->erasures->again.plan.subjects, &stored.record)) &&
		locks_patch(held->erasures, backup, ends, lock, &stored, &why) != RT_OK) {
		tr_erase_again_warn(lock->prepared.record.pid, &why);
	}
	row.what = locks_pack(held, stored.record, ends);
	row.is_new = false;
	tr_held_timers_put(held, stored.shard, row);
	rt_bytes_free(row.what);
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

/* Learns whether transactions have committed. Reads both the entities' records and the timer rows
 * that store verdicts, because either can be missing: a sweep may reduce a record to its timer
 * rows, and a recovery can bring back a lock whose verdict row was already cleared. */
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
	struct tr_open_lock lock;
	bool follows = tr_erasures_any_comes_later(held->erasures, ends);
	rt_err err = RT_OK;
	for (size_t cursor = 0; tr_held_timers_next_lock(held, &cursor, &lock);) {
		(void)ps_pid_table_put(
			&reading.verdicts, rt_bytes_of(lock.together.id, PR_TOGETHER_ID));
		/* Also compare each lock's time with the newest erasure's, because the test above
		 * can miss an erasure: a restore point given as a feed position has no time, and
		 * erasing entities that were already swept leaves no patch. */
		follows =
			follows || held->erasures->again.newest_ms >= lock.prepared.record.time_ms;
	}
	follows = follows && reading.verdicts.count > 0;
	for (uint32_t shard = 0; follows && err == RT_OK && shard + 1 < backup->log_count;
		shard++) {
		reading.end = ends[shard];
		err = ps_backup_read(backup, shard, 1, locks_visit_restored, &reading, info);
	}
	for (size_t cursor = 0;
		follows && err == RT_OK && tr_held_timers_next_lock(held, &cursor, &lock);) {
		const struct locks_verdict *verdict = ps_pid_table_find(
			&reading.verdicts, rt_bytes_of(lock.together.id, PR_TOGETHER_ID));
		if (!verdict->is_known) {
			tr_held_timers_put(held, lock.prepared.shard,
				(struct ps_timer){.name = lock.row.name, .pid = lock.row.pid});
		} else if (verdict->code == 0) {
			locks_complete(held, backup, ends, &lock);
		}
	}
	ps_pid_table_clear(&reading.verdicts);
	return err;
}
