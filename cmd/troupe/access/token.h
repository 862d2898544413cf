/*
 * token.h - making a token, and what whoever gets it has to know; for tokens and invitations.
 */
#ifndef CMD_TROUPE_ACCESS_TOKEN_H
#define CMD_TROUPE_ACCESS_TOKEN_H

#include <jansson.h>

#include "cmd/troupe/options.h"
#include "proto/json.h"
#include "proto/token.h"

/* fields: those of Add behind name and hash, as JSON with a comma before each. Unless it is TR_DONE,
 * the reason is said. *out_reply: the Token as the cluster has it, to be released. */
enum tr_exit tr_token_issue(const struct tr_options *options, const char *name, const char *fields,
	char out[PR_TOKEN_CHARS + 1], json_t **out_reply);
/* A whole number from 1, as people type it. False: said so. */
bool tr_token_read_count(const char *flag, const char *text, uint32_t *out);
/* How long from now; "never" leaves it as it is. False: said so. */
bool tr_token_read_expiry(const char *text, uint64_t *out_ms);

/* The cluster's status, once a node's address is in it, which takes a new one a moment. NULL: it
 * is not told, and nothing is said. */
json_t *tr_token_ask_members(const struct tr_options *options);

enum tr_urls {
	TR_URLS_ALL,
	TR_URLS_TLS,       /* of a cluster that has it */
	TR_URLS_TLS_REMOTE /* not on loopback */
};
/* Of the members that are up in a cluster's status, with commas, as a word for a shell, and a NUL.
 * False: there is none. */
bool tr_token_add_urls(const json_t *status, enum tr_urls which, struct pr_buffer *out);

#endif
