/* runs_truth.c - follows the records of a world with runs as they become the truth. Each event of an order
 * adds a run. The rows of run_rows.h are checked against what was committed and executed before. */
#include "cmd/examples/account/account.pb-c.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"
#include "tests/clustersim/runs.h"

struct row { /* An entry of cs_runs.rows. */
	struct rt_bytes key;
	bool is_set;
};

void cs_runs_truth_start(struct cs *cs)
{
	cs->runs->rows.entry_size = sizeof(struct row);
}

struct cs_run *cs_runs_find(const struct cs *cs, uint32_t shard, uint64_t offset, uint32_t index)
{
	for (uint32_t i = cs->runs->run_count; i-- > 0;) {
		struct cs_run *run = cs->runs->runs[i];
		if (run->shard == shard && run->offset == offset && run->index == index) {
			return run;
		}
	}
	return NULL;
}

const struct cs_run *cs_runs_match(
	const struct cs *cs, uint32_t order, uint32_t names, uint64_t after)
{
	for (uint32_t i = 0; i < cs->runs->run_count; i++) {
		const struct cs_run *run = cs->runs->runs[i];
		if (run->order == order && run->seq > after && (names >> run->event & 1) != 0) {
			return run;
		}
	}
	return NULL;
}

/* ---- events ---- */

uint32_t cs_runs_number(struct rt_bytes digits)
{
	uint32_t number = 0;
	for (size_t i = 0; i < digits.size; i++) {
		number = number * 10 + digits.data[i] - '0';
	}
	return number;
}

static void truth_add_run(struct cs *cs, const struct cs_run *trigger, struct rt_bytes name)
{
	struct cs_runs *runs = cs->runs;
	struct cs_run *run = RT_MUST(malloc(sizeof(*run)));
	*run = *trigger;
	while (!rt_bytes_equal(name, rt_bytes_str(cs_order_events[run->event]))) {
		run->event++;
	}
	run->number = runs->run_count;
	cs_program_make(cs, run);
	RT_ARRAY_GROW(runs->runs, runs->run_cap, runs->run_count + 1);
	runs->runs[runs->run_count++] = run;
	cs->stats->runs++;
	CS_TRACE(cs, "run %u is for event %" PRIu64 " of order %u at %u:%" PRIu64 ".%u%s",
		run->number, run->seq, run->order, run->shard, run->offset, run->index,
		run->program.poison != 0 ? ", and is poisoned" : "");
}

static void truth_take_events(struct cs *cs, uint32_t shard, const struct ps_record *record)
{
	struct rt_bytes events = record->events, type, id;
	struct ps_event event;
	ac_pid_split(record->pid, &type, &id);
	for (uint32_t index = 0; ps_record_next_event(&events, &event); index++) {
		if (rt_bytes_is(type, CS_WALLET)) {
			Account__MoneyDeposited *paid =
				CS_UNPACK(cs, account__money_deposited, event.payload);
			cs->runs->money += paid->amount;
			CS_CHECK(cs, cs->runs->money <= 0, "MONEY ARRIVES BEFORE IT HAS LEFT");
			CS_FREE(paid);
		} else if (rt_bytes_is(event.manifest, PS_DELETED_EVENT)) {
			cs->runs->deleted_ms[cs_runs_number(id)] = cs_true_ms(cs);
			cs->stats->deleted++;
		} else if (rt_bytes_is(type, CS_ORDER)) {
			truth_add_run(cs,
				&(struct cs_run){.order = cs_runs_number(id),
					.shard = shard,
					.offset = cs->truth[shard].count,
					.index = index,
					.seq = record->first_seq + index,
					.time_ms = record->time_ms,
					.fixed = 1},
				event.manifest);
		}
	}
}

/* ---- rows ---- */

static void truth_end_run(struct cs *cs, struct cs_run *run)
{
	CS_CHECK(cs, run->may_end || cs_run_may_be_dropped(run), "THE TRIGGER OF run %u IS LOST",
		run->number);
	if (run->over_at == 0) {
		CS_TRACE(cs, "run %u is over", run->number);
		run->over_at = cs->now;
	}
}

