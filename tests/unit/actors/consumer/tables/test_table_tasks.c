/* test_table_tasks.c - tasks whose scripts get random results, as from a faulty package. */
/* Threads: one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "actors/consumer/tables/tables.h"
#include "proto/json_load.h"
#include "runtime/base/random.h"

#define CLAIM                                                                            \
	"\"types\":[],\"tag\":\"\",\"source\":\"s\",\"tables\":[\"t\"],\"shape\":\"x\"," \
	"\"version\":"
#define LIVE "\"last\":2,\"live\":{\"generation\":1," CLAIM "1}"
#define NEXT ",\"next\":{\"generation\":2,\"place\":\"troupe_rebuild_a_2_b\"," CLAIM "2}"
#define PICK(random, list) (list)[rt_random_below(random, sizeof(list) / sizeof((list)[0]))]

static json_t *request_of(const char *task, const char *dialect)
{
	return json_pack("{ss ss ss si s[] s{ss si sb} s{ss ss s[sss] s[s] so}}", "task", task,
		"dialect", dialect, "seed", "s", "timeMs", 1, "results", "next", "cluster", "c",
		"generation", 2, "caughtUp", 1, "projection", "name", "it's {1}", "consumer", "n",
		"words", "{9}", "b", "c", "tables", "t", "claim",
		json_loads("{" CLAIM "2}", 0, NULL));
}

static json_t *respond(const json_t *request, rt_err expected)
{
	struct rt_errinfo info = {0};
	char *text = json_dumps(request, 0), *out = NULL;
	assert_int_equal(ac_tables_respond(rt_bytes_str(text), "c", &out, &info), expected);
	json_t *response = expected == RT_OK ? json_loads(out, 0, NULL) : NULL;
	free(text);
	free(out);
	return response;
}

static json_t *random_result(struct rt_random *random)
{
	static const char *const states[] = {"", "[]",
		("{\"live\":7,\"last\":9223372036854775807,\"next\":{}}"), ("{" LIVE "}"),
		("{" LIVE NEXT "}"), ("{" LIVE NEXT "}"),
		("{" LIVE NEXT ",\"cluster\":\"d\",\"gone\":{}}")};
	static const char *const versions[] = {
		"1", "1", "1", "1", "", "0", "-99999999999999999999"};
	static const char *const asked[] = {"", "", "", "[]", ("{" CLAIM "2}")};
	static const char *const checks[] = {"moved", "behind", "unfit", "failed", ""};
	switch (rt_random_below(random, 12)) {
	case 0:
		return json_pack("{s[[[i]n]]}", "rows", 1);
	case 1:
	case 2:
		return json_pack("{ss ss}", "error", "{2", "check", PICK(random, checks));
	default:
		return json_pack("{s[[[sss]][[s][s][s]]]}", "rows", PICK(random, states),
			PICK(random, versions), PICK(random, asked), "troupe_positions.name",
			"troupe_parked.name", "troupe_projections.name");
	}
}

static void every_task_ends_whatever_its_results(void **state)
{
	static const char *const tasks[] = {"look", "look", "look", "claim", "explain", "sweep",
		"rebuild", "take-over", "abort", "redrive", "other"};
	uint32_t plans = 0;
	(void)state;
	for (uint64_t seed = 1; seed <= 400; seed++) {
		struct rt_random random;
		rt_random_seed(&random, seed);
		json_t *request =
			       request_of(PICK(&random, tasks), seed % 2 ? "sqlite" : "postgresql"),
		       *response;
		json_t *results = json_object_get(request, "results");
		while (json_object_get(response = respond(request, RT_OK), "script") != NULL) {
			json_object_set(request, "replayer", json_object_get(response, "replayer"));
			json_array_append_new(results, random_result(&random));
			json_decref(response);
			assert_in_range(json_array_size(results), 1, 200);
		}
		assert_non_null(json_object_get(response, "log"));
		plans += json_array_size(json_object_get(response, "plans")) > 0;
		json_decref(response);
		json_decref(request);
	}
	assert_true(plans > 10);
}

static void refuses_the_results_of_another_replayer_and_too_many_tables(void **state)
{
	json_t *request = request_of("look", "sqlite");
	(void)state;
	for (int i = 0; i < 1000; i++) {
		json_array_append_new(
			json_object_get(json_object_get(request, "projection"), "tables"),
			json_string("t"));
	}
	respond(request, RT_E_TOOLARGE);
	json_array_append_new(json_object_get(request, "results"), json_object());
	respond(request, RT_E_AGAIN);
	json_decref(request);
}

/* Returns the error of a take-over whose note nobody removes. The position is `later` from the
 * first pause on. */
static json_t *take_over(const char *later)
{
	json_t *request = request_of("take-over", "sqlite"), *response;
	const char *position = "f2.1";
	json_object_set_new(request, "challengeMs", json_integer(100));
	while (json_object_get(response = respond(request, RT_OK), "script") != NULL) {
		if (json_object_get(json_object_get(response, "script"), "pauseMs") != NULL) {
			position = later;
		}
		json_object_set(request, "replayer", json_object_get(response, "replayer"));
		json_array_append_new(json_object_get(request, "results"),
			json_pack("{s[[[sss]][[s][s][s][s]]]}", "rows",
				"{" LIVE ",\"cluster\":\"d\",\"gone\":{}}", "1", "", position,
				"troupe_positions.name", "troupe_parked.name",
				"troupe_projections.name"));
		json_decref(response);
	}
	json_t *error = json_incref(json_object_get(response, "error"));
	json_decref(response);
	json_decref(request);
	return error;
}

static void tables_whose_position_moves_are_not_taken_over(void **state)
{
	(void)state;
	assert_null(take_over("f2.1"));
	json_t *error = take_over("f2.2");
	assert_non_null(error);
	assert_non_null(strstr(json_string_value(error), "another cluster writes"));
	json_decref(error);
}

int main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(every_task_ends_whatever_its_results),
		cmocka_unit_test(tables_whose_position_moves_are_not_taken_over),
		cmocka_unit_test(refuses_the_results_of_another_replayer_and_too_many_tables)};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
