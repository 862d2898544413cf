/*
 * host_pattern.h - the host and port of a URL, and the patterns with which operators match them:
 *
 *   api.example.com   *.example.com   *   192.0.2.7   10.0.0.0/8   fd00::/8   [::1]
 *
 * A pattern may end with :PORT or :*; an IPv6 address then needs brackets. A pattern without a port
 * matches ports 80 and 443. Letter case and a trailing dot in a name are ignored.
 *
 * Threads:  any.
 */
#ifndef CMD_TROUPED_EFFECTS_HOST_PATTERN_H
#define CMD_TROUPED_EFFECTS_HOST_PATTERN_H

#include <curl/curl.h>

#include "cmd/trouped/effects/ip.h"
#include "runtime/base/bytes.h"

#define TD_HOST_TEXT   256u
#define TD_TARGET_TEXT (TD_HOST_TEXT + 12u)
#define TD_PORT_WEB    0u
#define TD_PORT_ANY    65536u

struct td_target {
	char name[TD_HOST_TEXT]; /* empty if the target is an IP address */
	struct td_ip ip;
	uint32_t bits; /* a network's prefix length; TD_IP_BITS for a single address */
	uint32_t port; /* in a pattern, may also be TD_PORT_WEB (80 or 443) or TD_PORT_ANY */
};

/* Parses a target or a pattern. Returns NULL on success, or else a description of the problem that
 * quotes nothing of the text. */
const char *td_target_read(struct rt_bytes text, struct td_target *out);
bool td_target_is_one_host(const struct td_target *pattern);
/* Returns true if the pattern matches `target`, which must be a single host and port. */
bool td_target_covers(const struct td_target *pattern, const struct td_target *target);
bool td_target_equal(const struct td_target *one, const struct td_target *other);
void td_target_print(const struct td_target *target, char out[TD_TARGET_TEXT]);

/* Parses a request's URL with libcurl, so that the host that is checked is the host that is called.
 * Fills in the caller's `url`, *target and *tls. Returns false if the text is not an http or https
 * URL with one host, or if it has a user or password. */
bool td_url_read(const char *text, CURLU *url, struct td_target *target, bool *tls);

#endif
