/* One event and its orders: the ids are the same whichever answer comes first. */
/* Threads: one. */
#include <stdlib.h>
#include <string.h>

#include "actors/consumer/process/job.h"
#include "cmd/examples/account/account.h"
#include "cmd/examples/account/account.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "tests/support/test.h"

static struct ac_registry *registry;
static struct ac_jobs jobs;
static char told[16]; /* tags, in the order in which outcomes came */
static uint32_t wanted;

static void order(struct troupe_orders *orders, uint32_t tag)
{
	Account__Deposit deposit = ACCOUNT__DEPOSIT__INIT;
	deposit.amount = tag + 1;
	troupe_order(orders, tag, "account", "b", "Deposit", &deposit.base);
}

static void react(const struct troupe_view_event *event, struct troupe_orders *orders)
{
	assert_string_equal(event->id, "a");
	for (uint32_t i = 0; i < wanted; i++) {
		order(orders, i);
	}
}

/* Each order of react is followed by one more. */
static void outcome(const struct troupe_view_event *event, const struct troupe_outcome *outcome,
	struct troupe_orders *orders)
{
	size_t size = strlen(told);
	assert_string_equal(event->manifest, "AccountOpened");
	assert_int_equal(outcome->refused, outcome->tag == 1);
	told[size] = (char)('0' + outcome->tag);
	told[size + 1] = '\0';
	if (outcome->tag < 5) {
		order(orders, outcome->tag + 5);
	}
}

static const char *const types[] = {"account", NULL};
static const struct troupe_process process = {
	.name = "test", .types = types, .react = react, .outcome = outcome};

static const struct ac_projection_event opened = {.type = "account",
	.id = "a",
	.manifest = "AccountOpened",
	.depends_on = "",
	.version = 1,
	.seq = 1,
	.shard = 3,
	.offset = 17};

static void answered(struct ac_call *call)
{
	(void)call;
	fail();
}

static int setup(void **state)
{
	(void)state;
	registry = ac_registry_new();
	assert_err(ac_registry_add(registry, &account_aggregate, NULL), RT_OK);
	ac_jobs_init(&jobs, &process, registry, answered);
	told[0] = '\0';
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	ac_jobs_done(&jobs);
	ac_registry_free(registry);
	return 0;
}

/* Takes the orders that are to be sent; how many. */
static uint32_t take(struct ac_job_command *out[AC_JOB_COMMANDS_MAX])
{
	uint32_t count = 0;
	struct ac_call *call;
	while ((call = ac_calls_take(&jobs.fresh)) != NULL) {
		out[count++] = (struct ac_job_command *)call;
	}
	return count;
}

static void answer(struct ac_job *job, struct ac_job_command *which)
{
	which->call.out.code = which->tag == 1 ? TROUPE__CODE__CODE_REFUSED : TROUPE__CODE__CODE_OK;
	which->over = true;
	job->in_flight--;
	assert_err(ac_job_deliver_outcomes(&jobs, job, NULL), RT_OK);
}

/* The ids of all six orders, of which the first three are answered as `turns` says. */
static void play(const uint32_t turns[3], uint8_t ids[6][AC_JOB_COMMAND_ID_BYTES])
{
	struct ac_job_command *orders[AC_JOB_COMMANDS_MAX], *more[AC_JOB_COMMANDS_MAX];
	struct ac_job *job = NULL;
	uint32_t count = 0;
	wanted = 3;
	told[0] = '\0';
	assert_err(ac_job_react(&jobs, &opened, &job, NULL), RT_OK);
	assert_int_equal(take(orders), 3);
	for (uint32_t i = 0; i < 3; i++) {
		memcpy(ids[i], orders[i]->id, AC_JOB_COMMAND_ID_BYTES);
		assert_string_equal(orders[i]->cause, "3:17");
		assert_true(orders[i]->call.in.settled);
		assert_int_not_equal(orders[i]->call.in.content, 0); /* whatever it says */
	}
	for (uint32_t i = 0; i < 3; i++) {
		answer(job, orders[turns[i]]);
	}
	assert_string_equal(told, "012");
	count = take(more);
	assert_int_equal(count, 3);
	for (uint32_t i = 0; i < count; i++) {
		assert_int_equal(more[i]->tag, i + 5);
		memcpy(ids[3 + i], more[i]->id, AC_JOB_COMMAND_ID_BYTES);
		answer(job, more[i]);
	}
	assert_null(job->orders);
	ac_job_free(job);
}

static void numbers_do_not_depend_on_who_answers_first(void **state)
{
	(void)state;
	uint8_t ids[2][6][AC_JOB_COMMAND_ID_BYTES];
	play((const uint32_t[]){0, 1, 2}, ids[0]);
	play((const uint32_t[]){2, 1, 0}, ids[1]);
	assert_memory_equal(ids[0], ids[1], sizeof(ids[0]));
	for (uint32_t i = 1; i < 6; i++) {
		assert_memory_not_equal(ids[0][i - 1], ids[0][i], AC_JOB_COMMAND_ID_BYTES);
	}
}

/* Another event came to stand at a place whose first one was lost: what that one ordered is in
 * other shards, and its ids are not those of the new one's orders. */
static void a_log_that_went_on_otherwise_has_other_ids(void **state)
{
	(void)state;
	uint8_t ids[3][6][AC_JOB_COMMAND_ID_BYTES];
	play((const uint32_t[]){0, 1, 2}, ids[0]);
	uint64_t offsets[4] = {[3] = 17}; /* the event is at this offset, so it was kept */
	Troupe__Process__Parted fork = TROUPE__PROCESS__PARTED__INIT, *forks = &fork;
	Troupe__Process__Progress progress = TROUPE__PROCESS__PROGRESS__INIT;
	fork.offsets = offsets;
	fork.n_offsets = 4;
	progress.parted = &forks;
	progress.n_parted = 1;
	jobs.progress = &progress;
	play((const uint32_t[]){0, 1, 2}, ids[1]);
	assert_memory_equal(ids[0], ids[1], sizeof(ids[0]));
	offsets[3] = 16;
	play((const uint32_t[]){0, 1, 2}, ids[2]);
	jobs.progress = NULL;
	for (uint32_t i = 0; i < 6; i++) {
		assert_memory_not_equal(ids[0][i], ids[2][i], AC_JOB_COMMAND_ID_BYTES);
	}
}

static void an_event_without_orders_is_no_job(void **state)
{
	(void)state;
	struct ac_job *job = NULL;
	wanted = 0;
	assert_err(ac_job_react(&jobs, &opened, &job, NULL), RT_OK);
	assert_null(job);
}

static void orders_nothing_when_it_orders_too_much(void **state)
{
	(void)state;
	struct ac_job *job = NULL;
	struct rt_errinfo info = {0};
	wanted = AC_JOB_COMMANDS_MAX + 1;
	assert_err(ac_job_react(&jobs, &opened, &job, &info), RT_E_INVAL);
	assert_string_equal(info.text,
		"account/a event 1 (AccountOpened): more than 1000 commands for one event");
	assert_int_equal(jobs.fresh.count, 0);
	ac_job_free(job);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			numbers_do_not_depend_on_who_answers_first, setup, teardown),
		cmocka_unit_test_setup_teardown(
			a_log_that_went_on_otherwise_has_other_ids, setup, teardown),
		cmocka_unit_test_setup_teardown(an_event_without_orders_is_no_job, setup, teardown),
		cmocka_unit_test_setup_teardown(
			orders_nothing_when_it_orders_too_much, setup, teardown),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
