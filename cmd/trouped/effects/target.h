/*
 * target.h - a host and a port, as a URL has them; and patterns of those, as operators write them.
 *
 *   api.example.com   *.example.com   *   192.0.2.7   10.0.0.0/8   fd00::/8   [::1]
 *
 * Each may have :PORT or :* behind it; an IPv6 address then stands between brackets. Without a
 * port, 80 and 443 are meant. Letter case and a dot at the end of a name do not count.
 *
 * Threads: any.
 */
#ifndef CMD_TROUPED_EFFECTS_TARGET_H
#define CMD_TROUPED_EFFECTS_TARGET_H

#include "cmd/trouped/effects/ip.h"
#include "runtime/base/bytes.h"

#define TD_HOST_TEXT   256u
#define TD_TARGET_TEXT (TD_HOST_TEXT + 12u)
#define TD_PORT_WEB    0u
#define TD_PORT_ANY    65536u

struct td_target {
	char name[TD_HOST_TEXT]; /* empty: it is an address */
	struct td_ip ip;
	uint32_t bits; /* of a network; TD_IP_BITS: one address */
	uint32_t port; /* in a pattern also TD_PORT_WEB or TD_PORT_ANY */
};

/* NULL: it is read. Else what is wrong, without any of the text. */
const char *td_target_read(struct rt_bytes text, struct td_target *out);
bool td_target_is_one_host(const struct td_target *pattern);
/* target: one host and one port. */
bool td_target_covers(const struct td_target *pattern, const struct td_target *target);
bool td_target_equal(const struct td_target *one, const struct td_target *other);
void td_target_print(const struct td_target *target, char out[TD_TARGET_TEXT]);

#endif
