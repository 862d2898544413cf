/* unknown_names.c - fails calls with unknown names, and finds what the caller may have meant. */
#include "actors/catalog/unknown_names.h"

#include <stdlib.h>

#include "actors/call/call.h"
#include "actors/call/operations.h"
#include "actors/catalog/declared_core.h"
#include "actors/catalog/releases.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/suggest.h"
#include "runtime/base/text.h"

#define NAME_SHOWN 80u /* most bytes of an unknown name that an error quotes */

/* Returns the suggestion for `name` among the NULL-terminated `names`. */
static struct rt_hint unknown_hint(struct rt_bytes name, const char *const *names)
{
	char word[NAME_SHOWN + 1];
	*rt_bytes_put(word, rt_text_truncate(name, NAME_SHOWN)) = '\0';
	return rt_suggest_hint(word, names, "");
}

static struct rt_hint unknown_type_hint(const struct ac_registry *registry, struct rt_bytes name)
{
	const uint32_t count = ac_registry_count(registry) + ac_registry_published_count(registry);
	const char **names = RT_MUST(calloc(count + 1, sizeof(*names)));
	for (uint32_t i = 0, used = 0; i < count; i++) {
		const struct ac_type *type = ac_registry_known_at(registry, i);
		const char *known = ac_type_aggregate(type)->name;
		if (!ac_type_is_internal(rt_bytes_str(known)) && !rt_bytes_is(name, known) &&
			!ac_release_all_dropped(registry, type)) {
			names[used++] = known;
		}
	}
	const struct rt_hint hint = unknown_hint(name, names);
	free((void *)names);
	return hint;
}

void ac_unknown_type_fail(const struct ac_registry *registry, struct ac_call *call, bool sure)
{
	if (!sure || ac_type_is_internal(call->in.type)) {
		ac_call_no_type(call, sure);
		return;
	}
	const struct rt_hint hint = unknown_type_hint(registry, call->in.type);
	ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND, AC_NO_TYPE " \"%.*s\" here%s",
		RT_BYTES_ARG(call->in.type), hint.text);
}

static struct rt_hint unknown_name_hint(
	const struct ac_type *type, struct rt_bytes name, bool is_command)
{
	if (is_command && ac_type_query(type, name) >= 0) {
		return (struct rt_hint){"; that is a query, so use troupe query, GET over HTTP, or "
					"kind: KIND_QUERY over nng"};
	}
	if (!is_command && ac_type_command(type, name) >= 0) {
		return (struct rt_hint){
			"; that is a command, so use troupe send, POST over HTTP, or "
			"kind: KIND_COMMAND over nng"};
	}
	const struct troupe_aggregate *aggregate = ac_type_aggregate(type);
	const char *names[AC_RELEASE_MESSAGES + 1] = {NULL};
	for (size_t i = 0; i < AC_RELEASE_MESSAGES; i++) {
		names[i] = is_command ? aggregate->commands[i].name : aggregate->queries[i].name;
		if (names[i] == NULL) {
			break;
		}
	}
	return unknown_hint(name, names);
}

void ac_unknown_name_fail(const struct ac_type *type, struct ac_call *call)
{
	const bool is_command = call->in.kind == TROUPE__KIND__KIND_COMMAND;
	const struct rt_bytes name = rt_text_truncate(call->in.name, NAME_SHOWN);
	const struct rt_hint hint = unknown_name_hint(type, call->in.name, is_command);
	ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND, "%s has no %s \"%.*s\"%s",
		ac_type_aggregate(type)->name, is_command ? "command" : "query", RT_BYTES_ARG(name),
		hint.text);
}
