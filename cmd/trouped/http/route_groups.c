/* route_groups.c - parses and prints the names of the route groups in --routes. */
#include "cmd/trouped/http/route_groups.h"

#include <string.h>
#include <strings.h>

#include "cmd/applications.h"
#include "runtime/base/suggest.h"

/* The group names, in the order of their bits in enum td_group. */
static const char *const names[] = {"application", "v1", "operations", "pages", "examples", NULL};

static uint32_t groups_find(const char *word)
{
	word += strspn(word, " \t");
	word += word[0] == '/' ? 1 : 0;
	for (uint32_t i = 0; names[i] != NULL; i++) {
		size_t size = strlen(names[i]);
		if (strncasecmp(word, names[i], size) == 0 &&
			word[size + strspn(word + size, " \t")] == '\0') {
			return 1u << i;
		}
	}
	return 0;
}

rt_err td_groups_read(const char *const *words, uint32_t *out, struct rt_errinfo *info)
{
	*out = words == NULL ? TD_GROUPS_ALL : 0;
	for (; words != NULL && *words != NULL; words++) {
		uint32_t group = groups_find(*words);
		if (group == 0) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"routes: there is no group \"%.60s\"; there are application, v1, "
				"operations, pages and examples%s",
				*words, rt_suggest_hint(*words, names, "").text);
		}
		*out |= group;
	}
	return RT_OK;
}

void td_groups_print(uint32_t groups, struct pr_buffer *out)
{
	pr_buffer_str(out, "[");
	for (uint32_t i = 0; names[i] != NULL; i++) {
		if ((groups >> i & 1) != 0) {
			pr_json_item(out, rt_bytes_str(names[i]));
		}
	}
	pr_buffer_str(out, "]");
}

enum ac_example_state td_route_example_state(
	const struct ac_registry *registry, const struct td_route *route)
{
	return ac_example_state_of_application(
		registry, route->upload != NULL ? TD_LOADS_APPLICATION : route->application);
}
