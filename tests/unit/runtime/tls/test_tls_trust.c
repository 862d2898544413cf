/* Whom a stream believes, and what it says of the others. */
#include <stdio.h>
#include <unistd.h>

#include "tests/unit/runtime/tls/pair.h"

/* `why` NULL: it is believed. Closes. */
static void expect(struct pair pair, enum rt_tls_end end, const char *why)
{
	const bool good = pair_shake(&pair);
	const struct rt_tls_stream *ours = pair.client != NULL ? pair.client : pair.server;
	assert_says(rt_tls_end_reason(ours), why != NULL ? why : "is open");
	assert_int_equal(rt_tls_end(ours), end);
	assert_int_equal(good, why == NULL);
	pair_close(&pair);
}

static struct pair sending(struct pair pair, const struct papers *more)
{
	assert_int_equal(SSL_add1_chain_cert(pair.other, more->certificate), 1);
	return pair;
}

static void checks_names_and_addresses(void **state)
{
	(void)state;
	static const char *const good[] = {
		"localhost", "LocalHost.", "127.0.0.1", "::1", "[::1]", "0:0:0:0:0:0:0:1", NULL};
	static const char *const bad[] = {"127.0.0.2", "::2", "n1", "localhost.example", "host"};
	for (size_t i = 0; i < sizeof(good) / sizeof(*good); i++) {
		expect(pair_of(node_tls, false, client_tls, good[i]), RT_TLS_OPEN, NULL);
	}
	for (size_t i = 0; i < sizeof(bad) / sizeof(*bad); i++) {
		char why[128];
		snprintf(why, sizeof(why), "is for localhost, 127.0.0.1, ::1, not %s", bad[i]);
		expect(pair_of(node_tls, false, client_tls, bad[i]), RT_TLS_BAD_CERTIFICATE, why);
	}
	expect(pair_of(node_tls, false, client_tls, ""), RT_TLS_BAD_CERTIFICATE,
		"'' is not a valid host name");
	struct papers wide = papers_make((struct wanted){
		.name = "wide", .issuer = &authority, .hosts = "DNS:*.a.example,DNS:x.b.example"});
	expect(pair_with_server(client_tls, "n.a.example", &wide), RT_TLS_OPEN, NULL);
	expect(pair_with_server(client_tls, "m.n.a.example", &wide), RT_TLS_BAD_CERTIFICATE,
		"not m.n.a");
	expect(pair_with_server(client_tls, ".b.example", &wide), RT_TLS_BAD_CERTIFICATE,
		"no certificate");
	papers_done(&wide);
}

static void a_fingerprint_trusts_what_that_authority_signed(void **state)
{
	(void)state;
	struct rt_tls *pinned = papers_tls(NULL, NULL, authority.fingerprint);
	expect(pair_of(node_tls, false, pinned, "localhost"), RT_TLS_OPEN, NULL);
	expect(pair_of(node_tls, false, pinned, "other"), RT_TLS_BAD_CERTIFICATE, "not other");
	expect(pair_with_server(pinned, NULL, &node), RT_TLS_UNTRUSTED, "does not send along");
	struct papers middle = papers_make(
		(struct wanted){.name = "middle", .issuer = &authority, .authority = true});
	struct papers low = papers_make((struct wanted){.name = "low", .issuer = &middle});
	expect(sending(sending(pair_with_server(pinned, NULL, &low), &middle), &authority),
		RT_TLS_OPEN, NULL);
	rt_tls_free(pinned);
	pinned = papers_tls(NULL, NULL, middle.fingerprint);
	expect(sending(sending(pair_with_server(pinned, NULL, &low), &middle), &authority),
		RT_TLS_OPEN, NULL);
	expect(sending(sending(pair_with_server(pinned, NULL, &node), &authority), &middle),
		RT_TLS_UNTRUSTED, "'ours'");
	rt_tls_free(pinned);
	papers_done(&low);
	papers_done(&middle);
}

