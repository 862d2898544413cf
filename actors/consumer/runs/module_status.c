/* module_status.c - prints the status and alerts of the modules' process managers, in the same form
 * as for the built-in ones (actors/consumer/process/runner.h). */
#include <inttypes.h>
#include <stdio.h>

#include "actors/catalog/features.h"
#include "actors/consumer/process/gate.h"
#include "actors/consumer/runs/runs_core.h"
#include "proto/status_fields.h"

/* How long a module may wait for the feature `runs` before an alert is raised. Every start on an
 * old store waits a moment. */
#define GATE_GRACE_MS 3000u

#define RETRIES_SHOWN 3u

struct totals {
	uint32_t shards;
	uint64_t under_way, oldest_ms;
	char retrying[600], halted[600];
	struct pr_buffer halted_at;
};

/* Returns the first halted run whose replay differs from its stored operations or, if `differs` is
 * false, the first that has halted for another reason. Returns NULL if there is none. */
static const struct ac_run *module_halted_run(const struct ac_partition *partition, bool differs)
{
	const struct ac_run *run, *first = NULL;
	TAILQ_FOREACH (run, &partition->runs, in_partition) {
		if (run->head.failures > 0 && !ac_run_has_ended(run) &&
			!run->head.differs == !differs &&
			(first == NULL || ac_run_place(run) < ac_run_place(first))) {
			first = run;
		}
	}
	return first;
}

static void totals_add_run(struct totals *totals, const struct ac_run *run)
{
	totals->under_way += run->stored != AC_RUN_QUEUE_QUEUED;
	if (run->head.time_ms < totals->oldest_ms) {
		totals->oldest_ms = run->head.time_ms;
	}
	for (uint32_t i = 0; totals->retrying[0] == '\0' && i < run->op_count; i++) {
		const struct ac_op *op = run->ops[i];
		if (ac_op_is_pending(op) && op->failures >= RETRIES_SHOWN) {
			snprintf(totals->retrying, sizeof(totals->retrying),
				"%s for %s/%.*s, ordered by %" PRIu32 ":%" PRIu64 ": %s",
				op->row.name, op->row.type, RT_BYTES_ARG(ac_bytes(op->row.id)),
				run->partition->shard->index, run->offset, op->note);
		}
	}
}

/* Reports a run whose replay differs from its stored operations as retrying, not as halted. A halt
 * fails the node's readiness check, and one deploy may cause such differences on all nodes at
 * once. */
static void totals_add_partition(struct totals *totals, const struct ac_partition *partition)
{
	const struct ac_run *halted = module_halted_run(partition, false);
	const struct ac_run *run = module_halted_run(partition, true);
	if (run != NULL) {
		snprintf(totals->retrying, sizeof(totals->retrying), "%.599s", run->head.error);
	}
	if (partition->copy_of.name[0] != '\0') {
		ac_renames_explain(partition, totals->retrying, sizeof(totals->retrying));
	}
	totals->shards++;
	totals->under_way += partition->checkpoint.queued;
	TAILQ_FOREACH (run, &partition->runs, in_partition) {
		if (!ac_run_has_ended(run)) {
			totals_add_run(totals, run);
		}
	}
	if (halted == NULL) {
		return;
	}
	if (totals->halted[0] == '\0') {
		snprintf(totals->halted, sizeof(totals->halted), "shard %" PRIu32 ": %.500s",
			partition->shard->index, halted->head.error);
	}
	pr_buffer_printf(&totals->halted_at, "%s\"%" PRIu32 ":%" PRIu64 "\"",
		totals->halted_at.size == 0 ? "" : ",", partition->shard->index, halted->offset);
}

static bool modules_wait(const struct ac_runs *runs)
{
	return !TAILQ_EMPTY(&runs->led) &&
	       !ac_feature_is_on(runs->options.registry, AC_FEATURE_RUNS);
}