static void truth_take_start(struct cs *cs, struct cs_run *run, const Troupe__Rows__Op *op)
{
	struct cs_entry *entry = &run->entries[op->index];
	struct cs_origin origin = {0};
	if (op->kind == CS_TO_NODE(COMMAND) && op->payload.len > 0) {
		origin = cs_program_origin(cs, rt_bytes_of(op->payload.data, op->payload.len));
	} else if (op->kind == CS_TO_NODE(STEP)) {
		origin = (struct cs_origin){run, cs_runs_number(rt_bytes_str(op->name)), 0};
		CS_CHECK(cs, op->payload.len == sizeof(origin.history),
			"a step has lost its digest");
		memcpy(&origin.history, op->payload.data, sizeof(origin.history));
	} else if (op->kind == CS_TO_NODE(WAIT)) {
		entry->target = cs_runs_number(rt_bytes_of(op->id.data, op->id.len));
		entry->after = op->after;
		entry->names = cs_order_events_parse(op->name);
	}
	if (origin.run != NULL) {
		struct cs_slot *slot = &run->slots[origin.slot];
		CS_CHECK(cs, slot->history == 0 || slot->history == origin.history,
			"THE JOURNAL OF run %u HAS SLOT %u TWICE", run->number, origin.slot);
		slot->history = origin.history;
		slot->seen = op->seen;
	}
}

static void truth_take_op(struct cs *cs, struct cs_run *run, const Troupe__Rows__Op *op)
{
	CS_CHECK(cs, op->index <= CS_SLOTS, "run %u has too many operations", run->number);
	struct cs_entry *entry = &run->entries[op->index];
	const uint64_t hash =
		op->order == 0 ? 0 : rt_hash(op->result.data, op->result.len) + op->outcome;
	CS_TRACE(cs,
		"run %u has op %u of kind %u, order %u, outcome %u, attempts %u, holder %" PRIu64
		", round %u, watching %d",
		run->number, op->index, op->kind, op->order, op->outcome, op->attempts, op->holder,
		op->round, op->watching);
	CS_CHECK(cs,
		entry->order == 0 || (entry->order == op->order && entry->outcome_hash == hash),
		"op %u of run %u HAS TWO OUTCOMES", op->index, run->number);
	run->entry_count = op->index < run->entry_count ? run->entry_count : op->index + 1;
	entry->kind = op->kind;
	entry->deadline_ms = op->deadline_ms;
	entry->order = op->order;
	entry->outcome_hash = hash;
	truth_take_start(cs, run, op);
}

static void truth_take_head(struct cs *cs, struct cs_run *run, const struct ps_timer *row)
{
	run->has_head = row->due_ms != 0;
	if (row->due_ms == 0) {
		truth_end_run(cs, run);
		return;
	}
	Troupe__Rows__Head *head = cs_timed_unpack(cs, &troupe__rows__head__descriptor, row->what);
	CS_TRACE(cs, "run %u has a head in %.*s, state %u, released %d, due %" PRIu64 " %s",
		run->number, RT_BYTES_ARG(row->queue), head->state, head->released, row->due_ms,
		head->error);
	/* A release without the patch cannot replay a run that has it. */
	CS_CHECK(cs, !head->differs || (run->program.has_patch && cs->runs->release > 1),
		"THE REPLAY OF run %u DIFFERS: %s", run->number, head->error);
	run->is_halted = head->failures > 0 && strstr(head->error, "poison") != NULL;
	for (size_t i = 0; i < head->n_ops; i++) {
		truth_take_op(cs, run, head->ops[i]);
	}
	if (head->state == TROUPE__ROWS__STATE__STATE_ENDED) {
		cs_effects_result(cs, run, rt_bytes_of(head->result.data, head->result.len));
		truth_end_run(cs, run);
	} else {
		CS_CHECK(cs, run->over_at == 0, "run %u IS OPEN AGAIN AFTER ITS END", run->number);
	}
	CS_FREE(head);
}

