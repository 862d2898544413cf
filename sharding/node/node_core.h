/* node_core.h - struct sh_node, and the private declarations that sharding/node/, services/ and
 * repair/ share. Those three directories are the parts of one node (node.h). */
#ifndef SHARDING_NODE_NODE_CORE_H
#define SHARDING_NODE_NODE_CORE_H

#include "actors/catalog/catalog.h"
#include "actors/consumer/process/positional.h"
#include "actors/consumer/process/processes.h"
#include "actors/work/sessions.h"
#include "persistence/index/indexer.h"
#include "sharding/cluster/cluster.h"
#include "sharding/feed/feed.h"
#include "sharding/node/node_calls.h"
#include "sharding/node/peers.h"
#include "sharding/node/presence.h"
#include "sharding/node/routes.h"
#include "sharding/region/region.h"
#include "sharding/region/self.h"
#include "sharding/repair/refill.h"
#include "sharding/services/check_queue.h"

#define SH_THREADS_MAX 64u

enum sh_admission_state {
	SH_ADMISSION_OPEN,
	SH_ADMISSION_QUEUE, /* calls are queued until the node serves */
	SH_ADMISSION_CLOSED /* calls are rejected with the reason in sh_admission.why */
};

/* Decides whether submitted calls are served, queued or rejected. Changed under the node's
 * mutex. */
struct sh_admission {
	_Atomic int state; /* enum sh_admission_state */
	char why[1024];    /* the reason for rejecting calls */
	struct ac_calls waiting;
	/* the node seems to have lost its data, and waits for an operator's decision
	 * (bootstrap.h) */
	_Atomic bool stranded;
};

/* The node's state as a member of a cluster. */
struct sh_membership {
	struct sh_peers *peers; /* NULL for a standalone node */
	/* The listener for other nodes; negative if there is none, or the transport owns it. */
	int socket;
	char listens[256]; /* the URL at which `socket` listens */
	char name[SH_CLUSTER_NAME_MAX + 1];
	/* While this node has no data: the key of the node that will found the cluster. Guarded by
	 * the node's mutex. */
	char founder[SH_ID_CHARS + 1];
	struct sh_coordinator_options coordinator;
	Troupe__Cluster__Build build;
	/* the coordinator's table of members and placements has arrived since the start */
	_Atomic bool heard;
	/* the probes that ask the --join URLs for the other nodes' current addresses */
	struct sh_presences *seeking;
	/* how many times `seeking` has asked the nodes at the --join URLs */
	uint32_t rounds;
	/* The warning that a --join URL belongs to another cluster has been logged. */
	bool foreign_said;
	bool is_join_settled;  /* the --join URLs lead to this node's cluster, or once did */
	bool is_checking_join; /* under the node's mutex: sh_node_check_join has begun */
};

#define SH_REJECTION_TEXT 1024u

/* The node's state for keeping the catalog, used on the thread that owns the meta group. Calls that
 * may write the catalog are recognized by having this struct's address as their `owner`. */
struct sh_catalog {
	struct rt_timer timer;
	uint64_t committed; /* the meta group's committed offset when the catalog was last read */
	uint32_t ticks;
	/* For each aggregate type that runs in workers: for how many ticks its shown release (the
	 * one that clients see) has had no worker, while another release of the type has had
	 * one. */
	uint8_t gone_ticks[AC_PUBLISHED_MAX];
	/* Remembers a release check that may take longer than the worker waits for the response to
	 * its Hello, the call that opens a session. The worker gets the result at its next
	 * Hello. */
	struct sh_slow_check {
		/* the release being checked, to which this holds a reference; NULL if there is no
		 * such check */
		const struct ac_type *type;
		uint64_t since_ms;
		bool rejected;
		char why[SH_REJECTION_TEXT];
	} check;
	struct sh_check_queue checks;
};

struct sh_node {
	struct sh_node_options options;
	const struct ac_registry *registry;
	uint64_t opened_ns;
	struct sh_self self;
	_Atomic(char *) rpc; /* URL for clients; not freed until the node closes */
	struct sh_admission admission;
	struct sh_membership membership;
	struct sh_catalog catalog;
	struct sh_routes routes;
	struct sh_refill *refill;
	struct sh_copies *copies;
	struct sh_repair *repair;

	struct ps_store *store;
	struct ps_writer *writer;
	struct ps_indexer *indexer;
	struct ps_reader *reader;
	struct rt_system *system;
	uint32_t shard_count, thread_count;
	struct sh_region **regions;      /* one for each shard thread */
	struct ac_processes **processes; /* one for each shard thread */
	struct ac_runs **runs;           /* one for each shard thread */
	struct ac_positional *positional;
	struct ac_consumers_load consumers_load;
	struct sh_feed *feed;
	/* Arrays that are indexed by Raft group; struct sh_region_options describes them. */
	_Atomic uint64_t *committed, *since;
	_Atomic uint8_t *freshness;
	struct sh_tails *tails;
	struct ac_sessions *sessions;
	struct sh_usage *usage;
	struct sh_scrub *scrub;
	struct sh_sweeps *sweeps;
	uint64_t copied_ms; /* time of the last start from a copied directory, or 0 (copy_mark.h) */

