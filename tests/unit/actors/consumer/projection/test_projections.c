#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/event_browser/browser.h"
#include "cmd/examples/account/views.h"
#include "runtime/base/clock.h"
#include "tests/support/readbed.h"
#include "tests/support/sums.h"

static const struct troupe_projection *const all[] = {&sums_projection, &sums_strict, &sums_slow,
	&sums_tagged, &account_totals_projection, &account_list_projection, &browser_projection,
	NULL};

static void start(struct readbed *bed, const char *name)
{
	const char *names[] = {name, NULL};
	readbed_start(bed, names);
}

/* ---- tests ---- */
static void shows_what_was_answered(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	readbed_start(&bed, NULL);
	for (int i = 1; i <= 20; i++) {
		char id[8];
		snprintf(id, sizeof(id), "a%d", i % 3);
		if (i <= 3) {
			readbed_do(&bed, id, "Open", "{}");
		}
		readbed_do(&bed, id, "Deposit", "{\"amount\":5}");
		assert_err(readbed_ask(&bed, "sums", "all", "{}", bed.position), RT_OK);
		assert_int_equal(readbed_number(&bed, "sum"), 5 * i);
	}
	char end[128];
	readbed_at_end(&bed, end, sizeof(end));
	assert_err(readbed_ask(&bed, "bank_totals", "totals", "", end), RT_OK);
	assert_int_equal(readbed_number(&bed, "accounts"), 3);
	assert_int_equal(readbed_number(&bed, "total"), 100);
	assert_err(readbed_ask(&bed, "account_list", "account", "{\"id\":\"a1\"}", end), RT_OK);
	assert_int_equal(readbed_number(&bed, "balance"), 35);
	assert_int_equal(readbed_number(&bed, "last_seq"), 8);
	assert_err(readbed_ask(&bed, "account_list", "richest", "{\"limit\":1}", end), RT_OK);
	assert_non_null(strstr(bed.text.data, "{\"rows\":[{\"id\":\"a1\""));
	assert_err(readbed_ask(&bed, "event_browser", "entity",
			   "{\"type\":\"account\",\"id\":\"a2\",\"limit\":2}", end),
		RT_OK);
	assert_non_null(strstr(bed.text.data, "\"event\":\"AccountOpened\""));
	assert_non_null(strstr(bed.text.data, "{\\\"amount\\\":5,"));
	assert_err(readbed_ask(&bed, "event_browser", "search",
			   "{\"event\":\"MoneyDeposited\",\"limit\":1}", end),
		RT_OK);
	assert_err(ac_projections_call(
			   bed.projections, "list", rt_bytes_str("{}"), &bed.text, &bed.info),
		RT_OK);
	assert_true(ac_projections_caught_up(bed.projections));
	readbed_done(&bed);
}

/* What comes too early waits instead of being turned away. */
static void serves_from_the_first_moment(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	readbed_do(&bed, "a", "Open", "{}");
	for (int round = 0; round < 3; round++) {
		start(&bed, "sums");
		assert_err(readbed_ask(&bed, "sums", "all", "", ""), RT_OK);
		readbed_stop(&bed);
		start(&bed, "sums");
		assert_err(readbed_call(&bed, "rebuild", "sums", NULL), RT_OK);
		readbed_wait_status(&bed, "sums", "\"rebuild\":\"done\"");
		readbed_stop(&bed);
		start(&bed, "sums");
		assert_err(readbed_call(&bed, "reset", "sums", "\"to\":\"beginning\""), RT_OK);
		sums_check(&bed, "sums", 0, 1);
		readbed_stop(&bed);
	}
	readbed_done(&bed);
}

