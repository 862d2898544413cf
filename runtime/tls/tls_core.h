/* tls_core.h - the functions that the files of runtime/tls/ share, in terms of OpenSSL's types. */
#ifndef RUNTIME_TLS_TLS_CORE_H
#define RUNTIME_TLS_TLS_CORE_H

#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "runtime/tls/tls.h"

#define RT_TLS_DEPTH 8 /* the most CAs that a chain may have above its certificate */

/* ---- pem.c: both parsers leave the thread's OpenSSL error queue empty ---- */
/* Parses all certificates in `file`, and fails if there is none. Free *out with rt_pem_free. */
rt_err rt_pem_certificates(struct rt_bytes file, STACK_OF(X509) * *out, struct rt_errinfo *info);
void rt_pem_free(STACK_OF(X509) * certificates);
rt_err rt_pem_key(struct rt_bytes file, EVP_PKEY **out, struct rt_errinfo *info);

/* ---- ca.c: keys that Troupe itself has written; aborts if memory runs out ---- */
/* Parses the public or the private key in strictly formatted PEM. Returns NULL if there is none. */
EVP_PKEY *rt_key_parse(const char *pem, bool public);
/* Frees the private key, and returns it as PEM that the caller frees with rt_secret_free. */
char *rt_key_take_pem(EVP_PKEY *key);

/* ---- certificate.c ---- */
void rt_certificate_fingerprint(const X509 *certificate, char out[RT_TLS_FINGERPRINT]);
void rt_certificate_describe(X509 *certificate, struct rt_certificate_info *out);
/* Returns the certificate as PEM that the caller frees, or NULL if certificate is NULL. */
char *rt_certificate_pem(X509 *certificate);
/* Returns the first issuer of the certificate in `among`, or NULL if there is none or the
 * certificate is self-signed. */
X509 *rt_certificate_issuer(X509 *certificate, STACK_OF(X509) * among);
/* Returns the issuer in `among` that expires last, or NULL. There can be several issuers after a
 * renewed certificate was appended to a file. A root counts as its own issuer. */
X509 *rt_certificate_latest_issuer(X509 *certificate, STACK_OF(X509) * among);
/* Returns false if the certificate is not valid now, and then writes a reason such as "expired on
 * ..." to `why`. */
bool rt_certificate_is_current(X509 *certificate, char *why, size_t size);

/* ---- trust.c ---- */
/* The state of one stream's verification of its peer. It is the application data of the SSL
 * object. */
struct rt_trust {
	char fingerprint[RT_TLS_FINGERPRINT]; /* the pinned CA's fingerprint, or "" */
	bool has_store; /* true if CAs other than the pinned one are trusted */
	/* The host that the peer's certificate must match, or NULL. The struct owns the string. */
	char *host;
	X509 *authority; /* the top CA of the peer's chain, or NULL until it arrives; owned */
	enum rt_tls_end end;
	char *why; /* the message for rt_tls_end_reason; owned */
};
int rt_trust_verify(X509_STORE_CTX *check, void *unused);
/* Records why the stream ended. The first reason is kept, except that any other reason replaces
 * RT_TLS_DISCONNECTED. */
void rt_trust_end(struct rt_trust *trust, enum rt_tls_end end, const char *format, ...)
	RT_PRINTF(3, 4);
/* Ends the stream with a message made from the thread's OpenSSL error queue, and empties that
 * queue. */
void rt_trust_explain(struct rt_trust *trust);
void rt_trust_done(struct rt_trust *trust);

/* ---- tls.c ---- */
/* Creates an SSL object from the current configuration, and copies the trust settings to *trust.
 * The caller sets trust->host beforehand. */
SSL *rt_tls_session(struct rt_tls *tls, struct rt_trust *trust);

#endif
