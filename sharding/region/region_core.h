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

#include "actors/entity/shard.h"
#include "actors/timers/timers.h"
#include "persistence/catchup.h"
#include "persistence/reader.h"
#include "proto/call_kinds.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/region/region.h"
#include "sharding/replica/replica.h"
#include "sharding/transport/outgoing.h"

#define SH_UP_MAX       64u
#define SH_UNREAD_CHARS 192u
#define SH_BUSY_MS      50u /* retry_after_ms of the responses BUSY and UNAVAILABLE */
/* A response code between nodes only: the call was not run, and out.node leads in term out.seq. */
#define SH_CODE_MOVED   64u

struct sh_group;
struct sh_region;
struct sh_forward;

/* ---- unknown_types.c: calls for a type that is not known here yet ---- */
struct sh_unknown_types {
	struct ac_calls asked, next; /* came before the read that is under way, and since */
	uint32_t published;          /* types, when the calls were last looked at */
	bool asking;
	bool sure; /* the read's answer; comes with the post */
	struct rt_post post;
};
/* Admits a call to the region. Routes it at once if its type is known, otherwise after a read of
 * the catalog. */
void sh_unknown_types_admit(struct sh_region *region, struct ac_call *call);
/* Another node answered a call: its NOT_FOUND for a type of workers becomes UNAVAILABLE. */
void sh_unknown_types_answered(const struct sh_region *region, struct ac_call *call, uint64_t from);

/* ---- calls.c: the way of a call ---- */
struct sh_call_list {
	struct ac_call *first, **end;
	uint32_t count;
};
struct sh_calls {
	struct sh_call_list again; /* to be routed anew at the end of the turn */
	uint32_t held_count;       /* of all groups */
	struct rt_timer sweep;
	bool sweeping;
};
void sh_calls_open(struct sh_calls *calls);
/* Passes a call to its entity, forwards it to the leader, or holds it. */
void sh_calls_route(struct sh_region *region, struct ac_call *call);
/* Queues a call to be routed again at the end of the turn. */
void sh_calls_again(struct sh_region *region, struct ac_call *call);
void sh_calls_turn(struct sh_region *region);
/* Holds a call until the group has a known leader, for at most 5 s. */
void sh_calls_hold(struct sh_group *group, struct ac_call *call);
/* Something changed: held calls of the group are routed anew. */
void sh_calls_wake(struct sh_group *group);
/* A node can be reached, or no longer. */
void sh_calls_link(struct sh_region *region, uint64_t node, bool up);
uint64_t sh_calls_deadline(const struct sh_region *region, const struct ac_call *call);
/* Within 20 ms calls are looked for whose time is over. */
void sh_calls_sweep_soon(struct sh_region *region);
/* Answers everything that waits. */
void sh_calls_end(struct sh_region *region, const char *why);

/* ---- forwarding.c: calls that went to the node which leads their shard ---- */
struct sh_forwards {
	struct sh_forward *slots;
	uint32_t cap, count, free;
	uint64_t flushes; /* of frames, so far */
};
void sh_forwards_send(struct sh_group *group, struct ac_call *call, uint64_t node);
/* The frames of this turn left. */
static inline void sh_forwards_flushed(struct sh_forwards *forwards)
{
	forwards->flushes++;
}
/* The frame with the newest calls did not leave. */
void sh_forwards_lost(struct sh_region *region, uint64_t node);
void sh_forwards_answers(struct sh_region *region, uint64_t from, struct rt_bytes answers);
/* The node can no longer be reached. */
void sh_forwards_broken(struct sh_region *region, uint64_t node);
void sh_forwards_sweep(struct sh_region *region, uint64_t now_ms);
/* The node stops, and does not wait for long polls for effects and of consumers. */
void sh_forwards_end_polls(struct sh_region *region);
void sh_forwards_end(struct sh_region *region, const char *why);
void sh_forwards_done(struct sh_forwards *forwards);

/* ---- remote_calls.c: calls that another node forwarded ---- */
void sh_remote_frame(struct sh_region *region, uint64_t from, struct rt_bytes batch);

