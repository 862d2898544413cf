/* node_membership.c - makes the node a member of its cluster: binds its address, opens or creates
 * its store, opens its peers, applies new cluster tables, and rediscovers nodes whose addresses
 * have changed. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/journal/progress.h"
#include "persistence/repair/repair.h"
#include "persistence/repair/scrub.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"
#include "sharding/cluster/cluster.h"
#include "sharding/cluster/version.h"
#include "sharding/node/bootstrap.h"
#include "sharding/node/node_core.h"
#include "sharding/recover/catalog_rows.h"
#include "sharding/recover/recover_settings.h"
#include "sharding/repair/copy_mark.h"
#include "sharding/shard.h"
#include "sharding/transport/socket.h"

/* for how long after its start the founding node treats its cluster as just founded */
#define FRESH_NS         (600u * UINT64_C(1000000000))
#define ROUNDS           3u   /* minimum number of polling rounds in sh_node_find_peers */
#define ROUNDS_UNSETTLED 30u  /* replaces ROUNDS while --join may name another cluster */
#define CHECK_MS         500u /* how long startup waits for the --join nodes to respond */
#define CHECK_STEP_MS    5u
/* The file that holds a newly joined node's first ClusterTable (the cluster's state and leaders)
 * until the store has that table. */
#define MEMBERS          "members"
#define MEMBERS_BYTES    (256u * 1024u)

/* ---- listening address ---- */

rt_err sh_node_listen(struct sh_node *node, struct rt_errinfo *info)
{
	struct sh_membership *membership = &node->membership;
	const char *listen = node->options.cluster.listen;
	return listen == NULL ? RT_OK
			      : sh_socket_listen(listen, membership->listens,
					sizeof(membership->listens), &membership->socket, info);
}

void sh_node_unlisten(struct sh_node *node)
{
	sh_presences_close(node->membership.seeking);
	if (node->membership.socket >= 0) {
		(void)close(node->membership.socket);
		sh_socket_unlink(node->membership.listens);
	}
}

/* ---- the store ---- */

bool sh_node_has_file(const char *dir, const char *name)
{
	char *path = ps_path(dir, name);
	bool there = ps_exists(path);
	free(path);
	return there;
}

bool sh_node_has_data(const char *dir)
{
	return sh_node_has_file(dir, "db") || sh_node_has_file(dir, SH_REFILLING);
}

bool sh_node_is_blank(const char *dir)
{
	return !sh_node_has_data(dir) && !sh_node_has_file(dir, SH_JOINING);
}

/* Saves the members from the join response. A node that knew no members would refuse their
 * connections, and so would never receive the coordinator's cluster table. */
static rt_err write_members(
	const char *dir, const Troupe__Cluster__Joined *joined, struct rt_errinfo *info)
{
	Troupe__Cluster__ClusterState state = TROUPE__CLUSTER__CLUSTER_STATE__INIT;
	Troupe__Cluster__ClusterTable table = TROUPE__CLUSTER__CLUSTER_TABLE__INIT;
	struct pr_buffer text = {0};
	state.members = joined->members;
	state.n_members = joined->n_members;
	state.feature_level = joined->feature_level;
	state.needed_version = joined->needed_version;
	table.state = &state;
	pr_json_print_message(&table.base, &text);
	pr_buffer_add(&text, "", 1);
	rt_err err = text.failed ? rt_errinfo_set(info, RT_E_NOMEM,
					   "out of memory while saving the cluster's members")
				 : ps_file_write(dir, MEMBERS, text.data, info);
	pr_buffer_clear(&text);
	return err;
}

