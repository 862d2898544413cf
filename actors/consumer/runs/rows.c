/*
 * rows.c - writes runs and checkpoints to the shard's log, as the rows of actors/system/run_rows.h.
 *
 * All changed runs of one process manager in a shard share one record if they fit. If they need
 * several records, a crash may leave only the first ones committed. So the order of writing makes
 * every prefix consistent: first the positions that the outcomes depend on (`depends_on`), then the
 * operations, the runs' main rows (Head), the checkpoint, and last the rows that rely on the
 * checkpoint.
 */
#include "actors/consumer/runs/runs_core.h"
#include "proto/buffer_fields.h"
#include "runtime/base/array.h"

#define RECORD_BYTES  (768u * 1024u)
/* the most causes in a record's `depends_on`; so many always fit into PS_DEPENDS_MAX */
#define RECORD_CAUSES 48u
#define INLINE_BYTES  2048u /* most bytes of operations stored in the run's main row (Head) */
#define ROW_BYTES     1024u /* upper bound for a row's size, without payloads and errors */
#define SOON_MS       50u
/* how long storing an operation's outcome may be delayed, so that one write also stores the run's
 * next operation */
#define NEXT_MS       1000u
/* A run that is unfinished after this time is stored as a row, so that the process manager's
 * checkpoint can advance past the run's event. */
#define SLOW_MS       1000u
/* the same delay as SLOW_MS, but for a queued run; longer, because its row is costly to reload */
#define SPILL_MS      5000u
#define HEAD_OPS      9u /* field number of Head.ops */

/* ---- records ---- */

bool ac_run_rows_may_write(struct ac_run_shard *shard, size_t bytes)
{
	struct ac_host *host = shard->runs->host;
	return !host->failed && shard->shard->leading && shard->runs->port->is_open(shard->shard) &&
	       (!host->read_only || ac_reserve_take(&host->reserve, AC_RESERVE_CONSUMERS, bytes));
}

uint64_t ac_run_rows_write(struct ac_run_shard *shard)
{
	struct ac_runs *runs = shard->runs;
	char causes[PR_SHARD_OFFSETS_BYTES];
	if (runs->record_rows + runs->record_causes.count > 0) {
		const struct ps_record record = {.term = shard->shard->term,
			.kind = PS_KIND_COMMAND,
			.time_ms = ac_runs_time(runs)->wall_ms,
			.pid = rt_bytes_str(AC_RUNS_PID),
			.first_seq = 1,
			.depends_on = rt_bytes_of(
				causes, pr_shard_offsets_print(&runs->record_causes, causes)),
			.timers = rt_bytes_of(runs->record.data, runs->record.size)};
		const uint64_t offset = ac_shard_append(shard->shard, &record, NULL);
		RT_ASSERT(offset != 0);
		runs->record.size = runs->record_rows = runs->record_causes.count = 0;
	}
	return shard->shard->tail;
}

static uint8_t *rows_extend(struct pr_buffer *buffer, size_t size)
{
	RT_ARRAY_GROW(buffer->data, buffer->cap, buffer->size + size + 1);
	buffer->size += size;
	return (uint8_t *)buffer->data + buffer->size - size;
}

void ac_run_rows_add(struct ac_run_shard *shard, const struct ps_timer *row)
{
	struct ac_runs *runs = shard->runs;
	const size_t size = ps_timer_size(row);
	if (runs->record_rows == PS_TIMERS_MAX || runs->record.size + size > RECORD_BYTES) {
		(void)ac_run_rows_write(shard);
	}
	ps_timer_put(rows_extend(&runs->record, size), row);
	runs->record_rows++;
}

static struct rt_bytes rows_pack(struct ac_runs *runs, const ProtobufCMessage *message)
{
	runs->scratch.size = 0;
	uint8_t *at = rows_extend(&runs->scratch, protobuf_c_message_get_packed_size(message));
	return rt_bytes_of(at, protobuf_c_message_pack(message, at));
}

