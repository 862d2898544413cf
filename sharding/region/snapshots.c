/*
 * snapshots.c - sends entity snapshots from a shard's leader to the nodes that may lead next.
 * Without a snapshot, a new leader reads an entity's whole history before it responds to the first
 * command.
 *
 * Correctness does not depend on these snapshots. They are sent once, on the CALL lane, and a
 * receiver that cannot use them drops them. A snapshot that arrives before its record is known to
 * be committed waits for the commit.
 *
 * In a leadership transfer, the target gets the current states of the entities in use, and keeps
 * them in memory for the calls that follow. Otherwise a node that missed a few seconds of snapshots
 * would read hundreds of events for each entity.
 */
#include <stdlib.h>
#include <string.h>

#include "proto/validate.h"
#include "sharding/region/region_core.h"

#define STATE_MAX   (64u * 1024u)   /* larger states are not sent: they would delay calls */
#define WAITING_MAX (1024u * 1024u) /* most bytes of received snapshots in a region */
/* only one in every EACH snapshots of an entity is sent to the nodes that may lead next */
#define EACH        2u
#define HANDED_MS   5000u /* how long a transferred snapshot stays in memory */

struct sh_snapshot {
	struct sh_snapshot *next;
	struct ps_snapshot snapshot; /* snapshot.state points into `bytes`, after the pid */
	struct rt_bytes pid;
	size_t size;
	uint64_t until_ms; /* when to free this struct; 0 means as soon as the snapshot is stored */
	bool staged;
	uint8_t bytes[];
};

/* Returns true if a sweep or a patch may have removed or changed events from which the snapshot at
 * the log offset `offset` was built. */
static bool snapshots_is_outdated(const struct sh_group *group, uint64_t offset)
{
	const struct ps_sweep_status sweeps =
		ps_sweep_status_of(group->region->host.store, group->shard.index);
	return offset <= sweeps.newest || offset <= sweeps.needed || offset <= sweeps.patched;
}

/* ---- sending ---- */
static bool snapshots_is_due(const struct sh_region *region, uint64_t seq)
{
	uint64_t every = region->host.snapshot_every;
	return seq % (EACH * every) < every;
}

void sh_snapshots_send(struct ac_host *host, struct ac_shard *shard, struct rt_bytes pid,
	const struct ps_snapshot *snapshot)
{
	struct sh_region *region = (struct sh_region *)(void *)host;
	const struct sh_group *group = sh_region_group(region, shard->index);
	const struct sh_members *set = &sh_raft_members(sh_replica_raft(group->replica))->members;
	uint64_t transfer_target = group->transfer.to;
	/* Send followers no snapshot whose events a sweep or an erasure may have changed. A
	 * follower that has not received the erasure yet would store the changed state beside the
	 * old events, and a recovery from that node would use that state. */
	if (set->count < 2 || snapshot->state.size > STATE_MAX ||
		(transfer_target == 0 && !snapshots_is_due(region, snapshot->seq)) ||
		snapshots_is_outdated(group, snapshot->offset)) {
		return;
	}
	Troupe__Cluster__EntitySnapshot one = TROUPE__CLUSTER__ENTITY_SNAPSHOT__INIT;
	one.shard = shard->index;
	one.pid = (ProtobufCBinaryData){pid.size, (uint8_t *)(uintptr_t)pid.data};
	one.seq = snapshot->seq;
	one.offset = snapshot->offset;
	one.version = snapshot->version;
	one.handed = transfer_target != 0;
	one.state = (ProtobufCBinaryData){
		snapshot->state.size, (uint8_t *)(uintptr_t)snapshot->state.data};
	Troupe__Cluster__EntitySnapshot *list[] = {&one};
	Troupe__Cluster__EntitySnapshots message = TROUPE__CLUSTER__ENTITY_SNAPSHOTS__INIT;
	message.n_list = 1;
	message.list = list;
	size_t size = troupe__cluster__entity_snapshots__get_packed_size(&message);
	for (int i = 0; i < set->count; i++) {
		if (set->node[i] == region->options.node ||
			(transfer_target != 0 && set->node[i] != transfer_target)) {
			continue;
		}
		/* Concatenated protobuf messages parse as one message with a longer list. */
		uint8_t *at = sh_outgoing_alloc(
			&region->outgoing, set->node[i], SH_OUTGOING_SNAPSHOTS, size);
		if (at != NULL) {
			troupe__cluster__entity_snapshots__pack(&message, at);
		}
	}
}

