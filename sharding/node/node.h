/*
 * node.h - one running node: its store, writer, indexer, readers, shard threads with a region each,
 * and the transport to the other nodes of its cluster.
 *
 * Threads:  create, start and close a node from one thread that is not a shard thread. Any thread
 *           may submit calls and ask for the status.
 * Blocking: sh_node_start replays and indexes what a crash left behind, and logs its progress; a
 *           node without data waits for a cluster (bootstrap.h). sh_node_close completes the calls
 *           in flight, flushes and stops, which takes about two seconds plus disk time.
 */
#ifndef SHARDING_NODE_NODE_H
#define SHARDING_NODE_NODE_H

#include "actors/call/call.h"
#include "actors/catalog/registry.h"
#include "runtime/base/err.h"
#include "runtime/tls/identity.h"
#include "runtime/tls/tls.h"

struct sh_node;

/* The cluster settings of a node. All zero for a standalone node. */
struct sh_node_cluster {
	const char *listen;    /* URL at which to listen for other nodes; NULL to not listen */
	const char *advertise; /* URL that other nodes are told to dial; NULL for the bound URL */
	const char *name;      /* display name of the node; NULL gives "n" and the node id */
	const char *zone; /* a valid zone name (cluster.h), borrowed until the close; or NULL */
	const char *join; /* comma-separated URLs of the nodes that a new node asks to admit it */
	/* Polled while sh_node_start waits; returning true aborts the start. May be NULL. */
	bool (*stopped)(void *arg);
	uint32_t replication; /* replicas per shard in a new cluster; 0 means 3 */
	/* Silence after which a new cluster declares a node dead; 0 means 60,000. */
	uint32_t dead_after_ms;
	uint32_t election_ms;  /* Raft election timeout; 0 means 1,000 */
	uint32_t heartbeat_ms; /* Raft heartbeat interval; 0 means 100 */
	/* Reports that this node has left the cluster and holds no more replicas. Called once, on
	 * any thread. */
	void (*left)(void *arg);
	/* Reports that the other nodes permanently refuse this node, for example because it is a
	 * clone of a running node or belongs to another cluster. */
	void (*refused)(void *arg, const char *why);
};

/* The TLS credentials of a node; all zero without TLS. The pointers are borrowed until
 * sh_node_close, and the callbacks may run on any thread. */
struct sh_node_keys {
	struct rt_tls *tls;
	const struct rt_identity *identity;
	bool lenient; /* also accept plain connections from other nodes */
	/* Every member holds the private key of the CA that signs the nodes' certificates. */
	bool shares;
	const char *invitation; /* the invitation token to join with; NULL if there is none */
	/* All nodes of `join` have the same CA and invitation, and their cluster may not exist yet. */
	bool bootstraps;
	/* The CA by which to verify the nodes of `join`, in the form that clients use for it. */
	const char *ca;
	/* Returns the private key and certificate of the shared CA, to be freed with
	 * rt_secret_free, or NULL if this node does not have them yet. Used only if `shares` is
	 * set. */
	char *(*authority)(void *arg);
	/* Stores the CA's key and certificate, received from a member. They must be durable when
	 * the callback returns. */
	rt_err (*given)(void *arg, const char *authority, struct rt_errinfo *info);
	void *arg;
};

/* Callbacks through which the daemon extends the node. Each may be NULL, and may run on any
 * thread. */
struct sh_node_hooks {
	/* Responds to a call of kind CLUSTER; returns false to leave the call to the node. */
	bool (*answer)(void *arg, struct ac_call *call);
	/* Adds to the node's status: appends JSON members, each followed by a comma, to `fields`,
	 * and alerts, as the strings of a JSON array, to `attention`. */
	void (*status)(void *arg, struct pr_buffer *fields, struct pr_buffer *attention);
	/* Appends members to the open JSON object that responds to the CLUSTER call "usage". */
	void (*usage)(void *arg, struct pr_buffer *object);
	/* Sees each call that is submitted to this node. It may wrap the call's `done` to see the
	 * response too. */
	void (*follow)(void *arg, struct ac_call *call);
	/* Verifies the next few pages of the views, and may block. *cursor is 0 before the first
	 * call of a pass, and after the last. Returns RT_E_CORRUPT if it found damage, and any
	 * other error if a view was skipped. */
	rt_err (*scrub)(void *arg, uint64_t *cursor, struct rt_errinfo *info);
	void *arg;
};

