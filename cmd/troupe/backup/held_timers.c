/* held_timers.c - follows the timers of erased entities while a restore reads the records, in order
 * to suspend those that are still set. */
#include "cmd/troupe/backup/held_timers.h"

#include <stdio.h>

#include "actors/call/timer_calls.h"
#include "actors/module/plans.h"
#include "actors/sweep/pending.h"
#include "persistence/sweep/sweep_range.h"
#include "runtime/base/clock.h"

#define WHY "held by a restore, because it may have values that were erased"

struct held_row {
	struct rt_bytes key; /* the shard, the row's persistence id and its name */
	uint32_t shard;
	uint64_t ticket;
	/* The row is a transaction's lock, which is kept unchanged. Other rows are suspended. */
	bool is_lock;
	bool is_of_erased;      /* as held_is_of_erased says */
	struct rt_bytes timers; /* the packed row to write; malloc'd */
};

void tr_held_timers_init(struct tr_held_timers *held, struct tr_erasures *erasures)
{
	*held = (struct tr_held_timers){.erasures = erasures,
		.pending.entry_size = sizeof(struct held_row),
		.rows = RT_MUST(calloc(erasures->shard_count, sizeof(*held->rows)))};
}

void tr_held_timers_done(struct tr_held_timers *held)
{
	const struct held_row *row;
	for (size_t cursor = 0; (row = ps_pid_table_next(&held->pending, &cursor)) != NULL;) {
		rt_bytes_free(row->timers);
	}
	ps_pid_table_clear(&held->pending);
	for (uint32_t i = 0; i < held->erasures->shard_count; i++) {
		rt_byte_list_done(&held->rows[i]);
	}
	free(held->rows);
}

static struct rt_bytes held_pack(struct ps_timer timer)
{
	const size_t size = ps_timer_size(&timer);
	uint8_t *packed = RT_MUST(malloc(size));
	(void)ps_timer_put(packed, &timer);
	return rt_bytes_of(packed, size);
}

static struct ps_timer held_hold(struct ps_timer timer)
{
	timer.is_new = false;
	timer.error = rt_bytes_str(WHY);
	if (rt_bytes_is(timer.pid, AC_EFFECTS_PID)) {
		timer.queue = rt_bytes_str(AC_QUEUE_PARKED);
		timer.due_ms = rt_clock_wall_ms();
	} else if (rt_bytes_is(timer.pid, AC_SCHEDULES_PID)) {
		timer.queue = rt_bytes_str(AC_QUEUE_PAUSED);
	} else {
		timer.error =
			rt_bytes_str(WHY "; `troupe timers TYPE/ID` takes --release or --clear");
	}
	return timer;
}

/* A sweep's record lists the timers that are still pending in its range of offsets. Forgets the
 * other timers that were set in that range: they have ended, and the record that ended one may have
 * been swept before it was backed up. */
static void held_take_sweep(struct tr_held_timers *held, const struct tr_stored *stored)
{
	struct ps_sweep_record sweep = {.offset = stored->offset};
	struct held_row *row;
	if (!ps_sweep_record_unpack(stored->bytes, &sweep)) {
		return;
	}
	for (size_t cursor = 0; (row = ps_pid_table_next(&held->pending, &cursor)) != NULL;) {
		const uint64_t offset = ps_ticket_offset(row->ticket);
		if (row->shard == stored->shard && offset >= sweep.range.from &&
			offset <= sweep.range.upto &&
			!ps_sweep_range_has_timer(&sweep.range, row->ticket)) {
			rt_bytes_free(row->timers);
			row->timers = (struct rt_bytes){0};
		}
	}
	ps_sweep_range_done(&sweep.range);
}

static bool held_may_have_values(const struct tr_held_timers *held, const struct ps_timer *timer)
{
	const struct rt_bytes pid = ac_pending_entity_of(timer);
	return pid.size > 0 && tr_erasures_concern(held->erasures, pid) &&
	       ac_pending_has_values(&held->erasures->again.plan.subjects.marks, timer);
}

/* Returns true if the timer names an erased sender. Its entity need not have an event of theirs. */
static bool held_is_of_erased(const struct tr_held_timers *held, const struct ps_record *record,
	const struct ps_timer *timer)
{
	struct ac_subjects *subjects = &held->erasures->again.plan.subjects;
	subjects->record_ms = record->time_ms;
	return ac_pending_entity_of(timer).size > 0 &&
	       ac_subjects_find_sender(subjects, timer->metadata, NULL) != NULL;
}

