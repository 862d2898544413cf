/* The parts of the metrics that need no node: formats, buckets, counters and the last hour. */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/trouped/metrics/metrics_core.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define BEGIN_MS 5000u
#define WALL_MS  1000000u /* ahead of the other clock */
#define CALLS    20000u

static void gives_the_format_that_is_preferred(void **state)
{
	(void)state;
	static const char *const open[] = {"application/openmetrics-text",
		("application/openmetrics-text;version=1.0.0,application/openmetrics-text;"
		 "version=0.0.1;q=0.75,text/plain;version=0.0.4;q=0.5,*/*;q=0.1"),
		" text/plain ; Q=0.2 ,\tApplication/OpenMetrics-Text ; q=0.3",
		"text/plain, application/openmetrics-text", "text/plain;q=0, */*"};
	static const char *const text[] = {NULL, "", "*/*", ",;", "text/html,*/*;q=0.8",
		"application/openmetrics-text;q=0", "application/openmetrics-text;q=0, */*",
		"application/openmetrics-text;q=0.4,text/*;q=0.5", "application/openmetrics-texts",
		"application/json", "application/openmetrics-text;q="};
	for (size_t i = 0; i < sizeof(open) / sizeof(open[0]); i++) {
		assert_int_equal(td_metrics_form_of(open[i]), TD_METRICS_OPEN);
	}
	for (size_t i = 0; i < sizeof(text) / sizeof(text[0]); i++) {
		assert_int_equal(td_metrics_form_of(text[i]), TD_METRICS_TEXT);
	}
}

static void any_header_that_does_not_name_a_type_gets_text(void **state)
{
	(void)state;
	static const char *const pieces[] = {
		",", ";", " ", "\t", "q=", "0", "1", ".", "nan", "text/html", "application", "\""};
	uint64_t seed = 25;
	for (int round = 0; round < 5000; round++) {
		struct pr_buffer header = {0};
		for (uint64_t n = rt_random_splitmix(&seed) % 12; n > 0; n--) {
			pr_buffer_str(&header, pieces[rt_random_splitmix(&seed) % 12]);
		}
		char *noise = strndup(header.size > 0 ? header.data : "", header.size);
		assert_int_equal(td_metrics_form_of(noise), TD_METRICS_TEXT);
		pr_buffer_add(&header, ",application/openmetrics-text", 30);
		assert_int_equal(td_metrics_form_of(header.data), TD_METRICS_OPEN);
		pr_buffer_clear(&header);
		free(noise);
	}
}

static void assert_has(struct td_exposition *out, const char *part)
{
	if (memmem(out->text.data, out->text.size, part, strlen(part)) == NULL) {
		fail_msg("no %s in %.*s", part, (int)out->text.size, out->text.data);
	}
}

static void a_label_stays_text(void **state)
{
	(void)state;
	struct td_exposition out = {0};
	td_exposition_family(&out, TD_GAUGE, "x", "X.");
	td_exposition_label(&out, "a", "\"} 1\n\\");
	td_exposition_value(&out, 1798251722.564);
	td_exposition_end(&out);
	assert_has(&out, "\nx{a=\"\\\"} 1\\n\\\\\"} 1798251722.564\n");
	pr_buffer_clear(&out.text);
}

static void a_duration_at_a_bound_belongs_below_it(void **state)
{
	(void)state;
	struct rt_latency durations = {0};
	struct rt_latency_snapshot read = {0};
	struct td_exposition out = {0};
	for (uint32_t i = 0; i + 1 < RT_LATENCY_BUCKETS; i++) {
		rt_latency_add(&durations, rt_latency_bucket_max_ns(i), 1);
		rt_latency_add(&durations, rt_latency_bucket_max_ns(i) + 1, 2);
	}
	rt_latency_snapshot(&durations, &read);
	for (uint32_t i = 0; i < RT_LATENCY_BUCKETS; i++) {
		assert_int_equal(read.steps[i], i == 0 ? 1 : i + 1 == RT_LATENCY_BUCKETS ? 2 : 3);
	}
	td_exposition_family(&out, TD_HISTOGRAM, "x", "X.");
	td_exposition_histogram(&out, &read);
	td_exposition_end(&out);
	assert_has(&out, "\nx_bucket{le=\"0.0001\"} 1\nx_bucket{le=\"0.00025\"} 7\n");
	assert_has(&out, "\nx_bucket{le=\"10.0\"} 91\nx_bucket{le=\"+Inf\"} 93\nx_count 93\n");
	pr_buffer_clear(&out.text);
}

static void *count_calls(void *counters)
{
	struct td_thread_counters *thread_counters = td_counters_add_thread(counters);
	const struct ac_call calls[2] = {{.in.kind = TROUPE__KIND__KIND_COMMAND},
		{.in.kind = TROUPE__KIND__KIND_QUERY, .out.code = TROUPE__CODE__CODE_BUSY}};
	for (uint32_t i = 0; i < CALLS; i++) {
		td_thread_counters_calls(thread_counters, calls, 2, i);
	}
	return NULL;
}

