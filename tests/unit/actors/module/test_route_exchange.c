/* What handles of routes may ask for, step by step, without a server. */
/* Threads: one. */
#include <string.h>

#include "actors/module/route_exchange.h"
#include "cmd/examples/account/account.pb-c.h"
#include "tests/support/test.h"

static struct troupe_http http;
static struct rt_arena arena;
static void (*handle)(const struct troupe_http_request *request, struct troupe_http *out);

static void run(const struct troupe_http_request *request, struct troupe_http *out)
{
	handle(request, out);
}

static const struct troupe_http_field parameters[] = {{"known", ""}, {0}};
static const struct troupe_route route = {
	.method = "GET", .path = "/x", .parameters = parameters, .handle = run};

static int set_up(void **state)
{
	(void)state;
	rt_arena_init(&arena, 0, 0);
	http = (struct troupe_http){.route = &route, .arena = &arena};
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	ac_exchange_done(&http);
	rt_arena_done(&arena);
	return 0;
}

static void step(void (*with)(const struct troupe_http_request *, struct troupe_http *))
{
	const struct troupe_http_request request = {0};
	handle = with;
	ac_exchange_step(&http, &request);
}

static void assert_text(int status, const char *text)
{
	assert_int_equal(http.want, AC_EXCHANGE_RESPONSE);
	assert_int_equal(http.status, status);
	assert_int_equal(http.text.size, strlen(text));
	assert_memory_equal(http.text.data, text, http.text.size);
}

static void deposits(const struct troupe_http_request *request, struct troupe_http *out)
{
	(void)request;
	char id[] = "bob";
	Account__Deposit command = ACCOUNT__DEPOSIT__INIT;
	command.amount = 5;
	troupe_http_command(out, "account", id, "Deposit", &command.base);
	id[0] = 'x'; /* was copied */
}

static void packs_a_command(void **state)
{
	(void)state;
	step(deposits);
	assert_int_equal(http.want, AC_EXCHANGE_COMMAND);
	assert_string_equal(http.id, "bob");
	assert_int_equal(http.payload.size, 2);
	assert_memory_equal(http.payload.data, "\x08\x05", 2);
}

static void names_one(const struct troupe_http_request *request, struct troupe_http *out)
{
	(void)request;
	troupe_http_invalid(out, "a", "must be %d", 1);
}

static void names_three(const struct troupe_http_request *request, struct troupe_http *out)
{
	names_one(request, out);
	troupe_http_invalid(out, "b", "is \"missing\"");
	troupe_http_invalid(out, "c", "too");
}

static void names_every_invalid_field(void **state)
{
	(void)state;
	step(names_one);
	assert_text(400, "{\"error\":\"validation\",\"field\":\"a\",\"message\":\"must be 1\"}");
	step(names_three);
	assert_text(400,
		"{\"error\":\"validation\",\"field\":\"a\",\"message\":\"must be 1\",\"fields\":["
		"{\"field\":\"a\",\"message\":\"must be 1\"},"
		"{\"field\":\"b\",\"message\":\"is \\\"missing\\\"\"},"
		"{\"field\":\"c\",\"message\":\"too\"}]}");
}

static void does_nothing(const struct troupe_http_request *request, struct troupe_http *out)
{
	(void)request;
	(void)out;
}

static void calls_twice(const struct troupe_http_request *request, struct troupe_http *out)
{
	deposits(request, out);
	deposits(request, out);
}

static void reads_what_it_did_not_declare(
	const struct troupe_http_request *request, struct troupe_http *out)
{
	(void)request;
	assert_null(troupe_http_parameter(out, "known"));
	(void)troupe_http_parameter(out, "unknown");
	troupe_http_respond(out, 204, NULL);
}

static void splits_the_response(const struct troupe_http_request *request, struct troupe_http *out)
{
	(void)request;
	troupe_http_header(out, "X", "a\r\nSet-Cookie: b");
	troupe_http_respond(out, 204, NULL);
}

static void answers_500_for_a_defect(void **state)
{
	(void)state;
	step(does_nothing);
	assert_text(500, "{\"error\":\"defect in this route: it neither calls nor responds\"}");
	step(calls_twice);
	assert_text(500,
		"{\"error\":\"defect in this route: it makes more than one call or response in one "
		"step\"}");
	step(reads_what_it_did_not_declare);
	assert_text(500, "{\"error\":\"defect in this route: it reads a parameter that it does not "
			 "declare\"}");
	step(splits_the_response);
	assert_text(500, "{\"error\":\"defect in this route: it puts a line break into a "
			 "header\"}");
	assert_null(http.headers);
}

static void shows_events(void **state)
{
	(void)state;
	Account__Standing standing = ACCOUNT__STANDING__INIT;
	troupe_http_event(&http, "first", &standing.base);
	troupe_http_event(&http, NULL, &standing.base);
	const char *expected = "event: first\ndata: {\"balance\":0}\n\ndata: {\"balance\":0}\n";
	assert_int_equal(http.text.size, strlen(expected));
	assert_memory_equal(http.text.data, expected, http.text.size);
}

