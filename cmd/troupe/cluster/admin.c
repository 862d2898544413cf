/* admin.c - troupe cluster status, drain, move, remove and configure. */
#include <inttypes.h>

#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/cluster/table.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/watch.h"

#define LOOK_EVERY_MS 500

/* The node of a word, by a look at the cluster. 0: said on standard error why not. */
static uint64_t admin_node_of(const struct tr_topology *topology, const char *word)
{
	struct rt_errinfo info = {0};
	const struct tr_member *member = tr_topology_find(topology, word, &info);
	if (member == NULL) {
		fprintf(stderr, "troupe: %s\n", info.text);
	}
	return member != NULL ? member->node : 0;
}

/* Which node the word names in the cluster that answers. */
static enum tr_exit find_node(const struct tr_options *options, const char *word, uint64_t *out)
{
	struct tr_topology topology;
	enum tr_exit code = tr_cluster_fetch_once(options, &topology);
	if (code == TR_DONE) {
		*out = admin_node_of(&topology, word);
		code = *out != 0 ? TR_DONE : TR_USAGE;
		tr_topology_done(&topology);
	}
	return code;
}

/* The coordinator is the entity cluster/cluster. */
static enum tr_exit admin_send(const struct tr_options *options, const char *name, const char *json)
{
	return tr_send_command(options, "cluster", "cluster", name, rt_bytes_str(json));
}

/* ---- status ---- */

static void admin_set_version(struct tr_topology *topology, const json_t *of)
{
	const char *version = json_string_value(json_object_get(of, "version"));
	const char *commit = json_string_value(json_object_get(of, "commit"));
	uint64_t node = (uint64_t)json_integer_value(json_object_get(of, "node"));
	for (size_t i = 0; version != NULL && i < topology->member_count; i++) {
		if (topology->members[i].node == node && topology->members[i].version[0] == '\0') {
			topology->members[i].version = version;
			topology->members[i].commit = commit != NULL ? commit : "";
		}
	}
}

/* A coordinator of 0.7.0 or older records no versions. A newer node that is asked knows its own, and
 * which of its peers are older. The view borrows from the result, which may be NULL. */
static json_t *admin_learn_versions(const struct tr_options *options, struct tr_topology *topology)
{
	const struct troupe_call call = {.kind = TROUPE_STATUS, .json = true, .expected = -1};
	json_t *status = json_object_get(topology->root, "features") == NULL
				 ? tr_cluster_try_call(options, &call)
				 : NULL;
	const json_t *others = json_object_get(status, "otherVersions");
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
	const struct tr_watch watch = {
		.call = tr_cluster_call("status", ""), .add = admin_add_table};
	return tr_watch(options, &watch);
}

/* ---- drain ---- */

/* One look at a draining node. TR_DONE with *out_left: it is gone. */
static enum tr_exit see_drain(const struct tr_options *options, struct troupe_client *client,
	uint64_t node, uint64_t *replicas, bool *out_left)
{
	struct tr_topology topology;
	char name[80];
	enum tr_exit code = tr_cluster_fetch(options, client, &topology);
	if (code != TR_DONE) {
		fprintf(stderr, "troupe: the drain goes on without us\n");
		return code;
	}
	const struct tr_member *member = tr_topology_member(&topology, node);
	*out_left = member == NULL || tr_member_is(member, "left");
	if (member != NULL) {
		tr_table_member(member, name, sizeof(name));
		if (*out_left) {
			fprintf(stderr, "troupe: %s has left\n", name);
		} else if (!tr_member_is(member, "draining")) {
			fprintf(stderr, "troupe: %s drains no longer; it is %s\n", name,
				member->state);
			code = TR_REFUSED;
		} else if (member->replicas != *replicas) {
			fprintf(stderr, "troupe: %s: %" PRIu64 " replicas left\n", name,
				member->replicas);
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
	enum tr_exit code = see_drain(options, client, node, &replicas, &left);
	while (code == TR_DONE && !left) {
		tr_pause_ms(LOOK_EVERY_MS);
		code = see_drain(options, client, node, &replicas, &left);
	}
	troupe_client_close(client);
	return code;
}

enum tr_exit tr_cluster_drain(const struct tr_options *options)
{
	uint64_t node = 0;
	char json[96];
	if (options->cluster.cancel && options->wait) {
		fprintf(stderr, "troupe: --cancel ends at once; there is nothing to --wait for\n");
		return TR_USAGE;
	}
	enum tr_exit code = find_node(options, options->words[0], &node);
	if (code == TR_DONE) {
		snprintf(json, sizeof(json), "{\"node\":%" PRIu64 ",\"cancel\":%s}", node,
			options->cluster.cancel ? "true" : "false");
		code = admin_send(options, "Drain", json);
	}
	return code == TR_DONE && options->wait ? wait_drained(options, node) : code;
}

/* ---- the others ---- */

enum tr_exit tr_cluster_move(const struct tr_options *options)
{
	struct tr_topology topology;
	struct rt_errinfo info = {0};
	char json[96];
	enum tr_exit code = tr_cluster_fetch_once(options, &topology);
	if (code != TR_DONE) {
		return code;
	}
	const struct tr_group *group = tr_topology_shard(&topology, options->words[0], &info);
	if (group == NULL) {
		fprintf(stderr, "troupe: %s\n", info.text);
	}
	uint64_t node = group != NULL ? admin_node_of(&topology, options->words[1]) : 0;
	if (node != 0) {
		snprintf(json, sizeof(json), "{\"shard\":%" PRIu32 ",\"node\":%" PRIu64 "}",
			group->shard, node);
	}
	tr_topology_done(&topology);
	return node != 0 ? admin_send(options, "Move", json) : TR_USAGE;
}

enum tr_exit tr_cluster_remove(const struct tr_options *options)
{
	uint64_t node = 0;
	char json[48];
	enum tr_exit code = find_node(options, options->words[0], &node);
	if (code != TR_DONE) {
		return code;
	}
	snprintf(json, sizeof(json), "{\"node\":%" PRIu64 "}", node);
	return admin_send(options, "Remove", json);
}

static bool is_at_most(const char *flag, uint64_t value, uint64_t most)
{
	if (value > most) {
		fprintf(stderr, "troupe: --%s: at most %" PRIu64 "\n", flag, most);
	}
	return value <= most;
}

enum tr_exit tr_cluster_configure(const struct tr_options *options)
{
	char json[128];
	if (options->cluster.replication == 0 && options->cluster.moves_max == 0 &&
		options->cluster.dead_after_s == 0) {
		fprintf(stderr, "troupe: cluster configure needs --replication, --moves-max or "
				"--dead-after\n");
		return TR_USAGE;
	}
	if (!is_at_most("replication", options->cluster.replication, 5) ||
		!is_at_most("moves-max", options->cluster.moves_max, UINT32_MAX) ||
		!is_at_most("dead-after", options->cluster.dead_after_s, UINT32_MAX / 1000)) {
		return TR_USAGE;
	}
	snprintf(json, sizeof(json),
		"{\"replication\":%" PRIu64 ",\"moves_max\":%" PRIu64 ",\"dead_after_ms\":%" PRIu64
		"}",
		options->cluster.replication, options->cluster.moves_max,
		options->cluster.dead_after_s * 1000);
	return admin_send(options, "Configure", json);
}