/* ---- leader_lookup.c: which node leads a group ---- */
struct sh_leader {
	uint64_t node;  /* said to lead; 0: not known. A member knows it from its replica */
	uint64_t term;  /* as told from outside; never newer than the term in which `node` led */
	uint32_t guess; /* which of the group's nodes to ask next */
};
/* This node is a member of the group and has its log, or had it a moment ago: good enough for a
 * stale read. */
bool sh_group_is_member(const struct sh_group *group);
/* The node that leads as far as is known here, 0: nobody; and its term. */
uint64_t sh_leader_of(const struct sh_group *group);
uint64_t sh_leader_term(const struct sh_group *group);
/* The node that a call is to be sent to; 0: none, or this one. */
uint64_t sh_leader_target(struct sh_group *group);
/* The replica of this node says that `node` leads `term`. Node 0: nobody is known to lead. */
void sh_leader_set(struct sh_group *group, uint64_t node, uint64_t term);
/* Does the same, but only if `from` was believed to lead. */
void sh_leader_moved(struct sh_group *group, uint64_t from, uint64_t node, uint64_t term);
/* Records that, according to another node, `node` leads the group in this term. */
void sh_leader_hint(struct sh_group *group, uint64_t node, uint64_t term);

/* ---- region_host.c: what entities say to their region ---- */
void sh_region_host_init(struct sh_region *region);
/* port->readable: an answer that waited for it may leave, or is made anew. */
void sh_region_readable(void *arg, void *ticket, rt_err err, uint64_t index);

/* ---- write_rounds.c: what the groups write in one turn ---- */
struct sh_rounds {
	struct sh_round_writes
		*open; /* of this turn's round, host.round; NULL: nothing was written */
	struct sh_round_writes *kept; /* to be used again */
	uint32_t kept_count;
	struct rt_bytes *views; /* records being proposed */
	uint32_t view_cap;
	uint32_t records; /* proposed in this turn */
	size_t bytes;
};
/* The group has a write in the round of this turn. */
struct ps_round *sh_rounds_join(struct sh_group *group);
/* Proposes what entities wrote in this turn, and gives the round to the writer. */
void sh_rounds_submit(struct sh_region *region);
/* Records that nobody will write any more; their callers were told already. */
void sh_rounds_discard(struct sh_region *region);
void sh_rounds_done(struct sh_rounds *rounds);

/* ---- region_port.c: what a replica asks of its region; arg is the group ---- */
extern const struct sh_replica_port sh_region_port;

/* ---- commit_notices.c: commits, for peers that listen ---- */
struct sh_notices {
	struct rt_timer timer;
	uint64_t busy_until_ms; /* one that comes before waits for a frame */
	bool lone;              /* those of this turn do not */
};
void sh_notices_open(struct sh_notices *notices);
/* Like sh_outgoing_alloc. */
uint8_t *sh_notices_alloc(struct sh_region *region, uint64_t node, size_t size);
/* After the frames of a turn left. */
void sh_notices_turn(struct sh_region *region);

/* ---- serve.c: from committed records to a group that serves ---- */
enum sh_serving {
	SH_NOT_LEADING, /* another node leads, or none is known to */
	SH_PREPARING,   /* leads; entities cannot be read before the index has all of the log */
	SH_SERVING
};

struct sh_serve {
	enum sh_serving state;
	uint64_t term;      /* in which this node leads, or led last */
	uint64_t committed; /* and durable here */
	uint64_t staged;    /* the indexer has, or had at open, everything up to here */
	struct ps_catchup catchup;
	bool catching;          /* records that are not in memory are read for the indexer */
	uint64_t transfer_term; /* in which it has campaigned because the leader asked it to */
	uint32_t dedupe_epoch;  /* reasons so far to read the known command ids anew */
	uint32_t catch_epoch;   /* as it was when catch-up began */
	/* Why this node cannot read all of the log, which a newer one wrote: it keeps the copy,
	 * does not serve it and gives leadership away. Empty: it can. */
	char unreadable_why[SH_UNREAD_CHARS];
};
void sh_serve_open(struct sh_group *group);
/* Updates the replica's flag that tells the leader whether this node could take over and serve at
 * once. */
