/*
 * region_core.h - private declarations shared by the files of the region (region.h).
 *
 * A region's state consists of objects that each have their own file. They are declared in the
 * order in which a command meets them: calls, records, the group, then periodic work. Only an
 * object's own file writes its fields; other files call its functions. struct sh_region, at the
 * end, holds them all. call_check.c has no state: it finds a call's shard, and validates its names
 * and sizes.
 */
#ifndef SHARDING_REGION_REGION_CORE_H
#define SHARDING_REGION_REGION_CORE_H

#include <sys/queue.h>

#include "actors/call/operations.h"
#include "actors/entity/shard.h"
#include "actors/sweep/sweeps.h"
#include "actors/timers/timers.h"
#include "actors/together/together.h"
#include "persistence/index/catchup.h"
#include "persistence/read/reader.h"
#include "persistence/repair/health.h"
#include "persistence/sweep/sweep.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/region/region.h"
#include "sharding/replica/replica.h"
#include "sharding/transport/outgoing.h"

#define SH_UP_MAX       64u
#define SH_UNREAD_CHARS 192u
#define SH_BUSY_MS      50u /* retry_after_ms of the responses BUSY and UNAVAILABLE */
/* A response code for a redirect, used only between nodes. The call was not run; out.node is the
 * shard's leader, and out.seq is that leader's Raft term. */
#define SH_CODE_MOVED   64u
/* Between nodes, the response to a worker's call comes in pieces, because a turn's snapshot may
 * exceed a frame. All but the last have this code, and out.offset is each one's place. */
#define SH_CODE_PIECE   65u

struct sh_group;
struct sh_region;
struct sh_forward;

/* ---- unknown_types.c: calls for a type that is not known here yet ---- */
struct sh_unknown_types {
	/* `asked` has the calls that arrived before the current read of the catalog began, and
	 * `next` those that arrived since. */
	struct ac_calls asked, next;
	/* How many aggregate types the registry had published when the waiting calls were last
	 * checked. */
	uint32_t published;
	bool asking;
	bool sure; /* the catalog read succeeded; set before `post` is sent */
	struct rt_post post;
};
/* Admits a call to the region. Routes the call at once if this node knows its aggregate type, and
 * otherwise after a read of the catalog. */
void sh_unknown_types_admit(struct sh_region *region, struct ac_call *call);
/* Checks the response to a call that was forwarded to the node `from`. If this node knows the
 * call's type from a worker's declaration, NOT_FOUND becomes UNAVAILABLE: `from` can lack the type
 * only because it runs an older version of Troupe. */
void sh_unknown_types_answered(const struct sh_region *region, struct ac_call *call, uint64_t from);

/* ---- calls.c: routing of calls ---- */
struct sh_calls {
	struct ac_calls again; /* calls to route again at the end of the loop iteration */
	uint32_t held_count;   /* held calls in all groups */
	struct rt_timer sweep;
	bool sweeping;
};
void sh_calls_open(struct sh_calls *calls);
/* Passes a call to its entity, forwards it to the leader, or holds it. */
void sh_calls_route(struct sh_region *region, struct ac_call *call);
/* Queues a call to be routed again at the end of this iteration of the thread's event loop. */
void sh_calls_again(struct sh_region *region, struct ac_call *call);
void sh_calls_turn(struct sh_region *region);
/* Holds a call until the group has a known leader, for at most 5 s. */
void sh_calls_hold(struct sh_group *group, struct ac_call *call);
/* Routes the group's held calls again, after its leadership may have changed. */
void sh_calls_wake(struct sh_group *group);
/* Updates routing when a node becomes reachable or unreachable. */
void sh_calls_link(struct sh_region *region, uint64_t node, bool up);
uint64_t sh_calls_deadline(const struct sh_region *region, const struct ac_call *call);
/* Schedules a check for expired calls within 20 ms. */
void sh_calls_sweep_soon(struct sh_region *region);
/* Fails all held and forwarded calls with the reason `why`. */
void sh_calls_end(struct sh_region *region, const char *why);

/* ---- forwarding.c: calls forwarded to their shard's leader, or to a worker's node ---- */
struct sh_forwards {
	struct sh_forward *slots;
	uint32_t cap, count, free;
	uint64_t flushes; /* number of times that outgoing frames were flushed */
};
void sh_forwards_send(struct sh_group *group, struct ac_call *call, uint64_t node);
/* Forwards a worker's call (sh_work_address), or fails it if its node is unreachable. */
void sh_forwards_send_work(struct sh_group *group, struct ac_call *call);
/* Records that the outgoing frames of this loop iteration were sent. */
static inline void sh_forwards_flushed(struct sh_forwards *forwards)
{
	forwards->flushes++;
}
/* Puts the calls that were forwarded to the node in this loop turn back among those that wait for a
 * leader, because their frame could not be sent. A worker's calls fail instead. */
