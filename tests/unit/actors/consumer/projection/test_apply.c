/* Threads: one. */
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/consumer/projection/apply.h"
#include "cmd/examples/account/account.h"
#include "cmd/examples/account/account.pb-c.h"
#include "tests/support/test.h"

#define SHARDS 4u

/* sum of all deposits, one row an account; "bad" as reference fails, "big" makes a commit fail. */
static uint32_t calls; /* of project */
static bool cured;
static const struct troupe_column columns[] = {{"id", TROUPE_TEXT, TROUPE_KEY},
	{"sum", TROUPE_INTEGER, TROUPE_ADD}, {"events", TROUPE_INTEGER, TROUPE_ADD}, {0}};
static const struct troupe_table tables[] = {{"sums", columns, NULL}, {0}};
static const char *const types[] = {"account", TROUPE_DELETED, NULL};

static bool project(const struct troupe_view_event *event, struct troupe_tx *tx)
{
	const Account__MoneyDeposited *deposited = (const void *)event->message;
	calls++;
	if (strcmp(event->manifest, TROUPE_DELETED) == 0) {
		return troupe_tx_fail(tx, "a mistake in the handler");
	}
	const struct troupe_value row[] = {
		troupe_text(event->id), troupe_integer(deposited->amount), troupe_integer(1)};
	bool good = troupe_tx_put(tx, 0, row);
	return good && (strcmp(deposited->ref, "bad") != 0 || cured
				       ? true
				       : troupe_tx_fail(tx, "bad event of %s", event->id));
}

static struct troupe_projection projection = {
	.name = "sums", .version = 1, .types = types, .tables = tables, .project = project};

struct bed {
	char dir[64], url[80];
	struct ac_registry *registry;
	struct ac_projection_apply apply;
	struct ac_projection_page page;
	struct pr_event events[32];
	uint32_t count;
	uint8_t payloads[32][64];
	char ids[32][8], causes[32][40];
	uint64_t offsets[SHARDS];
};

static void restart(struct bed *bed)
{
	bool mine[SHARDS];
	uint64_t offsets[SHARDS];
	struct rt_errinfo info = {0};
	assert_err(ps_view_share(bed->apply.view, 10000, mine, NULL, &info), RT_OK);
	assert_err(ps_view_offsets(bed->apply.view, offsets, &info), RT_OK);
	ac_projection_tracker_restart(&bed->apply.tracker, offsets, NULL, mine);
}

static void begin(struct bed *bed, enum troupe_on_poison on_poison)
{
	*bed = (struct bed){0};
	struct rt_errinfo info = {0};
	calls = 0;
	cured = false;
	projection.on_poison = on_poison;
	snprintf(bed->dir, sizeof(bed->dir), "/tmp/troupe-test-XXXXXX");
	assert_non_null(mkdtemp(bed->dir));
	snprintf(bed->url, sizeof(bed->url), "sqlite:%s", bed->dir);
	bed->registry = ac_registry_new();
	assert_err(ac_registry_add(bed->registry, &account_aggregate, &info), RT_OK);
	ac_projection_apply_init(&bed->apply, &projection, bed->registry, SHARDS);
	const struct ps_view_options options = {.url = bed->url,
		.projection = &projection,
		.shard_count = SHARDS,
		.instance = "one"};
	enum ps_view_state state;
	assert_err(ps_view_open(&options, &bed->apply.view, &state, &info), RT_OK);
	restart(bed);
	bed->page.from = calloc(SHARDS, sizeof(uint64_t));
	bed->page.upto = calloc(SHARDS, sizeof(uint64_t));
}

static void end(struct bed *bed)
{
	char command[96];
	struct ps_view *view = bed->apply.view;
	ac_projection_apply_rollback(&bed->apply);
	ac_projection_apply_done(&bed->apply);
	ps_view_close(view);
	ac_projection_page_done(&bed->page);
	ac_registry_free(bed->registry);
	snprintf(command, sizeof(command), "rm -rf '%s'", bed->dir);
	assert_int_equal(system(command), 0);
}

