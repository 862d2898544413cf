/* upgrade.c - troupe cluster upgrade: enables the features that all members support. */
#include <inttypes.h>

#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/commands.h"

static json_int_t upgrade_number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

static void upgrade_explain_node(const struct tr_topology *topology, json_int_t node)
{
	const json_t *nodes = json_object_get(topology->root, "nodes");
	for (size_t i = 0; i < json_array_size(nodes); i++) {
		const json_t *member = json_array_get(nodes, i);
		const char *version = json_string_value(json_object_get(member, "version"));
		if (upgrade_number(member, "node") != node) {
			continue;
		}
		if (json_is_true(json_object_get(member, "reachable"))) {
			fprintf(stderr, "troupe: node %lld runs %s: upgrade it first\n", node,
				version != NULL ? version : "0.7.0 or older");
		} else {
			fprintf(stderr,
				"troupe: node %lld cannot be reached, so its version is not known: "
				"start it, or give it up with `troupe cluster remove %lld`\n",
				node, node);
		}
	}
}

static enum tr_exit upgrade_cluster(
	const struct tr_options *options, const struct tr_topology *topology)
{
	const json_t *features = json_object_get(topology->root, "features");
	const json_t *holding = json_object_get(features, "heldBackBy");
	if (features == NULL) {
		fprintf(stderr,
			"troupe: node %" PRIu64 ", the coordinator, runs 0.7.0 or older: "
			"upgrade every node first\n",
			topology->coordinator);
		return TR_REFUSED;
	}
	json_int_t level = upgrade_number(features, "supported");
	if (upgrade_number(features, "level") >= level) {
		fprintf(stderr, "troupe: all features of the coordinator's version are on\n");
		return TR_DONE;
	}
	for (size_t i = 0; i < json_array_size(holding); i++) {
		upgrade_explain_node(topology, json_integer_value(json_array_get(holding, i)));
	}
	if (json_array_size(holding) > 0) {
		return TR_REFUSED;
	}
	char json[48];
	snprintf(json, sizeof(json), "{\"feature_level\":%lld}", level);
	enum tr_exit code =
		tr_send_command(options, "cluster", "cluster", "Upgrade", rt_bytes_str(json));
	if (code == TR_DONE) {
		fprintf(stderr,
			"troupe: all features are on; older versions are refused from now on\n");
	}
	return code;
}

enum tr_exit tr_cluster_upgrade(const struct tr_options *options)
{
	struct tr_topology topology;
	enum tr_exit code = tr_cluster_fetch_once(options, &topology);
	if (code == TR_DONE) {
		code = upgrade_cluster(options, &topology);
		tr_topology_done(&topology);
	}
	return code;
}
