/* Settings about encryption, tokens and invitations. Nothing is bound or dialled here. */
#include <unistd.h>

#include "cmd/trouped/config/listen_addresses.h"
#include "cmd/trouped/rpc/origins.h"
#include "tests/support/test.h"

#define ZEROS      "0000000000000000"
#define TOKEN      "troupe_abcdef01" ZEROS ZEROS "00000000"
#define DIGITS     "ab" ZEROS ZEROS ZEROS "00000000000000"
#define INVITATION TOKEN "." DIGITS
#define JOIN       "--join", "tcp://127.0.0.1:1"
#define FAR        "tls+tcp://192.0.2.1:7470"

static struct td_config config;
static struct rt_errinfo info;

static rt_err read_words(const char *const *argv)
{
	int argc = 0;
	while (argv[argc] != NULL) {
		argc++;
	}
	td_config_done(&config);
	info = (struct rt_errinfo){0};
	return td_config_read(argc, argv, &config, &info);
}
#define READ(...) read_words((const char *const[]){"trouped", __VA_ARGS__, NULL})

static void assert_refused(rt_err err, const char *part)
{
	assert_err(err, RT_E_INVAL);
	if (strstr(info.text, part) == NULL || strstr(info.text, "abcdef01") != NULL) {
		fail_msg("\"%s\" lacks \"%s\", or shows the token", info.text, part);
	}
}

static void an_invitation_is_read_as_it_is_pasted_and_never_shown(void **state)
{
	(void)state;
	static const char *const pasted[] = {
		INVITATION, " " INVITATION "\r\n", "'" INVITATION "'", TOKEN ".sha256:" DIGITS};
	for (size_t i = 0; i < sizeof(pasted) / sizeof(pasted[0]); i++) {
		char *printed = NULL;
		size_t size = 0;
		assert_err(READ(JOIN, "--invite", pasted[i]), RT_OK);
		assert_string_equal(config.security.token, TOKEN);
		assert_string_equal(config.security.fingerprint, "sha256:" DIGITS);
		assert_true(config.security.automatic && config.security.required);
		assert_string_equal(config.join.items[0], "tls+tcp://127.0.0.1:1");
		assert_string_equal(config.rpc.items[0], "tls+tcp://127.0.0.1:7470");
		FILE *file = open_memstream(&printed, &size);
		td_config_print(&config, file);
		fclose(file);
		assert_null(strstr(printed, "abcdef01"));
		assert_non_null(strstr(printed, "\ntls = auto\n"));
		free(printed);
	}
	assert_refused(READ(JOIN, "--invite=" TOKEN), "found 55 characters without a dot");
	assert_refused(READ(JOIN, "--invite=" TOKEN ".ab"), "after the dot, found 2 characters");
	assert_refused(READ(JOIN, "--invite=troupe_abcdef01." DIGITS), "before the dot");
	assert_refused(READ("--invite=" INVITATION), "without --join");
	assert_refused(READ(JOIN, "--invit=" INVITATION), "did you mean --invite?");
	assert_refused(READ(JOIN, (INVITATION)), "unexpected argument");
	assert_refused(READ("--join=" INVITATION), "join");
}

static void other_machines_need_both_encryption_and_tokens(void **state)
{
	(void)state;
	assert_err(READ("--tls", "auto", "--rpc", FAR), RT_OK);
	assert_string_equal(config.cluster, "tcp://192.0.2.1:7471");
	assert_refused(
		READ("--tls", "auto", "--rpc", FAR, "--tokens", "optional"), "would need no token");
	assert_true(config.security.exposed);
	assert_refused(READ("--tls", "auto", "--rpc", "tcp://192.0.2.1:7470"), "not be encrypted");
	assert_refused(READ("--tls", "auto", "--rpc", "ws://192.0.2.1:7470/"), "not be encrypted");
	assert_refused(READ("--tokens", "required", "--http", "192.0.2.1:80"), "not be encrypted");
	assert_refused(READ("--rpc", "tls+tcp://127.0.0.1:7470"), "needs --tls auto");
	assert_false(config.security.exposed);
	assert_refused(READ("--tls", "auto", "--tls-name", "*.example"), "tls-name: expected");
}

static void a_lenient_node_tells_clients_what_all_of_them_speak(void **state)
{
	(void)state;
	char url[100];
	assert_err(READ("--tls", "auto", "--rpc", "tcp://192.0.2.1:7470",
			   "--insecure-listen-anywhere"),
		RT_OK);
	assert_string_equal(config.rpc.items[0], FAR);
	td_address_advertised(&config, FAR, url, sizeof(url));
	assert_string_equal(url, "tcp://192.0.2.1:7470");
	assert_err(READ("--tls", "auto", "--rpc", FAR, "--advertise-rpc", "tcp://n1:7470"), RT_OK);
	td_address_advertised(&config, FAR, url, sizeof(url));
	assert_string_equal(url, "tls+tcp://n1:7470");
}