static void says_who_asks(const struct troupe_http_request *request, struct troupe_http *out)
{
	(void)request;
	troupe_http_fail(out, 200, "%s", troupe_http_request_header(out, "X-Remote-User"));
}

static const char *ann(void *arg, const char *name)
{
	(void)arg;
	return strcmp(name, "X-Remote-User") == 0 ? "ann" : NULL;
}

static void reads_headers_of_the_request(void **state)
{
	(void)state;
	assert_null(troupe_http_request_header(&http, "X-Remote-User"));
	http.header = ann;
	step(says_who_asks);
	assert_text(200, "{\"error\":\"ann\"}");
}

static void refuses_a_parameter_that_the_route_does_not_declare(void **state)
{
	(void)state;
	assert_true(ac_exchange_declares(&http, "known"));
	assert_int_equal(http.want, AC_EXCHANGE_NOTHING);
	assert_false(ac_exchange_declares(&http, "knwon"));
	assert_text(400, "{\"error\":\"validation\",\"field\":\"knwon\","
			 "\"message\":\"there is no such parameter; there are known\"}");
}

/* ---- rows of views ---- */
static const char *rows;

static void shows_a_row(const struct troupe_http_request *request, struct troupe_http *out)
{
	const struct troupe_http_answer answer = {
		.found = true, .error = "", .json = rows, .json_size = strlen(rows)};
	(void)request;
	troupe_http_respond_row(out, &answer, "no such thing");
}

static void shows_rows(const struct troupe_http_request *request, struct troupe_http *out)
{
	const struct troupe_http_answer answer = {
		.found = true, .error = "", .json = rows, .json_size = strlen(rows)};
	(void)request;
	troupe_http_respond_rows(out, &answer, "things");
}

static void shows_a_row_without_nulls(void **state)
{
	(void)state;
	rows = "{\"rows\":[{\"a\":null,\"b\":\"x:null,\\\"}]\",\"c\":null,\"d\":1,\"e\":null}],"
	       "\"position\":\"f1.1\"}";
	step(shows_a_row);
	assert_text(200, "{\"b\":\"x:null,\\\"}]\",\"d\":1}");
	rows = "{\"rows\":[{\"a\":null}],\"position\":\"f1.1\"}";
	step(shows_a_row);
	assert_text(200, "{}");
	step(shows_rows);
	assert_text(200, "{\"things\":[{\"a\":null}]}");
}

static void shows_the_first_of_several_rows(void **state)
{
	(void)state;
	rows = "{\"rows\":[{\"a\":\"}\",\"b\":null},{\"a\":\"y\",\"b\":2}],\"position\":\"f1.1\"}";
	step(shows_a_row);
	assert_text(200, "{\"a\":\"}\"}");
}

static void looks_twice_for_a_row(void **state)
{
	(void)state;
	rows = "{\"rows\":[],\"position\":\"f1.1\"}";
	step(shows_a_row);
	assert_int_equal(http.want, AC_EXCHANGE_VIEW);
	assert_true(http.latest);
	step(shows_a_row);
	assert_text(404, "{\"error\":\"no such thing\"}");
}

/* ---- numbers behind the ? ---- */
static const char *given;
static int64_t number;

static const char *give(void *arg, const char *name)
{
	(void)arg;
	(void)name;
	return given;
}

static void reads_a_number(const struct troupe_http_request *request, struct troupe_http *out)
{
	(void)request;
	number = 7;
	if (troupe_http_number(out, "known", -1, 100, &number)) {
		troupe_http_respond(out, 204, NULL);
	}
}

static void reads_numbers_within_bounds(void **state)
{
	static const char *const wrong[] = {
		"", "-", "x", "1x", " 1", "+1", "-2", "101", "99999999999999999999"};
	(void)state;
	http.parameter = give;
	given = NULL;
	step(reads_a_number);
	assert_int_equal(number, 7);
	given = "-1";
	step(reads_a_number);
	assert_int_equal(http.status, 204);
	assert_int_equal(number, -1);
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		given = wrong[i];
		step(reads_a_number);
		assert_text(400, "{\"error\":\"validation\",\"field\":\"known\","
				 "\"message\":\"expected a number from -1 to 100\"}");
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(packs_a_command, set_up, tear_down),
		cmocka_unit_test_setup_teardown(names_every_invalid_field, set_up, tear_down),
		cmocka_unit_test_setup_teardown(answers_500_for_a_defect, set_up, tear_down),
		cmocka_unit_test_setup_teardown(shows_events, set_up, tear_down),
		cmocka_unit_test_setup_teardown(reads_headers_of_the_request, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			refuses_a_parameter_that_the_route_does_not_declare, set_up, tear_down),
		cmocka_unit_test_setup_teardown(shows_a_row_without_nulls, set_up, tear_down),
		cmocka_unit_test_setup_teardown(shows_the_first_of_several_rows, set_up, tear_down),
		cmocka_unit_test_setup_teardown(looks_twice_for_a_row, set_up, tear_down),
		cmocka_unit_test_setup_teardown(reads_numbers_within_bounds, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
