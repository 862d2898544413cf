/*
 * sweeps.c - takes the planning of one shard's sweep (plan.h) through its stages, and reports the
 * progress. WAITING lasts until the log is indexed and earlier sweeps are applied. Only an erasure
 * or a redaction enters REWRITING, which writes its patches.
 *
 *   WAITING ------------------------------> READING --> CHECKING --> PLANNING --> NOTING --> ENDED
 *      ^--patches were written-- REWRITING <--'
 */
#include "actors/sweep/sweeps.h"

#include <inttypes.h>

#include "actors/call/operations.h"
#include "actors/catalog/features.h"
#include "actors/sweep/doubts.h"
#include "actors/sweep/freed.h"
#include "actors/sweep/requests.h"
#include "actors/sweep/retention.h"
#include "actors/sweep/rewrites.h"
#include "actors/system/consumer_table.pb-c.h"
#include "actors/timers/timers.h"
#include "persistence/sweep/sweep_pace.h"
#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "proto/utf8.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define POLL_MS      50u
#define CALL_MS      30000u
#define ROUNDS_MAX   8u /* most rounds of patching, while new events bring more data to erase */
#define FINDINGS_MAX 100u
#define REPORTS_MAX  64u /* earlier sweeps of a shard whose reports are kept */

enum run_stage {
	RUN_WAITING,
	RUN_READING,
	RUN_REWRITING,
	RUN_CHECKING,
	RUN_PLANNING,
	RUN_NOTING,
	RUN_ENDED
};

struct run {
	struct ps_job job;        /* must be first, for casts */
	struct ac_sweeps *sweeps; /* NULL if the sweep was dropped while a step was in flight */
	struct ac_shard *shard;
	TAILQ_ENTRY(run) queued;
	Troupe__Sweeps__Start *request;
	enum run_stage stage;
	bool reading; /* a reader thread owns `plan` and `result` */
	struct ac_plan plan;
	rt_err result; /* result of the last step */
	/* When the last step began, and how many commands the thread had handled by then. */
	uint64_t step_ms, step_commands;
	struct ac_catalog_need catalog;
	struct ac_rewrites *rewrites;
	uint32_t rounds;
	/* the offset up to which this sweep last asked the indexer to index at once */
	uint64_t hurried;
	struct ac_retention *retention;
	struct ac_request *noting;
	/* cursor in plan.removals.notes: the next row to store in the meta group */
	size_t noted;
	uint64_t first, end; /* offsets of the sweep's first record and of its SweepEnd */
	uint32_t percent;
	Troupe__Sweeps__Finding *findings[FINDINGS_MAX]; /* malloc'd */
	size_t finding_count;
};

struct ac_sweeps {
	struct ac_sweeps_options options;
	struct ac_request_port port;
	struct rt_timer timer;
	struct ps_barrier barrier; /* forces indexing; in flight while its `thread` is set */
	TAILQ_HEAD(, run) queue;   /* only the first is active */
	struct shard_sweeps {
		struct run *run; /* the shard's newest sweep, or NULL */
		/* A ring of the earlier sweeps' reports, whose callers may not have polled yet. */
		Troupe__Sweeps__Shard *reports[REPORTS_MAX];
		uint32_t report_count;
		/* Number of entities that the last sweep skipped, or 1 if it failed; dry runs do
		 * not count. [1] is for sweeps that erase a deleted entity's personal fields in
		 * other entities, [0] for all other sweeps. */
		uint64_t missed[2];
	} shards[];
};

static void sweeps_wake(struct ac_sweeps *sweeps, uint64_t after_ms)
{
	rt_timer_stop(sweeps->port.thread, &sweeps->timer);
	if (!TAILQ_EMPTY(&sweeps->queue)) {
		rt_timer_start(sweeps->port.thread, &sweeps->timer, after_ms);
	}
}

