/* metrics.c - the thread that samples the node's status and responds to requests for metrics. */
#include "cmd/trouped/metrics/metrics.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/trouped/alerts/status_probe.h"
#include "cmd/trouped/consumers/consumers.h"
#include "cmd/trouped/metrics/metrics_core.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/background.h"
#include "runtime/base/clock.h"

struct td_metrics {
	struct td_metrics_options options;
	struct rt_background thread;
	struct ac_calls waiting[TD_METRICS_FORMS]; /* guarded by thread.lock */

	/* Only the metrics thread uses these fields. */
	struct td_status_probe probe;
	uint64_t started_ms;
	/* the fields "threads" and "nodes" of the last complete status, used if shard threads
	 * respond late */
	json_t *last;
	struct td_usage_files files;
	struct td_charts charts;
};

/* ---- reading the node ---- */

/* Returns the part of the status that needs no shard thread. While the node opens its store, calls
 * have to wait, so the status says only that the node is not serving. */
static json_t *metrics_partial_status(struct sh_node *node)
{
	struct pr_buffer text = {0};
	char why[1];
	if (sh_node_unavailable(node, why, sizeof(why))) {
		return json_pack("{s:b}", PR_FIELD(serving), false);
	}
	sh_node_status_brief(node, &text);
	return cmd_json_take(&text);
}

/* Returns the node's status. If the shard threads did not respond in time, the status has their
 * last known values. */
static json_t *metrics_status(struct td_metrics *metrics)
{
	json_t *status = NULL;
	struct ac_call *call = td_status_probe_begin(&metrics->probe);
	if (call != NULL) {
		metrics->options.status(metrics->options.arg, call);
		status = td_status_probe_wait(&metrics->probe);
	}
	if (status == NULL && metrics->options.node != NULL) {
		status = metrics_partial_status(metrics->options.node);
	}
	json_t *threads = json_object_get(status, PR_FIELD(threads));
	if (threads != NULL) {
		json_decref(metrics->last);
		metrics->last = json_pack("{s:O,s:O*}", PR_FIELD(threads), threads, PR_FIELD(nodes),
			json_object_get(status, PR_FIELD(nodes)));
		(void)json_object_set_new(status, PR_FIELD(late), json_false());
		/* Subtracts this status call from the calls in flight. */
		json_t *calls = json_object_get(status, PR_FIELD(callsUnderWay));
		(void)json_integer_set(calls, json_integer_value(calls) - 1);
	} else if (json_object_get(status, PR_FIELD(store)) != NULL) {
		(void)json_object_update_missing(status, metrics->last);
		(void)json_object_set_new(status, PR_FIELD(late), json_true());
	}
	return status;
}

/* Takes ownership of `status`, and returns it with the alerts added. */
static json_t *metrics_add_alerts(struct td_alerts *alerts, json_t *status)
{
	char *text = RT_MUST(json_dumps(status, JSON_COMPACT));
	struct pr_buffer told = {0};
	td_alerts_add_to_status(alerts, rt_bytes_str(text), &told);
	json_t *with = cmd_json_take(&told);
	free(text);
	json_decref(with != NULL ? status : NULL);
	return with != NULL ? with : status;
}

/* Splits the status's consumers into the lists that status_to_metrics.c reads. Every node knows the
 * process managers that run in workers. But only the node that feeds events to a process manager
 * exports its counters, so that a sum over all nodes counts them once. */
static void metrics_add_consumers(json_t *status)
{
	json_t *known = RT_MUST(json_array()), *processes = RT_MUST(json_array());
	json_t *of_workers = RT_MUST(json_array()), *fed = RT_MUST(json_array()), *one;
	json_t *outlets = RT_MUST(json_array());
	const json_t *node = json_object_get(status, PR_FIELD(node));
	size_t i;
	json_array_foreach(json_object_get(status, PR_FIELD(consumers)), i, one)
	{
		const json_t *fed_by = json_object_get(one, PR_FIELD(fedBy));
		if (cmd_text_is(one, PR_FIELD(state), "unknown")) {
			continue;
		}
		(void)json_array_append(
			cmd_text_is(one, PR_FIELD(kind), "outlet") ? outlets : known, one);
		if (!cmd_text_is(one, PR_FIELD(kind), "process")) {
			continue;
		}
		(void)json_array_append(processes, one);
		if (fed_by != NULL) {
			(void)json_array_append(of_workers, one);
		}
		if (fed_by != NULL && node != NULL &&
			(json_integer_value(fed_by) == 0 || json_equal(fed_by, node))) {
			(void)json_array_append(fed, one);
		}
	}
	(void)json_object_set_new(status, PR_FIELD(allProcesses), processes);
	(void)json_object_set_new(status, PR_FIELD(workerProcesses), of_workers);
	(void)json_object_set_new(status, PR_FIELD(fedProcesses), fed);
	(void)json_object_set_new(status, PR_FIELD(outlets), outlets);
	(void)json_object_set_new(
		status, PR_FIELD(workerProjections), td_consumers_projections(known, NULL));
	json_decref(known);
}

