/* Threads: one. */
#include <stdio.h>
#include <string.h>

#include "actors/access/access.h"
#include "actors/access/access.pb-c.h"
#include "tests/support/given.h"

static struct troupe_test *t;
static uint32_t made;

static int begin(void **unused)
{
	static struct troupe_aggregate renamed; /* The kit takes names of applications only. */
	(void)unused;
	renamed = ac_tokens_aggregate;
	renamed.name = "access";
	t = troupe_test_aggregate(&renamed, AC_TOKENS_ID);
	troupe_given_time(t, 1000);
	return 0;
}

static int end(void **unused)
{
	(void)unused;
	troupe_test_free(t);
	return 0;
}

/* With a hash that none had before. right NULL: an invitation for one node. */
static void add(const char *name, const char *right, uint64_t lasts_ms)
{
	uint32_t hash[8] = {++made};
	char *rights[] = {(char *)(uintptr_t)right, (char *)(uintptr_t)right};
	Troupe__Access__Add command = TROUPE__ACCESS__ADD__INIT;
	command.name = (char *)(uintptr_t)name;
	command.hash = (ProtobufCBinaryData){sizeof(hash), (uint8_t *)hash};
	command.rights = rights;
	command.n_rights = right != NULL ? 2 : 0;
	command.nodes = right == NULL;
	command.lasts_ms = lasts_ms;
	troupe_when(t, &command.base);
}

static const Troupe__Access__Tokens *table(uint64_t version)
{
	Troupe__Access__Table query = TROUPE__ACCESS__TABLE__INIT;
	query.version = version;
	troupe_when(t, &query.base);
	return (const void *)troupe_test_reply(t);
}

static void refused_with(const char *words)
{
	const char *why = troupe_test_refusal(t);
	if (why == NULL || strstr(why, words) == NULL) {
		fail_msg("expected \"%s\", found: %s", words, why != NULL ? why : "accepted");
	}
}

static void a_name_is_taken_until_its_token_ends(void **unused)
{
	(void)unused;
	add(" Shop\r\n", "Command Order", 500);
	const Troupe__Access__Token *token = (const void *)troupe_test_reply(t);
	assert_string_equal(token->name, "shop");
	assert_int_equal(token->n_rights, 1);
	assert_string_equal(token->rights[0], "command order/*");
	assert_int_equal(token->expires_ms, 1500);
	assert_int_equal(token->hash.len, 0);
	troupe_given_time(t, 1499);
	add("shop", "read", 0);
	refused_with("there is a token called shop");
	troupe_given_time(t, 1500);
	add("shop", "read", 0);
	troupe_then_accepted(t, 1);
	troupe_when(t, TROUPE_JSON(t, troupe__access__revoke, {"name" : "SHOP"}));
	troupe_then_accepted(t, 1);
	troupe_when(t, TROUPE_JSON(t, troupe__access__revoke, {"name" : "shop"}));
	troupe_then_accepted(t, 0);
	assert_int_equal(table(0)->tokens[0]->revoked_ms, 0);
	assert_int_equal(table(0)->tokens[1]->revoked_ms, 1500);
	made--;
	add("again", "read", 0);
	refused_with("that is the hash of shop");
}

static void refuses_with_the_place_and_never_repeats_a_token(void **unused)
{
	(void)unused;
	add("two words", "read", 0);
	refused_with("found \"two words\"");
	add("local", "read", 0);
	refused_with("own socket");
	add("shop", "comand order", 0);
	refused_with("permission 1, \"comand order\": no such permission");
	add("shop", "read", UINT64_MAX);
	refused_with("a hundred years");
	add("troupe_0123456789abcdef", "read", 0);
	assert_null(strstr(troupe_test_refusal(t), "0123"));
	troupe_when(t, TROUPE_JSON(t, troupe__access__add, {"name" : "shop", "rights" : ["read"]}));
	refused_with("field hash");
	troupe_when(t, TROUPE_JSON(t, troupe__access__revoke, {"name" : "nobody"}));
	refused_with("no token called nobody");
}

static void the_version_changes_with_tokens_and_not_with_their_uses(void **unused)
{
	(void)unused;
	add("shop", "read", 0);
	uint64_t version = table(0)->version;
	troupe_given_time(t, 7000);
	troupe_when(t, TROUPE_JSON(t, troupe__access__use, {"names" : [ "nobody", "shop" ]}));
	troupe_when_restored(t);
	assert_int_equal(table(version)->n_tokens, 0);
	assert_int_equal(table(0)->tokens[0]->used_ms, 7000);
	troupe_when(t, TROUPE_JSON(t, troupe__access__revoke, {"name" : "shop"}));
	troupe_when_replayed(t);
	assert_int_equal(table(version)->n_tokens, 1);
}

static void an_invitation_is_good_once_and_for_an_hour(void **unused)
{
	(void)unused;
	add("invite", NULL, 0);
	add("late", NULL, 0);
	add("shop", "admin", 0);
	troupe_given_time(t, 1000 + 3599999);
	troupe_when(t, TROUPE_JSON(t, troupe__access__redeem, {"name" : "invite", "key" : "a"}));
	troupe_then_accepted(t, 1);
	troupe_when_restored(t);
	troupe_when(t, TROUPE_JSON(t, troupe__access__redeem, {"name" : "invite", "key" : "a"}));
	troupe_then_accepted(t, 0);
	troupe_when(t, TROUPE_JSON(t, troupe__access__redeem, {"name" : "invite", "key" : "b"}));
	refused_with("used already");
	troupe_when(t, TROUPE_JSON(t, troupe__access__redeem, {"name" : "shop", "key" : "b"}));
	refused_with("no invitation");
	troupe_given_time(t, 1000 + 3600000);
	troupe_when(t, TROUPE_JSON(t, troupe__access__redeem, {"name" : "late", "key" : "b"}));
	refused_with("has expired");
}

static void only_tokens_that_have_ended_make_room(void **unused)
{
	static Troupe__Access__Token tokens[AC_TOKENS_MAX];
	static Troupe__Access__Token *all[AC_TOKENS_MAX];
	static char names[AC_TOKENS_MAX][32];
	Troupe__Access__Tokens full = TROUPE__ACCESS__TOKENS__INIT;
	(void)unused;
	for (uint32_t i = 0; i < AC_TOKENS_MAX; i++) {
		snprintf(names[i], sizeof(names[i]), "token-%u", i);
		troupe__access__token__init(all[i] = &tokens[i]);
		tokens[i].name = names[i];
		tokens[i].hash = (ProtobufCBinaryData){32, (uint8_t *)names[i]};
	}
	full.tokens = all;
	full.n_tokens = AC_TOKENS_MAX;
	full.version = 1;
	troupe_given_state(t, AC_TOKENS_MAX, &full.base);
	add("more", "read", 0);
	refused_with("at most 2048 tokens in 768 KiB, but would have 2049");
	troupe_when(t, TROUPE_JSON(t, troupe__access__revoke, {"name" : "token-1"}));
	add("more", "read", 0);
	const Troupe__Access__Tokens *now = table(0);
	assert_int_equal(now->n_tokens, AC_TOKENS_MAX);
	assert_string_equal(now->tokens[0]->name, "token-0");
	assert_string_equal(now->tokens[1]->name, "token-2");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)
int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_name_is_taken_until_its_token_ends),
		TEST(refuses_with_the_place_and_never_repeats_a_token),
		TEST(the_version_changes_with_tokens_and_not_with_their_uses),
		TEST(an_invitation_is_good_once_and_for_an_hour),
		TEST(only_tokens_that_have_ended_make_room),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
