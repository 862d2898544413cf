/*
 * token_limits.h - checks a token's limits and permissions, as far as the header of a request
 * determines them.
 *
 * These checks run before any of the body is stored, decompressed or parsed. The auth module checks
 * each call again; only the first call's rate limit is charged here in advance.
 *
 * Threads: the thread of the request's connection.
 */
#ifndef CMD_TROUPED_HTTP_TOKEN_LIMITS_H
#define CMD_TROUPED_HTTP_TOKEN_LIMITS_H

#include <stdbool.h>

struct td_request;

/* Runs after td_http_authenticate, whose result is `identified`. Returns false if the request is
 * rejected; a 429 replaces any other response. */
bool td_limits_admit(struct td_request *request, bool identified);
/* Responds with 429, because the token has used up its fair share of the resource `what`. */
void td_limits_reject_share(struct td_request *request, const char *what);

#endif
