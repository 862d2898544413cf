/*
 * token.h - what `troupe token add` and `troupe cluster invite` share: creating a token, parsing
 * its options, and finding the URLs that its user needs.
 */
#ifndef CMD_TROUPE_ACCESS_TOKEN_H
#define CMD_TROUPE_ACCESS_TOKEN_H

#include <jansson.h>

#include "cmd/troupe/options.h"
#include "proto/json.h"
#include "proto/token.h"

/* Generates a token into `out` and registers its hash with the cluster. `fields` holds the further
 * fields of the Add command as JSON, each preceded by a comma. On TR_DONE, *out_reply is the stored
 * Token, which the caller releases. Otherwise the reason has been printed. */
enum tr_exit tr_token_issue(const struct tr_options *options, const char *name, const char *fields,
	char out[PR_TOKEN_CHARS + 1], json_t **out_reply);
/* Parses the value of the option `flag` as a whole number of at least 1. Prints an error and
 * returns false if it is invalid. */
bool tr_token_read_count(const char *flag, const char *text, uint32_t *out);
/* Parses --expires, a duration or a date, into milliseconds from now. "never" leaves *out_ms
 * unchanged. Prints an error and returns false if the value is invalid or in the past. */
bool tr_token_read_expiry(const char *text, uint64_t *out_ms);

/* Returns the cluster's status, which the caller releases. Waits up to --timeout until the status
 * has a node's address, which takes a moment in a new cluster. Returns NULL, and prints nothing, if
 * the call fails. */
json_t *tr_token_ask_members(const struct tr_options *options);

enum tr_urls {
	TR_URLS_ALL,
	TR_URLS_TLS,       /* only TLS URLs, for a cluster that uses TLS */
	TR_URLS_TLS_REMOTE /* only TLS URLs that are not on loopback */
};
/* Appends the URLs of the nodes that are up in a cluster's status: separated by commas, quoted for
 * a shell if necessary, and terminated by NUL. Returns false if there are none. */
bool tr_token_add_urls(const json_t *status, enum tr_urls which, struct pr_buffer *out);

#endif