static void run_free(struct run *run)
{
	ac_plan_done(&run->plan);
	ac_sagas_done(&run->plan.sagas);
	pr_buffer_clear(&run->plan.kept_keys);
	while (run->plan.copy_count > 0) {
		free(run->plan.copies[--run->plan.copy_count]);
	}
	while (run->finding_count > 0) {
		troupe__sweeps__finding__free_unpacked(run->findings[--run->finding_count], NULL);
	}
	troupe__sweeps__start__free_unpacked(run->request, NULL);
	free(run);
}

static void run_list_entities(struct run *run)
{
	const struct ac_plan_touched *entity;
	pr_buffer_add(&run->plan.kept_keys, "", 1);
	for (size_t cursor = 0;
		run->request->lists && run->finding_count < FINDINGS_MAX &&
		(entity = ps_pid_table_next(&run->plan.touched, &cursor)) != NULL;) {
		Troupe__Sweeps__Finding finding = TROUPE__SWEEPS__FINDING__INIT;
		char name[PS_PID_MAX + 1];
		if (entity->named != 0 || entity->is_ours) {
			*rt_bytes_put(name, entity->pid) = '\0';
			name[strcspn(name, "|")] = '/';
			finding.entity = name;
			finding.events = entity->events;
			finding.blocked = entity->is_spared;
			run->findings[run->finding_count++] = pr_copy(&finding.base, NULL);
		}
	}
}

static void run_conclude(struct run *run, rt_err result)
{
	struct ac_sweeps *sweeps = run->sweeps;
	if (result != RT_OK) {
		rt_log(RT_LOG_WARN, "sweep", "cannot plan the sweep of shard %u: %s",
			run->shard->index, rt_errinfo_text(&run->plan.info, result));
	} else if (run->plan.counts.spared > 0 && !run->request->dry_run) {
		rt_log(RT_LOG_WARN, "sweep",
			"shard %u: a sweep left %" PRIu64 " entities alone, such as %s",
			run->shard->index, run->plan.counts.spared, run->plan.spared_why);
	}
	if (!run->request->dry_run && !ac_sweep_is_for_sagas(run->request)) {
		sweeps->shards[run->shard->index].missed[run->request->n_owners > 0] =
			result != RT_OK ? 1 : run->plan.counts.spared;
	}
	ac_doubts_add(&run->plan);
	/* A text that was cut within a character would make the whole report invalid. */
	char *const texts[] = {run->plan.warnings, run->plan.spared_why, run->plan.pending_why,
		run->plan.awaited_why, run->plan.info.text};
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		pr_utf8_sanitize(texts[i], strlen(texts[i]));
	}
	for (const char *line = run->plan.warnings; line[0] != '\0' && !run->request->dry_run;
		line += strcspn(line, "\n") + 1) {
		rt_log(RT_LOG_WARN, "sweep", "shard %u: %.*s", run->shard->index,
			(int)strcspn(line, "\n"), line);
	}
	run_list_entities(run);
	run->result = result;
	run->stage = RUN_ENDED;
	ac_sagas_conclude(&run->plan);
	ac_plan_done(&run->plan);
	TAILQ_REMOVE(&sweeps->queue, run, queued);
	sweeps_wake(sweeps, 0);
}

/* ---- steps on a reader thread ---- */

static void run_work(struct ps_job *job, struct ps_store *store)
{
	struct run *run = (struct run *)job;
	(void)store;
	run->result = (run->stage == RUN_READING ? ac_plan_survey : ac_plan_describe)(&run->plan);
}

static uint64_t run_commands(const struct run *run)
{
	return atomic_load_explicit(&run->shard->host->count.commands, memory_order_relaxed);
}

static void run_worked(struct ps_job *job)
{
	struct run *run = (struct run *)job;
	run->reading = false;
	if (run->sweeps == NULL) {
		run_free(run);
		return;
	}
	const uint64_t took_ms = rt_thread_now_ms(run->sweeps->port.thread) - run->step_ms;
	const uint32_t half = run->result != RT_E_AGAIN
				      ? 50
				      : (uint32_t)(50 * run->plan.next / (run->plan.committed + 1));
	run->percent = (run->stage == RUN_READING ? 0 : 50) + half;
	sweeps_wake(
		run->sweeps, ps_sweep_pause_ms(took_ms, run_commands(run) - run->step_commands));
}