static rt_err keep_members(struct sh_node *node, struct rt_errinfo *info)
{
	struct ps_meta_row row = {.key = rt_bytes_str(SH_TABLE_KEY)};
	char *text = RT_MUST(malloc(MEMBERS_BYTES));
	rt_err err = RT_OK;
	if (!node->self.founder &&
		ps_file_read_text(node->options.dir, MEMBERS, text, MEMBERS_BYTES) &&
		pr_json_parse(&troupe__cluster__cluster_table__descriptor, rt_bytes_str(text),
			&row.value, info) == RT_OK) {
		err = ps_store_append(node->store, NULL, 0, &row, 1, info);
		err = err == RT_OK ? ps_store_sync(node->store, info) : err;
	}
	rt_bytes_free(row.value);
	free(text);
	return err == RT_OK ? ps_file_remove(node->options.dir, MEMBERS, info) : err;
}

/* Creates the store of a node that has joined a cluster. The row "self", the node's identity, is in
 * the store from the start. Otherwise a node that is killed at this point would find a store
 * without that row, and assume that it had founded a cluster. */
static rt_err make_joined(struct sh_node *node, struct ps_store_options *store,
	const Troupe__Cluster__Joined *joined, struct rt_errinfo *info)
{
	struct sh_self self = {.node = joined->node, .incarnation = node->self.incarnation};
	uint8_t row[SH_SELF_BYTES];
	RT_TRY(write_members(store->dir, joined, info));
	memcpy(self.cluster, joined->cluster, SH_ID_CHARS);
	memcpy(self.key, node->self.key, SH_ID_CHARS);
	sh_self_encode(&self, row);
	const struct ps_meta_row first = {rt_bytes_str("self"), rt_bytes_of(row, sizeof(row))};
	store->shard_count = joined->shard_count;
	store->first_row = &first;
	rt_err err = ps_store_open(store, &node->store, info);
	store->first_row = NULL;
	return err;
}

/* Joins or founds a cluster, and creates the store. */
static rt_err make_store(
	struct sh_node *node, struct ps_store_options *store, struct rt_errinfo *info)
{
	const char *join = node->options.cluster.join;
	Troupe__Cluster__Joined *joined = NULL;
	*info = (struct rt_errinfo){0};
	if (join != NULL) {
		RT_TRY(sh_self_join_key(store->dir, node->self.key, info));
		rt_log(RT_LOG_INFO, "node", "joining the cluster at %s", join);
	}
	RT_TRY(sh_bootstrap_run(node, &joined, info));
	sh_admission_set(node, SH_ADMISSION_QUEUE, "the node is opening its store");
	if (joined != NULL) {
		rt_log(RT_LOG_INFO, "node", "joined cluster %s as node %llu", joined->cluster,
			(unsigned long long)joined->node);
	}
	store->create = true;
	rt_err err = joined == NULL ? ps_store_open(store, &node->store, info)
				    : make_joined(node, store, joined, info);
	troupe__cluster__joined__free_unpacked(joined, NULL);
	return err;
}

/* Opens the store. A damaged store is repaired, or replaced by an empty one for the same member. */
static rt_err open_or_renew(
	struct sh_node *node, struct ps_store_options *store, struct rt_errinfo *info)
{
	Troupe__Cluster__Joined *member = NULL;
	RT_TRY(sh_refill_set_aside(node, &member, info));
	store->create = member != NULL;
	struct rt_errinfo damage = {0};
	if (member == NULL && ps_repair_take_request(store->dir, &damage) &&
		ps_repair_open(store, &node->store, &damage) == RT_OK) {
		return RT_OK;
	}
	rt_err err = member != NULL ? make_joined(node, store, member, info)
				    : ps_store_open(store, &node->store, info);
	troupe__cluster__joined__free_unpacked(member, NULL);
	err = err == RT_E_IO ? ps_scrub_blame_sector(store->dir, info) : err;
	return err == RT_E_CORRUPT ? ps_repair_open(store, &node->store, info) : err;
}

