/*
 * token_hash.c - SHA-256, of a token or of other bytes. This file is separate from token.c, which
 * clients link without OpenSSL.
 */
#include <openssl/evp.h>

#include "proto/token.h"
#include "runtime/base/assert.h"

void pr_sha256(struct rt_bytes bytes, uint8_t out[PR_TOKEN_HASH_BYTES])
{
	int hashed = EVP_Digest(bytes.data, bytes.size, out, NULL, EVP_sha256(), NULL);
	RT_ASSERT(hashed == 1);
}

void pr_token_hash(const char token[PR_TOKEN_CHARS + 1], uint8_t out[PR_TOKEN_HASH_BYTES])
{
	pr_sha256(rt_bytes_of(token, PR_TOKEN_CHARS), out);
}