static void names_what_is_wrong(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	start(&bed, "account_list");
	readbed_do(&bed, "a", "Open", "{}");
	assert_err(readbed_ask(&bed, "sums", "all", "", ""), RT_E_NOTFOUND);
	assert_err(readbed_ask(&bed, "account_list", "none", "", ""), RT_E_NOTFOUND);
	assert_err(readbed_ask(&bed, "account_list", "account", "", bed.position), RT_E_INVAL);
	assert_string_equal(bed.text.data, "query account needs the parameter id");
	assert_err(readbed_ask(&bed, "account_list", "account", "{\"id\":5}", ""), RT_E_INVAL);
	assert_string_equal(bed.text.data, "parameter id: expected text");
	assert_err(readbed_ask(&bed, "account_list", "account", "{\"x\":5}", ""), RT_E_INVAL);
	assert_err(readbed_ask(&bed, "account_list", "accounts",
			   "{\"limit\":\"99999999999999999999\"}", ""),
		RT_E_INVAL);
	assert_string_equal(
		bed.text.data, "parameter limit: expected a whole number of 64 bits at most");
	assert_err(readbed_ask(&bed, "account_list", "accounts", "", "9:1"), RT_E_INVAL);
	assert_err(readbed_call(&bed, "jump", "account_list", NULL), RT_E_NOTFOUND);
	assert_err(readbed_call(&bed, "pause", "none", NULL), RT_E_NOTFOUND);
	assert_err(readbed_call(&bed, "reset", "account_list", NULL), RT_E_INVAL);
	assert_err(readbed_call(&bed, "drop", "account_list", NULL), RT_E_INVAL);
	assert_err(readbed_call(&bed, "skip", "account_list", NULL), RT_E_INVAL);
	assert_err(readbed_call(&bed, "abort", "account_list", NULL), RT_E_NOTFOUND);
	assert_err(readbed_call(&bed, "swap-back", "account_list", NULL), RT_E_NOTFOUND);
	/* A position that is never reached. */
	const struct ac_projection_query late = {
		.query = "accounts", .position = "0:1000000", .timeout_ms = 30};
	assert_err(readbed_query(bed.projections, "account_list", &late, &bed.text, &bed.info),
		RT_E_TIMEOUT);
	assert_non_null(strstr(bed.info.text, "the view is at 0:"));
	readbed_done(&bed);
}

/* The filter lets nothing through: that there is nothing is known at once all the same. */
static void a_filter_does_not_delay_who_waits_for_a_position(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	start(&bed, "tagged");
	readbed_do(&bed, "a", "Open", "{}");
	for (int i = 0; i < 20; i++) {
		readbed_do(&bed, "a", "Deposit", "{\"amount\":1}");
		const struct ac_projection_query question = {
			.query = "all", .position = bed.position, .timeout_ms = 3000};
		bed.text.size = 0;
		assert_err(
			readbed_query(bed.projections, "tagged", &question, &bed.text, &bed.info),
			RT_OK);
		assert_int_equal(readbed_number(&bed, "events"), 0);
	}
	readbed_wait_status(&bed, "tagged", "\"lagEvents\":0");
	readbed_done(&bed);
}

static void refuses_a_type_that_is_not_loaded(void **state)
{
	(void)state;
	struct readbed bed;
	static const char *const types[] = {"account", "order", NULL};
	struct troupe_projection orders = sums_projection;
	orders.name = "orders";
	orders.types = types;
	const struct troupe_projection *const one[] = {&orders, NULL};
	readbed_open(&bed, one);
	const struct ac_projections_options options = {.registry = bed.registry,
		.view_url = bed.view_url,
		.feed_url = bed.feed_url,
		.instance = "one"};
	assert_err(ac_projections_open(&options, &bed.projections, &bed.info), RT_E_NOTFOUND);
	assert_string_equal(bed.info.text, "projection orders: the aggregate type order is not "
					   "loaded here; for the events of workers set `raw`");
	readbed_done(&bed);
}

/* Before anybody asks it; the view is filled all the same. */
static void a_query_that_cannot_run_is_told(void **state)
{
	(void)state;
	struct readbed bed;
	static const struct troupe_parameter parameters[] = {{"id", TROUPE_TEXT, NULL}, {0}};
	static const struct troupe_view_query queries[] = {
		{"good", "SELECT sum FROM sums WHERE id = $1", parameters},
		{"typo", "SELECT sun FROM sums", NULL}, {0}};
	struct troupe_projection typo = sums_projection;
	typo.queries = queries;
	const struct troupe_projection *const one[] = {&typo, NULL};
	readbed_open(&bed, one);
	readbed_start(&bed, NULL);
	readbed_wait_status(&bed, "sums", "\"error\":\"query typo: no such column: sun\"");
	readbed_do(&bed, "a", "Open", "{}");
	readbed_do(&bed, "a", "Deposit", "{\"amount\":5}");
	assert_err(readbed_ask(&bed, "sums", "good", "{\"id\":\"a\"}", bed.position), RT_OK);
	assert_int_equal(readbed_number(&bed, "sum"), 5);
	readbed_done(&bed);
}

