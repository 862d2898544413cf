/* result.c - counts the outcomes of a load test, and formats them as JSON or a table. */
#include "cmd/troupe/bench/result.h"

#include <inttypes.h>
#include <math.h>

#include "cmd/troupe/access/escape.h"

#define LABEL_BYTES (PR_TYPE_MAX + PR_NAME_MAX + 16)

/* ---- counting ---- */

void tr_counters_add(
	struct tr_counters *counters, const struct troupe_answer *answer, uint64_t latency_ns)
{
	int code = answer->code >= 0 && answer->code < TR_CODES ? answer->code : TROUPE_E_PROTOCOL;
	if (counters->codes[code]++ == 0 && code == TROUPE_REFUSED) {
		snprintf(counters->refusal, sizeof(counters->refusal), "%s", answer->error);
	}
	counters->retried += answer->attempts > 1 ? 1 : 0;
	rt_hist_add(&counters->latency, latency_ns);
}

static uint64_t result_count_failed(const struct tr_counters *counters)
{
	return counters->latency.count - counters->codes[TROUPE_OK] -
	       counters->codes[TROUPE_REFUSED];
}

static double result_us(const struct rt_hist *hist, double percent)
{
	return (double)rt_hist_percentile(hist, percent) / 1e3;
}

static double result_rate(const struct tr_counters *counters, double seconds)
{
	return seconds > 0 ? (double)counters->done / seconds : 0;
}

/* Returns how long a stage really ran. The last stage lasts until the last response. */
static double result_stage_seconds(
	const struct tr_plan *plan, const struct tr_result *result, uint32_t index)
{
	const struct tr_stage *stage = &plan->stages.at[index];
	double end = (double)(plan->stages.at[0].end_ns + result->elapsed_ns);
	end = index + 1 < plan->stages.count ? fmin(end, (double)stage->end_ns) : end;
	return fmax(0, end - (double)stage->begin_ns) / 1e9;
}

/* Writes the name of an operation. The type is added if it is not the mix's type, and a number if
 * an earlier operation has the same name. */
static void result_label(const struct tr_mix *mix, uint32_t index, char out[LABEL_BYTES])
{
	const struct tr_operation *operation = &mix->load.at[index];
	uint32_t nth = 1;
	for (uint32_t i = 0; i < index; i++) {
		nth += strcmp(mix->load.at[i].name, operation->name) == 0 &&
		       strcmp(mix->load.at[i].type, operation->type) == 0;
	}
	bool usual = strcmp(operation->type, mix->type) == 0;
	int size = snprintf(out, LABEL_BYTES, "%s%s%s", usual ? "" : operation->type,
		usual ? "" : "/", operation->name);
	if (nth > 1) {
		snprintf(out + size, LABEL_BYTES - (size_t)size, "#%u", nth);
	}
}

/* ---- JSON ---- */

static void result_json_counters(
	const struct tr_counters *counters, double seconds, struct pr_buffer *out)
{
	const struct rt_hist *h = &counters->latency;
	pr_buffer_printf(out,
		"\"seconds\":%.3f,\"perSecond\":%.0f,\"p50Us\":%.0f,\"p90Us\":%.0f,\"p99Us\":%.0f,"
		"\"p999Us\":%.0f,\"maxUs\":%.0f,\"meanUs\":%.0f",
		seconds, result_rate(counters, seconds), result_us(h, 50), result_us(h, 90),
		result_us(h, 99), result_us(h, 99.9), (double)h->max / 1e3,
		(double)h->sum / 1e3 / fmax(1, (double)h->count));
	if (counters->codes[TROUPE_REFUSED] > 0) {
		pr_json_text(out, "firstRefusal", counters->refusal);
	}
	pr_buffer_printf(out,
		",\"calls\":%" PRIu64 ",\"refused\":%" PRIu64 ",\"failed\":%" PRIu64
		",\"dropped\":%" PRIu64 ",\"retried\":%" PRIu64 ",\"outcomes\":{",
		h->count, counters->codes[TROUPE_REFUSED], result_count_failed(counters),
		counters->dropped, counters->retried);
	const char *comma = "";
	for (int code = 0; code < TR_CODES; code++) {
		if (counters->codes[code] > 0) {
			pr_buffer_printf(out, "%s\"%s\":%" PRIu64, comma, troupe_code_name(code),
				counters->codes[code]);
			comma = ",";
		}
	}
	pr_buffer_str(out, "}");
}

