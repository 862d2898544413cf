/* upgrade.c - troupe cluster upgrade: enables the features that all members support. */
#include <inttypes.h>

#include "cmd/text.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"

static void upgrade_explain_node(const struct tr_topology *topology, json_int_t node)
{
	const struct tr_member *member = tr_topology_member(topology, (uint64_t)node);
	if (member != NULL && member->reachable) {
		tr_terminal_error("node %lld runs %s: upgrade it first", node,
			member->version[0] != '\0' ? member->version : "0.7.0 or older");
	} else if (member != NULL) {
		tr_terminal_error("node %lld cannot be reached, so its version is not known: start "
				  "it, or remove it with `troupe cluster remove %lld`",
			node, node);
	}
}

static enum tr_exit upgrade_cluster(
	const struct tr_options *options, const struct tr_topology *topology)
{
	const json_t *features = json_object_get(topology->root, "features");
	const json_t *holding = json_object_get(features, "heldBackBy");
	if (features == NULL) {
		return TR_FAIL(TR_REFUSED,
			"node %" PRIu64
			", the coordinator, runs 0.7.0 or older: upgrade every node first",
			topology->coordinator);
	}
	uint64_t level = cmd_count_of(features, "supported");
	if (cmd_count_of(features, "level") >= level) {
		return TR_FAIL(TR_DONE,
			"nothing to upgrade: all features of the coordinator's version are on");
	}
	for (size_t i = 0; i < json_array_size(holding); i++) {
		upgrade_explain_node(topology, json_integer_value(json_array_get(holding, i)));
	}
	if (json_array_size(holding) > 0) {
		return TR_REFUSED;
	}
	char json[48];
	snprintf(json, sizeof(json), "{\"feature_level\":%" PRIu64 "}", level);
	enum tr_exit code =
		tr_send_command(options, "cluster", "cluster", "Upgrade", rt_bytes_str(json));
	if (code == TR_DONE) {
		tr_terminal_error(
			"all features are on; nodes of older versions are rejected from now on");
	}
	return code;
}

enum tr_exit tr_cluster_upgrade(const struct tr_options *options)
{
	struct tr_topology topology;
	enum tr_exit code = tr_cluster_fetch(options, NULL, &topology);
	if (code == TR_DONE) {
		code = upgrade_cluster(options, &topology);
		tr_topology_done(&topology);
	}
	return code;
}
