/* features.c - the node's side of the feature gate (cluster/version.h). The node learns the
 * cluster's feature level from the ClusterTable that the coordinator sends, records it in its
 * store, and refuses to run if its build supports only a lower level. */
#include "actors/catalog/features.h"

#include "actors/entity/event_versions.h"
#include "runtime/base/log.h"
#include "runtime/base/version.h"
#include "sharding/cluster/version.h"
#include "sharding/node/node_core.h"

rt_err sh_node_open_features(struct sh_node *node, struct rt_errinfo *info)
{
	uint32_t level;
	RT_TRY(sh_self_feature_level(node->store, &level, info));
	if (level != SH_NO_TABLE) {
		ac_features_raise(node->registry, level);
	} else if (node->self.founder) {
		/* The node will found a cluster, and serves commands before it gets a cluster table
		 * with a feature level. So it starts at the highest feature level of this build. */
		ac_features_raise(node->registry, AC_FEATURE_LEVEL);
	}
	return RT_OK;
}

/* Lists SH_UPGRADED_EVENT, which raised the feature level, among the store's event types, so that a
 * version without the feature gate refuses this store. A node without a replica of the meta group
 * would otherwise not list it, because it never stores the event. */
static void features_mark_store(struct sh_node *node)
{
	uint8_t key[AC_VERSIONS_KEY_BYTES];
	sh_region_put_meta(node->regions[0],
		ac_versions_key(
			key, rt_bytes_str(SH_CLUSTER_TYPE), rt_bytes_str(SH_UPGRADED_EVENT), 1),
		rt_bytes_of("", 1));
}

void sh_node_take_features(struct sh_node *node, const Troupe__Cluster__ClusterState *state)
{
	if (state->feature_level > AC_FEATURE_LEVEL) {
		char why[SH_MISMATCH_BYTES];
		sh_version_explain(state->needed_version, rt_version(), why);
		sh_node_refused(node, why);
		return;
	}
	if (state->feature_level > ac_features_level(node->registry)) {
		rt_log(RT_LOG_INFO, "node", "the cluster has turned on the features of version %s",
			state->needed_version);
		ac_features_raise(node->registry, state->feature_level);
	}
	if (state->feature_level > 0) {
		features_mark_store(node);
	}
}
