/*
 * node_core.h - private declarations shared by the files of the node (node.h).
 *
 *   node.c             opens and closes the node; callbacks of the regions
 *   node_calls.c       validates, admits and dispatches submitted calls
 *   node_catalog.c     records the workers' types in the cluster's catalog
 *   node_releases.c    operators' calls about the catalog
 *   node_admission.c   calls that arrive while the node is not serving; presence; readiness
 *   node_invitation.c  admits new nodes that have an invitation
 *   node_features.c    the feature gate
 *   node_identity.c    registers the node's identity and CA with the cluster
 *   node_membership.c  opens the store as a cluster member, and finds the other nodes
 *   bootstrap.c        joins or founds a cluster when there is no data (bootstrap.h)
 *   node_work.c        calls from workers, the programs that run aggregates
 *   node_status.c      the node's status as JSON
 *   node_hash.c        hashes the replicas' logs, to compare copies
 */
#ifndef SHARDING_NODE_NODE_CORE_H
#define SHARDING_NODE_NODE_CORE_H

#include "actors/contract/catalog.h"
#include "actors/process/positional.h"
#include "actors/process/processes.h"
#include "actors/work/sessions.h"
#include "persistence/indexer.h"
#include "sharding/cluster/cluster.h"
#include "sharding/feed/feed.h"
#include "sharding/node/check_queue.h"
#include "sharding/node/node.h"
#include "sharding/node/peers.h"
#include "sharding/node/presence.h"
#include "sharding/node/self.h"
#include "sharding/region/region.h"

#define SH_THREADS_MAX 64u

enum sh_admission_state {
	SH_ADMISSION_OPEN,
	SH_ADMISSION_QUEUE, /* calls are queued until the node serves */
	SH_ADMISSION_CLOSED /* calls are rejected with the reason */
};

/* Decides whether submitted calls are served, queued or rejected. Changed under the node's
 * mutex. */
struct sh_admission {
	_Atomic int state; /* enum sh_admission_state */
	char why[1024];    /* the reason for rejecting calls */
	struct ac_call *waiting, **waiting_end;
	_Atomic bool stranded; /* an operator has to decide something: bootstrap.h */
};

/* The node's state as a member of a cluster. */
struct sh_membership {
	struct sh_peers *peers; /* NULL: a node alone */
	int socket;             /* where the others reach it; below 0: none, or the transport's */
	char listens[256];      /* URL of it */
	char name[SH_CLUSTER_NAME_MAX + 1];
	char founder[SH_ID_CHARS + 1]; /* without data: key of the node that is to found the
					* cluster; under the node's mutex */
	struct sh_coordinator_options coordinator;
	Troupe__Cluster__Build build;
	_Atomic bool heard;           /* a table has come since the start */
	struct sh_presences *seeking; /* asks where the others are, if they have new addresses */
	uint32_t rounds;              /* of these questions */
	bool foreign_said;            /* a URL of `join` belongs to another cluster: logged once */
};

#define SH_REJECTION_TEXT 1024u

/* The node's catalog state, on the thread that owns the meta group. Its address is the `owner` of
 * the calls that may write the catalog. */
struct sh_catalog {
	struct rt_timer timer;
	uint64_t committed; /* of the meta group, at the last read */
	uint32_t ticks;
	uint8_t gone_ticks[AC_PUBLISHED_MAX]; /* of each published type: only other programs run */
	/* The check of a release may take longer than a worker waits for its hello. The worker is then
	 * told at its next one. */
	struct sh_slow_check {
		const struct ac_type *type; /* held; NULL: none */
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
	_Atomic(char *) rpc; /* URL for clients; never freed before the end */
	struct sh_admission admission;
	struct sh_membership membership;
	struct sh_catalog catalog;

	struct ps_store *store;
	struct ps_writer *writer;
	struct ps_indexer *indexer;
	struct ps_reader *reader;
	struct rt_system *system;
	uint32_t shard_count, thread_count;
	struct sh_region **regions;      /* one for each shard thread */
	struct ac_processes **processes; /* one for each shard thread */
	struct ac_positional *positional;
	struct ac_consumers *consumers;
	struct sh_feed *feed;
	_Atomic uint64_t *committed, *since; /* of each group: region.h */
	struct sh_tails *tails;
	struct ac_sessions *sessions;

