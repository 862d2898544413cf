/*
 * features.h - the feature gate: a feature that older nodes would misread stays off until all
 * members support it.
 *
 * Each feature belongs to a level, and each level to the version that introduced it. A cluster has
 * one level, which never falls. It starts at the level of the founding node, and `troupe cluster
 * upgrade` raises it. A node that does not support the cluster's level is refused
 * (sharding/cluster/version.h).
 *
 * Only code that writes or sends a new format checks the gate. Code that reads must understand both
 * formats at all times, because nodes learn of an upgrade one after the other.
 *
 * To add a feature, add a value to enum ac_feature and a row to features.c. The first new feature
 * of a release also raises AC_FEATURE_LEVEL.
 *
 * Threads: any thread. A check costs one atomic load.
 */
#ifndef ACTORS_CATALOG_FEATURES_H
#define ACTORS_CATALOG_FEATURES_H

#include "actors/catalog/registry.h"

/* The highest feature level that this build supports. Versions up to 0.7.0 have level 0. */
#define AC_FEATURE_LEVEL 9u

enum ac_feature {
	/* Every member reports its version, and refuses nodes and stores with an incompatible
	 * feature level. */
	AC_FEATURE_VERSION_CHECKS,
	/* Dropped types do not count toward AC_DECLARED_MAX. This is gated because older nodes
	 * would not list a type that is declared after 1,024 names. */
	AC_FEATURE_DROPPED_TYPES,
	/* Commands may carry metadata. This is gated because an older leader would drop it
	 * silently. */
	AC_FEATURE_METADATA,
	/* Entities may be deleted, and logs swept. This is gated because an older node would serve
	 * a deleted entity, and keep data that the other nodes remove. */
	AC_FEATURE_SWEEPS,
	/* Commands may be sent as a transaction. This is gated because an older leader would ignore
	 * a lock, and an older node would not check the permissions of the parts. */
	AC_FEATURE_TOGETHER,
	/* The cluster keeps the positions of subscriptions and outlets. This is gated because an
	 * older leader would feed a subscription from the beginning, and sweep events that an
	 * outlet still needs. */
	AC_FEATURE_SUBSCRIPTIONS,
	/* Histories may be imported. This is gated because an older node would not require `admin`
	 * for it, and would misread when an imported record was written. */
	AC_FEATURE_IMPORT,
	/* Shard leaders drive the process managers of workers. This is gated because an older
	 * leader would not drive them, and would mistake their rows for effects. */
	AC_FEATURE_RUNS,
	/* Removals are logged permanently, and the meta group's log is swept. This is gated because
	 * an older node would patch metadata differently, and cannot read the new events. */
	AC_FEATURE_REMOVALS,
	/* A worker may take the type name of an example. This is gated because an older node would
	 * go on serving the example under that name. */
	AC_FEATURE_EXAMPLE_NAMES,
	/* Inlets run, imports are tried out and replaced, and outlets may change what they publish.
	 * This is gated because an older node would forget lasting command ids, and publish personal
	 * fields that an outlet is to leave out. */
	AC_FEATURE_INLETS,
	AC_FEATURES
};

#define AC_INLETS_ARE_OFF "until all nodes run 0.22.0 or later; then run `troupe cluster upgrade`"

uint32_t ac_feature_level(enum ac_feature feature);
bool ac_feature_is_on(const struct ac_registry *registry, enum ac_feature feature);

/* Returns the cluster's feature level as far as this process knows it. A new registry has level
 * 0. */
uint32_t ac_features_level(const struct ac_registry *registry);
/* Raises the feature level that this process knows. Does nothing if the level is already that
 * high. */
void ac_features_raise(const struct ac_registry *registry, uint32_t level);

/* Returns the first Troupe version that supports `level`, or NULL if `level` is not between 1 and
 * AC_FEATURE_LEVEL. */
const char *ac_features_first_version(uint32_t level);
/* Appends the JSON members "level", "supported" (this build's level) and "off" (the disabled
 * features) for a cluster at this level. */
void ac_features_add_json(uint32_t level, struct pr_buffer *text);

#endif
