/* report.c - applies the cluster tables that the coordinator sends, and sends it this region's
 * reports. */
#include <stdlib.h>

#include "persistence/journal/writer.h"
#include "proto/field.h"
#include "proto/validate.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"
#include "sharding/cluster/reports.h"
#include "sharding/region/region_core.h"

#define REPORT_MS     500u
#define VERSION_FIELD 4u /* protobuf field number of the table version in a report */

/* ---- tables ---- */
static bool report_is_newer(
	const struct sh_region *region, const Troupe__Cluster__ClusterTable *table)
{
	const Troupe__Cluster__ClusterTable *now = region->report.table;
	return now == NULL || table->term > now->term ||
	       (table->term == now->term && table->version >= now->version);
}

static bool report_table_valid(
	const struct sh_region *region, const Troupe__Cluster__ClusterTable *table)
{
	return table->state != NULL && table->state->shard_count == region->options.shard_count &&
	       table->state->n_placements <= region->options.shard_count + 1;
}

static void report_take_routes(struct sh_region *region)
{
	const Troupe__Cluster__ClusterTable *table = region->report.table;
	for (size_t i = 0; i < table->n_routes; i++) {
		const Troupe__Cluster__Route *route = table->routes[i];
		if (sh_region_owns(region, route->shard)) {
			sh_leader_hint(
				sh_region_group(region, route->shard), route->leader, route->term);
		}
	}
	if (sh_region_owns(region, region->options.shard_count)) {
		sh_leader_hint(sh_region_group(region, region->options.shard_count),
			table->coordinator, table->term);
	}
}

static void report_look_at_nodes(struct sh_region *region)
{
	const Troupe__Cluster__ClusterState *state = region->report.table->state;
	const Troupe__Cluster__Member *self = sh_cluster_node(state, region->options.node);
	if (self != NULL) {
		region->report.leaving = self->drain || self->state == SH_NODE_DRAINING;
	}
	region->report.several = sh_cluster_size(state) > 1;
}

void sh_region_put_meta(struct sh_region *region, struct rt_bytes key, struct rt_bytes value)
{
	if (sh_region_is_dropped(region)) {
		return;
	}
	struct ps_round *round = region->count == 0 ? NULL : sh_rounds_join(&region->groups[0]);
	if (round == NULL || ps_round_add_meta(round, key, value) != RT_OK) {
		rt_log(RT_LOG_WARN, "region",
			"out of memory: cannot save the cluster's %.*s in the store", (int)key.size,
			(const char *)key.data);
	}
}

Troupe__Cluster__ClusterTable *sh_region_stored_table(struct ps_store *store)
{
	struct rt_bytes row = {0};
	if (ps_store_meta_get(store, rt_bytes_str(SH_TABLE_KEY), &row, NULL) != RT_OK) {
		return NULL;
	}
	Troupe__Cluster__ClusterTable *table =
		pr_validate_unpack(&troupe__cluster__cluster_table__descriptor, NULL, row);
	rt_bytes_free(row);
	if (table != NULL && table->state == NULL) {
		troupe__cluster__cluster_table__free_unpacked(table, NULL);
		return NULL;
	}
	return table;
}

bool sh_region_stored_has_peers(struct ps_store *store)
{
	Troupe__Cluster__ClusterTable *table = sh_region_stored_table(store);
	bool several = table != NULL && sh_cluster_size(table->state) > 1;
	troupe__cluster__cluster_table__free_unpacked(table, NULL);
	return several;
}

void sh_report_table(struct sh_region *region, struct rt_bytes packed)
{
	Troupe__Cluster__ClusterTable *table =
		pr_validate_unpack(&troupe__cluster__cluster_table__descriptor, NULL, packed);
	if (table == NULL || !report_table_valid(region, table) ||
		!report_is_newer(region, table)) {
		troupe__cluster__cluster_table__free_unpacked(table, NULL);
		return;
	}
	bool changed = region->report.table == NULL ||
		       region->report.table->version != table->version ||
		       region->report.table->term != table->term;
	sh_report_done(region);
	region->report.table = table;
	sh_gossip_table(region, table->version, packed);
	report_take_routes(region);
	report_look_at_nodes(region);
	if (changed) {
		sh_report_soon(region);
	}
	if (changed && rt_thread_index(region->host.thread) == 0) {
		/* Store the table, so that the node knows its peers after a restart. Skip a table
		 * older than the stored one, which another node may relay after a start. */
		if (table->version >= region->gossip.version) {
			sh_region_put_meta(region, rt_bytes_str(SH_TABLE_KEY), packed);
		}
		region->options.table(region->options.arg, table->state);
	}
}

