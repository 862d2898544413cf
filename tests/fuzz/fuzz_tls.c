/* A stream of ours as server, mutual server or client, over a socket pair. No bytes that a fuzzer keeps
 * could pass a handshake twice, since each has keys of its own. So the other side is OpenSSL, and the
 * input is a script for the one in between, who passes on, cuts, changes, repeats and invents bytes; for
 * the other side, which also changes its handshake before that is sealed, changes keys,
 * renegotiates and closes; and for the settings, whose PEM it changes.
 *
 * What has to hold: one who was not signed is never established; bytes that are read are a beginning of
 * those that were written; an end lasts and has words; no error stays on the thread. */
#include <openssl/err.h>
#include <sys/socket.h>
#include <unistd.h>

#include "runtime/base/assert.h"
#include "tests/fuzz/script.h"
#include "tests/support/certificates.h"

#define WIRE_BYTES (1u << 17)
#define STEPS      48
#define HEAD       5u /* of a record */
#define TAG        16u

enum role {
	SERVER,
	MUTUAL,
	CLIENT,
	ROLES
};

static struct papers authority, node, twin, forged;
static struct rt_tls *trusting[2]; /* by PEM, by fingerprint */
static SSL_CTX *others[2];         /* shows `node`, shows `forged` */
static uint8_t text[WIRE_BYTES];

static struct {
	int fds[2];
	struct rt_tls_stream *ours;
	SSL *other;
	bool may_trust, ended, meddled;
	uint8_t wire[WIRE_BYTES]; /* from the other side, not passed on yet */
	size_t wire_size;
	size_t said, heard, written;
	uint8_t secret[32]; /* of the other side's handshake in TLS 1.3 */
	bool has_secret;
} run;

static void fuzz_on_secret(const SSL *ssl, const char *line)
{
	const char *name = SSL_is_server(ssl) ? "SERVER_HANDSHAKE" : "CLIENT_HANDSHAKE";
	if (strncmp(line, name, strlen(name)) == 0) {
		run.has_secret = OPENSSL_hexstr2buf_ex(run.secret, sizeof(run.secret), NULL,
					 strrchr(line, ' ') + 1, '\0') == 1;
	}
}

static SSL_CTX *fuzz_other(const struct papers *own, const struct papers *issuer)
{
	SSL_CTX *context = RT_MUST(SSL_CTX_new(TLS_method()));
	SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256");
	SSL_CTX_set_keylog_callback(context, fuzz_on_secret);
	SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
	SSL_CTX_use_certificate(context, own->certificate);
	SSL_CTX_use_PrivateKey(context, own->key);
	SSL_CTX_add1_chain_cert(context, issuer->certificate);
	if (issuer != &authority) {
		SSL_CTX_add1_chain_cert(context, authority.certificate);
	}
	return context;
}

static void fuzz_prepare(void)
{
	authority = papers_make((struct wanted){.name = "ours", .authority = true});
	twin = papers_make((struct wanted){.name = "ours", .authority = true});
	node = papers_make((struct wanted){.name = "n1", .issuer = &authority});
	forged = papers_make((struct wanted){.name = "n1", .issuer = &twin});
	trusting[0] = papers_tls(&node, &authority, NULL);
	trusting[1] = papers_tls(&node, NULL, authority.fingerprint);
	others[0] = fuzz_other(&node, &authority);
	others[1] = fuzz_other(&forged, &twin);
	for (size_t i = 0; i < sizeof(text); i++) {
		text[i] = (uint8_t)(i % 251);
	}
}

static size_t fuzz_number(struct rt_bytes *script, size_t below)
{
	const size_t low = script_byte(script);
	return below == 0 ? 0 : (low | script_byte(script) << 8) % below;
}

static void fuzz_check_words(const char *words)
{
	RT_ASSERT(words[0] != '\0');
	for (; *words != '\0'; words++) {
		RT_ASSERT(*words >= ' ' && *words <= '~');
	}
}

static void fuzz_ours_reads(size_t room)
{
	static uint8_t came[WIRE_BYTES];
	ssize_t size;
	do {
		size = rt_tls_read(run.ours, came, room);
		RT_ASSERT(ERR_peek_error() == 0 && (size < 0 || !run.ended));
		RT_ASSERT(run.may_trust || !rt_tls_established(run.ours));
		run.ended = size < 0;
		if (size > 0) {
			RT_ASSERT(run.heard + (size_t)size <= run.said);
			RT_ASSERT(memcmp(came, text + run.heard, (size_t)size) == 0);
			run.heard += (size_t)size;
		}
	} while (size >= 0 && rt_tls_has_input(run.ours));
	RT_ASSERT(!run.ended || rt_tls_end(run.ours) != RT_TLS_OPEN);
	fuzz_check_words(rt_tls_end_reason(run.ours));
}

