/* sagas.c - finds the runs that keep a sweep from removing ("pin") an entity's records, and the
 * runs that may hold erased values. */
#include "actors/sweep/sagas.h"

#include <stdio.h>

#include "actors/sweep/plan.h"
#include "actors/system/stored_run.h"
#include "persistence/index/timer_rows.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

/* Each shard reports the entities that an erasure changes as a Bloom filter, so that their runs can
 * be found. The filters of all shards must fit into one call. With eight bytes for each entity, the
 * false positive rate is 1 in 10^10. */
#define FILTERS_BYTES (128u << 10)
#define FILTER_LEAST  64u
#define ENTITY_BYTES  8u
#define FILTER_PROBES 16u

struct sagas_run {
	struct rt_bytes name; /* name of the run's main stored row (the message Head) */
	bool has_ended;
};

/* ---- pins ---- */

struct pin_search {
	uint64_t before;
	const struct ac_plan *plan;
	struct ac_pin *pin;
};

/* Visits a process manager's checkpoint row. If the row's name is an alias, because the real name
 * is not valid in a row's name, adds the real name from the checkpoint to sagas->aliased. */
static bool sagas_visit_own(void *arg, const struct ps_timer_row *row)
{
	struct ac_sagas *sagas = arg;
	Troupe__Rows__Checkpoint *checkpoint =
		!ac_run_process_is_good(row->timer.name) &&
				!rt_bytes_is(row->timer.name, AC_WATCHED_NAME)
			? pr_validate_unpack_large(
				  &troupe__rows__checkpoint__descriptor, NULL, row->timer.what)
			: NULL;
	sagas->has_rows = true;
	if (checkpoint != NULL) {
		rt_byte_list_add(&sagas->aliased, rt_bytes_dup(rt_bytes_str(checkpoint->name)));
	}
	troupe__rows__checkpoint__free_unpacked(checkpoint, NULL);
	return true;
}

rt_err ac_sagas_load(struct ac_plan *plan)
{
	const struct ps_timer_walk walk = {
		plan->store, plan->shard, sagas_visit_own, &plan->sagas, &plan->info};
	plan->sagas.runs.entry_size = sizeof(struct sagas_run);
	return ps_timers_named(&walk, rt_bytes_str(AC_RUNS_PID), (struct rt_bytes){0});
}

/* Writes the name by which operators know a process manager. `process` is that name or its
 * alias. */
static void sagas_put_name(
	const struct ac_sagas *sagas, struct rt_bytes process, char out[PR_ID_MAX + 1])
{
	char alias[AC_PROCESS_ALIAS_SIZE];
	for (uint32_t i = 0; i < sagas->aliased.count; i++) {
		if (rt_bytes_equal(ac_run_process_in_rows(sagas->aliased.at[i], alias), process)) {
			process = sagas->aliased.at[i];
		}
	}
	snprintf(out, PR_ID_MAX + 1, "%.*s", RT_BYTES_ARG(process));
}

static void pin_set(
	const struct pin_search *search, struct rt_bytes process, uint32_t shard, uint64_t offset)
{
	*search->pin = (struct ac_pin){.offset = offset, .shard = shard};
	sagas_put_name(&search->plan->sagas, process, search->pin->process);
}

static bool sagas_visit_head(void *arg, const struct ps_timer_row *row)
{
	struct pin_search *search = arg;
	struct ac_stored_row stored;
	if (ac_stored_row_peek(&row->timer, &stored) && stored.name.op == AC_RUN_NO_OP &&
		stored.name.offset < search->before &&
		ac_run_queue_parse(row->timer.queue) != AC_RUN_QUEUE_ENDED) {
		pin_set(search, stored.name.process, search->plan->shard, stored.name.offset);
		search->before = stored.name.offset;
	}
	return true;
}

static bool sagas_visit_watch(void *arg, const struct ps_timer_row *row)
{
	const struct pin_search *search = arg;
	Troupe__Runs__Watch *watch =
		pr_validate_unpack_large(&troupe__runs__watch__descriptor, NULL, row->timer.what);
	if (watch != NULL && watch->after + 1 < search->before) {
		pin_set(search, rt_bytes_str(watch->process), watch->shard, watch->offset);
	}
	troupe__runs__watch__free_unpacked(watch, NULL);
	return search->pin->offset == 0;
}