void sh_serve_set_behind(struct sh_group *group);
static inline void sh_serve_note_transfer(struct sh_serve *serve, uint64_t term)
{
	serve->transfer_term = term;
}
void sh_serve_lead(struct sh_group *group, uint64_t term);
void sh_serve_follow(struct sh_group *group, uint64_t term, uint64_t leader, const char *why);
void sh_serve_committed(struct sh_group *group, uint64_t upto);
void sh_serve_wiped(struct sh_group *group, uint64_t first);
/* What is here counts as nothing from now on; the log is wiped later. */
void sh_serve_removed(struct sh_group *group);
void sh_serve_installed(struct sh_group *group, uint64_t last);
/* Records of the open round are not proposed: the replica did not take them. */
void sh_serve_refused(struct sh_group *group, const char *why);
/* Leads and could serve, unless something is still missing. */
void sh_serve_prepare(struct sh_group *group);
/* The node, or the replica, ends: every call is answered. */
void sh_serve_drop(struct sh_group *group, const char *why);
/* The log holds what this node cannot read. Said once, until the log is another one. */
void sh_serve_cannot_read(struct sh_group *group, const char *why);
/* At the end of each turn: feeds hear of new commits. */
void sh_serve_turn(struct sh_region *region);

/* ---- shard_secret.c: the secret behind the `random` of commands ---- */
struct sh_secret {
	struct ps_job job;
	uint32_t shard;
	bool searching, postponed;
	uint64_t term, upto; /* in which term it was searched last, and how far */
	bool found;          /* this and the words are the job's while it searches */
	uint64_t words[2];
};
/* Of a group that is about to serve. False: sh_serve_prepare is called when the log has been searched. */
bool sh_secret_is_ready(struct sh_group *group);
/* Repeats the searches that the readers had no capacity for. */
void sh_secret_tick(struct sh_region *region);

/* ---- region_time.c: the clocks of other nodes, and timers ---- */
extern const struct ac_timers_port sh_time_port;
bool sh_time_has_peers(struct ps_store *store); /* by the table that it keeps; blocks */
void sh_time_start(struct sh_region *region);
void sh_time_link(struct sh_region *region, uint64_t node); /* it can be reached */
void sh_time_frame(struct sh_region *region, uint64_t from, struct rt_bytes body);
/* For messages of the type SH_MSG_VOTE_RESULT, which carry the voter's wall clock. */
struct sh_message sh_time_stamp_vote(const struct sh_message *vote);
void sh_time_read_vote(struct sh_region *region, const struct sh_message *vote);
void sh_time_tick(struct sh_region *region); /* once a second */

/* ---- dedupe_warmup.c: known command ids, read for one shard after the other ---- */
struct sh_warmup {
	uint32_t next; /* group */
	bool busy;
	bool told; /* peers know that some are still to be filled (sh_serve_set_behind) */
};
void sh_warmup_next(struct sh_region *region);
static inline void sh_warmup_restart(struct sh_warmup *warmup)
{
	warmup->next = 0;
}

/* ---- snapshots.c: snapshots of entities for nodes that may lead next ---- */
/* Sends an entity's new snapshot to the target of a leadership transfer in progress. Without a
 * transfer, sends every second snapshot to all members. host is the region's. */
void sh_snapshots_send(struct ac_host *host, struct ac_shard *shard, struct rt_bytes pid,
	const struct ps_snapshot *snapshot);
void sh_snapshots_frame(struct sh_region *region, struct rt_bytes body);
/* More is committed. */
void sh_snapshots_committed(struct sh_group *group);
/* One that came with the shard, for the entity that is loaded now. host: the region's. */
const struct ps_snapshot *sh_snapshots_known(
	struct ac_host *host, const struct ac_shard *shard, struct rt_bytes pid);
/* Forgets those that no entity asked for in time. */
void sh_snapshots_tick(struct sh_region *region);
void sh_snapshots_drop(struct sh_group *group);