static void run_submit_step(struct run *run)
{
	run->step_ms = rt_thread_now_ms(run->sweeps->port.thread);
	run->step_commands = run_commands(run);
	run->result = RT_E_AGAIN;
	run->reading = ac_host_read(run->shard->host, &run->job) == RT_OK;
	if (!run->reading) {
		sweeps_wake(run->sweeps, POLL_MS);
	}
}

/* ---- stages ---- */

static void sweeps_indexed(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_sweeps *sweeps = RT_CONTAINER(post, struct ac_sweeps, barrier.post);
	const struct run *run = TAILQ_FIRST(&sweeps->queue);
	(void)thread;
	sweeps->barrier.thread = NULL;
	if (run != NULL && run->stage == RUN_WAITING) {
		sweeps_wake(sweeps, 0);
	}
}

/* Makes the indexer flush now. It batches records for seconds, and each of the thread's shards
 * would wait that long in turn. */
static void run_hurry_indexer(struct run *run)
{
	struct ac_sweeps *sweeps = run->sweeps;
	struct ac_host *host = run->shard->host;
	if (sweeps->barrier.thread == NULL && run->hurried < run->plan.committed &&
		run->shard->committed >= run->plan.committed &&
		ps_store_index_watermark(host->store, run->shard->index) < run->plan.committed) {
		run->hurried = run->plan.committed;
		sweeps->barrier =
			(struct ps_barrier){.post.run = sweeps_indexed, .thread = host->thread};
		ps_stage_barrier(host->stage, &sweeps->barrier);
	}
}

/* Planning waits until earlier sweeps are applied, because it describes the log as they left it. */
static bool run_may_begin(struct run *run)
{
	struct ac_host *host = run->shard->host;
	const uint32_t shard = run->shard->index;
	const struct ps_sweep_status status = ps_sweep_status_of(host->store, shard);
	run->plan.now_ms = ac_host_time(host)->earliest_ms;
	return ps_store_index_watermark(host->store, shard) >= run->plan.committed &&
	       status.applied >= status.newest && run->plan.now_ms != 0 &&
	       ac_catalog_meets(run->plan.registry, run->catalog);
}

/* Keeps a deleted entity's tombstone while one of its timers is in memory. Without the tombstone,
 * the timer's command would create the entity again. */
static void run_keep_tombstone(void *arg, struct rt_bytes pid)
{
	struct ac_plan_entity *entity = ps_pid_table_find(&((struct ac_plan *)arg)->entities, pid);
	if (entity != NULL && entity->ends != 0 && entity->cut > entity->ends) {
		entity->cut = entity->ends;
	}
}

static void run_checked(void *arg)
{
	struct run *run = arg;
	ac_retention_free(run->retention);
	run->retention = NULL;
	run->stage = RUN_PLANNING;
	run_submit_step(run);
}

static void run_check(struct run *run)
{
	if (run->shard->timers != NULL) {
		ac_timers_each_owner(run->shard->timers, run_keep_tombstone, &run->plan);
	}
	run->stage = RUN_CHECKING;
	run->retention = ac_retention_start(&run->plan, &run->sweeps->port, run_checked, run);
}

/* Continues after the patches of an erasure or redaction are written. A new event may have copied
 * personal data meanwhile, so the log is surveyed again until no patch is needed. */
static void run_rewritten(void *arg, bool has_written)
{
	struct run *run = arg;
	struct ac_plan *plan = &run->plan;
	ac_rewrites_free(run->rewrites);
	run->rewrites = NULL;
	if (has_written) {
		ac_plan_extend(plan, run->shard->tail);
		run->stage = RUN_WAITING;
		sweeps_wake(run->sweeps, 0);
	} else if (plan->patched == 0 && plan->counts.changed == 0 && !plan->has_old_rows &&
		   (plan->counts.found == 0 || run->request->n_subjects == 0)) {
		run_conclude(run, RT_OK);
	} else {
		run_check(run);
	}
}

