/* recover_runs.c - repairs the rows of runs (run_census.h) that disagree with the logs. */
#include "sharding/recover/recover_runs.h"

#include "proto/pack.h"
#include "sharding/recover/recover_together.h"
#include "sharding/recover/run_census.h"
#include "sharding/shard.h"

#define RECORD_BYTES (768u * 1024u)
#define TORN_ERROR                                                                               \
	"a recovery has lost some parts of its transaction, and has listed the others as torn; " \
	"correct those entities by hand and skip the run, since to continue it would send all "  \
	"parts again"

struct repair {
	struct sh_runs_recovery *recovery;
	struct sh_census census;
	struct repair_record {
		struct pr_buffer rows;
		uint32_t count;
	} *records; /* for each shard, the record that is being built */
	struct rt_errinfo *info;
};

/* The last stored state of a process manager's run, read back from the log: its main row (Head) and
 * its operations. */
struct journal {
	struct sh_census_run *run;
	struct ac_process_step trigger;
	struct rt_bytes process, entity; /* both point into `text` */
	char text[PR_ID_MAX + PS_PID_MAX];
	Troupe__Rows__Head *head;
	Troupe__Rows__Op **ops; /* head->op_count operations; NULL where a row is missing */
	enum ac_run_queue queue, stored;
	uint64_t due_ms;
	bool is_changed;
};

/* ---- writing ---- */

static void repair_end_record(struct repair *repair, uint32_t shard)
{
	struct repair_record *record = &repair->records[shard];
	if (record->count > 0) {
		RT_ASSERT(!record->rows.failed);
		rt_byte_list_add(&repair->recovery->rows[shard],
			rt_bytes_of(record->rows.data, record->rows.size));
		repair->recovery->record_count++;
		*record = (struct repair_record){0};
	}
}

/* Sets the row to `message`, or clears it if that is NULL. */
static void repair_put(
	struct repair *repair, uint32_t shard, struct ps_timer row, const ProtobufCMessage *message)
{
	struct repair_record *record = &repair->records[shard];
	row.what = message != NULL ? pr_pack(message) : row.what;
	const size_t size = ps_timer_size(&row);
	uint8_t *packed = RT_MUST(malloc(size));
	if (record->count == PS_TIMERS_MAX || record->rows.size + size > RECORD_BYTES) {
		repair_end_record(repair, shard);
	}
	(void)ps_timer_put(packed, &row);
	pr_buffer_add(&record->rows, (const char *)packed, size);
	record->count++;
	free(packed);
	rt_bytes_free(row.what);
}

static void journal_put_row(struct repair *repair, const struct journal *journal, uint32_t op,
	const ProtobufCMessage *message)
{
	const struct ac_run_name name = {
		journal->process, journal->trigger.offset, journal->trigger.index, op};
	char pid[PS_PID_MAX], text[PS_TIMER_NAME_MAX], queue[PS_QUEUE_MAX];
	struct ps_timer row = {.name = ac_run_name_print(&name, text),
		.pid = ac_run_pid(AC_RUN_PID_PREFIX, journal->entity, pid)};
	if (message != NULL) {
		row.queue = op == AC_RUN_NO_OP
				    ? ac_run_queue_print(name.process, journal->queue, queue)
				    : rt_bytes_str(AC_RUNS_TYPE);
		row.due_ms = op == AC_RUN_NO_OP ? journal->due_ms : 1;
	}
	repair_put(repair, journal->trigger.shard, row, message);
}

/* Writes or clears the run's rows, in the layout in which they were stored: the last operations are
 * in the run's head row, and each earlier operation has a row of its own. */
static void journal_write(struct repair *repair, const struct journal *journal)
{
	const bool clears = journal->queue == AC_RUN_QUEUE_NONE;
	struct sh_census_partition *partition =
		sh_census_partition(&repair->census, journal->trigger.key, journal->trigger.shard);
	for (uint32_t i = 0; i < journal->head->op_count - journal->head->n_ops; i++) {
		journal_put_row(repair, journal, i, clears ? NULL : &journal->ops[i]->base);
	}
	journal_put_row(repair, journal, AC_RUN_NO_OP, clears ? NULL : &journal->head->base);
	if (journal->stored == AC_RUN_QUEUE_WAITING && journal->queue != journal->stored &&
		partition != NULL) {
		partition->checkpoint->waiting -= partition->checkpoint->waiting > 0;
		partition->is_changed = true;
	}
}

/* ---- reading ---- */

