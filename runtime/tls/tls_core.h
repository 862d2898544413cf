/* tls_core.h - what the files of runtime/tls/ share, in OpenSSL's types. */
#ifndef RUNTIME_TLS_TLS_CORE_H
#define RUNTIME_TLS_TLS_CORE_H

#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include "runtime/tls/tls.h"

#define RT_TLS_DEPTH 8 /* authorities above a certificate, at most */

/* ---- pem.c: both leave the thread's queue of errors empty ---- */
/* At least one. Free with rt_pem_free. */
RT_NODISCARD rt_err rt_pem_certificates(
	struct rt_bytes file, STACK_OF(X509) * *out, struct rt_errinfo *info);
void rt_pem_free(STACK_OF(X509) * certificates);
RT_NODISCARD rt_err rt_pem_key(struct rt_bytes file, EVP_PKEY **out, struct rt_errinfo *info);

/* ---- certificate.c ---- */
void rt_certificate_fingerprint(const X509 *certificate, char out[RT_TLS_FINGERPRINT]);
void rt_certificate_describe(X509 *certificate, struct rt_certificate_info *out);
/* From malloc; NULL for NULL. */
char *rt_certificate_pem(X509 *certificate);
/* NULL: none of them is named as its issuer, or it is its own. */
X509 *rt_certificate_issuer(X509 *certificate, STACK_OF(X509) * among);
/* The same, but of several, as after a renewal that was appended, the one that lasts longest. A root
 * counts as its own issuer. */
X509 *rt_certificate_latest_issuer(X509 *certificate, STACK_OF(X509) * among);
/* False, with "expired on ..." or the like: it is not valid now. */
bool rt_certificate_is_current(X509 *certificate, char *why, size_t size);

/* ---- trust.c: whether the other side is believed. The SSL's application data. ---- */
struct rt_trust {
	char fingerprint[RT_TLS_FINGERPRINT]; /* or empty */
	bool has_store;                       /* authorities besides that one */
	char *host;                           /* owned, or NULL */
	X509 *peer, *authority;               /* owned, once they were shown */
	enum rt_tls_end end;
	char *why; /* owned */
};
int rt_trust_verify(X509_STORE_CTX *check, void *unused);
/* The first reason stays, unless it was only that the socket ended. */
void rt_trust_end(struct rt_trust *trust, enum rt_tls_end end, const char *format, ...)
	RT_PRINTF(3, 4);
/* Ends it with words for what is in the thread's queue of errors, and empties that. */
void rt_trust_explain(struct rt_trust *trust);
void rt_trust_done(struct rt_trust *trust);

/* ---- tls.c ---- */
/* With what is set now, which is noted in *trust; its host is the caller's to fill in before. */
SSL *rt_tls_session(struct rt_tls *tls, struct rt_trust *trust);

#endif
