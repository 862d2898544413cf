/*
 * region.h - the groups of one worker, and the worker's door to all entities of the cluster.
 *
 * A call for an entity whose shard this node leads goes to the entity. Any other is forwarded once
 * to the node that is believed to lead; while none is known to, it is held, bounded in number and
 * time. At the end of each loop turn the records that entities wrote are proposed group by group
 * and submitted as one round, and everything for one peer leaves as one frame; when the round is
 * durable the replicas say what is committed, the records go to the indexer and the held answers
 * leave.
 *
 * A node has a replica of every group; where it is no member that replica is empty and waits. The
 * group after the last shard is the cluster's own ("meta"); the node that leads it coordinates.
 *
 * Threads: open and free before the workers run or after they stopped; everything else on the
 *          worker.
 */
#ifndef SHARDING_REGION_REGION_H
#define SHARDING_REGION_REGION_H

#include <stdatomic.h>

#include "actors/consumer/consumers.h"
#include "actors/entity/shard.h"
#include "actors/process/processes.h"
#include "sharding/cluster/coordinator.h"
#include "sharding/region/pace.h"
#include "sharding/region/tail.h"
#include "sharding/replica/replica.h"
#include "sharding/transport/wire.h"

struct sh_region;

struct sh_region_options {
	struct ac_host host; /* template: worker, registry, store, writer, ... */
	uint32_t shard_count, thread_count;
	_Atomic uint64_t *committed; /* of every group of the node; the region writes its own */
	/* Likewise, an offset from which on all committed records are of one term (history.h). */
	_Atomic uint64_t *since;
	_Atomic uint64_t *calls;        /* under way on the node: forwarded ones count too */
	struct sh_pace *pace;           /* of the node: how fast logs are read for peers */
	struct sh_tails *tails;         /* of the node: committed records for its feeds */
	struct ac_processes *processes; /* of this worker; NULL: none */
	struct ac_consumers *consumers; /* if this worker has the meta group; NULL: none */

	/* ---- who this node is ---- */
	uint64_t node;
	bool founder; /* new groups begin with this node as their only member */
	uint32_t election_ms, heartbeat_ms; /* 0: 1,000 and 100 */
	uint32_t mark_every, cache_bytes;   /* see replica.h */
	uint64_t seed, instance;
	uint64_t secret[2];         /* random, and used for nothing but the secrets of shards */
	const struct sh_wire *wire; /* NULL: a node alone */
	/* For the owner of the meta group; NULL: no coordinator. */
	const struct sh_coordinator_options *coordinator;
	/* Addresses of this node as others should know them, good until the next call. */
	void (*addresses)(void *arg, const char **rpc, const char **peer);

	/* ---- what it reports, on the worker ---- */
	/* A write failed: once per region. */
	void (*failed)(void *arg, rt_err err);
	/* Something was committed in this turn. */
	void (*progressed)(void *arg);
	/* A frame of the CALL lane for another worker of this node (copied). */
	void (*to_thread)(void *arg, uint32_t thread, struct rt_bytes frame);
	/* Before time is given to replicas: messages of peers that wait for this worker come now,
	 * through sh_region_frame. NULL: none wait. */
	void (*drain)(void *arg, struct rt_thread *thread);
	/* Of the region of worker 0: a frame about feeds, or an empty one: the node cannot be
	 * reached. NULL: there are no feeds. */
	void (*feed)(void *arg, uint64_t node, struct rt_bytes frame);
	/* A newer table has come: packed and unpacked, borrowed. Only the region of worker 0 says
	 * so. */
	void (*table)(void *arg, const void *table, struct rt_bytes packed);
	/* Another node knows of a newer ClusterState, which is borrowed. Only its members count.
	 * Called by the region of worker 0. */
	void (*members)(void *arg, const void *state);
	/* A call of a schedule, for any entity; its done runs once, on any thread. */
	void (*submit)(void *arg, struct ac_call *call);
	/* Reads the catalog; done runs once, on any thread. NULL: workers declare no types. */
	void (*catalog)(void *arg, void (*done)(void *arg, bool sure), void *done_arg);
	void *arg;
};