static void journal_set_names(
	struct journal *journal, struct rt_bytes process, struct rt_bytes entity)
{
	journal->process = rt_bytes_of(journal->text, process.size);
	journal->entity = rt_bytes_of(journal->text + process.size, entity.size);
	(void)rt_bytes_put(rt_bytes_put(journal->text, process), entity);
}

/* Reads a run's main row (Head) or one of its operation rows (Op; both in run_rows.proto) into
 * *out. `ticket` locates the row: it combines a record's offset and the row's index in that record
 * (ps_ticket). */
static rt_err journal_read_row(
	struct repair *repair, struct journal *journal, uint64_t ticket, void **out)
{
	struct ps_record record;
	struct rt_bytes bytes, packed;
	struct ac_stored_row row;
	struct ps_timer timer;
	RT_TRY(ps_store_get(repair->census.store, journal->trigger.shard, ps_ticket_offset(ticket),
		&bytes, repair->info));
	bool has = ps_record_decode(bytes, &record) == RT_OK;
	for (uint64_t i = 0; has && i <= ticket % PS_TIMERS_MAX; i++) {
		has = ps_timers_next(&record.timers, &packed, &timer);
	}
	has = has && ac_stored_row_peek(&timer, &row) && ac_stored_row_unpack(&timer, &row);
	RT_ASSERT(has); /* The scan of the logs (run_census.h) has already decoded this row. */
	*out = row.head != NULL ? (void *)row.head : row.own;
	if (ticket == journal->run->head) {
		journal_set_names(journal, row.name.process, row.entity);
		journal->queue = journal->stored = journal->run->is_cleared
							   ? AC_RUN_QUEUE_NONE
							   : ac_run_queue_parse(timer.queue);
		journal->due_ms = timer.due_ms;
	}
	rt_bytes_free(bytes);
	return RT_OK;
}

/* Takes the run's operations from an earlier version of its Head row, the main row that stores the
 * run. The last version may lack the operations if the run was skipped or its row was cleared. */
static rt_err journal_borrow_ops(struct repair *repair, struct journal *journal)
{
	Troupe__Rows__Head *head = journal->head, *earlier = NULL;
	RT_TRY(journal_read_row(repair, journal, journal->run->journal, (void **)&earlier));
	head->op_count = earlier->op_count;
	head->ops = earlier->ops;
	head->n_ops = earlier->n_ops;
	earlier->ops = NULL;
	earlier->n_ops = 0;
	troupe__rows__head__free_unpacked(earlier, NULL);
	return RT_OK;
}

/* Reads the run's main row (Head) and its operations. Returns RT_E_NOTFOUND if an operation is
 * missing. */
static rt_err journal_read(struct repair *repair, struct journal *journal, bool borrows)
{
	const struct sh_census_run *run = journal->run;
	RT_TRY(journal_read_row(repair, journal, run->head, (void **)&journal->head));
	Troupe__Rows__Head *head = journal->head;
	if (borrows && head->op_count == 0 && head->n_ops == 0 && run->journal != 0) {
		RT_TRY(journal_borrow_ops(repair, journal));
	}
	if (head->n_ops > head->op_count || head->op_count - head->n_ops > run->op_count) {
		return RT_E_NOTFOUND;
	}
	const size_t apart = head->op_count - head->n_ops;
	journal->ops = RT_MUST(calloc(head->op_count + 1, sizeof(Troupe__Rows__Op *)));
	for (size_t i = 0; i < head->op_count; i++) {
		if (i >= apart) {
			journal->ops[i] = head->ops[i - apart];
		} else {
			RT_TRY(run->ops[i] == 0 ? RT_E_NOTFOUND
						: journal_read_row(repair, journal, run->ops[i],
							  (void **)&journal->ops[i]));
		}
	}
	return RT_OK;
}

/* Creates the Head (a run's main row) for a run that has lost all its rows, from the event that
 * triggered the run. */