/* One more event of the next page: account a<shard>. */
static struct pr_event *event(
	struct bed *bed, uint32_t shard, uint64_t offset, int64_t amount, const char *ref)
{
	struct pr_event *one = &bed->events[bed->count];
	Account__MoneyDeposited deposited = ACCOUNT__MONEY_DEPOSITED__INIT;
	deposited.amount = amount;
	deposited.ref = (char *)(uintptr_t)ref;
	snprintf(bed->ids[bed->count], sizeof(bed->ids[0]), "a%u", shard);
	size_t size = account__money_deposited__pack(&deposited, bed->payloads[bed->count]);
	*one = (struct pr_event){.type = rt_bytes_str("account"),
		.id = rt_bytes_str(bed->ids[bed->count]),
		.manifest = rt_bytes_str("MoneyDeposited"),
		.version = 1,
		.shard = shard,
		.offset = offset,
		.seq = offset,
		.time_ms = 1000,
		.payload = rt_bytes_of(bed->payloads[bed->count], size)};
	if (bed->count > 0 && one[-1].shard == shard && one[-1].offset == offset) {
		one->index = one[-1].index + 1;
	}
	bed->count++;
	return one;
}

/* The events since the last one, as a page from where the view is. */
static enum ac_projection_result apply(struct bed *bed)
{
	size_t size = 0;
	for (uint32_t i = 0; i < bed->count; i++) {
		size += 11 + pr_event_body_size(&bed->events[i]);
	}
	uint8_t *bytes = malloc(size + 1);
	uint8_t *at = bytes;
	memcpy(bed->page.from, bed->apply.tracker.applied, SHARDS * sizeof(uint64_t));
	memcpy(bed->page.upto, bed->apply.tracker.applied, SHARDS * sizeof(uint64_t));
	for (uint32_t i = 0; i < bed->count; i++) {
		const struct pr_event *one = &bed->events[i];
		at = pr_event_put(at, one, pr_event_body_size(one));
		if (one->shard < SHARDS && bed->page.upto[one->shard] < one->offset) {
			bed->page.upto[one->shard] = one->offset;
		}
	}
	assert_err(ac_projection_page_read(&bed->page, bytes, (size_t)(at - bytes)), RT_OK);
	return ac_projection_apply_page(&bed->apply, &bed->page, 1);
}

/* Through all waits, and pages asked for anew. */
static enum ac_projection_result apply_to_the_end(struct bed *bed)
{
	enum ac_projection_result how = apply(bed);
	for (int turns = 0; turns < 100; turns++) {
		if (how == AC_PROJECTION_RETRY) {
			how = ac_projection_apply_page(&bed->apply, &bed->page, 1);
		} else if (how == AC_PROJECTION_AGAIN) {
			how = apply(bed);
		} else if (how == AC_PROJECTION_PAGE_DONE) {
			how = ac_projection_apply_commit(&bed->apply);
			if (how == AC_PROJECTION_PAGE_DONE) {
				return how;
			}
		} else {
			return how;
		}
	}
	return how;
}

static bool take(void *arg, const struct ps_view_row *row)
{
	snprintf(arg, 64, "%lld %lld", (long long)row->values[0].integer,
		(long long)row->values[1].integer);
	return true;
}

/* "sum events" of all accounts, as committed. */
static void check(struct bed *bed, const char *expected)
{
	char text[64] = "";
	struct ps_view_reader *reader;
	struct rt_errinfo info = {0};
	const struct ps_view_options options = {.url = bed->url,
		.projection = &projection,
		.shard_count = SHARDS,
		.instance = "one"};
	assert_err(ps_view_reader_open(&options, &reader, &info), RT_OK);
	assert_err(ps_view_query(reader,
			   "SELECT COALESCE(SUM(sum), 0), COALESCE(SUM(events), 0) FROM sums", NULL,
			   0, 1000, take, text, NULL, &info),
		RT_OK);
	ps_view_reader_close(reader);
	assert_string_equal(text, expected);
}

static bool note(void *arg, const struct ps_view_parked *parked)
{
	char *text = arg;
	size_t size = strlen(text);
	snprintf(text + size, 256 - size, "%u:%llu.%u x%u %s;", parked->shard,
		(unsigned long long)parked->offset, parked->index, parked->attempts,
		strstr(parked->error, "bad event") != NULL ? "bad" : "other");
	return true;
}