static void run_surveyed(struct run *run)
{
	if (ac_sweep_is_for_sagas(run->request) && !run->plan.sagas.has_copies) {
		run_conclude(run, RT_OK);
		return;
	}
	if (!ac_sweep_rewrites(run->request) || run->rounds++ == ROUNDS_MAX) {
		run->plan.is_partial = run->plan.is_partial || run->rounds > ROUNDS_MAX;
		run_check(run);
		return;
	}
	run->stage = RUN_REWRITING;
	run->rewrites = ac_rewrites_start(&(struct ac_rewrites_options){&run->plan, run->shard,
		&run->sweeps->port, run->sweeps->options.is_open, run_rewritten, run});
}

/* Appends one of the sweep's records to the log. Takes ownership of `answer`, the record's packed
 * content. Returns the record's offset, or 0 if memory is short. */
static uint64_t run_append(struct run *run, enum ps_kind kind, struct rt_bytes answer)
{
	struct ac_shard *shard = run->shard;
	/* If the sweep removes tombstones, their ids can be reused. A replica must then apply it
	 * before serving, or it could return the old tombstone for a new entity. */
	const bool frees_ids = kind == PS_KIND_SWEEP_END && run->plan.frees_ids;
	const struct ps_record record = {.term = shard->term,
		.kind = kind,
		.time_ms = ac_host_wall_ms(shard->host),
		.answer = answer,
		.needs_sweep = frees_ids ? shard->tail + 1 : 0};
	const uint64_t offset = ac_shard_append(shard, &record, NULL);
	rt_bytes_free(answer);
	return offset;
}

/* Appends a record with the SweepRange, a list of what to remove, that the last planning step has
 * produced, if any. */
static rt_err run_write_range(struct run *run)
{
	const struct rt_bytes packed = run->plan.packed;
	run->plan.packed = (struct rt_bytes){0};
	if (run->request->dry_run || packed.size == 0) {
		rt_bytes_free(packed);
		return RT_OK;
	}
	const uint64_t offset = run_append(run, PS_KIND_SWEEP_RANGE, packed);
	run->first = run->first != 0 ? run->first : offset;
	return offset != 0 ? RT_OK : RT_E_NOMEM;
}

/* Appends to the shard's log the rows of the removal log, which record what this sweep removes
 * (actors/system/removal_log.h). The meta group needs none, since no consumer reads its log. */
static rt_err run_write_removals(struct run *run)
{
	const struct rt_byte_list *rows = &run->plan.removals.rows;
	struct ac_shard *shard = run->shard;
	for (uint32_t i = 0; shard->index < run->plan.shard_count && i < rows->count; i++) {
		const struct ps_record record = {.term = shard->term,
			.kind = PS_KIND_COMMAND,
			.time_ms = ac_host_wall_ms(shard->host),
			.pid = rt_bytes_str(AC_REMOVAL_LOG_PID),
			.first_seq = 1,
			.timers = rows->at[i]};
		if (ac_shard_append(shard, &record, NULL) == 0) {
			return RT_E_NOMEM;
		}
	}
	return RT_OK;
}

static rt_err run_write_end(struct run *run)
{
	const struct ps_sweep_status status = ps_sweep_status_of(run->plan.store, run->plan.shard);
	if (run->request->dry_run) {
		return RT_OK;
	}
	RT_TRY(run_write_removals(run));
	if (run->first == 0 && status.patched <= status.applied) {
		return RT_OK;
	}
	run->end = run_append(run, PS_KIND_SWEEP_END,
		ps_sweep_end_pack(run->first != 0 ? run->first : run->shard->tail + 1));
	return run->end != 0 ? RT_OK : RT_E_NOMEM;
}