/* ---- causes: the records of other shards that a record depends on ---- */

/* Adds a cause, keeping each shard's highest offset, sorted by shard. Returns the new count. */
static uint32_t causes_insert(
	struct pr_shard_offset *causes, uint32_t count, struct pr_shard_offset cause)
{
	uint32_t at = 0;
	while (at < count && causes[at].shard < cause.shard) {
		at++;
	}
	if (at == count || causes[at].shard != cause.shard) {
		memmove(causes + at + 1, causes + at, (count++ - at) * sizeof(*causes));
		causes[at] = cause;
	} else if (cause.offset > causes[at].offset) {
		causes[at] = cause;
	}
	return count;
}

void ac_partition_add_cause(struct ac_partition *partition, uint32_t shard, uint64_t offset)
{
	RT_ARRAY_GROW(partition->causes, partition->cause_cap, partition->cause_count + 1);
	partition->cause_count = causes_insert(
		partition->causes, partition->cause_count, (struct pr_shard_offset){shard, offset});
}

void ac_run_rows_add_cause(struct ac_run_shard *shard, uint32_t other, uint64_t offset)
{
	struct pr_shard_offsets *causes = &shard->runs->record_causes;
	if (offset == 0 || other == shard->index) {
		return;
	}
	if (causes->count == RECORD_CAUSES) {
		(void)ac_run_rows_write(shard);
	}
	causes->count =
		causes_insert(causes->at, causes->count, (struct pr_shard_offset){other, offset});
}

static void rows_add_causes(struct ac_partition *partition)
{
	for (uint32_t i = 0; i < partition->cause_count; i++) {
		ac_run_rows_add_cause(
			partition->shard, partition->causes[i].shard, partition->causes[i].offset);
	}
	partition->cause_count = 0;
}

/* ---- runs ---- */

void ac_partition_flush_in(struct ac_partition *partition, uint64_t after_ms)
{
	const uint64_t at_ms = ac_runs_now_ms(partition->shard->runs) + after_ms;
	partition->flush_ms = at_ms < partition->flush_ms ? at_ms : partition->flush_ms;
	if (after_ms == 0) {
		ac_run_shard_wake(partition->shard);
	}
}

static void rows_mark(struct ac_run *run)
{
	if (!run->is_dirty) {
		run->is_dirty = true;
		TAILQ_INSERT_TAIL(&run->partition->dirty, run, in_dirty);
	}
}

/* Makes sure that the earlier unfinished runs for the same entity are stored before this run is. A
 * new leader starts an entity's first stored run before it has reread the log, so it would
 * otherwise start this run ahead of the earlier ones. */
static void rows_mark_ahead(const struct ac_run *run)
{
	for (struct ac_run *ahead = TAILQ_FIRST(&run->entity->holders); ahead != run;
		ahead = TAILQ_NEXT(ahead, in_entity)) {
		if (ahead->stored == AC_RUN_QUEUE_NONE) {
			rows_mark(ahead);
		}
	}
}

void ac_run_changed(struct ac_run *run, bool is_urgent)
{
	if (run->is_holder && run->is_in_window) {
		rows_mark_ahead(run);
	}
	if (is_urgent || !run->is_dirty) {
		run->write_ms = is_urgent ? 0 : ac_runs_now_ms(ac_run_engine(run)) + NEXT_MS;
	}
	rows_mark(run);
	ac_partition_flush_in(run->partition, is_urgent ? 0 : SOON_MS);
}

/* Writes one row of the runs' state under the entity that triggered them, or deletes the row if
 * row.queue is empty. */
static void rows_put_message(
	const struct ac_run_entity *entity, const struct ac_run_name *name, struct ps_timer row)
{
	char pid[PS_PID_MAX], text[PS_TIMER_NAME_MAX];
	row.pid = ac_run_pid(AC_RUN_PID_PREFIX, entity->pid, pid);
	row.name = ac_run_name_print(name, text);
	ac_run_rows_add(entity->partition->shard, &row);
}

