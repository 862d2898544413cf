/* The rule by which tokens share a resource. */
/* Threads: one. */
#include "cmd/trouped/auth/auth_core.h"
#include "tests/support/test.h"

static struct td_auth *auth;
static struct td_principal *ann, *bob;

static int set_up(void **state)
{
	const Troupe__Access__Token token = TROUPE__ACCESS__TOKEN__INIT;
	(void)state;
	auth = calloc(1, sizeof(*auth));
	auth->options.required = true;
	ann = td_principal_new(auth, &token, &auth->tokens.newest);
	bob = td_principal_new(auth, &token, &auth->tokens.newest);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	td_principals_free(auth);
	free(auth);
	return 0;
}

/* Returns how much the token gets, in steps of `amount`, before it is rejected. */
static uint64_t take_all(
	struct td_principal *owner, enum td_share share, uint64_t amount, uint64_t capacity)
{
	uint64_t taken = 0;
	while (taken < capacity && td_share_take(owner, share, amount, capacity)) {
		taken += amount;
	}
	return taken;
}

static void a_token_gets_seven_eighths_of_what_the_others_leave(void **state)
{
	(void)state;
	for (enum td_share share = 0; share < TD_SHARES; share++) {
		assert_int_equal(take_all(ann, share, 4, 1024), 896);
		assert_int_equal(take_all(bob, share, 4, 1024), 112);
	}
}

static void what_is_released_can_be_taken_again(void **state)
{
	(void)state;
	td_share_release(ann, TD_SHARE_CALLS, take_all(ann, TD_SHARE_CALLS, 1, 64));
	assert_int_equal(take_all(bob, TD_SHARE_CALLS, 1, 64), 56);
	td_share_release(bob, TD_SHARE_CALLS, 8);
	assert_int_equal(take_all(bob, TD_SHARE_CALLS, 1, 64), 8);
}

static void a_token_that_holds_nothing_is_not_rejected(void **state)
{
	(void)state;
	assert_true(td_share_take(ann, TD_SHARE_BODY_BYTES, 100, 100));
	assert_false(td_share_take(ann, TD_SHARE_BODY_BYTES, 1, 100));
	assert_true(td_share_take(bob, TD_SHARE_BODY_BYTES, 1, 100));
}

static void descriptors_count_connections_of_every_protocol(void **state)
{
	(void)state;
	td_share_add(ann, TD_SHARE_RPC_CONNECTIONS, 300);
	td_share_add(ann, TD_SHARE_WS_CLIENTS, 300);
	td_share_add(ann, TD_SHARE_HTTP_CONNECTIONS, 300);
	td_share_add(ann, TD_SHARE_STREAMS, 183);
	assert_true(td_share_has_descriptor(ann, 1024));
	td_share_add(ann, TD_SHARE_STREAMS, 1);
	assert_false(td_share_has_descriptor(ann, 1024));
	td_share_add(bob, TD_SHARE_HTTP_CONNECTIONS, 1);
	assert_true(td_share_has_descriptor(bob, 1024));
}

static void only_required_tokens_of_remote_callers_have_shares(void **state)
{
	(void)state;
	assert_ptr_equal(td_share_owner(&(struct td_caller){.principal = ann}), ann);
	assert_null(td_share_owner(&(struct td_caller){.principal = ann, .local = true}));
	auth->options.required = false;
	assert_null(td_share_owner(&(struct td_caller){.principal = ann}));
	assert_int_equal(take_all(NULL, TD_SHARE_POLLS, 1, 64), 64);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_token_gets_seven_eighths_of_what_the_others_leave),
		TEST(what_is_released_can_be_taken_again),
		TEST(a_token_that_holds_nothing_is_not_rejected),
		TEST(descriptors_count_connections_of_every_protocol),
		TEST(only_required_tokens_of_remote_callers_have_shares),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
