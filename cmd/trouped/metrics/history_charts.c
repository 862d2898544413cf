/* history_charts.c - keeps the last hour of metrics in steps of ten seconds: rates and latencies
 * over each step, and gauges at the step's end. */
#include <inttypes.h>
#include <math.h>

#include "cmd/trouped/metrics/metrics_core.h"

#define YOUNG_MS 1000u /* a chart interval that began less than this ago has too little data */

enum chart {
	COMMANDS,
	QUERIES,
	ERRORS,
	LATENCY_P50,
	LATENCY_P99,
	SYNC,
	REPLICA_LAG,
	VIEW_LAG,
	PROCESS_LAG,
	MEMORY,
	DISK,
	DISK_FREE,
	CONNECTIONS,
	CPU,
	CHARTS
};
_Static_assert(CHARTS == TD_CHARTS, "a value for each chart");

static const struct {
	const char *name, *title, *unit;
} abouts[CHARTS] = {
	[COMMANDS] = {"commands", "Commands", "/s"},
	[QUERIES] = {"queries", "Queries", "/s"},
	[ERRORS] = {"errors", "Failed calls", "/s"},
	[LATENCY_P50] = {"latencyP50", "Command latency, median", "ms"},
	[LATENCY_P99] = {"latencyP99", "Command latency, p99", "ms"},
	[SYNC] = {"sync", "Sync latency, mean", "ms"},
	[REPLICA_LAG] = {"replicaLag", "Lag of replicas", "records"},
	[VIEW_LAG] = {"viewLag", "Lag of views", "records"},
	[PROCESS_LAG] = {"processLag", "Lag of process managers", "ms"},
	[MEMORY] = {"memory", "Memory", "bytes"},
	[DISK] = {"disk", "Size of the store", "bytes"},
	[DISK_FREE] = {"diskFree", "Free disk space", "bytes"},
	[CONNECTIONS] = {"connections", "Connections", ""},
	[CPU] = {"cpu", "CPU, of one core", "%"},
};

/* Returns the quantile `share` of the latencies recorded since `before`, or NAN if there are none.
 * Interpolates linearly within a bucket, like Prometheus's histogram_quantile. */
static double charts_quantile_ms(const struct rt_latency_snapshot *now,
	const struct rt_latency_snapshot *before, double share)
{
	double rank = share * (double)(now->count - before->count);
	for (uint32_t i = 0; i < RT_LATENCY_BUCKETS; i++) {
		double count = (double)(now->steps[i] - before->steps[i]);
		if (count > 0 && rank <= count) {
			double from = i == 0 ? 0 : (double)rt_latency_bucket_max_ns(i - 1);
			double to = i + 1 == RT_LATENCY_BUCKETS
					    ? from
					    : (double)rt_latency_bucket_max_ns(i);
			return (from + (to - from) * rank / count) / 1e6;
		}
		rank -= count;
	}
	return (double)NAN;
}

static struct td_charts_base charts_base_of(
	const struct td_metrics_sample *sample, const struct td_totals *totals)
{
	return (struct td_charts_base){
		sample->at_ms, *totals, td_families_syncs(sample), sample->usage.cpu_s};
}