static struct ac_run_name rows_name(const struct ac_run *run, uint32_t op)
{
	return (struct ac_run_name){
		rt_bytes_str(run->partition->manager->name), run->offset, run->index, op};
}

static void rows_put_backlog(struct ac_run_entity *entity, bool has_row)
{
	const struct ac_run_name name = {.process = rt_bytes_str(entity->partition->manager->name)};
	char queue[PS_QUEUE_MAX];
	struct ps_timer row = {0};
	if (has_row) {
		row.queue = ac_run_queue_print(name.process, AC_RUN_QUEUE_OPEN, queue);
		row.due_ms = 1;
	}
	entity->has_row = has_row;
	rows_put_message(entity, &name, row);
}

/* Serializes the changed operations. The newest operations are stored inside the run's main row
 * until they exceed INLINE_BYTES. Each then gets a row of its own, which this function writes. */
static void rows_put_ops(struct ac_run *run)
{
	const uint32_t had = run->apart;
	size_t inline_bytes = 0;
	for (uint32_t i = had; i < run->op_count; i++) {
		struct ac_op *op = run->ops[i];
		op->packed = op->packed.data != NULL ? op->packed : pr_pack(&op->row.base);
		inline_bytes += op->packed.size;
	}
	run->apart = inline_bytes > INLINE_BYTES ? run->op_count : had;
	for (uint32_t i = 0; i < run->apart && i < run->op_count; i++) {
		struct ac_op *op = run->ops[i];
		if (i >= had || op->is_changed) {
			const struct ac_run_name name = rows_name(run, i);
			rows_put_message(run->entity, &name,
				(struct ps_timer){.queue = rt_bytes_str(AC_RUNS_TYPE),
					.due_ms = 1,
					.what = rows_pack(ac_run_engine(run), &op->row.base)});
			rt_bytes_free(op->packed);
			op->packed = (struct rt_bytes){0};
		}
	}
}

static void rows_put_head(
	struct ac_run *run, enum ac_run_queue queue, uint64_t due_ms, uint32_t op_count)
{
	struct ac_runs *runs = ac_run_engine(run);
	const struct ac_run_name name = rows_name(run, AC_RUN_NO_OP);
	char text[PS_QUEUE_MAX];
	run->head.op_count = op_count;
	(void)rows_pack(runs, &run->head.base);
	for (uint32_t i = run->apart; i < op_count; i++) {
		pr_buffer_item(&runs->scratch, HEAD_OPS, run->ops[i]->packed.size);
		pr_buffer_add(&runs->scratch, (const char *)run->ops[i]->packed.data,
			run->ops[i]->packed.size);
	}
	rows_put_message(run->entity, &name,
		(struct ps_timer){.queue = ac_run_queue_print(name.process, queue, text),
			.due_ms = due_ms,
			.what = rt_bytes_of(runs->scratch.data, runs->scratch.size),
			.is_new = run->stored == AC_RUN_QUEUE_NONE});
}

static void rows_clear_ops(struct ac_run *run, uint32_t from)
{
	for (; run->apart > from; run->apart--) {
		const struct ac_run_name name = rows_name(run, run->apart - 1);
		rows_put_message(run->entity, &name, (struct ps_timer){0});
	}
}

static void rows_count(struct ac_run *run, enum ac_run_queue queue)
{
	struct ac_partition *partition = run->partition;
	uint64_t *const counts[AC_RUN_QUEUE_ENDED + 1] = {
		[AC_RUN_QUEUE_WAITING] = &partition->checkpoint.waiting,
		[AC_RUN_QUEUE_QUEUED] = &partition->checkpoint.queued};
	if (queue == run->stored) {
		return;
	}
	if (counts[run->stored] != NULL) {
		*counts[run->stored] -= *counts[run->stored] > 0;
		partition->is_changed = true;
	}
	if (counts[queue] != NULL) {
		++*counts[queue];
		partition->is_changed = true;
	}
	run->entity->queued_rows += (uint32_t)(queue == AC_RUN_QUEUE_QUEUED) -
				    (uint32_t)(run->stored == AC_RUN_QUEUE_QUEUED);
	run->is_spilled = queue == AC_RUN_QUEUE_QUEUED;
	run->stored = queue;
	ac_run_entity_changed(run->entity);
}