static rt_err journal_begin(struct repair *repair, struct journal *journal)
{
	const struct ac_process_step *trigger = &journal->trigger;
	struct ps_record record;
	struct ps_event event;
	struct rt_bytes bytes;
	RT_TRY(ps_store_get(
		repair->census.store, trigger->shard, trigger->offset, &bytes, repair->info));
	bool has = ps_record_decode(bytes, &record) == RT_OK &&
		   record.pid.size + strlen(AC_RUN_PID_PREFIX) <= PS_PID_MAX;
	for (uint32_t i = 0; has && i <= trigger->index; i++) {
		has = ps_record_next_event(&record.events, &event);
	}
	if (has) {
		Troupe__Rows__Head *head = journal->head = RT_MUST(malloc(sizeof(*head)));
		troupe__rows__head__init(head);
		head->seq = record.first_seq + trigger->index;
		head->event = RT_MUST(strndup(rt_bytes_chars(event.manifest), event.manifest.size));
		head->time_ms = record.time_ms;
		head->history = journal->run->history;
		/* `redo` makes the run wait for its entity's earlier runs, which may have lost
		 * their rows too. */
		head->redo = true;
		journal_set_names(journal,
			sh_positions_name(
				sh_positions_of_key(repair->census.positions, trigger->key)),
			record.pid);
		journal->queue = AC_RUN_QUEUE_OPEN;
		journal->due_ms = 1;
	}
	rt_bytes_free(bytes);
	return has ? RT_OK : RT_E_NOTFOUND;
}

static void journal_done(struct journal *journal)
{
	const Troupe__Rows__Head *head = journal->head;
	for (size_t i = 0; journal->ops != NULL && i < head->op_count - head->n_ops; i++) {
		troupe__rows__op__free_unpacked(journal->ops[i], NULL);
	}
	free(journal->ops);
	troupe__rows__head__free_unpacked(journal->head, NULL);
}

/* ---- repairing one run ---- */

static void journal_reopen(struct journal *journal)
{
	journal->run->has_ended = journal->run->is_cleared = false;
	journal->head->redo = true;
	journal->head->state = TROUPE__ROWS__STATE__STATE_RUNNING;
	journal->queue = AC_RUN_QUEUE_OPEN;
	journal->due_ms = 1;
	journal->is_changed = true;
}

/* Returns true if the recovery may have lost the record of the operation's command, or of the event
 * that it waited for. A finished run does not store the outcomes of its last operations, so their
 * offsets are unknown. They count as lost if some record of the run's shard depends on a lost
 * record in the target entity's shard. */
static bool journal_has_lost(
	const struct repair *repair, const struct journal *journal, const Troupe__Rows__Op *op)
{
	const struct sh_positions *positions = repair->census.positions;
	const uint64_t *lost_from = repair->census.shards[journal->trigger.shard].lost_from;
	struct ac_op_targets targets;
	if (!ac_op_lacks_outcome(op)) {
		/* A wait that ended without an event has nothing to lose: its offset is that of its
		 * stored watch, not of an event. */
		return (ac_op_is_command(op) || op->outcome == TROUPE__RUNS__OUTCOME__OUTCOME_OK ||
			       op->outcome == TROUPE__RUNS__OUTCOME__OUTCOME_DELETED) &&
		       sh_positions_have_lost(positions, op->shard, op->offset);
	}
	if (lost_from == NULL || !ac_op_is_command(op) ||
		!(journal->run->has_ended || journal->run->is_cleared)) {
		return false;
	}
	ac_op_find_targets(op, &targets);
	for (uint32_t i = 0; i < targets.count; i++) {
		const uint64_t from =
			lost_from[sh_shard_of(targets.pids[i], positions->shard_count)];
		if (from != 0 && from <= journal->run->written) {
			return true;
		}
	}
	return false;
}

/* Flags the run's operations that the recovery has lost, and marks the run as unfinished if there
 * are any. A run that had ended executes its function again only if a lost operation's outcome was
 * never recorded. */
static void journal_mark_lost(struct repair *repair, struct journal *journal)
{
	Troupe__Rows__Head *head = journal->head;
	const bool is_skipped = head->ending == TROUPE__RUNS__ENDING__ENDING_SKIPPED;
	bool replays = journal->run->is_doubtful && !is_skipped, has_lost = replays;
	for (uint32_t i = 0; i < head->op_count; i++) {
		Troupe__Rows__Op *op = journal->ops[i];
		if ((!ac_op_lacks_outcome(op) || !is_skipped) &&
			journal_has_lost(repair, journal, op)) {
			op->lost = has_lost = true;
			replays = replays || ac_op_lacks_outcome(op);
		}
	}
	if (has_lost) {
		head->had_ended =
			head->had_ended ||
			((journal->run->has_ended || journal->run->is_cleared) && !replays);
		journal_reopen(journal);
		repair->recovery->counts.reopened++;
	}
}

/* Restarts those waits of the run for which the recovery has lost the awaited event, or the stored
 * watch for it. Each searches again from the sequence number at which it first began, since new
 * events reuse the lost numbers. */
