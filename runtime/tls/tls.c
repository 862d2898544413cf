/*
 * tls.c - builds the OpenSSL context for a configuration: ciphers, own certificate chain and
 * trusted CAs.
 *
 * A context must not change once it is in use (openssl-threads(7)). So rt_tls_set creates a new
 * context, and each SSL object keeps alive the context that it was created from.
 */
#include <openssl/err.h>
#include <pthread.h>
#if defined(__aarch64__)
#include <sys/auxv.h>
#endif

#include "runtime/tls/tls_core.h"

#define AES_12         "ECDHE+AES128+AESGCM:ECDHE+AES256+AESGCM"
#define CHACHA_12      "ECDHE+CHACHA20"
#define AES_13         "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384"
#define CHACHA_13      "TLS_CHACHA20_POLY1305_SHA256"
/* Finite-field groups are excluded: with the largest, one unauthenticated hello would cost a tenth
 * of a second. */
#define QUICK_GROUPS   "X25519:P-256"
#define GROUPS         QUICK_GROUPS ":P-384:P-521"
/* OpenSSL's level 2 requires 112 bits of security: no RSA below 2048 bits, no SHA-1 signatures. */
#define SECURITY_LEVEL 2

struct rt_tls {
	pthread_mutex_t lock;
	SSL_CTX *context;
	char fingerprint[RT_TLS_FINGERPRINT];
	bool has_store;
	/* The CA that expires first; zeroed if there is none. */
	struct rt_certificate_info first_expiring;
	X509_STORE *system; /* the system's CAs, loaded on first use */
};

/* The parsed form of a struct rt_tls_settings. */
struct parts {
	STACK_OF(X509) * chain, *trust;
	EVP_PKEY *key;
	char fingerprint[RT_TLS_FINGERPRINT];
};

struct rt_tls *rt_tls_new(void)
{
	/* Without this flag, exit() frees OpenSSL's state while other threads still use it; see
	 * OPENSSL_init_crypto(3). */
	(void)OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, NULL);
	struct rt_tls *tls = calloc(1, sizeof *tls);
	if (tls != NULL) {
		pthread_mutex_init(&tls->lock, NULL);
	}
	return tls;
}

void rt_tls_free(struct rt_tls *tls)
{
	if (tls == NULL) {
		return;
	}
	SSL_CTX_free(tls->context);
	X509_STORE_free(tls->system);
	pthread_mutex_destroy(&tls->lock);
	free(tls);
}

static bool tls_has_aes(void)
{
#if defined(__x86_64__)
	return __builtin_cpu_supports("aes");
#elif defined(__aarch64__)
	return (getauxval(AT_HWCAP) & HWCAP_AES) != 0;
#else
	return false;
#endif
}

/* Restricts the key exchange to QUICK_GROUPS if the client supports one of them, which may make the
 * client retry its hello. In TLS 1.3 OpenSSL would otherwise accept the client's first choice, and
 * P-384 costs ten times as much. Clients that must present a certificate are exempt, because in TLS
 * 1.2 the certificate's curve must be among the groups. */
static int tls_on_hello(SSL *ssl, int *alert, void *unused)
{
	enum {
		P256 = 23,
		X25519 = 29
	}; /* RFC 8446, 4.2.7 */
	const uint8_t *list = NULL;
	size_t size = 0;
	(void)unused;
	if (SSL_get_verify_mode(ssl) != SSL_VERIFY_NONE ||
		SSL_client_hello_get0_ext(ssl, TLSEXT_TYPE_supported_groups, &list, &size) != 1) {
		return SSL_CLIENT_HELLO_SUCCESS;
	}
	for (size_t at = 2; at + 1 < size; at += 2) {
		if (list[at] == 0 && (list[at + 1] == P256 || list[at + 1] == X25519)) {
			*alert = SSL_AD_INTERNAL_ERROR;
			return SSL_set1_groups_list(ssl, QUICK_GROUPS) == 1
				       ? SSL_CLIENT_HELLO_SUCCESS
				       : SSL_CLIENT_HELLO_ERROR;
		}
	}
	return SSL_CLIENT_HELLO_SUCCESS;
}

/* Creates a context with every setting explicit, so that the machine's openssl.cnf cannot weaken
 * it. */
