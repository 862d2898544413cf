/*
 * token_limits.h - a token's limits and permissions, as far as the header of a request decides them.
 *
 * They are checked before a byte of the body is kept, unpacked or parsed. The guard checks each
 * call again; only the rate of the first call is paid here in advance.
 *
 * Threads: the gateway's.
 */
#ifndef CMD_TROUPED_HTTP_TOKEN_LIMITS_H
#define CMD_TROUPED_HTTP_TOKEN_LIMITS_H

#include <stdbool.h>

struct td_request;

/* Runs after td_http_authenticate, whose result is `identified`. Returns false if the request is
 * rejected; a 429 replaces any other response. */
bool td_limits_admit(struct td_request *request, bool identified);
/* Responds with 429, since the token has its share of `what`. */
void td_limits_reject_share(struct td_request *request, const char *what);

#endif