/* ---- leader_transfer.c: leadership transfers ---- */
struct sh_transfer {
	uint64_t to;       /* the transfer target, asked once the shard is idle; 0 if none */
	uint64_t until_ms; /* deadline of the current or last transfer */
	bool asked;        /* sh_replica_transfer has been called */
	/* Before this time, no transfer starts merely to reach the preferred leader. */
	uint64_t quiet_until_ms;
};
struct sh_transfers {
	uint32_t count; /* transfers in progress */
	/* Called when all leadership has left this node; NULL unless sh_region_transfer is in
	 * progress. */
	void (*done)(void *arg);
	void *arg;
	uint64_t until_ms;
	uint32_t next; /* group to begin with */
};
/* Returns how many transfers a thread with this many groups may run at once. Each takes two syncs
 * on two nodes and reloads the entities, so many at once would all wait for each other. But a
 * stopping node has only one second for all of its transfers. */
uint32_t sh_transfers_max(uint32_t groups);
/* Returns true if another node could take over the group and serve at once. */
bool sh_transfer_is_possible(const struct sh_group *group);
/* Starts a leadership transfer to any node that could serve at once. */
void sh_transfer_away(struct sh_group *group, uint64_t now_ms);
/* Starts a leadership transfer to the target's preferred leader, or to any ready node unless this
 * node `stays` in the group. */
void sh_transfer_prefer(struct sh_group *group, const Troupe__Cluster__Placement *target,
	bool stays, uint64_t now_ms);
/* Postpones transfers of a group that has just begun to serve here. */
void sh_transfer_hold_off(struct sh_group *group);
/* Ends the group's transfer, because the group is no longer served here. */
void sh_transfer_end(struct sh_group *group);
/* Advances or abandons the transfers in progress, at the end of each turn. */
void sh_transfers_turn(struct sh_region *region, uint64_t now_ms);

/* ---- reconcile.c: the members of groups that this node leads ---- */
void sh_reconcile(struct sh_region *region, uint64_t now_ms);
/* The next set of members on the way to the target, one change away. alive: bit i: member i
 * answers. False: it is as it should be, or nothing can be done now. */
bool sh_reconcile_next(const Troupe__Cluster__Placement *target, uint64_t self, uint32_t alive,
	struct sh_members *set);

/* ---- region_frame.c: frames of other nodes ---- */
struct sh_frames {
	struct rt_bytes records[SH_MESSAGE_RECORDS]; /* of the message being taken apart */
	uint64_t refused, said_ms;
};
/* A peer's message makes no sense: counted, and said now and then. */
void sh_region_bad_message(struct sh_region *region);
/* A frame did not leave. arg: the region. */
void sh_region_lost(void *arg, uint64_t node, enum sh_outgoing_kind kind);

/* ---- timeouts.c: when replicas want time ---- */
struct sh_timeouts {
	struct rt_timer timer;
	uint64_t at_ms; /* it fires then; UINT64_MAX: it is not set */
	bool due;       /* it fired */
	struct sh_group *changed;
};
void sh_timeouts_open(struct sh_timeouts *timeouts);
/* After the posts of a turn: ticks the replicas if the timer fired. */
void sh_timeouts_run(struct sh_region *region);
/* Sets the timer for those that changed in this turn. */
void sh_timeouts_set(struct sh_region *region);

/* ---- log_fetches.c: records for peers that are behind ---- */
struct sh_fetches {
	STAILQ_HEAD(, sh_fetch) waiting; /* for their time */
	uint32_t busy;
	uint32_t pieces; /* of the next one, if it takes several */
	struct rt_timer timer;
};
void sh_fetches_open(struct sh_fetches *fetches);
/* Those that have not begun never will. */
void sh_fetches_stop(struct sh_region *region);
rt_err sh_fetches_add(void *arg, const struct sh_replica_read *read); /* arg: the group */

/* ---- replica_reset.c: logs of removed replicas ---- */
struct sh_resets {
	struct ps_erase erase; /* erases the logs of the groups whose `reset` is set */
	bool busy;
	uint64_t begun_ms;
};
/* The replica of the group was removed: it begins anew some time. */
void sh_reset_removed(struct sh_group *group);
void sh_reset_tick(struct sh_region *region, uint64_t now_ms);

