/*
 * node.h - one running node: store, writer, indexer, readers, workers, a shard region on each, and
 * the transport to the other nodes of its cluster.
 *
 * Threads:  open and close from one thread that is no worker; submit and status from any.
 * Blocking: start replays and indexes what a crash left, with progress in the log; without data it
 *           waits for a cluster (bootstrap.h). close answers the calls under way, flushes and stops:
 *           about two seconds, plus the disk.
 */
#ifndef SHARDING_NODE_NODE_H
#define SHARDING_NODE_NODE_H

#include "actors/contract/call.h"
#include "actors/contract/registry.h"
#include "runtime/base/err.h"
#include "runtime/tls/identity.h"
#include "runtime/tls/tls.h"

struct sh_node;

/* A node's place among others. All zero: a node alone. */
struct sh_node_cluster {
	const char *listen;    /* URL where other nodes reach this one; NULL: nowhere */
	const char *advertise; /* URL that they are told instead of the bound one; NULL: that */
	const char *name;      /* for people; NULL: "n" and the number */
	const char *join; /* URLs of nodes, with commas, which a new node asks to be taken in */
	bool (*stopped)(void *arg); /* called while start waits; true ends it. NULL: never */
	uint32_t replication;       /* of a new cluster; 0: 3 */
	uint32_t dead_after_ms;     /* of a new cluster; 0: 60,000 */
	uint32_t election_ms;       /* 0: 1,000 */
	uint32_t heartbeat_ms;      /* 0: 100 */
	/* This node has left the cluster, and has no replicas any more. Any thread, once. */
	void (*left)(void *arg);
	/* Another node refuses this one for good: a clone of a live one, another cluster. */
	void (*refused)(void *arg, const char *why);
};

/* Of a node with TLS; else all zero. All is borrowed until close, and called on any thread. */
struct sh_node_keys {
	struct rt_tls *tls;
	const struct rt_identity *identity;
	bool lenient;           /* takes plain connections of nodes too */
	bool shares;            /* members hold the key of the authority that signs for them */
	const char *invitation; /* the token to join with; NULL: none */
	const char *ca;         /* whom the nodes of `join` are trusted by, as clients say it */
	/* If it shares: its key and certificate (rt_secret_free); NULL: this node has not got them. */
	char *(*authority)(void *arg);
	/* A member has given them. They are durable when this returns. */
	rt_err (*given)(void *arg, const char *authority, struct rt_errinfo *info);
	void *arg;
};

/* What the daemon says in the node's place. Each may be NULL; any thread. */
struct sh_node_hooks {
	bool (*answer)(void *arg, struct ac_call *call); /* a CLUSTER call; false: not this one */
	/* Appends fields, each with a comma behind it, and complaints as strings of a list. */
	void (*status)(void *arg, struct pr_buffer *fields, struct pr_buffer *attention);
	/* Is shown each call that enters the node here, and may put itself in front of its done. */
	void (*follow)(void *arg, struct ac_call *call);
	void *arg;
};

struct sh_node_options {
	const char *dir;
	bool create;                  /* make the store when there is none */
	uint32_t shard_count;         /* new store: 0 is 64; existing: 0 or equal */
	uint32_t threads;             /* 0: one less than the cores, at least 1 */
	uint64_t entity_memory_bytes; /* budget of all entities in memory; 0: 256 MiB */
	uint32_t passivate_after_ms;  /* idle; 0: 120,000 */
	uint32_t snapshot_every;      /* events; 0: 50 */
	uint64_t journal_bytes;       /* that move into RocksDB at a time; 0: the store's own */
	uint64_t reserve_bytes;       /* of the disk; 0: the store's own */
	bool crash_log;               /* keeps notes of crashes; the only node of its process */
	struct sh_node_cluster cluster;
	struct sh_node_keys keys;
	struct sh_node_hooks hooks;
	void (*failed)(void *arg, const char *why); /* a write or sync failed: any thread, once */
	void *arg;
};

/* new binds the address for other nodes (RT_E_IO: it is in use). From then on calls can be
 * submitted: they wait while start opens the store, and fail with UNAVAILABLE and the reason while
 * it waits for a cluster. start: RT_E_CLOSED: `stopped` was true. */
