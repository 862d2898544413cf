/*
 * region.h - a region: the Raft groups that one shard thread owns, and that thread's router for
 * calls to any entity of the cluster.
 *
 * If this node leads the entity's shard, a call goes to the entity. Otherwise the call is
 * forwarded, once, to the presumed leader. While no leader is known, calls are held, up to a limit
 * of number and time.
 *
 * At the end of each *turn* (one iteration of the thread's loop), the records that entities wrote
 * are proposed group by group, and go to the writer as one batch, a *round*. All messages for one
 * peer leave as one frame. When the round is durable, the replicas report what is committed, the
 * records go to the indexer, and the waiting responses are sent.
 *
 * A node has a replica object for every group; if the node is not a member, that replica is empty
 * and idle. The group after the last shard is the *meta group*, which stores the cluster's own
 * entities. Its leader runs the coordinator.
 *
 * An empty replica costs 2 KB, and saves a life cycle for a node that is no member. A node that
 * cannot read a shard's events does not lead that shard, or it would decide on incomplete states.
 *
 * Threads: call sh_region_open and sh_region_free while the shard threads are not running, and
 *          everything else on the region's thread.
 */
#ifndef SHARDING_REGION_REGION_H
#define SHARDING_REGION_REGION_H

#include <stdatomic.h>

#include "actors/consumer/consumers.h"
#include "actors/consumer/process/processes.h"
#include "actors/consumer/runs/runs.h"
#include "actors/entity/shard.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/cluster/coordinator.h"
#include "sharding/region/pace.h"
#include "sharding/region/tail.h"
#include "sharding/replica/replica.h"
#include "sharding/transport/wire.h"

/* The key of the metadata row that holds the newest cluster table. */
#define SH_TABLE_KEY "table"

struct sh_region;

/* Says whether a replica's committed offset follows the commits of its leader. */
enum sh_freshness {
	/* The replica has just started, or has heard of commits that it has not received. */
	SH_BEHIND,
	SH_IN_STEP,
	/* The replica was in step and now knows no leader, so others may be committing without it. */
	SH_LEADERLESS
};

struct sh_region_options {
	/* Template for the region's host: thread, registry, store, writer and so on. */
	struct ac_host host;
	uint32_t shard_count, thread_count;
	/* The committed offset of each group of the node; the region writes those of its own
	 * groups. */
	_Atomic uint64_t *committed;
	/* For each Raft group on this node, an offset from which all committed records have the
	 * same term (history.h). The array is shared: each region writes only the entries of its
	 * own groups. */
	_Atomic uint64_t *since;
	/* For each Raft group on this node, an enum sh_freshness. Shared like `since`. */
	_Atomic uint8_t *freshness;
	/* Counts the calls in flight on the node, forwarded calls included. */
	_Atomic uint64_t *calls;
	/* The node's rate limit for log reads on behalf of lagging peers. */
	struct sh_pace *pace;
	/* For each group of the node, the state that guards its committed records against a leader
	 * with a diverged log (divergence.h). May be NULL. */
	struct sh_divergence *divergences;
	struct sh_tails *tails;         /* the node's cache of newly committed records, for feeds */
	struct ac_processes *processes; /* the process managers of this thread; may be NULL */
	struct ac_runs *runs;           /* drives the runs of this thread; may be NULL */
	/* Options for the consumer service, of which each group gets an instance. The region fills
	 * in `thread`, `shard` and `is_open`. If `load` is NULL, there is no such service. */
	struct ac_consumers_options consumers;

	/* ---- this node ---- */
	uint64_t node;
	bool founder;      /* new groups start with this node as their only member */
	bool is_refilling; /* the store is being refilled from peers (sh_region_unfilled) */
	/* Raft election timeout and heartbeat interval; 0 means 1,000 and 100. */
	uint32_t election_ms, heartbeat_ms;
	uint32_t mark_every, cache_bytes; /* passed to each replica (struct sh_replica_options) */
	uint64_t seed, instance;
	/* a random key, used only to derive each shard's secret, which seeds its commands'
	 * `random` */
	uint64_t secret[2];
	const struct sh_wire *wire; /* sends frames to other nodes; NULL for a standalone node */
	/* The coordinator's options, used by the region that owns the meta group. NULL if no
	 * coordinator is to run. */
	const struct sh_coordinator_options *coordinator;
	/* Returns the URLs that this node advertises to clients (rpc) and to other nodes (peer).
	 * They stay valid until the next call. */
	void (*addresses)(void *arg, const char **rpc, const char **peer);