const Troupe__Cluster__Placement *sh_report_target(const struct sh_region *region, uint32_t shard)
{
	if (region->report.table == NULL || shard >= region->report.table->state->n_placements) {
		return NULL;
	}
	return region->report.table->state->placements[shard];
}

void sh_report_done(struct sh_region *region)
{
	troupe__cluster__cluster_table__free_unpacked(region->report.table, NULL);
	region->report.table = NULL;
}

/* ---- reports ---- */
struct report_buffer {
	Troupe__Cluster__NodeReport report;
	Troupe__Cluster__ReplicaReport **list; /* pointers to the `replica` of each entry */
	struct report_entry {
		Troupe__Cluster__ReplicaReport replica;
		uint64_t nodes[SH_MEMBERS_MAX], match[SH_MEMBERS_MAX], silent[SH_MEMBERS_MAX];
		protobuf_c_boolean votes[SH_MEMBERS_MAX];
	} *entries;
};

/* Reports the committed members. An uncommitted change may never take effect, and a draining node
 * must not leave before it does. */
static void report_describe_members(const struct sh_raft *raft, struct report_entry *entry)
{
	Troupe__Cluster__ReplicaReport *out = &entry->replica;
	const struct sh_raft_set *set = sh_raft_members_at(raft, raft->commit);
	const struct sh_members *now = &sh_raft_members(raft)->members;
	for (int i = 0; i < set->members.count; i++) {
		int at = sh_members_find(now, set->members.node[i]);
		bool self = set->members.node[i] == raft->settings.node;
		entry->nodes[i] = set->members.node[i];
		entry->votes[i] = (set->members.voters >> i & 1) != 0;
		entry->match[i] = self ? raft->stored : at < 0 ? 0 : raft->lead.peers[at].match;
		entry->silent[i] = self || at < 0 ? 0 : raft->now - raft->lead.peers[at].heard_at;
	}
	out->leading = true;
	out->members_index = set->index;
	out->n_nodes = out->n_votes = out->n_match = out->n_silent_ms = set->members.count;
	out->nodes = entry->nodes;
	out->votes = entry->votes;
	out->match = entry->match;
	out->silent_ms = entry->silent;
}

static bool report_describe(const struct sh_group *group, struct report_entry *entry)
{
	Troupe__Cluster__ReplicaReport *out = &entry->replica;
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	const struct sh_raft_set *set = sh_raft_members(raft);
	if (raft->removed || sh_members_find(&set->members, raft->settings.node) < 0) {
		return false;
	}
	troupe__cluster__replica_report__init(out);
	out->shard = group->shard.index;
	out->term = raft->term;
	out->leader = raft->leader;
	out->commit = group->serve.committed;
	out->last = raft->last;
	if (group->serve.state == SH_SERVING) {
		report_describe_members(raft, entry);
	}
	return true;
}

static void report_fill(struct sh_region *region, struct report_buffer *buffer)
{
	uint32_t count = region->count;
	troupe__cluster__node_report__init(&buffer->report);
	buffer->list = RT_MUST(calloc(count + 1u, sizeof(*buffer->list)));
	buffer->entries = RT_MUST(calloc(count + 1u, sizeof(*buffer->entries)));
	for (uint32_t i = 0; i < count; i++) {
		struct report_entry *entry = &buffer->entries[buffer->report.n_replicas];
		if (report_describe(&region->groups[i], entry)) {
			buffer->list[buffer->report.n_replicas++] = &entry->replica;
		}
	}
	const char *rpc = "";
	const char *peer = "";
	region->options.addresses(region->options.arg, &rpc, &peer);
	buffer->report.replicas = buffer->list;
	buffer->report.node = region->options.node;
	buffer->report.worker = rt_thread_index(region->host.thread);
	buffer->report.workers = region->options.thread_count;
	buffer->report.version = region->report.table == NULL ? 0 : region->report.table->version;
	buffer->report.instance = region->options.instance;
	buffer->report.space_low = region->host.read_only;
	buffer->report.sick = region->disk.ailment != PS_WELL;
	const struct sh_wire *wire = region->options.wire;
	buffer->report.relays = wire != NULL && wire->relays != NULL && wire->relays(wire->arg);
	if (region->options.coordinator != NULL) {
		buffer->report.build = region->options.coordinator->build;
		const char *zone = region->options.coordinator->zone;
		buffer->report.zone = (char *)(uintptr_t)(zone != NULL ? zone : "");
	}
	buffer->report.rpc = (char *)(uintptr_t)rpc; /* protobuf-c only reads it */
	buffer->report.peer = (char *)(uintptr_t)peer;
}