void sh_forwards_lost(struct sh_region *region, uint64_t node);
void sh_forwards_answers(struct sh_region *region, uint64_t from, struct rt_bytes answers);
/* Gives up the calls forwarded to a node that became unreachable: reads are retried, commands end
 * as UNKNOWN. */
void sh_forwards_broken(struct sh_region *region, uint64_t node);
void sh_forwards_sweep(struct sh_region *region, uint64_t now_ms);
/* Fails the forwarded long polls of effects, runs, consumers and workers, because the node is stopping. */
void sh_forwards_end_polls(struct sh_region *region);
void sh_forwards_end(struct sh_region *region, const char *why);
void sh_forwards_done(struct sh_forwards *forwards);

/* ---- remote_calls.c: calls that another node forwarded ---- */
void sh_remote_frame(struct sh_region *region, uint64_t from, struct rt_bytes batch);

/* ---- leader_lookup.c: which node leads a group ---- */
struct sh_leader {
	/* The leader that other nodes have reported, or 0. A node that is a member of the group
	 * gets the leader from its own replica instead. */
	uint64_t node;
	/* The Raft term that other nodes have reported for this leader. It is never newer than the
	 * term in which `node` led. */
	uint64_t term;
	uint32_t guess; /* index of the replica to try next while no leader is known */
};
/* Returns true if this node is a member of the group and has its log, or had it a moment ago. That
 * suffices for a stale read. */
bool sh_group_is_member(const struct sh_group *group);
/* Return the group's leader as known on this node (0 if none), and that leader's term. */
uint64_t sh_leader_of(const struct sh_group *group);
uint64_t sh_leader_term(const struct sh_group *group);
/* Returns the node to forward a call to, or 0 if there is none or it is this node. */
uint64_t sh_leader_target(struct sh_group *group);
/* Returns the node to ask whether this replica was removed, or 0 if there is none. */
uint64_t sh_leader_to_ask(struct sh_group *group);
/* Records that, according to this node's replica, `node` leads in this term. Node 0 means that no
 * leader is known. */
void sh_leader_set(struct sh_group *group, uint64_t node, uint64_t term);
/* Like sh_leader_set, but does nothing unless this node has so far taken the node `from` to be the
 * leader. */
void sh_leader_moved(struct sh_group *group, uint64_t from, uint64_t node, uint64_t term);
/* Records that, according to another node, `node` leads the group in this term. */
void sh_leader_hint(struct sh_group *group, uint64_t node, uint64_t term);
/* Records that the node `from` did not serve a forwarded call, and replied that `node` leads the
 * group in `term`. */
void sh_leader_redirected(struct sh_group *group, uint64_t from, uint64_t node, uint64_t term);

/* ---- region_host.c: callbacks from entities ---- */
void sh_region_host_init(struct sh_region *region);
/* Implements port->readable: sends the response that waited for the read index, or routes its call
 * again after an error. */
void sh_region_readable(void *arg, void *ticket, rt_err err, uint64_t index);

/* ---- write_rounds.c: what the groups write in one turn ---- */
struct sh_rounds {
	/* The writes in host.round, which collects the records of this loop iteration; NULL if
	 * nothing was written. */
	struct sh_round_writes *open;
	struct sh_round_writes *kept; /* free list for reuse */
	uint32_t kept_count;
	struct rt_bytes *views; /* records being proposed */
	uint32_t view_cap;
	uint32_t records; /* records proposed in this iteration of the thread's loop */
	size_t bytes;
};
/* Returns the write batch (round) of this event loop iteration, and records that the group writes
 * to it. */
struct ps_round *sh_rounds_join(struct sh_group *group);
/* Proposes to Raft the records that entities wrote in this loop iteration, and gives the round to
 * the journal's writer. */
void sh_rounds_submit(struct sh_region *region);
/* Discards the open round's records, whose callers have already been told of the failure. */
void sh_rounds_discard(struct sh_region *region);
void sh_rounds_done(struct sh_rounds *rounds);

/* ---- region_port.c: the replica's port; arg is the group ---- */
extern const struct sh_replica_port sh_region_port;