	/* ---- callbacks, which run on the region's thread ---- */
	/* Reports that a write to the store failed. Called at most once per region. */
	void (*failed)(void *arg, rt_err err);
	/* Reports that records were committed during this loop turn. */
	void (*progressed)(void *arg);
	/* Passes a frame of the CALL lane to another shard thread of this node. The callback must
	 * copy the frame. */
	void (*to_thread)(void *arg, uint32_t thread, struct rt_bytes frame);
	/* Delivers, through sh_region_frame, the peers' messages that are queued for this thread.
	 * Called before the replicas check their timeouts. May be NULL if messages are never
	 * queued. */
	void (*drain)(void *arg, struct rt_thread *thread);
	/* Delivers a feed frame from another node; an empty frame means that the node became
	 * unreachable. Set only for the region of thread 0, and NULL if there are no feeds. */
	void (*feed)(void *arg, uint64_t node, struct rt_bytes frame);
	/* Serves a worker's call that the node `forwarder` has forwarded. The call's `done` runs
	 * once, on any thread. NULL if there are no workers. */
	void (*work)(void *arg, struct ac_call *call, uint64_t forwarder);
	/* Reports that a node which may have forwarded such calls is unreachable or stopping. Set
	 * only for the region of thread 0. */
	void (*work_lost)(void *arg, uint64_t forwarder);
	/* `table` delivers the state of a newer cluster table. `members` delivers a newer state
	 * that another node gossiped, of which only the members may be used. The state is borrowed
	 * for the call. Only the region of thread 0 calls them. */
	void (*table)(void *arg, const Troupe__Cluster__ClusterState *state);
	void (*members)(void *arg, const Troupe__Cluster__ClusterState *state);
	/* Reports the members of each Raft group, as its replica knows them, once a second. May be
	 * NULL. */
	void (*neighbours)(void *arg, const uint64_t *nodes, size_t count);
	/* Submits the command of a schedule that has fired. Its entity may be in any shard. The
	 * call's `done` runs once, on any thread. */
	void (*submit)(void *arg, struct ac_call *call);
	/* Refreshes this node's copy of the catalog of workers' types. `done` runs once, on any
	 * thread; `sure` is false if the catalog could not be read. The callback is NULL if workers
	 * cannot declare types. */
	void (*catalog)(void *arg, void (*done)(void *arg, bool sure), void *done_arg);
	/* Invalidates the type's snapshots, as ac_retire_snapshots in actors/checks/state_checks.h
	 * describes. NULL disables the checks that compare snapshots with replays. */
	void (*retire)(void *arg, const struct ac_type *type, uint32_t count);
	void *arg;
};

rt_err sh_region_open(
	const struct sh_region_options *options, struct sh_region **out, struct rt_errinfo *info);
/* Frees a region that was stopped with sh_region_stop, or never started. */
void sh_region_free(struct sh_region *region);

/* Starts every replica of the region. Calls done(arg) once all groups in which this node is the
 * only member are serving. */
void sh_region_start(struct sh_region *region, void (*done)(void *arg), void *arg);
/* Routes a call from one of this node's own clients. Its hash and shard must be set
 * (sh_region_address). The call is always completed through host.answered, possibly before this
 * function returns. */
void sh_region_call(struct sh_region *region, struct ac_call *call);
/* A worker's call that is forwarded to another node has no entity. So it travels as a call for
 * shard 0, which keeps the calls of a connection in order, and two fields of entities' calls carry
 * the node that is to serve it and the id of the worker's connection. */
static inline void sh_work_address(struct ac_call *call, uint64_t node, uint64_t connection)
{
	call->shard = 0;
	call->in.expected = node;
	call->in.after = connection;
}
static inline uint64_t sh_work_node(const struct ac_call *call)
{
	return call->in.expected;
}
static inline uint64_t sh_work_connection_id(const struct ac_call *call)
{
	return call->in.after;
}
/* Validates the names and sizes in a call. Returns false, with the error set as the call's
 * response, if one is invalid. Does not check that the type exists; the region does that later. */
bool sh_calls_check(const struct ac_registry *registry, uint32_t shard_count, struct ac_call *call);
/* Returns false, with `code` and the fix as the call's response, if the call's operation needs a
 * feature that is off. */
bool sh_calls_check_feature(
	const struct ac_registry *registry, struct ac_call *call, uint32_t code);
/* Sets call->hash and call->shard from the call's operation, type and id. The cluster's own
 * entities map to the meta group. */
void sh_region_place(struct ac_call *call, uint32_t shard_count);
/* Looks up the call in the table of operations, and then sets its hash and shard with
 * sh_region_place. */
void sh_region_address(struct ac_call *call, uint32_t shard_count);
/* Returns the number of the Raft group that holds the entity: its shard's number, or shard_count
 * for the meta group. */
uint32_t sh_region_shard_of(struct rt_bytes type, struct rt_bytes id, uint32_t shard_count);
/* The question and result of sh_region_locate: which node a feed should read a shard from, when
 * this node's log does not (yet) reach the feed's offset. */