	uv_mutex_t mutex;
	/* Signalled when a shard thread has finished its work for sh_node_on_threads, or when the
	 * last call in flight completes during a drain. */
	uv_cond_t changed;
	uint32_t regions_busy;       /* shard threads that have not finished the current step */
	_Atomic uint64_t calls;      /* calls in flight */
	_Atomic uint32_t leaderless; /* groups without a leader, as counted by sh_node_wait_ready */
	struct sh_pace pace;
	_Atomic bool closing, failed;
	bool running, transferred;
};

/* ---- node.c ---- */
/* Calls `run` on every shard thread, and waits until each has called sh_node_step_done. Only one
 * thread at a time may call it, and no shard thread. */
void sh_node_on_threads(
	struct sh_node *node, void (*run)(struct sh_node *node, struct sh_region *region));
void sh_node_step_done(void *node);
/* sh_node_submit, in the form of the `submit` callback of a port. */
void sh_node_submit_for(void *node, struct ac_call *chain);
/* Requests a restart of the node. Returns false if the process cannot restart it. Any thread may
 * call it. */
bool sh_node_restart(struct sh_node *node, const char *why);
/* Returns a random seed that differs between nodes, and between starts of the same node. */
uint64_t sh_node_random(void);

/* ---- node_calls.c ---- */
/* Completes a call that was not counted as in flight: runs its `done`. */
void sh_node_return(struct ac_call *call);
/* Resumes a command from a process manager that numbers its commands in the order of sending, once
 * positional.h has compared it with the command that was stored earlier under the same number. */
void sh_node_take_checked(void *node, struct ac_call *call);

/* ---- services/catalog.c ---- */
/* Records a worker's types (ac_registry_hold) in the cluster's catalog. Any thread may call it.
 * Each new release is checked first (release_check.h), and nothing is written unless all pass.
 *
 * hello, types and the token's name `by` are borrowed until `done`. That runs once, on any thread,
 * possibly before this call returns, and also if the node closes. code is a troupe.Code, and why is
 * valid during the callback. */
void sh_catalog_declare(struct sh_node *node, const Troupe__Work__Hello *hello,
	const struct ac_type *const *types, struct rt_bytes by,
	void (*done)(void *arg, uint32_t code, const char *why), void *arg);
/* Records in the catalog that this release is dropped. `done` is as for sh_catalog_declare. */
void sh_catalog_drop(struct sh_node *node, const struct ac_type *type,
	void (*done)(void *arg, uint32_t code, const char *why), void *arg);
/* Implements ac_retire_snapshots (actors/checks/state_checks.h). Any thread may call it. */
void sh_catalog_retire(void *node, const struct ac_type *type, uint32_t count);
/* Starts the catalog's periodic timer. Called on each shard thread, but acts only on the one that
 * runs the catalog. */
void sh_catalog_start(struct sh_node *node, struct sh_region *region);

/* ---- services/releases.c ---- */
/* Refreshes the catalog, and responds to a call about types or releases that has passed
 * admission. */
void sh_node_answer_catalog(struct sh_node *node, struct ac_call *call);

/* ---- node_admission.c ---- */
/* Sets the admission state. Queued calls are submitted if it becomes OPEN, and rejected with `why`
 * if it becomes CLOSED. */
void sh_admission_set(struct sh_node *node, enum sh_admission_state state, const char *why);
/* Queues or rejects a list of calls that arrives while admission is not open. */
void sh_admission_take(struct sh_node *node, struct ac_call *chain);
/* Writes the key by which other nodes know this node before it has data and a node id: its public
 * TLS identity if it has one, and otherwise its join key. */
void sh_node_alias(const struct sh_node *node, char out[SH_ID_CHARS + 1]);
/* Responds to the call "presence" (presence.h), which a node does in any state. */
void sh_node_presence(struct sh_node *node, struct ac_call *call);

/* ---- node_invitation.c ---- */
/* Responds to an admitted CLUSTER call "enter", with which an invited node joins. */
void sh_node_answer_enter(struct sh_node *node, struct ac_call *call);

/* ---- services/features.c ---- */
/* Loads the stored feature level. Returns RT_E_VERSION if this build does not support it. */
rt_err sh_node_open_features(struct sh_node *node, struct rt_errinfo *info);
/* Applies the feature level of a new cluster table. Called on shard thread 0. */
void sh_node_take_features(struct sh_node *node, const Troupe__Cluster__ClusterState *state);