static void check_parked(struct bed *bed, const char *expected)
{
	char text[256] = "";
	assert_err(ps_view_parked_each(bed->apply.view, note, text, NULL), RT_OK);
	assert_string_equal(text, expected);
}

/* ---- tests ---- */
static void applies_a_page_in_one_transaction(void **state)
{
	(void)state;
	struct bed bed;
	begin(&bed, TROUPE_PARK);
	event(&bed, 0, 1, 10, "");
	event(&bed, 0, 2, 20, "");
	event(&bed, 3, 7, 30, "");
	assert_int_equal(apply(&bed), AC_PROJECTION_PAGE_DONE);
	check(&bed, "0 0");
	assert_int_equal(ac_projection_apply_commit(&bed.apply), AC_PROJECTION_PAGE_DONE);
	check(&bed, "60 3");
	assert_int_equal(bed.apply.batches, 1);
	/* The same page again: a repeat. */
	assert_int_equal(
		ac_projection_apply_page(&bed.apply, &bed.page, 1), AC_PROJECTION_PAGE_DONE);
	assert_int_equal(ac_projection_apply_commit(&bed.apply), AC_PROJECTION_PAGE_DONE);
	check(&bed, "60 3");
	assert_int_equal(calls, 3);
	restart(&bed);
	assert_int_equal(bed.apply.tracker.applied[0], 2);
	assert_int_equal(bed.apply.tracker.applied[3], 7);
	end(&bed);
}

static void passes_over_what_the_filter_leaves_out(void **state)
{
	(void)state;
	struct bed bed;
	begin(&bed, TROUPE_PARK);
	event(&bed, 1, 5, 10, "")->type = rt_bytes_str("other");
	assert_int_equal(apply(&bed), AC_PROJECTION_PAGE_DONE);
	assert_false(bed.apply.open);
	assert_int_equal(bed.apply.tracker.applied[1], 5);
	assert_true(ac_projection_tracker_dirty(&bed.apply.tracker));
	assert_int_equal(ac_projection_apply_commit(&bed.apply), AC_PROJECTION_PAGE_DONE);
	restart(&bed);
	assert_int_equal(bed.apply.tracker.applied[1], 5);
	assert_int_equal(calls, 0);
	end(&bed);
}

static void parks_one_event_among_others(void **state)
{
	(void)state;
	struct bed bed;
	begin(&bed, TROUPE_PARK);
	event(&bed, 0, 1, 10, "");
	event(&bed, 0, 2, 1000, "bad");
	event(&bed, 0, 3, 30, "");
	assert_int_equal(apply(&bed), AC_PROJECTION_RETRY);
	assert_int_equal(bed.apply.retry_ms, 10);
	check(&bed, "10 1"); /* what was before it is committed, and shown while it is tried */
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	check(&bed, "40 2");
	check_parked(&bed, "0:2.0 x5 bad;");
	assert_int_equal(calls, 2 + AC_PROJECTION_ATTEMPTS);
	end(&bed);
}

/* The events of one record are applied or parked in one transaction. */
static void parks_one_event_of_a_record(void **state)
{
	(void)state;
	struct bed bed;
	begin(&bed, TROUPE_PARK);
	event(&bed, 2, 1, 1, "");
	event(&bed, 2, 2, 10, "");
	event(&bed, 2, 2, 1000, "bad");
	event(&bed, 2, 2, 100, "");
	event(&bed, 2, 2, 1000, "bad");
	event(&bed, 2, 3, 10000, "");
	assert_int_equal(apply(&bed), AC_PROJECTION_AGAIN);
	check(&bed, "0 0");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	check(&bed, "10111 4");
	check_parked(&bed, "2:2.1 x5 bad;2:2.3 x5 bad;");
	end(&bed);
}

