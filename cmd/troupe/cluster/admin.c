/* admin.c - troupe cluster status, drain, move, remove and configure. */
#include <inttypes.h>
#include <uv.h>

#include "cmd/text.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/cluster/table.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "cmd/troupe/watch.h"

#define LOOK_EVERY_MS 500

/* Looks up the number of the node that `word` names. Prints the reason if that fails. */
static enum tr_exit admin_find_node(
	const struct tr_topology *topology, const char *word, uint64_t *out)
{
	struct rt_errinfo info = {0};
	const struct tr_member *member = tr_topology_find(topology, word, &info);
	*out = member != NULL ? member->node : 0;
	return member != NULL ? TR_DONE : TR_FAIL(TR_USAGE, "%s", info.text);
}

/* Fetches the cluster's status, and calls admin_find_node for the command's first argument. */
static enum tr_exit admin_fetch_node(const struct tr_options *options, uint64_t *out)
{
	struct tr_topology topology;
	enum tr_exit code = tr_cluster_fetch(options, NULL, &topology);
	if (code == TR_DONE) {
		code = admin_find_node(&topology, options->words[0], out);
		tr_topology_done(&topology);
	}
	return code;
}

/* Sends a command to the coordinator, which is the entity cluster/cluster. */
static enum tr_exit admin_send(const struct tr_options *options, const char *name, const char *json)
{
	return tr_send_command(options, "cluster", "cluster", name, rt_bytes_str(json));
}

/* ---- status ---- */

static void admin_set_version(struct tr_topology *topology, const json_t *of)
{
	const char *version = json_string_value(json_object_get(of, "version"));
	uint64_t node = cmd_count_of(of, "node");
	for (size_t i = 0; version != NULL && i < topology->member_count; i++) {
		if (topology->members[i].node == node && topology->members[i].version[0] == '\0') {
			topology->members[i].version = version;
			topology->members[i].commit = cmd_text_of(of, "commit");
		}
	}
}

/* Fills in the nodes' versions if the coordinator runs 0.7.0 or older and records none. The node
 * that is called knows its own version, and which of its peers are older. The topology borrows from
 * the returned JSON, which may be NULL. */
static json_t *admin_learn_versions(const struct tr_options *options, struct tr_topology *topology)
{
	json_t *status = json_object_get(topology->root, "features") == NULL
				 ? tr_client_try(options, &tr_status_call)
				 : NULL;
	const json_t *others = json_object_get(status, PR_FIELD(otherVersions));
	if (others != NULL) {
		admin_set_version(topology, status);
	}
	for (size_t i = 0; i < json_array_size(others); i++) {
		admin_set_version(topology, json_array_get(others, i));
	}
	return status;
}

static rt_err admin_add_table(const struct tr_options *options, struct rt_bytes json,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	struct tr_topology topology;
	RT_TRY(tr_topology_read(json, &topology, info));
	json_t *status = admin_learn_versions(options, &topology);
	tr_table_add(&topology, options->cluster.shards, out);
	json_decref(status);
	tr_topology_done(&topology);
	return RT_OK;
}

enum tr_exit tr_cluster_status(const struct tr_options *options)
{
	const struct troupe_call call = tr_cluster_call("status", "");
	return tr_show(options, &call, admin_add_table);
}

/* ---- drain ---- */

/* Polls a draining node once, and prints its progress. Sets *out_left if it has left the
 * cluster. */
static enum tr_exit see_drain(const struct tr_options *options, struct troupe_client *client,
	uint64_t node, uint64_t *replicas, bool *out_left)
{
	struct tr_topology topology;
	enum tr_exit code = tr_cluster_fetch(options, client, &topology);
	if (code != TR_DONE) {
		return TR_FAIL(code,
			"stopped waiting, but the drain continues; see troupe cluster status");
	}
	const struct tr_member *member = tr_topology_member(&topology, node);
	*out_left = member == NULL || tr_member_is(member, "left");
	if (member != NULL) {
		const struct tr_member_name name = tr_table_member(member);
		if (*out_left) {
			tr_terminal_error("%s has left", name.text);
		} else if (!tr_member_is(member, "draining")) {
			code = TR_FAIL(TR_REFUSED, "%s is no longer draining; its state is %s",
				name.text, member->state);
		} else if (member->replicas != *replicas) {
			tr_terminal_error(
				"%s: %" PRIu64 " replicas left", name.text, member->replicas);
		}
		*replicas = member->replicas;
	}
	tr_topology_done(&topology);
	return code;
}

