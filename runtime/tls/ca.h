/*
 * ca.h - a small authority that signs the certificates of nodes. All keys are P-256, which
 * browsers and nng's mbedTLS take.
 *
 * Threads: any.
 * Memory:  texts are PEM and end with NUL. Results are malloc'd: rt_secret_free. Out of memory stops
 *          the process.
 */
#ifndef RUNTIME_TLS_CA_H
#define RUNTIME_TLS_CA_H

#include "runtime/tls/tls.h"

#define RT_HOSTNAMES_MAX  64u
#define RT_HOSTNAME_CHARS 253u
#define RT_BACKDATE_MS    86400000u /* certificates begin so long before they are made */

/* Hosts that a certificate is for. All zero: none. */
struct rt_hostnames {
	uint32_t count;
	char at[RT_HOSTNAMES_MAX][RT_HOSTNAME_CHARS + 1];
};
/* A name, or an address with or without brackets; the same again changes nothing. False: it is
 * neither, or there are too many. */
bool rt_hostnames_add(struct rt_hostnames *names, struct rt_bytes host);

/* Overwrites it first, since it may hold a key. NULL is a no-op. */
void rt_secret_free(char *pem);
char *rt_secret_concat(const char *first, const char *second);
/* The public half of the key in it; NULL: it has none. */
char *rt_key_public(const char *pem);

char *rt_key_generate(void);
/* Its key and its certificate in one text. */
char *rt_ca_generate(uint64_t now_ms);
/* RT_E_INVAL: the text is not a key with the certificate of an authority. */
RT_NODISCARD rt_err rt_ca_check(const char *ca, struct rt_errinfo *info);

struct rt_certificate_request {
	const char *public_key;
	const struct rt_hostnames *names; /* one at least */
	uint64_t now_ms, lifetime_ms;
	bool client_auth; /* it may also be shown by the side that connects */
};
/* *out: the certificate, and that of the authority behind it. RT_E_INVAL: what is wrong. */
RT_NODISCARD rt_err rt_ca_sign(const char *ca, const struct rt_certificate_request *request,
	char **out, struct rt_errinfo *info);

/* The first certificate of the text is signed by this authority, and is for these names and no
 * others. */
bool rt_ca_has_signed(const char *ca, const char *pem, const struct rt_hostnames *names);

#endif