static void counts_each_event_once_over_restarts(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	for (int round = 1; round <= 5; round++) {
		start(&bed, "sums");
		readbed_deposit_many(&bed, 2000, 50, 3);
		if (round == 5) {
			sums_check(&bed, "sums", 30000, 10050);
		}
		readbed_stop(&bed);
	}
	readbed_done(&bed);
}

static void parks_a_poison_event_and_goes_on(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	atomic_store(&sums_poisoned, true);
	atomic_store(&sums_tries, 0);
	readbed_deposit_many(&bed, 100, 10, 1);
	readbed_do(&bed, "p3", "Deposit", "{\"amount\":1000,\"ref\":\"poison\"}");
	readbed_deposit_many(&bed, 100, 10, 1);
	start(&bed, "sums");
	char end[128];
	readbed_at_end(&bed, end, sizeof(end));
	assert_err(readbed_ask(&bed, "sums", "all", "", end), RT_OK);
	assert_int_equal(readbed_number(&bed, "sum"), 200);
	assert_int_equal(readbed_number(&bed, "accounts"), 10);
	assert_int_equal(readbed_number(&bed, "parked"), 1); /* the sum is not the whole */
	assert_int_equal(atomic_load(&sums_tries), 5);
	uint64_t now_ms = rt_clock_wall_ms();
	assert_err(readbed_call(&bed, "parked", "sums", NULL), RT_OK);
	assert_in_range(readbed_number(&bed, "parkedMs"), now_ms - 60000, now_ms);
	assert_int_equal(readbed_number(&bed, "count"), 1);
	assert_non_null(strstr(bed.text.data, "poison of p3"));
	assert_non_null(strstr(bed.text.data, "\"payload\":{\"amount\":1000"));
	assert_int_equal(readbed_number(&bed, "attempts"), 5);
	/* Still poison, then not. */
	assert_err(readbed_call(&bed, "redrive", "sums", NULL), RT_OK);
	assert_string_equal(bed.text.data, "{\"applied\":0,\"failed\":1}");
	readbed_stop(&bed);
	atomic_store(&sums_poisoned, false);
	start(&bed, "sums");
	readbed_wait_status(&bed, "sums", "\"parked\":1");
	assert_err(readbed_call(&bed, "redrive", "sums", NULL), RT_OK);
	assert_string_equal(bed.text.data, "{\"applied\":1,\"failed\":0}");
	assert_err(readbed_ask(&bed, "sums", "all", "", end), RT_OK);
	assert_int_equal(readbed_number(&bed, "sum"), 1200);
	assert_int_equal(readbed_number(&bed, "events"), 211);
	readbed_wait_status(&bed, "sums", "\"parked\":0");
	readbed_done(&bed);
}

static void stops_at_a_poison_event_until_told(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	atomic_store(&sums_poisoned, true);
	readbed_do(&bed, "a", "Open", "{}");
	start(&bed, "strict");
	readbed_do(&bed, "a", "Deposit", "{\"amount\":1}");
	readbed_do(&bed, "a", "Deposit", "{\"amount\":10,\"ref\":\"poison\"}");
	readbed_do(&bed, "a", "Deposit", "{\"amount\":100}");
	readbed_wait_status(&bed, "strict", "\"state\":\"stopped\"");
	assert_non_null(strstr(bed.text.data, "poison of a"));
	assert_true(readbed_number(&bed, "lagEvents") >= 2);
	assert_err(readbed_ask(&bed, "strict", "all", "", ""), RT_OK);
	assert_int_equal(readbed_number(&bed, "sum"), 1);
	/* Tried again: stops again. Skipped: parked, and goes on. */
	assert_err(readbed_call(&bed, "resume", "strict", NULL), RT_OK);
	readbed_wait_status(&bed, "strict", "\"state\":\"stopped\"");
	assert_err(readbed_call(&bed, "skip", "strict", NULL), RT_OK);
	assert_err(readbed_ask(&bed, "strict", "all", "", bed.position), RT_OK);
	assert_int_equal(readbed_number(&bed, "sum"), 101);
	assert_err(readbed_call(&bed, "drop", "strict", "\"all\":true"), RT_OK);
	assert_string_equal(bed.text.data, "{\"dropped\":1}");
	atomic_store(&sums_poisoned, false);
	readbed_done(&bed);
}

