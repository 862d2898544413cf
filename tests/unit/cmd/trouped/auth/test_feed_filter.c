/* Threads: one. */
#include "cmd/trouped/auth/auth_core.h"
#include "tests/support/test.h"

/* What is put behind a ReadFeed of a token with these rights. */
static void assert_narrowed(
	const char *request, const char *one, const char *other, const char *expected)
{
	struct td_auth *auth = calloc(1, sizeof(*auth));
	char *rights[] = {(char *)(uintptr_t)one, (char *)(uintptr_t)other};
	Troupe__Access__Token token = TROUPE__ACCESS__TOKEN__INIT;
	uint8_t more[TD_FEED_FILTER_BYTES + 1] = {0};
	token.rights = rights;
	token.n_rights = 2;
	more[td_feed_filter_narrow(td_principal_new(auth, &token, &auth->tokens.newest),
		rt_bytes_str(request), more)] = 0;
	assert_string_equal((char *)more, expected);
	td_principals_free(auth);
	free(auth);
}

static void a_feed_is_asked_only_for_types_that_may_be_seen(void **unused)
{
	(void)unused;
	assert_narrowed(
		"\x20\x07", "feed order/*", "feed stock/eu-*", "\x5a\x05order\x5a\x05stock");
	assert_narrowed("", "feed order/*", "command stock/*", "\x5a\x05order");
}

static void a_request_that_cannot_be_narrowed_stays_as_it_is(void **unused)
{
	(void)unused;
	assert_narrowed("", "feed order/*", "feed st*/*", "");
	assert_narrowed("\x5a\x05order", "feed order/*", "feed stock/*", "");
	assert_narrowed("\x12\x05order", "feed order/*", "feed stock/*", "");
	assert_narrowed("\x0a\x07", "feed order/*", "feed stock/*", ""); /* cut off */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_feed_is_asked_only_for_types_that_may_be_seen),
		cmocka_unit_test(a_request_that_cannot_be_narrowed_stays_as_it_is),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
