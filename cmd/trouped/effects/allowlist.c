/* allowlist.c - parses --effects-allow, and matches hosts and resolved addresses against it. */
#include "cmd/trouped/effects/allowlist.h"

#include <stdlib.h>
#include <string.h>

#include "runtime/base/array.h"
#include "runtime/base/text.h"

rt_err td_allowlist_add(struct td_allowlist *allow, const char *list, struct rt_errinfo *info)
{
	for (struct rt_bytes text; rt_text_next_item(&list, &text);) {
		text = rt_text_trim(text);
		RT_ARRAY_GROW(allow->patterns, allow->cap, allow->count + 1);
		const char *wrong = td_target_read(text, &allow->patterns[allow->count]);
		if (wrong != NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"effects-allow: expected HOST[:PORT], found \"%.*s\": %s",
				(int)(text.size < 80 ? text.size : 80), (const char *)text.data,
				wrong);
		}
		allow->count++;
	}
	return RT_OK;
}

void td_allowlist_done(struct td_allowlist *allow)
{
	free(allow->patterns);
	*allow = (struct td_allowlist){0};
}

bool td_allowlist_has(const struct td_allowlist *allow, const struct td_target *target)
{
	for (uint32_t i = 0; i < allow->count; i++) {
		if (td_target_covers(&allow->patterns[i], target)) {
			return true;
		}
	}
	return false;
}

bool td_allowlist_has_address(
	const struct td_allowlist *allow, const struct td_target *target, const struct td_ip *ip)
{
	const struct td_target address = {.ip = *ip, .bits = TD_IP_BITS, .port = target->port};
	for (uint32_t i = 0; td_ip_is_loopback(ip) && i < allow->count; i++) {
		if (strcmp(allow->patterns[i].name, "localhost") == 0 &&
			td_target_covers(&allow->patterns[i], target)) {
			return true;
		}
	}
	return td_ip_is_public(ip) || td_allowlist_has(allow, &address);
}
