/* prometheus_format.c - writes metrics as OpenMetrics or Prometheus text, and picks the format from
 * an Accept header. The formats differ only in the lines that introduce a family and in the last
 * line. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/trouped/metrics/metrics_core.h"

#define BLANKS " \t"

/* ---- choosing the format ---- */
static bool exposition_range_is(const char *range, const char *type)
{
	size_t size = strlen(type);
	return strncasecmp(range, type, size) == 0 && strchr(";," BLANKS, range[size]) != NULL;
}

static double exposition_quality(const char *range, const char *end)
{
	for (const char *at = range; at < end; at++) {
		const char *name = at + 1 + strspn(at + 1, BLANKS);
		if (*at == ';' && strncasecmp(name, "q=", 2) == 0) {
			return strtod(name + 2, NULL);
		}
	}
	return 1;
}

/* The most specific media range that matches a type gives its q-value (RFC 9110, 12.5.1). */
enum td_metrics_form td_metrics_form_of(const char *accept)
{
	static const char *const ranges[2][3] = {
		{"*/*", "application/*", "application/openmetrics-text"},
		{"*/*", "text/*", "text/plain"}};
	double quality[2] = {0, 0};
	size_t fit[2] = {0, 0};
	for (const char *at = accept; at != NULL && *at != '\0';) {
		at += strspn(at, "," BLANKS);
		const char *end = at + strcspn(at, ",");
		for (size_t i = 0; i < 6; i++) {
			size_t form = i / 3, rank = i % 3 + 1;
			if (rank < fit[form] || !exposition_range_is(at, ranges[form][i % 3])) {
				continue;
			}
			double given = exposition_quality(at, end);
			quality[form] =
				rank > fit[form] || given > quality[form] ? given : quality[form];
			fit[form] = rank;
		}
		at = end;
	}
	/* On a tie, OpenMetrics wins only if the header names it. Browsers thus get the older text
	 * format, which they display instead of downloading. */
	bool wanted = quality[0] > quality[1] || (quality[0] == quality[1] && fit[0] == 3);
	return wanted && quality[0] > 0 ? TD_METRICS_OPEN : TD_METRICS_TEXT;
}

/* ---- writing ---- */
void td_exposition_family(
	struct td_exposition *out, enum td_metric_type type, const char *name, const char *help)
{
	static const char *const types[] = {"counter", "gauge", "histogram", "info"};
	static const char *const suffixes[] = {"_total", "", "", "_info"};
	static const char *const units[] = {"_seconds", "_bytes"};
	size_t size = strlen(name) - (out->open ? strlen(suffixes[type]) : 0);
	out->name = name;
	pr_buffer_printf(&out->text, "# HELP %.*s %s\n# TYPE %.*s %s\n", (int)size, name, help,
		(int)size, name, types[type == TD_INFO && !out->open ? TD_GAUGE : type]);
	for (size_t i = 0; out->open && i < sizeof(units) / sizeof(units[0]); i++) {
		if (rt_bytes_has_suffix(rt_bytes_of(name, size), units[i])) {
			pr_buffer_printf(
				&out->text, "# UNIT %.*s %s\n", (int)size, name, units[i] + 1);
		}
	}
}

void td_exposition_label(struct td_exposition *out, const char *name, const char *value)
{
	struct pr_buffer *labels = &out->labels;
	pr_buffer_printf(labels, "%s%s=\"", labels->size > 0 ? "," : "", name);
	for (; *value != '\0'; value++) {
		pr_buffer_str(labels, strchr("\\\"\n", *value) != NULL ? "\\" : "");
		pr_buffer_add(labels, *value == '\n' ? "n" : value, 1);
	}
	pr_buffer_str(labels, "\"");
}

static void exposition_sample(struct td_exposition *out, const char *suffix, double value)
{
	pr_buffer_str(&out->text, out->name);
	pr_buffer_str(&out->text, suffix);
	if (out->labels.size > 0) {
		pr_buffer_str(&out->text, "{");
		pr_buffer_add(&out->text, out->labels.data, out->labels.size);
		pr_buffer_str(&out->text, "}");
	}
	pr_buffer_printf(&out->text, " %.15g\n", value);
}

void td_exposition_value(struct td_exposition *out, double value)
{
	exposition_sample(out, "", value);
	out->labels.size = 0;
}

/* Exports only every other latency bucket. An integer bound is written as 1.0, as OpenMetrics
 * asks. */
void td_exposition_histogram(struct td_exposition *out, const struct rt_latency_snapshot *times)
{
	size_t own = out->labels.size;
	uint64_t upto = 0;
	for (uint32_t step = 0; step < RT_LATENCY_BUCKETS; step++) {
		uint64_t ns = rt_latency_bucket_max_ns(step);
		char bound[24] = "+Inf";
		upto += times->steps[step];
		if (step % 2 == 0) {
			snprintf(bound, sizeof(bound), "%g%s", (double)ns / 1e9,
				ns % 1000000000 == 0 ? ".0" : "");
		} else if (ns != UINT64_MAX) {
			continue;
		}
		td_exposition_label(out, "le", bound);
		exposition_sample(out, "_bucket", (double)upto);
		out->labels.size = own;
	}
	exposition_sample(out, "_count", (double)upto);
	exposition_sample(out, "_sum", (double)times->sum_ns / 1e9);
	out->labels.size = 0;
}

void td_exposition_end(struct td_exposition *out)
{
	pr_buffer_str(&out->text, out->open ? "# EOF\n" : "");
	out->text.failed |= out->labels.failed;
	pr_buffer_clear(&out->labels);
}