static void a_parked_notice_marks_the_view_until_it_is_emptied(void **state)
{
	(void)state;
	struct bed bed;
	begin(&bed, TROUPE_PARK);
	event(&bed, 0, 1, 0, "")->manifest = rt_bytes_str(TROUPE_DELETED);
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	assert_int_equal(bed.apply.parked, 1);
	assert_err(ps_view_begin(bed.apply.view, NULL), RT_OK);
	assert_err(ps_view_unpark(bed.apply.view, 0, 1, 0), RT_OK);
	assert_err(ps_view_commit(bed.apply.view, NULL), RT_OK);
	for (int clear = 0; clear < 2; clear++) {
		assert_err(ps_view_reset(bed.apply.view, bed.offsets, clear, NULL), RT_OK);
		assert_err(ac_projection_apply_count_parked(&bed.apply, NULL), RT_OK);
		assert_int_equal(bed.apply.has_skipped, !clear);
	}
	end(&bed);
}

static void an_event_that_recovers_is_not_parked(void **state)
{
	(void)state;
	struct bed bed;
	begin(&bed, TROUPE_STOP);
	event(&bed, 0, 1, 10, "bad");
	assert_int_equal(apply(&bed), AC_PROJECTION_RETRY);
	cured = true;
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	check(&bed, "10 1");
	check_parked(&bed, "");
	end(&bed);
}

static void stops_or_is_skipped_when_it_must_not_park(void **state)
{
	(void)state;
	struct bed bed;
	begin(&bed, TROUPE_STOP);
	event(&bed, 0, 1, 10, "");
	event(&bed, 0, 2, 1000, "bad");
	event(&bed, 0, 3, 30, "");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_STOP);
	assert_non_null(strstr(bed.apply.error, "bad event of a0"));
	check(&bed, "10 1");
	assert_int_equal(apply(&bed), AC_PROJECTION_STOP);
	assert_true(ac_projection_apply_skip(&bed.apply));
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	check(&bed, "40 2");
	check_parked(&bed, "0:2.0 x6 bad;");
	assert_false(ac_projection_apply_skip(&bed.apply));
	end(&bed);
}

/* When the page is read anew, another shard's event may come before the one that is skipped. */
static void skips_the_event_that_stopped_it_and_no_other(void **state)
{
	(void)state;
	struct bed bed;
	begin(&bed, TROUPE_STOP);
	event(&bed, 2, 1, 1000, "bad");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_STOP);
	assert_true(ac_projection_apply_skip(&bed.apply));
	bed.count = 0;
	event(&bed, 1, 1, 20, "");
	event(&bed, 2, 1, 1000, "bad");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	check(&bed, "20 1");
	check_parked(&bed, "2:1.0 x5 bad;");
	end(&bed);
}

/* Or each order to skip one would be forgotten for the other, and neither ever left behind. */
static void skips_both_of_two_that_take_turns(void **state)
{
	(void)state;
	struct bed bed;
	begin(&bed, TROUPE_STOP);
	event(&bed, 1, 1, 1000, "bad");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_STOP);
	assert_true(ac_projection_apply_skip(&bed.apply));
	bed.count = 0;
	event(&bed, 2, 1, 1000, "bad");
	event(&bed, 1, 1, 1000, "bad");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_STOP);
	assert_true(ac_projection_apply_skip(&bed.apply));
	bed.count = 0;
	event(&bed, 1, 1, 1000, "bad");
	event(&bed, 2, 1, 1000, "bad");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	check_parked(&bed, "1:1.0 x5 bad;2:1.0 x5 bad;");
	end(&bed);
}

/* Each fits, their sum does not fit what the database has: only the commit finds out. */
static void a_commit_that_fails_is_tried_record_by_record(void **state)
{
	(void)state;
	struct bed bed;
	begin(&bed, TROUPE_PARK);
	event(&bed, 0, 1, INT64_MAX - 5, "");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	bed.count = 0;
	event(&bed, 1, 1, -100, "");
	event(&bed, 0, 2, 10, "");
	event(&bed, 0, 3, 3, "");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	check(&bed, "9223372036854775705 3");
	check_parked(&bed, "0:2.0 x5 other;");
	end(&bed);
}