	uv_mutex_t mutex;
	uv_cond_t changed;           /* regions started, calls drained, steps of close */
	uint32_t regions_busy;       /* shard threads that have not finished the current step */
	_Atomic uint64_t calls;      /* under way */
	_Atomic uint32_t leaderless; /* groups, while sh_node_wait_ready counts them */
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
/* A call that was admitted is done: its listener gets it back. */
void sh_node_answered(struct sh_node *node, struct ac_call *call);
/* A seed that differs between nodes, and between two starts of one. */
uint64_t sh_node_random(void);

/* ---- node_calls.c ---- */
/* The call has its answer: its listener gets it back. */
void sh_node_return(struct ac_call *call);
/* A process manager's command was checked against the journal: positional.h. */
void sh_node_take_checked(void *node, struct ac_call *call);

/* ---- node_catalog.c ---- */
/* Makes the types of a worker (ac_registry_hold) known in the cluster. Any thread. A new release
 * is checked first (release_check.h). Nothing is written unless all pass.
 * The hello, the array of its types and the name of its token are
 * borrowed until `done`, which runs once, on any thread, maybe from inside, also when the node
 * closes. code: a troupe.Code; why: borrowed for the call. */
void sh_catalog_declare(struct sh_node *node, const Troupe__Work__Hello *hello,
	const struct ac_type *const *types, struct rt_bytes by,
	void (*done)(void *arg, uint32_t code, const char *why), void *arg);
/* Writes that this release is dropped; `done` likewise. */
void sh_catalog_drop(struct sh_node *node, const struct ac_type *type,
	void (*done)(void *arg, uint32_t code, const char *why), void *arg);
/* Reads what the cluster has by now; `done` likewise. sure false: it could not be asked. */
void sh_catalog_refresh(void *node, void (*done)(void *arg, bool sure), void *arg);
/* Answers an admitted call of the kind TYPES after such a read. */
void sh_catalog_answer_types(struct sh_node *node, struct ac_call *call);
/* Called on each shard thread. */
void sh_catalog_start(struct sh_node *node, struct sh_region *region);

/* ---- node_releases.c ---- */
bool sh_node_is_releases(const struct ac_call *call);
void sh_node_answer_releases(struct sh_node *node, struct ac_call *call); /* an admitted call */

/* ---- node_admission.c ---- */
/* Sets the admission state. Queued calls are submitted if it becomes OPEN, and rejected with `why`
 * if it becomes CLOSED. */
void sh_admission_set(struct sh_node *node, enum sh_admission_state state, const char *why);
/* Queues or rejects a list of calls that arrives while admission is not open. */
void sh_admission_take(struct sh_node *node, struct ac_call *chain);
/* What others know it by while it has no data. */
void sh_node_alias(const struct sh_node *node, char out[SH_ID_CHARS + 1]);
/* The question of presence.h, which a node answers in any state. */
bool sh_node_is_presence(const struct ac_call *call);
void sh_node_presence(struct sh_node *node, struct ac_call *call);

/* ---- node_invitation.c ---- */
/* Answers an admitted CLUSTER "enter". */
void sh_node_answer_enter(struct sh_node *node, struct ac_call *call);

/* ---- node_features.c ---- */
/* Takes the feature level from the store. RT_E_VERSION: it is higher than this build supports. */
RT_NODISCARD rt_err sh_node_open_features(struct sh_node *node, struct rt_errinfo *info);
/* Applies the feature level of a new cluster table. Called on shard thread 0. */
void sh_node_take_features(struct sh_node *node, const Troupe__Cluster__ClusterState *state);

/* ---- node_membership.c ---- */
/* Listens for other nodes, before there is anything to say to them. */
RT_NODISCARD rt_err sh_node_listen(struct sh_node *node, struct rt_errinfo *info);
/* Opens the store, which a new node has only once it knows its cluster. */
RT_NODISCARD rt_err sh_node_open_store(struct sh_node *node, struct rt_errinfo *info);
RT_NODISCARD rt_err sh_node_open_peers(struct sh_node *node, struct rt_errinfo *info);
/* A newer table of the cluster has come: region.h. */
void sh_node_take_table(void *node, const void *table, struct rt_bytes packed);
/* Lets the members of a ClusterState connect, and dials them: `members` of region.h. */
void sh_node_take_members(void *node, const void *state);
void sh_node_unlisten(struct sh_node *node); /* closes what the peers do not own */

/* ---- node_work.c ---- */
/* Workers learn which nodes there are. */
void sh_node_tell_workers(struct sh_node *node, const Troupe__Cluster__ClusterState *state);

/* ---- node_status.c ---- */
/* Answers the call with what sh_node_status says. */
void sh_node_answer_status(struct sh_node *node, struct ac_call *call);

/* ---- node_timers.c ---- */
bool sh_node_is_timers(const struct ac_call *call);
/* Answers an admitted one, for AC_TIMERS_ALL. */
void sh_node_answer_timers(struct sh_node *node, struct ac_call *call);

/* ---- node_hash.c ---- */
/* Answers with a number for the content of each replica, so that copies can be compared. Payload: a
 * HashRequest as JSON. Nothing beyond what is committed here is read. The answer is
 * {"node":N,"shards":[{"shard":N,"first":N,"upto":N,"hash":"16 digits"},...]}. */
void sh_node_answer_hash(struct sh_node *node, struct ac_call *call);

#endif
