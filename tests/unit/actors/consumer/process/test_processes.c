/* Process managers on a real node: orders follow events, once, in order, over restarts. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/examples/account/account.h"
#include "cmd/examples/account/account.pb-c.h"
#include "cmd/examples/account/application.h"
#include "proto/event_page.h"
#include "proto/troupe.pb-c.h"
#include "tests/support/nodecall.h"
#include "tests/support/test.h"

#define COMMAND TROUPE__KIND__KIND_COMMAND
#define QUERY   TROUPE__KIND__KIND_QUERY
#define WAIT_NS UINT64_C(30000000000)

static char text[8192];

static void open_bank(struct t_node *t, uint32_t workers)
{
	t_node_open_application(t, &account_application,
		&(struct sh_node_options){.shard_count = 8, .threads = workers});
}

static void must(struct t_node *t, const char *path, const char *name, const char *json)
{
	uint32_t code = t_call(t, COMMAND, path, name, json, text, sizeof(text));
	if (code != 0) {
		print_error("%s %s: %s\n", path, name, text);
	}
	assert_int_equal(code, 0);
}

static long long balance(struct t_node *t, const char *path)
{
	assert_int_equal(t_call(t, QUERY, path, "Balance", "{}", text, sizeof(text)), 0);
	const char *at = strstr(text, "\"balance\":");
	return at == NULL ? 0 : atoll(at + 10);
}

static void wait_balance(struct t_node *t, const char *path, long long wanted)
{
	uint64_t until = uv_hrtime() + WAIT_NS;
	long long is;
	while ((is = balance(t, path)) != wanted && uv_hrtime() < until) {
	}
	assert_int_equal(is, wanted);
}

static void money_arrives_at_the_other_account(void **state)
{
	(void)state;
	struct t_node t;
	open_bank(&t, 1);
	must(&t, "account/a", "Open", "{}");
	must(&t, "account/b", "Open", "{}");
	must(&t, "account/a", "Deposit", "{\"amount\":100}");
	must(&t, "account/a", "Transfer", "{\"to\":\"b\",\"amount\":30}");
	assert_string_equal(text, "{\"balance\":70,\"transfer_id\":\"a:3\"}");
	wait_balance(&t, "account/b", 30);
	assert_int_equal(balance(&t, "account/a"), 70);
	t_node_remove(&t);
}

static void money_comes_back_from_nowhere(void **state)
{
	(void)state;
	struct t_node t;
	open_bank(&t, 2);
	must(&t, "account/a", "Open", "{}");
	must(&t, "account/a", "Deposit", "{\"amount\":100}");
	must(&t, "account/a", "Transfer", "{\"to\":\"nobody\",\"amount\":30}");
	wait_balance(&t, "account/a", 100);
	must(&t, "account/a", "Transfer", "{\"to\":\"no body\",\"amount\":40}");
	wait_balance(&t, "account/a", 100);
	t_node_remove(&t);
}

/* ---- a process manager that keeps copies ----
 * Every deposit to p... is told to "copy-p...", then, when that is done, to "told-p...": the
 * reference says which event it was. A deposit of 13 is told to nobody first. */
static void order_deposit(struct troupe_orders *orders, uint32_t tag, const char *prefix,
	const struct troupe_view_event *event)
{
	char id[64], ref[32];
	Account__Deposit deposit = ACCOUNT__DEPOSIT__INIT;
	snprintf(id, sizeof(id), "%s%s", prefix, event->id);
	snprintf(ref, sizeof(ref), "%llu", (unsigned long long)event->seq);
	deposit.amount = 1;
	deposit.ref = ref;
	troupe_order(orders, tag, "account", id, "Deposit", &deposit.base);
}

static void copy(const struct troupe_view_event *event, struct troupe_orders *orders)
{
	if (strcmp(event->manifest, "MoneyDeposited") == 0 && event->id[0] == 'p') {
		const Account__MoneyDeposited *deposited = (const void *)event->message;
		if (deposited->amount == 13) {
			order_deposit(orders, 0, "nobody-", event);
		}
		order_deposit(orders, 1, "copy-", event);
	}
}

static void told(const struct troupe_view_event *event, const struct troupe_outcome *outcome,
	struct troupe_orders *orders)
{
	if (outcome->tag == 1 && !outcome->refused) {
		const Account__Standing *standing = (const void *)outcome->reply;
		assert_true(standing->balance > 0);
		order_deposit(orders, 2, "told-", event);
	}
}

static const char *const types[] = {"account", NULL};
static const struct troupe_process copies = {
	.name = "copies", .types = types, .react = copy, .outcome = told};
static const struct troupe_process *const processes[] = {&copies, NULL};
static const struct troupe_aggregate *const aggregates[] = {&account_aggregate, NULL};
static const struct troupe_application copying = {
	.name = "copying", .aggregates = aggregates, .processes = processes};

#define ACCOUNTS 8u
#define DEPOSITS 200u

