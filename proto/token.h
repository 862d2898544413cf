/*
 * token.h - the text form of access tokens: "troupe_" followed by 48 random hexadecimal digits.
 *
 * The client that wants a token generates it, and sends the cluster only its hash. With 192 random
 * bits a plain SHA-256 is enough, because a dictionary attack is impossible.
 *
 * Threads: any thread may call these functions.
 */
#ifndef PROTO_TOKEN_H
#define PROTO_TOKEN_H

#include <stdint.h>

#include "runtime/base/bytes.h"

#define PR_TOKEN_PREFIX     "troupe_"
#define PR_TOKEN_DIGITS     48u
#define PR_TOKEN_CHARS      55u
#define PR_TOKEN_HASH_BYTES 32u
/* A prefix that a client may send in place of a token, but only on a node's local socket, which
 * needs no token. With "as:NAME" the caller is treated as the token named NAME, and with "as:"
 * alone as a caller without a token. */
#define PR_TOKEN_AS         "as:"
/* File name of the local socket, in the directory of a node that requires tokens. */
#define PR_LOCAL_SOCKET     "local.sock"
#define PR_JWT_MAX          8000u

void pr_token_make(char out[PR_TOKEN_CHARS + 1]);
/* Normalizes a token that a user pasted or saved: ignores whitespace, line ends, quotes, a byte
 * order mark, a "Bearer " prefix and letter case. Returns NULL on success, or an error text that
 * does not reveal the token. */
[[nodiscard]] const char *pr_token_read(struct rt_bytes text, char out[PR_TOKEN_CHARS + 1]);
/* Returns true if the text looks like an attempt at a Troupe token, valid or not. Any other text
 * may be a credential of the application itself. */
bool pr_token_is_meant(struct rt_bytes text);
/* Removes what pr_token_read ignores around a token. */
struct rt_bytes pr_token_bare(struct rt_bytes text);
/* Returns true if the text begins as a JWT does, with the base64 of a JSON object. */
bool pr_jwt_is_meant(struct rt_bytes text);
/* Returns true if the text also has three parts in base64url, and at most PR_JWT_MAX bytes. */
bool pr_jwt_is_wellformed(struct rt_bytes text);
/* Finds the first token in `text` that has at least `digits` digits. Returns a pointer to its
 * digits, or NULL if there is no such token. */
char *pr_token_find(const char *text, size_t digits);
void pr_sha256(struct rt_bytes bytes, uint8_t out[PR_TOKEN_HASH_BYTES]);
void pr_token_hash(const char token[PR_TOKEN_CHARS + 1], uint8_t out[PR_TOKEN_HASH_BYTES]);
/* Returns the length of the token at the start of `text`, or 0 if there is none. A truncated token
 * counts if it has at least a third of its digits. */
size_t pr_token_length(struct rt_bytes text);

#endif
