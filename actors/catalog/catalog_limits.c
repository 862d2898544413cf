/*
 * catalog_limits.c - the catalog's size limits, and the quotas of types and tokens.
 *
 * Only releases that are not dropped count. The limits are checked before an entry is written,
 * never when a node copies an entry into its local catalog. So a node with less memory than the
 * writing node still has the whole catalog.
 */
#include <inttypes.h>
#include <stdio.h>

#include "actors/call/fair_share.h"
#include "actors/catalog/catalog_core.h"
#include "actors/catalog/features.h"
#include "actors/catalog/releases.h"
#include "proto/status_fields.h"
#include "runtime/base/assert.h"

#define TYPE_PARTS  8u    /* one type may use the budget divided by this */
#define ENTRY_BYTES 1024u /* overhead of an entry and its release, without the declaration */
#define DROP_ADVICE "drop unused releases with `troupe release drop`"

struct token_sum {
	const char *name; /* borrowed from an entry */
	uint64_t bytes, types;
};

struct ac_catalog_sums {
	uint64_t bytes, types;
	uint64_t type_bytes[AC_PUBLISHED_MAX];
	size_t token_count;
	struct token_sum tokens[]; /* at most one for each catalog entry */
};

/* Returns the memory cost of a catalog entry. Its serialized declaration counts twice: once for the
 * copy in memory, and once for its row in the store. */
static uint64_t limits_entry_bytes(const struct ac_type *type, bool repeat)
{
	uint64_t packed = troupe__work__type__get_packed_size(type->declaration);
	return ENTRY_BYTES + 2 * packed + (repeat ? 0 : ac_declared_bytes(type));
}

static uint32_t limits_index(const struct ac_registry *registry, const struct ac_type *type)
{
	return ac_registry_published_index(registry, rt_bytes_str(type->aggregate->name));
}

static size_t limits_find_token(const struct ac_catalog_sums *sums, struct rt_bytes name)
{
	size_t at = 0;
	while (at < sums->token_count && !rt_bytes_is(name, sums->tokens[at].name)) {
		at++;
	}
	return at;
}

/* Returns how much of the catalog is used, in all, by each type and by each token. The totals are
 * cached, and the caller holds the lock. A type name counts against the token that declared its
 * oldest release. */
static const struct ac_catalog_sums *limits_sum(struct ac_catalog *catalog)
{
	if (catalog->sums != NULL) {
		return catalog->sums;
	}
	struct ac_catalog_sums *sums =
		RT_MUST(calloc(1, sizeof(*sums) + catalog->count * sizeof(sums->tokens[0])));
	for (size_t i = 0; i < catalog->count; i++) {
		const struct ac_catalog_entry *entry = &catalog->entries[i];
		if (entry->type == NULL || entry->dropped || entry->name_index == UINT32_MAX) {
			continue;
		}
		bool first = sums->type_bytes[entry->name_index] == 0;
		sums->type_bytes[entry->name_index] += entry->bytes;
		sums->bytes += entry->bytes;
		sums->types += first;
		if (entry->by != NULL) {
			size_t at = limits_find_token(sums, rt_bytes_str(entry->by));
			sums->token_count += at == sums->token_count;
			sums->tokens[at].name = entry->by;
			sums->tokens[at].bytes += entry->bytes;
			sums->tokens[at].types += first;
		}
	}
	return catalog->sums = sums;
}

void ac_catalog_measure_entry(
	const struct ac_registry *registry, struct ac_catalog_entry *entry, bool repeat)
{
	entry->bytes = limits_entry_bytes(entry->type, repeat);
	entry->name_index = limits_index(registry, entry->type);
}

static bool limits_is_entered(const struct ac_type *type)
{
	const struct ac_release *release = ac_release_of(type);
	return release != NULL && !release->dropped;
}

/* How much of the catalog's capacity the new type declarations in one Hello, the call that opens a
 * worker's session, would use. */
struct demand {
	/* `types` counts the types that have no release in the catalog at present, and `names`
	 * those whose name was never published before. */
	uint64_t bytes, types, names;
};

