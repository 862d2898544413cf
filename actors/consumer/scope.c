/*
 * scope.c - detects that a projection or a subscription is run with different feed permissions.
 *
 * A consumer's position skips the events and notices that the worker's token may not read. So the
 * position is valid only for one *scope*: the entities of the followed types that the token may
 * read. The consumer's registry entry stores the permissions with which the position began. A
 * worker with another scope sets a flag in the entry, and gets no session until that flag is
 * durable.
 */
#include <inttypes.h>
#include <stdio.h>

#include "actors/consumer/consumers_core.h"
#include "runtime/base/hash.h"
#include "runtime/base/log.h"

#define EVERYTHING "feed *"

struct ac_permission *ac_scope_parse(struct rt_bytes text, uint32_t *count)
{
	size_t lines = 1;
	for (size_t i = 0; i < text.size; i++) {
		lines += text.data[i] == '\n';
	}
	struct ac_permission *parsed = RT_MUST(calloc(1, lines * sizeof(*parsed) + text.size + 1));
	char *copy = memcpy(parsed + lines, rt_bytes_chars(text), text.size);
	char *rest = NULL;
	*count = 0;
	for (char *line = strtok_r(copy, "\n", &rest); line != NULL;
		line = strtok_r(NULL, "\n", &rest)) {
		struct ac_permission permissions[AC_VERBS];
		if (ac_permission_expand(line, permissions) == 1 &&
			permissions[0].verb == AC_MAY_FEED) {
			parsed[(*count)++] = permissions[0];
		}
	}
	return parsed;
}

static bool scope_pattern_includes(const struct ac_pattern *outer, const struct ac_pattern *inner)
{
	return (outer->open || !inner->open) && ac_pattern_covers(outer, inner->text);
}

static bool scope_allows(const struct ac_permission *permissions, uint32_t count,
	const struct ac_pattern *type, const struct ac_pattern *id)
{
	for (uint32_t i = 0; i < count; i++) {
		if (scope_pattern_includes(&permissions[i].parts[0], type) &&
			scope_pattern_includes(&permissions[i].parts[1], id)) {
			return true;
		}
	}
	return false;
}

/* Returns true if `outer` allows all entities of the Join's types that `inner` allows. */
static bool scope_includes(
	struct rt_bytes outer, struct rt_bytes inner, const Troupe__Consumers__Join *join)
{
	uint32_t has_count, needs_count;
	struct ac_permission *has = ac_scope_parse(outer, &has_count);
	struct ac_permission *needs = ac_scope_parse(inner, &needs_count);
	bool includes = true;
	for (uint32_t i = 0; includes && i < needs_count; i++) {
		const struct ac_pattern *parts = needs[i].parts;
		includes = join->n_types > 0 || scope_allows(has, has_count, &parts[0], &parts[1]);
		for (size_t k = 0; includes && k < join->n_types; k++) {
			const struct ac_pattern type = {rt_bytes_str(join->types[k]), false};
			includes = !scope_pattern_includes(&parts[0], &type) ||
				   scope_allows(has, has_count, &type, &parts[1]);
		}
	}
	free(needs);
	free(has);
	return includes;
}

/* Returns true if the joining worker's scope (the entities that its token may read) must be
 * checked. The check is not needed for an outlet, which gets all events, or for a worker that
 * cannot write to its database, and so never moves the position. */
static bool scope_applies(const struct ac_consumer *consumer, const Troupe__Consumers__Join *join)
{
	return consumer->entry->projection && !ac_consumer_is_outlet(consumer) &&
	       join->problem[0] == '\0' && !join->outdated;
}

bool ac_scope_is_narrowed(const struct ac_consumer *consumer, const Troupe__Consumers__Join *join,
	struct rt_bytes permissions)
{
	return scope_applies(consumer, join) && permissions.size > 0 &&
	       !scope_includes(permissions, rt_bytes_str(consumer->entry->scope), join);
}

void ac_scope_note(struct ac_consumer *consumer, const Troupe__Consumers__Join *join,
	struct rt_bytes permissions)
{
	Troupe__Consumer__Registration *entry = consumer->entry;
	const struct rt_bytes known = rt_bytes_str(entry->scope);
	char hash[18];
	if (!scope_applies(consumer, join) || entry->scope_has_changed) {
		return;
	}
	permissions = permissions.size > 0 ? permissions : rt_bytes_str(EVERYTHING);
	snprintf(hash, sizeof(hash), "#%016" PRIx64, rt_hash(permissions.data, permissions.size));
	if (known.size == 0) {
		/* The consumer registry's quota check did not count the permissions' text. Store
		 * only its hash if the text would use up space that other tokens are entitled
		 * to. */
		permissions = ac_claims_fits(consumer) ? permissions : rt_bytes_str(hash);
		ac_consumers_set_field(&entry->scope, permissions);
		consumer->dirty = true;
	} else if (known.data[0] == '#' ? !rt_bytes_is(known, hash)
					: !scope_includes(permissions, known, join) ||
						  !scope_includes(known, permissions, join)) {
		rt_log(RT_LOG_WARN, "consumer", "%s %s: " AC_CONSUMER_SCOPE_CHANGED,
			ac_consumer_kind_name(consumer), entry->name);
		entry->scope_has_changed = entry->has_skipped = consumer->dirty = true;
	}
}

void ac_scope_reset(struct ac_consumer *consumer)
{
	const struct ac_consumer_session *session;
	ac_consumers_set_field(&consumer->entry->scope, rt_bytes_str(""));
	consumer->entry->scope_has_changed = false;
	consumer->dirty = true;
	TAILQ_FOREACH (session, &consumer->sessions, in_consumer) {
		ac_scope_note(consumer, session->join, session->selection.permissions);
	}
	ac_consumers_wake(consumer->host);
}