static void threads_lose_no_count_while_another_reads(void **state)
{
	(void)state;
	struct td_counters *counters = td_counters_new("rpc", NULL);
	struct td_totals totals = {0};
	pthread_t threads[2];
	for (size_t i = 0; i < 2; i++) {
		assert_int_equal(pthread_create(&threads[i], NULL, count_calls, counters), 0);
	}
	for (uint64_t before = 0, i = 0; i < 20; i++) {
		uint64_t now = td_counters_busy(counters);
		assert_true(now >= before);
		before = now;
	}
	for (size_t i = 0; i < 2; i++) {
		pthread_join(threads[i], NULL);
	}
	td_counters_total(counters, &totals);
	assert_int_equal(totals.commands.count, 2 * CALLS);
	assert_int_equal(totals.queries, 2 * CALLS);
	assert_int_equal(totals.failures, 2 * CALLS);
	assert_int_equal(td_counters_busy(counters), 2 * CALLS);
	td_counters_free(counters);
}

/* ---- the hour ---- */
static struct td_charts charts;
static struct td_totals totals;
static json_t *status, *hour;

static int set_up(void **state)
{
	(void)state;
	td_charts_init(&charts, BEGIN_MS);
	totals = (struct td_totals){0};
	status = json_loads(
		"{\"threads\":[{\"followers\":[{\"node\":2,\"lagRecords\":3},"
		"{\"node\":3,\"lagRecords\":5}]},{\"followers\":[{\"node\":2,"
		"\"lagRecords\":4}]}],\"projections\":[{\"name\":\"a\",\"lagEvents\":null}]}",
		0, NULL);
	hour = NULL;
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	json_decref(status);
	json_decref(hour);
	return 0;
}

static void add_commands(uint32_t step, uint64_t count)
{
	totals.commands.steps[step] += count;
	totals.commands.count += count;
}

static void look(uint64_t after_ms, bool prints)
{
	const struct td_metrics_sample reading = {
		.at_ms = BEGIN_MS + after_ms, .wall_ms = WALL_MS + after_ms, .status = status};
	struct pr_buffer text = {0};
	td_charts_take(&charts, &reading, &totals);
	if (prints) {
		td_charts_print(&charts, &reading, &totals, &text);
		json_decref(hour);
		hour = json_loadb(text.data, text.size, 0, NULL);
		pr_buffer_clear(&text);
	}
}

static const json_t *values_of(const char *name)
{
	const json_t *series = json_object_get(hour, "series");
	for (size_t i = 0; i < json_array_size(series); i++) {
		const json_t *one = json_array_get(series, i);
		if (strcmp(json_string_value(json_object_get(one, "name")), name) == 0) {
			return json_object_get(one, "values");
		}
	}
	return NULL;
}

static void assert_values(const char *name, const char *wanted)
{
	char *text = json_dumps(values_of(name), JSON_COMPACT | JSON_REAL_PRECISION(9));
	assert_string_equal(text, wanted);
	free(text);
}

static void each_step_has_what_happened_in_it(void **state)
{
	(void)state;
	add_commands(6, 98); /* 0.7 to 1 ms */
	add_commands(18, 2); /* 70 to 100 ms */
	look(10000, false);
	look(20000, true);
	assert_values("commands", "[10,0]");
	assert_int_equal(json_integer_value(json_object_get(hour, "endMs")), WALL_MS + 20000);
	add_commands(RT_LATENCY_BUCKETS - 1, 6);
	look(22000, true);
	assert_values("commands", "[10,0,3]");
	assert_values("latencyP50", "[0.853,null,10000]");
	assert_values("latencyP99", "[85,null,10000]");
	assert_values("replicaLag", "[7,7,7]");
	assert_values("viewLag", "[null,null,null]");
	assert_int_equal(json_integer_value(json_object_get(hour, "endMs")), WALL_MS + 30000);
}

static void steps_that_were_slept_through_are_unknown(void **state)
{
	(void)state;
	look(10000, false);
	add_commands(0, 60);
	look(40000, true);
	assert_values("commands", "[0,null,null,2]");
	look(400 * UINT64_C(86400000), true);
	assert_int_equal(json_array_size(values_of("commands")), TD_CHART_STEPS);
	for (size_t i = 0; i + 1 < TD_CHART_STEPS; i++) {
		assert_true(json_is_null(json_array_get(values_of("commands"), i)));
	}
}

static void keeps_the_last_hour_only(void **state)
{
	(void)state;
	for (uint64_t step = 1; step <= 500; step++) {
		add_commands(0, step * 10);
		look(step * TD_CHART_STEP_MS, step == 500);
	}
	assert_int_equal(json_array_size(values_of("commands")), TD_CHART_STEPS);
	for (size_t i = 0; i < TD_CHART_STEPS; i++) {
		assert_int_equal(
			json_integer_value(json_array_get(values_of("commands"), i)), 141 + i);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(gives_the_format_that_is_preferred),
		cmocka_unit_test(any_header_that_does_not_name_a_type_gets_text),
		cmocka_unit_test(a_label_stays_text),
		cmocka_unit_test(a_duration_at_a_bound_belongs_below_it),
		cmocka_unit_test(threads_lose_no_count_while_another_reads),
		cmocka_unit_test_setup_teardown(
			each_step_has_what_happened_in_it, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			steps_that_were_slept_through_are_unknown, set_up, tear_down),
		cmocka_unit_test_setup_teardown(keeps_the_last_hour_only, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