static void deposit_all(struct t_node *t, uint32_t from, uint32_t upto)
{
	static struct t_call calls[DEPOSITS][ACCOUNTS];
	static char path[ACCOUNTS][32];
	memset(calls, 0, sizeof(calls));
	for (uint32_t k = 0; k < ACCOUNTS; k++) {
		snprintf(path[k], sizeof(path[k]), "account/p%u", k);
	}
	for (uint32_t i = from; i < upto; i++) {
		for (uint32_t k = 0; k < ACCOUNTS; k++) {
			t_submit(t, &calls[i][k], COMMAND, path[k], "Deposit",
				i % 10 == 0 ? "{\"amount\":13}" : "{\"amount\":2}");
		}
	}
	for (uint32_t i = from; i < upto; i++) {
		for (uint32_t k = 0; k < ACCOUNTS; k++) {
			assert_int_equal(t_wait(&calls[i][k]), 0);
			t_end(&calls[i][k]);
		}
	}
}

static void deposit_one(struct t_node *t, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++) {
		must(t, "account/p0", "Deposit", "{\"amount\":2}");
	}
}

/* How many deposits the account has, each of which must tell of the event after the one before. */
static uint32_t count_in_order(struct t_node *t, const char *path)
{
	struct t_call c = {0};
	struct pr_event event;
	uint32_t count = 0;
	t_submit(t, &c, TROUPE__KIND__KIND_EVENTS, path, "", "");
	assert_int_equal(t_wait(&c), 0);
	struct rt_bytes page = c.call.out.payload;
	while (pr_page_next(&page, &event) == 1) {
		char payload[256], expected[32];
		snprintf(payload, sizeof(payload), "%.*s", (int)event.payload.size,
			event.payload.size > 0 ? (const char *)event.payload.data : "");
		snprintf(expected, sizeof(expected), "\"ref\":\"%u\"", count + 2);
		if (event.seq > 1 && strstr(payload, expected) == NULL) {
			print_error("%s: %s where %s was expected\n", path, payload, expected);
			fail();
		}
		count += event.seq > 1;
	}
	t_end(&c);
	return count;
}

/* Waits as long as copies keep arriving, however slow the machine is. */
static void wait_for_copies(struct t_node *t, const char *prefix, uint32_t wanted)
{
	for (uint32_t k = 0; k < ACCOUNTS; k++) {
		char path[32];
		snprintf(path, sizeof(path), "account/%s-p%u", prefix, k);
		uint64_t until = uv_hrtime() + WAIT_NS;
		for (uint32_t seen = 0; seen < wanted && uv_hrtime() < until;) {
			const uint32_t count = count_in_order(t, path);
			if (count > seen) {
				until = uv_hrtime() + WAIT_NS;
			}
			seen = count;
		}
		assert_int_equal(count_in_order(t, path), wanted);
	}
}

/* Stopped in the middle, again and again: what is repeated then has its effect once. */
static void follows_in_order_and_once_over_restarts(void **state)
{
	(void)state;
	struct t_node t;
	char path[32];
	t_node_open_application(
		&t, &copying, &(struct sh_node_options){.shard_count = 4, .threads = 2});
	for (uint32_t k = 0; k < ACCOUNTS; k++) {
		static const char *const prefixes[] = {"", "copy-", "told-"};
		for (size_t i = 0; i < 3; i++) {
			snprintf(path, sizeof(path), "account/%sp%u", prefixes[i], k);
			must(&t, path, "Open", "{}");
		}
	}
	for (uint32_t i = 0; i < DEPOSITS; i += DEPOSITS / 4) {
		deposit_all(&t, i, i + DEPOSITS / 4);
		t_node_reopen(&t);
	}
	wait_for_copies(&t, "copy", DEPOSITS);
	wait_for_copies(&t, "told", DEPOSITS);
	t_node_remove(&t);
}

/* Of the process manager, since the node was opened. */
static long long events_seen(struct t_node *t)
{
	struct pr_buffer status = {0};
	sh_node_status(t->node, &status);
	pr_buffer_add(&status, "", 1);
	const char *at = strstr(status.data, "\"processes\":[");
	assert_non_null(at);
	at = strstr(at, "\"events\":");
	assert_non_null(at);
	long long events = atoll(at + 9);
	pr_buffer_clear(&status);
	return events;
}

static void goes_on_where_it_was(void **state)
{
	(void)state;
	struct t_node t;
	uint64_t until = uv_hrtime() + WAIT_NS;
	t_node_open_application(
		&t, &copying, &(struct sh_node_options){.shard_count = 1, .threads = 1});
	must(&t, "account/p0", "Open", "{}");
	must(&t, "account/copy-p0", "Open", "{}");
	deposit_one(&t, DEPOSITS);
	wait_balance(&t, "account/copy-p0", DEPOSITS);
	assert_true(events_seen(&t) >= 2 * (long long)DEPOSITS);
	uint32_t code;
	do {
		code = t_call(&t, QUERY, "process/copies", "Offsets", "{}", text, sizeof(text));
	} while ((code != 0 || atoll(text + strcspn(text, "0123456789")) < 2 * DEPOSITS) &&
		 uv_hrtime() < until);
	assert_int_equal(code, 0);
	t_node_reopen(&t);
	deposit_one(&t, 1);
	wait_balance(&t, "account/copy-p0", DEPOSITS + 1);
	assert_true(events_seen(&t) < (long long)DEPOSITS);
	t_node_remove(&t);
}

