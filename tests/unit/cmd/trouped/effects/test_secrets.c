/* The file of secrets, and the headers that are made of it. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cmd/trouped/effects/request_headers.h"
#include "runtime/base/log.h"
#include "tests/support/test.h"

#define KEY             "whsec_YSBrZXkgdGhhdCBoYXMgMjQgYnl0ZXMu"
#define OTHER_KEY       "whsec_YW5kIGFub3RoZXIgb25lLCB3aGljaCBoYXMgMzIgYnk="
/* As the package standardwebhooks of Python signs the request of headers_for with them. */
#define SIGNATURE       "v1,lqe78UBskfd/TO6AzOHCOvVbbhY66XZm6Wc4CdH+7Pc="
#define OTHER_SIGNATURE "v1,v75fmAztvMo2J3BuT8nCAERzTYL/zRa9z/kPrMJMWw0="

#define OF_NODE "Idempotency-Key: key-1\nwebhook-id: key-1\nwebhook-timestamp: 1700000000\n"
#define TO      "to = mail.example\n"
#define MAIL    "to = mail.example\nheader = Authorization: Bearer hush/hush+1234\n"

static char path[64];
static struct td_secrets_file file;
static struct td_allowlist allow;
static struct rt_errinfo info;

static int begin(void **state)
{
	(void)state;
	rt_log_set_level(RT_LOG_OFF);
	strcpy(path, "/tmp/troupe-secrets-XXXXXX");
	return close(mkstemp(path));
}

static int end(void **state)
{
	(void)state;
	td_secrets_file_done(&file);
	td_allowlist_done(&allow);
	(void)unlink(path);
	return 0;
}

static void save(const char *text)
{
	FILE *out = fopen(path, "w");
	assert_non_null(out);
	fputs(text, out);
	assert_int_equal(fclose(out), 0);
}

static rt_err load(const char *text)
{
	save(text);
	td_secrets_file_done(&file);
	return td_secrets_file_init(&file, path, &allow, &info);
}

static struct td_secrets *secrets_for(const char *destination)
{
	struct td_target target;
	assert_null(td_target_read(rt_bytes_str(destination), &target));
	return td_secrets_acquire(&file, &target);
}

/* A line each, up to those that only keep libcurl from adding its own. */
static const char *headers_for(const char *destination, const char *own)
{
	static char all[1024];
	char key[] = "key-1", line[80], *lines[] = {line};
	Troupe__Work__Effect effect = TROUPE__WORK__EFFECT__INIT;
	Troupe__Timers__Task task = TROUPE__TIMERS__TASK__INIT;
	snprintf(line, sizeof(line), "%s", own != NULL ? own : "");
	effect.headers = lines;
	effect.n_headers = own != NULL;
	task.effect = &effect;
	task.key = key;
	struct td_secrets *secrets = secrets_for(destination);
	struct curl_slist *list = td_headers_new(&(struct td_headers){.task = &task,
		.secrets = secrets,
		.body = rt_bytes_str("{\"order\":17}"),
		.now_s = 1700000000});
	size_t size = 0;
	for (const struct curl_slist *at = list; strcmp(at->data, "Content-Type:") != 0;
		at = at->next) {
		size += (size_t)snprintf(all + size, sizeof(all) - size, "%s\n", at->data);
	}
	curl_slist_free_all(list);
	td_secrets_release(secrets);
	return all;
}

static void each_key_signs_as_standard_webhooks_has_it(void **state)
{
	(void)state;
	assert_err(load("to = hooks.example:81\nkey = " KEY "\nkey = " OTHER_KEY), RT_OK);
	assert_string_equal(headers_for("hooks.example:81", NULL),
		"webhook-signature: " SIGNATURE " " OTHER_SIGNATURE "\n" OF_NODE);
}

static void secrets_go_to_their_destination_alone(void **state)
{
	(void)state;
	assert_err(load(MAIL "to = 10.0.0.1\nkey = " KEY), RT_OK);
	assert_string_equal(headers_for("mail.example:443", "authorization: mine"),
		"Authorization: Bearer hush/hush+1234\n" OF_NODE);
	assert_string_equal(headers_for("mail.example:8443", "X-Empty: "), "X-Empty;\n" OF_NODE);
	assert_string_equal(headers_for("a.mail.example:443", NULL), OF_NODE);
	assert_string_equal(headers_for("[2002:a00:1::]:443", NULL), OF_NODE);
}

static void a_file_is_taken_as_people_save_it(void **state)
{
	(void)state;
	assert_err(load("\xef\xbb\xbf# mail\r\n\r\n TO\t= Mail.Example. # ours\r\n"
			"Header = \"X-Token:  a #b \" \r\nKEY=" KEY "\xc2\xa0\r\n\x1a"),
		RT_OK);
	assert_string_equal(headers_for("mail.example:443", NULL),
		"X-Token: a #b\nwebhook-signature: " SIGNATURE "\n" OF_NODE);
}

