/* What the commands for tokens read from people, and print for them. */
#include <stdio.h>

#include "cmd/troupe/access/date.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/access/token.h"
#include "cmd/troupe/work/addresses.h"
#include "proto/field.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

static void a_date_is_its_first_moment_in_utc(void **state)
{
	uint64_t ms = 0;
	(void)state;
	char time[RT_INSTANT_CHARS];
	assert_true(tr_date_parse(" 2027-01-31\r", &ms));
	assert_string_equal(tr_date_format(ms, time), "2027-01-31T00:00:00Z");
	assert_false(tr_date_parse("2027-02-31", &ms));
	assert_string_equal(tr_date_format(0, time), "never");
}

static void no_control_character_reaches_the_terminal(void **state)
{
	struct pr_buffer out = {0};
	uint64_t seed = 24;
	(void)state;
	tr_escape_add(&out, rt_bytes_str("é€😀\033[2J\n\x7f\xc2\x9b\xe2\x80\xae\xff!"));
	pr_buffer_add(&out, "", 1);
	assert_string_equal(out.data, "é€😀\\u001b[2J\\u000a\\u007f\\u009b\\u202e\\ufffd!");
	for (int i = 0; i < 50000; i++) {
		uint64_t bytes = rt_random_splitmix(&seed);
		out.size = 0;
		tr_escape_add(&out, rt_bytes_of(&bytes, 1 + (size_t)i % sizeof(bytes)));
		const uint8_t *text = (const uint8_t *)out.data;
		assert_true(pr_utf8_valid(rt_bytes_of(text, out.size)));
		for (size_t k = 0; k < out.size; k++) {
			assert_true(text[k] >= ' ' && text[k] != 0x7f &&
				    (text[k] != 0xc2 || text[k + 1] >= 0xa0));
		}
	}
	pr_buffer_clear(&out);
}

static void an_invitation_names_the_nodes_that_others_reach_as_one_word(void **state)
{
	json_t *status =
		json_loads("{\"nodes\":[{\"state\":\"up\",\"rpc\":\"tls+tcp://127.0.0.1:1\"},"
			   "{\"state\":\"dead\",\"rpc\":\"tls+tcp://dead.invalid:1\"},"
			   "{\"state\":\"up\",\"rpc\":\"tcp://lenient.invalid:1\"},"
			   "{\"state\":\"up\",\"rpc\":\"tls+tcp://$(x).invalid:1\"},"
			   "{\"state\":\"up\",\"rpc\":\"tls+tcp://[2001:db8::1]:1\"}]}",
			0, NULL);
	struct pr_buffer out = {0};
	(void)state;
	assert_true(tr_token_add_urls(status, TR_URLS_TLS_REMOTE, &out));
	assert_string_equal(out.data, "'tls+tcp://lenient.invalid:1,tls+tcp://[2001:db8::1]:1'");
	pr_buffer_clear(&out);
	json_decref(status);
}

static const char *learned(const char *given, bool has_token, const char *named)
{
	static struct tr_addresses addresses;
	uint8_t node[100], turns[120];
	assert_err(tr_addresses_init(&addresses, given, &(struct rt_errinfo){0}), RT_OK);
	addresses.has_token = has_token;
	uint8_t *end = pr_bytes_put(pr_number_put(node, 1, 2), 2, rt_bytes_str(named));
	end = pr_item_put(turns, 4, rt_bytes_of(node, (size_t)(end - node)));
	(void)tr_addresses_learn(&addresses, rt_bytes_of(turns, (size_t)(end - turns)));
	return addresses.at[1].url;
}

static void a_worker_is_not_led_out_of_tls(void **state)
{
	(void)state;
	assert_string_equal(learned("tls+tcp://a.invalid:1", true, "tcp://b.invalid:1"),
		"tls+tcp://b.invalid:1");
	assert_string_equal(learned("tcp://127.0.0.1:1", true, "tcp://b.invalid:1"), "");
	assert_string_equal(
		learned("tcp://127.0.0.1:1", false, "tcp://b.invalid:1"), "tcp://b.invalid:1");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_date_is_its_first_moment_in_utc),
		cmocka_unit_test(no_control_character_reaches_the_terminal),
		cmocka_unit_test(an_invitation_names_the_nodes_that_others_reach_as_one_word),
		cmocka_unit_test(a_worker_is_not_led_out_of_tls),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
