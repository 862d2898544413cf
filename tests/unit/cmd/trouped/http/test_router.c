/* Which route a path leads to, and what the pieces of a path become. */
#include <string.h>

#include "cmd/trouped/http/router.h"
#include "tests/support/test.h"

static const struct troupe_route routes[] = {
	{.method = "GET", .path = "/accounts"},
	{.method = "POST", .path = "/accounts"},
	{.method = "GET", .path = "/accounts/{id}"},
	{.method = "GET", .path = "/accounts/richest"},
	{.method = "POST", .path = "/accounts/{id}/deposits"},
	{.method = "GET", .path = "/{type}/{id}/events"},
	{.method = "GET", .path = "/{type}/{id}/{query}"},
	{.method = "GET", .path = "/"},
};

static struct td_router *router;
static struct rt_arena arena;

static int set_up(void **state)
{
	(void)state;
	rt_arena_init(&arena, 0, 0);
	router = td_router_new();
	for (size_t i = 0; i < sizeof(routes) / sizeof(routes[0]); i++) {
		const struct td_route given = {.application = "test", .route = &routes[i]};
		assert_err(td_router_add(router, &given, NULL), RT_OK);
	}
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	td_router_free(router);
	rt_arena_done(&arena);
	return 0;
}

static const char *path_for(const char *method, const char *path, struct td_route_match *out)
{
	td_router_find(router, NULL, method, path, &arena, out);
	return out->route == NULL ? "none" : out->route->route->path;
}

static void finds_the_most_exact_route(void **state)
{
	(void)state;
	struct td_route_match match;
	assert_string_equal(path_for("GET", "/", &match), "/");
	assert_string_equal(path_for("GET", "/accounts", &match), "/accounts");
	assert_string_equal(path_for("GET", "/accounts/richest", &match), "/accounts/richest");
	assert_string_equal(path_for("GET", "/accounts/x", &match), "/accounts/{id}");
	assert_string_equal(match.path[0], "x");
	assert_string_equal(path_for("GET", "/a/b/events", &match), "/{type}/{id}/events");
	assert_string_equal(path_for("GET", "/a/b/c", &match), "/{type}/{id}/{query}");
	assert_string_equal(match.path[2], "c");
	assert_string_equal(path_for("HEAD", "/accounts", &match), "/accounts");
}

static void says_which_methods_there_are(void **state)
{
	(void)state;
	struct td_route_match match;
	assert_string_equal(path_for("DELETE", "/accounts", &match), "none");
	assert_string_equal(match.allow, "GET, HEAD, POST");
	assert_string_equal(path_for("GET", "/accounts/x/deposits/y", &match), "none");
	assert_string_equal(match.allow, "");
	assert_string_equal(path_for("GET", "/accounts/", &match), "none");
	assert_string_equal(match.allow, "");
}

static void decodes_each_piece_for_itself(void **state)
{
	(void)state;
	struct td_route_match match;
	assert_string_equal(path_for("GET", "/accounts/a%2Fb%c3%a4+", &match), "/accounts/{id}");
	assert_string_equal(match.path[0], "a/b\xc3\xa4+");
	const char *const malformed[] = {"/accounts/%", "/accounts/%4", "/accounts/%zz",
		"/accounts/%00", "/accounts/%ff", "x"};
	for (size_t i = 0; i < sizeof(malformed) / sizeof(malformed[0]); i++) {
		assert_string_equal(path_for("GET", malformed[i], &match), "none");
		assert_true(match.malformed);
	}
	assert_string_equal(td_decode(&arena, "a+b%2B", 6, true), "a b+");
}

static void refuses_two_routes_for_one_request(void **state)
{
	(void)state;
	const struct troupe_route same = {.method = "GET", .path = "/accounts/{name}"};
	const struct troupe_route wrong[] = {{.method = "LOOK", .path = "/x"},
		{.method = "GET", .path = "x"},
		{.method = "GET", .path = "/{a}/{b}/{c}/{d}/{e}/{f}/{g}/{h}/{i}"}};
	struct rt_errinfo info = {0};
	assert_err(td_router_add(router, &(struct td_route){.route = &same}, &info), RT_E_EXISTS);
	assert_string_equal(info.text, "the HTTP server: GET /accounts/{name} is a route of test "
				       "already (/accounts/{id})");
	for (size_t i = 0; i < 3; i++) {
		assert_err(td_router_add(router, &(struct td_route){.route = &wrong[i]}, &info),
			RT_E_INVAL);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(finds_the_most_exact_route, set_up, tear_down),
		cmocka_unit_test_setup_teardown(says_which_methods_there_are, set_up, tear_down),
		cmocka_unit_test_setup_teardown(decodes_each_piece_for_itself, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			refuses_two_routes_for_one_request, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