struct sh_location {
	uint32_t shard; /* in: a shard that this thread owns */
	uint64_t offset;
	/* True if this node's own replica is still growing towards the offset, so that only the
	 * leader is worth asking. */
	bool here;
	uint64_t exclude; /* in: a node to avoid because its last read failed, or 0 */
	uint64_t node;    /* out: the node to read from; 0 if none is known and reachable */
	/* Out: true if this node certainly leads, and its log ends before `offset`, so that the
	 * offset was never committed. */
	bool past_end;
};
void sh_region_locate(struct sh_region *region, struct sh_location *place);
/* Handles a frame from another node, borrowed for the call. Skips the messages in it that belong to
 * other shard threads. */
void sh_region_frame(
	struct sh_region *region, uint64_t from, enum sh_lane lane, struct rt_bytes frame);
/* Returns a bit mask of the shard threads that must see this frame: bit i for thread i. The mask is
 * never 0. thread_count is at most 64. */
uint64_t sh_region_frame_threads(
	enum sh_lane lane, struct rt_bytes frame, uint32_t shard_count, uint32_t thread_count);
/* Tells the region that a node became reachable (up) or unreachable. */
void sh_region_link(struct sh_region *region, uint64_t node, bool up);
/* Transfers the leadership of each of the region's groups to another voter. Calls done(arg) when
 * nothing is left to transfer, or after timeout_ms. */
void sh_region_transfer(
	struct sh_region *region, uint32_t timeout_ms, void (*done)(void *arg), void *arg);
/* Adds a copy of a metadata row to the region's next write to the store. There is no notification
 * when the row is durable. */
void sh_region_put_meta(struct sh_region *region, struct rt_bytes key, struct rt_bytes value);
/* Reads the newest cluster table from the store; blocks. Returns NULL if there is no readable table
 * with a state. The caller frees the table with protobuf-c. */
Troupe__Cluster__ClusterTable *sh_region_stored_table(struct ps_store *store);
/* Returns true if the stored cluster table lists several nodes that have not left; blocks. */
bool sh_region_stored_has_peers(struct ps_store *store);

/* Stops serving: fails all waiting calls with the reason `why`, and starts no more reads or
 * writes. */
void sh_region_drop(struct sh_region *region, const char *why);
/* Ends long polls and background reads, ahead of a shutdown. Other calls are still served. */
void sh_region_end_polls(struct sh_region *region);
/* Frees the region's entities. Call it after sh_region_drop, once no read is in flight. */
void sh_region_stop(struct sh_region *region);
/* Returns the host of the region's entities; any thread may read its counters. */
struct ac_host *sh_region_host(struct sh_region *region);
/* Appends the region's quarantined entities to out, as a JSON array. */
void sh_region_quarantined(struct sh_region *region, struct pr_buffer *out);
/* Appends the timer statistics of the shards that the region leads to out, as a JSON object. */
void sh_region_timers(const struct sh_region *region, struct pr_buffer *out);
/* Appends a JSON object about the transactions of the shards that the region leads. */
void sh_region_together(const struct sh_region *region, struct pr_buffer *out);
/* Returns the shard's replica, or NULL if another thread owns the shard. For the status and the
 * simulator's checks. */
const struct sh_replica *sh_region_replica(const struct sh_region *region, uint32_t shard);
/* Returns a sum over the region's shards: the number of entities that the shard's last sweep
 * skipped, plus 1 if that sweep failed. */
uint64_t sh_region_sweeps_missed(const struct sh_region *region);
bool sh_region_serves(const struct sh_region *region, uint32_t shard);
/* Returns how many of the region's groups have no known leader that can be reached, or are led by
 * this node but not served yet. */
uint32_t sh_region_leaderless(const struct sh_region *region);
/* Returns how many groups of a region that is being refilled still lack records or a leader. Any
 * thread may call it. */
uint32_t sh_region_unfilled(const struct sh_region *region);
/* Appends the JSON members "groups":{...},"followers":[...] to out: statistics of the region's
 * groups, and the lag of each follower in the groups that this node leads. */
void sh_region_status(const struct sh_region *region, struct pr_buffer *out);
/* Appends the JSON members "replication":N,"nodes":[...] and a comma to out, listing the other
 * nodes in the newest cluster table. Appends nothing until a table has arrived. */
void sh_region_nodes(const struct sh_region *region, struct pr_buffer *out);
/* Returns for how many ms the region's thread has been stalled, measured by how overdue a timer is
 * that fires four times a second. Any thread may call it. */
uint64_t sh_region_stall_ms(const struct sh_region *region, uint64_t now_ms);

#endif
