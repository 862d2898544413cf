/*
 * identity.h - the Ed25519 key with which a node proves which cluster member it is.
 *
 * A certificate only shows that the CA has accepted a node. The identity key, whose public half the
 * cluster stores, shows which member the node is and whether it is still a member. Every signed
 * message begins with its purpose, so that a signature cannot be reused for another purpose.
 *
 * A certificate cannot identify a member, because a removed node has seen the CA's key, and a
 * company's CA signs for other machines too.
 *
 * Threads: any.
 * Memory:  the process aborts if memory runs out.
 */
#ifndef RUNTIME_TLS_IDENTITY_H
#define RUNTIME_TLS_IDENTITY_H

#include "runtime/base/bytes.h"

#define RT_IDENTITY_CHARS  64u  /* length of a public key in lower-case hexadecimal */
#define RT_SIGNATURE_CHARS 128u /* length of a signature in lower-case hexadecimal */

struct rt_identity;

/* Generates a private key and returns it as PEM. Free the result with rt_secret_free. */
char *rt_identity_generate(void);
/* Loads a private key from PEM. Returns NULL if the text contains no Ed25519 private key. */
struct rt_identity *rt_identity_new(const char *pem);
void rt_identity_free(struct rt_identity *identity); /* does nothing if identity is NULL */
/* Returns the public key in hexadecimal. The text is valid until the identity is freed. */
const char *rt_identity_public(const struct rt_identity *identity);

/* Signs `purpose` and `what` together, and writes the signature in hexadecimal. */
void rt_identity_sign(const struct rt_identity *identity, const char *purpose, struct rt_bytes what,
	char out[RT_SIGNATURE_CHARS + 1]);
/* Returns true if `proof` is a signature of `purpose` and `what` by the key `public`. Both `public`
 * and `proof` may be untrusted text; if either is malformed, the result is false. */
bool rt_identity_verify(
	const char *public, const char *purpose, struct rt_bytes what, const char *proof);

#endif