/* Once caught up is not caught up for ever. */
static void who_stood_still_has_to_catch_up(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	start(&bed, "slow");
	readbed_wait_status(&bed, "slow", "\"caughtUp\":true");
	assert_err(readbed_call(&bed, "pause", "slow", NULL), RT_OK);
	assert_true(ac_projections_caught_up(bed.projections)); /* who paused it knows */
	readbed_deposit_many(&bed, 300, 10, 1);
	atomic_store(&sums_pause_ms, 10);
	assert_err(readbed_call(&bed, "resume", "slow", NULL), RT_OK);
	assert_non_null(strstr(bed.text.data, "\"caughtUp\":false"));
	assert_false(ac_projections_caught_up(bed.projections));
	atomic_store(&sums_pause_ms, 0);
	readbed_wait_status(&bed, "slow", "\"caughtUp\":true");
	assert_true(ac_projections_caught_up(bed.projections));
	readbed_done(&bed);
}

static void pauses_over_a_restart(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	start(&bed, "sums");
	readbed_deposit_many(&bed, 100, 10, 1);
	sums_check(&bed, "sums", 100, 110);
	assert_err(readbed_call(&bed, "pause", "sums", NULL), RT_OK);
	assert_non_null(strstr(bed.text.data, "\"state\":\"paused\""));
	readbed_deposit_many(&bed, 100, 10, 1);
	readbed_stop(&bed);
	start(&bed, "sums");
	readbed_wait_status(&bed, "sums", "\"state\":\"paused\"");
	readbed_wait_status(&bed, "sums", "\"instances\":1");
	assert_true(readbed_number(&bed, "lagEvents") >= 100);
	assert_err(readbed_ask(&bed, "sums", "all", "", ""), RT_OK);
	assert_int_equal(readbed_number(&bed, "sum"), 100);
	assert_err(readbed_call(&bed, "resume", "sums", NULL), RT_OK);
	sums_check(&bed, "sums", 200, 210);
	readbed_wait_status(&bed, "sums", "\"lagEvents\":0,\"lagMs\":0");
	readbed_done(&bed);
}

/* One in which nothing happens. */
static uint64_t quiet_millisecond(void)
{
	uint64_t first_ms = rt_clock_wall_ms();
	uint64_t now_ms;
	do {
		now_ms = rt_clock_wall_ms();
	} while (now_ms < first_ms + 2);
	return now_ms;
}

/* In shards of so many events that not each is looked at. */
static void finds_a_time_among_many(void **state)
{
	(void)state;
	struct readbed bed;
	uint64_t at_ms[5];
	char json[64];
	readbed_open(&bed, all);
	for (int i = 0; i < 5; i++) {
		at_ms[i] = quiet_millisecond();
		readbed_deposit_many(&bed, 6000, 2, 1);
	}
	start(&bed, "sums");
	for (int i = 0; i < 5; i++) {
		snprintf(json, sizeof(json), "\"time_ms\":%llu,\"clear\":true",
			(unsigned long long)at_ms[i]);
		assert_err(readbed_call(&bed, "reset", "sums", json), RT_OK);
		readbed_wait_status(&bed, "sums", "\"lagEvents\":0");
		assert_err(readbed_ask(&bed, "sums", "all", "", ""), RT_OK);
		assert_int_equal(readbed_number(&bed, "sum"), (5 - i) * 6000);
	}
	readbed_done(&bed);
}

