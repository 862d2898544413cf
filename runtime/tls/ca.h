/*
 * ca.h - a small certificate authority (CA) that signs the certificates of nodes.
 *
 * All keys are P-256, which both browsers and nng's mbedTLS accept.
 *
 * Threads: any.
 * Memory:  keys and certificates are NUL-terminated PEM. Free results with rt_secret_free. The
 *          process aborts if memory runs out.
 */
#ifndef RUNTIME_TLS_CA_H
#define RUNTIME_TLS_CA_H

#include "runtime/tls/tls.h"

#define RT_HOSTNAMES_MAX  64u
#define RT_HOSTNAME_CHARS 253u
/* A certificate is valid from this long before its creation, to tolerate clocks that differ. */
#define RT_BACKDATE_MS    86400000u

/* The host names and IP addresses that a certificate is valid for. A zeroed struct is an empty
 * list. */
struct rt_hostnames {
	uint32_t count;
	char at[RT_HOSTNAMES_MAX][RT_HOSTNAME_CHARS + 1];
};
/* Adds a DNS name or an IP address, with or without brackets. Adding a duplicate changes nothing.
 * Returns false if `host` is neither a name nor an address, or if the list is full. */
bool rt_hostnames_add(struct rt_hostnames *names, struct rt_bytes host);

/* Overwrites the text, which may contain a private key, and frees it. Does nothing if pem is
 * NULL. */
void rt_secret_free(char *pem);
/* Returns a new text of `first` and then `second`, with a newline between them if `first` lacks
 * one. */
char *rt_secret_concat(const char *first, const char *second);
/* Returns the public key that belongs to the private key in `pem`, or NULL if `pem` has no private
 * key. */
char *rt_key_public(const char *pem);

/* Generates a P-256 private key. */
char *rt_key_generate(void);
/* Generates a CA that is valid for 20 years. Returns its private key and its self-signed
 * certificate in one text. */
char *rt_ca_generate(uint64_t now_ms);
/* Returns RT_E_INVAL unless `ca` contains a private key and a CA certificate for that key. */
rt_err rt_ca_check(const char *ca, struct rt_errinfo *info);

struct rt_certificate_request {
	const char *public_key;
	const struct rt_hostnames *names; /* must contain at least one name */
	uint64_t now_ms, lifetime_ms;
	bool client_auth; /* if true, the certificate is also valid as a client certificate */
};
/* Issues a certificate. *out receives the new certificate followed by the CA's certificate. Returns
 * RT_E_INVAL, with the reason in info, if the CA or the request is unusable. */
rt_err rt_ca_sign(const char *ca, const struct rt_certificate_request *request, char **out,
	struct rt_errinfo *info);

/* Returns true if the first certificate in `pem` was signed by this CA and is valid for exactly
 * these names. */
bool rt_ca_has_signed(const char *ca, const char *pem, const struct rt_hostnames *names);

#endif