static void run_noted(void *owner, const struct ac_call *call)
{
	struct run *run = owner;
	if (call->out.code != TROUPE__CODE__CODE_OK) {
		run_conclude(
			run, rt_errinfo_set(&run->plan.info, RT_E_IO,
				     "the coordinator cannot store what goes: %.*s",
				     (int)call->out.error.size, rt_bytes_chars(call->out.error)));
		return;
	}
	run->stage = RUN_PLANNING;
	sweeps_wake(run->sweeps, 0);
}

/* Writes the next entry of plan.removals.notes to the meta group's key-value table that the entry
 * names. Returns false if none is left. */
static bool run_note_removal(struct run *run)
{
	const struct ac_removal_note *note =
		ps_pid_table_next(&run->plan.removals.notes, &run->noted);
	Troupe__Consumer__Row row = TROUPE__CONSUMER__ROW__INIT;
	uint8_t time[8];
	if (note == NULL || run->request->dry_run) {
		return false;
	}
	rt_put_le(time, ac_host_wall_ms(run->shard->host), 8);
	row.key = RT_MUST(strndup(rt_bytes_chars(note->key), note->key.size));
	row.value = note->value.size > 0
			    ? (ProtobufCBinaryData){note->value.size, (uint8_t *)note->value.data}
			    : (ProtobufCBinaryData){sizeof(time), time};
	run->stage = RUN_NOTING;
	ac_request_table(&run->sweeps->port, &run->noting, note->table, &row.base, run_noted, run);
	free(row.key);
	return true;
}

static void run_plan_on(struct run *run)
{
	const struct ac_sweeps_options *options = &run->sweeps->options;
	if (!options->is_open(run->shard)) {
		sweeps_wake(run->sweeps, POLL_MS);
		return;
	}
	if (options->host->read_only && !run->request->dry_run) {
		run_conclude(run, rt_errinfo_set(&run->plan.info, RT_E_NOSPACE,
					  "the leader is low on disk space"));
		return;
	}
	const rt_err err = run_write_range(run);
	if (err != RT_OK) {
		run_conclude(run, err);
	} else if (run->result != RT_OK) {
		run_submit_step(run);
	} else if (!run_note_removal(run)) {
		run_conclude(run, run_write_end(run));
	}
}

static void sweeps_run(struct rt_thread *thread, struct rt_timer *timer)
{
	struct ac_sweeps *sweeps = RT_CONTAINER(timer, struct ac_sweeps, timer);
	struct run *run = TAILQ_FIRST(&sweeps->queue);
	(void)thread;
	if (run == NULL || run->reading || run->stage == RUN_REWRITING ||
		run->stage == RUN_CHECKING || run->stage == RUN_NOTING) {
		return;
	}
	if (run->stage == RUN_WAITING && !run_may_begin(run)) {
		run_hurry_indexer(run);
		sweeps_wake(sweeps, POLL_MS);
	} else if (run->stage == RUN_WAITING) {
		run->stage = RUN_READING;
		run_submit_step(run);
	} else if (run->result != RT_OK && run->result != RT_E_AGAIN) {
		run_conclude(run, run->result);
	} else if (run->stage == RUN_PLANNING) {
		run_plan_on(run);
	} else if (run->result == RT_E_AGAIN) {
		run_submit_step(run);
	} else {
		run_surveyed(run);
	}
}

/* ---- calls ---- */

static const char *run_state(const struct run *run)
{
	static const char *const names[] = {
		"waiting", "reading", "rewriting", "checking", "planning", "planning", "done"};
	return run->stage == RUN_ENDED && run->result != RT_OK ? "failed" : names[run->stage];
}