static void result_json_plan(const struct tr_plan *plan, struct pr_buffer *out)
{
	char keys[64];
	tr_keys_print(&plan->mix.keys, keys, sizeof(keys));
	pr_buffer_printf(
		out, "\"callers\":%u,\"entities\":%u,", plan->callers, plan->mix.keys.count);
	if (!plan->mix.load.at[0].json) {
		pr_buffer_printf(out, "\"payload\":%zu,", plan->mix.load.at[0].payload.text.size);
	}
	pr_json_text(out, "model", plan->open ? "open" : "closed");
	if (plan->open) {
		pr_json_text(out, "arrivals", plan->poisson ? "poisson" : "constant");
	}
	pr_json_text(out, "type", plan->mix.type);
	pr_json_text(out, "keys", keys);
	pr_buffer_printf(out, ",\"seed\":%" PRIu64 ",\"connections\":%u,\"warmUpSeconds\":%g,",
		plan->mix.seed, plan->connections, (double)plan->stages.at[0].end_ns / 1e9);
}

void tr_result_json(
	const struct tr_plan *plan, const struct tr_result *result, struct pr_buffer *out)
{
	const struct tr_operations *load = &plan->mix.load;
	double seconds = (double)result->elapsed_ns / 1e9;
	uint64_t done[2] = {0};
	for (uint32_t i = 0; i < load->count; i++) {
		done[load->at[i].kind == TROUPE_QUERY] += result->operations[i].codes[TROUPE_OK];
	}
	pr_buffer_printf(
		out, "{\"commands\":%" PRIu64 ",\"queries\":%" PRIu64 ",", done[0], done[1]);
	result_json_counters(&result->all, seconds, out);
	pr_buffer_printf(out, ",\"clientCpuUs\":%.2f,%s",
		result->cpu_us / fmax(1, (double)result->all.latency.count),
		result->interrupted ? "\"interrupted\":true," : "");
	if (plan->open) {
		pr_buffer_printf(out, "\"serviceP50Us\":%.0f,\"serviceP99Us\":%.0f,",
			result_us(&result->service, 50), result_us(&result->service, 99));
	}
	result_json_plan(plan, out);
	pr_buffer_str(out, "\"operations\":[");
	for (uint32_t i = 0; i < load->count; i++) {
		char label[LABEL_BYTES];
		result_label(&plan->mix, i, label);
		pr_buffer_str(out, i > 0 ? "},{" : "{");
		pr_json_text(out, "name", label);
		pr_json_text(out, "kind", load->at[i].kind == TROUPE_QUERY ? "query" : "command");
		pr_buffer_printf(out, ",\"weight\":%g,", load->at[i].weight);
		result_json_counters(&result->operations[i], seconds, out);
	}
	pr_buffer_str(out, "}],\"stages\":[");
	for (uint32_t i = 1; i < plan->stages.count; i++) {
		pr_buffer_printf(out, "%s{\"from\":%.10g,\"to\":%.10g,", i > 1 ? "}," : "",
			plan->stages.at[i].from, plan->stages.at[i].to);
		result_json_counters(
			&result->stages[i], result_stage_seconds(plan, result, i), out);
	}
	pr_buffer_str(out, "}]}");
}

/* ---- text output ---- */

static void result_failures(const char *name, uint64_t count, struct pr_buffer *out)
{
	if (count > 0) {
		pr_buffer_printf(out, "  %s %s", name, tr_format_count((double)count).text);
	}
}

void tr_counters_line(const struct tr_counters *counters, double seconds, struct pr_buffer *out)
{
	pr_buffer_printf(out, "%8s/s", tr_format_count(round(result_rate(counters, seconds))).text);
	if (counters->latency.count > 0) {
		pr_buffer_printf(out, "  p50 %7s  p99 %7s",
			tr_format_time(result_us(&counters->latency, 50)).text,
			tr_format_time(result_us(&counters->latency, 99)).text);
	}
	result_failures("refused", counters->codes[TROUPE_REFUSED], out);
	result_failures("failed", result_count_failed(counters), out);
	result_failures("dropped", counters->dropped, out);
}