struct sh_node_options {
	const char *dir;
	bool create; /* create the store if the directory has none */
	/* For a new store, 0 means 64; for an existing store, 0 or the store's own count. */
	uint32_t shard_count;
	/* Number of shard threads; 0 means the cores less one, but at least 1. */
	uint32_t threads;
	uint64_t entity_memory_bytes; /* memory budget of all loaded entities; 0 means 256 MiB */
	/* Idle time after which an entity is unloaded; 0 means 120,000. */
	uint32_t passivate_after_ms;
	uint32_t snapshot_every; /* events between two snapshots of an entity; 0 means 50 */
	/* Journal bytes that one checkpoint moves into RocksDB; 0 for the store's default. */
	uint64_t journal_bytes;
	/* Free disk space below which commands are refused; 0 for the store's default. */
	uint64_t reserve_bytes;
	uint64_t scrub_every_ms; /* interval of scrub passes (scrub.h); 0 for only on request */
	/* Keep crash notes (crash_log.h); only for a node that is alone in its process. */
	bool crash_log;
	bool skips_state_checks; /* see actors/checks/state_checks.h */
	struct sh_node_cluster cluster;
	struct sh_node_keys keys;
	struct sh_node_hooks hooks;
	/* Called once, on any thread, if a write or sync of the store fails. */
	void (*failed)(void *arg, const char *why);
	/* Asks the daemon to close and restart the node, because a repair needs that. Called on any
	 * thread. If it is NULL, the node makes no repair that needs a restart. */
	void (*restart)(void *arg, const char *why);
	void *arg;
};

/* sh_node_new creates the node and binds the address for other nodes; it returns RT_E_IO if the
 * address is in use. Calls may be submitted from then on. They wait while sh_node_start opens the
 * store, and fail with UNAVAILABLE and a reason while it waits for a cluster. sh_node_start returns
 * RT_E_CLOSED if the callback `stopped` returned true. */
rt_err sh_node_new(const struct sh_node_options *options, const struct ac_registry *registry,
	struct sh_node **out, struct rt_errinfo *info);
rt_err sh_node_start(struct sh_node *node, struct rt_errinfo *info);
/* Returns the node's shard threads. Valid between sh_node_start and sh_node_close. */
struct rt_system *sh_node_threads(const struct sh_node *node);
/* Valid between sh_node_start and sh_node_close. */
uint32_t sh_node_shard_count(const struct sh_node *node);
/* Return the maximum memory that a node with this many shards uses for its filters of command ids
 * (sh_node_id_bytes), and for the records that it caches for followers (sh_node_replica_bytes). */
uint64_t sh_node_id_bytes(uint32_t shard_count);
uint64_t sh_node_replica_bytes(uint32_t shard_count);
/* Returns true if the node is serving, or is waiting for other nodes. Returns false while it opens
 * its store, or needs an operator's decision. Any thread may call it. */
bool sh_node_started(const struct sh_node *node);
/* Returns true if the node is not serving now, and writes to `why` what it waits for, or what an
 * operator has to decide. Any thread may call it. */
bool sh_node_unavailable(struct sh_node *node, char *why, size_t capacity);
/* A shutdown has three steps. sh_node_transfer_leaders moves leadership to other nodes, while calls
 * are still served. sh_node_drain refuses new calls, and waits for those in flight. sh_node_close
 * stops and frees everything. Each step first runs the earlier steps if they were skipped, and does
 * nothing for a NULL node. */