static void resets_to_the_beginning_a_position_a_time_and_the_end(void **state)
{
	(void)state;
	struct readbed bed;
	char middle[128];
	char json[256];
	readbed_open(&bed, all);
	start(&bed, "sums");
	readbed_deposit_many(&bed, 500, 10, 1);
	readbed_at_end(&bed, middle, sizeof(middle));
	sums_check(&bed, "sums", 500, 510);
	uint64_t before_ms = quiet_millisecond();
	readbed_deposit_many(&bed, 300, 10, 1);
	sums_check(&bed, "sums", 800, 810);
	assert_err(readbed_call(&bed, "reset", "sums", "\"to\":\"beginning\""), RT_OK);
	sums_check(&bed, "sums", 800, 810);
	snprintf(json, sizeof(json), "\"to\":\"%s\",\"clear\":true", middle);
	assert_err(readbed_call(&bed, "reset", "sums", json), RT_OK);
	readbed_wait_status(&bed, "sums", "\"lagEvents\":0");
	assert_err(readbed_ask(&bed, "sums", "all", "", ""), RT_OK);
	assert_int_equal(readbed_number(&bed, "sum"), 300);
	snprintf(json, sizeof(json), "\"time_ms\":%llu,\"clear\":true",
		(unsigned long long)before_ms);
	assert_err(readbed_call(&bed, "reset", "sums", json), RT_OK);
	readbed_wait_status(&bed, "sums", "\"lagEvents\":0");
	assert_err(readbed_ask(&bed, "sums", "all", "", ""), RT_OK);
	assert_int_equal(readbed_number(&bed, "sum"), 300);
	assert_err(readbed_call(&bed, "reset", "sums", "\"to\":\"end\",\"clear\":true"), RT_OK);
	readbed_deposit_many(&bed, 10, 10, 1);
	readbed_wait_status(&bed, "sums", "\"lagEvents\":0");
	assert_err(readbed_ask(&bed, "sums", "all", "", ""), RT_OK);
	assert_int_equal(readbed_number(&bed, "sum"), 10);
	readbed_done(&bed);
}

/* ---- rebuild ---- */
struct watcher {
	struct readbed *bed;
	_Atomic bool stop;
	int64_t last, questions, steps_back, failures;
};

static void watch(void *arg)
{
	struct watcher *watcher = arg;
	struct pr_buffer text = {0};
	const struct ac_projection_query question = {
		.query = "all", .position = "", .timeout_ms = 5000};
	while (!atomic_load(&watcher->stop)) {
		struct rt_errinfo info;
		text.size = 0;
		rt_err err =
			readbed_query(watcher->bed->projections, "sums", &question, &text, &info);
		pr_buffer_add(&text, "", 1);
		const char *at = err == RT_OK ? strstr(text.data, "\"events\":") : NULL;
		int64_t events = at == NULL ? -1 : strtoll(at + 9, NULL, 10);
		watcher->failures += at == NULL;
		watcher->steps_back += at != NULL && events < watcher->last;
		watcher->last = at != NULL ? events : watcher->last;
		watcher->questions++;
	}
	pr_buffer_clear(&text);
}

static void rebuilds_while_events_arrive(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	start(&bed, "sums");
	readbed_deposit_many(&bed, 5000, 100, 1);
	sums_check(&bed, "sums", 5000, 5100);
	struct watcher watcher = {.bed = &bed};
	uv_thread_t thread;
	assert_int_equal(uv_thread_create(&thread, watch, &watcher), 0);
	int64_t sum = 5000;
	for (int round = 0; round < 3; round++) {
		assert_err(readbed_call(&bed, "rebuild", "sums", NULL), RT_OK);
		do {
			readbed_deposit_many(&bed, 500, 100, 1);
			sum += 500;
			assert_err(readbed_call(&bed, "status", "sums", NULL), RT_OK);
		} while (strstr(bed.text.data, "\"rebuild\":{") != NULL);
		if (strstr(bed.text.data, "\"rebuild\":\"done\"") == NULL) {
			print_error("%s\n", bed.text.data);
		}
		assert_non_null(strstr(bed.text.data, "\"rebuild\":\"done\""));
	}
	sums_check(&bed, "sums", sum, sum + 100);
	atomic_store(&watcher.stop, true);
	uv_thread_join(&thread);
	assert_int_equal(watcher.failures, 0);
	assert_int_equal(watcher.steps_back, 0);
	assert_true(watcher.questions > 100);
	assert_err(readbed_call(&bed, "swap-back", "sums", NULL), RT_OK);
	sums_check(&bed, "sums", sum, sum + 100);
	readbed_done(&bed);
}