/* Takes what ours has sent, and puts what it says to that on the wire. */
static void fuzz_other_goes_on(void)
{
	static uint8_t came[WIRE_BYTES];
	const ssize_t size = recv(run.fds[1], came, sizeof(came), MSG_DONTWAIT);
	(void)BIO_write(SSL_get_rbio(run.other), came, size > 0 ? (int)size : 0);
	while (SSL_read(run.other, came, sizeof(came)) > 0) {
	}
	const int more = BIO_read(SSL_get_wbio(run.other), run.wire + run.wire_size,
		(int)(WIRE_BYTES - run.wire_size));
	run.wire_size += more > 0 ? (size_t)more : 0;
	ERR_clear_error();
}

static size_t fuzz_send(const uint8_t *bytes, size_t size)
{
	const ssize_t sent = send(run.fds[1], bytes, size, MSG_DONTWAIT | MSG_NOSIGNAL);
	return sent > 0 ? (size_t)sent : 0;
}

static void fuzz_drop(size_t size)
{
	run.wire_size -= size;
	memmove(run.wire, run.wire + size, run.wire_size);
}

/* RFC 8446, 7.3 */
static void fuzz_derive(const char *label, uint8_t *out, size_t size)
{
	uint8_t info[32] = {0, (uint8_t)size, (uint8_t)strlen(label)}, whole[32];
	memcpy(info + 3, label, strlen(label));
	info[4 + strlen(label)] = 1;
	RT_ASSERT(EVP_Q_mac(NULL, "HMAC", NULL, "SHA256", NULL, run.secret, sizeof(run.secret),
			  info, 5 + strlen(label), whole, sizeof(whole), NULL) != NULL);
	memcpy(out, whole, size);
}

/* In place; false: it was sealed with another key. */
static bool fuzz_crypt(uint8_t *record, int size, uint8_t number, int seal)
{
	uint8_t key[16], nonce[12], *body = record + HEAD;
	int done = 0;
	fuzz_derive("tls13 key", key, sizeof(key));
	fuzz_derive("tls13 iv", nonce, sizeof(nonce));
	nonce[11] ^= number;
	EVP_CIPHER_CTX *cipher = RT_MUST(EVP_CIPHER_CTX_new());
	const bool good =
		EVP_CipherInit(cipher, EVP_aes_128_gcm(), key, nonce, seal) &&
		EVP_CipherUpdate(cipher, NULL, &done, record, HEAD) &&
		EVP_CipherUpdate(cipher, body, &done, body, size) &&
		(seal || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_SET_TAG, TAG, body + size)) &&
		EVP_CipherFinal(cipher, body, &done) &&
		(!seal || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_AEAD_GET_TAG, TAG, body + size));
	EVP_CIPHER_CTX_free(cipher);
	return good;
}

/* Changes a byte inside a sealed record of the handshake, where TLS 1.3 has its certificates. */
static void fuzz_change_sealed(struct rt_bytes *script)
{
	const uint32_t wanted = script_byte(script) % 4;
	uint8_t number = 0;
	for (size_t at = 0, size = 0; run.has_secret && at + HEAD <= run.wire_size;
		at += HEAD + size) {
		uint8_t *record = run.wire + at;
		size = (size_t)record[3] << 8 | record[4];
		if (record[0] == SSL3_RT_APPLICATION_DATA && size > TAG &&
			at + HEAD + size <= run.wire_size && number++ == wanted &&
			fuzz_crypt(record, (int)(size - TAG), (uint8_t)wanted, 0)) {
			record[HEAD + fuzz_number(script, size - TAG)] ^=
				(uint8_t)script_byte(script);
			RT_ASSERT(fuzz_crypt(record, (int)(size - TAG), (uint8_t)wanted, 1));
		}
	}
}

static void fuzz_meddle(struct rt_bytes *script)
{
	const uint32_t how = script_byte(script) % 10;
	const size_t at = fuzz_number(script, run.wire_size);
	run.meddled = true;
	if (how < 2) {
		run.wire[at] ^= (uint8_t)script_byte(script);
	} else if (how < 4) {
		fuzz_change_sealed(script);
	} else if (how == 4) {
		fuzz_drop(at);
	} else if (how == 5) {
		(void)fuzz_send(run.wire, at);
	} else if (how == 6) {
		const size_t size = fuzz_number(script, 0x10000) % (script->size + 1);
		(void)fuzz_send(script->data, size);
		*script = rt_bytes_of(script->data + size, script->size - size);
	} else if (how == 7) {
		shutdown(run.fds[1], (int)(script_byte(script) % 3));
	} else if (how == 8 && SSL_is_init_finished(run.other)) {
		(void)SSL_shutdown(run.other);
	} else if (SSL_is_init_finished(run.other)) {
		(void)(SSL_key_update(run.other, (int)(at % 2)) || SSL_renegotiate(run.other));
		(void)SSL_do_handshake(run.other);
	}
	ERR_clear_error();
}