static void a_wildcard_stands_for_the_machine(void **state)
{
	(void)state;
	struct rt_hostnames names = {0};
	char host[RT_HOSTNAME_CHARS + 1] = "";
	assert_err(READ("--tls", "auto", "--rpc", "tls+tcp://[fd00::1]:7470", "--advertise-rpc",
			   "tls+tcp://N1:1"),
		RT_OK);
	td_address_names(&config, &names);
	assert_int_equal(names.count, 5);
	assert_string_equal(names.at[0], "n1");
	assert_string_equal(names.at[1], "fd00::1");

	names = (struct rt_hostnames){0};
	assert_err(READ("--tls", "auto", "--rpc", "tls+tcp://0.0.0.0:7470"), RT_OK);
	td_address_names(&config, &names);
	uint32_t count = names.count;
	assert_int_equal(gethostname(host, RT_HOSTNAME_CHARS), 0);
	(void)rt_hostnames_add(&names, rt_bytes_str(host));
	assert_int_equal(names.count, count);
	assert_true(rt_hostnames_add(&names, rt_bytes_str("0.0.0.0")));
	assert_int_equal(names.count, count + 1);
}

static void hosts_and_origins_that_would_never_match_are_rejected(void **state)
{
	(void)state;
	static const char *const hosts[] = {"shop.example:7480", "https://shop.example",
		"shop.*.example", "*example", ".example", "a.example/", "b\xc3\xbc.example"};
	static const char *const origins[] = {"shop.example", "localhost:3000", "null", "https://",
		"https://a.example/app", "https://*.example", "http://a:", "http://a:70000",
		"ws://a.example", "https://me@a.example"};
	for (size_t i = 0; i < sizeof(hosts) / sizeof(hosts[0]); i++) {
		assert_refused(READ("--allowed-hosts", hosts[i]), "allowed-hosts: expected");
	}
	for (size_t i = 0; i < sizeof(origins) / sizeof(origins[0]); i++) {
		assert_refused(READ("--allowed-origins", origins[i]), "allowed-origins: expected");
	}
	assert_refused(READ("--allowed-origins", "*"), "--tokens required");
	assert_err(READ("--allowed-origins", "*", "--tokens", "required"), RT_OK);
	assert_err(READ("--allowed-origins", "HTTP://A.example:80/, http://[::1]:443",
			   "--allowed-hosts", "Shop.Example."),
		RT_OK);
	assert_string_equal(config.allowed_origins.items[0], "http://a.example");
	assert_string_equal(config.allowed_origins.items[1], "http://[::1]:443");
	assert_string_equal(config.allowed_hosts.items[0], "shop.example");
}

static void programs_of_other_machines_use_any_name_until_names_are_listed(void **state)
{
	(void)state;
	static const char service[] = "troupe.shop.svc:7480";
	const struct td_sender program = {0}, browser = {.browser = true};
	struct rt_hostnames own = {0};
	assert_err(READ("--insecure-listen-anywhere", "--http", "n1.example:7480",
			   "--allowed-hosts", "*.shop.example"),
		RT_OK);
	td_address_names(&config, &own);
	struct td_origins settings = {.own = &own, .hosts = config.allowed_hosts.items};
	assert_true(td_origins_allow_host(&settings, service, program));
	assert_false(td_origins_allow_host(&settings, service, browser));
	assert_true(td_origins_allow_host(&settings, "n1.example:7480", browser));
	assert_false(td_origins_allow_host(&settings, "[::ffff:7f00:1]", browser));
	settings.host_count = 1;
	assert_false(td_origins_allow_host(&settings, service, program));
	assert_false(
		td_origins_allow_host(&settings, service, (struct td_sender){.verified = true}));
	assert_true(td_origins_allow_host(&settings, "WWW.shop.example:1", browser));
	assert_false(td_origins_allow_host(&settings, "myshop.example", browser));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_invitation_is_read_as_it_is_pasted_and_never_shown),
		cmocka_unit_test(other_machines_need_both_encryption_and_tokens),
		cmocka_unit_test(a_lenient_node_tells_clients_what_all_of_them_speak),
		cmocka_unit_test(a_wildcard_stands_for_the_machine),
		cmocka_unit_test(hosts_and_origins_that_would_never_match_are_rejected),
		cmocka_unit_test(programs_of_other_machines_use_any_name_until_names_are_listed),
	};
	int failed = cmocka_run_group_tests(tests, NULL, NULL);
	td_config_done(&config);
	return failed;
}