static rt_err open_self(struct sh_node *node, bool made, struct rt_errinfo *info)
{
	const struct sh_node_options *o = &node->options;
	const uint64_t progress = ps_progress_synced(node->store);
	RT_TRY(sh_self_joined(o->dir, info));
	if (made) {
		RT_TRY(ps_file_remove(o->dir, SH_STRANDED, info));
	}
	RT_TRY(sh_self_open(node->store, sh_refill_reason(node)[0] != '\0', &node->self, info));
	RT_TRY(keep_members(node, info));
	RT_TRY(sh_copies_open(node, progress, info));
	RT_TRY(sh_refill_open(node, info));
	RT_TRY(sh_node_open_features(node, info));
	RT_TRY(sh_copy_mark_renew(o->dir, node->store, &node->copied_ms, info));
	RT_TRY(sh_catalog_rows_load(node->store, node->registry, info));
	RT_TRY(ac_versions_check(node->store, node->registry, info));
	if (ps_store_shard_count(node->store) > SH_SHARDS_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the store has %u shards, but a node serves at most %u",
			ps_store_shard_count(node->store), SH_SHARDS_MAX);
	}
	return RT_OK;
}

rt_err sh_node_open_store(struct sh_node *node, struct rt_errinfo *info)
{
	const struct sh_node_options *o = &node->options;
	struct ps_store_options store = {.dir = o->dir,
		.shard_count = o->shard_count,
		.free_space_low_bytes = o->reserve_bytes,
		.journal_bytes = o->journal_bytes,
		.leave_tail = true,
		.keeps_caches = true};
	rt_err err = open_or_renew(node, &store, info);
	bool absent = err == RT_E_NOTFOUND && o->create;
	if (err == RT_OK && sh_node_has_file(o->dir, SH_STRANDED)) {
		return sh_bootstrap_strand(node, NULL);
	}
	if (absent) {
		err = make_store(node, &store, info);
	}
	RT_TRY(err);
	RT_TRY(open_self(node, absent, info));
	node->membership.is_join_settled = absent;
	if (absent && node->self.founder) {
		rt_log(RT_LOG_INFO, "node", "founded cluster %s", node->self.cluster);
	} else if (!absent && o->cluster.join != NULL) {
		rt_log(RT_LOG_INFO, "node",
			"this data directory is already node %llu of cluster %s: nothing to join",
			(unsigned long long)node->self.node, node->self.cluster);
	}
	return RT_OK;
}

/* ---- peers ---- */

void sh_node_refused(struct sh_node *node, const char *why)
{
	if (node->options.cluster.refused != NULL) {
		node->options.cluster.refused(node->options.arg, why);
	}
}

void sh_node_left(struct sh_node *node)
{
	if (node->options.cluster.left != NULL) {
		node->options.cluster.left(node->options.arg);
	}
}

/* Handles a node of another cluster that dials this node as one of its members. If this node
 * founded its own cluster moments ago, it most likely is that member and has lost its data, so it
 * stops serving. Otherwise this node merely has an address that the other cluster once used. */
void sh_node_on_foreign(struct sh_node *node, const struct sh_identity *who, uint64_t wanted)
{
	char why[sizeof(node->admission.why)];
	struct rt_errinfo info = {0};
	uint64_t age_ns = rt_clock_now_ns() - node->opened_ns;
	if (!node->self.founder || node->self.incarnation != 1 || age_ns > FRESH_NS ||
		atomic_load(&node->admission.state) == SH_ADMISSION_CLOSED) {
		return;
	}
	sh_bootstrap_explain(node, who, wanted, why, sizeof(why));
	atomic_store(&node->admission.stranded, true);
	sh_admission_set(node, SH_ADMISSION_CLOSED, why);
	rt_log(RT_LOG_ERROR, "node", "%s", why);
	if (ps_file_write(node->options.dir, SH_STRANDED, why, &info) != RT_OK) {
		rt_log(RT_LOG_ERROR, "node", "%s", info.text);
	}
}