static void module_print(
	const struct ac_runs *runs, const struct ac_module *module, struct pr_buffer *out)
{
	const struct ac_manager *manager = module->manager;
	const uint64_t time_ms = runs->host != NULL ? ac_runs_time(runs)->wall_ms : 0;
	struct totals totals = {.oldest_ms = time_ms};
	const struct ac_run_shard *shard;
	for (shard = TAILQ_FIRST(&runs->led); manager != NULL && shard != NULL;
		shard = TAILQ_NEXT(shard, in_led)) {
		totals_add_partition(&totals, manager->partitions[shard->index]);
	}
	pr_buffer_str(out, "{");
	pr_json_text(out, PR_FIELD(name), module->jobs.process->name);
	pr_json_uint(out, PR_FIELD(shards), totals.shards);
	pr_json_uint(out, PR_FIELD(events), manager != NULL ? manager->done : 0);
	pr_json_uint(out, PR_FIELD(orders), manager != NULL ? manager->commands : 0);
	pr_json_uint(out, PR_FIELD(refused), module->refused);
	pr_json_uint(out, PR_FIELD(underWay), totals.under_way);
	pr_json_uint(out, PR_FIELD(behindMs), time_ms - totals.oldest_ms);
	pr_json_text(
		out, PR_FIELD(triesAgain), modules_wait(runs) ? AC_GATE_WAITS : totals.retrying);
	pr_json_text(out, PR_FIELD(halted), totals.halted);
	pr_json_raw(out, PR_FIELD(haltedAt), "[");
	pr_buffer_add(out, totals.halted_at.data, totals.halted_at.size);
	pr_buffer_str(out, "]");
	pr_json_raw(out, PR_FIELD(hasRuns), "true");
	pr_buffer_str(out, "}");
	pr_buffer_clear(&totals.halted_at);
}

void ac_runs_add_modules(const struct ac_runs *runs, bool first, struct pr_buffer *out)
{
	for (uint32_t i = 0; i < runs->module_count; i++) {
		pr_buffer_str(out, first && i == 0 ? "" : ",");
		module_print(runs, &runs->modules[i], out);
	}
}

/* Appends the alert for a halted run, with advice on how to fix it. The advice is left out if the
 * run's replay did not match its stored operations, or if a recovery has suspended the run, because
 * the run's error text then includes advice already. */
static void module_add_alert(const struct ac_run *run, struct pr_buffer *out)
{
	const char *name = run->partition->manager->name;
	const uint32_t shard = run->partition->shard->index;
	struct pr_buffer text = {0};
	pr_buffer_printf(&text, "The process manager %s has stopped in shard %" PRIu32 ": %s", name,
		shard, run->head.error);
	if (!run->head.differs && !run->head.held) {
		pr_buffer_printf(&text,
			". Restart the node with fixed code, or skip that event: troupe process "
			"skip %s %" PRIu32 ":%" PRIu64,
			name, shard, run->offset);
	}
	pr_buffer_json_string(out, rt_bytes_of(text.data, text.size));
	pr_buffer_clear(&text);
}

/* Adds at most one alert, which says that a C module's process manager gets no events because it
 * looks like a renamed one. Returns the new value of `first`, which is true while the JSON array is
 * empty. */
static bool module_add_start_alert(
	const struct ac_manager *manager, bool first, struct pr_buffer *out)
{
	const struct ac_run_shard *shard;
	char text[600];
	TAILQ_FOREACH (shard, &manager->runs->led, in_led) {
		if (manager->partitions[shard->index]->copy_of.name[0] != '\0') {
			ac_renames_explain(manager->partitions[shard->index], text, sizeof(text));
			pr_buffer_str(out, first ? "" : ",");
			pr_buffer_json_string(out, rt_bytes_str(text));
			return false;
		}
	}
	return first;
}

bool ac_runs_add_alerts(const struct ac_runs *runs, bool first, struct pr_buffer *out)
{
	const struct ac_run_shard *shard;
	for (uint32_t i = 0; i < runs->module_count; i++) {
		const struct ac_manager *manager = runs->modules[i].manager;
		if (modules_wait(runs) &&
			ac_runs_now_ms(runs) >= TAILQ_FIRST(&runs->led)->led_ms + GATE_GRACE_MS) {
			pr_buffer_printf(out, "%s\"The process manager %s " AC_GATE_WAITS "\"",
				first ? "" : ",", runs->modules[i].jobs.process->name);
			first = false;
		}
		first = manager != NULL ? module_add_start_alert(manager, first, out) : first;
		for (shard = TAILQ_FIRST(&runs->led); manager != NULL && shard != NULL;
			shard = TAILQ_NEXT(shard, in_led)) {
			const struct ac_partition *partition = manager->partitions[shard->index];
			const struct ac_run *run = module_halted_run(partition, false);
			run = run != NULL ? run : module_halted_run(partition, true);
			if (run != NULL) {
				pr_buffer_str(out, first ? "" : ",");
				module_add_alert(run, out);
				first = false;
			}
		}
	}
	return first;
}