/* ---- node_membership.c ---- */
/* Binds the socket for other nodes, before the transport is opened. */
rt_err sh_node_listen(struct sh_node *node, struct rt_errinfo *info);
/* Opens the store. A new node first joins or founds a cluster, and then creates the store. */
rt_err sh_node_open_store(struct sh_node *node, struct rt_errinfo *info);
rt_err sh_node_open_peers(struct sh_node *node, struct rt_errinfo *info);
/* Waits briefly for the nodes at the --join URLs to identify themselves. Returns RT_E_INVAL, with
 * the fix in info, if they belong to a different cluster than the data directory. */
rt_err sh_node_check_join(struct sh_node *node, struct rt_errinfo *info);
/* Applies a newer cluster state that the coordinator has sent; implements `table` of struct
 * sh_region_options. */
void sh_node_take_table(void *node, const Troupe__Cluster__ClusterState *state);
/* Accepts connections from the nodes that `state` lists as members, and dials them; implements
 * `members` of struct sh_region_options. */
void sh_node_take_members(void *node, const Troupe__Cluster__ClusterState *state);
/* These two call the options `refused` and `left` of struct sh_node_cluster, if they are set. */
void sh_node_refused(struct sh_node *node, const char *why);
void sh_node_left(struct sh_node *node);
/* Handles a node of another cluster that has dialled this address, expecting its own member
 * `wanted`. Call it only while this node knows no other members. */
void sh_node_on_foreign(struct sh_node *node, const struct sh_identity *who, uint64_t wanted);
bool sh_node_has_file(const char *dir, const char *name);
/* Closes the listening socket, unless the transport has taken it. */
void sh_node_unlisten(struct sh_node *node);

/* ---- services/work.c ---- */
/* Implement `work` and `work_lost` of struct sh_region_options. */
void sh_node_serve_work(void *node, struct ac_call *call, uint64_t forwarder);
void sh_node_forwarder_lost(void *node, uint64_t forwarder);
/* Tells the other nodes that this node forwards no more calls of workers. */
void sh_node_stop_forwarding(struct sh_node *node);
/* Gives the workers' sessions the current list of nodes. */
void sh_node_tell_workers(struct sh_node *node, const Troupe__Cluster__ClusterState *state);

/* ---- node_status.c ---- */
/* Responds to the call with the node's status (sh_node_status). */
void sh_node_answer_status(struct sh_node *node, struct ac_call *call);
/* Responds to the CLUSTER call "sweeps" with the sweep progress of this node's replicas. */
void sh_node_answer_swept(struct sh_node *node, struct ac_call *call);

/* ---- services/find.c ---- */
/* Responds to an admitted search of all shards (SH_FIND_ALL). */
void sh_node_answer_find(struct sh_node *node, struct ac_call *call);

/* ---- services/timers.c ---- */
/* Responds to an admitted call about the timers of all shards (AC_TIMERS_ALL). */
void sh_node_answer_timers(struct sh_node *node, struct ac_call *call);

/* ---- services/runs.c ---- */
/* Responds to an admitted call about the runs of all shards (AC_RUNS_ALL). */
void sh_node_answer_runs(struct sh_node *node, struct ac_call *call);

/* ---- services/sweeps.c ---- */
/* Returns a malloc'd struct. Start and stop it on every shard thread. */
struct sh_sweeps *sh_sweeps_new(struct sh_node *node);
void sh_sweeps_start(struct sh_sweeps *sweeps, struct sh_region *region);
void sh_sweeps_stop(struct sh_sweeps *sweeps, struct sh_region *region);
/* Responds to an admitted call about the sweeps of all shards (AC_SWEEPS_ALL). */
void sh_node_answer_sweeps(struct sh_node *node, struct ac_call *call);

/* ---- services/hash.c ---- */
/* Responds with a hash of each replica's committed records, so that replicas can be compared. The
 * payload is a HashRequest as JSON. The response is
 * {"node":N,"shards":[{"shard":N,"first":N,"upto":N,"hash":"16 digits"},...]}. */
void sh_node_answer_hash(struct sh_node *node, struct ac_call *call);

/* ---- services/usage.c ---- */
/* Call it once the store is open. sh_usage_free does nothing for NULL. */
struct sh_usage *sh_usage_new(struct sh_node *node);
void sh_usage_free(struct sh_usage *usage);
/* Makes the scans for the "usage" call run without pausing, so that none delays shutdown. Call it
 * on shard thread 0. */
void sh_usage_stop(struct sh_usage *usage);
/* Responds to an admitted CLUSTER "usage"; docs/protocol.md has the fields. */
void sh_node_answer_usage(struct sh_node *node, struct ac_call *call);

#endif