static SSL_CTX *tls_context(void)
{
	SSL_CTX *context = SSL_CTX_new(TLS_method());
	if (context == NULL) {
		return NULL;
	}
	SSL_CTX_set_security_level(context, SECURITY_LEVEL);
	SSL_CTX_clear_options(context, SSL_OP_ALLOW_UNSAFE_LEGACY_RENEGOTIATION);
	SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION |
					     SSL_OP_NO_TICKET | SSL_OP_CIPHER_SERVER_PREFERENCE |
					     SSL_OP_PRIORITIZE_CHACHA);
	SSL_CTX_set_mode(
		context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN | SSL_MODE_AUTO_RETRY);
	SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_read_ahead(context, 1);
	SSL_CTX_set_max_cert_list(context, RT_TLS_CHAIN_BYTES);
	SSL_CTX_set_verify_depth(context, RT_TLS_DEPTH);
	SSL_CTX_set_cert_verify_callback(context, rt_trust_verify, NULL);
	SSL_CTX_set_client_hello_cb(context, tls_on_hello, NULL);
	const bool aes = tls_has_aes();
	/* With partial chains a listed CA is a trust anchor even if it is not a root. */
	if (X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN) &&
		SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) &&
		SSL_CTX_set_num_tickets(context, 0) && SSL_CTX_set1_groups_list(context, GROUPS) &&
		SSL_CTX_set_cipher_list(
			context, aes ? AES_12 ":" CHACHA_12 : CHACHA_12 ":" AES_12) &&
		SSL_CTX_set_ciphersuites(
			context, aes ? AES_13 ":" CHACHA_13 : CHACHA_13 ":" AES_13)) {
		return context;
	}
	SSL_CTX_free(context);
	return NULL;
}

static rt_err tls_about(rt_err err, const char *what, struct rt_errinfo *info)
{
	return err == RT_OK ? RT_OK : rt_errinfo_wrap(info, err, "%s", what);
}

static rt_err tls_parse(
	const struct rt_tls_settings *settings, struct parts *parts, struct rt_errinfo *info)
{
	if (settings->chain.size > 0 || settings->key.size > 0) {
		const struct rt_bytes key =
			settings->key.size > 0 ? settings->key : settings->chain;
		RT_TRY(tls_about(rt_pem_certificates(settings->chain, &parts->chain, info),
			"the certificate", info));
		RT_TRY(tls_about(rt_pem_key(key, &parts->key, info), "the key", info));
	}
	if (settings->trust.size > 0) {
		RT_TRY(tls_about(
			rt_pem_certificates(settings->trust, &parts->trust, info), "the CA", info));
	}
	if (settings->fingerprint != NULL) {
		RT_TRY(rt_tls_fingerprint_parse(settings->fingerprint, parts->fingerprint, info));
	}
	return RT_OK;
}

static rt_err tls_bad_certificate(X509 *certificate, const char *why, struct rt_errinfo *info)
{
	struct rt_certificate_info described;
	rt_certificate_describe(certificate, &described);
	return rt_errinfo_set(info, RT_E_INVAL, "the certificate of '%s' %s",
		described.subject[0] != '\0' ? described.subject : described.names, why);
}

static rt_err tls_refused(X509 *certificate, struct rt_errinfo *info)
{
	const unsigned long error = ERR_peek_last_error();
	const int reason = ERR_GET_REASON(error);
	const char *text = ERR_reason_error_string(error);
	char why[128];
	if (reason == SSL_R_EE_KEY_TOO_SMALL || reason == SSL_R_CA_KEY_TOO_SMALL) {
		(void)snprintf(why, sizeof why,
			"has a key of %d bits; RSA keys need at least 2048, and elliptic curve "
			"keys 256",
			EVP_PKEY_get_bits(X509_get0_pubkey(certificate)));
	} else if (reason == SSL_R_CA_MD_TOO_WEAK) {
		(void)snprintf(why, sizeof why, "is signed with %s; SHA-256 or better is needed",
			OBJ_nid2ln(X509_get_signature_nid(certificate)));
	} else {
		(void)snprintf(
			why, sizeof why, "cannot be used: %s", text ? text : "out of memory");
	}
	return tls_bad_certificate(certificate, why, info);
}

/* Returns the certificate that matches the key. If there are several, as after a renewed one was
 * appended, it returns the one that expires last. */