/* Rebuilds under load until one is seen to hold the live view. Returns how many were deposited. */
static int64_t rebuild_until_held(struct readbed *bed)
{
	int64_t sum = 0;
	do {
		assert_err(readbed_call(bed, "status", "slow", NULL), RT_OK);
		if (strstr(bed->text.data, "\"rebuild\":{") == NULL) {
			assert_err(readbed_call(bed, "rebuild", "slow", NULL), RT_OK);
		}
		readbed_deposit_many(bed, 20, 10, 1);
		sum += 20;
	} while (strstr(bed->text.data, "\"state\":\"held\"") == NULL);
	return sum;
}

static void a_pause_holds_in_the_view_that_takes_its_place(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	start(&bed, "slow");
	readbed_deposit_many(&bed, 500, 10, 1);
	sums_check(&bed, "slow", 500, 510);
	atomic_store(&sums_pause_ms, 1); /* so that the live view is held for long */
	int64_t sum = 500 + rebuild_until_held(&bed);
	assert_err(readbed_call(&bed, "pause", "slow", NULL), RT_OK);
	atomic_store(&sums_pause_ms, 0);
	readbed_wait_status(&bed, "slow", "\"rebuild\":\"done\"");
	readbed_wait_status(&bed, "slow", "\"state\":\"paused\"");
	assert_err(readbed_call(&bed, "resume", "slow", NULL), RT_OK);
	sums_check(&bed, "slow", sum, sum + 10);
	readbed_done(&bed);
}

/* In the middle of a rebuild, too: the new view has nothing of the old store. */
static void a_store_begins_anew_while_views_are_built(void **state)
{
	(void)state;
	static const char *const both[] = {"sums", "slow", NULL};
	struct readbed bed;
	readbed_open(&bed, all);
	readbed_start(&bed, both);
	readbed_deposit_many(&bed, 500, 10, 1);
	sums_check(&bed, "slow", 500, 510);
	sums_check(&bed, "sums", 500, 510);
	atomic_store(&sums_pause_ms, 3);
	assert_err(readbed_call(&bed, "rebuild", "slow", NULL), RT_OK);
	readbed_wait_status(&bed, "slow", "\"rebuild\":{\"generation\":2,\"state\":\"running\"");
	readbed_begin_anew(&bed);
	atomic_store(&sums_pause_ms, 0);
	readbed_do(&bed, "a", "Open", "{}");
	readbed_do(&bed, "a", "Deposit", "{\"amount\":7}");
	for (size_t i = 0; i < 2; i++) {
		readbed_wait_status(&bed, both[i], "\"rebuild\":\"done\"");
		readbed_wait_status(&bed, both[i], "\"state\":\"running\"");
		sums_check(&bed, both[i], 7, 2);
	}
	readbed_done(&bed);
}

/* Nobody is told the other past; who resets it has decided. */
static void a_view_of_another_history_is_refused_until_it_is_made_good(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	start(&bed, "slow");
	readbed_deposit_many(&bed, 100, 10, 1);
	sums_check(&bed, "slow", 100, 110);
	readbed_stop(&bed);
	readbed_begin_anew(&bed);
	readbed_deposit_many(&bed, 300, 10, 1);
	atomic_store(&sums_pause_ms, 20); /* the new one takes 6 s */
	start(&bed, "slow");
	readbed_wait_status(&bed, "slow", "\"state\":\"another history\"");
	assert_non_null(strstr(bed.text.data, "\"lagEvents\":null"));
	assert_false(ac_projections_caught_up(bed.projections));
	const struct ac_projection_query question = {
		.query = "all", .position = "", .timeout_ms = 20};
	assert_err(readbed_query(bed.projections, "slow", &question, &bed.text, &bed.info),
		RT_E_UNAVAILABLE);
	assert_non_null(strstr(bed.info.text, "does not match the store's event history"));
	assert_err(readbed_call(&bed, "reset", "slow", "\"to\":\"beginning\""), RT_OK);
	atomic_store(&sums_pause_ms, 0);
	sums_check(&bed, "slow", 300, 310);
	readbed_wait_status(&bed, "slow", "\"state\":\"running\"");
	readbed_done(&bed);
}

