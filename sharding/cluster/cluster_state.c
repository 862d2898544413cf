/* cluster_state.c - the state of the aggregate "cluster": validation, lookups, applying events, and
 * snapshots. */
#include "sharding/cluster/cluster_state.h"

#include <inttypes.h>
#include <string.h>
#include <strings.h>

#include "proto/pack.h"
#include "runtime/base/array.h"
#include "runtime/base/printable.h"

/* ---- validation ---- */

bool sh_cluster_id_valid(const char *text)
{
	size_t size = strlen(text);
	return size == 32 && strspn(text, "0123456789abcdefABCDEF") == size;
}

bool sh_cluster_url_valid(const char *url)
{
	return strlen(url) <= SH_CLUSTER_URL_MAX && rt_is_printable_ascii(rt_bytes_str(url)) &&
	       strchr(url, ' ') == NULL && strstr(url, "://") != NULL;
}

bool sh_cluster_zone_valid(const char *zone)
{
	size_t size =
		strspn(zone, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ._-");
	return size <= SH_CLUSTER_ZONE_MAX && zone[size] == '\0';
}

bool sh_cluster_placement_valid(const Troupe__Cluster__Placement *placement, uint32_t shard_count)
{
	bool preferred = false;
	if (placement->shard > shard_count || placement->n_replicas == 0 ||
		placement->n_replicas > SH_CLUSTER_REPLICATION_MAX) {
		return false;
	}
	for (size_t i = 0; i < placement->n_replicas; i++) {
		uint64_t node = placement->replicas[i];
		if (node == 0 || (i > 0 && node <= placement->replicas[i - 1])) {
			return false;
		}
		preferred = preferred || node == placement->preferred;
	}
	return preferred;
}

static bool settings_valid(uint32_t replication, uint32_t moves_max, uint32_t dead_after_ms)
{
	return replication >= 1 && replication <= SH_CLUSTER_REPLICATION_MAX && moves_max >= 1 &&
	       moves_max <= SH_CLUSTER_MOVES_MAX && dead_after_ms >= SH_CLUSTER_DEAD_AFTER_MIN &&
	       dead_after_ms <= SH_CLUSTER_DEAD_AFTER_MAX;
}

bool sh_cluster_valid(const Troupe__Cluster__ClusterState *state)
{
	uint64_t last = 0;
	if (!sh_cluster_id_valid(state->cluster) || state->shard_count == 0 ||
		state->shard_count > SH_SHARDS_MAX ||
		!settings_valid(state->replication, state->moves_max, state->dead_after_ms) ||
		state->n_members == 0 || state->n_members > SH_CLUSTER_KNOWN_MAX ||
		state->n_placements != state->shard_count + 1) {
		return false;
	}
	for (size_t i = 0; i < state->n_members; i++) {
		const Troupe__Cluster__Member *member = state->members[i];
		if (member->node <= last || member->node >= state->next_node ||
			(unsigned)member->state > SH_NODE_LEFT) {
			return false;
		}
		last = member->node;
	}
	for (uint32_t i = 0; i <= state->shard_count; i++) {
		if (state->placements[i]->shard != i ||
			!sh_cluster_placement_valid(state->placements[i], state->shard_count)) {
			return false;
		}
	}
	return true;
}

/* ---- lookups ---- */

Troupe__Cluster__Member *sh_cluster_node(const Troupe__Cluster__ClusterState *state, uint64_t node)
{
	for (size_t i = 0; i < state->n_members; i++) {
		if (state->members[i]->node == node) {
			return state->members[i];
		}
	}
	return NULL;
}

const Troupe__Cluster__Member *sh_cluster_present(
	const Troupe__Cluster__ClusterState *state, uint64_t node, struct troupe_out *out)
{
	const Troupe__Cluster__Member *member = sh_cluster_node(state, node);
	if (member == NULL) {
		troupe_refuse(out, "node %" PRIu64 " is not a member", node);
	} else if (member->state == SH_NODE_LEFT) {
		troupe_refuse(out, "node %" PRIu64 " has left the cluster", node);
		member = NULL;
	}
	return member;
}

uint32_t sh_cluster_count(
	const Troupe__Cluster__ClusterState *state, Troupe__Cluster__NodeState wanted)
{
	uint32_t count = 0;
	for (size_t i = 0; i < state->n_members; i++) {
		count += state->members[i]->state == wanted;
	}
	return count;
}

uint32_t sh_cluster_size(const Troupe__Cluster__ClusterState *state)
{
	return (uint32_t)state->n_members - sh_cluster_count(state, SH_NODE_LEFT);
}

bool sh_cluster_same_zone(const Troupe__Cluster__Member *one, const Troupe__Cluster__Member *other)
{
	return one->zone[0] != '\0' && strcasecmp(one->zone, other->zone) == 0;
}

bool sh_cluster_holds(const Troupe__Cluster__Placement *placement, uint64_t node)
{
	return rt_array_has_u64(placement->replicas, placement->n_replicas, node);
}

uint32_t sh_cluster_load(const Troupe__Cluster__ClusterState *state, uint64_t node)
{
	uint32_t load = 0;
	for (size_t i = 0; i < state->n_placements; i++) {
		load += sh_cluster_holds(state->placements[i], node);
	}
	return load;
}

/* ---- memory of the state ---- */

static void *cluster_state_take(void *unused, size_t size)
{
	(void)unused;
	return troupe_alloc(size);
}

static void cluster_state_give(void *unused, void *block)
{
	(void)unused;
	troupe_free(block);
}

static ProtobufCAllocator allocator = {cluster_state_take, cluster_state_give, NULL};

static void cluster_state_drop(void *message)
{
	protobuf_c_message_free_unpacked(message, &allocator);
}

static void set_text(char **field, const char *text)
{
	if (*field != protobuf_c_empty_string) {
		troupe_free(*field);
	}
	*field = troupe_strdup(text);
}

void sh_cluster_done(void *state)
{
	struct sh_cluster *cluster = state;
	cluster_state_drop(cluster->at);
}

/* ---- events ---- */

/* Returns a shard's initial placement, whose only replica is on the founding node. */
static Troupe__Cluster__Placement *first_placement(uint32_t shard, uint64_t node)
{
	Troupe__Cluster__Placement placement = TROUPE__CLUSTER__PLACEMENT__INIT;
	placement.shard = shard;
	placement.replicas = &node;
	placement.n_replicas = 1;
	placement.preferred = node;
	return pr_copy(&placement.base, &allocator);
}

static bool apply_founded(struct sh_cluster *cluster, const Troupe__Cluster__ClusterFounded *event)
{
	if (cluster->at != NULL || event->founder == NULL || !sh_cluster_id_valid(event->cluster) ||
		event->shard_count == 0 || event->shard_count > SH_SHARDS_MAX ||
		event->founder->node != 1 || event->founder->state != SH_NODE_UP ||
		!settings_valid(event->replication, event->moves_max, event->dead_after_ms)) {
		return false;
	}
	Troupe__Cluster__ClusterState *at = troupe_alloc(sizeof(*at));
	troupe__cluster__cluster_state__init(at);
	set_text(&at->cluster, event->cluster);
	at->shard_count = event->shard_count;
	at->replication = event->replication;
	at->moves_max = event->moves_max;
	at->dead_after_ms = event->dead_after_ms;
	at->next_node = 2;
	at->members = troupe_alloc(sizeof(*at->members));
	at->members[0] = pr_copy(&event->founder->base, &allocator);
	at->n_members = 1;
	at->n_placements = at->shard_count + 1;
	at->placements = troupe_alloc(at->n_placements * sizeof(*at->placements));
	for (uint32_t i = 0; i <= at->shard_count; i++) {
		at->placements[i] = first_placement(i, 1);
	}
	cluster->at = at;
	return true;
}

/* If the member list is full, forgets the node with the lowest id that has left and holds no shard.
 * Returns false if there is no such node. */
static bool cluster_state_make_room(Troupe__Cluster__ClusterState *at)
{
	size_t i = 0;
	if (at->n_members < SH_CLUSTER_KNOWN_MAX) {
		return true;
	}
	while (i < at->n_members && (at->members[i]->state != SH_NODE_LEFT ||
					    sh_cluster_load(at, at->members[i]->node) > 0)) {
		i++;
	}
	if (i == at->n_members) {
		return false;
	}
	cluster_state_drop(at->members[i]);
	at->n_members--;
	memmove(&at->members[i], &at->members[i + 1], (at->n_members - i) * sizeof(*at->members));
	return true;
}

static bool apply_joined(
	Troupe__Cluster__ClusterState *at, const Troupe__Cluster__NodeJoined *event)
{
	if (event->member == NULL || event->member->node != at->next_node ||
		event->member->state != SH_NODE_UP || !cluster_state_make_room(at)) {
		return false;
	}
	at->members = troupe_realloc(at->members, (at->n_members + 1) * sizeof(*at->members));
	at->members[at->n_members++] = pr_copy(&event->member->base, &allocator);
	at->next_node++;
	return true;
}

static bool apply_announced(
	Troupe__Cluster__ClusterState *at, const Troupe__Cluster__NodeAnnounced *event)
{
	Troupe__Cluster__Member *member = sh_cluster_node(at, event->node);
	if (member == NULL || member->state == SH_NODE_LEFT) {
		return false;
	}
	set_text(&member->rpc, event->rpc);
	set_text(&member->peer, event->peer);
	if (event->identity[0] != '\0') {
		set_text(&member->identity, event->identity);
	}
	if (event->authority[0] != '\0') {
		set_text(&member->authority, event->authority);
	}
	if (event->zone != NULL) {
		set_text(&member->zone, event->zone->name);
	}
	if (event->build != NULL) {
		cluster_state_drop(member->build);
		member->build = pr_copy(&event->build->base, &allocator);
	}
	return true;
}

static bool apply_state(
	Troupe__Cluster__ClusterState *at, const Troupe__Cluster__NodeStateChanged *event)
{
	static const bool edges[SH_NODE_LEFT + 1][SH_NODE_LEFT + 1] = {
		[SH_NODE_UP] = {[SH_NODE_DRAINING] = true, [SH_NODE_DEAD] = true},
		[SH_NODE_DRAINING] = {[SH_NODE_UP] = true,
			[SH_NODE_DEAD] = true,
			[SH_NODE_LEFT] = true},
		[SH_NODE_DEAD] = {[SH_NODE_UP] = true,
			[SH_NODE_DRAINING] = true,
			[SH_NODE_LEFT] = true},
	};
	Troupe__Cluster__Member *member = sh_cluster_node(at, event->node);
	if (member == NULL || (unsigned)event->state > SH_NODE_LEFT ||
		!edges[member->state][event->state]) {
		return false;
	}
	member->drain = member->state == SH_NODE_DRAINING && event->state == SH_NODE_DEAD;
	member->state = event->state;
	return true;
}

static bool apply_placed(
	Troupe__Cluster__ClusterState *at, const Troupe__Cluster__ShardsPlaced *event)
{
	for (size_t i = 0; i < event->n_placements; i++) {
		const Troupe__Cluster__Placement *placed = event->placements[i];
		if (!sh_cluster_placement_valid(placed, at->shard_count)) {
			return false;
		}
		cluster_state_drop(at->placements[placed->shard]);
		at->placements[placed->shard] = pr_copy(&placed->base, &allocator);
	}
	return true;
}

static bool apply_configured(
	Troupe__Cluster__ClusterState *at, const Troupe__Cluster__ClusterConfigured *event)
{
	if (!settings_valid(event->replication, event->moves_max, event->dead_after_ms)) {
		return false;
	}
	at->replication = event->replication;
	at->moves_max = event->moves_max;
	at->dead_after_ms = event->dead_after_ms;
	return true;
}

static bool apply_upgraded(
	Troupe__Cluster__ClusterState *at, const Troupe__Cluster__ClusterUpgraded *event)
{
	if (event->feature_level <= at->feature_level) {
		return false;
	}
	at->feature_level = event->feature_level;
	set_text(&at->needed_version, event->needed_version);
	return true;
}

bool sh_cluster_evolve(void *state, const struct troupe_event *event)
{
	struct sh_cluster *cluster = state;
	const void *message = event->message;
	if (event->index == SH_CLUSTER_FOUNDED) {
		return apply_founded(cluster, message);
	}
	if (event->index == SH_CLUSTER_CARRIED) {
		sh_cluster_done(cluster);
		cluster->at = NULL;
		return sh_cluster_restore(cluster, message);
	}
	if (cluster->at == NULL) {
		return false;
	}
	switch (event->index) {
	case SH_CLUSTER_JOINED:
		return apply_joined(cluster->at, message);
	case SH_CLUSTER_ANNOUNCED:
		return apply_announced(cluster->at, message);
	case SH_CLUSTER_STATE_CHANGED:
		return apply_state(cluster->at, message);
	case SH_CLUSTER_PLACED:
		return apply_placed(cluster->at, message);
	case SH_CLUSTER_CONFIGURED:
		return apply_configured(cluster->at, message);
	case SH_CLUSTER_UPGRADED:
		return apply_upgraded(cluster->at, message);
	default:
		return false;
	}
}

/* ---- query and snapshots ---- */

bool sh_cluster_answer(
	const void *state, uint32_t query, const ProtobufCMessage *message, struct troupe_out *out)
{
	const struct sh_cluster *cluster = state;
	(void)query;
	(void)message;
	if (cluster->at == NULL) {
		return troupe_refuse(out, SH_CLUSTER_UNFOUNDED);
	}
	troupe_reply(out, &cluster->at->base);
	return true;
}

void sh_cluster_save(const void *state, struct troupe_out *out)
{
	const struct sh_cluster *cluster = state;
	Troupe__Cluster__ClusterState nothing = TROUPE__CLUSTER__CLUSTER_STATE__INIT;
	troupe_reply(out, cluster->at != NULL ? &cluster->at->base : &nothing.base);
}

bool sh_cluster_restore(void *state, const ProtobufCMessage *snapshot)
{
	struct sh_cluster *cluster = state;
	const Troupe__Cluster__ClusterState *saved = (const void *)snapshot;
	if (saved->cluster[0] == '\0') {
		return saved->n_members == 0 && saved->n_placements == 0;
	}
	if (!sh_cluster_valid(saved)) {
		return false;
	}
	cluster->at = pr_copy(snapshot, &allocator);
	return true;
}