static rt_err sagas_search(struct ac_plan *plan, const char *prefix, struct rt_bytes pid,
	const struct ps_timer_walk *walk)
{
	char owner[PS_PID_MAX];
	return plan->sagas.has_rows && strlen(prefix) + pid.size <= PS_PID_MAX
		       ? ps_timers_named(walk, ac_run_pid(prefix, pid, owner), (struct rt_bytes){0})
		       : RT_OK;
}

rt_err ac_sagas_find_run(
	struct ac_plan *plan, struct rt_bytes pid, uint64_t before, struct ac_pin *out)
{
	struct pin_search search = {before, plan, out};
	const struct ps_timer_walk walk = {
		plan->store, plan->shard, sagas_visit_head, &search, &plan->info};
	out->offset = 0;
	return sagas_search(plan, AC_RUN_PID_PREFIX, pid, &walk);
}

rt_err ac_sagas_find_watch(
	struct ac_plan *plan, struct rt_bytes pid, uint64_t before_seq, struct ac_pin *out)
{
	struct pin_search search = {before_seq, plan, out};
	const struct ps_timer_walk walk = {
		plan->store, plan->shard, sagas_visit_watch, &search, &plan->info};
	out->offset = 0;
	return sagas_search(plan, AC_WATCH_PID_PREFIX, pid, &walk);
}

/* ---- changed entities ---- */

static size_t filter_bit(const ProtobufCBinaryData *filter, uint64_t hash, uint32_t probe)
{
	return rt_hash_mix(rt_hash_mix(hash) + probe) % (8 * filter->len);
}

/* An erasure has two sweeps, and in the first each shard reports the entities that it has changed.
 * Returns the report that includes this entity, or NULL if there is none. */
static const Troupe__Sweeps__Changed *sagas_find_change(
	const struct ac_plan *plan, struct rt_bytes pid)
{
	const uint64_t hash = rt_hash(pid.data, pid.size);
	const uint32_t shard = plan->shard_of(hash, plan->shard_count);
	for (size_t i = 0; i < plan->request->n_changed; i++) {
		const Troupe__Sweeps__Changed *changed = plan->request->changed[i];
		bool has = changed->shard == shard && changed->filter.len > 0;
		for (uint32_t probe = 0; has && probe < FILTER_PROBES; probe++) {
			const size_t bit = filter_bit(&changed->filter, hash, probe);
			has = (changed->filter.data[bit / 8] >> bit % 8 & 1) != 0;
		}
		if (has) {
			return changed;
		}
	}
	return NULL;
}

bool ac_sagas_have_changed(const struct ac_plan *plan, struct rt_bytes pid)
{
	return sagas_find_change(plan, pid) != NULL;
}

/* Builds a Bloom filter of the entities that the erasure has changed. The erasure's second sweep
 * uses it to find the saga runs of these entities. It also includes entities that could not be
 * changed yet, so that their runs are listed at once, and entities that a restore erased without a
 * patch. */
static void sagas_report_changed(struct ac_plan *plan)
{
	Troupe__Sweeps__Changed *changed = &plan->sagas.changed;
	const size_t most = FILTERS_BYTES / plan->shard_count;
	const size_t wanted = FILTER_LEAST + ENTITY_BYTES * plan->counts.found;
	const struct ac_plan_touched *entity;
	troupe__sweeps__changed__init(changed);
	changed->shard = plan->shard;
	changed->filter.len = wanted < most ? wanted : most;
	changed->filter.data = RT_MUST(calloc(changed->filter.len, 1));
	for (size_t cursor = 0; (entity = ps_pid_table_next(&plan->touched, &cursor)) != NULL;) {
		const bool is_open = entity->is_spared || (entity->was_changed && !entity->is_ours);
		if (!entity->is_ours && !is_open) {
			continue;
		}
		const uint64_t hash = rt_hash(entity->pid.data, entity->pid.size);
		const uint64_t offset = is_open ? plan->committed : entity->patched;
		const uint64_t time_ms = is_open ? plan->now_ms : entity->patched_ms;
		changed->offset = offset > changed->offset ? offset : changed->offset;
		changed->time_ms = time_ms > changed->time_ms ? time_ms : changed->time_ms;
		for (uint32_t probe = 0; probe < FILTER_PROBES; probe++) {
			const size_t bit = filter_bit(&changed->filter, hash, probe);
			changed->filter.data[bit / 8] |= (uint8_t)(1u << bit % 8);
		}
	}
}

/* ---- runs that may hold old values ---- */

/* Returns true if a run's stored operation may hold erased values, because it addressed an entity
 * before the erasure patched that entity. "Before" is judged by time and, in the same shard, also
 * by the offset of the operation's outcome, because the clocks of two leaders may differ. */
