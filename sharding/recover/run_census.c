/* run_census.c - scans the logs during a recovery, to find the latest rows of process managers'
 * runs, checkpoints and watches. */
#include "sharding/recover/run_census.h"

#include "persistence/key.h"
#include "proto/shard_offsets.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/log.h"
#include "sharding/recover/recover_ages.h"
#include "sharding/shard.h"

#define PARTITION_KEY_BYTES 6u

struct census_pass {
	struct sh_census *census;
	uint32_t shard;
	/* Records up to this offset are not checked for lost causes, because an earlier cluster
	 * recovery has dealt with them. */
	uint64_t forked;
	const struct ps_record *record;
};

/* ---- the tables ---- */

struct sh_census_run *sh_census_find(
	struct sh_census *census, const struct ac_process_step *trigger, bool adds)
{
	uint8_t id[AC_JOB_COMMAND_ID_BYTES];
	ac_job_command_id(trigger, 0, 0, id);
	const struct rt_bytes key = rt_bytes_of(id, sizeof(id));
	return adds ? ps_pid_table_put(&census->runs, key) : ps_pid_table_find(&census->runs, key);
}

struct ac_process_step sh_census_trigger(const struct sh_census_run *run)
{
	return ac_job_command_trigger(run->key);
}

static struct rt_bytes partition_key(uint32_t key, uint32_t shard, uint8_t at[PARTITION_KEY_BYTES])
{
	(void)ps_put_u16(ps_put_u32(at, key), shard);
	return rt_bytes_of(at, PARTITION_KEY_BYTES);
}

struct sh_census_partition *sh_census_partition(
	const struct sh_census *census, uint32_t key, uint32_t shard)
{
	uint8_t at[PARTITION_KEY_BYTES];
	return ps_pid_table_find(&census->partitions, partition_key(key, shard, at));
}

static void census_run_done(struct sh_census_run *run)
{
	free(run->ops);
	free(run->waits);
	pr_buffer_clear(&run->unjournaled);
}

void sh_census_done(struct sh_census *census)
{
	struct sh_census_partition *partition;
	struct sh_census_run *run;
	for (size_t at = 0; (run = ps_pid_table_next(&census->runs, &at)) != NULL;) {
		census_run_done(run);
	}
	for (size_t at = 0; (partition = ps_pid_table_next(&census->partitions, &at)) != NULL;) {
		troupe__rows__checkpoint__free_unpacked(partition->checkpoint, NULL);
	}
	for (uint32_t i = 0; census->shards != NULL && i < census->positions->shard_count; i++) {
		for (uint32_t k = 0; k < census->shards[i].range_count; k++) {
			ps_sweep_range_done(&census->shards[i].ranges[k].range);
		}
		free(census->shards[i].ranges);
		free(census->shards[i].lost_from);
	}
	free(census->shards);
	ps_pid_table_clear(&census->runs);
	ps_pid_table_clear(&census->partitions);
	ps_pid_table_clear(&census->watches);
}

/* ---- rows ---- */

static void census_take_wait(struct sh_census_run *run, const Troupe__Rows__Op *op)
{
	uint32_t at = 0;
	while (at < run->wait_count && run->waits[at].op != op->index) {
		at++;
	}
	if (at == run->wait_count) {
		RT_ARRAY_GROW(run->waits, run->wait_cap, run->wait_count + 1);
		run->waits[run->wait_count++] =
			(struct sh_census_wait){.op = op->index, .after = op->after};
	}
	run->waits[at].round = op->round;
	run->waits[at].needs_watch = op->watching && ac_op_lacks_outcome(op);
}

static void census_take_op(
	const struct sh_census *census, struct sh_census_run *run, const Troupe__Rows__Op *op)
{
	struct ac_op_targets targets;
	if (ac_op_is_wait(op)) {
		census_take_wait(run, op);
	} else if (ac_op_is_command(op) && op->slot >= run->slots) {
		run->slots = op->slot + 1;
	}
	ac_op_find_targets(op, &targets);
	for (uint32_t i = 0; i < targets.count; i++) {
		const uint32_t shard = sh_shard_of(targets.pids[i], census->positions->shard_count);
		const uint64_t end_ms = census->shards[shard].end_ms;
		run->is_erased |= census->is_erased != NULL &&
				  census->is_erased(census->arg, targets.pids[i]);
		if (op->by_worker && op->name[0] == '$' &&
			(run->blind_ms == 0 || end_ms < run->blind_ms)) {
			run->blind_ms = end_ms;
		}
	}
}

static void census_set_row(const struct sh_census *census, struct sh_census_run *run,
	const struct ac_stored_row *row, uint64_t ticket)
{
	if (row->head != NULL) {
		run->head = ticket;
		run->journal = row->head->op_count > 0 ? ticket : run->journal;
		run->has_ended = row->head->state == TROUPE__ROWS__STATE__STATE_ENDED;
		run->is_cleared = run->is_swept = false;
	} else {
		RT_ARRAY_GROW(run->ops, run->op_cap, row->name.op + 1);
		while (run->op_count <= row->name.op) {
			run->ops[run->op_count++] = 0;
		}
		run->ops[row->name.op] = ticket;
	}
	run->is_erased |= census->is_erased != NULL && census->is_erased(census->arg, row->entity);
	for (size_t i = 0; i < row->op_count; i++) {
		census_take_op(census, run, row->ops[i]);
	}
}