/* ---- receiving ---- */
static struct sh_snapshot *snapshots_copy(const Troupe__Cluster__EntitySnapshot *from)
{
	size_t size = sizeof(struct sh_snapshot) + from->pid.len + from->state.len;
	struct sh_snapshot *kept = malloc(size);
	if (kept == NULL) {
		return NULL;
	}
	/* Assign the struct first, because `bytes` may begin in its trailing padding. */
	*kept = (struct sh_snapshot){.size = size};
	memcpy(kept->bytes, from->pid.data, from->pid.len);
	rt_bytes_put(kept->bytes + from->pid.len, rt_bytes_of(from->state.data, from->state.len));
	kept->pid = rt_bytes_of(kept->bytes, from->pid.len);
	kept->snapshot = (struct ps_snapshot){.seq = from->seq,
		.offset = from->offset,
		.version = from->version,
		.state = rt_bytes_of(kept->bytes + from->pid.len, from->state.len)};
	return kept;
}

static void snapshots_take(struct sh_region *region, const Troupe__Cluster__EntitySnapshot *one)
{
	if (!sh_region_owns(region, one->shard) || one->pid.len == 0 || one->pid.len > PS_PID_MAX ||
		one->seq == 0 || one->offset == 0 || one->state.len > STATE_MAX) {
		return;
	}
	struct sh_group *group = sh_region_group(region, one->shard);
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	/* Drop an entity's snapshot that is ahead of this replica's log: it could be stored only
	 * once its record is committed here, and newer snapshots will follow. */
	if (group->serve.committed == 0 || raft->install.running || one->offset > raft->last ||
		region->snapshot_bytes > WAITING_MAX) {
		return;
	}
	struct sh_snapshot *kept = snapshots_copy(one);
	if (kept == NULL) {
		return;
	}
	kept->until_ms = one->handed ? sh_region_now_ms(region) + HANDED_MS : 0;
	kept->next = group->snapshots;
	group->snapshots = kept;
	region->snapshot_bytes += kept->size;
	/* Store the snapshot now if its record is already committed. */
	sh_snapshots_committed(group);
}

void sh_snapshots_frame(struct sh_region *region, struct rt_bytes body)
{
	const ProtobufCMessageDescriptor *type = &troupe__cluster__entity_snapshots__descriptor;
	Troupe__Cluster__EntitySnapshots *message = pr_validate_unpack(type, NULL, body);
	for (size_t i = 0; message != NULL && i < message->n_list; i++) {
		snapshots_take(region, message->list[i]);
	}
	troupe__cluster__entity_snapshots__free_unpacked(message, NULL);
}

static void snapshots_drop_at(struct sh_group *group, struct sh_snapshot **at)
{
	struct sh_snapshot *kept = *at;
	*at = kept->next;
	group->region->snapshot_bytes -= kept->size;
	free(kept);
}

void sh_snapshots_committed(struct sh_group *group)
{
	struct sh_snapshot **at = &group->snapshots;
	while (*at != NULL) {
		struct sh_snapshot *kept = *at;
		const bool is_outdated = snapshots_is_outdated(group, kept->snapshot.offset);
		if (!kept->staged && !is_outdated &&
			kept->snapshot.offset <= group->serve.committed) {
			ps_stage_snapshot(group->region->host.stage, group->shard.index, kept->pid,
				&kept->snapshot);
			kept->staged = true;
		}
		if (is_outdated || (kept->staged && kept->until_ms == 0)) {
			snapshots_drop_at(group, at);
		} else {
			at = &kept->next;
		}
	}
}

const struct ps_snapshot *sh_snapshots_known(
	struct ac_host *host, const struct ac_shard *shard, struct rt_bytes pid)
{
	struct sh_region *region = (struct sh_region *)(void *)host;
	const struct sh_group *group = sh_region_group(region, shard->index);
	const struct sh_snapshot *kept = group->snapshots; /* the list is newest first */
	while (kept != NULL && (kept->snapshot.offset > group->serve.committed ||
				       !rt_bytes_equal(kept->pid, pid))) {
		kept = kept->next;
	}
	return kept == NULL || snapshots_is_outdated(group, kept->snapshot.offset)
		       ? NULL
		       : &kept->snapshot;
}

void sh_snapshots_tick(struct sh_region *region)
{
	uint64_t now_ms = sh_region_now_ms(region);
	for (uint32_t i = 0; region->snapshot_bytes > 0 && i < region->count; i++) {
		struct sh_snapshot **at = &region->groups[i].snapshots;
		while (*at != NULL) {
			if ((*at)->until_ms != 0 && (*at)->until_ms <= now_ms) {
				snapshots_drop_at(&region->groups[i], at);
			} else {
				at = &(*at)->next;
			}
		}
	}
}

void sh_snapshots_drop(struct sh_group *group)
{
	while (group->snapshots != NULL) {
		snapshots_drop_at(group, &group->snapshots);
	}
}