RT_NODISCARD rt_err sh_region_open(
	const struct sh_region_options *options, struct sh_region **out, struct rt_errinfo *info);
void sh_region_free(struct sh_region *region); /* after sh_region_stop or if never started */

/* Every replica starts. done(arg) once the groups of which this node is the only member serve. */
void sh_region_start(struct sh_region *region, void (*done)(void *arg), void *arg);
/* A call of this node's own clients, its hash and shard filled in (sh_region_address). Always
 * answered through host.answered, later or from inside. */
void sh_region_call(struct sh_region *region, struct ac_call *call);
/* False: the call was answered: names, sizes. Whether its type exists the region finds out. */
bool sh_calls_check(const struct ac_registry *registry, uint32_t shard_count, struct ac_call *call);
/* Fills hash and shard from type and id: what the cluster keeps for itself is in the meta group. */
void sh_region_address(struct ac_call *call, uint32_t shard_count);
/* Where a feed that stands at an offset which is not here (yet) finds the shard. */
struct sh_location {
	uint32_t shard; /* of this worker */
	uint64_t offset;
	bool here;        /* a beginning of it is here, and grows: only the leader knows more */
	uint64_t exclude; /* a node that could not say; 0: none */
	uint64_t node;    /* out: the node to ask; 0: none is known, or can be reached */
	bool past_end;    /* out: this node leads, and no log of the group was ever that long */
};
void sh_region_locate(struct sh_region *region, struct sh_location *place);
/* A frame from a node (borrowed); what is not for this worker is skipped. */
void sh_region_frame(
	struct sh_region *region, uint64_t from, enum sh_lane lane, struct rt_bytes frame);
/* Bit w: worker w has something in the frame; never none. thread_count up to 64. */
uint64_t sh_region_frame_threads(
	enum sh_lane lane, struct rt_bytes frame, uint32_t shard_count, uint32_t thread_count);
/* A node can be reached, or no longer. */
void sh_region_link(struct sh_region *region, uint64_t node, bool up);
/* Leadership of every group goes to another voter; done once none is left here or after
 * timeout_ms. */
void sh_region_transfer(
	struct sh_region *region, uint32_t timeout_ms, void (*done)(void *arg), void *arg);
/* A row of the store's `meta` (copied) goes with the next round. Nobody is told when. */
void sh_region_put_meta(struct sh_region *region, struct rt_bytes key, struct rt_bytes value);
/* Stops serving: what waits is answered, nothing is read or written any more. */
void sh_region_drop(struct sh_region *region, const char *why);
/* Ends long polls and background reads; everything else goes on. */
void sh_region_end_polls(struct sh_region *region);
/* Frees entities. After sh_region_drop, when no read is under way any more. */
void sh_region_stop(struct sh_region *region);
struct ac_host *sh_region_host(struct sh_region *region); /* counters: any thread */
/* Entities that were quarantined, as a JSON array. */
void sh_region_quarantined(struct sh_region *region, struct pr_buffer *out);
/* How the timers of the shards that it leads stand, as a JSON object. */
void sh_region_timers(const struct sh_region *region, struct pr_buffer *out);
/* For status pages and the simulator's checks; NULL: not of this worker. */
const struct sh_replica *sh_region_replica(const struct sh_region *region, uint32_t shard);
bool sh_region_serves(const struct sh_region *region, uint32_t shard);
/* Groups of this worker whose leader is not known. */
uint32_t sh_region_leaderless(const struct sh_region *region);
/* Appends "groups":{...},"followers":[...]: how the groups of this worker stand, and the peers in those
 * that it leads. */
void sh_region_status(const struct sh_region *region, struct pr_buffer *out);
/* Appends "replication":N,"nodes":[...] and a comma: the others, by the table that is known here.
 * Nothing before there is one. */
void sh_region_nodes(const struct sh_region *region, struct pr_buffer *out);
/* How long its worker is overdue at a timer that fires four times a second. Any thread. */
uint64_t sh_region_stall_ms(const struct sh_region *region, uint64_t now_ms);

#endif