/* ---- upkeep.c: what is looked at now and then ---- */
struct sh_upkeep {
	struct rt_timer slow;    /* disk space, idle entities */
	struct rt_timer timer;   /* removed logs, members, reports */
	bool wanted;             /* some of it cannot wait for long */
	bool soon;               /* the timer is set so */
	_Atomic uint64_t due_ms; /* of the timer, for any thread; 0: it is not set */
};
void sh_upkeep_open(struct sh_upkeep *upkeep);
void sh_upkeep_start(struct sh_region *region);
void sh_upkeep_turn(struct sh_region *region); /* at the end of each turn */
void sh_upkeep_stop(struct sh_region *region);

/* ---- disk_space.c: a disk that is nearly full ---- */
struct sh_space {
	bool scarce; /* space is low, or was a moment ago: other nodes are to lead */
	uint64_t scarce_until_ms;
};
/* Looks how much is free: below the limit this node takes no commands, and what it leads goes to
 * others that have room. */
void sh_space_tick(struct sh_region *region);

/* ---- report.c: tables from the coordinator, reports to it ---- */
struct sh_report {
	Troupe__Cluster__ClusterTable *table; /* the newest; NULL: none yet */
	bool several;                         /* the cluster has more than this node */
	bool leaving;                         /* this node is being drained */
	uint64_t up[SH_UP_MAX];               /* nodes that can be reached */
	uint32_t up_count;
	uint64_t at_ms; /* of the next report */
	bool soon;      /* there is news */
};
/* Of the coordinator, or of a node that has it from there. */
void sh_report_table(struct sh_region *region, struct rt_bytes packed);
/* A node can be reached, or no longer. */
void sh_report_link(struct sh_region *region, uint64_t node, bool up);
void sh_report_tick(struct sh_region *region, uint64_t now_ms);
/* Sends the newer table to a node whose report shows an old version. That node might otherwise
 * refuse the new coordinator as an unknown member. */
void sh_report_relay(struct sh_region *region, uint64_t from, struct rt_bytes report);
/* Which nodes are to hold the shard, and which is to lead it; NULL: not known. */
const Troupe__Cluster__Placement *sh_report_target(const struct sh_region *region, uint32_t shard);
void sh_report_done(struct sh_region *region);

/* ---- member_gossip.c: the members, from node to node while there is no coordinator ---- */
struct sh_gossip {
	struct rt_bytes frame; /* with the newest table; malloc'd */
	uint64_t version;      /* of that table; 0: there is none */
	uint64_t send_at_ms;   /* 0: before the first tick */
};
/* Reads the table that the store has. Blocks. */
void sh_gossip_open(struct sh_region *region);
void sh_gossip_done(struct sh_region *region);
/* Notes a table that the region has accepted. */
void sh_gossip_table(struct sh_region *region, uint64_t version, struct rt_bytes packed);
void sh_gossip_frame(struct sh_region *region, struct rt_bytes packed);
void sh_gossip_tick(struct sh_region *region, uint64_t now_ms);

/* ---- region_coordinator.c: the coordinator, on the thread that owns the meta group ---- */
struct sh_coord {
	struct sh_coordinator *coordinator; /* NULL unless this thread owns the meta group */
	struct sh_coordinator_port port;
	struct rt_timer timer;
	uint64_t count;
};
RT_NODISCARD rt_err sh_coord_open(struct sh_region *region);
void sh_coord_lead(struct sh_group *group);
void sh_coord_follow(struct sh_group *group);
void sh_coord_report(struct sh_region *region, uint64_t from, struct rt_bytes report);
/* A call of kind CLUSTER at the leader of the meta group. */
void sh_coord_call(struct sh_region *region, struct ac_call *call);
/* An answer leaves: it may have changed the cluster. */
void sh_coord_answered(struct sh_region *region, const struct ac_call *call);
void sh_coord_done(struct sh_region *region);

/* One Raft group of a region: a shard, or the meta group. */
struct sh_group {
	struct ac_shard shard; /* first */
	struct sh_replica *replica;
	struct sh_region *region;
	bool starts_node;     /* region.c: the node waits until it has a leader */
	bool in_round;        /* write_rounds.c: has writes in the open one */
	bool timeout_changed; /* timeouts.c: maybe, in this turn */
	bool reset;     /* replica_reset.c: the replica was removed, and begins anew some time */
	bool reset_now; /* replica_reset.c: and a peer spoke to it since */
	struct sh_group *next_changed; /* timeouts.c */
	struct sh_serve serve;
	struct sh_secret secret;
	struct sh_transfer transfer;
	struct sh_leader leader;
	struct { /* report.c: the commit at two moments, half a second apart */
		uint64_t older, newer, at_ms;
	} past_commit;
	struct sh_call_list held;      /* calls.c: until a node is known to lead */
	struct sh_snapshot *snapshots; /* snapshots.c */
};