static void rows_put_run(struct ac_run *run)
{
	uint64_t due_ms;
	const enum ac_run_queue queue = ac_run_queue_of(run, &due_ms);
	if (queue == AC_RUN_QUEUE_QUEUED && !run->entity->has_row) {
		rows_put_backlog(run->entity, true);
	}
	if (queue != AC_RUN_QUEUE_NONE) {
		rows_put_ops(run);
		rows_put_head(run, queue, due_ms, run->op_count);
		rows_clear_ops(run, ac_run_has_ended(run) ? run->op_count : run->apart);
	} else if (run->stored != AC_RUN_QUEUE_NONE) {
		const struct ac_run_name name = rows_name(run, AC_RUN_NO_OP);
		if (run->apart > 0) {
			/* First set the count of operations in the run's main row to 0, because
			 * that row must never count operation rows that are gone. */
			rows_put_head(run, AC_RUN_QUEUE_ENDED, 1, 0);
			rows_clear_ops(run, 0);
		}
		rows_put_message(run->entity, &name, (struct ps_timer){0});
	}
	run->stored_due_ms = due_ms;
	rows_count(run, queue);
}

static void rows_put_dirty(struct ac_partition *partition)
{
	struct ac_run *run;
	TAILQ_FOREACH (run, &partition->dirty, in_dirty) {
		rows_put_run(run);
	}
}

/* ---- the checkpoint ---- */

/* Returns true if the unfinished run has held back the process manager's checkpoint for so long
 * that the run should be written to the log. The checkpoint can then advance past the run's
 * event. */
static bool rows_is_slow(const struct ac_run *run)
{
	const struct ac_run_entity *entity = run->entity;
	const uint64_t now_ms = ac_runs_now_ms(ac_run_engine(run));
	if (run->head.state != AC_STATE(QUEUED)) {
		return run->head.started_ms != 0 && now_ms >= run->read_ms + SLOW_MS;
	}
	const struct ac_run *holder = TAILQ_FIRST(&entity->holders);
	const bool presses =
		holder->head.failures > 0 || run->partition->window_count >= AC_WINDOW_RUNS / 2;
	/* Measure the wait from when this run or the run that blocks it was read, whichever is
	 * later. A run often causes an event of its own entity, whose run then waits only briefly
	 * and needs no row. If the blocking run has halted, measure from when that run was read. */
	const uint64_t since_ms = holder->head.failures == 0 && run->read_ms > holder->read_ms
					  ? run->read_ms
					  : holder->read_ms;
	return entity->has_row || now_ms >= since_ms + (presses ? SLOW_MS : SPILL_MS);
}

static bool rows_may_pass(const struct ac_run *run)
{
	return ac_run_has_ended(run) || run->stored != AC_RUN_QUEUE_NONE || run->is_dirty ||
	       rows_is_slow(run);
}

bool ac_partition_must_pass(const struct ac_partition *partition)
{
	const struct ac_run *first = TAILQ_FIRST(&partition->window);
	const struct ac_run *run = first;
	if (first == NULL || first->offset > partition->read ||
		(first->head.state != AC_STATE(QUEUED) && partition->flush_ms != UINT64_MAX)) {
		return false;
	}
	while (run != NULL && run->offset == first->offset && rows_may_pass(run)) {
		run = TAILQ_NEXT(run, in_window);
	}
	return run == NULL || run->offset != first->offset;
}