static void a_rebuild_goes_on_after_a_restart(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	start(&bed, "slow");
	readbed_deposit_many(&bed, 500, 10, 1);
	sums_check(&bed, "slow", 500, 510);
	atomic_store(&sums_pause_ms, 10); /* it takes 5 s */
	assert_err(readbed_call(&bed, "rebuild", "slow", NULL), RT_OK);
	assert_non_null(strstr(bed.text.data, "\"rebuild\":{"));
	readbed_stop(&bed);
	atomic_store(&sums_pause_ms, 0);
	start(&bed, "slow");
	readbed_wait_status(&bed, "slow", "\"rebuild\":\"done\"");
	sums_check(&bed, "slow", 500, 510);
	/* Aborted, it does not come back. */
	atomic_store(&sums_pause_ms, 10);
	assert_err(readbed_call(&bed, "rebuild", "slow", NULL), RT_OK);
	assert_err(readbed_call(&bed, "abort", "slow", NULL), RT_OK);
	readbed_wait_status(&bed, "slow", "\"rebuild\":\"failed: aborted\"");
	atomic_store(&sums_pause_ms, 0);
	sums_check(&bed, "slow", 500, 510);
	readbed_done(&bed);
}

/* The program is replaced by one that has the second version. Returns the registry of before. */
static struct ac_registry *upgrade(struct readbed *bed)
{
	struct ac_registry *first = bed->registry;
	readbed_stop(bed);
	bed->registry = ac_registry_new();
	assert_err(ac_registry_add(bed->registry,
			   ac_type_aggregate(ac_registry_find(first, rt_bytes_str("account"))),
			   &bed->info),
		RT_OK);
	assert_err(ac_registry_add_projection(bed->registry, &sums_second, &bed->info), RT_OK);
	return first;
}

static void builds_a_new_version_of_another_history(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	start(&bed, "sums");
	readbed_deposit_many(&bed, 1000, 10, 1);
	sums_check(&bed, "sums", 1000, 1010);
	struct ac_registry *first = upgrade(&bed);
	readbed_begin_anew(&bed);
	readbed_start(&bed, NULL);
	readbed_deposit_many(&bed, 100, 10, 1);
	readbed_wait_status(&bed, "sums", "\"rebuild\":\"done\"");
	sums_check(&bed, "sums", 100, 110);
	ac_registry_free(first);
	readbed_done(&bed);
}

static void builds_a_new_version_by_itself(void **state)
{
	(void)state;
	struct readbed bed;
	readbed_open(&bed, all);
	start(&bed, "sums");
	readbed_deposit_many(&bed, 1000, 10, 1);
	sums_check(&bed, "sums", 1000, 1010);
	assert_err(readbed_call(&bed, "status", "sums", NULL), RT_OK);
	int64_t generation = readbed_number(&bed, "generation");
	struct ac_registry *first = upgrade(&bed);
	readbed_start(&bed, NULL);
	readbed_deposit_many(&bed, 100, 10, 1);
	readbed_wait_status(&bed, "sums", "\"state\":\"running\",\"instance\"");
	assert_true(readbed_number(&bed, "generation") > generation);
	readbed_wait_status(&bed, "sums", "\"rebuild\":\"done\"");
	sums_check(&bed, "sums", 1100, 1110);
	/* The old one is swapped back on request, and is not built anew by itself. */
	assert_err(readbed_call(&bed, "swap-back", "sums", NULL), RT_OK);
	readbed_wait_status(&bed, "sums", "\"state\":\"outdated\"");
	assert_int_equal(readbed_number(&bed, "generation"), generation);
	assert_err(readbed_ask(&bed, "sums", "all", "", ""), RT_OK);
	assert_err(readbed_call(&bed, "rebuild", "sums", NULL), RT_OK);
	readbed_wait_status(&bed, "sums", "\"state\":\"running\",\"instance\"");
	sums_check(&bed, "sums", 1100, 1110);
	ac_registry_free(first);
	readbed_done(&bed);
}