static bool report_is_up(const struct sh_region *region, uint64_t node)
{
	return node == region->options.node ||
	       rt_array_has_u64(region->report.up, region->report.up_count, node);
}

void sh_report_link(struct sh_region *region, uint64_t node, bool up)
{
	uint32_t kept = 0;
	for (uint32_t i = 0; i < region->report.up_count; i++) {
		if (region->report.up[i] != node) {
			region->report.up[kept++] = region->report.up[i];
		}
	}
	region->report.up_count = kept;
	if (up && kept < SH_UP_MAX) {
		region->report.up[region->report.up_count++] = node;
		sh_report_soon(region);
	}
}

/* Returns the node believed to run the coordinator, or 0 if it is unknown or unreachable. */
static uint64_t report_coordinator(const struct sh_region *region)
{
	uint32_t meta = region->options.shard_count;
	uint64_t node = region->report.table == NULL ? 0 : region->report.table->coordinator;
	if (sh_region_owns(region, meta)) {
		const struct sh_group *group = &region->groups[meta / region->options.thread_count];
		node = sh_reports_recipient(region->options.node, node, sh_leader_of(group));
	}
	return report_is_up(region, node) ? node : 0;
}

static void report_deliver(struct sh_region *region, uint64_t to, struct rt_bytes frame)
{
	uint32_t thread = region->options.shard_count % region->options.thread_count;
	if (to != region->options.node) {
		const struct sh_wire *wire = region->options.wire;
		if (wire != NULL) {
			/* reports are repeated */
			(void)wire->send(wire->arg, to, SH_LANE_CALL, frame);
		}
	} else if (thread == rt_thread_index(region->host.thread)) {
		sh_coord_report(region, to, rt_bytes_of(frame.data + 1, frame.size - 1));
	} else {
		region->options.to_thread(region->options.arg, thread, frame);
	}
}

/* Sends the message to the node `to`. If `to` is 0, because no coordinator is known, sends it to
 * all reachable nodes. */
static void report_send(struct sh_region *region, uint64_t to, enum sh_frame_kind kind,
	const ProtobufCMessage *message)
{
	uint8_t *bytes = malloc(1 + protobuf_c_message_get_packed_size(message));
	if (bytes == NULL) {
		return; /* The next report replaces the dropped message. */
	}
	bytes[0] = (uint8_t)kind;
	struct rt_bytes frame = rt_bytes_of(bytes, 1 + protobuf_c_message_pack(message, bytes + 1));
	for (uint32_t i = 0; to == 0 && i < region->report.up_count; i++) {
		report_deliver(region, region->report.up[i], frame);
	}
	if (to != 0) {
		report_deliver(region, to, frame);
	}
	free(bytes);
}

/* Samples each group's commit offset at intervals. The status reports a follower as behind if its
 * log has not reached the older of the last two samples. */
static void report_note_commits(struct sh_region *region, uint64_t now_ms)
{
	for (uint32_t i = 0; i < region->count; i++) {
		struct sh_group *group = &region->groups[i];
		if (now_ms >= group->past_commit.at_ms + REPORT_MS) {
			group->past_commit.older = group->past_commit.newer;
			group->past_commit.newer = group->serve.committed;
			group->past_commit.at_ms = now_ms;
		}
	}
}

void sh_report_tick(struct sh_region *region, uint64_t now_ms)
{
	if (region->report.soon || now_ms >= region->report.at_ms) {
		region->report.soon = false;
		region->report.at_ms = now_ms + REPORT_MS;
		report_note_commits(region, now_ms);
		sh_gossip_tick(region, now_ms);
		struct report_buffer buffer;
		report_fill(region, &buffer);
		report_send(
			region, report_coordinator(region), SH_FRAME_REPORT, &buffer.report.base);
		free(buffer.list);
		free(buffer.entries);
	}
}

/* ---- relaying the table to a node that missed it ---- */
/* Sets *out to the version of the cluster's table that the reporting node has. Returns false if the
 * report is malformed. */
static bool report_version(struct rt_bytes report, uint64_t *out)
{
	struct pr_field field;
	int more;
	*out = 0;
	while ((more = pr_field_next(&report, &field)) > 0) {
		if (field.number == VERSION_FIELD) {
			*out = field.value;
		}
	}
	return more == 0;
}

void sh_report_relay(struct sh_region *region, uint64_t from, struct rt_bytes report)
{
	const Troupe__Cluster__ClusterTable *table = region->report.table;
	uint64_t version;
	if (table == NULL || table->coordinator == region->options.node ||
		from == region->options.node || !report_version(report, &version) ||
		version >= table->version) {
		return;
	}
	report_send(region, from, SH_FRAME_TABLE, &table->base);
}
