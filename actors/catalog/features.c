/* features.c - the table of gated features, with the level and version that introduced each. */
#include "actors/catalog/features.h"

#include <stdatomic.h>

#include "actors/catalog/declared_core.h"
#include "proto/status_fields.h"

/* docs/upgrade.md has the same table for operators. */
static const struct {
	const char *name;
	uint32_t level;
	const char *version;
} features[AC_FEATURES] = {
	[AC_FEATURE_VERSION_CHECKS] = {"version-checks", 1, "0.8.0"},
	[AC_FEATURE_DROPPED_TYPES] = {"dropped-types-are-free", 1, "0.8.0"},
	[AC_FEATURE_METADATA] = {"metadata", 2, "0.10.0"},
	[AC_FEATURE_SWEEPS] = {"sweeps", 3, "0.12.0"},
	[AC_FEATURE_TOGETHER] = {"together", 4, "0.13.0"},
	[AC_FEATURE_SUBSCRIPTIONS] = {"subscriptions-and-outlets", 5, "0.14.0"},
	[AC_FEATURE_IMPORT] = {"import", 5, "0.14.0"},
	[AC_FEATURE_RUNS] = {"runs", 6, "0.15.0"},
	[AC_FEATURE_REMOVALS] = {"log-of-removals", 7, "0.16.0"},
	[AC_FEATURE_EXAMPLE_NAMES] = {"example-names", 8, "0.19.0"},
	[AC_FEATURE_INLETS] = {"inlets", 9, "0.22.0"},
};

uint32_t ac_features_level(const struct ac_registry *registry)
{
	return atomic_load_explicit(&registry->feature_level, memory_order_relaxed);
}

uint32_t ac_feature_level(enum ac_feature feature)
{
	return features[feature].level;
}

bool ac_feature_is_on(const struct ac_registry *registry, enum ac_feature feature)
{
	return ac_features_level(registry) >= features[feature].level;
}

void ac_features_raise(const struct ac_registry *registry, uint32_t level)
{
	_Atomic uint32_t *current = &((struct ac_registry *)(uintptr_t)registry)->feature_level;
	uint32_t seen = atomic_load(current);
	while (seen < level && !atomic_compare_exchange_weak(current, &seen, level)) {
	}
}

const char *ac_features_first_version(uint32_t level)
{
	for (size_t i = 0; i < AC_FEATURES; i++) {
		if (features[i].level == level) {
			return features[i].version;
		}
	}
	return NULL;
}

void ac_features_add_json(uint32_t level, struct pr_buffer *text)
{
	const char *separator = "";
	pr_json_uint(text, PR_FIELD(level), level);
	pr_json_uint(text, PR_FIELD(supported), AC_FEATURE_LEVEL);
	pr_json_raw(text, PR_FIELD(off), "[");
	for (size_t i = 0; i < AC_FEATURES; i++) {
		if (features[i].level > level) {
			pr_buffer_printf(text, "%s\"%s\"", separator, features[i].name);
			separator = ",";
		}
	}
	pr_buffer_str(text, "]");
}