static enum tr_exit wait_drained(const struct tr_options *options, uint64_t node)
{
	uint64_t replicas = UINT64_MAX;
	bool left = false;
	struct troupe_client *client = tr_client_open(options);
	if (client == NULL) {
		return TR_USAGE;
	}
	enum tr_exit code;
	while ((code = see_drain(options, client, node, &replicas, &left)) == TR_DONE && !left) {
		uv_sleep(LOOK_EVERY_MS);
	}
	troupe_client_close(client);
	return code;
}

/* A drain does not wait for members that are down, which may be gone for good. So it can leave the
 * shards with fewer replicas than the list of members suggests. */
static void drain_warn_of_few_nodes(const struct tr_topology *topology, uint64_t node)
{
	uint64_t remaining = 0, up = 0;
	for (size_t i = 0; i < topology->member_count; i++) {
		const struct tr_member *member = &topology->members[i];
		if (member->node != node) {
			remaining += tr_member_is(member, "up") || tr_member_is(member, "dead");
			up += tr_member_is(member, "up") && member->reachable;
		}
	}
	if (up < remaining && up < topology->replication) {
		tr_terminal_error("warning: %" PRIu64 " of the %" PRIu64
				  " remaining nodes are up, too few for %" PRIu64
				  " replicas, so the shards will survive fewer failures. Start the "
				  "others, or keep this node: troupe cluster drain %" PRIu64
				  " --cancel",
			up, remaining, topology->replication, node);
	}
}

enum tr_exit tr_cluster_drain(const struct tr_options *options)
{
	uint64_t node = 0;
	char json[96];
	if (options->cluster.cancel && options->wait) {
		return TR_FAIL(TR_USAGE,
			"--cancel takes effect at once, so it cannot be combined with --wait");
	}
	struct tr_topology topology;
	enum tr_exit code = tr_cluster_fetch(options, NULL, &topology);
	if (code != TR_DONE) {
		return code;
	}
	code = admin_find_node(&topology, options->words[0], &node);
	if (code == TR_DONE) {
		snprintf(json, sizeof(json), "{\"node\":%" PRIu64 ",\"cancel\":%s}", node,
			options->cluster.cancel ? "true" : "false");
		code = admin_send(options, "Drain", json);
	}
	if (code == TR_DONE && !options->cluster.cancel) {
		drain_warn_of_few_nodes(&topology, node);
	}
	tr_topology_done(&topology);
	return code == TR_DONE && options->wait ? wait_drained(options, node) : code;
}

/* ---- move, remove and configure ---- */

enum tr_exit tr_cluster_move(const struct tr_options *options)
{
	struct tr_topology topology;
	struct rt_errinfo info = {0};
	char json[96];
	enum tr_exit code = tr_cluster_fetch(options, NULL, &topology);
	if (code != TR_DONE) {
		return code;
	}
	const struct tr_group *group = tr_topology_shard(&topology, options->words[0], &info);
	uint64_t node = 0;
	if (group == NULL) {
		code = TR_FAIL(TR_USAGE, "%s", info.text);
	} else if ((code = admin_find_node(&topology, options->words[1], &node)) == TR_DONE) {
		snprintf(json, sizeof(json), "{\"shard\":%" PRIu32 ",\"node\":%" PRIu64 "}",
			group->shard, node);
	}
	tr_topology_done(&topology);
	return code == TR_DONE ? admin_send(options, "Move", json) : code;
}

enum tr_exit tr_cluster_remove(const struct tr_options *options)
{
	uint64_t node = 0;
	char json[48];
	enum tr_exit code = admin_fetch_node(options, &node);
	if (code != TR_DONE) {
		return code;
	}
	snprintf(json, sizeof(json), "{\"node\":%" PRIu64 "}", node);
	return admin_send(options, "Remove", json);
}

enum tr_exit tr_cluster_configure(const struct tr_options *options)
{
	char json[128];
	if (options->cluster.replication == 0 && options->cluster.moves_max == 0 &&
		options->cluster.dead_after_s == 0) {
		return TR_FAIL(TR_USAGE,
			"cluster configure needs --replication, --moves-max or --dead-after");
	}
	if (options->cluster.replication > 5) {
		return TR_FAIL(TR_USAGE, "--replication must be at most 5, but is %" PRIu64,
			options->cluster.replication);
	}
	if (options->cluster.moves_max > UINT32_MAX) {
		return TR_FAIL(TR_USAGE, "--moves-max must be at most %" PRIu32, UINT32_MAX);
	}
	snprintf(json, sizeof(json),
		"{\"replication\":%" PRIu64 ",\"moves_max\":%" PRIu64 ",\"dead_after_ms\":%" PRIu64
		"}",
		options->cluster.replication, options->cluster.moves_max,
		options->cluster.dead_after_s * 1000);
	return admin_send(options, "Configure", json);
}
