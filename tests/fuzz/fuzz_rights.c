/* Any text as a right: refused with a reason, or stored in a spelling that stays and can be read. As a
 * token: refused, or one that reads the same again. As what a caller wrote: fit for the trail. Any
 * message of calls: a token with one narrow right is allowed nothing else that matters. */
#include "cmd/trouped/auth/auth_core.h"
#include "proto/utf8.h"
#include "runtime/base/assert.h"

static void right_goes_round(const char *typed)
{
	char stored[AC_PERMISSION_TEXT], again[AC_PERMISSION_TEXT];
	struct ac_permission rights[AC_VERBS];
	struct rt_errinfo info = {0};
	if (ac_permission_normalize(typed, stored, &info) != RT_OK) {
		RT_ASSERT(info.text[0] != '\0');
		return;
	}
	RT_ASSERT(ac_permission_normalize(stored, again, &info) == RT_OK &&
		  strcmp(stored, again) == 0);
	RT_ASSERT(ac_permission_expand(stored, rights) > 0);
}

static void token_goes_round(struct rt_bytes text)
{
	char token[PR_TOKEN_CHARS + 1], again[PR_TOKEN_CHARS + 1], shown[80];
	td_audit_sanitize(text, shown, sizeof(shown));
	RT_ASSERT(pr_utf8_valid(rt_bytes_str(shown)) && strpbrk(shown, "\n\r\x1b") == NULL);
	if (pr_token_read(text, token) == NULL) {
		RT_ASSERT(pr_token_is_meant(text) && strcasestr(shown, token + 20) == NULL);
		RT_ASSERT(pr_token_read(rt_bytes_str(token), again) == NULL &&
			  strcmp(token, again) == 0);
	}
}

static void calls_stay_within_their_right(struct rt_bytes batch)
{
	static struct td_auth auth;
	static struct td_principal *principal;
	if (principal == NULL) {
		char command[] = "command a/b*", feed[] = "feed a/b", work[] = "work a",
		     projection[] = "projection a";
		char *rights[] = {command, feed, work, projection};
		Troupe__Access__Token token = TROUPE__ACCESS__TOKEN__INIT;
		token.rights = rights;
		token.n_rights = 4;
		(void)td_principal_new(&auth, &token, &principal);
	}
	for (struct pr_call call; pr_batch_next(&batch, &call) == 1;) {
		char lacks[AC_PERMISSION_TEXT] = "";
		uint8_t more[TD_FEED_FILTER_BYTES];
		bool met = td_authorize_call(principal, ac_operation_find(&call), &call, lacks);
		RT_ASSERT(met || lacks[0] != '\0');
		RT_ASSERT(!met || (call.kind != TROUPE__KIND__KIND_VIEW &&
					  call.kind != TROUPE__KIND__KIND_STATUS));
		RT_ASSERT(!met || call.kind != TROUPE__KIND__KIND_COMMAND ||
			  (rt_bytes_equal(call.type, rt_bytes_str("a")) && call.id.data[0] == 'b'));
		RT_ASSERT(td_feed_filter_narrow(principal, call.payload, more) <= 3);
	}
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = RT_MUST(strndup((const char *)data, size));
	right_goes_round(text);
	free(text);
	token_goes_round(rt_bytes_of(data, size));
	calls_stay_within_their_right(rt_bytes_of(data, size));
	return 0;
}