/* ---- commit_notices.c: commit notices for followers with feed readers ---- */
struct sh_notices {
	struct rt_timer timer;
	/* Until this time, a commit notice (a new commit index for a follower) is delayed, so that
	 * it can share a frame with another message. */
	uint64_t busy_until_ms;
	/* true if commit notices are sent at once in this loop iteration, not held to share a
	 * frame */
	bool lone;
};
void sh_notices_open(struct sh_notices *notices);
/* Like sh_outgoing_alloc, for a message that tells a follower the new commit index. The message may
 * be delayed to share a frame with other messages. */
uint8_t *sh_notices_alloc(struct sh_region *region, uint64_t node, size_t size);
/* Sets the timer for delayed commit notices. Runs in each iteration of the thread's loop, after
 * that iteration's frames were sent. */
void sh_notices_turn(struct sh_region *region);

/* ---- serve.c: from committed records to a group that serves ---- */
enum sh_serving {
	SH_NOT_LEADING, /* another node leads, or no leader is known */
	/* This node leads, but cannot load entities until the indexer has the whole log. */
	SH_PREPARING,
	SH_SERVING
};

struct sh_serve {
	enum sh_serving state;
	uint64_t term;      /* the term in which this node leads, or last led */
	uint64_t committed; /* committed, and durable on this node, up to this offset */
	uint64_t staged;    /* the indexer has been given all records up to this offset */
	struct ps_catchup catchup;
	/* the indexer is catching up: records that are not in memory are being read from disk for
	 * it */
	bool catching;
	/* The term in which this node campaigned because of a leadership transfer. */
	uint64_t transfer_term;
	uint32_t dedupe_epoch; /* incremented whenever the stored command ids must be reloaded */
	/* the value of dedupe_epoch when `catchup` began to read records for the indexer */
	uint32_t catch_epoch;
	/* The offset up to which the filters of command ids are saved, and that file's epoch. */
	uint64_t filters_upto;
	uint32_t filters_epoch;
	/* Why this node cannot decode all of the log, which a newer node wrote; empty if it can.
	 * While it is set, the node keeps its copy, does not serve the shard, and gives leadership
	 * away. */
	char unreadable_why[SH_UNREAD_CHARS];
	uint64_t swept; /* the newest applied sweep that the region has processed */
};
void sh_serve_open(struct sh_group *group);
/* Updates the replica's flag that tells the leader whether this node could take over and serve at
 * once. */
void sh_serve_set_behind(struct sh_group *group);
/* calls sh_serve_set_behind for each group of the region */
void sh_serve_set_all_behind(struct sh_region *region);
static inline void sh_serve_note_transfer(struct sh_serve *serve, uint64_t term)
{
	serve->transfer_term = term;
}
void sh_serve_lead(struct sh_group *group, uint64_t term);
void sh_serve_follow(struct sh_group *group, uint64_t term, uint64_t leader, const char *why);
void sh_serve_committed(struct sh_group *group, uint64_t upto);
void sh_serve_wiped(struct sh_group *group, uint64_t first);
/* Stops serving a removed replica, and treats its log as empty. The log is erased later. */
void sh_serve_removed(struct sh_group *group);
void sh_serve_installed(struct sh_group *group, uint64_t last);
/* Stops serving, because the replica refused to propose the records written in this loop turn. */
void sh_serve_refused(struct sh_group *group, const char *why);
/* Starts serving if this node leads the group and all preconditions are met. */
void sh_serve_prepare(struct sh_group *group);
/* Fails every call of the group, because the node or the replica is ending. */
void sh_serve_drop(struct sh_group *group, const char *why);
/* Records that the log holds something that this node cannot decode. Logs that once, until the log
 * is replaced. */
void sh_serve_cannot_read(struct sh_group *group, const char *why);
/* Returns true if the replica may serve stale reads: it has applied every sweep that its records
 * depend on, and is not being rebuilt. */
bool sh_serve_is_consistent(const struct sh_group *group);
/* Acts on the sweeps that the store has applied since the last call. */
void sh_serve_tick(struct sh_region *region);
/* Notifies the feed of new commits, at the end of each loop iteration. */
void sh_serve_turn(struct sh_region *region);

