/*
 * identity.h - the key by which a node proves which one it is: Ed25519.
 *
 * A certificate says that somebody belongs to an authority. Which member it is, and whether it
 * still is one, says this key, whose public half the cluster keeps. What is signed begins with its
 * purpose, so that a signature is good for nothing else.
 *
 * Threads: any.
 * Memory:  out of memory stops the process.
 */
#ifndef RUNTIME_TLS_IDENTITY_H
#define RUNTIME_TLS_IDENTITY_H

#include "runtime/base/bytes.h"

#define RT_IDENTITY_CHARS  64u  /* the public half, in small hexadecimal digits */
#define RT_SIGNATURE_CHARS 128u /* a signature, likewise */

struct rt_identity;

/* A new key as PEM: rt_secret_free. */
char *rt_identity_generate(void);
/* NULL: the text holds no such key. */
struct rt_identity *rt_identity_new(const char *pem);
void rt_identity_free(struct rt_identity *identity); /* NULL is a no-op */
const char *rt_identity_public(const struct rt_identity *identity);

void rt_identity_sign(const struct rt_identity *identity, const char *purpose, struct rt_bytes what,
	char out[RT_SIGNATURE_CHARS + 1]);
/* public and proof may be any texts. */
bool rt_identity_verify(
	const char *public, const char *purpose, struct rt_bytes what, const char *proof);

#endif
