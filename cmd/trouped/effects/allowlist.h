/*
 * allowlist.h - the hosts that effects may send requests to (--effects-allow).
 *
 * The list is checked twice: for the host of a URL, and for each address that the host resolves to.
 *
 * Threads:  any, once the list is filled. A zeroed list allows nothing.
 */
#ifndef CMD_TROUPED_EFFECTS_ALLOWLIST_H
#define CMD_TROUPED_EFFECTS_ALLOWLIST_H

#include "cmd/trouped/effects/host_pattern.h"
#include "runtime/base/err.h"

struct td_allowlist {
	struct td_target *patterns;
	uint32_t count, cap;
};

/* Adds comma-separated patterns (host_pattern.h) to the list. Returns RT_E_INVAL, and names the
 * pattern, if one is malformed. */
rt_err td_allowlist_add(struct td_allowlist *allow, const char *list, struct rt_errinfo *info);
void td_allowlist_done(struct td_allowlist *allow);

bool td_allowlist_has(const struct td_allowlist *allow, const struct td_target *target);
/* Returns true if an allowed target may be called at the address that it resolved to. That holds
 * for a public address, for an address that is itself listed with the target's port, and for a
 * loopback address if the target is `localhost` and exactly that name is listed. */
bool td_allowlist_has_address(
	const struct td_allowlist *allow, const struct td_target *target, const struct td_ip *ip);

#endif