static void fuzz_step(struct rt_bytes *script)
{
	const uint32_t what = script_byte(script) % 8;
	size_t size = run.wire_size;
	if (what == 1) {
		size = fuzz_number(script, run.wire_size);
	} else if (what == 2 && SSL_is_init_finished(run.other)) {
		const int said = SSL_write(run.other, text + run.said,
			(int)fuzz_number(script, WIRE_BYTES - run.said));
		run.said += said > 0 ? (size_t)said : 0;
		ERR_clear_error();
	} else if (what == 3) {
		const size_t more = fuzz_number(script, WIRE_BYTES - run.written);
		const ssize_t taken = rt_tls_write(run.ours, rt_bytes_of(text + run.written, more));
		RT_ASSERT(taken <= (ssize_t)more && ERR_peek_error() == 0);
		run.written += taken > 0 ? (size_t)taken : 0;
	} else if (what >= 6) {
		fuzz_meddle(script);
		size = what == 6 ? run.wire_size : 0;
	}
	fuzz_drop(fuzz_send(run.wire, size));
	fuzz_ours_reads(what == 4 ? 100 + script_byte(script) : WIRE_BYTES);
	fuzz_other_goes_on();
}

static void fuzz_stream(uint32_t choice, struct rt_bytes script)
{
	const enum role role = choice / 8 % ROLES;
	const bool forges = (choice & 4) != 0;
	memset(&run, 0, sizeof(run));
	run.may_trust = role == SERVER || !forges;
	RT_ASSERT(socketpair(AF_UNIX, SOCK_STREAM, 0, run.fds) == 0);
	run.ours = RT_MUST(
		role == CLIENT ? rt_tls_connect(trusting[choice & 1], run.fds[0], "localhost")
			       : rt_tls_accept(trusting[choice & 1], run.fds[0], role == MUTUAL));
	run.other = RT_MUST(SSL_new(others[forges]));
	SSL_set_max_proto_version(run.other, (choice & 2) != 0 ? TLS1_2_VERSION : TLS1_3_VERSION);
	SSL_set_bio(run.other, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
	(role == CLIENT ? SSL_set_accept_state : SSL_set_connect_state)(run.other);
	fuzz_ours_reads(1);
	fuzz_other_goes_on();
	for (int i = 0; i < STEPS && script.size > 0; i++) {
		fuzz_step(&script);
	}
	/* Cut anywhere, but left as it is, everything arrives. */
	for (int i = 0; i < 5; i++) {
		fuzz_step(&(struct rt_bytes){0});
	}
	RT_ASSERT(run.meddled || !run.may_trust ||
		  (rt_tls_established(run.ours) && !run.ended && run.heard == run.said));
	free(rt_tls_peer_ca(run.ours));
	rt_tls_close(run.ours);
	SSL_free(run.other);
	close(run.fds[0]);
	close(run.fds[1]);
}

/* The script is a file, or says where a good one is changed and cut. */
static void fuzz_files(bool own, struct rt_bytes script)
{
	char *good = NULL;
	size_t size = (size_t)asprintf(&good, "%s%s%s", node.key_pem, authority.pem, node.pem);
	while (!own && script.size > 0) {
		const size_t at = fuzz_number(&script, size);
		good[at] = (char)script_byte(&script);
		size = good[at] == 0x7f ? at + 1 : size;
	}
	const struct rt_bytes file = own ? script : rt_bytes_of(good, size);
	struct rt_errinfo info;
	struct rt_certificate_info facts;
	char *clean = NULL, *typed = strndup((const char *)file.data, file.size);
	if (rt_tls_fingerprint_parse(typed, facts.fingerprint, &info) != RT_OK) {
		fuzz_check_words(info.text);
	}
	if (rt_tls_clean(file, &clean, &info) == RT_OK) {
		RT_ASSERT(rt_tls_describe(rt_bytes_str(clean), &facts, &info) == RT_OK);
	}
	struct rt_tls *tls = rt_tls_new();
	if (rt_tls_set(tls, &(struct rt_tls_settings){.chain = file}, &info) != RT_OK) {
		fuzz_check_words(info.text);
	}
	rt_tls_free(tls);
	free(clean);
	free(typed);
	free(good);
}

/* With a mutator of its own libFuzzer tries long scripts from the start. It would allow one more byte
 * every few thousand runs, and these are slow. */
size_t LLVMFuzzerMutate(uint8_t *data, size_t size, size_t most);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t most, unsigned seed);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t most, unsigned seed)
{
	(void)seed;
	return LLVMFuzzerMutate(data, size, most);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct rt_bytes script = rt_bytes_of(data, size);
	if (size == 0) {
		return 0;
	}
	if (authority.key == NULL) {
		fuzz_prepare();
	}
	const uint32_t choice = script_byte(&script);
	if (choice < 216) {
		fuzz_stream(choice, script);
	} else {
		fuzz_files(choice % 4 == 0, script);
	}
	RT_ASSERT(ERR_peek_error() == 0);
	return 0;
}