static void charts_measure(const struct td_charts_base *before, const struct td_charts_base *now,
	const struct td_metrics_sample *sample, double out[CHARTS])
{
	const struct td_totals *had = &before->totals, *has = &now->totals;
	double seconds = fmax((double)(now->at_ms - before->at_ms), YOUNG_MS) / 1000;
	out[COMMANDS] = (double)(has->commands.count - had->commands.count) / seconds;
	out[QUERIES] = (double)(has->queries - had->queries) / seconds;
	out[ERRORS] = (double)(has->failures - had->failures) / seconds;
	out[LATENCY_P50] = charts_quantile_ms(&has->commands, &had->commands, 0.5);
	out[LATENCY_P99] = charts_quantile_ms(&has->commands, &had->commands, 0.99);
	out[SYNC] = now->syncs.count <= before->syncs.count
			    ? (double)NAN
			    : (double)(now->syncs.sum_ns - before->syncs.sum_ns) / 1e6 /
				      (double)(now->syncs.count - before->syncs.count);
	out[REPLICA_LAG] = td_families_max(sample, "troupe_replica_lag_records");
	out[VIEW_LAG] = td_families_max(sample, "troupe_projection_lag_records");
	out[PROCESS_LAG] = td_families_max(sample, "troupe_process_manager_lag_seconds") * 1000;
	out[MEMORY] = sample->usage.resident_bytes;
	out[DISK] = td_families_max(sample, "troupe_disk_used_bytes");
	out[DISK_FREE] = td_families_max(sample, "troupe_disk_free_bytes");
	out[CONNECTIONS] = (double)(sample->server_stats.rpc.connections +
				    sample->server_stats.http.connections);
	out[CPU] = (now->cpu_s - before->cpu_s) * 100 / seconds;
}

void td_charts_init(struct td_charts *charts, uint64_t now_ms)
{
	charts->steps = 0;
	charts->due_ms = now_ms + TD_CHART_STEP_MS;
	charts->base = (struct td_charts_base){.at_ms = now_ms};
}

void td_charts_take(struct td_charts *charts, const struct td_metrics_sample *sample,
	const struct td_totals *totals)
{
	if (sample->at_ms < charts->due_ms) {
		return;
	}
	uint64_t missed = (sample->at_ms - charts->due_ms) / TD_CHART_STEP_MS;
	for (uint64_t i = 0; i < missed && i < TD_CHART_STEPS; i++) {
		for (uint32_t chart = 0; chart < CHARTS; chart++) {
			charts->values[(charts->steps + i) % TD_CHART_STEPS][chart] = (double)NAN;
		}
	}
	const struct td_charts_base now = charts_base_of(sample, totals);
	charts->steps += missed;
	charts_measure(
		&charts->base, &now, sample, charts->values[charts->steps++ % TD_CHART_STEPS]);
	charts->base = now;
	charts->due_ms += (missed + 1) * TD_CHART_STEP_MS;
}

static void charts_print_value(double value, bool first, struct pr_buffer *out)
{
	pr_buffer_str(out, first ? "" : ",");
	if (isnan(value)) {
		pr_buffer_str(out, "null");
	} else {
		pr_buffer_printf(out, "%.15g", round(value * 1000) / 1000);
	}
}

void td_charts_print(const struct td_charts *charts, const struct td_metrics_sample *sample,
	const struct td_totals *totals, struct pr_buffer *out)
{
	const struct td_charts_base now = charts_base_of(sample, totals);
	bool runs = charts->steps == 0 || now.at_ms - charts->base.at_ms >= YOUNG_MS;
	uint64_t end = charts->steps + runs,
		 first = end > TD_CHART_STEPS ? end - TD_CHART_STEPS : 0;
	double running[CHARTS];
	charts_measure(&charts->base, &now, sample, running);
	pr_buffer_printf(out, "{\"stepMs\":%u,\"endMs\":%" PRIu64 ",\"series\":[", TD_CHART_STEP_MS,
		sample->wall_ms + charts->due_ms - now.at_ms - (runs ? 0 : TD_CHART_STEP_MS));
	for (uint32_t chart = 0; chart < CHARTS; chart++) {
		pr_buffer_printf(out,
			"%s{\"name\":\"%s\",\"title\":\"%s\",\"unit\":\"%s\",\"values\":[",
			chart == 0 ? "" : ",", abouts[chart].name, abouts[chart].title,
			abouts[chart].unit);
		for (uint64_t step = first; step < end; step++) {
			const double *values = step == charts->steps
						       ? running
						       : charts->values[step % TD_CHART_STEPS];
			charts_print_value(values[chart], step == first, out);
		}
		pr_buffer_str(out, "]}");
	}
	pr_buffer_str(out, "]}");
}
