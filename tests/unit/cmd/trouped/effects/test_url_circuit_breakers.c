/* Which URLs of a destination the circuit breakers hold back. */
#include <stdio.h>

#include "cmd/trouped/effects/url_circuit_breakers.h"
#include "tests/support/test.h"

static struct td_paths paths;
static struct td_path root;
static uint64_t now_ms;

static int begin(void **state)
{
	(void)state;
	td_paths_init(&paths);
	td_path_root_init(&root);
	now_ms = 1000000;
	return 0;
}

static int end(void **state)
{
	(void)state;
	td_path_root_done(&paths, &root);
	assert_true(LIST_EMPTY(&paths.restricted));
	assert_int_equal(paths.healthy.count + paths.failing.count + root.open, 0);
	return 0;
}

static bool admits(const char *url)
{
	return td_path_admits(td_path_find(&paths, &root, rt_bytes_str(url)), now_ms);
}

static struct td_path *start(const char *url, const void *request)
{
	struct td_path *path = td_path_acquire(&paths, &root, rt_bytes_str(url), true);
	assert_true(td_path_admits(path, now_ms));
	td_path_begin(path, request, now_ms);
	return path;
}

static void finish(struct td_path *path, const void *request, enum td_outcome outcome)
{
	td_path_end(&paths, path, request, outcome, now_ms, now_ms);
	td_path_release(&paths, path);
}

static void request(uint32_t times, const char *url, enum td_outcome outcome)
{
	for (uint32_t i = 0; i < times; i++) {
		finish(start(url, url), url, outcome);
	}
}

/* Each request has a URL of its own: the prefix and a number. */
static void request_numbered(uint32_t times, const char *prefix, enum td_outcome outcome)
{
	static unsigned number;
	char url[64];
	for (uint32_t i = 0; i < times; i++) {
		snprintf(url, sizeof(url), "%s%u", prefix, number++);
		request(1, url, outcome);
	}
}

static void pauses_double_up_to_30_s_and_an_answer_ends_them(void **state)
{
	static const uint32_t pauses_ms[] = {1000, 2000, 4000, 8000, 16000, 30000, 30000};
	(void)state;
	request(5, "/a", TD_OUTCOME_UNREACHABLE);
	for (size_t i = 0; i < sizeof(pauses_ms) / sizeof(pauses_ms[0]); i++) {
		now_ms += pauses_ms[i] - 1;
		assert_false(admits("/a") || admits("/b"));
		now_ms++;
		request(1, "/a", TD_OUTCOME_UNREACHABLE);
	}
	now_ms += 30000;
	request(1, "/a", TD_OUTCOME_HEALTHY);
	request(5, "/a", TD_OUTCOME_UNREACHABLE);
	assert_false(admits("/a"));
	now_ms += 1000;
	assert_true(admits("/a"));
}

static void one_probe_goes_at_a_time(void **state)
{
	request(5, "/a", TD_OUTCOME_UNHEALTHY);
	now_ms += 1000;
	struct td_path *probe = start("/a", state);
	now_ms += 100000;
	assert_false(admits("/a"));
	finish(probe, state, TD_OUTCOME_NOT_SENT);
	assert_true(admits("/a") && root.open == 1);
}

static void requests_that_fail_together_make_one_pause(void **state)
{
	struct td_path *sent[16];
	(void)state;
	for (size_t i = 0; i < 16; i++) {
		sent[i] = start("/a", &sent[i]);
	}
	for (size_t i = 0; i < 16; i++) {
		finish(sent[i], &sent[i], TD_OUTCOME_UNHEALTHY);
	}
	assert_false(admits("/a"));
	now_ms += 1000;
	assert_true(admits("/a"));
}

static void failures_count_only_in_a_row(void **state)
{
	(void)state;
	for (int i = 0; i < 10; i++) {
		request(4, "/a", TD_OUTCOME_UNHEALTHY);
		request(1, "/a", TD_OUTCOME_HEALTHY);
	}
	request(5, "/a", TD_OUTCOME_UNHEALTHY);
	assert_false(admits("/a"));
}