static void truth_take_checkpoint(struct cs *cs, uint32_t shard, const struct ps_timer *row)
{
	Troupe__Rows__Checkpoint *checkpoint =
		cs_timed_unpack(cs, &troupe__rows__checkpoint__descriptor, row->what);
	CS_TRACE(cs, "g%u has the checkpoint %" PRIu64, shard, checkpoint->offset);
	CS_CHECK(cs, checkpoint->offset >= cs->runs->checkpoints[shard],
		"THE CHECKPOINT OF g%u GOES BACK", shard);
	cs->runs->checkpoints[shard] = checkpoint->offset;
	CS_FREE(checkpoint);
}

static void truth_take_row(struct cs *cs, uint32_t shard, const struct ps_timer *row)
{
	char key[PS_PID_MAX + PS_TIMER_NAME_MAX + 16];
	struct ac_run_name name;
	snprintf(key, sizeof(key), "g%u %.*s %.*s", shard, RT_BYTES_ARG(row->pid),
		RT_BYTES_ARG(row->name));
	if (rt_bytes_is(row->pid, AC_RUNS_PID)) {
		if (rt_bytes_is(row->name, CS_PROCESS)) {
			truth_take_checkpoint(cs, shard, row);
		}
		return;
	}
	CS_TRACE(cs, "row %s is %s", key, row->due_ms != 0 ? "set" : "cleared");
	((struct row *)ps_pid_table_put(&cs->runs->rows, rt_bytes_str(key)))->is_set =
		row->due_ms != 0;
	if (!rt_bytes_has_prefix(row->pid, AC_RUN_PID_PREFIX) ||
		!ac_run_name_parse(row->name, &name) || name.offset == 0) {
		return;
	}
	struct cs_run *run = cs_runs_find(cs, shard, name.offset, name.index);
	CS_CHECK(cs, run != NULL, "the row %s is of no run", key);
	if (name.op == AC_RUN_NO_OP) {
		truth_take_head(cs, run, row);
	} else if (row->due_ms != 0) {
		Troupe__Rows__Op *op =
			cs_timed_unpack(cs, &troupe__rows__op__descriptor, row->what);
		truth_take_op(cs, run, op);
		CS_FREE(op);
	}
}

static void truth_take_rows(struct cs *cs, uint32_t shard, const struct ps_record *record)
{
	struct rt_bytes rest = record->timers, packed;
	struct ps_timer row;
	while (ps_timers_next(&rest, &packed, &row)) {
		row.pid = row.pid.size > 0 ? row.pid : record->pid;
		truth_take_row(cs, shard, &row);
	}
	for (uint32_t i = 0; i < cs->runs->run_count; i++) {
		struct cs_run *run = cs->runs->runs[i];
		if (run->shard == shard && !run->has_head &&
			run->offset <= cs->runs->checkpoints[shard]) {
			truth_end_run(cs, run);
		}
	}
}

void cs_runs_record(struct cs_node *node, uint32_t group, const struct ps_record *record)
{
	struct cs *cs = node->cs;
	if (record->kind != PS_KIND_COMMAND) {
		return;
	}
	if (group == cs->shape.shards) {
		CS_CHECK(cs,
			rt_bytes_has_prefix(record->pid, "cluster|") ||
				rt_bytes_has_prefix(record->command_id, "errand-") ||
				rt_bytes_has_prefix(record->pid, "$timers|"),
			"THE META LOG GROWS by a record of %.*s", RT_BYTES_ARG(record->pid));
	} else if (rt_bytes_is(record->pid, AC_RUNS_PID)) {
		truth_take_rows(cs, group, record);
	} else if (!rt_bytes_has_prefix(record->pid, "$")) {
		cs_effects_command_committed(cs, record);
		truth_take_events(cs, group, record);
	}
	if (cs_below(cs, 1000000) < cs->runs->crash_ppm) {
		cs_kill_by(cs, node, 100, 2 * (uint64_t)cs->shape.delay_max);
	}
}

const char *cs_runs_leftover(const struct cs *cs)
{
	static char text[400];
	size_t cursor = 0;
	for (const struct row *row; (row = ps_pid_table_next(&cs->runs->rows, &cursor)) != NULL;) {
		if (row->is_set) {
			snprintf(text, sizeof(text), "A ROW IS LEFT: %.*s", RT_BYTES_ARG(row->key));
			return text;
		}
	}
	return NULL;
}
