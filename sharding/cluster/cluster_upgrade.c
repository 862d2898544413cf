/* cluster_upgrade.c - enforces the feature gate (version.h) in the aggregate "cluster". */
#include <inttypes.h>

#include "actors/catalog/features.h"
#include "sharding/cluster/cluster_state.h"
#include "sharding/cluster/version.h"

bool sh_cluster_admit_build(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Build *build, struct troupe_out *out)
{
	if (!sh_build_valid(build)) {
		return troupe_refuse(out,
			"version and commit must be at most %u letters, digits and . + -",
			SH_BUILD_TEXT_MAX);
	}
	if (state != NULL && sh_build_level(build) < state->feature_level) {
		char why[SH_MISMATCH_BYTES];
		sh_version_explain(state->needed_version, sh_build_version(build), why);
		return troupe_refuse(out, "%s", why);
	}
	return true;
}

void sh_cluster_emit_upgraded(uint32_t level, struct troupe_out *out)
{
	Troupe__Cluster__ClusterUpgraded event = TROUPE__CLUSTER__CLUSTER_UPGRADED__INIT;
	event.feature_level = level;
	event.needed_version = (char *)(uintptr_t)ac_features_first_version(level);
	troupe_emit(out, &event.base);
}

/* Dead members must support the new level too, because they may return with their replicas. */
bool sh_cluster_decide_upgrade(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Upgrade *command, struct troupe_out *out)
{
	const char *needed = ac_features_first_version(command->feature_level);
	if (needed == NULL) {
		return troupe_refuse(out, "feature_level must be 1 to %u, found %u",
			AC_FEATURE_LEVEL, command->feature_level);
	}
	if (command->feature_level <= state->feature_level) {
		return true;
	}
	for (size_t i = 0; i < state->n_members; i++) {
		const Troupe__Cluster__Member *member = state->members[i];
		if (member->state != SH_NODE_LEFT &&
			sh_build_level(member->build) < command->feature_level) {
			return troupe_refuse(out,
				"node %" PRIu64 " ran %s when it last reported: start it with %s "
				"or later, or remove it",
				member->node, sh_build_version(member->build), needed);
		}
	}
	sh_cluster_emit_upgraded(command->feature_level, out);
	return true;
}