/* `run` may be NULL. The result points into it. */
static Troupe__Sweeps__Shard run_report(struct run *run)
{
	Troupe__Sweeps__Shard report = TROUPE__SWEEPS__SHARD__INIT;
	report.state = (char *)(uintptr_t)(run != NULL ? run_state(run) : "idle");
	if (run != NULL) {
		report.id = run->request->id;
		report.dry_run = run->request->dry_run;
		report.percent = run->percent;
	}
	if (run != NULL && run->stage == RUN_ENDED && run->result != RT_OK) {
		report.error = (char *)(uintptr_t)rt_errinfo_text(&run->plan.info, run->result);
		report.before_failure = &run->plan.counts;
	} else if (run != NULL && run->stage == RUN_ENDED) {
		report.sweep = run->end;
		report.counts = &run->plan.counts;
		report.spared_why = run->plan.spared_why;
		report.warnings = run->plan.warnings;
		report.partial = run->plan.is_partial;
		report.patched = run->plan.patched;
		report.named = (ProtobufCBinaryData){
			ac_sweep_rewrites(run->request) ? sizeof(run->plan.subjects.named) : 0,
			run->plan.subjects.named};
		report.pending_why = run->plan.pending_why;
		report.awaited_why = run->plan.awaited_why;
		if (run->plan.missed_by != NULL && run->plan.counts.events > 0) {
			report.missed_by = run->plan.missed_by;
		}
		report.entities = run->findings;
		report.n_entities = run->finding_count;
		report.metadata = run->plan.kept_keys.data;
		report.copies = run->plan.copies;
		report.n_copies = run->plan.copy_count;
		report.holders = run->plan.sagas.named;
		report.n_holders = run->plan.sagas.named_count;
		if (run->plan.sagas.changed.offset != 0 &&
			ac_feature_is_on(run->plan.registry, AC_FEATURE_RUNS)) {
			report.changed = &run->plan.sagas.changed;
		}
	}
	return report;
}

/* Responds with the report of the sweep `id` if that is kept, and otherwise with the newest. */
static void sweeps_report(
	struct shard_sweeps *own, const struct ac_shard *shard, uint64_t id, struct ac_call *call)
{
	static char planning[] = "planning";
	Troupe__Sweeps__Shard report = run_report(own->run);
	for (uint32_t age = 1; report.id != id && age <= own->report_count && age <= REPORTS_MAX;
		age++) {
		const Troupe__Sweeps__Shard *kept =
			own->reports[(own->report_count - age) % REPORTS_MAX];
		report = kept->id == id ? *kept : report;
	}
	report.shard = shard->index;
	report.committed = shard->committed;
	report.state = report.sweep > shard->committed ? planning : report.state;
	ac_call_reply(call, &report.base);
}

static void sweeps_keep_report(struct shard_sweeps *own)
{
	const Troupe__Sweeps__Shard report = run_report(own->run);
	Troupe__Sweeps__Shard **slot = &own->reports[own->report_count++ % REPORTS_MAX];
	troupe__sweeps__shard__free_unpacked(*slot, NULL);
	*slot = pr_copy(&report.base, NULL);
}

/* Takes ownership of the request. Ignores it if the shard is still sweeping, or has run this id. */
static void sweeps_start(
	struct ac_sweeps *sweeps, struct ac_shard *shard, Troupe__Sweeps__Start *request)
{
	struct run *last = sweeps->shards[shard->index].run;
	if (last != NULL && (last->stage != RUN_ENDED || last->request->id == request->id)) {
		troupe__sweeps__start__free_unpacked(request, NULL);
		return;
	}
	if (last != NULL) {
		sweeps_keep_report(&sweeps->shards[shard->index]);
		run_free(last);
	}
	struct run *run = RT_MUST(malloc(sizeof(*run)));
	*run = (struct run){.job = {.work = run_work, .done = run_worked, .low_priority = true},
		.sweeps = sweeps,
		.shard = shard,
		.request = request,
		.catalog = ac_catalog_need(shard->host->codec.registry, request->catalog),
		.plan = {.store = shard->host->store,
			.registry = shard->host->codec.registry,
			.shard = shard->index,
			.shard_count = sweeps->options.shard_count,
			.shard_of = sweeps->options.shard_of,
			.request = request,
			.committed = shard->tail,
			.first_committed = shard->tail}};
	sweeps->shards[shard->index].run = run;
	TAILQ_INSERT_TAIL(&sweeps->queue, run, queued);
	if (TAILQ_FIRST(&sweeps->queue) == run) {
		sweeps_wake(sweeps, 0);
	}
}