/* Updates census->runs with one stored row of a run, as read from the log. A run whose rows were
 * deleted (cleared) stays in that table only if it may depend on a lost record. A sweep also
 * empties rows that were merely superseded, so a cleared row in a swept record does not count as a
 * deletion. */
static void census_take_run(const struct census_pass *pass, const struct ps_timer *timer,
	struct ac_stored_row *row, uint64_t ticket)
{
	struct sh_census *census = pass->census;
	const struct ac_process_step trigger = ac_stored_row_trigger(row, pass->shard);
	const bool sets = timer->due_ms != 0 && ac_stored_row_unpack(timer, row);
	struct sh_census_run *run = sh_census_find(census, &trigger, sets);
	if (run == NULL) {
		return;
	}
	run->written = ps_ticket_offset(ticket);
	if (sets) {
		census_set_row(census, run, row, ticket);
	} else if (row->name.op == AC_RUN_NO_OP) {
		*(pass->record->needs_sweep != 0 ? &run->is_swept : &run->is_cleared) = true;
	}
	if (!run->is_doubtful && (run->has_ended || run->is_cleared) && run->blind_ms != 0) {
		run->is_doubtful = pass->record->time_ms + SH_POSITIONS_MARGIN_MS > run->blind_ms;
	}
	if (run->is_cleared && !run->is_doubtful && census->shards[pass->shard].lost_from == NULL) {
		census_run_done(run);
		ps_pid_table_remove(&census->runs, run->key);
	}
}

static void census_take_checkpoint(const struct census_pass *pass, const struct ps_timer *timer)
{
	uint8_t at[PARTITION_KEY_BYTES];
	Troupe__Rows__Checkpoint *checkpoint =
		timer->due_ms != 0 && timer->name.size <= AC_PROCESS_NAME_MAX
			? pr_validate_unpack_large(
				  &troupe__rows__checkpoint__descriptor, NULL, timer->what)
			: NULL;
	if (checkpoint != NULL) {
		struct sh_census_partition *partition = ps_pid_table_put(&pass->census->partitions,
			partition_key(ac_run_process_key(timer->name), pass->shard, at));
		troupe__rows__checkpoint__free_unpacked(partition->checkpoint, NULL);
		partition->checkpoint = checkpoint;
		partition->shard = pass->shard;
		(void)rt_bytes_put(partition->name, timer->name);
	}
}

static void census_take_watch(
	const struct census_pass *pass, const struct ps_timer *timer, uint64_t ticket)
{
	uint8_t at[PS_PID_MAX + 1 + PS_TIMER_NAME_MAX], *end = rt_bytes_put(at, timer->pid);
	*end++ = '\0';
	const struct rt_bytes key = rt_bytes_of(at, (size_t)(rt_bytes_put(end, timer->name) - at));
	Troupe__Runs__Watch *row =
		timer->due_ms != 0 ? pr_validate_unpack_large(
					     &troupe__runs__watch__descriptor, NULL, timer->what)
				   : NULL;
	if (row == NULL) {
		ps_pid_table_remove(&pass->census->watches, key);
		return;
	}
	struct sh_census_watch *watch = ps_pid_table_put(&pass->census->watches, key);
	*watch = (struct sh_census_watch){.key = watch->key,
		.shard = pass->shard,
		.ticket = ticket,
		.trigger = {.offset = row->offset,
			.shard = row->shard,
			.index = row->index,
			.key = ac_process_key(row->process)},
		.op = row->op,
		.round = row->round};
	troupe__runs__watch__free_unpacked(row, NULL);
}

/* ---- records ---- */

/* For each other shard, notes the first record of this shard that depends on a lost record of that
 * shard. A shard whose whole log is lost does not count: it has lost its entities too, so no
 * command is resent to it. */
static void census_take_causes(
	const struct census_pass *pass, uint64_t offset, const struct ps_record *record)
{
	const struct sh_positions *positions = pass->census->positions;
	struct sh_census_shard *shard = &pass->census->shards[pass->shard];
	struct pr_shard_offsets causes;
	if (offset <= pass->forked || record->depends_on.size == 0 ||
		pr_shard_offsets_parse(record->depends_on, positions->shard_count, &causes) !=
			NULL) {
		return;
	}
	for (const struct pr_shard_offset *at = causes.at; at < causes.at + causes.count; at++) {
		if (!sh_positions_have_lost(positions, at->shard, at->offset)) {
			continue;
		}
		if (shard->lost_from == NULL) {
			shard->lost_from =
				RT_MUST(calloc(positions->shard_count, sizeof(uint64_t)));
		}
		if (shard->lost_from[at->shard] == 0) {
			shard->lost_from[at->shard] = offset;
		}
	}
}

