/* Tokens and authorities as people paste and save them. */
#include <stdio.h>
#include <troupe/client.h>
#include <unistd.h>

#include "proto/client/credentials.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define SECRET "0123456789abcdef0123456789abcdef0123456789abcdef"
#define TOKEN  "troupe_" SECRET
#define HALF   "00112233445566778899aabbccddeeff"
#define COLONS "00:11:22:33:44:55:66:77:88:99:AA:BB:CC:DD:EE:FF"

static struct rt_errinfo info;
static char path[] = "/tmp/troupe-test-XXXXXX";

static void save(const void *bytes, size_t size)
{
	FILE *file = fopen(path, "wb");
	assert_int_equal(fwrite(bytes, 1, size, file), size);
	fclose(file);
}

static void assert_says(const char *words)
{
	if (strstr(info.text, words) == NULL || strstr(info.text, "456789abcdef") != NULL) {
		fail_msg("\"%s\" for \"%s\"", info.text, words);
	}
}

static void the_caller_goes_before_the_environment_and_that_before_its_file(void **state)
{
	char token[PR_SHOWN_TOKEN_MAX];
	(void)state;
	save("as:file\n", 8);
	setenv("TROUPE_TOKEN_FILE", path, 1);
	setenv("TROUPE_TOKEN", "as:set", 1);
	const char *const cases[][2] = {{"as:given", "as:given"}, {"", ""}, {NULL, "as:set"}};
	for (size_t i = 0; i < 3; i++) {
		assert_err(pr_credentials_token(cases[i][0], token, &info), RT_OK);
		assert_string_equal(token, cases[i][1]);
	}
	setenv("TROUPE_TOKEN", " \r", 1);
	assert_err(pr_credentials_token(NULL, token, &info), RT_OK);
	assert_string_equal(token, "as:file");
	unsetenv("TROUPE_TOKEN");
	unsetenv("TROUPE_TOKEN_FILE");
}

static void a_token_file_is_read_however_it_was_saved(void **state)
{
	static const char text[] = "\xef\xbb\xbf\"" TOKEN "\"\r\n";
	uint8_t wide[2 * sizeof(TOKEN) + 2] = {0xff, 0xfe};
	char token[PR_SHOWN_TOKEN_MAX];
	(void)state;
	for (size_t i = 0; i < sizeof(TOKEN); i++) {
		wide[2 + 2 * i] = (uint8_t)(TOKEN "\n")[i];
	}
	for (int i = 0; i < 2; i++) {
		save(i ? (const void *)wide : text, i ? sizeof(wide) : strlen(text));
		assert_err(pr_credentials_token_file(path, "F", token, &info), RT_OK);
		assert_string_equal(token, TOKEN);
	}
}

static void what_is_wrong_is_said_without_the_token(void **state)
{
	static const char large[40000] = TOKEN;
	char token[PR_SHOWN_TOKEN_MAX];
	struct pr_trust trust;
	(void)state;
	assert_err(pr_credentials_token(TOKEN "0", token, &info), RT_E_INVAL);
	assert_says("55 characters");
	assert_err(pr_credentials_token_file(TOKEN, "F", token, &info), RT_E_INVAL);
	assert_says("F: expected the name of a file, found a token");
	assert_err(pr_trust_init(&trust, TOKEN, "C", &info), RT_E_INVAL);
	assert_says("C: expected the name of a file, found a token");
	assert_err(pr_credentials_token_file("/", "F", token, &info), RT_E_INVAL);
	assert_says("F: /: Is a directory");
	save("\n", 1);
	assert_err(pr_credentials_token_file(path, "F", token, &info), RT_E_INVAL);
	assert_says("is empty");
	save(large, sizeof(large));
	assert_err(pr_credentials_token_file(path, "F", token, &info), RT_E_INVAL);
	assert_says("more than 32768 bytes");
	save(TOKEN, strlen(TOKEN));
	assert_err(pr_trust_init(&trust, path, "C", &info), RT_E_INVAL);
	assert_says("has no certificate in PEM");
	assert_err(pr_trust_init(&trust, "sha256:" HALF, "C", &info), RT_E_INVAL);
	assert_says("64 hexadecimal digits; this has 32");
	assert_false(troupe_client_open(
		&(struct troupe_client_options){.url = TOKEN}, info.text, sizeof(info.text)));
	assert_says("a token");
}

static void a_fingerprint_is_read_as_tools_show_it(void **state)
{
	const char *const typed[] = {"sha256:" HALF HALF, " 'SHA256:" HALF HALF "'\r", HALF HALF,
		"sha256 Fingerprint=" COLONS ":" COLONS, "sha256:" HALF "\xc2\xa0" HALF, path};
	(void)state;
	save("sha256:" HALF HALF "\r\n", 73);
	for (size_t i = 0; i < sizeof(typed) / sizeof(typed[0]); i++) {
		struct pr_trust trust;
		assert_err(pr_trust_init(&trust, typed[i], "C", &info), RT_OK);
		assert_string_equal(trust.fingerprint, "sha256:" HALF HALF);
		assert_int_equal(trust.pem.size, 0);
	}
}

/* Never the system's authorities in place of one that was meant. */
static void a_damaged_fingerprint_is_refused_or_is_one(void **state)
{
	uint64_t seed = 24;
	(void)state;
	for (int i = 0; i < 20000; i++) {
		char typed[200] = "sha256:" HALF HALF;
		struct pr_trust trust;
		size_t at = rt_random_splitmix(&seed) % strlen(typed),
		       more = rt_random_splitmix(&seed) % 80;
		memmove(typed + at + more, typed + at, strlen(typed + at) + 1);
		memset(typed + at, 1 + (int)(rt_random_splitmix(&seed) % 255), more + 1);
		if (pr_trust_init(&trust, typed, "C", &info) == RT_OK) {
			assert_int_equal(strspn(trust.fingerprint + 7, "0123456789abcdef"), 64);
		}
	}
}

static void a_token_leaves_the_machine_encrypted_or_on_request(void **state)
{
	const char *const fine[] = {"tcp://127.0.0.9:1", "tcp://[::1]:1", "tcp://LocalHost:1",
		"ipc:///a:b", "ws://127.0.0.1:1/a", "tls+tcp://node.invalid:1"};
	const char *const open[] = {"tcp://node.invalid:1", "tcp://127.0.0.1.invalid:1",
		"ws://node.invalid/127.0.0.1:1", "tcp://[2001:db8::1]:1",
		"tcp://localhost.invalid:1", "ws://localhost:1@node.invalid:1"};
	(void)state;
	for (size_t i = 0; i < 6; i++) {
		assert_err(pr_credentials_check_url(TOKEN, "", fine[i], &info), RT_OK);
		assert_err(pr_credentials_check_url("", "", open[i], &info), RT_OK);
		assert_err(pr_credentials_check_url(TOKEN, "None", open[i], &info), RT_OK);
		assert_err(pr_credentials_check_url(TOKEN, "", open[i], &info), RT_E_INVAL);
		assert_says("use tls+tcp://");
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_caller_goes_before_the_environment_and_that_before_its_file),
		cmocka_unit_test(a_token_file_is_read_however_it_was_saved),
		cmocka_unit_test(what_is_wrong_is_said_without_the_token),
		cmocka_unit_test(a_fingerprint_is_read_as_tools_show_it),
		cmocka_unit_test(a_damaged_fingerprint_is_refused_or_is_one),
		cmocka_unit_test(a_token_leaves_the_machine_encrypted_or_on_request),
	};
	close(mkstemp(path));
	int failed = cmocka_run_group_tests(tests, NULL, NULL);
	unlink(path);
	return failed;
}