void ac_sweeps_call(struct ac_sweeps *sweeps, struct ac_shard *shard, struct ac_call *call)
{
	const struct pr_call *in = &call->in;
	const bool starts =
		call->operation == AC_OP_SWEEPS_START || call->operation == AC_OP_SWEEPS_REWRITE;
	const bool asks = call->operation == AC_OP_SWEEPS_STATUS;
	Troupe__Sweeps__Start *request =
		starts && !in->json ? pr_validate_unpack_large(
					      &troupe__sweeps__start__descriptor, NULL, in->payload)
				    : NULL;
	call->out.shard = shard->index;
	if (shard->index < sweeps->options.shard_count && call->operation == AC_OP_SWEEPS_DELETED) {
		ac_freed_call(shard, call);
		return;
	}
	/* Only the daily sweep covers the meta group, and only the node itself may request that. */
	if ((shard->index >= sweeps->options.shard_count &&
		    !rt_bytes_is(in->by, AC_RETENTION_BY)) ||
		in->json || (request == NULL && !asks)) {
		troupe__sweeps__start__free_unpacked(request, NULL);
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			AC_SWEEPS_TYPE ": the id must be " AC_SWEEPS_ALL);
	} else {
		if (request != NULL) {
			sweeps_start(sweeps, shard, request);
		}
		sweeps_report(
			&sweeps->shards[shard->index], shard, asks ? ac_status_id(call) : 0, call);
	}
	ac_answer(shard->host, call);
}

void ac_sweeps_leave(struct ac_sweeps *sweeps, const struct ac_shard *shard)
{
	struct run *run = sweeps->shards[shard->index].run;
	if (run == NULL) {
		return;
	}
	for (uint32_t i = 0; i < REPORTS_MAX; i++) {
		troupe__sweeps__shard__free_unpacked(sweeps->shards[shard->index].reports[i], NULL);
	}
	sweeps->shards[shard->index] = (struct shard_sweeps){0};
	if (run->stage != RUN_ENDED) {
		const bool was_first = TAILQ_FIRST(&sweeps->queue) == run;
		TAILQ_REMOVE(&sweeps->queue, run, queued);
		if (was_first) {
			sweeps_wake(sweeps, 0);
		}
	}
	ac_rewrites_free(run->rewrites);
	ac_retention_free(run->retention);
	ac_request_cancel(&run->noting);
	run->sweeps = NULL;
	if (!run->reading) {
		run_free(run);
	}
}

uint64_t ac_sweeps_missed(const struct ac_sweeps *sweeps)
{
	uint64_t missed = 0;
	for (uint32_t i = 0; i <= sweeps->options.shard_count; i++) {
		missed += sweeps->shards[i].missed[0] + sweeps->shards[i].missed[1];
	}
	return missed;
}

struct ac_sweeps *ac_sweeps_new(const struct ac_sweeps_options *options)
{
	struct ac_sweeps *sweeps = RT_MUST(calloc(
		1, sizeof(*sweeps) + (options->shard_count + 1) * sizeof(struct shard_sweeps)));
	sweeps->options = *options;
	sweeps->port = (struct ac_request_port){
		options->host->thread, options->submit, options->arg, CALL_MS, false};
	rt_timer_init(&sweeps->timer, sweeps_run);
	TAILQ_INIT(&sweeps->queue);
	return sweeps;
}

void ac_sweeps_free(struct ac_sweeps *sweeps)
{
	RT_ASSERT(sweeps == NULL || TAILQ_EMPTY(&sweeps->queue));
	free(sweeps);
}