static rt_err limits_admit_type(const struct ac_registry *registry,
	const struct ac_catalog_sums *sums, const struct ac_type *type, struct demand *demand,
	struct rt_errinfo *info)
{
	const char *name = type->aggregate->name;
	uint32_t index = limits_index(registry, type);
	uint64_t held = index != UINT32_MAX ? sums->type_bytes[index] : 0;
	uint64_t share = registry->budget_bytes / TYPE_PARTS;
	if (held >= share) {
		return rt_errinfo_set(info, RT_E_FULL,
			"type %s: its releases take %" PRIu64
			" bytes of the catalog, and a type's share "
			"is %" PRIu64 "; " DROP_ADVICE " (`troupe release list` shows them)",
			name, held, share);
	}
	demand->bytes += limits_entry_bytes(type, false);
	demand->types += held == 0;
	demand->names += index == UINT32_MAX;
	return RT_OK;
}

static rt_err limits_admit_token(const struct ac_catalog_sums *sums, uint64_t budget,
	struct rt_bytes by, const struct demand *demand, struct rt_errinfo *info)
{
	size_t at = limits_find_token(sums, by);
	const struct token_sum token =
		at < sums->token_count ? sums->tokens[at] : (struct token_sum){0};
	uint64_t bytes = ac_fair_share(token.bytes, sums->bytes, budget);
	uint64_t types = ac_fair_share(token.types, sums->types, AC_DECLARED_MAX);
	if (token.bytes + demand->bytes > bytes) {
		return rt_errinfo_set(info, RT_E_FULL,
			"the releases of token %.*s would take %" PRIu64
			" bytes of the catalog, and "
			"its share is %" PRIu64 "; " DROP_ADVICE,
			RT_BYTES_ARG(by), token.bytes + demand->bytes, bytes);
	}
	if (demand->types > 0 && token.types + demand->types > types) {
		return rt_errinfo_set(info, RT_E_FULL,
			"token %.*s would have declared %" PRIu64
			" types, and its share is %" PRIu64
			"; drop unused types with `troupe release drop TYPE`",
			RT_BYTES_ARG(by), token.types + demand->types, types);
	}
	return RT_OK;
}

static rt_err limits_admit_total(const struct ac_registry *registry,
	const struct ac_catalog_sums *sums, const struct demand *demand, struct rt_errinfo *info)
{
	uint64_t budget = registry->budget_bytes;
	uint64_t names = ac_registry_published_count(registry) + demand->names;
	if (sums->bytes + demand->bytes > budget) {
		return rt_errinfo_set(info, RT_E_FULL,
			"the catalog would take %" PRIu64
			" bytes, and this node's memory allows %" PRIu64 "; " DROP_ADVICE,
			sums->bytes + demand->bytes, budget);
	}
	if (sums->types + demand->types > AC_DECLARED_MAX) {
		return rt_errinfo_set(info, RT_E_FULL,
			"workers have declared %" PRIu64 " types, and the limit is %u; drop unused "
			"types with `troupe release drop TYPE`",
			sums->types, AC_DECLARED_MAX);
	}
	if (names > AC_DECLARED_MAX && !ac_feature_is_on(registry, AC_FEATURE_DROPPED_TYPES)) {
		return rt_errinfo_set(info, RT_E_FULL,
			"workers have declared %u types, counting dropped ones, which is the limit "
			"until `troupe cluster upgrade` has run",
			ac_registry_published_count(registry));
	}
	if (names > AC_PUBLISHED_MAX) {
		return rt_errinfo_set(info, RT_E_FULL,
			"workers have used %u type names, counting dropped ones, and the limit is "
			"%u; reuse the name of a dropped type",
			ac_registry_published_count(registry), AC_PUBLISHED_MAX);
	}
	return RT_OK;
}

rt_err ac_catalog_admit(const struct ac_registry *registry, const struct ac_type *const *types,
	size_t count, struct rt_bytes by, struct rt_errinfo *info)
{
	struct ac_catalog *catalog = ac_catalog_lock(registry);
	const struct ac_catalog_sums *sums = limits_sum(catalog);
	struct demand demand = {0};
	const char *first = NULL;
	rt_err err = RT_OK;
	for (size_t i = 0; err == RT_OK && i < count; i++) {
		if (!limits_is_entered(types[i])) {
			first = first != NULL ? first : types[i]->aggregate->name;
			err = limits_admit_type(registry, sums, types[i], &demand, info);
		}
	}
	if (err == RT_OK && first != NULL) {
		err = limits_admit_total(registry, sums, &demand, info);
		if (err == RT_OK && by.size > 0) {
			err = limits_admit_token(sums, registry->budget_bytes, by, &demand, info);
		}
		err = err == RT_OK ? err : rt_errinfo_wrap(info, err, "type %s", first);
	}
	pthread_mutex_unlock(&catalog->mutex);
	return err;
}