rt_err sh_node_open_peers(struct sh_node *node, struct rt_errinfo *info)
{
	const struct sh_node_cluster *cluster = &node->options.cluster;
	const struct sh_node_keys *keys = &node->options.keys;
	struct sh_membership *membership = &node->membership;
	snprintf(membership->name, sizeof(membership->name), "%s",
		cluster->name == NULL ? "" : cluster->name);
	if (membership->name[0] == '\0') {
		snprintf(membership->name, sizeof(membership->name), "n%llu",
			(unsigned long long)node->self.node);
	}
	membership->build = sh_version_build();
	membership->coordinator = (struct sh_coordinator_options){.cluster = node->self.cluster,
		.build = &membership->build,
		.zone = node->options.cluster.zone,
		.key = node->self.key,
		.name = membership->name,
		.identity = keys->identity == NULL ? NULL : rt_identity_public(keys->identity),
		.replication = cluster->replication,
		.dead_after_ms = cluster->dead_after_ms};
	sh_settings_apply(node->store, &membership->coordinator);
	if (cluster->listen == NULL) {
		return RT_OK;
	}
	RT_TRY(sh_peers_open(node, info));
	membership->coordinator.peer = sh_peers_url(membership->peers);
	Troupe__Cluster__ClusterTable *table = sh_region_stored_table(node->store);
	if (table != NULL) {
		sh_peers_nodes(membership->peers, table->state);
	}
	troupe__cluster__cluster_table__free_unpacked(table, NULL);
	return RT_OK;
}

void sh_node_take_members(void *arg, const Troupe__Cluster__ClusterState *state)
{
	struct sh_node *node = arg;
	if (node->membership.peers != NULL) {
		sh_peers_nodes(node->membership.peers, state);
	}
}

void sh_node_take_table(void *arg, const Troupe__Cluster__ClusterState *state)
{
	struct sh_node *node = arg;
	const Troupe__Cluster__Member *self = sh_cluster_node(state, node->self.node);
	sh_node_take_features(node, state);
	sh_node_take_members(node, state);
	sh_refill_note_state(node, state);
	sh_node_tell_workers(node, state);
	sh_routes_update(&node->routes, node->self.cluster, state);
	atomic_store_explicit(&node->membership.heard, true, memory_order_relaxed);
	if (self != NULL && self->state == SH_NODE_LEFT) {
		sh_node_left(node);
	}
}

/* ---- discovering the peers' current addresses ---- */

/* Returns true if another member has, or had, this URL for clients or for nodes. */
static bool membership_lists(const struct sh_node *node, const Troupe__Cluster__ClusterTable *table,
	const char *rpc, const char *peer)
{
	for (size_t i = 0; table != NULL && i < table->state->n_members; i++) {
		const Troupe__Cluster__Member *member = table->state->members[i];
		if (member->node != node->self.node &&
			(strcmp(member->rpc, rpc) == 0 ||
				(peer[0] != '\0' && strcmp(member->peer, peer) == 0))) {
			return true;
		}
	}
	return false;
}

static bool membership_is_recovered(const struct sh_node *node)
{
	struct rt_bytes row = {0};
	const rt_err err =
		ps_store_meta_get(node->store, rt_bytes_str(SH_SETTINGS_KEY), &row, NULL);
	rt_bytes_free(row);
	return err == RT_OK;
}

/* Counts the --join URLs that have not responded, and those that belong to another cluster. */
struct join_census {
	uint32_t silent, foreign;
	/* the error message about a URL that belongs to another cluster; set if foreign > 0 */
	char why[1024];
};

/* Evaluates the responses from the --join URLs. Another cluster there does not always mean that the
 * data directory is wrong: it may have taken over a member's address, as when a founder lost its
 * data, or the command line of a recovered node may still name the old cluster. */