static void sending_the_authority_along_proves_nothing(void **state)
{
	(void)state;
	struct rt_tls *pinned = papers_tls(&node, NULL, authority.fingerprint);
	struct papers twin = papers_make((struct wanted){.name = "ours", .authority = true});
	struct papers forged[] = {papers_make((struct wanted){.name = "n1", .issuer = &twin}),
		papers_make((struct wanted){.name = "n1"}),
		papers_make((struct wanted){.name = "n2", .issuer = &node})};
	for (size_t i = 0; i < 3; i++) {
		struct pair pairs[] = {pair_with_server(pinned, "localhost", &forged[i]),
			pair_with_client(pinned, true, &forged[i], TLS1_2_VERSION),
			pair_with_client(node_tls, true, &forged[i], TLS1_3_VERSION)};
		for (size_t k = 0; k < 3; k++) {
			sending(sending(sending(pairs[k], &twin), &node), &authority);
			assert_false(pair_shake(&pairs[k]));
			assert_in_range(rt_tls_end(k == 0 ? pairs[k].client : pairs[k].server),
				RT_TLS_UNTRUSTED, RT_TLS_BAD_CERTIFICATE);
			pair_close(&pairs[k]);
		}
		papers_done(&forged[i]);
	}
	papers_done(&twin);
	rt_tls_free(pinned);
}

static void shows_the_authority_of_a_stranger(void **state)
{
	(void)state;
	struct papers other =
		papers_make((struct wanted){.name = "other\033[2J", .authority = true});
	struct papers its = papers_make((struct wanted){.name = "n9", .issuer = &other});
	struct pair pair = sending(pair_with_server(client_tls, "localhost", &its), &other);
	assert_null(rt_tls_peer_ca(pair.client));
	assert_false(pair_shake(&pair));
	char *top = rt_tls_peer_ca(pair.client);
	assert_string_equal(top, other.pem);
	assert_says(rt_tls_end_reason(pair.client), other.fingerprint);
	expect(pair, RT_TLS_UNTRUSTED, "'other?[2J'");
	free(top);
	papers_done(&its);
	papers_done(&other);
}

static void a_mutual_server_wants_a_certificate_and_the_client_hears_why(void **state)
{
	(void)state;
	expect(pair_of(node_tls, true, node_tls, NULL), RT_TLS_OPEN, NULL);
	expect(pair_of(node_tls, true, client_tls, NULL), RT_TLS_REFUSED, "wants a certificate");
	expect(pair_with_client(node_tls, true, NULL, TLS1_2_VERSION), RT_TLS_BAD_CERTIFICATE,
		"no certificate");
	struct papers own = papers_make((struct wanted){.name = "own"});
	struct papers web = papers_make(
		(struct wanted){.name = "web", .issuer = &authority, .usage = "serverAuth"});
	struct rt_tls *stranger = papers_tls(&own, &authority, NULL);
	expect(pair_of(node_tls, true, stranger, NULL), RT_TLS_REFUSED, "does not trust");
	expect(pair_with_client(node_tls, true, &web, 0), RT_TLS_BAD_CERTIFICATE, "clientAuth");
	rt_tls_free(stranger);
	papers_done(&own);
	papers_done(&web);
}

/* openssl-env(7): SSL_CERT_FILE */
static void the_system_vouches_only_for_hosts(void **state)
{
	(void)state;
	char path[] = "/tmp/troupe-authorities-XXXXXX";
	const int fd = mkstemp(path);
	assert_true(dprintf(fd, "%s", authority.pem) > 0);
	close(fd);
	setenv("SSL_CERT_FILE", path, 1);
	struct rt_tls *system = papers_tls(&node, NULL, NULL);
	struct rt_tls *pinned = papers_tls(NULL, NULL, node.fingerprint);
	struct papers second = papers_make((struct wanted){.name = "n2", .issuer = &authority});
	expect(pair_with_server(system, "localhost", &second), RT_TLS_OPEN, NULL);
	expect(pair_with_server(system, NULL, &second), RT_TLS_UNTRUSTED, "not trusted");
	expect(pair_with_client(system, true, &second, 0), RT_TLS_UNTRUSTED, "not trusted");
	expect(pair_with_server(pinned, "localhost", &second), RT_TLS_UNTRUSTED, "'ours'");
	unsetenv("SSL_CERT_FILE");
	unlink(path);
	papers_done(&second);
	rt_tls_free(system);
	rt_tls_free(pinned);
}