/* ---- shard_secret.c: the secret from which commands derive their `random` ---- */
struct sh_secret {
	struct ps_job job;
	uint32_t shard;
	bool searching, postponed;
	/* the Raft term in which the log was last searched for the secret, and the last offset
	 * searched */
	uint64_t term, upto;
	/* After a failed read of the log: the time until which the search is retried in this Raft
	 * term. 0 if no read has failed. */
	uint64_t until_ms;
	/* While the log is being searched, only `job` may use the fields below. */
	bool found;
	rt_err err; /* the error, if the search failed to read the log */
	uint64_t words[2];
};
/* Returns true if a group that is about to serve has the secret that seeds its commands' `random`
 * (shard_secret.c). Otherwise the log is searched, and sh_serve_prepare is called afterwards. */
bool sh_secret_is_ready(struct sh_group *group);
/* Retries the searches of the log for a shard's secret that were postponed, because the readers'
 * queue was full or a read failed. */
void sh_secret_tick(struct sh_region *region);

/* ---- region_time.c: the clocks of other nodes, and timers ---- */
extern const struct ac_timers_port sh_time_port;
extern const struct ac_runs_port sh_runs_port;
void sh_time_start(struct sh_region *region);
void sh_time_link(struct sh_region *region, uint64_t node); /* the node became reachable */
void sh_time_frame(struct sh_region *region, uint64_t from, struct rt_bytes body);
/* Write and read the voter's wall clock in a message of the type SH_MSG_VOTE_RESULT. */
struct sh_message sh_time_stamp_vote(const struct sh_message *vote);
void sh_time_read_vote(struct sh_region *region, const struct sh_message *vote);
void sh_time_tick(struct sh_region *region); /* called once a second */

/* ---- dedupe_warmup.c: saves and fills the filters of command ids ---- */
struct sh_warmup {
	uint32_t next; /* index of the next group to load */
	uint32_t jobs; /* number of groups that are being loaded */
	/* If not 0, the start waits for the filters and the state caches until this time. */
	uint64_t start_by_ms;
	bool saves; /* a group's filters are being written */
	/* peers have been told that this node is still loading command ids (sh_serve_set_behind) */
	bool told;
};
void sh_warmup_next(struct sh_region *region);
void sh_warmup_tick(struct sh_region *region); /* saves one group's filters, if that is due */
static inline void sh_warmup_restart(struct sh_warmup *warmup)
{
	warmup->next = 0;
}

/* ---- snapshots.c: snapshots of entities for nodes that may lead next ---- */
/* Sends an entity's new snapshot to the target of a leadership transfer in progress. Without a
 * transfer, sends only every other snapshot, to all members of the shard's Raft group. `host` must
 * be the region's ac_host. */
void sh_snapshots_send(struct ac_host *host, struct ac_shard *shard, struct rt_bytes pid,
	const struct ps_snapshot *snapshot);
void sh_snapshots_frame(struct sh_region *region, struct rt_bytes body);
/* Stores the received snapshots whose records are now committed. */
void sh_snapshots_committed(struct sh_group *group);
/* Returns the entity's snapshot that the previous leader sent during a leadership transfer, or
 * NULL. `host` must be the `host` field of a region. */
const struct ps_snapshot *sh_snapshots_known(
	struct ac_host *host, const struct ac_shard *shard, struct rt_bytes pid);
/* Frees the transferred snapshots that no entity has used in time. */
void sh_snapshots_tick(struct sh_region *region);
void sh_snapshots_drop(struct sh_group *group);

/* ---- leader_transfer.c: leadership transfers ---- */
struct sh_transfer {
	/* node that is asked to take over leadership once the shard is idle; 0 if none */
	uint64_t to;
	uint64_t until_ms; /* deadline of the current or last transfer */
	bool asked;        /* sh_replica_transfer has been called */
	/* Before this time, no transfer starts merely to reach the preferred leader. */
	uint64_t quiet_until_ms;
	/* Before this time, a peer that has not reported itself as behind may yet do so. */
	uint64_t unsure_until_ms;
};
struct sh_transfers {
	uint32_t count; /* transfers in progress */
	/* Called when all leadership has left this node; NULL unless sh_region_transfer is in
	 * progress. */
	void (*done)(void *arg);
	void *arg;
	uint64_t until_ms;
	uint32_t next; /* index of the group to transfer next */
};
/* Returns how many transfers a thread with this many groups may run at once. Each takes two syncs
 * on two nodes and reloads the entities, so many at once would all wait for each other. But a
 * stopping node has only one second for all of its transfers. */
