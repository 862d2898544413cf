/* Where effects may go. Addresses are only classified here: nothing is called. */
#include <stdio.h>
#include <string.h>

#include "cmd/trouped/effects/allowlist.h"
#include "tests/support/test.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static struct td_ip ip_of(const char *text)
{
	struct td_ip ip;
	assert_true(td_ip_read(text, &ip));
	return ip;
}

/* address NULL: the host alone is asked for. */
static bool allows(const char *list, const char *destination, const char *address)
{
	struct td_allowlist allow = {0};
	struct td_target target;
	assert_err(td_allowlist_add(&allow, list, NULL), RT_OK);
	assert_null(td_target_read(rt_bytes_str(destination), &target));
	bool has = td_allowlist_has(&allow, &target);
	if (address != NULL) {
		const struct td_ip ip = ip_of(address);
		assert_true(has);
		has = td_allowlist_has_address(&allow, &target, &ip);
	}
	td_allowlist_done(&allow);
	return has;
}

static void a_host_is_allowed_as_the_list_says(void **state)
{
	static const struct {
		const char *list, *destination;
		bool allowed;
	} cases[] = {
		{"api.example", "api.example:443", true},
		{"api.example", "api.example:80", true},
		{"api.example", "api.example:8080", false},
		{"api.example", "xapi.example:443", false},
		{"api.example", "api.example.org:443", false},
		{"api.example", "a.api.example:443", false},
		{" b.example ,\tAPI.Example.\xc2\xa0", "api.example:443", true},
		{"api.example", "api.example.:443", true},
		{"api.example:8443", "api.example:8443", true},
		{"api.example:8443", "api.example:443", false},
		{"api.example:*", "api.example:25", true},
		{"*.shop.example", "a.b.shop.example:443", true},
		{"*.shop.example", "shop.example:443", false},
		{"*.shop.example", "myshop.example:443", false},
		{"*", "any.example:443", true},
		{"*", "10.0.0.1:443", false},
		{"10.0.0.0/8", "ten.example:443", false},
		{"10.0.0.0/8", "10.255.0.1:443", true},
		{"10.0.0.0/8", "11.0.0.1:443", false},
		{"10.0.0.0/9:81", "10.127.255.255:81", true},
		{"10.0.0.0/9:81", "10.128.0.0:81", false},
		{"10.0.0.1", "10.0.0.2:80", false},
		{"10.0.0.1", "[::ffff:10.0.0.1]:80", true},
		{"10.0.0.1", "[64:ff9b::a00:1]:80", true},
		{"::1", "[0:0::1]:80", true},
		{"[::1]:81", "[::1]:81", true},
		{"[::1]:81", "[::1]:80", false},
		{"fd00::/8", "[fdab::1]:443", true},
		{"fd00::/8:81", "[fdab::1]:81", true},
		{"[FD00::]/8:81", "[fdab::1]:81", true},
		{"[fd00::/8]:81", "[fc00::1]:81", false},
		{"::/0", "[::ffff:10.0.0.1]:80", false},
		{"::/0", "[2002:a00:1::]:80", false},
		{"0.0.0.0/0", "[::1]:80", false},
	};
	(void)state;
	for (size_t i = 0; i < COUNT(cases); i++) {
		if (allows(cases[i].list, cases[i].destination, NULL) != cases[i].allowed) {
			fail_msg("%s, %s", cases[i].list, cases[i].destination);
		}
	}
}

