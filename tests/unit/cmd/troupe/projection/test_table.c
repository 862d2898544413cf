#include <stdlib.h>
#include <string.h>

#include "cmd/troupe/projection/table.h"
#include "tests/support/test.h"

#define ONE(name, state, lag, error, rebuild)                                         \
	"{\"name\":\"" name "\",\"version\":1,\"generation\":3,\"state\":\"" state    \
	"\",\"instance\":\"n1-7-0a\",\"instances\":1,\"shards\":8,\"shardCount\":16," \
	"\"position\":\"f1.2.3\"," lag ",\"caughtUp\":true,\"applied\":1234567,"      \
	"\"eventsPerSecond\":1999.6,\"batches\":3,\"duplicates\":0,\"parked\":2,"     \
	"\"heldShards\":0,\"error\":\"" error "\",\"rebuild\":" rebuild "}"
#define LAG    "\"lagEvents\":1200,\"lagMs\":45"
#define NO_LAG "\"lagEvents\":null,\"lagMs\":null"
#define REBUILD                                                                                 \
	"{\"generation\":4,\"state\":\"running\",\"done\":4000,\"left\":6000,\"applied\":4000," \
	"\"eventsPerSecond\":2000,\"leftMs\":3000,\"error\":\"\"}"

static char *render(const char *json)
{
	struct tr_model_list models;
	struct rt_errinfo info = {0};
	struct pr_buffer out = {0};
	assert_err(tr_model_list_read(rt_bytes_str(json), &models, &info), RT_OK);
	tr_projection_table(&models, &out);
	pr_buffer_add(&out, "", 1);
	tr_model_list_done(&models);
	return out.data;
}

static void each_projection_has_a_line(void **state)
{
	(void)state;
	char *text = render("{\"projections\":[" ONE("bank_totals", "running", LAG, "",
		"\"\"") "," ONE("a", "waiting for the database", NO_LAG, "no route", REBUILD) "]}");
	assert_string_equal(text, "PROJECTION   STATE                       LAG EVENTS      LAG MS "
				  "  EVENTS/S   PARKED"
				  "     SHARDS  GEN\n"
				  "bank_totals  running                          1,200          45 "
				  "     2,000        2"
				  "       8/16    3\n"
				  "a            waiting for the database             ?           ? "
				  "     2,000        2"
				  "       8/16    3\n"
				  "  error: no route\n"
				  "  rebuild: generation 4 running, 40.0 %, 4,000 of 10,000 "
				  "events, 2,000/s, 3 s left\n");
	free(text);
}

static size_t longest_line(const char *text)
{
	size_t longest = 0;
	while (*text != '\0') {
		size_t size = strcspn(text, "\n");
		longest = size > longest ? size : longest;
		text += size + (text[size] == '\n');
	}
	return longest;
}

static void lines_stay_within_the_width(void **state)
{
	(void)state;
	char *text = render(ONE("a_projection_with_a_long_name_32", "waiting for the database",
		"\"lagEvents\":999999999,\"lagMs\":99999999",
		"an error that says a lot about what is wrong with the database and with "
		"the network between it and this node, and that goes on and on",
		"\"failed: because something went wrong\""));
	assert_true(longest_line(text) <= TR_TABLE_COLUMNS);
	assert_non_null(strstr(text, "\n         ")); /* goes on under its first word */
	assert_non_null(strstr(text, "  rebuild: failed: because"));
	free(text);
	text = render("{\"projections\":[]}");
	assert_string_equal(text, "no projections are running\n");
	free(text);
}

static void what_is_no_status_is_refused(void **state)
{
	(void)state;
	struct tr_model_list models;
	struct rt_errinfo info = {0};
	assert_err(tr_model_list_read(rt_bytes_str("{}"), &models, &info), RT_E_PROTO);
	assert_err(tr_model_list_read(rt_bytes_str("x"), &models, &info), RT_E_PROTO);
	struct pr_buffer out = {0};
	assert_err(tr_parked_table(rt_bytes_str("{}"), &out, &info), RT_E_PROTO);
}

static void a_bar_fills(void **state)
{
	(void)state;
	const struct tr_rebuild half = {
		.done = 500, .left = 500, .rate = 10, .rate_known = true, .left_ms = 50000};
	const struct tr_rebuild none = {.done = 0, .left = 0};
	const struct tr_rebuild all = {.done = 1000, .left = 0, .rate = 1, .rate_known = true};
	struct pr_buffer out = {0};
	tr_projection_bar(&half, 10, &out);
	pr_buffer_str(&out, "\n");
	tr_projection_bar(&none, 4, &out);
	pr_buffer_str(&out, "\n");
	tr_projection_bar(&all, 4, &out);
	pr_buffer_add(&out, "", 1);
	assert_string_equal(out.data, "[#####.....] 50.0 %, 500 of 1,000 events, 10/s, 50 s left\n"
				      "[....] 0.0 %, 0 of 0 events\n"
				      "[####] 100.0 %, 1,000 of 1,000 events, 1/s");
	pr_buffer_clear(&out);
}

static void parked_events_name_their_place(void **state)
{
	(void)state;
	struct pr_buffer out = {0};
	struct rt_errinfo info = {0};
	assert_err(tr_parked_table(
			   rt_bytes_str("{\"count\":3,\"parked\":[{\"shard\":5,\"offset\":77,"
					"\"index\":1,\"type\":\"account\",\"id\":\"a/b\",\"seq\":9,"
					"\"event\":\"Opened\",\"version\":1,\"timeMs\":0,"
					"\"attempts\":1,\"parkedMs\":5,\"error\":\"no sum\","
					"\"payload\":{\"x\":1}}]}"),
			   &out, &info),
		RT_OK);
	pr_buffer_add(&out, "", 1);
	assert_string_equal(out.data, "5:77:1  account/a/b  9  Opened  1970-01-01T00:00:00.000Z\n"
				      "  tried 1 time: no sum\n"
				      "  {\"x\":1}\n"
				      "... 2 more; --limit shows more\n");
	pr_buffer_clear(&out);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_projection_has_a_line),
		cmocka_unit_test(lines_stay_within_the_width),
		cmocka_unit_test(what_is_no_status_is_refused),
		cmocka_unit_test(a_bar_fills),
		cmocka_unit_test(parked_events_name_their_place),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