static void journal_rewind_waits(struct journal *journal)
{
	const struct sh_census_run *run = journal->run;
	for (uint32_t i = 0; i < run->wait_count; i++) {
		const struct sh_census_wait *wait = &run->waits[i];
		Troupe__Rows__Op *op =
			wait->op < journal->head->op_count ? journal->ops[wait->op] : NULL;
		if (op == NULL || (!op->lost && !wait->needs_watch)) {
			continue;
		}
		op->watching = false;
		op->after = wait->after;
		if (journal->queue == AC_RUN_QUEUE_WAITING || journal->queue == AC_RUN_QUEUE_OPEN) {
			journal->due_ms = 1;
			journal->is_changed = true;
		}
	}
}

static void journal_hold(struct repair *repair, struct journal *journal, const char *error)
{
	Troupe__Rows__Head *head = journal->head;
	if (head->error != protobuf_c_empty_string) {
		free(head->error);
	}
	head->error = RT_MUST(strdup(error));
	head->held = head->differs = true;
	head->failures = 1;
	journal_reopen(journal);
	repair->recovery->counts.held++;
}

static void journal_hold_erased(struct repair *repair, struct journal *journal)
{
	if (journal->run->has_ended) {
		journal->queue = AC_RUN_QUEUE_NONE;
		journal->is_changed = true;
	} else if (journal->head->op_count > 0) {
		journal_hold(repair, journal, AC_RUN_HELD_FOR_ERASURE);
		journal->head->continued = false;
	}
}

static void journal_add_unjournaled(struct repair *repair, struct journal *journal)
{
	const struct pr_buffer *added = &journal->run->unjournaled;
	ProtobufCBinaryData *all = &journal->head->unjournaled;
	all->data = RT_MUST(realloc(all->data, all->len + added->size));
	memcpy(all->data + all->len, added->data, added->size);
	all->len += added->size;
	journal->is_changed = true;
	repair->recovery->counts.unjournaled++;
}

static rt_err repair_one_run(struct repair *repair, struct sh_census_run *run)
{
	struct journal journal = {.run = run, .trigger = sh_census_trigger(run)};
	const struct sh_census_shard *shard = &repair->census.shards[journal.trigger.shard];
	const bool may_have_lost = shard->lost_from != NULL || run->is_doubtful || run->is_torn;
	bool is_due = may_have_lost || run->is_erased || run->unjournaled.size > 0;
	for (uint32_t i = 0; i < run->wait_count; i++) {
		is_due = is_due || run->waits[i].needs_watch;
	}
	if (!is_due || shard->is_damaged || run->is_swept ||
		(run->head == 0 && run->unjournaled.size == 0 && !run->is_torn)) {
		return RT_OK;
	}
	const rt_err err = run->head != 0 ? journal_read(repair, &journal, may_have_lost)
					  : journal_begin(repair, &journal);
	if (err == RT_OK) {
		if (may_have_lost) {
			journal_mark_lost(repair, &journal);
		}
		journal_rewind_waits(&journal);
		if (run->is_erased) {
			journal_hold_erased(repair, &journal);
		}
		if (run->is_torn) {
			journal_hold(repair, &journal, TORN_ERROR);
		}
		if (run->unjournaled.size > 0) {
			journal_add_unjournaled(repair, &journal);
		}
	}
	if (journal.is_changed) {
		journal_write(repair, &journal);
	}
	journal_done(&journal);
	return err == RT_E_NOTFOUND ? RT_OK : err;
}

/* ---- surviving commands whose operations are lost ---- */

/* Returns the position of the process manager that sent the command with this id. Returns NULL if
 * that process manager, or the event that triggered the command, is lost. */
static const struct sh_manager_position *repair_find_sender(
	const struct repair *repair, const struct ac_process_step *trigger, struct rt_bytes id)
{
	const struct sh_positions *positions = repair->census.positions;
	const struct sh_manager_position *position = sh_positions_of_key(positions, trigger->key);
	if (position == NULL || trigger->shard >= positions->shard_count ||
		trigger->offset > positions->last[trigger->shard]) {
		return NULL;
	}
	const uint32_t forks = sh_positions_forks_before(position, trigger->shard, trigger->offset);
	return ac_job_command_history(id) == forks % AC_JOB_HISTORIES ? position : NULL;
}

/* Returns true if a run sent the command with this id, but the run's stored operation for that
 * command is lost. Process managers that do not use runs record their commands in the entity type
 * "$journal" (positional.h) instead. */