static X509 *tls_own(const struct parts *parts)
{
	X509 *own = NULL;
	for (int i = 0; i < sk_X509_num(parts->chain); i++) {
		X509 *one = sk_X509_value(parts->chain, i);
		if (X509_check_private_key(one, parts->key) == 1 &&
			(own == NULL || ASN1_TIME_compare(X509_get0_notAfter(one),
						X509_get0_notAfter(own)) > 0)) {
			own = one;
		}
	}
	return own;
}

/* Returns the issuer to send with a certificate. Of several copies of an intermediate CA, it picks
 * the one that expires last. For a root CA it picks the first copy, since clients may have pinned
 * that fingerprint. */
static X509 *tls_issuer(X509 *certificate, STACK_OF(X509) * among)
{
	X509 *first = rt_certificate_issuer(certificate, among);
	X509 *latest = first != NULL && X509_check_issued(first, first) != X509_V_OK
			       ? rt_certificate_latest_issuer(certificate, among)
			       : NULL;
	return latest != NULL ? latest : first;
}

/* Adds the issuers to the chain in the order that TLS 1.2 requires: each issuer follows the
 * certificate that it signed. */
static rt_err tls_present_issuers(
	SSL_CTX *context, X509 *own, const struct parts *parts, struct rt_errinfo *info)
{
	enum {
		FRAME_BYTES = 9
	}; /* most bytes that a TLS handshake message adds to each certificate */
	long bytes = FRAME_BYTES + i2d_X509(own, NULL);
	X509 *last = own;
	for (int depth = 0; depth < RT_TLS_DEPTH; depth++) {
		X509 *next = tls_issuer(last, parts->chain);
		last = next != NULL ? next : tls_issuer(last, parts->trust);
		if (last == NULL) {
			break;
		}
		if (SSL_CTX_add1_chain_cert(context, last) != 1) {
			return tls_refused(last, info);
		}
		bytes += FRAME_BYTES + i2d_X509(last, NULL);
	}
	if (bytes > RT_TLS_CHAIN_BYTES) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the certificate and its CA chain have %ld bytes, and the limit is %d",
			bytes, RT_TLS_CHAIN_BYTES);
	}
	return RT_OK;
}

static rt_err tls_present(SSL_CTX *context, const struct parts *parts, struct rt_errinfo *info)
{
	X509 *own = tls_own(parts);
	char why[96];
	if (own == NULL) {
		return tls_bad_certificate(
			sk_X509_value(parts->chain, 0), "does not match the private key", info);
	}
	if (!rt_certificate_is_current(own, why, sizeof why)) {
		return tls_bad_certificate(own, why, info);
	}
	if (EVP_PKEY_is_a(parts->key, "DSA")) {
		return tls_bad_certificate(
			own, "has a DSA key; use an RSA, elliptic curve or Ed25519 key", info);
	}
	if (SSL_CTX_use_certificate(context, own) != 1 ||
		SSL_CTX_use_PrivateKey(context, parts->key) != 1) {
		return tls_refused(own, info);
	}
	return tls_present_issuers(context, own, parts, info);
}

static rt_err tls_fill(SSL_CTX *context, const struct parts *parts, struct rt_errinfo *info)
{
	if (context == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "OpenSSL cannot create a TLS context");
	}
	for (int i = 0; i < sk_X509_num(parts->trust); i++) {
		X509 *authority = sk_X509_value(parts->trust, i);
		if (X509_STORE_add_cert(SSL_CTX_get_cert_store(context), authority) != 1) {
			return tls_refused(authority, info);
		}
	}
	return parts->chain != NULL ? tls_present(context, parts, info) : RT_OK;
}

static X509 *tls_expires_first(X509 *one, X509 *other)
{
	if (one == NULL || other == NULL) {
		return one != NULL ? one : other;
	}
	return ASN1_TIME_compare(X509_get0_notAfter(other), X509_get0_notAfter(one)) < 0 ? other
											 : one;
}

/* Finds the CA that expires first. The peer verifies against its own copy of a CA, which may expire
 * before the copy in the chain. Other nodes are assumed to have the same `trust` as this one. */
