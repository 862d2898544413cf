/* certificates.h - generates valid and invalid CA and leaf certificates for tests. */
#ifndef TESTS_SUPPORT_CERTIFICATES_H
#define TESTS_SUPPORT_CERTIFICATES_H

#include <openssl/ssl.h>

#include "runtime/tls/tls.h"

struct papers {
	X509 *certificate;
	EVP_PKEY *key;
	char *pem, *key_pem;
	char fingerprint[RT_TLS_FINGERPRINT];
};

struct wanted {
	const char *name;
	const struct papers *issuer; /* NULL: itself */
	bool authority;
	const char *hosts;    /* NULL: "DNS:localhost,IP:127.0.0.1,IP:::1" */
	const char *usage;    /* extended key usage; NULL: any */
	const char *kind;     /* of the key: "ED25519", "RSA", "P-384"; NULL: P-256 */
	size_t bits;          /* of RSA */
	long from_s, until_s; /* Unix time; 0: an hour before now, and after */
	size_t padding;       /* bytes of a comment in it */
};

struct papers papers_make(struct wanted wanted);
void papers_done(struct papers *papers);
/* One that is set. Each may be NULL. */
struct rt_tls *papers_tls(
	const struct papers *own, const struct papers *trusted, const char *fingerprint);

#endif
