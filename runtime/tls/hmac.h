/*
 * hmac.h - HMAC-SHA256 (RFC 2104).
 *
 * Threads: any.
 * Memory:  the process aborts if memory runs out.
 */
#ifndef RUNTIME_TLS_HMAC_H
#define RUNTIME_TLS_HMAC_H

#include "runtime/base/bytes.h"

#define RT_HMAC_BYTES 32u

/* Computes the HMAC of the concatenation of `count` parts. The key must not be empty. */
void rt_hmac(struct rt_bytes key, const struct rt_bytes *parts, size_t count,
	uint8_t out[RT_HMAC_BYTES]);

#endif
