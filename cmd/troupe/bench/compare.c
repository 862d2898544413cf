/* compare.c - reads result files of troupe bench, and compares them. */
#include "cmd/troupe/bench/compare.h"

#include <math.h>

#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/bench/number.h"
#include "cmd/troupe/bench/result.h"
#include "proto/json_load.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define FILE_MAX   (64u << 20)
#define CLEAR_RUNS 3u

static const struct figure {
	const char *name, *label;
	/* `rare`: the metric is omitted if it is 0 in both sets of results. */
	bool is_time, of_operations, rare;
} figures[] = {
	{"perSecond", "done/s", false, true, false},
	{"p50Us", "p50", true, true, false},
	{"p90Us", "p90", true, false, false},
	{"p99Us", "p99", true, true, false},
	{"p999Us", "p99.9", true, false, false},
	{"maxUs", "max", true, false, false},
	{"clientCpuUs", "client CPU", true, false, false},
	{"refused", "refused", false, true, true},
	{"failed", "failed", false, true, true},
	{"dropped", "dropped", false, false, true},
};
#define FIGURE_COUNT (sizeof(figures) / sizeof(figures[0]))

/* ---- files ---- */

static bool compare_is_result(const json_t *value)
{
	return json_is_number(json_object_get(value, "perSecond")) &&
	       json_is_number(json_object_get(value, "p50Us"));
}

/* Consumes the first JSON value, or one message line of troupe, from *text. On failure *text begins
 * at the error. */
static rt_err compare_take(struct rt_bytes *text, json_t *results, struct rt_errinfo *info)
{
	if (text->size > 8 && memcmp(text->data, "troupe: ", 8) == 0) {
		const uint8_t *end = memchr(text->data, '\n', text->size);
		*text = rt_scan_advance(
			*text, end != NULL ? (size_t)(end - text->data) : text->size);
		return RT_OK;
	}
	json_error_t error;
	json_t *value = json_loadb((const char *)text->data, text->size,
		JSON_DISABLE_EOF_CHECK | JSON_DECODE_INT_AS_REAL, &error);
	size_t used = (size_t)error.position < text->size ? (size_t)error.position : text->size;
	if (value == NULL) {
		text->data += used > 0 ? used - 1 : 0;
		return rt_errinfo_set(
			info, RT_E_INVAL, "expected the JSON of troupe bench: %s", error.text);
	}
	size_t first = json_array_size(results);
	if (json_array_extend(results, value) != 0) {
		json_array_append(results, value);
	}
	json_decref(value);
	for (size_t i = first; i < json_array_size(results); i++) {
		if (!compare_is_result(json_array_get(results, i))) {
			return rt_scan_expected("a result, with perSecond and p50Us", *text, info);
		}
	}
	*text = rt_scan_advance(*text, used);
	return RT_OK;
}

static rt_err compare_take_all(struct rt_bytes all, json_t *results, struct rt_errinfo *info)
{
	for (struct rt_bytes text = rt_text_trim(all); text.size > 0;) {
		if (compare_take(&text, results, info) != RT_OK) {
			size_t line = 1;
			for (const uint8_t *at = all.data; at < text.data; at++) {
				line += *at == '\n' ? 1 : 0;
			}
			return rt_errinfo_wrap(info, RT_E_INVAL, "line %zu", line);
		}
	}
	return json_array_size(results) > 0
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_INVAL, "the file has no result of troupe bench");
}

rt_err tr_compare_parse(struct rt_bytes text, json_t **out, struct rt_errinfo *info)
{
	char *buffer = NULL;
	if (rt_text_encoding(text) != RT_TEXT_NOT_UTF16) {
		buffer = RT_MUST(malloc(PR_JSON_UTF8_CAPACITY(text)));
		text = pr_json_from_utf16(text, buffer);
	}
	json_t *results = RT_MUST(json_array());
	rt_err err = compare_take_all(rt_text_strip_bom(text), results, info);
	free(buffer);
	if (err != RT_OK) {
		json_decref(results);
		return err;
	}
	*out = results;
	return RT_OK;
}

