/* Forms with files, in whatever pieces they come. */
#include <stdio.h>
#include <string.h>

#include "cmd/trouped/http/multipart.h"
#include "proto/json.h"
#include "runtime/base/random.h"
#include "tests/support/test.h"

#define TYPE "multipart/form-data; boundary=bb"

static struct pr_buffer seen;

static bool on_part(void *arg, const char *name, const char *filename)
{
	pr_buffer_printf(arg, "<%s|%s>", name, filename);
	return true;
}

static bool on_content(void *arg, const char *data, size_t size)
{
	pr_buffer_add(arg, data, size);
	return true;
}

static const char *parts_of(const char *type, const char *body, size_t step)
{
	const struct td_multipart_callbacks callbacks = {on_part, on_content, &seen};
	struct td_multipart form;
	seen.size = 0;
	if (!td_multipart_init(&form, type, &callbacks)) {
		return "no form";
	}
	for (size_t at = 0, size = strlen(body); at < size; at += step) {
		if (!td_multipart_feed(&form, body + at, size - at < step ? size - at : step)) {
			return "malformed";
		}
	}
	pr_buffer_add(&seen, "", 1);
	return td_multipart_complete(&form) ? seen.data : "cut off";
}

static void reads_forms_as_clients_write_them(void **state)
{
	(void)state;
	assert_string_equal(parts_of("Multipart/Form-Data; charset=utf-8; Boundary=\"a; b\"",
				    "words before\r\n--a; b \t\r\nContent-Type: text/csv\r\n"
				    "content-disposition: form-data; filename=\"C:\\x; "
				    "name=y.csv\"; name=one\r\n\r\n"
				    "1\r\n\r\n--a; b\r\n\r\n\r\n--a; b--\r\nwords after",
				    1000),
		"<one|C:\\x; name=y.csv>1\r\n<|>");
	assert_string_equal(parts_of(TYPE, "", 1), "");
}

static void takes_several_files_under_one_name_apart(void **state)
{
	(void)state;
	for (size_t step = 1; step < 300; step += 7) {
		assert_string_equal(
			parts_of(TYPE,
				"--bb\r\nContent-Disposition: form-data; name=files\r\n"
				"Content-Type: multipart/mixed; boundary=in\r\n\r\n"
				"--in\r\nContent-Disposition: attachment; filename=a\r\n\r\n1\r\n"
				"--in\r\nContent-Disposition: attachment; "
				"filename=b\r\n\r\n2\r\n--in--\r\n"
				"--bb\r\nContent-Disposition: form-data; "
				"name=last\r\n\r\n3\r\n--bb--",
				step),
			"<files|a>1<files|b>2<last|>3");
	}
}

static void refuses_what_is_none(void **state)
{
	(void)state;
	static char endless[9000] = "--bb\r\n";
	memset(endless + 6, 'x', sizeof(endless) - 7);
	assert_string_equal(parts_of("multipart/form-data", "", 1), "no form");
	assert_string_equal(parts_of("multipart/mixed; boundary=bb", "", 1), "no form");
	assert_string_equal(parts_of(TYPE, "--bbb\r\n\r\n\r\n--bb--", 9), "malformed");
	assert_string_equal(parts_of(TYPE, endless, 99), "malformed");
	assert_string_equal(parts_of(TYPE, "--bb\r\n\r\nx\r\n--bb", 9), "cut off");
	assert_string_equal(parts_of(TYPE, "no boundary", 9), "cut off");
}

static void gives_back_content_that_looks_like_boundaries(void **state)
{
	(void)state;
	static const char *const words[] = {"\r", "\n", "-", "b", "x", "\r\n--b", "\r\n-", "--bb"};
	struct rt_random random;
	rt_random_seed(&random, 1);
	for (uint32_t round = 0; round < 5000; round++) {
		char body[1024] = "", wanted[1024] = "";
		for (uint32_t part = 0; part <= round % 3; part++) {
			char content[128] = "";
			for (uint32_t n = rt_random_below(&random, 12); n > 0; n--) {
				strcat(content, words[rt_random_below(&random, 8)]);
			}
			for (char *at; (at = strstr(content, "\r\n--bb")) != NULL;) {
				at[5] = 'x';
			}
			sprintf(body + strlen(body),
				"--bb\r\nContent-Disposition: form-data; name=\"%u\"\r\n\r\n%s\r\n",
				part, content);
			sprintf(wanted + strlen(wanted), "<%u|>%s", part, content);
		}
		strcat(body, "--bb--");
		assert_string_equal(parts_of(TYPE, body, 1 + rt_random_below(&random, 40)), wanted);
		/* Damaged, it is the same in pieces as in one. */
		body[rt_random_below(&random, (uint32_t)strlen(body))] = "\r\n\";=-"[round % 6];
		snprintf(wanted, sizeof(wanted), "%s", parts_of(TYPE, body, sizeof(body)));
		assert_string_equal(parts_of(TYPE, body, 1 + round % 9), wanted);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(reads_forms_as_clients_write_them),
		cmocka_unit_test(takes_several_files_under_one_name_apart),
		cmocka_unit_test(refuses_what_is_none),
		cmocka_unit_test(gives_back_content_that_looks_like_boundaries),
	};
	int failed = cmocka_run_group_tests(tests, NULL, NULL);
	pr_buffer_clear(&seen);
	return failed;
}