uint32_t sh_transfers_max(uint32_t groups);
/* Returns true if another node could take over the group and serve at once. */
bool sh_transfer_is_possible(const struct sh_group *group);
/* Starts a leadership transfer to any node that could serve at once. */
void sh_transfer_away(struct sh_group *group, uint64_t now_ms);
/* Starts a leadership transfer to the preferred leader in `target`. If this node is leaving the
 * group (`stays` is false), any node that could serve at once will do. */
void sh_transfer_prefer(struct sh_group *group, const Troupe__Cluster__Placement *target,
	bool stays, uint64_t now_ms);
/* Postpones leadership transfers of a group that this node has just begun to serve as leader. */
void sh_transfer_hold_off(struct sh_group *group);
/* Call it when the leader has committed a sweep that its successor must apply before it serves,
 * which can take minutes. Postpones transfers until the peers can have reported that. */
void sh_transfer_recheck_peers(struct sh_group *group);
/* Returns true while a leadership transfer waits for the transactions that began in the group to
 * respond to their callers. Until then the group still serves the parts of transactions. */
bool sh_transfer_awaits_callers(const struct sh_group *group);
/* Ends the group's transfer, because the group is no longer served here. */
void sh_transfer_end(struct sh_group *group);
/* Advances or abandons the leadership transfers in progress, at the end of each iteration of the
 * thread's loop. */
void sh_transfers_turn(struct sh_region *region, uint64_t now_ms);

/* ---- reconcile.c: the members of groups that this node leads ---- */
void sh_reconcile(struct sh_region *region, uint64_t now_ms);
/* Changes *set by one step towards the target placement. Bit i of `alive` is set if member i
 * responds. Returns false if the set already matches, or no step is safe now. */
bool sh_reconcile_next(const Troupe__Cluster__Placement *target, uint64_t self, uint32_t alive,
	struct sh_members *set);

/* ---- region_frame.c: frames of other nodes ---- */
struct sh_frames {
	struct rt_bytes records[SH_MESSAGE_RECORDS]; /* records of the message being decoded */
	uint64_t refused, said_ms;
};
/* Counts an invalid message from a peer, and logs the count at intervals. */
void sh_region_bad_message(struct sh_region *region);
/* Handles a frame that could not be sent. arg is the region. */
void sh_region_lost(void *arg, uint64_t node, enum sh_outgoing_kind kind);

/* ---- timeouts.c: the replicas' timeouts ---- */
struct sh_timeouts {
	struct rt_timer timer;
	uint64_t at_ms; /* when the timer fires; UINT64_MAX if it is not set */
	bool due;       /* the timer has fired */
	struct sh_group *changed;
};
void sh_timeouts_open(struct sh_timeouts *timeouts);
/* Ticks the replicas if the timer has fired. Runs in each iteration of the thread's loop, after the
 * tasks that were posted to the thread. */
void sh_timeouts_run(struct sh_region *region);
/* Sets the timer earlier if a replica's timeout has moved earlier in this iteration of the thread's
 * loop. */
void sh_timeouts_set(struct sh_region *region);

/* ---- log_fetches.c: records for peers that are behind ---- */
struct sh_fetches {
	STAILQ_HEAD(, sh_fetch) waiting; /* reads that wait for the rate limit */
	uint32_t busy;
	/* size of the next large read, as a multiple of a normal read (a piece, pace.h) */
	uint32_t pieces;
	struct rt_timer timer;
};
void sh_fetches_open(struct sh_fetches *fetches);
/* Discards the log reads for lagging peers that still wait for the rate limit. */
void sh_fetches_stop(struct sh_region *region);
rt_err sh_fetches_add(void *arg, const struct sh_replica_read *read); /* arg: the group */

/* ---- replica_reset.c: logs of removed replicas ---- */
struct sh_resets {
	struct ps_erase erase; /* erases the logs of the groups whose `reset` is set */
	bool busy;
	uint64_t begun_ms;
};
/* Schedules the reset of a replica that was removed from its Raft group, which erases the replica's
 * log. */
void sh_reset_removed(struct sh_group *group);
void sh_reset_tick(struct sh_region *region, uint64_t now_ms);

/* ---- upkeep.c: periodic work ---- */
struct sh_upkeep {
	struct rt_timer slow;  /* checks disk space and idle entities */
	struct rt_timer timer; /* erases removed logs, changes members, sends reports */
	bool wanted;           /* some work needs `timer` to fire soon */
	bool soon;             /* `timer` is set to the short interval, SOON_MS */
	/* When `timer` is due, or 0 if it is not set; any thread may read it. */
	_Atomic uint64_t due_ms;
};
void sh_upkeep_open(struct sh_upkeep *upkeep);
void sh_upkeep_start(struct sh_region *region);
/* Called at the end of each iteration of the thread's loop. */
void sh_upkeep_turn(struct sh_region *region);
void sh_upkeep_stop(struct sh_region *region);