static bool repair_needs_entry(
	struct repair *repair, const struct ac_process_step *trigger, struct rt_bytes id)
{
	const struct sh_manager_position *position = repair_find_sender(repair, trigger, id);
	const struct sh_census_partition *partition =
		sh_census_partition(&repair->census, trigger->key, trigger->shard);
	const struct sh_census_run *run = sh_census_find(&repair->census, trigger, false);
	if (position == NULL ||
		(partition != NULL ? trigger->offset <= partition->checkpoint->adopted
				   : !position->is_fresh)) {
		return false;
	}
	if (run == NULL || run->head == 0) {
		return trigger->offset > position->offsets[trigger->shard] &&
		       (partition == NULL || trigger->offset > partition->checkpoint->offset);
	}
	return !run->has_ended && !run->is_cleared && !run->is_swept &&
	       ac_job_command_number(id) >= run->slots;
}

static void repair_note_torn(struct repair *repair, const struct ps_record *record)
{
	const struct sh_positions *positions = repair->census.positions;
	struct ac_process_step trigger;
	struct ps_together together;
	struct ps_record prepared;
	if (!sh_torn_is(record, positions->last, positions->shard_count, &together)) {
		return;
	}
	record = ps_together_prepared(record, &prepared) ? &prepared : record;
	const struct sh_manager_position *position =
		ac_job_command_parse_id(record->command_id, record->depends_on, &trigger)
			? repair_find_sender(repair, &trigger, record->command_id)
			: NULL;
	if (position != NULL &&
		(position->is_fresh ||
			sh_census_partition(&repair->census, trigger.key, trigger.shard) != NULL)) {
		struct sh_census_run *run = sh_census_find(&repair->census, &trigger, true);
		run->is_torn = true;
		run->history = ac_job_command_history(record->command_id);
	}
}

static void repair_take_command(
	void *arg, uint64_t offset, struct rt_bytes bytes, const struct ps_record *record)
{
	struct repair *repair = arg;
	struct ac_process_step trigger;
	uint8_t sent[AC_UNJOURNALED_BYTES];
	(void)offset;
	(void)bytes;
	repair_note_torn(repair, record);
	if (record->permissions != 0 || rt_bytes_has_prefix(record->pid, "$") ||
		!ac_job_command_parse_id(record->command_id, record->depends_on, &trigger) ||
		!repair_needs_entry(repair, &trigger, record->command_id)) {
		return;
	}
	struct sh_census_run *run = sh_census_find(&repair->census, &trigger, true);
	ac_unjournaled_put(sent, ac_job_command_number(record->command_id), record->pid);
	pr_buffer_add(&run->unjournaled, (const char *)sent, sizeof(sent));
	run->history = ac_job_command_history(record->command_id);
}

/* Learns from a process manager's command id how many recoveries came before it. If the meta
 * group's log is lost, these ids are the only source of that count. */
static void repair_count_forks(
	void *arg, uint64_t offset, struct rt_bytes bytes, const struct ps_record *record)
{
	const struct repair *repair = arg;
	struct ac_process_step trigger;
	(void)offset;
	(void)bytes;
	if (record->permissions == 0 &&
		ac_job_command_parse_id(record->command_id, record->depends_on, &trigger)) {
		sh_positions_assume_forks(repair->recovery->positions, trigger.key,
			ac_job_command_history(record->command_id));
	}
}

static rt_err repair_read_all(struct repair *repair, sh_census_visit_fn *visit)
{
	for (uint32_t i = 0; i < repair->census.positions->shard_count; i++) {
		RT_TRY(sh_census_read(&repair->census, i, visit, repair, repair->info));
	}
	return RT_OK;
}

/* ---- all shards ---- */

/* Matches a watch, the row by which a shard knows that a run waits for one of its events, to that
 * run's wait operation, and clears the operation's `needs_watch`. Deletes the watch if no such
 * operation has survived. */
static void repair_match_watch(struct repair *repair, const struct sh_census_watch *watch)
{
	const struct sh_census *census = &repair->census;
	struct sh_census_run *run = sh_census_find(&repair->census, &watch->trigger, false);
	if (census->shards[watch->shard].is_damaged ||
		sh_census_is_swept(census, watch->shard, watch->ticket) ||
		(watch->trigger.shard < census->positions->shard_count &&
			census->shards[watch->trigger.shard].is_damaged)) {
		return;
	}
	for (uint32_t i = 0; run != NULL && !run->has_ended && !run->is_cleared && !run->is_swept &&
			     i < run->wait_count;
		i++) {
		struct sh_census_wait *wait = &run->waits[i];
		if (wait->needs_watch && wait->op == watch->op && wait->round == watch->round) {
			wait->needs_watch = false;
			return;
		}
	}
	const struct rt_bytes pid = rt_bytes_str((const char *)watch->key.data);
	repair_put(repair, watch->shard,
		(struct ps_timer){.pid = pid,
			.name = rt_bytes_of(
				pid.data + pid.size + 1, watch->key.size - pid.size - 1)},
		NULL);
}