static void failing_urls_hold_back_no_other_however_many_they_are(void **state)
{
	char url[32];
	(void)state;
	for (int i = 0; i < 50; i++) {
		snprintf(url, sizeof(url), "/hook?tenant=%d", i);
		request(5, url, TD_OUTCOME_UNHEALTHY);
		assert_false(admits(url));
	}
	request(5, "/", TD_OUTCOME_UNHEALTHY);
	assert_true(admits("/hook?tenant=50") && admits("/hook") && admits("/other"));
}

static void urls_with_an_id_fail_as_their_prefix(void **state)
{
	(void)state;
	request_numbered(5, "/orders/", TD_OUTCOME_UNHEALTHY);
	request_numbered(5, "/send?to=7&id=", TD_OUTCOME_UNHEALTHY);
	assert_false(admits("/orders/new") || admits("/send?to=7&id=new"));
	assert_true(admits("/parcels/1") && admits("/send?to=8&id=new"));
	request_numbered(5, "/", TD_OUTCOME_UNHEALTHY);
	assert_false(admits("/parcels/1"));
}

static void a_prefix_stays_closed_for_a_minute_after_a_response(void **state)
{
	(void)state;
	request(1, "/orders/good", TD_OUTCOME_HEALTHY);
	now_ms += 59999;
	request_numbered(100, "/orders/", TD_OUTCOME_UNHEALTHY);
	now_ms++;
	request_numbered(5, "/orders/", TD_OUTCOME_UNHEALTHY);
	assert_false(admits("/orders/good"));
}

static void a_connection_ends_the_pause_of_a_host_that_was_down(void **state)
{
	(void)state;
	request(5, "/a", TD_OUTCOME_UNREACHABLE);
	now_ms += 1000;
	request(1, "/a", TD_OUTCOME_UNHEALTHY);
	assert_true(admits("/b"));
}

static void a_stalled_url_admits_nothing_until_its_requests_end(void **state)
{
	struct td_path *path = start("/a", state);
	td_path_stall(&paths, path);
	assert_true(!admits("/a") && admits("/b"));
	finish(path, state, TD_OUTCOME_UNHEALTHY);
	assert_true(admits("/a"));
}

static void sound_urls_are_forgotten_before_an_open_breaker(void **state)
{
	(void)state;
	request(5, "/bad", TD_OUTCOME_UNHEALTHY);
	request_numbered(10000, "/orders/", TD_OUTCOME_HEALTHY);
	assert_int_equal(paths.healthy.count, 4096);
	assert_false(admits("/bad"));
}

static void the_breaker_of_a_url_that_is_no_longer_used_closes(void **state)
{
	(void)state;
	request(5, "/bad", TD_OUTCOME_UNHEALTHY);
	td_path_root_expire(&paths, &root, now_ms + 600000);
	assert_int_equal(root.open, 1);
	td_path_root_expire(&paths, &root, now_ms + 1000000);
	assert_int_equal(root.open, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(pauses_double_up_to_30_s_and_an_answer_ends_them),
		TEST(one_probe_goes_at_a_time),
		TEST(requests_that_fail_together_make_one_pause),
		TEST(failures_count_only_in_a_row),
		TEST(failing_urls_hold_back_no_other_however_many_they_are),
		TEST(urls_with_an_id_fail_as_their_prefix),
		TEST(a_prefix_stays_closed_for_a_minute_after_a_response),
		TEST(a_connection_ends_the_pause_of_a_host_that_was_down),
		TEST(a_stalled_url_admits_nothing_until_its_requests_end),
		TEST(sound_urls_are_forgotten_before_an_open_breaker),
		TEST(the_breaker_of_a_url_that_is_no_longer_used_closes),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
