#include "sharding/services/check_queue.h"
#include "tests/support/test.h"

static struct sh_check_queue queue;
static struct sh_check_ticket tickets[SH_CHECKS_WAITING + SH_CHECKS_MAX + 2];
static struct sh_check_ticket *retried[sizeof(tickets) / sizeof(tickets[0])];
static size_t used, retries;

static void note_retry(struct sh_check_ticket *ticket)
{
	retried[retries++] = ticket;
}

/* declaration NULL: one of its own. */
static rt_err enter(const char *by, const void *declaration)
{
	struct sh_check_ticket *ticket = &tickets[used++];
	*ticket =
		(struct sh_check_ticket){.declaration = declaration != NULL ? declaration : ticket,
			.by = rt_bytes_str(by),
			.retry = note_retry};
	return sh_check_queue_enter(&queue, ticket);
}

static void one_token_cannot_delay_the_check_of_another(void **state)
{
	(void)state;
	for (uint32_t i = 0; i < SH_CHECKS_PER_TOKEN + SH_CHECKS_WAITING; i++) {
		assert_err(enter("greedy", NULL), i < SH_CHECKS_PER_TOKEN ? RT_OK : RT_E_AGAIN);
	}
	assert_err(enter("greedy", NULL), RT_E_FULL);
	assert_err(enter("other", NULL), RT_OK);
	sh_check_queue_leave(&queue, &tickets[0]);
	assert_int_equal(retries, SH_CHECKS_WAITING);
	assert_ptr_equal(retried[0], &tickets[SH_CHECKS_PER_TOKEN]);
	assert_err(sh_check_queue_enter(&queue, retried[0]), RT_OK);
	assert_err(sh_check_queue_enter(&queue, retried[1]), RT_E_AGAIN);
}

static void callers_without_tokens_share_all_checks_but_one_declaration_gets_one(void **state)
{
	(void)state;
	assert_err(enter("", &queue), RT_OK);
	assert_err(enter("", &queue), RT_E_AGAIN);
	for (uint32_t i = 1; i <= SH_CHECKS_MAX; i++) {
		assert_err(enter("", NULL), i < SH_CHECKS_MAX ? RT_OK : RT_E_AGAIN);
	}
	sh_check_queue_leave(&queue, &tickets[1]);
	assert_int_equal(retries, 0);
}

static int begin(void **state)
{
	(void)state;
	used = retries = 0;
	sh_check_queue_init(&queue);
	return 0;
}

static int end(void **state)
{
	(void)state;
	sh_check_queue_done(&queue);
	return 0;
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(one_token_cannot_delay_the_check_of_another),
		CASE(callers_without_tokens_share_all_checks_but_one_declaration_gets_one),
	};
	return cmocka_run_group_tests_name("sharding/check_queue", tests, NULL, NULL);
}