/* Returns true if the catalog, the type and the token that declared the type are all below their
 * size limits. The new entry's own size is not counted, so it may overshoot them. */
static bool limits_may_add(
	const struct ac_registry *registry, const struct ac_type *type, uint64_t type_bytes_max)
{
	struct ac_catalog *catalog = ac_catalog_lock(registry);
	const struct ac_catalog_sums *sums = limits_sum(catalog);
	uint32_t index = limits_index(registry, type);
	bool may = index != UINT32_MAX && sums->bytes < registry->budget_bytes &&
		   sums->type_bytes[index] < type_bytes_max;
	const char *by = ac_catalog_first_token(catalog, type);
	size_t at = by != NULL ? limits_find_token(sums, rt_bytes_str(by)) : sums->token_count;
	if (may && at < sums->token_count) {
		uint64_t held = sums->tokens[at].bytes;
		may = held < ac_fair_share(held, sums->bytes, registry->budget_bytes);
	}
	pthread_mutex_unlock(&catalog->mutex);
	return may;
}

/* Entering an existing release again, as a rollback does, may use twice the type's share of the
 * catalog's budget. A rollback therefore works even when that share is used up. */
bool ac_catalog_may_repeat(const struct ac_registry *registry, const struct ac_type *type)
{
	return limits_may_add(registry, type, 2 * registry->budget_bytes / TYPE_PARTS);
}

bool ac_catalog_may_retire(const struct ac_registry *registry, const struct ac_type *type)
{
	return limits_may_add(registry, type, registry->budget_bytes / TYPE_PARTS / 2);
}

/* ---- the status ---- */

struct fullest {
	uint64_t percent;
	const char *kind, *name;
};

static void fullest_note(
	struct fullest *fullest, uint64_t held, uint64_t most, const char *kind, const char *name)
{
	uint64_t percent = held < most ? held * 100 / most : 100;
	if (held > 0 && percent > fullest->percent) {
		*fullest = (struct fullest){percent, kind, name};
	}
}

void ac_catalog_status(const struct ac_registry *registry, struct pr_buffer *out)
{
	struct ac_catalog *catalog = ac_catalog_lock(registry);
	const struct ac_catalog_sums *sums = limits_sum(catalog);
	uint64_t budget = registry->budget_bytes;
	uint32_t names = ac_registry_published_count(registry);
	struct fullest fullest = {0, "all", " types"};
	fullest_note(&fullest, sums->bytes, budget, "all", " types");
	fullest_note(&fullest, sums->types, AC_DECLARED_MAX, "all", " types");
	fullest_note(&fullest, names,
		ac_feature_is_on(registry, AC_FEATURE_DROPPED_TYPES) ? AC_PUBLISHED_MAX
								     : AC_DECLARED_MAX,
		"all", " types");
	for (uint32_t i = 0; i < names; i++) {
		fullest_note(&fullest, sums->type_bytes[i], budget / TYPE_PARTS, "type ",
			ac_registry_published_at(registry, i)->aggregate->name);
	}
	for (const struct token_sum *token = sums->tokens; token < sums->tokens + sums->token_count;
		token++) {
		fullest_note(&fullest, token->bytes,
			ac_fair_share(token->bytes, sums->bytes, budget), "token ", token->name);
		fullest_note(&fullest, token->types,
			ac_fair_share(token->types, sums->types, AC_DECLARED_MAX), "token ",
			token->name);
	}
	char text[128];
	snprintf(text, sizeof(text), "%s%.100s", fullest.kind, fullest.name);
	pr_buffer_str(out, "{");
	pr_json_uint(out, PR_FIELD(bytes), sums->bytes);
	pr_json_uint(out, PR_FIELD(bytesMax), budget);
	pr_json_uint(out, PR_FIELD(types), sums->types);
	pr_json_uint(out, PR_FIELD(typesMax), AC_DECLARED_MAX);
	pr_json_uint(out, PR_FIELD(usedPercent), fullest.percent);
	pthread_mutex_unlock(&catalog->mutex);
	pr_json_text(out, PR_FIELD(fullest), text);
	pr_json_uint(out, PR_FIELD(memoryBytes), ac_registry_declared_bytes(registry));
	pr_buffer_str(out, "}");
}
