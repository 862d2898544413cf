/*
 * metrics_core.h - the private declarations of the metrics module (metrics.h).
 *
 *   metrics.c            the thread that samples the node and responds to requests
 *   counters.c           the servers' request counters (counters.h)
 *   status_to_metrics.c  maps fields of the node's status to metrics
 *   process_usage.c      the process's CPU time, memory and file descriptors
 *   prometheus_format.c  writes the OpenMetrics and Prometheus text formats
 *   history_charts.c     keeps the last hour for the charts of the web UI
 */
#ifndef CMD_TROUPED_METRICS_METRICS_CORE_H
#define CMD_TROUPED_METRICS_METRICS_CORE_H

#include <dirent.h>
#include <jansson.h>

#include "cmd/trouped/metrics/metrics.h"
#include "runtime/base/latency.h"

/* ---- prometheus_format.c ---- */
enum td_metric_type {
	TD_COUNTER, /* a counter's name ends with _total */
	TD_GAUGE,
	TD_HISTOGRAM,
	TD_INFO /* an info metric's name ends with _info */
};
struct td_exposition {
	struct pr_buffer text;
	bool open;               /* write OpenMetrics 1.0, not Prometheus text 0.0.4 */
	const char *name;        /* the name of the metric family that is being written */
	struct pr_buffer labels; /* the labels for the next sample */
};
/* Begins a metric family. `name` is the name of its samples, including a suffix such as _total.
 * `help` must not contain backslashes, quotes or newlines. */
void td_exposition_family(
	struct td_exposition *out, enum td_metric_type type, const char *name, const char *help);
/* Adds a label to the next value or histogram. */
void td_exposition_label(struct td_exposition *out, const char *name, const char *value);
void td_exposition_value(struct td_exposition *out, double value);
void td_exposition_histogram(struct td_exposition *out, const struct rt_latency_snapshot *times);
/* Finishes the output. The caller then owns out->text. */
void td_exposition_end(struct td_exposition *out);

/* ---- counters.c ---- */
struct td_totals {
	struct rt_latency_snapshot commands;
	uint64_t queries; /* queries to entities and to views */
	uint64_t failures;
};
/* Adds the sums of these counters to *totals. */
void td_counters_total(const struct td_counters *counters, struct td_totals *totals);
void td_counters_expose(
	const struct td_counters *const *all_counters, size_t count, struct td_exposition *out);

/* ---- process_usage.c; a value is NAN if it is unknown ---- */
struct td_usage {
	double cpu_s, resident_bytes, virtual_bytes, threads, descriptors, descriptors_max;
};
/* Files in /proc. They stay open because they are needed most when no descriptor is left. */
struct td_usage_files {
	int stat;
	DIR *descriptors;
};
void td_usage_open(struct td_usage_files *files);
void td_usage_close(struct td_usage_files *files);
struct td_usage td_usage_read(struct td_usage_files *files);

/* ---- status_to_metrics.c ---- */
/* Everything that is known about the node at one moment. */
struct td_metrics_sample {
	/* at_ms is monotonic time; the other two are Unix time. */
	uint64_t at_ms, wall_ms, started_ms;
	json_t *status;
	struct td_usage usage;
	struct td_server_stats server_stats;
};
void td_families_expose(const struct td_metrics_sample *sample, struct td_exposition *out);
/* Returns the greatest value of the named metric over all of its labels, or NAN if it has no
 * value. */
double td_families_max(const struct td_metrics_sample *sample, const char *name);
struct rt_latency_snapshot td_families_syncs(const struct td_metrics_sample *sample);

/* ---- history_charts.c ---- */
#define TD_CHART_STEP_MS 10000u
#define TD_CHART_STEPS   360u
#define TD_CHARTS        14u

struct td_charts {
	uint64_t steps;         /* the number of completed intervals of TD_CHART_STEP_MS */
	uint64_t due_ms;        /* when the charts' current sampling interval (step) ends */
	struct td_charts_base { /* the totals at the start of the current step */
		uint64_t at_ms;
		struct td_totals totals;
		struct rt_latency_snapshot syncs;
		double cpu_s;
	} base;
	/* a ring buffer with a row for each sampling interval; NAN means no value */
	double values[TD_CHART_STEPS][TD_CHARTS];
};
void td_charts_init(struct td_charts *charts, uint64_t now_ms);
/* Completes the current step if it is due. Steps during which the process was suspended get no
 * values. */
void td_charts_take(struct td_charts *charts, const struct td_metrics_sample *sample,
	const struct td_totals *totals);
/* Appends the JSON of /v1/history: the console's charts, with one value for each interval of
 * TD_CHART_STEP_MS. The last values are for the current, unfinished interval. */
void td_charts_print(const struct td_charts *charts, const struct td_metrics_sample *sample,
	const struct td_totals *totals, struct pr_buffer *out);

#endif
