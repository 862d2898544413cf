/* The authority of a cluster, and the identities of its nodes. */
#include <stdio.h>

#include "runtime/tls/ca.h"
#include "runtime/tls/identity.h"
#include "tests/support/test.h"

#define NOW_MS UINT64_C(1800000000000)

static void names_are_cleaned_counted_once_and_bounded(void **state)
{
	(void)state;
	static const char *const bad[] = {
		"", ".", "*.example", "a b", "a..b", ".a", "a,DNS:b", "[]", "fe80::1%eth0"};
	struct rt_hostnames names = {0};
	char name[RT_HOSTNAME_CHARS + 2] = "";
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		assert_false(rt_hostnames_add(&names, rt_bytes_str(bad[i])));
	}
	assert_false(rt_hostnames_add(&names, rt_bytes_of("a\0b", 3)));
	assert_false(
		rt_hostnames_add(&names, rt_bytes_str(memset(name, 'a', RT_HOSTNAME_CHARS + 1))));
	assert_true(rt_hostnames_add(&names, rt_bytes_str("N1.Example.")));
	assert_true(rt_hostnames_add(&names, rt_bytes_str("n1.example")));
	assert_true(rt_hostnames_add(&names, rt_bytes_str("[FD00::1]")));
	assert_int_equal(names.count, 2);
	assert_string_equal(names.at[0], "n1.example");
	assert_string_equal(names.at[1], "fd00::1");
	for (uint32_t i = 2; i <= RT_HOSTNAMES_MAX; i++) {
		snprintf(name, sizeof(name), "h%u", i);
		assert_int_equal(
			rt_hostnames_add(&names, rt_bytes_str(name)), i < RT_HOSTNAMES_MAX);
	}
}

static void signs_for_the_names_and_the_time_that_are_ordered(void **state)
{
	(void)state;
	struct rt_hostnames names = {0};
	struct rt_certificate_info facts;
	char *authority = rt_ca_generate(NOW_MS);
	char *other = rt_ca_generate(NOW_MS);
	char *key = rt_key_generate();
	char *public_key = rt_key_public(key);
	char *chain = NULL;
	struct rt_certificate_request order = {public_key, &names, NOW_MS, 60000, true};
	assert_err(rt_ca_sign(authority, &order, &chain, NULL), RT_E_INVAL);
	assert_true(rt_hostnames_add(&names, rt_bytes_str("192.0.2.1")));
	assert_err(rt_ca_sign(key, &order, &chain, NULL), RT_E_INVAL);
	assert_err(rt_ca_sign(authority, &order, &chain, NULL), RT_OK);
	assert_null(strstr(chain, "PRIVATE"));
	assert_err(rt_tls_describe(rt_bytes_str(chain), &facts, NULL), RT_OK);
	assert_string_equal(facts.names, "192.0.2.1");
	assert_int_equal(facts.from_ms, NOW_MS - RT_BACKDATE_MS);
	assert_int_equal(facts.until_ms, NOW_MS + 60000);
	assert_false(facts.authority);

	assert_true(rt_ca_has_signed(authority, chain, &names));
	assert_false(rt_ca_has_signed(other, chain, &names));
	names.at[0][0] = '2';
	assert_false(rt_ca_has_signed(authority, chain, &names));
	assert_true(rt_hostnames_add(&names, rt_bytes_str("192.0.2.1")));
	assert_false(rt_ca_has_signed(authority, chain, &names));

	char *leaf = rt_secret_concat(key, chain);
	char *mixed = rt_secret_concat(key, authority);
	assert_err(rt_ca_check(authority, NULL), RT_OK);
	assert_err(rt_ca_check(leaf, NULL), RT_E_INVAL);
	assert_err(rt_ca_check(mixed, NULL), RT_E_INVAL);
	char *const all[] = {authority, other, key, public_key, chain, leaf, mixed};
	for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++) {
		rt_secret_free(all[i]);
	}
}

static void signs_no_other_kind_of_key(void **state)
{
	(void)state;
	struct rt_hostnames names = {.count = 1, .at = {"n1"}};
	char *authority = rt_ca_generate(NOW_MS);
	char *key = rt_identity_generate();
	char *public_key = rt_key_public(key);
	char *chain = NULL;
	const char *const keys[] = {public_key, "", "-----BEGIN PUBLIC KEY-----\n"};
	for (size_t i = 0; i < 3; i++) {
		const struct rt_certificate_request order = {keys[i], &names, NOW_MS, 60000, false};
		assert_err(rt_ca_sign(authority, &order, &chain, NULL), RT_E_INVAL);
	}
	assert_null(rt_identity_new(authority));
	rt_secret_free(public_key);
	rt_secret_free(key);
	rt_secret_free(authority);
}

static void a_proof_fits_nothing_else(void **state)
{
	(void)state;
	char proof[RT_SIGNATURE_CHARS + 1];
	char public[RT_IDENTITY_CHARS + 1];
	char *pem = rt_identity_generate();
	struct rt_identity *identity = rt_identity_new(pem);
	memcpy(public, rt_identity_public(identity), sizeof(public));
	rt_identity_sign(identity, "ab", rt_bytes_str("c"), proof);
	assert_true(rt_identity_verify(public, "ab", rt_bytes_str("c"), proof));
	assert_false(rt_identity_verify(public, "a", rt_bytes_str("bc"), proof));
	assert_false(rt_identity_verify(public, "ab", rt_bytes_str("d"), proof));
	assert_false(rt_identity_verify(public, "ab", rt_bytes_str("c"), proof + 1));
	assert_false(rt_identity_verify("", "ab", rt_bytes_str("c"), ""));
	for (size_t i = 0; i < RT_SIGNATURE_CHARS + RT_IDENTITY_CHARS; i++) {
		char *digit = i < RT_SIGNATURE_CHARS ? &proof[i] : &public[i - RT_SIGNATURE_CHARS];
		char was = *digit;
		*digit = was == '0' ? '1' : '0';
		assert_false(rt_identity_verify(public, "ab", rt_bytes_str("c"), proof));
		*digit = was;
	}
	rt_identity_free(identity);
	rt_secret_free(pem);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(names_are_cleaned_counted_once_and_bounded),
		cmocka_unit_test(signs_for_the_names_and_the_time_that_are_ordered),
		cmocka_unit_test(signs_no_other_kind_of_key),
		cmocka_unit_test(a_proof_fits_nothing_else),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