rt_err tr_compare_read(const char *path, json_t **out, struct rt_errinfo *info)
{
	FILE *file = fopen(path, "rb");
	if (file == NULL) {
		return rt_errinfo_set(info, RT_E_IO, "%s: %m", path);
	}
	char *text = RT_MUST(malloc(FILE_MAX + 1));
	size_t size = fread(text, 1, FILE_MAX + 1, file);
	rt_err err = ferror(file)      ? rt_errinfo_set(info, RT_E_IO, "%m")
		     : size > FILE_MAX ? rt_errinfo_set(info, RT_E_INVAL,
						 "the file is larger than %u bytes", FILE_MAX)
				       : tr_compare_parse(rt_bytes_of(text, size), out, info);
	fclose(file);
	free(text);
	return err == RT_OK ? RT_OK : rt_errinfo_wrap(info, err, "%s", path);
}

/* ---- metrics ---- */

struct spread {
	size_t count;
	double least, median, most;
};

/* Returns the part of a result for one operation, or the whole result for "". */
static const json_t *compare_part(const json_t *result, const char *operation)
{
	const json_t *operations = json_object_get(result, "operations");
	for (size_t i = 0; operation[0] != '\0' && i < json_array_size(operations); i++) {
		if (cmd_text_is(json_array_get(operations, i), "name", operation)) {
			return json_array_get(operations, i);
		}
	}
	return operation[0] == '\0' ? result : NULL;
}

static int compare_order(const void *a, const void *b)
{
	return (*(const double *)a > *(const double *)b) -
	       (*(const double *)a < *(const double *)b);
}

static struct spread compare_spread(const json_t *side, const char *operation, const char *name)
{
	double *values = RT_MUST(calloc(json_array_size(side) + 1, sizeof(*values)));
	size_t count = 0;
	for (size_t i = 0; i < json_array_size(side); i++) {
		const json_t *value =
			json_object_get(compare_part(json_array_get(side, i), operation), name);
		if (json_is_number(value)) {
			values[count++] = json_number_value(value);
		}
	}
	qsort(values, count, sizeof(*values), compare_order);
	size_t last = count > 0 ? count - 1 : 0;
	struct spread spread = {
		count, values[0], values[last / 2] / 2 + values[count / 2] / 2, values[last]};
	free(values);
	return spread;
}

static void compare_figures(const json_t *a, const json_t *b, const char *operation, json_t *out)
{
	for (const struct figure *f = figures; f < figures + FIGURE_COUNT; f++) {
		struct spread x = compare_spread(a, operation, f->name);
		struct spread y = compare_spread(b, operation, f->name);
		if (x.count == 0 || y.count == 0 || (operation[0] != '\0' && !f->of_operations) ||
			(f->rare && x.most == 0 && y.most == 0)) {
			continue;
		}
		json_t *row = RT_MUST(json_pack("{s:s,s:s,s:f,s:f}", "of", operation, "name",
			f->name, "a", x.median, "b", y.median));
		if (isfinite(y.median / x.median)) {
			json_object_set_new(row, "ratio", json_real(y.median / x.median));
		}
		if (x.count >= CLEAR_RUNS && y.count >= CLEAR_RUNS) {
			json_object_set_new(
				row, "clear", json_boolean(x.most < y.least || y.most < x.least));
		}
		json_array_append_new(out, row);
	}
}

/* Returns true if two JSON arrays have the same length, and the objects at each index have equal
 * values for the keys `one` and `two`. */
static bool compare_lists(const json_t *a, const json_t *b, const char *one, const char *two)
{
	bool same = json_array_size(a) == json_array_size(b);
	for (size_t i = 0; same && i < json_array_size(a); i++) {
		const json_t *x = json_array_get(a, i), *y = json_array_get(b, i);
		same = json_equal(json_object_get(x, one), json_object_get(y, one)) &&
		       json_equal(json_object_get(x, two), json_object_get(y, two));
	}
	return same;
}

/* Returns true if all results of a side have the same value for a setting as `first`. A missing
 * setting, as in the results of earlier versions, counts as the same. */