static void comments_with_a_semicolon_and_a_repeated_key_change_nothing(void **state)
{
	(void)state;
	assert_err(load("; mail\nto = mail.example ; ours\nkey = " KEY " ; new\nkey = " KEY "\n"
			"header = Cookie: a=1; b=$2a\nheader = 'X: \"${a}\" ; b' ; as typed\n"),
		RT_OK);
	assert_string_equal(headers_for("mail.example:443", NULL),
		"Cookie: a=1; b=$2a\nX: \"${a}\" ; b\nwebhook-signature: " SIGNATURE "\n" OF_NODE);
}

static void secrets_that_are_never_sent_get_a_warning_with_their_line(void **state)
{
	static const struct {
		const char *to;
		bool warns;
	} cases[] = {{"localhost", true}, {"127.0.0.1:81", true}, {"localhost:82", true},
		{"mial.example", true}, {"mail.example:81", true}, {"localhost:81", false},
		{"localhost:*", false}, {"mail.example:443", false}, {"a.b.example", false},
		{"10.1.2.3:9", false}};
	char text[80];
	(void)state;
	assert_err(td_allowlist_add(
			   &allow, "localhost:81,mail.example,*.b.example,10.0.0.0/8:*", &info),
		RT_OK);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		snprintf(text, sizeof(text), "\nto = %s\nheader = X: hush", cases[i].to);
		assert_err(load(text), RT_OK);
		if ((strstr(file.warning.text, ":2: these secrets are never sent") != NULL) !=
			cases[i].warns) {
			fail_msg("%s: %s", cases[i].to, file.warning.text);
		}
	}
	assert_err(load("to = 10.1.2.3\nheader = X: hush"), RT_OK);
	assert_null(secrets_for("10.1.2.3:8080"));
	assert_non_null(strstr(file.warning.text, ":1: a request to port 8080"));
}

static void a_header_that_may_be_right_is_sent_as_typed_with_a_warning(void **state)
{
	static const char *const values[] = {"hush; prod", "hush;", "hush // prod", "hush# prod",
		"$API_KEY", "%API_KEY%", "{{ hush }}", "\"hush\"", "hush\"", "hush$(7",
		"Shop (hush; x64)", "Ann <hush@mail.example>"};
	char text[128];
	(void)state;
	assert_err(td_allowlist_add(&allow, "mail.example", &info), RT_OK);
	for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++) {
		snprintf(text, sizeof(text), TO "header = X-Key: %s", values[i]);
		assert_err(load(text), RT_OK);
		assert_non_null(strstr(file.warning.text, ":2: the header"));
		assert_null(strstr(file.warning.text, "hush"));
		assert_non_null(strstr(headers_for("mail.example:443", NULL), values[i]));
	}
}

static void a_mistake_is_named_by_its_line_and_never_shown(void **state)
{
	static const char *const cases[][2] = {
		{"header = X: hush", ":1: a line \"to = HOST[:PORT]\" must come before"},
		{MAIL "Authorization: hush", ":3: expected name = value"},
		{MAIL "X: hush==", ":3: a line must begin with"},
		{MAIL "header = \"X: a\" hush", ":3: expected name = value"},
		{MAIL "header = Bearer hush", ":3: expected Name: value"},
		{MAIL "header = X:", ":3: the value of a header"},
		{MAIL "header = Host: hush", ":3: only the node may set"},
		{MAIL "header = AUTHORIZATION: hush", ":3: this destination has a header of that"},
		{TO "header = Authorization: Bearer hush ; prod",
			":2: the header seems to end in a comment"},
		{TO "header = Authorization: Bearer ${hush}", ":2: the header has a variable"},
		{TO "header = \"X-Key: ${hush}\"", ":2: the header has a variable"},
		{TO "header = Authorization: Bearer <your hush>", ":2: the header has a variable"},
		{TO "header = Authorization: Bearer\u00a0hush",
			":2: the header has a no-break space"},
		{TO "header = X-Key: hush\u200bhush", ":2: the header has a no-break space"},
		{TO "header = X-Key: hush\xa0", ":2: the header is not UTF-8"},
		{TO "header = X-Key: \u201chush\u201d", ":2: the header has a typographic"},
		{TO "header = Authorization: Bearer \"hush\"", ":2: expected one token"},
		{TO "header = Authorization: Bearer Bearer hush", ":2: expected one token"},
		{TO "header = Authorization: Bearer #hush", ":2: expected one token"},
		{MAIL "key = hush", ":3: a signing key must be whsec_"},
		{MAIL "key = whsec_hush", ":3: a signing key must be whsec_"},
		{MAIL "key = " KEY "!hush", ":3: a signing key must be whsec_"},
		{MAIL "key = " KEY "hushhushhushhushhushhushhushhushhushhushhushhushhushhush",
			":3: a signing key"},
		{MAIL "to = https://a:hush@b.example", ":3: expected to = HOST[:PORT]"},
		{MAIL "to = *.hush.example", "for one host"},
		{MAIL "to = mail.example", ":3: line 1 names this destination already"},
		{MAIL "to = mail.example:443", ":3: line 1 names"},
		{"to = a.example\n" MAIL, ":1: no header or key follows"},
	};
	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		if (load(cases[i][0]) != RT_E_INVAL || strstr(info.text, cases[i][1]) == NULL ||
			strstr(info.text, "hush") != NULL) {
			fail_msg("%s: %s", cases[i][0], info.text);
		}
	}
}