/* Collects a sweep's ranges. They take effect only if the log also has the sweep's end record. */
static void census_take_sweep(struct sh_census_shard *shard, uint64_t offset, struct rt_bytes bytes)
{
	struct ps_sweep_record sweep = {.offset = offset};
	if (!ps_sweep_record_unpack(bytes, &sweep)) {
		ps_sweep_range_done(&sweep.range);
	} else if (sweep.kind == PS_KIND_SWEEP_RANGE) {
		RT_ARRAY_GROW(shard->ranges, shard->range_cap, shard->range_count + 1);
		shard->ranges[shard->range_count++] = sweep;
	} else {
		for (uint32_t i = shard->ended; i < shard->range_count; i++) {
			if (shard->ranges[i].offset >= sweep.first) {
				shard->ranges[shard->ended++] = shard->ranges[i];
			} else {
				ps_sweep_range_done(&shard->ranges[i].range);
			}
		}
		shard->range_count = shard->ended;
	}
}

bool sh_census_is_swept(const struct sh_census *census, uint32_t shard, uint64_t ticket)
{
	const uint64_t offset = ps_ticket_offset(ticket);
	for (uint32_t i = census->shards[shard].ended; i-- > 0;) {
		const struct ps_sweep_range *range = &census->shards[shard].ranges[i].range;
		if (range->from <= offset && offset <= range->upto) {
			return !ps_sweep_range_has_timer(range, ticket);
		}
	}
	return false;
}

static void census_take_record(
	void *arg, uint64_t offset, struct rt_bytes bytes, const struct ps_record *record)
{
	struct census_pass *pass = arg;
	struct rt_bytes rest = record->timers, packed;
	struct ac_stored_row row;
	struct ps_timer timer;
	if (ps_record_is_sweep(record)) {
		census_take_sweep(&pass->census->shards[pass->shard], offset, bytes);
	}
	if (!rt_bytes_is(record->pid, AC_RUNS_PID)) {
		return;
	}
	pass->record = record;
	census_take_causes(pass, offset, record);
	for (uint32_t i = 0; ps_timers_next(&rest, &packed, &timer); i++) {
		if (ac_stored_row_peek(&timer, &row)) {
			census_take_run(pass, &timer, &row, ps_ticket(offset, i));
			ac_stored_row_done(&row);
		} else if (rt_bytes_has_prefix(timer.pid, AC_WATCH_PID_PREFIX)) {
			census_take_watch(pass, &timer, ps_ticket(offset, i));
		} else if ((timer.pid.size == 0 || rt_bytes_is(timer.pid, AC_RUNS_PID)) &&
			   !rt_bytes_has_prefix(timer.name, "$")) {
			census_take_checkpoint(pass, &timer);
		}
	}
}

struct census_reading {
	sh_census_visit_fn *visit;
	void *arg;
};

static bool census_decode(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	const struct census_reading *reading = arg;
	struct ps_record record;
	if (ps_record_decode(bytes, &record) == RT_OK) {
		reading->visit(reading->arg, offset, bytes, &record);
	}
	return true;
}

rt_err sh_census_read(struct sh_census *census, uint32_t shard, sh_census_visit_fn *visit,
	void *arg, struct rt_errinfo *info)
{
	struct census_reading reading = {visit, arg};
	const struct ps_span span = {shard, ps_store_first_offset(census->store, shard),
		census->positions->last[shard], SIZE_MAX, PS_GAPS_NONE};
	if (span.upto < span.from || census->shards[shard].is_damaged) {
		return RT_OK;
	}
	const rt_err err = ps_store_read_span(census->store, &span, census_decode, &reading, info);
	if (err == RT_E_CORRUPT) { /* Damage in old records does not prevent a recovery. */
		census->shards[shard].is_damaged = true;
		rt_log(RT_LOG_WARN, "recover",
			"shard %u is damaged, so its runs are not checked for lost commands",
			shard);
	}
	return err == RT_E_CORRUPT ? RT_OK : err;
}

rt_err sh_census_take(struct sh_census *census, struct rt_errinfo *info)
{
	const struct sh_positions *positions = census->positions;
	census->runs.entry_size = sizeof(struct sh_census_run);
	census->partitions.entry_size = sizeof(struct sh_census_partition);
	census->watches.entry_size = sizeof(struct sh_census_watch);
	census->shards = RT_MUST(calloc(positions->shard_count, sizeof(*census->shards)));
	for (uint32_t i = 0; i < positions->shard_count; i++) {
		uint64_t *end_ms = &census->shards[i].end_ms;
		if (!positions->replicated || positions->last[i] == 0 ||
			sh_ages_time_of(census->store, i, positions->last[i], end_ms, info) !=
				RT_OK) {
			*end_ms = UINT64_MAX;
		}
		*end_ms += *end_ms == 0;
	}
	for (uint32_t i = 0; i < positions->shard_count; i++) {
		struct census_pass pass = {census, i, sh_positions_last_fork(positions, i), NULL};
		RT_TRY(sh_census_read(census, i, census_take_record, &pass, info));
	}
	return RT_OK;
}