static void what_is_set_aside_is_not_public(void **state)
{
	static const char *const inner[] = {"0.0.0.0", "0.255.255.255", "10.0.0.0",
		"10.255.255.255", "100.64.0.0", "100.127.255.255", "127.0.0.1", "127.255.255.255",
		"169.254.0.0", "169.254.255.255", "172.16.0.0", "172.31.255.255", "192.0.0.8",
		"192.0.2.1", "192.88.99.1", "192.168.255.255", "198.18.0.0", "198.19.255.255",
		"198.51.100.1", "203.0.113.1", "224.0.0.0", "240.0.0.1", "255.255.255.255",
		"::", "::1", "::10.0.0.1", "::ffff:127.0.0.1", "64:ff9b::10.0.0.1", "64:ff9b:1::1",
		"2002:7f00:1::1", "2002:c0a8:101::", "100::1", "2001::1", "2001:1ff::1",
		"2001:db8::1", "3fff::1", "fc00::1", "fdff::1", "fe80::1", "fec0::1", "ff02::1"};
	static const char *const outer[] = {"1.0.0.0", "9.255.255.255", "11.0.0.0",
		"100.63.255.255", "100.128.0.0", "126.255.255.255", "128.0.0.0", "169.253.255.255",
		"169.255.0.0", "172.15.255.255", "172.32.0.0", "192.167.255.255", "192.169.0.0",
		"198.17.255.255", "198.20.0.0", "223.255.255.255", "::ffff:11.0.0.1",
		"64:ff9b::11.0.0.1", "2002:b00:1::1", "2001:200::1", "2a00::1"};
	(void)state;
	for (size_t i = 0; i < COUNT(inner); i++) {
		if (allows("a.example", "a.example:443", inner[i])) {
			fail_msg("%s", inner[i]);
		}
	}
	for (size_t i = 0; i < COUNT(outer); i++) {
		if (!allows("a.example", "a.example:443", outer[i])) {
			fail_msg("%s", outer[i]);
		}
	}
}

static void a_name_leads_inside_only_where_that_is_listed_too(void **state)
{
	(void)state;
	assert_true(allows("a.example,10.0.0.0/8", "a.example:443", "10.1.2.3"));
	assert_true(allows("a.example,10.0.0.0/8", "a.example:443", "2002:a01:203::1"));
	assert_false(allows("a.example,10.0.0.0/8", "a.example:443", "192.168.0.1"));
	assert_false(allows("a.example,127.0.0.1:9000", "a.example:80", "127.0.0.1"));
	assert_true(allows("localhost:81", "localhost:81", "127.0.0.1"));
	assert_true(allows("localhost:81", "localhost:81", "::1"));
	assert_false(allows("localhost:81", "localhost:81", "10.0.0.1"));
	assert_false(allows("*", "localhost:80", "127.0.0.1"));
	assert_false(allows("localhost,a.example", "a.example:80", "127.0.0.1"));
}

static void a_wrong_entry_is_named_with_the_cause(void **state)
{
	static const char *const cases[][2] = {{"https://a.example", "leave out the scheme"},
		{"a.example/hook", "no path"}, {"a.example:0", "port must be"},
		{"a.example:65536", "port must be"}, {"a.example:", "port must be"},
		{"a.example b.example", "a host name must"}, {"a.*.example", "a host name must"},
		{"*example", "a host name must"}, {"a..example", "a host name must"},
		{".example", "a host name must"},
		{"b\xc3\xbc"
		 "cher.example",
			"ASCII"},
		{"10.0.0", "four numbers"}, {"010.0.0.1", "four numbers"},
		{"0x7f000001", "four numbers"}, {"10.0.0.1/8", "first address"},
		{"10.0.0.0/33", "must be 0 to 32"}, {"10.0.0.0/", "must be 0 to 32"},
		{"[a.example]:80", "not a valid IPv6"}, {"fe80::1%eth0", "not a valid IPv6"},
		{"", "empty"}};
	(void)state;
	for (size_t i = 0; i < COUNT(cases); i++) {
		struct td_allowlist allow = {0};
		struct rt_errinfo info = {0};
		char list[80], found[80];
		snprintf(list, sizeof(list), "good.example,%s", cases[i][0]);
		snprintf(found, sizeof(found), "found \"%s\"", cases[i][0]);
		if (td_allowlist_add(&allow, list, &info) != RT_E_INVAL ||
			strstr(info.text, found) == NULL ||
			strstr(info.text, cases[i][1]) == NULL) {
			fail_msg("%s: %s", cases[i][0], info.text);
		}
		td_allowlist_done(&allow);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_host_is_allowed_as_the_list_says),
		cmocka_unit_test(what_is_set_aside_is_not_public),
		cmocka_unit_test(a_name_leads_inside_only_where_that_is_listed_too),
		cmocka_unit_test(a_wrong_entry_is_named_with_the_cause),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
