/*
 * features.h - the feature gate: what older nodes would misread stays off until no member is older.
 *
 * Each feature belongs to a level, and each level to the version that introduced it. A cluster has
 * one level, which only rises: to the level of its founder, and then by `troupe cluster upgrade`.
 * A node that supports less than the cluster's level is refused (sharding/cluster/version.h).
 *
 * Only code that writes or sends a new form asks the gate. Code that reads must understand both
 * forms at all times, because nodes learn of an upgrade one after the other.
 *
 * To add a feature: a value of enum ac_feature and a row in features.c. The first one of a release
 * also raises AC_FEATURE_LEVEL.
 *
 * Threads: any. A question is one atomic load.
 */
#ifndef ACTORS_CONTRACT_FEATURES_H
#define ACTORS_CONTRACT_FEATURES_H

#include "actors/contract/registry.h"

/* The highest level that this build supports. Versions up to 0.7.0 have level 0. */
#define AC_FEATURE_LEVEL 1u

enum ac_feature {
	/* Every member reports its version, and refuses nodes and stores of the wrong level. */
	AC_FEATURE_VERSION_CHECKS,
	/* Dropped types do not count toward AC_DECLARED_MAX. Older nodes would not list a type that
	 * is declared after 1,024 names. */
	AC_FEATURE_DROPPED_TYPES,
	AC_FEATURES
};

bool ac_feature_is_on(const struct ac_registry *registry, enum ac_feature feature);

/* Returns the cluster's level as far as this process knows it; 0 in a new registry. */
uint32_t ac_features_level(const struct ac_registry *registry);
/* Does nothing if the level is that high already. */
void ac_features_raise(const struct ac_registry *registry, uint32_t level);

/* Returns the first version that supports a level from 1 to AC_FEATURE_LEVEL, else NULL. */
const char *ac_features_first_version(uint32_t level);
/* Appends the JSON members "level", "supported" and "off" for a cluster at this level. */
void ac_features_add_json(uint32_t level, struct pr_buffer *text);

#endif
