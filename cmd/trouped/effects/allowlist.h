/*
 * allowlist.h - where requests may go: the list of --effects-allow.
 *
 * It is asked twice: for the host of a URL, and for each address that the host turns out to have.
 *
 * Threads: any, once it is filled. All zero allows nothing.
 */
#ifndef CMD_TROUPED_EFFECTS_ALLOWLIST_H
#define CMD_TROUPED_EFFECTS_ALLOWLIST_H

#include "cmd/trouped/effects/target.h"
#include "runtime/base/err.h"

struct td_allowlist {
	struct td_target *patterns;
	uint32_t count, cap;
};

/* Patterns (target.h) with commas. RT_E_INVAL names the one that is wrong. */
RT_NODISCARD rt_err td_allowlist_add(
	struct td_allowlist *allow, const char *list, struct rt_errinfo *info);
void td_allowlist_done(struct td_allowlist *allow);

bool td_allowlist_has(const struct td_allowlist *allow, const struct td_target *target);
/* May a target that it has be called at this address? At a public one, at one that is listed with
 * that port, and `localhost` at loopback if that very name is listed. */
bool td_allowlist_has_address(
	const struct td_allowlist *allow, const struct td_target *target, const struct td_ip *ip);

#endif
