/*
 * trust.c - verifies the peer's certificate, and turns OpenSSL's errors into messages that say why
 * a stream ended.
 */
#include <openssl/err.h>
#include <stdarg.h>
#include <stdio.h>

#include "runtime/tls/tls_core.h"

void rt_trust_end(struct rt_trust *trust, enum rt_tls_end end, const char *format, ...)
{
	if (trust->end != RT_TLS_OPEN &&
		(trust->end != RT_TLS_DISCONNECTED || end == RT_TLS_DISCONNECTED)) {
		return;
	}
	/* The buffer is never reallocated, so a pointer from rt_tls_end_reason stays valid. */
	if (trust->why == NULL) {
		trust->why = malloc(RT_ERRINFO_TEXT);
	}
	trust->end = end;
	if (trust->why != NULL) {
		va_list arguments;
		va_start(arguments, format);
		(void)vsnprintf(trust->why, RT_ERRINFO_TEXT, format, arguments);
		va_end(arguments);
	}
}

void rt_trust_done(struct rt_trust *trust)
{
	X509_free(trust->authority);
	free(trust->host);
	free(trust->why);
}

static X509 *trust_top(X509 *certificate, STACK_OF(X509) * shown)
{
	/* The loop is bounded, because certificates can name each other as issuers. */
	for (int i = 0; i < RT_TLS_DEPTH; i++) {
		X509 *issuer = rt_certificate_issuer(certificate, shown);
		if (issuer == NULL) {
			break;
		}
		certificate = issuer;
	}
	return certificate;
}

static X509 *trust_pinned(const struct rt_trust *trust, STACK_OF(X509) * shown)
{
	for (int i = 0; trust->fingerprint[0] != '\0' && i < sk_X509_num(shown); i++) {
		char fingerprint[RT_TLS_FINGERPRINT];
		rt_certificate_fingerprint(sk_X509_value(shown, i), fingerprint);
		if (strcmp(fingerprint, trust->fingerprint) == 0) {
			return sk_X509_value(shown, i);
		}
	}
	return NULL;
}

static void trust_refuse_unknown_ca(struct rt_trust *trust, X509 *top)
{
	struct rt_certificate_info described;
	rt_certificate_describe(top, &described);
	const bool pinned = trust->fingerprint[0] != '\0';
	if (X509_check_issued(top, top) == X509_V_OK) {
		rt_trust_end(trust, RT_TLS_UNTRUSTED,
			"the peer's certificate is from the CA '%s' (%s), which is not trusted "
			"here%s%s",
			described.subject, described.fingerprint,
			pinned ? ": the trusted CA is " : "", trust->fingerprint);
		return;
	}
	rt_trust_end(trust, RT_TLS_UNTRUSTED,
		"the peer's certificate is from the CA '%s', which %s%s", described.issuer,
		pinned ? "the peer does not send along, so it cannot be compared with the trusted "
			 "fingerprint "
		       : "is not trusted here",
		trust->fingerprint);
}

static void trust_refuse(struct rt_trust *trust, X509_STORE_CTX *check, X509 *top)
{
	X509 *faulty = X509_STORE_CTX_get_current_cert(check);
	const int error = X509_STORE_CTX_get_error(check);
	const char *whose = X509_STORE_CTX_get_error_depth(check) == 0
				    ? "the peer's certificate"
				    : "the CA of the peer's certificate";
	struct rt_certificate_info described;
	char when[96] = "is not valid now";
	switch (error) {
	case X509_V_ERR_HOSTNAME_MISMATCH:
	case X509_V_ERR_IP_ADDRESS_MISMATCH:
		rt_certificate_describe(X509_STORE_CTX_get0_cert(check), &described);
		rt_trust_end(trust, RT_TLS_BAD_CERTIFICATE,
			"the peer's certificate is for %s, not %s",
			described.names[0] != '\0' ? described.names : described.subject,
			trust->host);
		break;
	case X509_V_ERR_CERT_HAS_EXPIRED:
	case X509_V_ERR_CERT_NOT_YET_VALID:
		(void)rt_certificate_is_current(faulty, when, sizeof when);
		rt_trust_end(trust, RT_TLS_BAD_CERTIFICATE, "%s %s", whose, when);
		break;
	case X509_V_ERR_INVALID_PURPOSE:
		rt_trust_end(trust, RT_TLS_BAD_CERTIFICATE,
			"%s is not for this use: servers need the extended key usage serverAuth, "
			"and with --tls auto nodes need clientAuth too",
			whose);
		break;
	case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
	case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
	case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
	case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
	case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
		trust_refuse_unknown_ca(trust, top);
		break;
	default:
		rt_trust_end(trust, RT_TLS_BAD_CERTIFICATE, "%s is rejected: %s", whose,
			X509_verify_cert_error_string(error));
	}
}