/* ---- a process manager that orders as much as a deposit says ---- */
static void fan_out(const struct troupe_view_event *event, struct troupe_orders *orders)
{
	if (strcmp(event->manifest, "MoneyDeposited") == 0 && event->id[0] == 'p') {
		const Account__MoneyDeposited *deposited = (const void *)event->message;
		for (int64_t i = 0; i < deposited->amount; i++) {
			order_deposit(orders, (uint32_t)i, "to-", event);
		}
	}
}

static const struct troupe_process fans = {.name = "fans", .types = types, .react = fan_out};
static const struct troupe_process *const fanning[] = {&fans, NULL};
static const struct troupe_application fan_application = {
	.name = "fanning", .aggregates = aggregates, .processes = fanning};

static void open_fans(struct t_node *t)
{
	t_node_open_application(
		t, &fan_application, &(struct sh_node_options){.shard_count = 2, .threads = 2});
	must(t, "account/p", "Open", "{}");
	must(t, "account/to-p", "Open", "{}");
}

static void an_event_may_order_a_thousand(void **state)
{
	(void)state;
	struct t_node t;
	open_fans(&t);
	for (int i = 0; i < 20; i++) { /* more than may be under way */
		must(&t, "account/p", "Deposit", "{\"amount\":1000}");
	}
	must(&t, "account/p", "Deposit", "{\"amount\":7}");
	wait_balance(&t, "account/to-p", 20007);
	t_node_remove(&t);
}

static void wait_status(struct t_node *t, const char *wanted, struct pr_buffer *status)
{
	uint64_t until = uv_hrtime() + WAIT_NS;
	do {
		pr_buffer_clear(status);
		sh_node_status(t->node, status);
		pr_buffer_add(status, "", 1);
	} while (strstr(status->data, wanted) == NULL && uv_hrtime() < until);
	if (strstr(status->data, wanted) == NULL) {
		print_error("no %s in %s\n", wanted, status->data);
		fail();
	}
}

/* Where the shard stands still: SHARD:OFFSET as text. */
static void read_place(const struct pr_buffer *status, uint32_t *shard, unsigned long long *offset)
{
	const char *at = strstr(status->data, "\"haltedAt\":[\"");
	assert_non_null(at);
	assert_int_equal(sscanf(at + 13, "%u:%llu", shard, offset), 2);
}

static void one_that_stands_still_is_told_to_skip(void **state)
{
	(void)state;
	struct t_node t;
	struct pr_buffer status = {0};
	uint32_t shard = 0;
	unsigned long long offset = 0;
	char skip[64];
	char command[96];
	open_fans(&t);
	must(&t, "account/p", "Deposit", "{\"amount\":3}");
	must(&t, "account/p", "Deposit", "{\"amount\":1001}");
	must(&t, "account/p", "Deposit", "{\"amount\":4}");
	wait_status(&t, "more than 1000 commands for one event", &status);
	read_place(&status, &shard, &offset);
	snprintf(command, sizeof(command), "troupe process skip fans %u:%llu", shard, offset);
	/* The first thing that the status says. */
	assert_ptr_equal(
		strstr(status.data, "{\"attention\":[\"The process manager fans "), status.data);
	assert_non_null(strstr(status.data, command));
	wait_balance(&t, "account/to-p", 3);
	snprintf(skip, sizeof(skip), "{\"shard\":%u,\"offset\":%llu}", shard, offset);
	must(&t, "process/fans", "Skip", skip);
	wait_balance(&t, "account/to-p", 7);
	wait_status(&t, "\"halted\":\"\",\"haltedAt\":[]", &status);
	assert_null(strstr(status.data, "attention"));
	/* Who leads next does not stop there either. */
	t_node_reopen(&t);
	must(&t, "account/p", "Deposit", "{\"amount\":5}");
	wait_balance(&t, "account/to-p", 12);
	wait_status(&t, "\"halted\":\"\",\"haltedAt\":[]", &status);
	pr_buffer_clear(&status);
	t_node_remove(&t);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(money_arrives_at_the_other_account),
		cmocka_unit_test(money_comes_back_from_nowhere),
		cmocka_unit_test(follows_in_order_and_once_over_restarts),
		cmocka_unit_test(goes_on_where_it_was),
		cmocka_unit_test(an_event_may_order_a_thousand),
		cmocka_unit_test(one_that_stands_still_is_told_to_skip),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