/* ---- disk_space.c: a disk that is nearly full ---- */
struct sh_space {
	bool scarce; /* space is low, or was recently, so other nodes should lead */
	uint64_t scarce_until_ms;
};
/* Checks the free disk space. Below the limit this node accepts no commands, and transfers its
 * leaderships to other nodes. */
void sh_space_tick(struct sh_region *region);

/* ---- disk_health.c: a disk that hangs, fails or is slow ---- */
struct sh_disk_health {
	enum ps_ailment ailment; /* the node's disk problem at the last tick */
	/* Give leadership away: the disk problem is acute, and has lasted long enough for the peers
	 * to report whether their disks are sick too. */
	bool gives_up;
	uint64_t ticked_ms, sick_ms;
	uint64_t failed_reads, stall_ns; /* the store's counters at the last tick */
	uint64_t held_ms; /* how long the writer has waited for the indexer or a checkpoint */
	/* write batches (rounds) submitted to the journal's writer and not yet durable */
	uint32_t rounds;
	/* how long the journal's writer has had pending rounds without finishing one */
	uint64_t stuck_ms;
	/* A race times one local write batch (round) against the followers of a group that this
	 * node leads. It is lost if they commit the records long before the write ends. */
	struct sh_race {
		/* the write batch whose time to disk is being measured, or NULL */
		const void *round;
		const struct sh_group *group;
		uint64_t term, offset, began_ms, stall_ns;
		/* The local write counts as too slow if it takes longer than this; 0 until the
		 * followers have committed the records. */
		uint64_t limit_ms;
	} race;
	/* number of consecutive local disk writes that ended long after the followers had committed
	 * the same records */
	uint32_t lost_races;
	/* when the first of the slow writes counted in `lost_races` began */
	uint64_t lost_since_ms;
	uint64_t limit_ms;      /* the time limit that the last of those slow writes exceeded */
	uint64_t slow_since_ms; /* since when all writes have exceeded limit_ms, or 0 */
};
/* Notes that a write batch (round) was submitted, and may begin to time it against the followers'
 * writes, to detect a slow disk. `led` is a Raft group in the batch that this node leads, or
 * NULL. */
void sh_disk_submitted(struct sh_region *region, const void *round, const struct sh_group *led);
void sh_disk_durable(struct sh_region *region, const void *round, uint64_t submitted_ms);
/* called at the end of each iteration of the thread's loop */
void sh_disk_turn(struct sh_region *region);
void sh_disk_tick(struct sh_region *region, uint64_t now_ms);

/* ---- report.c: tables from the coordinator, reports to it ---- */
struct sh_report {
	Troupe__Cluster__ClusterTable *table; /* the newest cluster table; NULL until one arrives */
	bool several;                         /* the cluster has more than one node */
	bool leaving;                         /* this node is being drained */
	uint64_t up[SH_UP_MAX];               /* nodes that can be reached */
	uint32_t up_count;
	uint64_t at_ms; /* when the next report is due */
	bool soon;      /* something changed, so the next report is sent before at_ms */
};
/* Applies a packed cluster table from the coordinator, or from a node that relays it. */
void sh_report_table(struct sh_region *region, struct rt_bytes packed);
/* Updates the list of reachable nodes. */
void sh_report_link(struct sh_region *region, uint64_t node, bool up);
void sh_report_tick(struct sh_region *region, uint64_t now_ms);
/* Sends this node's cluster table to a node whose report shows an older version. That node might
 * otherwise refuse the new coordinator as an unknown member. */
void sh_report_relay(struct sh_region *region, uint64_t from, struct rt_bytes report);
/* Returns the shard's target placement from the cluster table, or NULL if it is not known. */
const Troupe__Cluster__Placement *sh_report_target(const struct sh_region *region, uint32_t shard);
void sh_report_done(struct sh_region *region);

/* ---- member_gossip.c: gossips the member list while there is no coordinator ---- */
struct sh_gossip {
	struct rt_bytes frame; /* malloc'd gossip frame with the newest cluster table */
	uint64_t version;      /* version of that table; 0 if there is none */
	uint64_t send_at_ms;   /* when to gossip next; 0 before the first tick */
};
/* Reads the cluster table that this node has stored. Blocks. */
void sh_gossip_open(struct sh_region *region);
void sh_gossip_done(struct sh_region *region);
/* Notes a cluster table (the members and the shards' placement) that the region has accepted, as
 * the one to gossip. */