static bool compare_agrees(const json_t *first, const json_t *side, const char *name)
{
	const json_t *a = json_object_get(first, name);
	bool same = true, stages = strcmp(name, "stages") == 0;
	for (size_t i = 0; same && a != NULL && i < json_array_size(side); i++) {
		const json_t *b = json_object_get(json_array_get(side, i), name);
		same = b == NULL ||
		       (json_is_array(a) ? compare_lists(a, b, stages ? "from" : "name",
						   stages ? "to" : "weight")
					 : json_equal(a, b));
	}
	return same;
}

json_t *tr_compare(const json_t *a, const json_t *b)
{
	static const char *const settings[] = {"model", "arrivals", "callers", "connections",
		"stages", "type", "operations", "payload", "entities", "keys", NULL};
	const json_t *first = json_array_get(a, 0),
		     *operations = json_object_get(first, "operations");
	json_t *differs = RT_MUST(json_array()), *rows = RT_MUST(json_array());
	for (const char *const *name = settings; *name != NULL; name++) {
		if (!compare_agrees(first, a, *name) || !compare_agrees(first, b, *name)) {
			json_array_append_new(differs, json_string(*name));
		}
	}
	compare_figures(a, b, "", rows);
	size_t count = json_array_size(operations);
	for (size_t i = 0; count > 1 && i < count && i < TR_OPERATIONS_MAX; i++) {
		const char *name = cmd_text_of(json_array_get(operations, i), "name");
		if (name[0] != '\0') {
			compare_figures(a, b, name, rows);
		}
	}
	return RT_MUST(json_pack("{s:[I,I],s:o,s:o}", "runs", (json_int_t)json_array_size(a),
		(json_int_t)json_array_size(b), "differs", differs, "figures", rows));
}

/* ---- text output ---- */

static void compare_row(const json_t *row, struct pr_buffer *out)
{
	const struct figure *f = figures;
	while (strcmp(f->name, cmd_text_of(row, "name")) != 0) {
		f++;
	}
	struct tr_formatted (*show)(double) = f->is_time ? tr_format_time : tr_format_count;
	const json_t *ratio = json_object_get(row, "ratio"), *clear = json_object_get(row, "clear");
	double a = json_number_value(json_object_get(row, "a"));
	double b = json_number_value(json_object_get(row, "b"));
	pr_buffer_printf(out, "  %-10s %10s %10s", f->label, show(a).text, show(b).text);
	if (ratio != NULL) {
		pr_buffer_printf(out, " %7.2fx", json_number_value(ratio));
	}
	if (clear != NULL) {
		bool better = f == figures ? b > a : b < a;
		pr_buffer_printf(out, "%*s%s", ratio != NULL ? 2 : 11, "",
			json_is_false(clear) ? "within the spread"
			: better             ? "better"
					     : "worse");
	}
	pr_buffer_str(out, "\n");
}

void tr_compare_table(const json_t *comparison, struct pr_buffer *out)
{
	const json_t *rows = json_object_get(comparison, "figures");
	const json_t *differs = json_object_get(comparison, "differs");
	const json_t *runs = json_object_get(comparison, "runs");
	const char *last = "";
	pr_buffer_printf(out, "%-12s %10s %10s %8s\n", "all", "A", "B", "B/A");
	for (size_t i = 0; i < json_array_size(rows); i++) {
		const char *of = cmd_text_of(json_array_get(rows, i), "of");
		if (strcmp(of, last) != 0) {
			tr_escape_add(out, rt_bytes_str(of));
			pr_buffer_str(out, "\n");
			last = of;
		}
		compare_row(json_array_get(rows, i), out);
	}
	json_int_t a = json_integer_value(json_array_get(runs, 0));
	json_int_t b = json_integer_value(json_array_get(runs, 1));
	pr_buffer_printf(out, "\nmedians of %lld and %lld runs%s\n", a, b,
		a < CLEAR_RUNS || b < CLEAR_RUNS
			? "; at least three of each are needed to tell a change from noise"
			: "");
	for (size_t i = 0; i < json_array_size(differs); i++) {
		pr_buffer_printf(out, "%s%s%s", i == 0 ? "the loads differ in: " : ", ",
			json_string_value(json_array_get(differs, i)),
			i + 1 == json_array_size(differs) ? "\n" : "");
	}
}