/* If the run is unfinished, lowers partition->finished to just before the run's event. A shard's
 * own checkpoint may advance past unfinished runs, but the position that is stored in the entity
 * process/NAME promises that all earlier events are fully handled. */
static void repair_note_unfinished(const struct repair *repair, const struct sh_census_run *run)
{
	const struct ac_process_step trigger = sh_census_trigger(run);
	struct sh_census_partition *partition =
		sh_census_partition(&repair->census, trigger.key, trigger.shard);
	if (partition != NULL && !run->has_ended && !run->is_cleared && !run->is_swept &&
		trigger.offset <= partition->finished) {
		partition->finished = trigger.offset - 1;
	}
}

static void repair_raise(struct sh_positions *positions,
	const struct sh_census_partition *partition, uint64_t offset)
{
	const char *unaliased = partition->checkpoint->name;
	sh_positions_raise(positions, unaliased[0] != '\0' ? unaliased : partition->name,
		partition->shard, offset);
}

static rt_err repair_run(struct repair *repair)
{
	struct sh_positions *positions = repair->recovery->positions;
	struct sh_census *census = &repair->census;
	struct sh_census_partition *partition;
	const struct sh_census_watch *watch;
	struct sh_census_run *run;
	RT_TRY(sh_census_take(census, repair->info));
	for (size_t at = 0; (partition = ps_pid_table_next(&census->partitions, &at)) != NULL;) {
		repair_raise(positions, partition, 0);
		partition->finished = partition->checkpoint->offset;
	}
	for (size_t at = 0; (run = ps_pid_table_next(&census->runs, &at)) != NULL;) {
		run->is_swept |= run->head != 0 && sh_census_is_swept(census,
							   sh_census_trigger(run).shard, run->head);
	}
	if (!positions->has_log && positions->count > 0) {
		RT_TRY(repair_read_all(repair, repair_count_forks));
	}
	if (positions->replicated && positions->count > 0) {
		RT_TRY(repair_read_all(repair, repair_take_command));
	}
	for (size_t at = 0; (watch = ps_pid_table_next(&census->watches, &at)) != NULL;) {
		repair_match_watch(repair, watch);
	}
	for (size_t at = 0; (run = ps_pid_table_next(&census->runs, &at)) != NULL;) {
		RT_TRY(repair_one_run(repair, run));
		repair_note_unfinished(repair, run);
	}
	for (size_t at = 0; (partition = ps_pid_table_next(&census->partitions, &at)) != NULL;) {
		repair_raise(positions, partition, partition->finished);
		if (partition->is_changed) {
			repair_put(repair, partition->shard,
				(struct ps_timer){.name = rt_bytes_str(partition->name),
					.pid = rt_bytes_str(AC_RUNS_PID),
					.queue = rt_bytes_str(AC_RUNS_TYPE),
					.due_ms = 1},
				&partition->checkpoint->base);
		}
	}
	return RT_OK;
}

rt_err sh_runs_recover(struct sh_runs_recovery *recovery, struct rt_errinfo *info)
{
	const uint32_t shards = recovery->positions->shard_count;
	struct repair repair = {.recovery = recovery,
		.census = {.store = recovery->store,
			.positions = recovery->positions,
			.is_erased = recovery->is_erased,
			.arg = recovery->arg},
		.records = RT_MUST(calloc(shards, sizeof(*repair.records))),
		.info = info};
	recovery->rows = RT_MUST(calloc(shards, sizeof(*recovery->rows)));
	const rt_err err = repair_run(&repair);
	for (uint32_t i = 0; i < shards; i++) {
		repair_end_record(&repair, i);
	}
	sh_census_done(&repair.census);
	free(repair.records);
	return err;
}

void sh_runs_recovery_done(struct sh_runs_recovery *recovery)
{
	for (uint32_t i = 0; recovery->rows != NULL && i < recovery->positions->shard_count; i++) {
		rt_byte_list_done(&recovery->rows[i]);
	}
	free(recovery->rows);
}
