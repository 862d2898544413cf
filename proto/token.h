/*
 * token.h - tokens as text: "troupe_" and 48 hexadecimal digits of chance.
 *
 * Whoever wants one makes it and tells the cluster its hash. With 192 random bits a plain SHA-256
 * is enough: there is no list of likely tokens to try.
 *
 * Threads: any.
 */
#ifndef PROTO_TOKEN_H
#define PROTO_TOKEN_H

#include <stdbool.h>
#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define PR_TOKEN_PREFIX     "troupe_"
#define PR_TOKEN_DIGITS     48u
#define PR_TOKEN_CHARS      55u
#define PR_TOKEN_HASH_BYTES 32u
/* At a node's own socket, which needs no token: this and a name stand for the token of that name,
 * and this alone for none. */
#define PR_TOKEN_AS         "as:"
#define PR_LOCAL_SOCKET     "local.sock" /* in the folder of a node that asks for tokens */

void pr_token_make(char out[PR_TOKEN_CHARS + 1]);
/* As it is pasted and saved: blanks, line ends, quotes, a byte order mark, "Bearer " and letter case
 * do not count. NULL, or what is wrong with it, in words that do not show it. */
RT_NODISCARD const char *pr_token_read(struct rt_bytes text, char out[PR_TOKEN_CHARS + 1]);
/* It is meant to be one of ours, good or not; other texts may be an application's own. */
bool pr_token_is_meant(struct rt_bytes text);
/* The digits of the first token in a text that has at least so many of them; NULL: there is none. */
char *pr_token_find(const char *text, size_t digits);
void pr_token_hash(const char token[PR_TOKEN_CHARS + 1], uint8_t out[PR_TOKEN_HASH_BYTES]);

#endif