/* Verifies the peer's chain. Anybody can include a CA's certificate in a chain, so a certificate
 * with the pinned fingerprint only becomes the trust anchor for OpenSSL's normal verification
 * (X509_STORE_CTX_set0_trusted_stack(3)). */
int rt_trust_verify(X509_STORE_CTX *check, void *unused)
{
	(void)unused;
	const SSL *ssl = X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
	struct rt_trust *trust = SSL_get_app_data(ssl);
	STACK_OF(X509) *shown = X509_STORE_CTX_get0_untrusted(check);
	X509 *pinned = trust_pinned(trust, shown);
	X509 *top = trust_top(X509_STORE_CTX_get0_cert(check), shown);
	STACK_OF(X509) *anchors = sk_X509_new_null();
	if (anchors == NULL || (pinned != NULL && sk_X509_push(anchors, pinned) <= 0)) {
		sk_X509_free(anchors);
		X509_STORE_CTX_set_error(check, X509_V_ERR_OUT_OF_MEM);
		return 0;
	}
	if (pinned != NULL || !trust->has_store) {
		X509_STORE_CTX_set0_trusted_stack(check, anchors);
	}
	const bool good = X509_verify_cert(check) == 1;
	if (good) {
		STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(check);
		top = sk_X509_value(chain, sk_X509_num(chain) - 1);
	} else {
		trust_refuse(trust, check, top);
	}
	X509_free(trust->authority);
	trust->authority = top != NULL && X509_up_ref(top) == 1 ? top : NULL;
	X509_STORE_CTX_set0_trusted_stack(check, NULL);
	sk_X509_free(anchors);
	return good;
}

#define TEXT_OF(number) #number
#define TEXT(number)    TEXT_OF(number)
#define NO_VERSION "the two sides have no version of TLS in common: this side supports 1.2 and 1.3"
#define NO_CIPHER                                                                           \
	"the two sides have no cipher in common: this side supports ECDHE with AES-GCM or " \
	"ChaCha20"

static const struct {
	int reason;
	enum rt_tls_end end;
	const char *words;
} reasons[] = {
	{SSL_R_UNSUPPORTED_PROTOCOL, RT_TLS_BROKEN, NO_VERSION},
	{SSL_R_VERSION_TOO_LOW, RT_TLS_BROKEN, NO_VERSION},
	{SSL_R_TLSV1_ALERT_PROTOCOL_VERSION, RT_TLS_BROKEN, NO_VERSION},
	{SSL_R_NO_SHARED_CIPHER, RT_TLS_BROKEN, NO_CIPHER},
	{SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE, RT_TLS_BROKEN,
		"the peer aborted the TLS handshake: it has no cipher in common with this side, or "
		"wants a certificate from this side"},
	{SSL_R_EXCESSIVE_MESSAGE_SIZE, RT_TLS_BAD_CERTIFICATE,
		"the peer announces a certificate chain over the limit of " TEXT(
			RT_TLS_CHAIN_BYTES) " bytes"},
	{SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE, RT_TLS_BAD_CERTIFICATE,
		"the peer presented no certificate"},
	{SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED, RT_TLS_REFUSED,
		"the peer wants a certificate, but this side has none"},
	{SSL_R_TLSV1_ALERT_UNKNOWN_CA, RT_TLS_REFUSED,
		"the peer does not trust the CA of this side's certificate"},
	{SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED, RT_TLS_REFUSED,
		"the peer says that this side's certificate has expired"},
	{SSL_R_SSLV3_ALERT_BAD_CERTIFICATE, RT_TLS_REFUSED,
		"the peer rejected this side's certificate: is it valid for this host name, and "
		"are the clocks correct?"},
	{SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN, RT_TLS_REFUSED,
		"the peer rejected this side's certificate"},
	{SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE, RT_TLS_REFUSED,
		"the peer says that this side's certificate is not for this use: servers need the "
		"extended key usage serverAuth. A node with --tls auto, or before 0.17.0, also "
		"wants clientAuth of its peers"},
	{SSL_R_DECRYPTION_FAILED_OR_BAD_RECORD_MAC, RT_TLS_BROKEN,
		"a TLS record failed its integrity check: bytes were changed on their way"},
};

void rt_trust_explain(struct rt_trust *trust)
{
	const char *first = ERR_reason_error_string(ERR_peek_error());
	for (unsigned long error = ERR_get_error(); error != 0; error = ERR_get_error()) {
		for (size_t i = 0; i < sizeof reasons / sizeof *reasons; i++) {
			if (ERR_GET_LIB(error) == ERR_LIB_SSL &&
				ERR_GET_REASON(error) == reasons[i].reason) {
				rt_trust_end(trust, reasons[i].end, "%s", reasons[i].words);
			}
		}
	}
	rt_trust_end(trust, RT_TLS_BROKEN, "TLS failed: %s", first ? first : "no reason is given");
}
