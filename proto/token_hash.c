/*
 * token_hash.c - hashes a token. It is separate from token.c, which clients link without OpenSSL.
 */
#include <openssl/evp.h>

#include "proto/token.h"
#include "runtime/base/assert.h"

void pr_token_hash(const char token[PR_TOKEN_CHARS + 1], uint8_t out[PR_TOKEN_HASH_BYTES])
{
	int hashed = EVP_Digest(token, PR_TOKEN_CHARS, out, NULL, EVP_sha256(), NULL);
	RT_ASSERT(hashed == 1);
}
