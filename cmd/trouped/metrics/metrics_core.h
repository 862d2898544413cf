/*
 * metrics_core.h - what the sources of the metrics (metrics.h) share.
 *
 *   metrics.c    their thread: reads the node, and answers those who wait
 *   counters.c      what the doors count (counters.h)
 *   families.c   which number of a node's STATUS is which metric
 *   process_usage.c      what the process takes of its machine
 *   exposition.c the two formats of text
 *   history_charts.c     the last hour
 */
#ifndef CMD_TROUPED_METRICS_METRICS_CORE_H
#define CMD_TROUPED_METRICS_METRICS_CORE_H

#include <dirent.h>
#include <jansson.h>

#include "cmd/trouped/metrics/metrics.h"
#include "runtime/base/latency.h"

/* ---- exposition.c ---- */
enum td_metric_type {
	TD_COUNTER, /* its name ends with _total */
	TD_GAUGE,
	TD_HISTOGRAM,
	TD_INFO /* its name ends with _info */
};
struct td_exposition {
	struct pr_buffer text;
	bool open;               /* OpenMetrics 1.0; else the text 0.0.4 of Prometheus */
	const char *name;        /* of the family that is being written */
	struct pr_buffer labels; /* of the next samples */
};
/* name: as its samples have it. help: without backslashes, quotes and line ends. */
void td_exposition_family(
	struct td_exposition *out, enum td_metric_type type, const char *name, const char *help);
/* For the next value or histogram. */
void td_exposition_label(struct td_exposition *out, const char *name, const char *value);
void td_exposition_value(struct td_exposition *out, double value);
void td_exposition_histogram(struct td_exposition *out, const struct rt_latency_snapshot *times);
/* Leaves the text with the caller. */
void td_exposition_end(struct td_exposition *out);

/* ---- counters.c ---- */
struct td_totals {
	struct rt_latency_snapshot commands;
	uint64_t queries; /* to entities and to views */
	uint64_t failures;
};
/* Adds to what `totals` has. */
void td_counters_total(const struct td_counters *counters, struct td_totals *totals);
void td_counters_expose(
	const struct td_counters *const *all_counters, size_t count, struct td_exposition *out);

/* ---- process_usage.c; NAN: not known ---- */
struct td_usage {
	double cpu_s, resident_bytes, virtual_bytes, threads, descriptors, descriptors_max;
};
/* Kept open, since they are needed most when no descriptor is left. */
struct td_usage_files {
	int stat;
	DIR *descriptors;
};
void td_usage_open(struct td_usage_files *files);
void td_usage_close(struct td_usage_files *files);
struct td_usage td_usage_read(struct td_usage_files *files);

/* ---- families.c ---- */
/* All that is known at one moment. */
struct td_metrics_sample {
	uint64_t at_ms, wall_ms, started_ms; /* the last by the wall clock too */
	json_t *status;
	struct td_usage usage;
	struct td_server_stats server_stats;
};
void td_families_expose(const struct td_metrics_sample *sample, struct td_exposition *out);
/* The greatest value of the metric with this name; NAN: it has none. */
double td_families_max(const struct td_metrics_sample *sample, const char *name);
struct rt_latency_snapshot td_families_syncs(const struct td_metrics_sample *sample);

/* ---- history_charts.c ---- */
#define TD_CHART_STEP_MS 10000u
#define TD_CHART_STEPS   360u
#define TD_CHARTS        14u

struct td_charts {
	uint64_t steps;         /* that have ended */
	uint64_t due_ms;        /* the running one ends then */
	struct td_charts_base { /* as it was when that began */
		uint64_t at_ms;
		struct td_totals totals;
		struct rt_latency_snapshot syncs;
		double cpu_s;
	} base;
	double values[TD_CHART_STEPS][TD_CHARTS]; /* by step, round and round; NAN: none */
};
void td_charts_init(struct td_charts *charts, uint64_t now_ms);
/* Ends the running step if it is due. Steps that were slept through have no values. */
void td_charts_take(struct td_charts *charts, const struct td_metrics_sample *sample,
	const struct td_totals *totals);
/* As /v1/history has it. The last values are of the step that still runs. */
void td_charts_print(const struct td_charts *charts, const struct td_metrics_sample *sample,
	const struct td_totals *totals, struct pr_buffer *out);

#endif