static void a_file_that_all_can_read_is_refused(void **state)
{
	(void)state;
	assert_int_equal(chmod(path, 0640), 0);
	assert_err(load(MAIL), RT_OK);
	assert_int_equal(chmod(path, 0644), 0);
	assert_err(load(MAIL), RT_E_IO);
	assert_non_null(strstr(info.text, "open to all users (mode 644)"));
}

static void a_change_counts_unless_it_is_wrong(void **state)
{
	static const char *const wrong[] = {"to = mail.example\nheader", ""};
	(void)state;
	assert_err(load(MAIL), RT_OK);
	struct td_secrets *before = secrets_for("mail.example:443");
	for (size_t i = 0; i < 2; i++) {
		save(wrong[i]);
		td_secrets_file_refresh(&file);
		assert_non_null(strstr(file.wrong.text, path));
		assert_non_null(strstr(headers_for("mail.example:443", NULL), "hush"));
	}
	save("to = mail.example\nheader = X: new");
	td_secrets_file_refresh(&file);
	assert_string_equal(file.wrong.text, "");
	assert_string_equal(headers_for("mail.example:443", NULL), "X: new\n" OF_NODE);
	assert_non_null(strstr(before->items[0].text, "hush"));
	td_secrets_release(before);
}

static void a_secret_that_is_given_back_becomes_stars(void **state)
{
	static const struct {
		const char *text, *blotted;
		bool cut;
	} cases[] = {
		{"<Bearer hush/hush+1234>", "<*********************>", false},
		{"Bearer of hush/hush+1234!", "Bearer of **************!", false},
		{"\"hush\\/hush\\u002B1234\"", "\"********************\"", false},
		{"?t=hush%2Fhush%2b1234&", "?t=******************&", false},
		{"ends with hush/hu", "ends with *******", true},
		{"ends with hush/hu", "ends with hush/hu", false},
		{"is " KEY, "is whsec_********************************", false},
		{"one 11111111, not a or b", "one ********, not a or b", false},
	};
	(void)state;
	assert_err(load(MAIL "key = " KEY "\nheader = Cookie: a=11111111; b=22222222"), RT_OK);
	struct td_secrets *secrets = secrets_for("mail.example:443");
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		char *text = strdup(cases[i].text);
		bool found = td_secrets_mask(secrets, text, strlen(text), cases[i].cut);
		assert_string_equal(text, cases[i].blotted);
		assert_int_equal(found, strchr(text, '*') != NULL);
		free(text);
	}
	td_secrets_release(secrets);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(
			each_key_signs_as_standard_webhooks_has_it, begin, end),
		cmocka_unit_test_setup_teardown(secrets_go_to_their_destination_alone, begin, end),
		cmocka_unit_test_setup_teardown(a_file_is_taken_as_people_save_it, begin, end),
		cmocka_unit_test_setup_teardown(
			a_mistake_is_named_by_its_line_and_never_shown, begin, end),
		cmocka_unit_test_setup_teardown(
			comments_with_a_semicolon_and_a_repeated_key_change_nothing, begin, end),
		cmocka_unit_test_setup_teardown(
			secrets_that_are_never_sent_get_a_warning_with_their_line, begin, end),
		cmocka_unit_test_setup_teardown(
			a_header_that_may_be_right_is_sent_as_typed_with_a_warning, begin, end),
		cmocka_unit_test_setup_teardown(a_file_that_all_can_read_is_refused, begin, end),
		cmocka_unit_test_setup_teardown(a_change_counts_unless_it_is_wrong, begin, end),
		cmocka_unit_test_setup_teardown(
			a_secret_that_is_given_back_becomes_stars, begin, end),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