static void says_when_a_certificate_is_valid(void **state)
{
	(void)state;
	struct papers old = papers_make((struct wanted){
		.name = "old", .issuer = &authority, .from_s = 1, .until_s = 1000000000});
	struct papers early = papers_make((struct wanted){.name = "early",
		.issuer = &authority,
		.from_s = 4102444800,
		.until_s = 4102444900});
	struct papers dead = papers_make((struct wanted){
		.name = "dead", .authority = true, .from_s = 1, .until_s = 1000000000});
	struct papers heir = papers_make((struct wanted){.name = "heir", .issuer = &dead});
	struct rt_tls *pinned = papers_tls(NULL, NULL, dead.fingerprint);
	expect(pair_with_server(client_tls, NULL, &old), RT_TLS_BAD_CERTIFICATE,
		"the peer's certificate expired on 2001-09-09 at 01:46:40 UTC");
	expect(pair_with_server(client_tls, NULL, &early), RT_TLS_BAD_CERTIFICATE,
		"only on 2100-01-01");
	expect(sending(pair_with_server(pinned, NULL, &heir), &dead), RT_TLS_BAD_CERTIFICATE,
		"the CA of the peer's certificate expired on 2001");
	rt_tls_free(pinned);
	papers_done(&old);
	papers_done(&early);
	papers_done(&dead);
	papers_done(&heir);
}

/* SSL_CTX_set_max_cert_list(3). The socket takes a tenth of it, so it is refused before it has come. */
static void refuses_a_certificate_of_megabytes_at_its_head(void **state)
{
	(void)state;
	const size_t sizes[] = {RT_TLS_CHAIN_BYTES - 1000, RT_TLS_CHAIN_BYTES, 2000000};
	for (size_t i = 0; i < 3; i++) {
		struct papers large = papers_make((struct wanted){
			.name = "large", .issuer = &authority, .padding = sizes[i]});
		const char *why = i == 0 ? NULL : "limit of 32768 bytes";
		const enum rt_tls_end end = i == 0 ? RT_TLS_OPEN : RT_TLS_BAD_CERTIFICATE;
		expect(pair_with_client(node_tls, true, &large, TLS1_2_VERSION), end, why);
		expect(pair_with_client(node_tls, true, &large, TLS1_3_VERSION), end, why);
		expect(pair_with_server(client_tls, NULL, &large), end, why);
		papers_done(&large);
	}
}

static void new_settings_hold_for_new_streams_and_bad_ones_change_nothing(void **state)
{
	(void)state;
	struct rt_tls *tls = rt_tls_new();
	assert_null(rt_tls_accept(tls, -1, false));
	struct rt_tls_settings settings = {rt_bytes_str(node.pem), rt_bytes_str(node.key_pem),
		rt_bytes_str(authority.pem), NULL, false};
	assert_err(rt_tls_set(tls, &settings, NULL), RT_OK);
	char *own = rt_tls_own(tls), *top = rt_tls_own_ca(tls);
	assert_string_equal(own, node.pem);
	assert_string_equal(top, authority.pem);
	assert_null(rt_tls_own_ca(client_tls));
	free(own);
	free(top);
	struct pair open = pair_of(tls, true, node_tls, NULL);
	assert_true(pair_shake(&open));
	settings.trust = rt_bytes_str("nothing");
	assert_err(rt_tls_set(tls, &settings, NULL), RT_E_INVAL);
	expect(pair_of(tls, true, node_tls, NULL), RT_TLS_OPEN, NULL);
	settings.trust.size = 0;
	assert_err(rt_tls_set(tls, &settings, NULL), RT_OK);
	expect(pair_of(tls, true, node_tls, NULL), RT_TLS_REFUSED, "does not trust");
	expect(open, RT_TLS_OPEN, NULL);
	rt_tls_free(tls);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(checks_names_and_addresses),
		cmocka_unit_test(a_fingerprint_trusts_what_that_authority_signed),
		cmocka_unit_test(sending_the_authority_along_proves_nothing),
		cmocka_unit_test(shows_the_authority_of_a_stranger),
		cmocka_unit_test(a_mutual_server_wants_a_certificate_and_the_client_hears_why),
		cmocka_unit_test(the_system_vouches_only_for_hosts),
		cmocka_unit_test(says_when_a_certificate_is_valid),
		cmocka_unit_test(refuses_a_certificate_of_megabytes_at_its_head),
		cmocka_unit_test(new_settings_hold_for_new_streams_and_bad_ones_change_nothing),
	};
	return cmocka_run_group_tests(tests, pair_set_up, pair_tear_down);
}