static void a_slow_projection_delays_nobody(void **state)
{
	(void)state;
	static const char *const both[] = {"sums", "slow", NULL};
	struct readbed bed;
	readbed_open(&bed, all);
	atomic_store(&sums_pause_ms, 100);
	readbed_start(&bed, both);
	readbed_deposit_many(&bed, 1000, 10, 1);
	sums_check(&bed, "sums", 1000, 1010);
	readbed_wait_status(&bed, "slow", "\"instances\":1"); /* before, it knows no lag */
	assert_true(readbed_number(&bed, "lagEvents") > 500);
	assert_true(readbed_number(&bed, "lagMs") > 0);
	assert_err(readbed_call(&bed, "pause", "slow", NULL), RT_OK);
	assert_err(readbed_call(&bed, "resume", "slow", NULL), RT_OK);
	atomic_store(&sums_pause_ms, 0);
	sums_check(&bed, "slow", 1000, 1010);
	readbed_done(&bed);
}

/* The feed is away, so the runner cannot choose its slot. Slot 0 has a view of fewer shards. */
static void an_early_query_blames_no_view(void **state)
{
	(void)state;
	struct readbed bed;
	char away[128];
	readbed_open(&bed, all);
	start(&bed, "sums");
	assert_err(readbed_ask(&bed, "sums", "all", "", ""), RT_OK);
	readbed_stop(&bed);
	snprintf(away, sizeof(away), "%s-away", bed.feed_url);
	const struct ac_projections_options options = {.registry = bed.registry,
		.view_url = bed.view_url,
		.feed_url = away,
		.instance = "one",
		.shard_count = 8,
		.names = (const char *[]){"sums", NULL}};
	assert_err(ac_projections_open(&options, &bed.projections, &bed.info), RT_OK);
	const struct ac_projection_query early = {
		.query = "all", .position = "0:1", .timeout_ms = 100};
	assert_err(
		readbed_query(bed.projections, "sums", &early, &bed.text, &bed.info), RT_E_TIMEOUT);
	readbed_done(&bed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(shows_what_was_answered),
		cmocka_unit_test(serves_from_the_first_moment),
		cmocka_unit_test(names_what_is_wrong),
		cmocka_unit_test(a_filter_does_not_delay_who_waits_for_a_position),
		cmocka_unit_test(refuses_a_type_that_is_not_loaded),
		cmocka_unit_test(a_query_that_cannot_run_is_told),
		cmocka_unit_test(counts_each_event_once_over_restarts),
		cmocka_unit_test(parks_a_poison_event_and_goes_on),
		cmocka_unit_test(stops_at_a_poison_event_until_told),
		cmocka_unit_test(who_stood_still_has_to_catch_up),
		cmocka_unit_test(pauses_over_a_restart),
		cmocka_unit_test(resets_to_the_beginning_a_position_a_time_and_the_end),
		cmocka_unit_test(finds_a_time_among_many),
		cmocka_unit_test(rebuilds_while_events_arrive),
		cmocka_unit_test(a_pause_holds_in_the_view_that_takes_its_place),
		cmocka_unit_test(a_store_begins_anew_while_views_are_built),
		cmocka_unit_test(a_view_of_another_history_is_refused_until_it_is_made_good),
		cmocka_unit_test(a_rebuild_goes_on_after_a_restart),
		cmocka_unit_test(builds_a_new_version_by_itself),
		cmocka_unit_test(builds_a_new_version_of_another_history),
		cmocka_unit_test(a_slow_projection_delays_nobody),
		cmocka_unit_test(an_early_query_blames_no_view),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