static void a_newer_version_stops_and_is_never_skipped_by_itself(void **state)
{
	(void)state;
	struct bed bed;
	begin(&bed, TROUPE_PARK);
	event(&bed, 0, 1, 10, "");
	event(&bed, 0, 2, 10, "")->version = 2;
	event(&bed, 0, 3, 10, "");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_STOP);
	assert_non_null(strstr(bed.apply.error, "MoneyDeposited has version 2"));
	check(&bed, "10 1");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_STOP);
	check(&bed, "10 1");
	check_parked(&bed, "");
	end(&bed);
}

/* a1 at 1 rests on a0 at 2, which comes later in the same page: the page is walked twice. */
static void an_event_waits_for_its_causes(void **state)
{
	(void)state;
	struct bed bed;
	begin(&bed, TROUPE_PARK);
	event(&bed, 1, 1, 100, "")->depends_on = rt_bytes_str("0:2");
	event(&bed, 1, 2, 200, "");
	event(&bed, 0, 1, 1, "");
	event(&bed, 0, 2, 2, "");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	check(&bed, "303 4");
	/* Its cause has not come yet: its shard waits, others do not. */
	bed.count = 0;
	event(&bed, 1, 3, 1000, "")->depends_on = rt_bytes_str("2:1");
	event(&bed, 1, 4, 2000, "");
	event(&bed, 3, 1, 7, "");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	check(&bed, "310 5");
	assert_int_equal(bed.apply.tracker.held, 1);
	assert_int_equal(bed.apply.tracker.applied[1], 2);
	bed.count = 0;
	event(&bed, 2, 1, 5, "");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	assert_int_equal(bed.apply.tracker.held, 0);
	bed.count = 0;
	event(&bed, 1, 3, 1000, "")->depends_on = rt_bytes_str("2:1");
	event(&bed, 1, 4, 2000, "");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	check(&bed, "3315 8");
	/* By the operator's word. */
	bed.count = 0;
	event(&bed, 1, 5, 1, "")->depends_on = rt_bytes_str("2:100");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	check(&bed, "3315 8");
	assert_int_equal(ac_projection_tracker_ignore(&bed.apply.tracker), 1);
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	check(&bed, "3316 9");
	end(&bed);
}

/* Somebody else has the database's lock: nothing is kept, and nothing is the event's fault. */
static void a_database_that_fails_is_not_the_events_fault(void **state)
{
	(void)state;
	struct bed bed;
	char path[128];
	sqlite3 *other = NULL;
	begin(&bed, TROUPE_PARK);
	snprintf(path, sizeof(path), "%s/sums/view-1.db", bed.dir);
	assert_int_equal(sqlite3_open(path, &other), SQLITE_OK);
	assert_int_equal(sqlite3_exec(other, "BEGIN IMMEDIATE", NULL, NULL, NULL), SQLITE_OK);
	event(&bed, 0, 1, 10, "");
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_DATABASE);
	assert_false(bed.apply.open);
	assert_int_equal(bed.apply.tracker.applied[0], 0);
	assert_int_equal(sqlite3_exec(other, "ROLLBACK", NULL, NULL, NULL), SQLITE_OK);
	sqlite3_close(other);
	restart(&bed);
	assert_int_equal(apply_to_the_end(&bed), AC_PROJECTION_PAGE_DONE);
	check(&bed, "10 1");
	check_parked(&bed, "");
	end(&bed);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(applies_a_page_in_one_transaction),
		cmocka_unit_test(passes_over_what_the_filter_leaves_out),
		cmocka_unit_test(parks_one_event_among_others),
		cmocka_unit_test(a_parked_notice_marks_the_view_until_it_is_emptied),
		cmocka_unit_test(parks_one_event_of_a_record),
		cmocka_unit_test(an_event_that_recovers_is_not_parked),
		cmocka_unit_test(stops_or_is_skipped_when_it_must_not_park),
		cmocka_unit_test(skips_the_event_that_stopped_it_and_no_other),
		cmocka_unit_test(skips_both_of_two_that_take_turns),
		cmocka_unit_test(a_commit_that_fails_is_tried_record_by_record),
		cmocka_unit_test(a_newer_version_stops_and_is_never_skipped_by_itself),
		cmocka_unit_test(an_event_waits_for_its_causes),
		cmocka_unit_test(a_database_that_fails_is_not_the_events_fault),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
