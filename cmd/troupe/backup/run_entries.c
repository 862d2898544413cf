/* run_entries.c - pairs each command of a saga's run with the operation that the run stored before
 * it sent the command. */
#include "cmd/troupe/backup/run_entries.h"

#include "actors/consumer/process/job.h"
#include "actors/system/stored_run.h"

struct entry {
	/* the command's id, with its count of earlier restores and recoveries set to 0 */
	struct rt_bytes id;
	uint32_t shard;
	uint64_t trigger, offset;
	bool is_wanted;
};

/* The state of a walk over the commands that one record stores for sagas' runs. */
struct entries_walk {
	struct tr_entries *entries;
	const struct tr_stored *stored;
	uint64_t end; /* runs whose triggering event is after this offset are skipped */
	bool adds;
};

static void entries_see_op(const struct entries_walk *walk, const struct ac_stored_row *row,
	const Troupe__Rows__Op *op)
{
	const struct ac_process_step event = ac_stored_row_trigger(row, walk->stored->shard);
	uint8_t text[AC_JOB_COMMAND_ID_BYTES];
	const struct rt_bytes id = rt_bytes_of(text, sizeof(text));
	ac_job_command_id(&event, op->slot, 0, text);
	if (!walk->adds) {
		ps_pid_table_remove(&walk->entries->table, id);
	} else if (ac_op_lacks_outcome(op) &&
		   ps_pid_table_find(&walk->entries->table, id) == NULL) {
		struct entry *entry = ps_pid_table_put(&walk->entries->table, id);
		entry->shard = event.shard;
		entry->trigger = event.offset;
		entry->offset = walk->stored->offset;
	}
}

static void entries_see_rows(const struct entries_walk *walk)
{
	struct rt_bytes rest = walk->stored->record.timers, packed;
	struct ac_stored_row row;
	struct ps_timer timer;
	while (ps_timers_next(&rest, &packed, &timer)) {
		if (!ac_stored_row_peek(&timer, &row) || row.name.offset > walk->end ||
			!ac_stored_row_unpack(&timer, &row)) {
			continue;
		}
		for (size_t i = 0; i < row.op_count; i++) {
			if (ac_op_is_command(row.ops[i])) {
				entries_see_op(walk, &row, row.ops[i]);
			}
		}
		ac_stored_row_done(&row);
	}
}

bool tr_entries_see_later(struct tr_entries *entries, const struct tr_stored *stored, uint64_t end)
{
	const size_t known = entries->table.count;
	entries->table.entry_size = sizeof(struct entry);
	entries_see_rows(&(struct entries_walk){entries, stored, end, true});
	return entries->table.count > known;
}

void tr_entries_see_command(struct tr_entries *entries, const struct tr_stored *stored)
{
	const struct ps_record *record = &stored->record;
	uint8_t id[AC_JOB_COMMAND_ID_BYTES];
	struct ac_process_step event;
	if (!ac_job_command_parse_id(record->command_id, record->depends_on, &event)) {
		return;
	}
	ac_job_command_id(&event, ac_job_command_number(record->command_id), 0, id);
	struct entry *entry = ps_pid_table_find(&entries->table, rt_bytes_of(id, sizeof(id)));
	if (entry != NULL) {
		entry->is_wanted = true;
	}
}

uint64_t tr_entries_first_trigger(const struct tr_entries *entries, uint32_t shard)
{
	const struct entry *entry;
	uint64_t first = 0;
	for (size_t cursor = 0; (entry = ps_pid_table_next(&entries->table, &cursor)) != NULL;) {
		if (entry->is_wanted && entry->shard == shard &&
			(first == 0 || entry->trigger < first)) {
			first = entry->trigger;
		}
	}
	return first;
}

void tr_entries_see_earlier(struct tr_entries *entries, const struct tr_stored *stored)
{
	entries_see_rows(&(struct entries_walk){entries, stored, UINT64_MAX, false});
}

void tr_entries_finish(struct tr_entries *entries, uint64_t *wanted)
{
	const struct entry *entry;
	for (size_t cursor = 0; (entry = ps_pid_table_next(&entries->table, &cursor)) != NULL;) {
		if (entry->is_wanted && entry->offset > wanted[entry->shard]) {
			wanted[entry->shard] = entry->offset;
		}
	}
	ps_pid_table_clear(&entries->table);
}
