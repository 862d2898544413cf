/* Certificates, keys and fingerprints as people save and type them. */
#include <ctype.h>
#include <openssl/pkcs12.h>
#include <stdio.h>

#include "tests/unit/runtime/tls/pair.h"

static char text[1 << 16];

/* Into `text`. */
static RT_PRINTF(1, 2) struct rt_bytes saved(const char *format, ...)
{
	va_list arguments;
	va_start(arguments, format);
	vsnprintf(text, sizeof(text), format, arguments);
	va_end(arguments);
	return rt_bytes_str(text);
}

static struct rt_bytes taken_from(BIO *memory)
{
	const int size = BIO_read(memory, text, sizeof(text));
	BIO_free(memory);
	assert_true(size > 0);
	return rt_bytes_of(text, (size_t)size);
}

/* A client that knows only the fingerprint of the authority connects. */
static void serves(struct rt_bytes chain, struct rt_bytes key, const char *trust)
{
	struct rt_tls *tls = rt_tls_new(), *pinned = papers_tls(NULL, NULL, authority.fingerprint);
	struct rt_errinfo info = {0};
	const rt_err err = rt_tls_set(tls,
		&(struct rt_tls_settings){chain, key, rt_bytes_str(trust), NULL, false}, &info);
	assert_string_equal(info.text, "");
	assert_err(err, RT_OK);
	struct pair pair = pair_of(tls, false, pinned, "localhost");
	assert_true(pair_shake(&pair));
	pair_close(&pair);
	rt_tls_free(tls);
	rt_tls_free(pinned);
}

static void refused(struct rt_bytes chain, struct rt_bytes key, const char *why)
{
	struct rt_tls *tls = rt_tls_new();
	struct rt_errinfo info = {0};
	assert_err(rt_tls_set(tls, &(struct rt_tls_settings){.chain = chain, .key = key}, &info),
		RT_E_INVAL);
	assert_says(info.text, why);
	rt_tls_free(tls);
}

static void takes_one_file_with_any_ends_of_lines(void **state)
{
	(void)state;
	static const char *const ends[] = {
		"\n", "\r\n", "\r", " \n    ", "\\n", " ", "", "\xc2\xa0\n\n"};
	static char file[sizeof(text)];
	for (size_t i = 0; i < sizeof(ends) / sizeof(*ends); i++) {
		saved("\xef\xbb\xbf%sBag Attributes\n%s\xef\xbb\xbf%sregards -- \x1a",
			authority.pem, node.key_pem, node.pem);
		char *to = file;
		for (const char *from = text; *from != '\0'; from++) {
			to = *from == '\n' ? stpcpy(to, ends[i]) : mempcpy(to, from, 1);
		}
		serves(rt_bytes_of(file, (size_t)(to - file)), (struct rt_bytes){0}, "");
	}
}

static void takes_utf16_der_and_old_forms_of_keys(void **state)
{
	(void)state;
	const struct rt_bytes pem = rt_bytes_str(node.pem), key = rt_bytes_str(node.key_pem);
	uint8_t wide[4096] = {0xff, 0xfe};
	for (size_t i = 0; i < pem.size; i++) {
		wide[2 + 2 * i] = pem.data[i];
	}
	serves(rt_bytes_of(wide, 2 + 2 * pem.size), key, authority.pem);
	BIO *memory = BIO_new(BIO_s_mem());
	i2d_X509_bio(memory, node.certificate);
	serves(taken_from(memory), key, authority.pem);
	i2d_PrivateKey_bio(memory = BIO_new(BIO_s_mem()), node.key);
	serves(pem, taken_from(memory), authority.pem);
	PEM_write_bio_Parameters(memory = BIO_new(BIO_s_mem()), node.key);
	PEM_write_bio_PrivateKey_traditional(memory, node.key, NULL, NULL, 0, NULL, NULL);
	serves(pem, taken_from(memory), authority.pem);
}

static void takes_rsa_and_ed25519_and_orders_the_chain(void **state)
{
	(void)state;
	struct papers middle = papers_make((struct wanted){
		.name = "middle", .issuer = &authority, .authority = true, .kind = "ED25519"});
	struct papers own[] = {
		papers_make((struct wanted){
			.name = "a", .issuer = &middle, .kind = "RSA", .bits = 2048}),
		papers_make((struct wanted){.name = "b", .issuer = &middle, .kind = "ED25519"})};
	for (size_t i = 0; i < 2; i++) {
		serves(saved("%s%s%s", authority.pem, own[i].pem, middle.pem),
			rt_bytes_str(own[i].key_pem), "");
		papers_done(&own[i]);
	}
	papers_done(&middle);
}

static void says_what_a_file_holds_instead(void **state)
{
	(void)state;
	const struct rt_bytes pem = rt_bytes_str(node.pem), key = rt_bytes_str(node.key_pem);
	refused(key, pem,
		"the certificate: the file contains no CERTIFICATE; the block in line 1 is a "
		"PRIVATE KEY");
	refused(pem, pem,
		"the key: the file contains no PRIVATE KEY; the block in line 1 is a CERTIFICATE");
	refused(rt_bytes_str(""), key, "the certificate: the file is empty");
	refused(rt_bytes_str("<html>"), key, "none of its 6 bytes");
	refused(pem, rt_bytes_str(authority.key_pem), "'n1' does not match the private key");
	refused(saved("\n\n%.200s", node.pem), key, "line 3 is cut off");
	refused(saved("%.200s\n%s", authority.pem, node.pem), key, "line 1 is cut off");
	refused(saved("%.100s%s%s", authority.pem, authority.pem + 104, node.pem), key,
		"line 1 is damaged");
	refused(pem, saved("%.50s*%s", node.key_pem, node.key_pem + 51),
		"the key: the PRIVATE KEY that begins in line 1 is damaged");
	uint8_t *huge = calloc(1, RT_TLS_PEM_BYTES + 1);
	refused(rt_bytes_of(huge, RT_TLS_PEM_BYTES + 1), key,
		"4194305 bytes, and the limit is 4194304");
	free(huge);
}