void sh_gossip_table(struct sh_region *region, uint64_t version, struct rt_bytes packed);
void sh_gossip_frame(struct sh_region *region, struct rt_bytes packed);
void sh_gossip_tick(struct sh_region *region, uint64_t now_ms);

/* ---- region_coordinator.c: the coordinator, on the thread that owns the meta group ---- */
struct sh_coord {
	struct sh_coordinator *coordinator; /* NULL unless this thread owns the meta group */
	struct sh_coordinator_port port;
	struct rt_timer timer;
	uint64_t count;
	uint64_t acknowledged_seq; /* of the latest caller's command to the entity "cluster" */
};
rt_err sh_coord_open(struct sh_region *region);
void sh_coord_lead(struct sh_group *group);
void sh_coord_follow(struct sh_group *group);
void sh_coord_report(struct sh_region *region, uint64_t from, struct rt_bytes report);
/* Serves a call of kind CLUSTER on the leader of the meta group. Holds it until the status shows
 * the commands to the entity "cluster" that this node has acknowledged. */
void sh_coord_call(struct sh_region *region, struct ac_call *call);
/* Tells the coordinator if a completed call has changed the meta group's entities. */
void sh_coord_answered(struct sh_region *region, const struct ac_call *call);
void sh_coord_done(struct sh_region *region);

/* One Raft group of a region: a shard, or the meta group. */
struct sh_group {
	struct ac_shard shard; /* must be the first member */
	struct sh_replica *replica;
	struct sh_region *region;
	bool starts_node; /* region.c: the node's start waits until this group has a leader */
	/* write_rounds.c: the group has writes in the batch of this event loop iteration */
	bool in_round;
	/* timeouts.c: the replica's timeout may have changed in this iteration of the thread's
	 * loop. */
	bool timeout_changed;
	bool reset; /* replica_reset.c: the replica was removed, and awaits its reset */
	/* replica_reset.c: a peer has contacted the removed replica, so reset it at once. */
	bool reset_now;
	struct sh_group *next_changed; /* timeouts.c: next group with timeout_changed */
	struct sh_serve serve;
	struct sh_secret secret;
	struct sh_transfer transfer;
	struct sh_leader leader;
	struct { /* report.c: two samples of the commit index, half a second apart */
		uint64_t older, newer, at_ms;
	} past_commit;
	struct ac_calls held;           /* calls.c: calls that wait for a known leader */
	struct sh_snapshot *snapshots;  /* snapshots.c: snapshots received from the leader */
	struct ac_consumers *consumers; /* NULL if the node feeds no consumers */
	struct ac_inlets *inlets;       /* NULL until the shard has got a call about inlets */
};

/* The life cycle of a region. The state only ever moves forward. */
enum sh_region_state {
	SH_STARTING, /* waiting until the groups whose only member is this node are serving */
	SH_RUNNING,
	SH_CLOSING, /* the node is stopping: waiting long polls get their responses */
	SH_DROPPED, /* the node is stopping, or a write failed: nothing is served */
	SH_STOPPED  /* entities are freed */
};

struct sh_region {
	struct ac_host host; /* must be first, so that a host pointer can be cast to the region */
	struct sh_region_options options;
	struct sh_group *groups; /* indexed by shard / thread_count */
	uint32_t count;

	/* ---- region.c ---- */
	enum sh_region_state life;
	uint32_t starting; /* groups that need a leader before the node serves */
	void (*started)(void *arg);
	void *started_arg;
	bool had_peers; /* the stored cluster table listed other nodes when the region was opened */
	/* During a refill: the number of groups that still lack records or a leader
	 * (sh_region_unfilled). reconcile.c counts it down. */
	_Atomic uint32_t unfilled;
	uint64_t unfilled_ms; /* when a group was last found to need refilling */

	/* ---- used in every turn ---- */
	struct sh_out_queue outs; /* output queue shared by all replicas */
	struct sh_outgoing outgoing;
	struct sh_notices notices;
	struct sh_timeouts timeouts;
	struct sh_rounds rounds;
	struct sh_frames frames;
	struct sh_unknown_types unknown_types;
	struct sh_gossip gossip;
	struct sh_calls calls;
	struct sh_forwards forwards;
	uint32_t remote_count; /* remote_calls.c: calls from other nodes in flight */
	bool progressed;       /* serve.c: records were committed in this loop iteration */
	/* region_host.c: the last call whose Raft ReadIndex request has completed */
	const void *readable;