/* Returns the offset to which the process manager's checkpoint in this shard can advance: every run
 * triggered up to that offset has ended, or is or will be stored. While no worker is connected, the
 * checkpoint does not pass the last event that began a run, because the next worker's release may
 * react to events that the current release ignores. */
static uint64_t rows_find_checkpoint(struct ac_partition *partition)
{
	uint64_t passed = partition->checkpoint.offset;
	struct ac_run *run;
	TAILQ_FOREACH (run, &partition->window, in_window) {
		if (run->offset > partition->read || !rows_may_pass(run)) {
			break;
		}
		passed = run->offset;
	}
	uint64_t most =
		run != NULL && run->offset <= partition->read ? run->offset - 1 : partition->read;
	if (partition->manager->owner_count == 0 && passed < most) {
		most = passed;
	}
	return most > partition->checkpoint.offset ? most : partition->checkpoint.offset;
}

static void rows_put_checkpoint(struct ac_partition *partition)
{
	struct ac_manager *manager = partition->manager;
	const Troupe__Process__Progress *progress = manager->progress;
	if (!partition->has_checkpoint && progress != NULL) {
		partition->checkpoint.forks = (uint32_t)progress->n_parted;
	}
	partition->checkpoint.name =
		rt_bytes_is(manager->in_rows, manager->name) ? NULL : manager->name;
	ac_run_rows_add(partition->shard,
		&(struct ps_timer){.name = manager->in_rows,
			.pid = rt_bytes_str(AC_RUNS_PID),
			.queue = rt_bytes_str(AC_RUNS_TYPE),
			.due_ms = 1,
			.what = rows_pack(manager->runs, &partition->checkpoint.base)});
	partition->has_checkpoint = true;
	partition->is_changed = partition->is_placed = false;
}

/* Removes the runs at or before the checkpoint from partition->window. Their stored rows may then
 * move from the queue of open runs to that of waiting, queued or ended runs (run_rows.h). */
static void rows_pass(struct ac_partition *partition)
{
	struct ac_run *run;
	while ((run = TAILQ_FIRST(&partition->window)) != NULL &&
		run->offset <= partition->checkpoint.offset) {
		uint64_t due_ms;
		TAILQ_REMOVE(&partition->window, run, in_window);
		run->is_in_window = false;
		partition->window_count--;
		partition->manager->window_count--;
		if (ac_run_queue_of(run, &due_ms) != run->stored) {
			rows_mark(run);
		} else {
			ac_run_wake(run);
		}
	}
}

/* Marks as dirty the unfinished runs at or before the new checkpoint that are not stored yet, so
 * that they are saved with it. Returns an upper bound for the bytes that the flush writes. */
static size_t rows_prepare(struct ac_partition *partition, uint64_t checkpoint)
{
	size_t bytes = ROW_BYTES;
	struct ac_run *run;
	for (run = TAILQ_FIRST(&partition->window); run != NULL && run->offset <= checkpoint;
		run = TAILQ_NEXT(run, in_window)) {
		if (run->stored == AC_RUN_QUEUE_NONE && !ac_run_has_ended(run)) {
			rows_mark(run);
		} else if (!run->is_dirty && run->stored != AC_RUN_QUEUE_NONE) {
			bytes += run->bytes - run->page.size + ROW_BYTES;
		}
	}
	TAILQ_FOREACH (run, &partition->dirty, in_dirty) {
		bytes += run->bytes - run->page.size + ROW_BYTES;
	}
	return bytes;
}

static void rows_written(struct ac_partition *partition, uint64_t offset)
{
	partition->written = offset;
	for (struct ac_run *run; (run = TAILQ_FIRST(&partition->dirty)) != NULL;) {
		TAILQ_REMOVE(&partition->dirty, run, in_dirty);
		run->is_dirty = false;
		run->written = offset;
		for (uint32_t i = 0; i < run->op_count; i++) {
			struct ac_op *op = run->ops[i];
			op->gate = op->gate == UINT64_MAX ? offset : op->gate;
			op->is_changed = false;
		}
		if (!run->is_committing) {
			run->is_committing = true;
			run->awaited = offset;
			TAILQ_INSERT_TAIL(&partition->committing, run, in_committing);
		}
	}
}