void sh_node_transfer_leaders(struct sh_node *node);
/* Returns false if calls are still in flight; sh_node_close completes those. */
bool sh_node_drain(struct sh_node *node);
void sh_node_close(struct sh_node *node);

/* Returns the cluster's id, this node's id, and the URL at which other nodes reach it ("" for a
 * standalone node). The strings live as long as the node. */
void sh_node_identity(
	const struct sh_node *node, const char **cluster, uint64_t *number, const char **peer);
/* Sets the client URL that this node advertises to the cluster. The URL is copied. Call it only
 * once. */
void sh_node_advertise(struct sh_node *node, const char *rpc);
/* Returns the encoded Route for the response to a client's completed call (troupe.proto), or empty
 * bytes if it has none. They live as long as the node. Any thread may call it. */
struct rt_bytes sh_node_route(const struct sh_node *node, const struct ac_call *call);
/* Waits up to timeout_ms until this node knows the leader of every shard. Returns false on timeout.
 * Only one thread at a time may call it. */
bool sh_node_wait_ready(struct sh_node *node, uint32_t timeout_ms);
/* Rediscovers the other nodes, whose addresses may all have changed while this node was stopped, by
 * asking each --join URL which node it is. Call it about once a second, on the thread that called
 * sh_node_start, until it returns true: the coordinator's table of members has arrived, or there is
 * no node to ask. */
bool sh_node_find_peers(struct sh_node *node);

enum sh_identity_step {
	SH_IDENTITY_RETRY, /* not finished, so call again; info may give the reason */
	SH_IDENTITY_DONE,
	SH_IDENTITY_MAKE_CA /* this node, and no other, must create the cluster's CA */
};
/* Takes one step towards having the cluster record this TLS node's identity and the fingerprint of
 * the CA that it holds. If the CA is shared and fingerprint is NULL, asks a member for the CA. Call
 * it between sh_node_start and sh_node_drain, from one thread at a time and not from a shard
 * thread. Blocks for at most a second. */
enum sh_identity_step sh_node_sync_identity(
	struct sh_node *node, const char *fingerprint, struct rt_errinfo *info);
/* Returns true if the directory holds no node's data, and no node has begun to join a cluster from
 * it. */
bool sh_node_is_blank(const char *dir);
bool sh_node_has_data(const char *dir);

/* Submits a list of calls, linked by ac_call.next, from one thread. Each call's `done` runs exactly
 * once: on a shard thread, or at once on the calling thread if the node rejects the call (BUSY,
 * BAD_REQUEST, NOT_FOUND). */
void sh_node_submit(struct sh_node *node, struct ac_call *chain);
/* The node's state for one client's connection. It is zeroed until the first call of KIND_WORK. */
struct sh_work_connection {
	uint64_t id;
	uint64_t node; /* the node that serves the connection's sessions */
};
/* sh_node_work handles a worker's call of KIND_WORK (docs/worker-protocol.md); the call's `done`
 * runs exactly once, on any thread. sh_node_hung_up ends the workers' sessions on a connection that
 * has closed. Call both on the connection's thread, and neither during or after sh_node_close. */
void sh_node_work(
	struct sh_node *node, struct ac_call *call, struct sh_work_connection *connection);
void sh_node_hung_up(struct sh_node *node, const struct sh_work_connection *connection);

/* Overwrites out with the node's status as a JSON object: store, shards, entities, scheduler and
 * quarantined entities. Waits for each shard thread in turn, so it must not be called on a shard
 * thread. */
void sh_node_status(struct sh_node *node, struct pr_buffer *out);
/* Like sh_node_status, but omits the per-thread member "threads", and so waits for no shard thread.
 * Call it only while the node serves (sh_node_unavailable returns false). */
void sh_node_status_brief(struct sh_node *node, struct pr_buffer *out);

#endif