static bool sagas_op_holds(const struct ac_plan *plan, const Troupe__Rows__Op *op)
{
	struct ac_op_targets targets;
	ac_op_find_targets(op, &targets);
	for (uint32_t i = 0; i < targets.count; i++) {
		const Troupe__Sweeps__Changed *changed = sagas_find_change(plan, targets.pids[i]);
		if (changed != NULL && (op->time_ms <= changed->time_ms ||
					       (op->shard == changed->shard && op->offset != 0 &&
						       op->offset <= changed->offset))) {
			return true;
		}
	}
	return false;
}

static bool sagas_row_holds(const struct ac_plan *plan, const struct ac_stored_row *row)
{
	const Troupe__Sweeps__Changed *own = sagas_find_change(plan, row->entity);
	bool holds = own != NULL && row->name.offset <= own->offset;
	for (size_t i = 0; !holds && i < row->op_count; i++) {
		holds = sagas_op_holds(plan, row->ops[i]);
	}
	return holds;
}

/* Returns true if the run's main row (Head) says that the run has ended, and stores no operations,
 * result or error, as after an operator has skipped the run. */
static bool sagas_head_is_bare(const Troupe__Rows__Head *head)
{
	return head != NULL && head->state == TROUPE__ROWS__STATE__STATE_ENDED &&
	       head->op_count == 0 && head->result.len == 0 && head->error[0] == '\0';
}

static void sagas_take_row(
	struct ac_plan *plan, const struct ps_timer *timer, struct ac_stored_row *row)
{
	struct ac_sagas *sagas = &plan->sagas;
	struct sagas_run *run = ps_pid_table_find(&sagas->runs, row->run);
	const bool is_head = row->name.op == AC_RUN_NO_OP;
	const bool is_readable = ac_stored_row_unpack(timer, row);
	if (timer->due_ms == 0 || sagas_head_is_bare(row->head)) {
		if (is_head) {
			ps_pid_table_remove(&sagas->runs, row->run);
		}
		return;
	}
	if (run == NULL && (!is_readable || sagas_row_holds(plan, row))) {
		sagas->has_copies = true;
		plan->is_partial = plan->is_partial || sagas->runs.bytes > AC_PLAN_BYTES;
		run = plan->is_partial ? NULL : ps_pid_table_put(&sagas->runs, row->run);
	}
	if (run != NULL && row->head != NULL) {
		run->has_ended = row->head->state == TROUPE__ROWS__STATE__STATE_ENDED;
	}
}

/* Passes on the rows of saga runs that a record stores. A sweep replaces an outdated version of
 * such a row by an entry that deletes the row, although the run may still exist. So deleting
 * entries are ignored in a record that a sweep has changed. */
void ac_sagas_take(struct ac_plan *plan, const struct ps_record *record)
{
	struct rt_bytes rest = record->timers, packed;
	struct ac_stored_row row;
	struct ps_timer timer;
	while (ps_timers_next(&rest, &packed, &timer)) {
		if ((timer.due_ms != 0 || record->needs_sweep == 0) &&
			ac_stored_row_peek(&timer, &row)) {
			sagas_take_row(plan, &timer, &row);
			ac_stored_row_done(&row);
		}
	}
}

static void sagas_report_runs(struct ac_plan *plan)
{
	struct ac_sagas *sagas = &plan->sagas;
	const struct sagas_run *run;
	struct ac_run_name name;
	plan->counts.runs = sagas->runs.count;
	for (size_t cursor = 0; sagas->named_count < AC_SAGAS_NAMED &&
				(run = ps_pid_table_next(&sagas->runs, &cursor)) != NULL;) {
		const size_t at = sagas->named_count++;
		Troupe__Sweeps__Holder *holder = sagas->named[at] = &sagas->holders[at];
		RT_ASSERT(ac_run_name_parse(run->name, &name));
		sagas_put_name(sagas, name.process, sagas->names[at]);
		troupe__sweeps__holder__init(holder);
		holder->process = sagas->names[at];
		holder->offset = name.offset;
		holder->ended = run->has_ended;
	}
}

void ac_sagas_conclude(struct ac_plan *plan)
{
	if (ac_sweep_rewrites(plan->request) && plan->counts.found > 0) {
		sagas_report_changed(plan);
	}
	sagas_report_runs(plan);
}

void ac_sagas_done(struct ac_sagas *sagas)
{
	free(sagas->changed.filter.data);
	rt_byte_list_done(&sagas->aliased);
}