void tr_held_timers_take(struct tr_held_timers *held, const struct tr_stored *stored)
{
	struct rt_bytes rest = stored->record.timers, packed;
	struct ps_timer timer;
	if (stored->record.kind == PS_KIND_SWEEP_RANGE && held->pending.count > 0) {
		held_take_sweep(held, stored);
	}
	for (uint32_t i = 0;
		tr_erasures_exist(held->erasures) && ps_timers_next(&rest, &packed, &timer); i++) {
		char key[PS_PID_MAX + PS_TIMER_NAME_MAX + 16];
		timer.pid = timer.pid.size > 0 ? timer.pid : stored->record.pid;
		snprintf(key, sizeof(key), "%u %.*s %.*s", stored->shard, RT_BYTES_ARG(timer.pid),
			RT_BYTES_ARG(timer.name));
		struct held_row *row = ps_pid_table_find(&held->pending, rt_bytes_str(key));
		if (row != NULL) {
			rt_bytes_free(row->timers);
			ps_pid_table_remove(&held->pending, rt_bytes_str(key));
		}
		const bool is_lock =
			rt_bytes_is(timer.pid, PS_TOGETHER_PID) && timer.payload.size > 0;
		const bool is_of_erased = held_is_of_erased(held, &stored->record, &timer);
		if (timer.due_ms != 0 &&
			(is_lock || is_of_erased || held_may_have_values(held, &timer))) {
			row = ps_pid_table_put(&held->pending, rt_bytes_str(key));
			row->is_lock = is_lock;
			row->is_of_erased = is_of_erased;
			row->shard = stored->shard;
			row->ticket = ps_ticket(stored->offset, i);
			row->timers = held_pack(is_lock ? timer : held_hold(timer));
		}
	}
}

/* The timers of an entity that is already deleted at the restore point need not be suspended: they
 * never fire, and are removed with the entity's history. */
void tr_held_timers_conclude(struct tr_held_timers *held, const uint64_t *ends)
{
	struct held_row *row;
	for (size_t cursor = 0; (row = ps_pid_table_next(&held->pending, &cursor)) != NULL;) {
		struct rt_bytes rest = row->timers, packed;
		struct ps_timer timer;
		if (!row->is_lock && rest.size > 0 && ps_timers_next(&rest, &packed, &timer) &&
			(row->is_of_erased || tr_erasures_come_later(held->erasures,
						      ac_pending_entity_of(&timer), ends)) &&
			(timer.queue.size > 0 || !tr_erasures_end_after(held->erasures, timer.pid,
							 ps_ticket_offset(row->ticket)))) {
			rt_byte_list_add(&held->rows[row->shard], row->timers);
			row->timers = (struct rt_bytes){0};
			held->count++;
		}
	}
}

void tr_held_timers_hold(struct tr_held_timers *held, const struct ps_record *record,
	const uint64_t *ends, struct pr_buffer *out)
{
	struct rt_bytes rest = record->timers, packed;
	struct ps_timer timer;
	while (ps_timers_next(&rest, &packed, &timer)) {
		struct ps_timer named = timer;
		named.pid = timer.pid.size > 0 ? timer.pid : record->pid;
		const bool holds = timer.due_ms != 0 &&
				   (held_is_of_erased(held, record, &named) ||
					   (held_may_have_values(held, &named) &&
						   tr_erasures_come_later(held->erasures,
							   ac_pending_entity_of(&named), ends)));
		packed = held_pack(holds ? held_hold(timer) : timer);
		pr_buffer_add(out, rt_bytes_chars(packed), packed.size);
		rt_bytes_free(packed);
		held->count += holds;
	}
	RT_ASSERT(!out->failed);
}

bool tr_held_timers_next_lock(
	const struct tr_held_timers *held, size_t *cursor, struct tr_open_lock *out)
{
	const struct held_row *row;
	while ((row = ps_pid_table_next(&held->pending, cursor)) != NULL) {
		struct rt_bytes rest = row->timers, packed;
		if (row->is_lock && rest.size > 0 && ps_timers_next(&rest, &packed, &out->row) &&
			ps_record_decode(out->row.what, &out->prepared.record) == RT_OK &&
			ps_together_unpack(out->prepared.record.together, &out->together)) {
			out->prepared.shard = row->shard;
			out->prepared.offset = ps_ticket_offset(row->ticket);
			out->prepared.bytes = out->row.what;
			return true;
		}
	}
	return false;
}

void tr_held_timers_put(struct tr_held_timers *held, uint32_t shard, struct ps_timer row)
{
	rt_byte_list_add(&held->rows[shard], held_pack(row));
}
