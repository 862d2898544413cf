/* cluster.c - defines the aggregate "cluster", and decides its commands about nodes and
 * settings. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "actors/catalog/features.h"
#include "runtime/base/printable.h"
#include "sharding/cluster/cluster_state.h"
#include "sharding/cluster/version.h"

enum {
	FOUND,
	JOIN,
	ANNOUNCE,
	DRAIN,
	LEAVE,
	REMOVE,
	SET_ALIVE,
	PLACE,
	MOVE,
	CONFIGURE,
	UPGRADE,
	CARRY
};

/* ---- validation ---- */

static bool is_key(const char *text)
{
	size_t size =
		strspn(text, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ");
	return size > 0 && size <= SH_CLUSTER_KEY_MAX && text[size] == '\0';
}

/* Returns true if the text is short enough for a name, and has no ASCII control character.
 * Non-ASCII bytes are allowed, because protobuf validation has checked that the text is UTF-8. */
static bool cluster_is_name(const char *text)
{
	return strlen(text) <= SH_CLUSTER_NAME_MAX && !rt_has_ascii_control(rt_bytes_str(text));
}

static bool refuse_settings(
	struct troupe_out *out, uint32_t replication, uint32_t moves_max, uint32_t dead_after_ms)
{
	if (replication < 1 || replication > SH_CLUSTER_REPLICATION_MAX) {
		return troupe_refuse(
			out, "replication must be 1 to %u", SH_CLUSTER_REPLICATION_MAX);
	}
	if (moves_max < 1 || moves_max > SH_CLUSTER_MOVES_MAX) {
		return troupe_refuse(out, "moves_max must be 1 to %u", SH_CLUSTER_MOVES_MAX);
	}
	if (dead_after_ms < SH_CLUSTER_DEAD_AFTER_MIN ||
		dead_after_ms > SH_CLUSTER_DEAD_AFTER_MAX) {
		return troupe_refuse(out, "dead_after_ms must be %u to %u",
			SH_CLUSTER_DEAD_AFTER_MIN, SH_CLUSTER_DEAD_AFTER_MAX);
	}
	return true;
}

/* ---- commands: membership ---- */

static bool refuse_node(struct troupe_out *out, const char *key, const char *name)
{
	if (!is_key(key)) {
		return troupe_refuse(
			out, "key must be 1 to %u letters and digits", SH_CLUSTER_KEY_MAX);
	}
	if (!cluster_is_name(name)) {
		return troupe_refuse(
			out, "name must be at most %u printable bytes", SH_CLUSTER_NAME_MAX);
	}
	return true;
}

/* Validates a node's URLs. A URL may be empty if it is not known yet; it is announced later. */
static bool refuse_urls(struct troupe_out *out, const char *rpc, const char *peer)
{
	if (rpc[0] != '\0' && !sh_cluster_url_valid(rpc)) {
		return troupe_refuse(
			out, "rpc must be a URL of at most %u bytes", SH_CLUSTER_URL_MAX);
	}
	if (peer[0] != '\0' && !sh_cluster_url_valid(peer)) {
		return troupe_refuse(
			out, "peer must be a URL of at most %u bytes", SH_CLUSTER_URL_MAX);
	}
	return true;
}

static bool cluster_is_digest(const char *text)
{
	return strlen(text) == 64 && strspn(text, "0123456789abcdef") == 64;
}

/* Refuses an identity that is malformed or belongs to a member. Members that have left count too,
 * so that they cannot return under a new node id. */
static bool refuse_identity(
	const Troupe__Cluster__ClusterState *state, const char *identity, struct troupe_out *out)
{
	if (identity[0] == '\0') {
		return true;
	}
	if (!cluster_is_digest(identity)) {
		return troupe_refuse(out, "identity must be 64 hexadecimal digits");
	}
	for (size_t i = 0; state != NULL && i < state->n_members; i++) {
		if (strcmp(state->members[i]->identity, identity) == 0) {
			return troupe_refuse(out, "the identity already belongs to node %" PRIu64,
				state->members[i]->node);
		}
	}
	return true;
}

static bool decide_found(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Found *command, struct troupe_out *out)
{
	Troupe__Cluster__ClusterFounded event = TROUPE__CLUSTER__CLUSTER_FOUNDED__INIT;
	if (state != NULL) {
		return troupe_refuse(out, "cluster %s is founded already", state->cluster);
	}
	if (!sh_cluster_id_valid(command->cluster)) {
		return troupe_refuse(out, "cluster must be 32 hexadecimal digits");
	}
	if (command->shard_count == 0 || command->shard_count > SH_SHARDS_MAX) {
		return troupe_refuse(out, "shard_count must be 1 to %u", SH_SHARDS_MAX);
	}
	if (command->founder == NULL) {
		return troupe_refuse(out, "founder is missing");
	}
	event.cluster = command->cluster;
	event.shard_count = command->shard_count;
	event.replication =
		command->replication != 0 ? command->replication : SH_CLUSTER_REPLICATION;
	event.moves_max = command->moves_max != 0 ? command->moves_max : SH_CLUSTER_MOVES;
	event.dead_after_ms =
		command->dead_after_ms != 0 ? command->dead_after_ms : SH_CLUSTER_DEAD_AFTER;
	Troupe__Cluster__Member founder = *command->founder;
	founder.node = 1;
	founder.state = SH_NODE_UP;
	founder.drain = false;
	if (founder.name[0] == '\0') {
		founder.name = (char *)(uintptr_t)"n1";
	}
	event.founder = &founder;
	if (!refuse_settings(out, event.replication, event.moves_max, event.dead_after_ms) ||
		!refuse_node(out, founder.key, founder.name) ||
		!refuse_urls(out, founder.rpc, founder.peer) ||
		!refuse_identity(NULL, founder.identity, out) ||
		!sh_cluster_admit_build(NULL, founder.build, out)) {
		return false;
	}
	troupe_emit(out, &event.base);
	uint32_t level = sh_build_level(founder.build);
	if (level > 0) {
		sh_cluster_emit_upgraded(level < AC_FEATURE_LEVEL ? level : AC_FEATURE_LEVEL, out);
	}
	return true;
}

/* Emits NodeAnnounced, unless the announcement changes nothing about the member. */
static void emit_announced(const Troupe__Cluster__Member *member,
	const Troupe__Cluster__Announce *news, struct troupe_out *out)
{
	Troupe__Cluster__NodeAnnounced event = TROUPE__CLUSTER__NODE_ANNOUNCED__INIT;
	event.node = member->node;
	event.rpc = news->rpc;
	event.peer = news->peer;
	if (strcmp(member->identity, news->identity) != 0) {
		event.identity = news->identity;
	}
	if (strcmp(member->authority, news->authority) != 0) {
		event.authority = news->authority;
	}
	if (news->build != NULL && !sh_build_equal(member->build, news->build)) {
		event.build = news->build;
	}
	if (news->zone != NULL && strcmp(member->zone, news->zone->name) != 0) {
		event.zone = news->zone;
	}
	if (event.build != NULL || event.zone != NULL || strcmp(member->rpc, news->rpc) != 0 ||
		strcmp(member->peer, news->peer) != 0 || event.identity[0] != '\0' ||
		event.authority[0] != '\0') {
		troupe_emit(out, &event.base);
	}
}

/* Replies with the cluster's members, including the joining node. */
static void reply_joined(const Troupe__Cluster__ClusterState *state,
	Troupe__Cluster__Member *joined, struct troupe_out *out)
{
	Troupe__Cluster__Member *list[SH_CLUSTER_NODES_MAX + 1];
	Troupe__Cluster__Joined reply = TROUPE__CLUSTER__JOINED__INIT;
	bool listed = false;
	for (size_t i = 0; i < state->n_members && reply.n_members < SH_CLUSTER_NODES_MAX; i++) {
		Troupe__Cluster__Member *member = state->members[i];
		if (member->node == joined->node) {
			list[reply.n_members++] = joined;
			listed = true;
		} else if (member->state != SH_NODE_LEFT) {
			list[reply.n_members++] = member;
		}
	}
	if (!listed) { /* A new node has the highest id, so the list stays sorted. */
		list[reply.n_members++] = joined;
	}
	reply.members = list;
	reply.cluster = state->cluster;
	reply.node = joined->node;
	reply.shard_count = state->shard_count;
	reply.feature_level = state->feature_level;
	reply.needed_version = state->needed_version;
	troupe_reply(out, &reply.base);
}

static bool join_again(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Member *known, const Troupe__Cluster__Join *command,
	struct troupe_out *out)
{
	Troupe__Cluster__Member member = *known;
	if (known->state == SH_NODE_LEFT) {
		return troupe_refuse(out,
			"node %" PRIu64 " has left the cluster; join with an empty data directory",
			known->node);
	}
	if (strcmp(known->identity, command->identity) != 0 && known->identity[0] != '\0') {
		return troupe_refuse(out, "node %" PRIu64 " already has another identity (TLS key)",
			known->node);
	}
	if (command->rpc[0] != '\0' || command->peer[0] != '\0') {
		Troupe__Cluster__Announce news = TROUPE__CLUSTER__ANNOUNCE__INIT;
		news.rpc = command->rpc;
		news.peer = command->peer;
		emit_announced(known, &news, out);
		member.rpc = command->rpc;
		member.peer = command->peer;
	}
	reply_joined(state, &member, out);
	return true;
}

static bool decide_join(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Join *command, struct troupe_out *out)
{
	char name[32];
	Troupe__Cluster__Member member = TROUPE__CLUSTER__MEMBER__INIT;
	Troupe__Cluster__NodeJoined event = TROUPE__CLUSTER__NODE_JOINED__INIT;
	if (command->cluster[0] != '\0' && strcmp(command->cluster, state->cluster) != 0) {
		return troupe_refuse(out,
			"this is cluster %s, but the joining node belongs to another",
			state->cluster);
	}
	if (!refuse_node(out, command->key, command->name) ||
		!refuse_urls(out, command->rpc, command->peer) ||
		!sh_cluster_admit_build(state, command->build, out)) {
		return false;
	}
	for (size_t i = 0; i < state->n_members; i++) {
		if (strcmp(state->members[i]->key, command->key) == 0) {
			return join_again(state, state->members[i], command, out);
		}
	}
	if (!refuse_identity(state, command->identity, out)) {
		return false;
	}
	if (sh_cluster_size(state) >= SH_CLUSTER_NODES_MAX) {
		return troupe_refuse(
			out, "the cluster has %u nodes, which is the limit", SH_CLUSTER_NODES_MAX);
	}
	snprintf(name, sizeof(name), "n%" PRIu64, state->next_node);
	member.node = state->next_node;
	member.key = command->key;
	member.name = command->name[0] != '\0' ? command->name : name;
	member.rpc = command->rpc;
	member.peer = command->peer;
	member.identity = command->identity;
	member.build = command->build;
	event.member = &member;
	troupe_emit(out, &event.base);
	reply_joined(state, &member, out);
	return true;
}

/* Validates Announce.authority. If several nodes claim the job of creating the cluster's CA, only
 * the first claim is accepted. */
static bool refuse_authority(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Announce *command, struct troupe_out *out)
{
	const char *said = command->authority;
	if (strcmp(said, SH_CLUSTER_CLAIMED) != 0) {
		return said[0] == '\0' ||
		       (strncmp(said, "sha256:", 7) == 0 && cluster_is_digest(said + 7)) ||
		       troupe_refuse(out, "authority must be sha256: and 64 hexadecimal digits");
	}
	for (size_t i = 0; i < state->n_members; i++) {
		const Troupe__Cluster__Member *other = state->members[i];
		if (other->node != command->node && other->state != SH_NODE_LEFT &&
			other->authority[0] != '\0') {
			return troupe_refuse(out,
				"node %" PRIu64 " has the cluster's CA already, or is creating it",
				other->node);
		}
	}
	return true;
}

static bool decide_announce(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Announce *command, struct troupe_out *out)
{
	const Troupe__Cluster__Member *member = sh_cluster_present(state, command->node, out);
	if (member == NULL || !refuse_urls(out, command->rpc, command->peer) ||
		!refuse_authority(state, command, out) ||
		!sh_cluster_admit_build(NULL, command->build, out)) {
		return false;
	}
	if (command->zone != NULL && !sh_cluster_zone_valid(command->zone->name)) {
		return troupe_refuse(out,
			"zone must be at most %u letters, digits, dots, dashes and underscores",
			SH_CLUSTER_ZONE_MAX);
	}
	if (command->identity[0] != '\0' && strcmp(member->identity, command->identity) != 0) {
		if (member->identity[0] != '\0') {
			return troupe_refuse(out,
				"node %" PRIu64 " already has another identity (TLS key)",
				member->node);
		}
		if (!refuse_identity(state, command->identity, out)) {
			return false;
		}
	}
	emit_announced(member, command, out);
	return true;
}

/* ---- commands: node states ---- */

static bool cluster_change(uint64_t node, Troupe__Cluster__NodeState to, struct troupe_out *out)
{
	Troupe__Cluster__NodeStateChanged event = TROUPE__CLUSTER__NODE_STATE_CHANGED__INIT;
	event.node = node;
	event.state = to;
	troupe_emit(out, &event.base);
	return true;
}

static bool refuse_last(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Member *member, struct troupe_out *out)
{
	if (member->state == SH_NODE_UP && sh_cluster_count(state, SH_NODE_UP) == 1) {
		return troupe_refuse(out,
			"node %" PRIu64
			" is the last one that is up, so it cannot be taken out of service",
			member->node);
	}
	return true;
}

static bool decide_drain(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Drain *command, struct troupe_out *out)
{
	const Troupe__Cluster__Member *member = sh_cluster_present(state, command->node, out);
	if (member == NULL) {
		return false;
	}
	if (member->state == SH_NODE_DEAD) {
		return troupe_refuse(out,
			"node %" PRIu64 " is dead and cannot be drained: remove it instead",
			command->node);
	}
	if (command->cancel) {
		return member->state == SH_NODE_UP ||
		       cluster_change(command->node, SH_NODE_UP, out);
	}
	if (member->state == SH_NODE_DRAINING) {
		return true;
	}
	return refuse_last(state, member, out) &&
	       cluster_change(command->node, SH_NODE_DRAINING, out);
}

static bool refuse_holder(
	const Troupe__Cluster__ClusterState *state, uint64_t node, struct troupe_out *out)
{
	uint32_t load = sh_cluster_load(state, node);
	if (load > 0) {
		return troupe_refuse(
			out, "node %" PRIu64 " is still assigned %" PRIu32 " shards", node, load);
	}
	return true;
}

static bool cluster_decide_leave(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Leave *command, struct troupe_out *out)
{
	const Troupe__Cluster__Member *member = sh_cluster_node(state, command->node);
	if (member != NULL && member->state == SH_NODE_LEFT) {
		return true;
	}
	member = sh_cluster_present(state, command->node, out);
	if (member == NULL) {
		return false;
	}
	if (member->state != SH_NODE_DRAINING && !member->drain) {
		return troupe_refuse(
			out, "node %" PRIu64 " is not draining, so it cannot leave", command->node);
	}
	return refuse_holder(state, command->node, out) &&
	       cluster_change(command->node, SH_NODE_LEFT, out);
}

static bool decide_remove(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Remove *command, struct troupe_out *out)
{
	const Troupe__Cluster__Member *member = sh_cluster_node(state, command->node);
	if (member != NULL && member->state == SH_NODE_LEFT) {
		return true;
	}
	member = sh_cluster_present(state, command->node, out);
	if (member == NULL) {
		return false;
	}
	if (member->state == SH_NODE_UP) {
		return troupe_refuse(out,
			"node %" PRIu64
			" is up and cannot be removed: drain it instead. One that has "
			"just failed counts as up until --dead-after has passed",
			command->node);
	}
	if (member->state == SH_NODE_DRAINING && !refuse_holder(state, command->node, out)) {
		return false;
	}
	return cluster_change(command->node, SH_NODE_LEFT, out);
}

static bool cluster_decide_alive(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__SetAlive *command, struct troupe_out *out)
{
	const Troupe__Cluster__Member *member = sh_cluster_present(state, command->node, out);
	if (member == NULL) {
		return false;
	}
	if (command->alive == (member->state != SH_NODE_DEAD)) {
		return true;
	}
	if (command->alive) {
		return cluster_change(
			command->node, member->drain ? SH_NODE_DRAINING : SH_NODE_UP, out);
	}
	return refuse_last(state, member, out) && cluster_change(command->node, SH_NODE_DEAD, out);
}

/* ---- commands: settings ---- */

static bool decide_configure(const Troupe__Cluster__ClusterState *state,
	const Troupe__Cluster__Configure *command, struct troupe_out *out)
{
	Troupe__Cluster__ClusterConfigured event = TROUPE__CLUSTER__CLUSTER_CONFIGURED__INIT;
	event.replication = command->replication != 0 ? command->replication : state->replication;
	event.moves_max = command->moves_max != 0 ? command->moves_max : state->moves_max;
	event.dead_after_ms =
		command->dead_after_ms != 0 ? command->dead_after_ms : state->dead_after_ms;
	if (!refuse_settings(out, event.replication, event.moves_max, event.dead_after_ms)) {
		return false;
	}
	if (event.replication != state->replication || event.moves_max != state->moves_max ||
		event.dead_after_ms != state->dead_after_ms) {
		troupe_emit(out, &event.base);
	}
	return true;
}

/* Handles the carry command: restates the whole state in new events, so that a sweep can remove the
 * earlier events. The feature level gets an event of its own, because that event is what makes
 * older Troupe versions refuse the store and its backups. */
static bool cluster_decide_carry(const Troupe__Cluster__ClusterState *state, struct troupe_out *out)
{
	Troupe__Cluster__ClusterState event = *state;
	event.feature_level = 0;
	troupe_emit(out, &event.base);
	if (state->feature_level > 0) {
		sh_cluster_emit_upgraded(state->feature_level, out);
	}
	return true;
}

static bool cluster_decide(
	const void *state, const struct troupe_command *command, struct troupe_out *out)
{
	const Troupe__Cluster__ClusterState *at = ((const struct sh_cluster *)state)->at;
	const void *message = command->message;
	if (command->index == FOUND) {
		return decide_found(at, message, out);
	}
	if (at == NULL) {
		return troupe_refuse(out, SH_CLUSTER_UNFOUNDED);
	}
	switch (command->index) {
	case JOIN:
		return decide_join(at, message, out);
	case ANNOUNCE:
		return decide_announce(at, message, out);
	case DRAIN:
		return decide_drain(at, message, out);
	case LEAVE:
		return cluster_decide_leave(at, message, out);
	case REMOVE:
		return decide_remove(at, message, out);
	case SET_ALIVE:
		return cluster_decide_alive(at, message, out);
	case PLACE:
		return sh_cluster_decide_place(at, message, out);
	case MOVE:
		return sh_cluster_decide_move(at, message, out);
	case CONFIGURE:
		return decide_configure(at, message, out);
	case UPGRADE:
		return sh_cluster_decide_upgrade(at, message, out);
	case CARRY:
		return cluster_decide_carry(at, out);
	default:
		return troupe_refuse(out, "unknown command");
	}
}

/* ---- the aggregate ---- */

static const struct troupe_command_type commands[] = {
	[FOUND] = {"Found", &troupe__cluster__found__descriptor, NULL},
	[JOIN] = {"Join", &troupe__cluster__join__descriptor, &troupe__cluster__joined__descriptor},
	[ANNOUNCE] = {"Announce", &troupe__cluster__announce__descriptor, NULL},
	[DRAIN] = {"Drain", &troupe__cluster__drain__descriptor, NULL},
	[LEAVE] = {"Leave", &troupe__cluster__leave__descriptor, NULL},
	[REMOVE] = {"Remove", &troupe__cluster__remove__descriptor, NULL},
	[SET_ALIVE] = {"SetAlive", &troupe__cluster__set_alive__descriptor, NULL},
	[PLACE] = {"Place", &troupe__cluster__place__descriptor, NULL},
	[MOVE] = {"Move", &troupe__cluster__move__descriptor, NULL},
	[CONFIGURE] = {"Configure", &troupe__cluster__configure__descriptor, NULL},
	[UPGRADE] = {"Upgrade", &troupe__cluster__upgrade__descriptor, NULL},
	[CARRY] = {"Carry", &troupe__cluster__carry__descriptor, NULL},
	{0},
};
static const struct troupe_event_type events[] = {
	[SH_CLUSTER_FOUNDED] = {"ClusterFounded", 1, &troupe__cluster__cluster_founded__descriptor,
		NULL},
	[SH_CLUSTER_JOINED] = {"NodeJoined", 1, &troupe__cluster__node_joined__descriptor, NULL},
	[SH_CLUSTER_ANNOUNCED] = {"NodeAnnounced", 1, &troupe__cluster__node_announced__descriptor,
		NULL},
	[SH_CLUSTER_STATE_CHANGED] = {"NodeStateChanged", 1,
		&troupe__cluster__node_state_changed__descriptor, NULL},
	[SH_CLUSTER_PLACED] = {"ShardsPlaced", 1, &troupe__cluster__shards_placed__descriptor,
		NULL},
	[SH_CLUSTER_CONFIGURED] = {"ClusterConfigured", 1,
		&troupe__cluster__cluster_configured__descriptor, NULL},
	[SH_CLUSTER_UPGRADED] = {SH_UPGRADED_EVENT, 1,
		&troupe__cluster__cluster_upgraded__descriptor, NULL},
	[SH_CLUSTER_CARRIED] = {"ClusterCarried", 1, &troupe__cluster__cluster_state__descriptor,
		NULL},
	{0},
};
static const struct troupe_query_type queries[] = {
	{"State", &troupe__cluster__nothing__descriptor,
		&troupe__cluster__cluster_state__descriptor},
	{0},
};

const struct troupe_aggregate sh_cluster_aggregate = {
	.name = SH_CLUSTER_TYPE,
	.state_size = sizeof(struct sh_cluster),
	.commands = commands,
	.queries = queries,
	.events = events,
	.done = sh_cluster_done,
	.decide = cluster_decide,
	.evolve = sh_cluster_evolve,
	.answer = sh_cluster_answer,
	.snapshot = &troupe__cluster__cluster_state__descriptor,
	.snapshot_version = 2, /* releases that write version 1 omit the nodes' identities */
	.save = sh_cluster_save,
	.restore = sh_cluster_restore,
};
