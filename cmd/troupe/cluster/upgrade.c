/* upgrade.c - troupe cluster upgrade: enables the features that all members support. */
#include <inttypes.h>
#include <uv.h>

#include "cmd/text.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define POLL_MS   50u
#define REPORT_MS 1500u /* the time in which the coordinator learns a started node's version */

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

/* Returns the members that keep the cluster from upgrading, as a new array of node numbers. The
 * coordinator lists them in "heldBackBy", but considers only the features that its own version
 * knows. So if a member is newer than the coordinator, all members below the newest member's
 * feature level are returned instead. */
static json_t *upgrade_find_holders(const struct tr_topology *topology)
{
	const json_t *features = json_object_get(topology->root, "features");
	const json_t *nodes = json_object_get(topology->root, "nodes");
	json_t *older = RT_MUST(json_array()), *node;
	uint64_t newest = 0;
	size_t i;
	json_array_foreach(nodes, i, node)
	{
		if (!cmd_text_is(node, "state", "left") &&
			cmd_count_of(node, "featureLevel") > newest) {
			newest = cmd_count_of(node, "featureLevel");
		}
	}
	if (newest <= cmd_count_of(features, "supported")) {
		(void)json_array_extend(older, json_object_get(features, "heldBackBy"));
		return older;
	}
	json_array_foreach(nodes, i, node)
	{
		if (!cmd_text_is(node, "state", "left") &&
			cmd_count_of(node, "featureLevel") < newest) {
			(void)json_array_append(older, json_object_get(node, "node"));
		}
	}
	return older;
}

/* Returns true if the status should be fetched again, because the members that it lists as too old
 * may not have reported their new version yet. That is certain if the coordinator lists itself. */
static bool upgrade_may_be_early(
	const struct tr_options *options, const struct tr_topology *topology, uint64_t waited_ms)
{
	const json_t *holders =
		json_object_get(json_object_get(topology->root, "features"), "heldBackBy");
	bool may_be = json_array_size(holders) > 0 && waited_ms < REPORT_MS;
	for (size_t i = 0; i < json_array_size(holders); i++) {
		may_be = may_be || (uint64_t)json_integer_value(json_array_get(holders, i)) ==
					   topology->coordinator;
	}
	return may_be && waited_ms < options->timeout_ms;
}

/* Waits until the called node has adopted the new feature level, which the coordinator sends to all
 * members. Only then does the node's store refuse older versions. */
static void upgrade_await_level(const struct tr_options *options, uint64_t level)
{
	const uint64_t deadline_ms = rt_clock_now_ms() + options->timeout_ms;
	bool is_behind = true;
	while (is_behind && rt_clock_now_ms() < deadline_ms) {
		uv_sleep(POLL_MS);
		json_t *status = tr_client_try(options, &tr_status_call);
		const json_t *features = json_object_get(status, "features");
		is_behind = features != NULL && cmd_count_of(features, "level") < level;
		json_decref(status);
	}
}

static enum tr_exit upgrade_cluster(
	const struct tr_options *options, const struct tr_topology *topology)
{
	const json_t *features = json_object_get(topology->root, "features");
	if (features == NULL) {
		return TR_FAIL(TR_REFUSED,
			"node %" PRIu64
			", the coordinator, runs 0.7.0 or older: upgrade every node first",
			topology->coordinator);
	}
	json_t *holders = upgrade_find_holders(topology);
	const size_t count = json_array_size(holders);
	for (size_t i = 0; i < count; i++) {
		upgrade_explain_node(topology, json_integer_value(json_array_get(holders, i)));
	}
	json_decref(holders);
	if (count > 0) {
		return TR_REFUSED;
	}
	uint64_t level = cmd_count_of(features, "supported");
	if (cmd_count_of(features, "level") >= level) {
		return TR_FAIL(TR_DONE,
			"nothing to upgrade: all features of the coordinator's version are on");
	}
	char json[48];
	snprintf(json, sizeof(json), "{\"feature_level\":%" PRIu64 "}", level);
	enum tr_exit code =
		tr_send_command(options, "cluster", "cluster", "Upgrade", rt_bytes_str(json));
	if (code == TR_DONE) {
		upgrade_await_level(options, level);
		tr_terminal_error(
			"all features are on; nodes of older versions are rejected from now on");
	}
	return code;
}

enum tr_exit tr_cluster_upgrade(const struct tr_options *options)
{
	struct tr_topology topology;
	const uint64_t began_ms = rt_clock_now_ms();
	enum tr_exit code = tr_cluster_fetch(options, NULL, &topology);
	while (code == TR_DONE &&
		upgrade_may_be_early(options, &topology, rt_clock_now_ms() - began_ms)) {
		tr_topology_done(&topology);
		uv_sleep(POLL_MS);
		code = tr_cluster_fetch(options, NULL, &topology);
	}
	if (code == TR_DONE) {
		code = upgrade_cluster(options, &topology);
		tr_topology_done(&topology);
	}
	return code;
}