static void take_presences(struct sh_node *node, struct join_census *out)
{
	struct sh_membership *membership = &node->membership;
	Troupe__Cluster__ClusterTable *table =
		membership->is_join_settled ? NULL : sh_region_stored_table(node->store);
	membership->is_join_settled |= membership_is_recovered(node);
	*out = (struct join_census){0};
	for (uint32_t i = 0; i < sh_presences_count(membership->seeking); i++) {
		struct sh_presence heard;
		const char *url = sh_presences_get(membership->seeking, i, &heard);
		const bool is_joined = heard.kind == SH_PRESENCE_JOINED;
		const bool is_own = is_joined && strcmp(heard.cluster, node->self.cluster) == 0;
		if (is_own && heard.peer[0] != '\0') {
			sh_peers_moved(membership->peers, heard.node, heard.peer);
		}
		membership->is_join_settled |= (is_own && heard.node != node->self.node) ||
					       membership_lists(node, table, url, heard.peer);
		out->silent += heard.kind == SH_PRESENCE_NONE;
		if (is_joined && !is_own) {
			out->foreign++;
			snprintf(out->why, sizeof(out->why),
				"%s belongs to cluster %s, but the data in %.300s belongs to "
				"cluster %s, "
				"so it does not join. To join that cluster, start with the node's "
				"own "
				"directory or an empty one. To serve this data, correct or remove "
				"--join",
				url, heard.cluster, node->options.dir, node->self.cluster);
		}
	}
	troupe__cluster__cluster_table__free_unpacked(table, NULL);
}

static bool membership_is_misplaced(const struct sh_node *node, const struct join_census *census)
{
	return !node->membership.is_join_settled && census->foreign > 0 &&
	       census->foreign >= census->silent;
}

static bool membership_can_ask(struct sh_node *node)
{
	struct sh_membership *membership = &node->membership;
	const char *join = node->options.cluster.join;
	return join != NULL && membership->peers != NULL &&
	       (membership->seeking != NULL || sh_presences_open(join, node->options.keys.ca,
						       &membership->seeking, NULL) == RT_OK);
}

rt_err sh_node_check_join(struct sh_node *node, struct rt_errinfo *info)
{
	struct sh_membership *membership = &node->membership;
	struct join_census census;
	if (membership->is_join_settled || !membership_can_ask(node)) {
		return RT_OK;
	}
	uv_mutex_lock(&node->mutex);
	membership->is_checking_join = true;
	uv_mutex_unlock(&node->mutex);
	sh_presences_ask(membership->seeking);
	take_presences(node, &census);
	for (uint32_t ms = 0; ms < CHECK_MS && !membership->is_join_settled && census.silent > 0;
		ms += CHECK_STEP_MS) {
		uv_sleep(CHECK_STEP_MS);
		take_presences(node, &census);
	}
	if (!membership_is_misplaced(node, &census)) {
		return RT_OK;
	}
	sh_admission_set(node, SH_ADMISSION_CLOSED, census.why);
	return rt_errinfo_set(info, RT_E_INVAL, "%s", census.why);
}

bool sh_node_find_peers(struct sh_node *node)
{
	struct sh_membership *membership = &node->membership;
	struct join_census census;
	bool found = atomic_load_explicit(&membership->heard, memory_order_relaxed);
	const uint32_t rounds = membership->is_join_settled ? ROUNDS : ROUNDS_UNSETTLED;
	if ((found && membership->rounds >= rounds) || !membership_can_ask(node)) {
		sh_presences_close(membership->seeking);
		membership->seeking = NULL;
		return true;
	}
	membership->rounds++;
	take_presences(node, &census);
	if (membership_is_misplaced(node, &census)) {
		sh_admission_set(node, SH_ADMISSION_CLOSED, census.why);
		sh_node_refused(node, census.why);
	} else if (census.foreign > 0 && !membership->foreign_said) {
		membership->foreign_said = true;
		rt_log(RT_LOG_WARN, "node", "%s", census.why);
	}
	sh_presences_ask(membership->seeking);
	return false;
}