bool ac_partition_flush(struct ac_partition *partition)
{
	if (partition->state != AC_PARTITION_RUNNING) {
		return true;
	}
	const uint64_t checkpoint = rows_find_checkpoint(partition);
	const size_t bytes = rows_prepare(partition, checkpoint);
	const bool has_rows = partition->is_placed || !TAILQ_EMPTY(&partition->dirty) ||
			      !TAILQ_EMPTY(&partition->changed) ||
			      (!TAILQ_EMPTY(&partition->window) &&
				      TAILQ_FIRST(&partition->window)->offset <= checkpoint);
	const bool moves = checkpoint != partition->checkpoint.offset;
	if (!has_rows &&
		(!moves || checkpoint < partition->checkpoint.offset + AC_RUN_PASSED_MAX)) {
		partition->flush_ms = UINT64_MAX;
		return true;
	}
	if (!ac_run_rows_may_write(partition->shard, bytes)) {
		ac_partition_flush_in(partition, SOON_MS);
		return false;
	}
	rows_add_causes(partition);
	partition->is_changed = partition->is_changed || moves || !partition->has_checkpoint;
	if (bytes > RECORD_BYTES && moves) {
		rows_put_dirty(partition);
		partition->checkpoint.offset = checkpoint;
		rows_put_checkpoint(partition);
		rows_written(partition, ac_run_rows_write(partition->shard));
	}
	partition->checkpoint.offset = checkpoint;
	rows_pass(partition);
	rows_put_dirty(partition);
	if (partition->is_changed) {
		rows_put_checkpoint(partition);
	}
	for (struct ac_run_entity *entity; (entity = TAILQ_FIRST(&partition->changed)) != NULL;) {
		TAILQ_REMOVE(&partition->changed, entity, in_changed);
		entity->is_changed = false;
		if (!entity->backlog && entity->queued_rows == 0) {
			rows_put_backlog(entity, false);
			ac_run_entity_tidy(entity);
		}
	}
	rows_written(partition, ac_run_rows_write(partition->shard));
	partition->flush_ms = UINT64_MAX;
	return true;
}

/* Returns true if the run's write may be delayed, to be combined with its next change. That needs a
 * run that a worker is busy with, and whose row already lists it as open (AC_RUN_QUEUE_OPEN), so
 * that a new leader would load it. A run that has unblocked its entity's later runs (Head.released)
 * is never delayed, because that flag must be stored no later than those runs. */
static bool rows_may_wait(const struct ac_run *run, uint64_t now_ms)
{
	return now_ms < run->write_ms && run->stored == AC_RUN_QUEUE_OPEN && run->session != NULL &&
	       !run->is_idle && !run->session->is_relayed && !run->head.released;
}

void ac_partition_flush_due(struct ac_partition *partition)
{
	const uint64_t now_ms = ac_runs_now_ms(partition->shard->runs);
	struct ac_run_list waiting = TAILQ_HEAD_INITIALIZER(waiting);
	struct ac_run *run, *next;
	TAILQ_FOREACH_SAFE (run, &partition->dirty, in_dirty, next) {
		if (rows_may_wait(run, now_ms)) {
			TAILQ_REMOVE(&partition->dirty, run, in_dirty);
			TAILQ_INSERT_TAIL(&waiting, run, in_dirty);
		}
	}
	(void)ac_partition_flush(partition);
	if (!TAILQ_EMPTY(&waiting)) {
		ac_partition_flush_in(partition, SOON_MS);
	}
	TAILQ_CONCAT(&partition->dirty, &waiting, in_dirty);
}