static struct td_metrics_sample metrics_read(struct td_metrics *metrics)
{
	const struct td_metrics_options *options = &metrics->options;
	struct td_metrics_sample sample = {
		.status = metrics_status(metrics), .started_ms = metrics->started_ms};
	struct pr_buffer views = {0};
	sample.status = sample.status != NULL ? sample.status : RT_MUST(json_object());
	options->views(options->arg, &views);
	(void)json_object_set_new(sample.status, PR_FIELD(projections), cmd_json_take(&views));
	sample.status = metrics_add_alerts(options->alerts, sample.status);
	metrics_add_consumers(sample.status);
	options->server_stats(options->arg, &sample.server_stats);
	sample.usage = td_usage_read(&metrics->files);
	sample.at_ms = rt_clock_now_ms();
	sample.wall_ms = rt_clock_wall_ms();
	return sample;
}

/* ---- responses ---- */
static void metrics_answer(struct ac_calls *calls, struct pr_buffer *text)
{
	for (struct ac_call *call; (call = ac_calls_take(calls)) != NULL;) {
		if (text->failed) {
			ac_call_fail(call, TROUPE__CODE__CODE_INTERNAL,
				"the metrics exceed 16 MiB, or the node is out of memory");
		} else {
			ac_call_payload(call, rt_bytes_of(text->data, text->size));
		}
		call->done(call);
	}
	pr_buffer_clear(text);
}

/* Takes one sample, and responds with it to all waiting requests. */
static void metrics_serve(struct td_metrics *metrics, struct ac_calls calls[TD_METRICS_FORMS])
{
	const struct td_counters *const *all_counters = metrics->options.all_counters;
	size_t count = all_counters[1] != NULL ? 2 : 1;
	struct td_metrics_sample sample = metrics_read(metrics);
	struct td_totals totals = {0};
	for (size_t i = 0; i < count; i++) {
		td_counters_total(all_counters[i], &totals);
	}
	td_charts_take(&metrics->charts, &sample, &totals);
	for (enum td_metrics_form form = 0; form < TD_METRICS_FORMS; form++) {
		struct td_exposition out = {.open = form == TD_METRICS_OPEN};
		if (calls[form].count > 0 && form == TD_METRICS_HOUR) {
			td_charts_print(&metrics->charts, &sample, &totals, &out.text);
		} else if (calls[form].count > 0) {
			td_families_expose(&sample, &out);
			td_counters_expose(all_counters, count, &out);
			td_exposition_end(&out);
		}
		metrics_answer(&calls[form], &out.text);
	}
	json_decref(sample.status);
}

static bool metrics_are_wanted(const struct td_metrics *metrics)
{
	bool wanted = false;
	for (enum td_metrics_form form = 0; form < TD_METRICS_FORMS; form++) {
		wanted |= metrics->waiting[form].count > 0;
	}
	return wanted;
}

static void metrics_run(void *arg)
{
	struct td_metrics *metrics = arg;
	pthread_setname_np(pthread_self(), "metrics");
	uv_mutex_lock(&metrics->thread.lock);
	while (!metrics->thread.stopping || metrics_are_wanted(metrics)) {
		uint64_t now_ms = rt_clock_now_ms();
		if (!metrics_are_wanted(metrics) && now_ms < metrics->charts.due_ms) {
			(void)uv_cond_timedwait(&metrics->thread.wake, &metrics->thread.lock,
				(metrics->charts.due_ms - now_ms) * RT_NS_PER_MS);
			continue;
		}
		struct ac_calls calls[TD_METRICS_FORMS];
		memcpy(calls, metrics->waiting, sizeof(calls));
		memset(metrics->waiting, 0, sizeof(calls));
		uv_mutex_unlock(&metrics->thread.lock);
		metrics_serve(metrics, calls);
		uv_mutex_lock(&metrics->thread.lock);
	}
	uv_mutex_unlock(&metrics->thread.lock);
}

void td_metrics_ask(struct td_metrics *metrics, enum td_metrics_form form, struct ac_call *call)
{
	uv_mutex_lock(&metrics->thread.lock);
	bool ending = metrics->thread.stopping;
	if (!ending) {
		ac_calls_add(&metrics->waiting[form], call);
		uv_cond_signal(&metrics->thread.wake);
	}
	uv_mutex_unlock(&metrics->thread.lock);
	if (ending) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "the node is shutting down");
		call->done(call);
	}
}

/* ---- life cycle ---- */
rt_err td_metrics_open(
	const struct td_metrics_options *options, struct td_metrics **out, struct rt_errinfo *info)
{
	struct td_metrics *metrics = RT_MUST(calloc(1, sizeof(*metrics)));
	metrics->options = *options;
	metrics->started_ms = rt_clock_wall_ms();
	rt_background_init(&metrics->thread);
	td_status_probe_init(&metrics->probe);
	td_usage_open(&metrics->files);
	td_charts_init(&metrics->charts, rt_clock_now_ms());
	if (!rt_background_start(&metrics->thread, metrics_run, metrics)) {
		td_metrics_free(metrics);
		return rt_errinfo_set(info, RT_E_NOMEM, "cannot start the metrics thread");
	}
	*out = metrics;
	return RT_OK;
}

void td_metrics_stop(struct td_metrics *metrics)
{
	if (metrics != NULL) {
		rt_background_stop(&metrics->thread);
	}
}

void td_metrics_free(struct td_metrics *metrics)
{
	if (metrics == NULL) {
		return;
	}
	td_metrics_stop(metrics);
	td_status_probe_done(&metrics->probe);
	json_decref(metrics->last);
	td_usage_close(&metrics->files);
	rt_background_done(&metrics->thread);
	free(metrics);
}