static struct rt_certificate_info tls_find_first_expiring(
	SSL_CTX *context, const struct parts *parts)
{
	struct rt_certificate_info described = {0};
	STACK_OF(X509) *above = NULL;
	X509 *own = SSL_CTX_get0_certificate(context);
	if (own == NULL || SSL_CTX_get0_chain_certs(context, &above) != 1) {
		return described;
	}
	X509 *first = rt_certificate_latest_issuer(own, parts->trust);
	for (int i = 0; i < sk_X509_num(above); i++) {
		X509 *sent = sk_X509_value(above, i);
		first = tls_expires_first(first, sent);
		first = tls_expires_first(first, rt_certificate_latest_issuer(sent, parts->trust));
	}
	if (first != NULL && X509_cmp(first, own) != 0) {
		rt_certificate_describe(first, &described);
	}
	return described;
}

rt_err rt_tls_set(
	struct rt_tls *tls, const struct rt_tls_settings *settings, struct rt_errinfo *info)
{
	struct parts parts = {0};
	SSL_CTX *context = NULL;
	rt_err err = tls_parse(settings, &parts, info);
	if (err == RT_OK) {
		context = tls_context();
		err = tls_fill(context, &parts, info);
	}
	if (err == RT_OK && settings->takes_servers) {
		(void)SSL_CTX_set_purpose(context, X509_PURPOSE_SSL_SERVER);
	}
	if (err == RT_OK) {
		const struct rt_certificate_info first_expiring =
			tls_find_first_expiring(context, &parts);
		pthread_mutex_lock(&tls->lock);
		tls->first_expiring = first_expiring;
		SSL_CTX *before = tls->context;
		tls->context = context;
		tls->has_store = parts.trust != NULL;
		memcpy(tls->fingerprint, parts.fingerprint, sizeof tls->fingerprint);
		pthread_mutex_unlock(&tls->lock);
		context = before;
	}
	SSL_CTX_free(context);
	rt_pem_free(parts.chain);
	rt_pem_free(parts.trust);
	EVP_PKEY_free(parts.key);
	ERR_clear_error();
	return err;
}

bool rt_tls_first_expiring_ca(struct rt_tls *tls, struct rt_certificate_info *out)
{
	pthread_mutex_lock(&tls->lock);
	*out = tls->first_expiring;
	pthread_mutex_unlock(&tls->lock);
	return out->fingerprint[0] != '\0';
}

static char *tls_shown(struct rt_tls *tls, bool top)
{
	STACK_OF(X509) *above = NULL;
	pthread_mutex_lock(&tls->lock);
	X509 *shown = tls->context != NULL ? SSL_CTX_get0_certificate(tls->context) : NULL;
	if (top && shown != NULL && SSL_CTX_get0_chain_certs(tls->context, &above) == 1 &&
		sk_X509_num(above) > 0) {
		shown = sk_X509_value(above, sk_X509_num(above) - 1);
	}
	char *pem = rt_certificate_pem(shown);
	pthread_mutex_unlock(&tls->lock);
	return pem;
}

char *rt_tls_own(struct rt_tls *tls)
{
	return tls_shown(tls, false);
}

char *rt_tls_own_ca(struct rt_tls *tls)
{
	return tls_shown(tls, true);
}

static bool tls_trust_system(struct rt_tls *tls, SSL *ssl)
{
	pthread_mutex_lock(&tls->lock);
	X509_STORE *system = tls->system;
	pthread_mutex_unlock(&tls->lock);
	if (system == NULL) {
		X509_STORE *read = X509_STORE_new();
		if (read == NULL || X509_STORE_set_default_paths(read) != 1) {
			X509_STORE_free(read);
			return false;
		}
		pthread_mutex_lock(&tls->lock);
		system = tls->system = tls->system != NULL ? tls->system : read;
		pthread_mutex_unlock(&tls->lock);
		X509_STORE_free(system != read ? read : NULL);
	}
	return SSL_set1_verify_cert_store(ssl, system) == 1;
}

SSL *rt_tls_session(struct rt_tls *tls, struct rt_trust *trust)
{
	pthread_mutex_lock(&tls->lock);
	SSL *ssl = tls->context != NULL ? SSL_new(tls->context) : NULL;
	memcpy(trust->fingerprint, tls->fingerprint, sizeof trust->fingerprint);
	trust->has_store = tls->has_store;
	pthread_mutex_unlock(&tls->lock);
	if (ssl != NULL && trust->host != NULL && !trust->has_store && !trust->fingerprint[0]) {
		trust->has_store = tls_trust_system(tls, ssl);
	}
	if (ssl != NULL && SSL_set_app_data(ssl, trust) != 1) {
		SSL_free(ssl);
		return NULL;
	}
	return ssl;
}