	/* ---- counters for the status, since the node started ---- */
	struct {
		uint64_t commits, elections;          /* serve.c */
		uint64_t transfers, transfers_failed; /* leader_transfer.c */
	} counts;
	bool has_old_backup; /* log_calls.c: the last backup tool to read a log predates sweeps */

	/* ---- periodic and background work ---- */
	struct sh_upkeep upkeep;
	struct sh_fetches fetches;
	struct sh_warmup warmup;
	struct sh_resets resets;
	struct sh_transfers transfers;
	struct sh_report report;
	struct sh_space space;
	struct sh_disk_health disk;
	struct sh_coord coord;
	struct ac_sweeps *sweeps;
	struct ac_state_checks *checks;
	struct ac_together *together;
	size_t snapshot_bytes; /* snapshots.c: bytes of received snapshots in all groups */
};

/* Returns the maximum number of groups that a shard thread can own. */
static inline uint32_t sh_region_most_groups(const struct sh_region *region)
{
	return region->options.shard_count / region->options.thread_count + 1;
}
/* Adds the group to the list of those whose next Raft timeout must be checked again. Call it after
 * the replica has handled an input, which may have moved that timeout earlier. */
static inline void sh_timeouts_changed(struct sh_group *group)
{
	if (!group->timeout_changed) {
		group->timeout_changed = true;
		group->next_changed = group->region->timeouts.changed;
		group->region->timeouts.changed = group;
	}
}
static inline bool sh_region_is_dropped(const struct sh_region *region)
{
	return region->life >= SH_DROPPED;
}
static inline struct sh_group *sh_region_group(struct sh_region *region, uint32_t shard)
{
	return &region->groups[shard / region->options.thread_count];
}
static inline bool sh_region_owns(const struct sh_region *region, uint32_t shard)
{
	return shard <= region->options.shard_count &&
	       shard % region->options.thread_count == rt_thread_index(region->host.thread);
}
static inline bool sh_region_is_meta(const struct sh_region *region, uint32_t shard)
{
	return shard == region->options.shard_count;
}
/* Requests that the periodic work runs soon. Its timer is set at the end of this iteration of the
 * event loop. */
static inline void sh_upkeep_soon(struct sh_region *region)
{
	region->upkeep.wanted = true;
}
/* Notes that a peer has contacted the replica. If the replica was removed and its log still waits
 * to be erased, it is being added again, so the log must be erased at once. */
static inline void sh_reset_heard(struct sh_group *group)
{
	group->reset_now = group->reset;
}
/* Requests that the next report to the coordinator is sent without waiting. */
static inline void sh_report_soon(struct sh_region *region)
{
	region->report.soon = true;
}
static inline void sh_calls_answer(struct sh_region *region, struct ac_call *call)
{
	region->host.answered(&region->host, call);
}
/* Returns true if the call's type and id are short enough for sh_region_address. sh_calls_check
 * validates the rest. */
static inline bool sh_calls_has_address(const struct pr_call *in)
{
	return in->type.size <= PR_TYPE_MAX && in->id.size <= PR_ID_MAX;
}
/* Returns true for a read-only call, unless the coordinator serves it. Such a call is retried if
 * the shard's leader is lost. */
static inline bool sh_calls_is_read(const struct ac_call *call)
{
	return ac_call_has(call, AC_OP_IS_READ) && ac_call_server(call) != AC_BY_COORDINATOR;
}

static inline uint64_t sh_region_now_ms(const struct sh_region *region)
{
	return rt_thread_now_ms(region->host.thread);
}

static inline uint64_t sh_region_now_ns(const struct sh_region *region)
{
	return sh_region_now_ms(region) * 1000000;
}

/* ---- region.c ---- */
/* Notes that the group has a leader, so that the node's start no longer waits for it. */
void sh_region_led(struct sh_group *group);
/* Tells the node that a write to the store has failed, and stops serving all shards of the
 * region. */
void sh_region_fail(struct sh_region *region, rt_err err);
/* Handles `err`, the result of a call into the group's replica: RT_E_CLOSED fails the region, and
 * RT_E_PROTO counts an invalid message from a peer. Also reschedules the replica's timeout. */
void sh_region_check(struct sh_group *group, rt_err err);

#endif