static void result_row(const char *label, int width, const struct tr_counters *counters,
	double seconds, struct pr_buffer *out)
{
	static const double percents[] = {50, 90, 99, 99.9, 100};
	pr_buffer_printf(out, "%-*s %10s %9s", width, label,
		tr_format_count((double)counters->latency.count).text,
		tr_format_count(result_rate(counters, seconds)).text);
	for (size_t i = 0; i < sizeof(percents) / sizeof(percents[0]); i++) {
		struct tr_formatted time =
			tr_format_time(result_us(&counters->latency, percents[i]));
		pr_buffer_printf(out, " %8s", counters->latency.count > 0 ? time.text : "-");
	}
	for (int code = TROUPE_OK + 1; code < TR_CODES; code++) {
		result_failures(troupe_code_name(code), counters->codes[code], out);
	}
	result_failures("dropped", counters->dropped, out);
	pr_buffer_str(out, "\n");
}

static void result_stage_label(const struct tr_plan *plan, uint32_t index, char out[LABEL_BYTES])
{
	const struct tr_stage *stage = &plan->stages.at[index];
	bool ramp = stage->from != stage->to;
	snprintf(out, LABEL_BYTES, "%s%s%s%s", ramp ? tr_format_count(stage->from).text : "",
		ramp ? " to " : "", tr_format_count(stage->to).text,
		plan->open ? "/s" : " callers");
}

static void result_foot(
	const struct tr_plan *plan, const struct tr_result *result, struct pr_buffer *out)
{
	char keys[64];
	tr_keys_print(&plan->mix.keys, keys, sizeof(keys));
	pr_buffer_printf(out, "\n%s model, %.1f s%s, %s entities (%s), seed %" PRIu64 "\n",
		plan->open ? "open" : "closed", (double)result->elapsed_ns / 1e9,
		result->interrupted ? " (interrupted)" : "",
		tr_format_count(plan->mix.keys.count).text, keys, plan->mix.seed);
	if (plan->open) {
		pr_buffer_printf(out,
			"latency counts from when a call was due; from sending: p50 %s, p99 %s\n",
			tr_format_time(result_us(&result->service, 50)).text,
			tr_format_time(result_us(&result->service, 99)).text);
	}
	for (uint32_t i = 0; i < plan->mix.load.count; i++) {
		if (result->operations[i].codes[TROUPE_REFUSED] > 0) {
			tr_escape_printf(out, "first refusal of %s: %s", plan->mix.load.at[i].name,
				result->operations[i].refusal);
			pr_buffer_str(out, "\n");
		}
	}
}

void tr_result_table(
	const struct tr_plan *plan, const struct tr_result *result, struct pr_buffer *out)
{
	char labels[TR_OPERATIONS_MAX + TR_STAGES_MAX][LABEL_BYTES];
	uint32_t operations = plan->mix.load.count;
	uint32_t rows = operations + (plan->stages.count > 2 ? plan->stages.count - 1 : 0);
	double seconds = (double)result->elapsed_ns / 1e9;
	int width = 3;
	for (uint32_t i = 0; i < rows; i++) {
		if (i < operations) {
			result_label(&plan->mix, i, labels[i]);
		} else {
			result_stage_label(plan, i - operations + 1, labels[i]);
		}
		width = (int)strlen(labels[i]) > width ? (int)strlen(labels[i]) : width;
	}
	pr_buffer_printf(out, "%-*s %10s %9s %8s %8s %8s %8s %8s\n", width, "", "calls", "done/s",
		"p50", "p90", "p99", "p99.9", "max");
	for (uint32_t i = 0; i < operations; i++) {
		result_row(labels[i], width, &result->operations[i], seconds, out);
	}
	if (operations > 1) {
		result_row("all", width, &result->all, seconds, out);
	}
	for (uint32_t i = operations, stage = 1; i < rows; i++, stage++) {
		pr_buffer_str(out, stage == 1 ? "\n" : "");
		result_row(labels[i], width, &result->stages[stage],
			result_stage_seconds(plan, result, stage), out);
	}
	result_foot(plan, result, out);
}