/* A region goes on from one to a later one only. */
enum sh_region_state {
	SH_STARTING, /* until the groups of which this node is the only member serve */
	SH_RUNNING,
	SH_CLOSING, /* the node stops: long polls end */
	SH_DROPPED, /* the node stops, or a write failed: nothing is served */
	SH_STOPPED  /* entities are freed */
};

struct sh_region {
	struct ac_host host; /* first, so that a host leads back here */
	struct sh_region_options options;
	struct sh_group *groups; /* by shard / thread_count */
	uint32_t count;

	/* ---- region.c ---- */
	enum sh_region_state life;
	uint32_t starting; /* groups that must be led before the node serves */
	void (*started)(void *arg);
	void *started_arg;
	bool had_peers; /* when it was opened */

	/* ---- of every turn ---- */
	struct sh_out_queue outs; /* of all replicas */
	struct sh_outgoing outgoing;
	struct sh_notices notices;
	struct sh_timeouts timeouts;
	struct sh_rounds rounds;
	struct sh_frames frames;
	struct sh_unknown_types unknown_types;
	struct sh_gossip gossip;
	struct sh_calls calls;
	struct sh_forwards forwards;
	uint32_t remote_count; /* remote_calls.c: calls under way */
	bool progressed;       /* serve.c: more is committed, in this turn */
	const void *readable;  /* region_host.c: the newest read that was told its fate */

	/* ---- for the status, since the start ---- */
	struct {
		uint64_t commits, elections;          /* serve.c */
		uint64_t transfers, transfers_failed; /* leader_transfer.c */
	} counts;

	/* ---- now and then ---- */
	struct sh_upkeep upkeep;
	struct sh_fetches fetches;
	struct sh_warmup warmup;
	struct sh_resets resets;
	struct sh_transfers transfers;
	struct sh_report report;
	struct sh_space space;
	struct sh_coord coord;
	size_t snapshot_bytes; /* snapshots.c: of all groups */
};

/* Returns the maximum number of groups that a shard thread can own. */
static inline uint32_t sh_region_most_groups(const struct sh_region *region)
{
	return region->options.shard_count / region->options.thread_count + 1;
}
/* After an input to the replica of the group: it may want time sooner now. */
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
/* The end of this turn sets the timer of upkeep.c to a short time. */
static inline void sh_upkeep_soon(struct sh_region *region)
{
	region->upkeep.wanted = true;
}
/* A peer speaks to the replica: if it was removed it is to be a member again. */
static inline void sh_reset_heard(struct sh_group *group)
{
	group->reset_now = group->reset;
}
/* There is news for the coordinator. */
static inline void sh_report_soon(struct sh_region *region)
{
	region->report.soon = true;
}
static inline void sh_calls_answer(struct sh_region *region, struct ac_call *call)
{
	region->host.answered(&region->host, call);
}
/* The lengths allow sh_region_address; sh_calls_check looks at the rest. */
static inline bool sh_calls_has_address(const struct pr_call *in)
{
	return in->type.size <= PR_TYPE_MAX && in->id.size <= PR_ID_MAX;
}
static inline bool sh_calls_is_read(const struct ac_call *call)
{
	const struct pr_kind *kind = pr_kind_of(call->in.kind);
	return kind->by == PR_BY_ENTITY && kind->reads;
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
/* The group has a leader: the node need not wait for it any more. */
void sh_region_led(struct sh_group *group);
/* A write failed: the node is told, and the region dropped. */
void sh_region_fail(struct sh_region *region, rt_err err);
/* Checks the result of an input to the group's replica, and reschedules the replica's timeout. */
void sh_region_check(struct sh_group *group, rt_err err);

#endif