RT_NODISCARD rt_err sh_node_new(const struct sh_node_options *options,
	const struct ac_registry *registry, struct sh_node **out, struct rt_errinfo *info);
RT_NODISCARD rt_err sh_node_start(struct sh_node *node, struct rt_errinfo *info);
/* Its worker threads, from start to close. */
struct rt_system *sh_node_threads(const struct sh_node *node);
uint32_t sh_node_shard_count(const struct sh_node *node); /* likewise */
/* The most that a node of so many shards takes for filters of command ids, and for the records that
 * it keeps for followers. */
uint64_t sh_node_id_bytes(uint32_t shard_count);
uint64_t sh_node_replica_bytes(uint32_t shard_count);
/* The node serves, or waits for other nodes. False: it opens its store, or an operator has to
 * decide something. Any thread. */
bool sh_node_started(const struct sh_node *node);
/* The node does not serve now: why says what it waits for, or what an operator has to decide. Any
 * thread. */
bool sh_node_unavailable(struct sh_node *node, char *why, size_t capacity);
/* Three steps to the end. Each does those before it, if they were not done. hand_over: other nodes
 * take over leadership, while calls are still served. drain: calls under way are answered, new ones
 * are refused. close: everything stops. NULL is a no-op. */
void sh_node_transfer_leaders(struct sh_node *node);
bool sh_node_drain(struct sh_node *node); /* false: some calls are answered by close only */
void sh_node_close(struct sh_node *node);

/* The cluster's id, the node's number, and the URL at which other nodes reach it ("": a node
 * alone). They live as long as the node. */
void sh_node_identity(
	const struct sh_node *node, const char **cluster, uint64_t *number, const char **peer);
/* Tells the other nodes the URL at which clients reach this one; copied. Once. */
void sh_node_advertise(struct sh_node *node, const char *rpc);
/* Waits until every shard's leader is known here, at most so long. False: it is not. One thread at
 * a time. */
bool sh_node_wait_ready(struct sh_node *node, uint32_t timeout_ms);
/* All nodes may have new addresses since this one was stopped: asks the URLs of `join` who is
 * there, until a table of the cluster has come. Call it every second or so until it returns true.
 * The same thread as start. */
bool sh_node_find_peers(struct sh_node *node);

enum sh_identity_step {
	SH_IDENTITY_RETRY, /* not yet; info says why, if there is something to say */
	SH_IDENTITY_DONE,
	SH_IDENTITY_MAKE_CA /* this node, and no other, is to make the authority */
};
/* A node with keys has the cluster record its identity, and which authority it holds. If it shares
 * and has none (NULL), it asks a member for it. After start and before drain, one thread at a time
 * and no worker; takes a second at most. */
enum sh_identity_step sh_node_sync_identity(
	struct sh_node *node, const char *fingerprint, struct rt_errinfo *info);
/* The folder holds no node, and none has begun to join from it. */
bool sh_node_is_blank(const char *dir);
bool sh_node_has_data(const char *dir);

/* A chain of calls (ac_call.next) from one listener thread. Every call's done runs exactly once, on
 * a worker, or at once on this thread when the node refuses it (BUSY, BAD_REQUEST, NOT_FOUND). */
void sh_node_submit(struct sh_node *node, struct ac_call *chain);
/* A call of KIND_WORK (docs/workers.md); its done runs exactly once, on any thread. The sessions of
 * a connection end when that is said to have hung up. Neither beside or after close. */
void sh_node_work(struct sh_node *node, struct ac_call *call, uint64_t connection);
void sh_node_hung_up(struct sh_node *node, uint64_t connection);

/* JSON object for people and scrapers: store, shards, entities, scheduler, quarantined entities.
 * Waits for each worker in turn, so never on a worker. out is overwritten. */
void sh_node_status(struct sh_node *node, struct pr_buffer *out);
/* The same without "workers", and without waiting for any. Only while it serves (sh_node_unavailable). */
void sh_node_status_brief(struct sh_node *node, struct pr_buffer *out);

#endif