static void says_how_to_unlock_a_key(void **state)
{
	(void)state;
	const struct rt_bytes pem = rt_bytes_str(node.pem);
	const uint8_t *password = (const uint8_t *)"word";
	BIO *memory = BIO_new(BIO_s_mem());
	PEM_write_bio_PrivateKey(memory, node.key, EVP_aes_128_cbc(), password, 4, NULL, NULL);
	refused(pem, taken_from(memory), "locked with a password");
	PEM_write_bio_PrivateKey_traditional(memory = BIO_new(BIO_s_mem()), node.key,
		EVP_aes_128_cbc(), password, 4, NULL, NULL);
	refused(pem, taken_from(memory), "locked with a password");
	PKCS12 *bundle =
		PKCS12_create("word", "n1", node.key, node.certificate, NULL, 0, 0, 1, 1, 0);
	i2d_PKCS12_bio(memory = BIO_new(BIO_s_mem()), bundle);
	PKCS12_free(bundle);
	refused(taken_from(memory), (struct rt_bytes){0}, "PKCS#12");
}

static void refuses_its_own_certificate_when_nobody_would_take_it(void **state)
{
	(void)state;
	const struct {
		struct wanted wanted;
		const char *why;
	} cases[] = {
		{{.name = "a", .from_s = 1, .until_s = 1000000000}, "'a' expired on 2001-09-09"},
		{{.name = "b", .kind = "RSA", .bits = 1024}, "'b' has a key of 1024 bits"},
		{{.name = "c", .padding = 40000}, "bytes, and the limit is 32768"},
	};
	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		struct papers own = papers_make(cases[i].wanted);
		refused(rt_bytes_str(own.pem), rt_bytes_str(own.key_pem), cases[i].why);
		papers_done(&own);
	}
}

static void describes_and_cleans(void **state)
{
	(void)state;
	struct papers own = papers_make((struct wanted){
		.name = "n1", .issuer = &authority, .from_s = 5, .until_s = 4102444800});
	struct rt_certificate_info facts;
	char *clean = NULL;
	assert_err(rt_tls_describe(
			   saved(" %s%s\r\n%s", own.pem, own.key_pem, authority.pem), &facts, NULL),
		RT_OK);
	assert_string_equal(facts.fingerprint, own.fingerprint);
	assert_string_equal(facts.subject, "n1");
	assert_string_equal(facts.issuer, "ours");
	assert_string_equal(facts.names, "localhost, 127.0.0.1, ::1");
	assert_true(facts.from_ms == 5000 && facts.until_ms == 4102444800000 && !facts.authority);
	assert_err(rt_tls_clean(rt_bytes_str(text), &clean, NULL), RT_OK);
	assert_true(rt_bytes_equal(rt_bytes_str(clean), saved("%s%s", own.pem, authority.pem)));
	free(clean);
	papers_done(&own);
}

static void reads_a_fingerprint_as_it_is_typed(void **state)
{
	(void)state;
	static const char *const heads[] = {
		"", "sha256:", " SHA256: ", "SHA-256 ", "sha256 Fingerprint="};
	static const char *const gaps[] = {"", ":", " "};
	const char *digits = authority.fingerprint + 7;
	char read[RT_TLS_FINGERPRINT];
	for (size_t i = 0; i < 15; i++) {
		char *to = stpcpy(text, heads[i / 3]);
		for (size_t k = 0; k < 64; k += 2) {
			to += sprintf(to, "%c%c%s", toupper(digits[k]), digits[k + 1],
				k < 62 ? gaps[i % 3] : "\r\n");
		}
		assert_err(rt_tls_fingerprint_parse(text, read, NULL), RT_OK);
		assert_string_equal(read, authority.fingerprint);
	}
	struct rt_errinfo info;
	saved("%.40s", digits);
	assert_err(rt_tls_fingerprint_parse(text, read, &info), RT_E_INVAL);
	assert_says(info.text, "this has 40, like one of SHA-1");
	saved("%s00", digits);
	assert_err(rt_tls_fingerprint_parse(text, read, &info), RT_E_INVAL);
	assert_says(info.text, "this has 66");
	assert_err(rt_tls_fingerprint_parse("sha256:12o4", read, &info), RT_E_INVAL);
	assert_says(info.text, "character 10 is 'o'");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(takes_one_file_with_any_ends_of_lines),
		cmocka_unit_test(takes_utf16_der_and_old_forms_of_keys),
		cmocka_unit_test(takes_rsa_and_ed25519_and_orders_the_chain),
		cmocka_unit_test(says_what_a_file_holds_instead),
		cmocka_unit_test(says_how_to_unlock_a_key),
		cmocka_unit_test(refuses_its_own_certificate_when_nobody_would_take_it),
		cmocka_unit_test(describes_and_cleans),
		cmocka_unit_test(reads_a_fingerprint_as_it_is_typed),
	};
	return cmocka_run_group_tests(tests, pair_set_up, pair_tear_down);
}
