/*
 * replica.h - one shard's replica on this node: drives the Raft core with a log, peers and an
 * owner.
 *
 * The core (raft.h) decides, and the replica acts. The replica adds what must be durable to the
 * write batch of the current loop turn, and holds messages back until the state they depend on is
 * durable. It caches the newest records for its peers, reads older records from the log, streams
 * the shard to a peer that is too far behind, and reports commits to its *owner*, the region. All
 * I/O goes through struct sh_replica_port, so the simulator runs this same code.
 *
 * Threads: the shard thread that owns the shard. The port's functions are called from inside the
 *          calls below. They must not call back into the same replica, or into a replica that
 *          shares its queue.
 * Order:   writes are numbered in call order, and become durable in that order.
 * Failure: a failed write ends the replica (sh_replica_fail); the outcome of uncommitted proposals
 *          is unknown until the store is reopened. Any call returns RT_E_CLOSED once the replica
 *          has ended. After RT_E_NOMEM nothing has changed. Invalid bytes from a peer or the disk
 *          are rejected and counted.
 * Limits:  cached records take at most cache_bytes, plus those not yet durable or committed. At
 *          most one election's messages are held back. The owner bounds the proposals.
 */
#ifndef SHARDING_REPLICA_REPLICA_H
#define SHARDING_REPLICA_REPLICA_H

#include "sharding/replica/cache.h"
#include "sharding/replica/divergence.h"
#include "sharding/replica/message.h"

struct sh_replica;

enum sh_write_kind {
	SH_WRITE_RECORD, /* write one record at index */
	SH_WRITE_CUT,    /* delete all records from index on */
	SH_WRITE_WIPE,   /* delete all records; the next record will be written at index */
	SH_WRITE_META    /* store `bytes` under `key` as a small metadata row */
};
struct sh_write {
	enum sh_write_kind kind;
	uint64_t index;
	struct rt_bytes key, bytes; /* valid only during the call of port->write */
	/* The record comes from a snapshot install, so it will never be truncated. */
	bool committed;
};

/* A request to read the log's records from..upto, up to about max_bytes. */
struct sh_replica_read {
	uint64_t from, upto;
	uint32_t max_bytes, max_count;
	bool several; /* the port may raise max_bytes and max_count by a common factor */
	void *ticket; /* identifies the read; pass it to sh_replica_read_done */
};

typedef bool sh_scan_fn(void *arg, uint64_t index, struct rt_bytes record);

struct sh_replica_port {
	/* ---- the log ---- */
	/* Appends a write to the batch of the shard thread's current loop iteration; writes keep
	 * their order. If it returns an error, the replica stops for good. */
	rt_err (*write)(void *arg, const struct sh_write *write);
	/* Starts an asynchronous read of the log, which ends with sh_replica_read_done. If it
	 * returns RT_E_FULL, the replica retries at the next tick. */
	rt_err (*read)(void *arg, const struct sh_replica_read *read);
	/* Returns the first index still in the log: 1 if the log is untrimmed or empty. */
	uint64_t (*first)(void *arg);
	/* meta and scan are called only by sh_replica_open, and may block. meta returns a malloc'd
	 * copy of a metadata row, or RT_E_NOTFOUND. scan visits every record from index `from` on,
	 * in order. */
	rt_err (*meta)(
		void *arg, struct rt_bytes key, struct rt_bytes *out, struct rt_errinfo *info);
	rt_err (*scan)(void *arg, uint64_t from, sh_scan_fn *visit, void *visit_arg,
		struct rt_errinfo *info);
	/* ---- peers ---- */
	/* Sends a message to a peer; delivery may fail silently. The message and its records are
	 * valid only during the call. */
	void (*send)(void *arg, const struct sh_message *message);
	/* ---- the owner ---- */
	/* Returns the shard's secret: two 64-bit words that seed the value `random` which commands
	 * get. A new leader writes the secret into the first record of its term (control_record.h).
	 * The callback may be NULL. */
	const uint64_t *(*secret)(void *arg);
	/* Reports that this node now leads the shard. The log ends at index `last`, and all of it
	 * is committed. */
	void (*lead)(void *arg, uint64_t term, uint64_t last);
	/* Reports that this node is not, or no longer, the leader, or that the known leader
	 * changed. leader is 0 if unknown. */
	void (*follow)(void *arg, uint64_t term, uint64_t leader);
	/* Reports that the log is committed, and durable on this node, up to index `upto`. */
	void (*committed)(void *arg, uint64_t upto);
	/* Reports that a snapshot install replaced the log by a peer's records first..last, all
	 * committed. */
	void (*installed)(void *arg, uint64_t first, uint64_t last);
	/* Reports that a membership was committed. If `removed` is true, this node has learned that
	 * it was removed, and the set does not include it. */
	void (*members)(void *arg, const struct sh_raft_set *set, bool removed);
	/* Completes sh_replica_read_index. If err is RT_OK, serve the read from a state that has
	 * applied `index`. After any other code, retry the read. */
	void (*readable)(void *arg, void *ticket, rt_err err, uint64_t index);
};

struct sh_replica_options {
	uint32_t shard;
	struct sh_raft_settings raft; /* raft.rank is overwritten with the shard's number */
	/* Initial members of a new shard; empty if this node waits to be added. */
	struct sh_members first;
	uint32_t cache_bytes; /* limit of the record cache for peers; 0 means 1 MiB */
	/* Commits between two restart markers (restart_mark.h); 0 means 4,096. */
	uint32_t mark_every;
	/* How many term changes in the log the Raft core remembers before it compacts its list of
	 * them; 0 means 128. */
	uint32_t runs_max;
	/* Output queue shared by the thread's replicas; empty between calls. */
	struct sh_out_queue *queue;
	const struct sh_replica_port *port;
	void *arg;
	struct sh_divergence *divergence; /* borrowed; may be NULL */
};

/* Opens the replica: reads term and vote, the restart marker, and the log after the marker. Returns
 * RT_E_CORRUPT, with the contradiction in info, if these disagree. If a crash interrupted an
 * install, the replica opens empty but keeps term and vote. A removed replica stays removed and
 * inactive. */
rt_err sh_replica_open(
	const struct sh_replica_options *options, struct sh_replica **out, struct rt_errinfo *info);
void sh_replica_close(struct sh_replica *replica); /* frees the replica; NULL is a no-op */

/* Starts the replica. A sole voter becomes leader at once, and adds its term's first record to the
 * batch. Any other member waits for a leader. */
rt_err sh_replica_start(struct sh_replica *replica, uint64_t now_ms);
rt_err sh_replica_tick(struct sh_replica *replica, uint64_t now_ms);
uint64_t sh_replica_next_timeout(const struct sh_replica *replica);
/* Handles a message from a peer. Returns RT_E_PROTO, with nothing changed, if the message is
 * invalid. */
rt_err sh_replica_recv(
	struct sh_replica *replica, uint64_t now_ms, const struct sh_message *message);

/* Proposes records to Raft: assigns their indexes, from *out_first on, and caches copies for the
 * peers. The caller has already put the records into the write batch of this event loop iteration,
 * where together they count as one write (see sh_replica_written).
 *
 * Returns RT_E_FENCED unless port->lead has reported leadership, and RT_E_AGAIN during a leadership
 * transfer. After any error the caller must remove the records from the batch. */
rt_err sh_replica_propose(struct sh_replica *replica, const struct rt_bytes *records,
	uint32_t count, uint64_t *out_first);
/* Proposes a membership change, with the rules and errors of sh_raft_propose_members. The
 * membership entry takes the next log index. */
rt_err sh_replica_propose_members(
	struct sh_replica *replica, const struct sh_members *members, uint64_t *out_index);
rt_err sh_replica_transfer(struct sh_replica *replica, uint64_t now_ms, uint64_t node);
/* Sets whether this node lags too much to be made leader (sh_raft_set_behind). */
void sh_replica_set_behind(struct sh_replica *replica, bool behind);
/* Sets whether this node, as a follower, wants the leader to tell it promptly when the commit index
 * advances (sh_raft_set_listens). */
void sh_replica_set_listens(struct sh_replica *replica, bool listens);
/* Asks `node`, the reported leader, whether this node was removed from the group
 * (sh_raft_ask_removed). */
rt_err sh_replica_ask_removed(struct sh_replica *replica, uint64_t now_ms, uint64_t node);
/* Requests the read index for a linearizable query. After RT_OK, port->readable delivers the index
 * with this ticket, possibly before the call returns. Returns RT_E_FENCED if this node is not the
 * leader, RT_E_AGAIN until the term's first entry is committed and durable, and RT_E_FULL if too
 * many reads wait. */
rt_err sh_replica_read_index(struct sh_replica *replica, uint64_t now_ms, void *ticket);

/* Returns the number of the newest write. The owner notes the number when it submits a batch, and
 * passes it to sh_replica_durable once the batch is synced. */
uint64_t sh_replica_written(const struct sh_replica *replica);
rt_err sh_replica_durable(struct sh_replica *replica, uint64_t now_ms, uint64_t written);
/* Completes a port->read with `count` consecutive records from read->from on, which are borrowed
 * for the call. Pass an error in err if the log could not be read. */
rt_err sh_replica_read_done(struct sh_replica *replica, uint64_t now_ms, void *ticket, rt_err err,
	const struct rt_bytes *records, uint32_t count);
/* Ends the replica after a failed write or sync. The replica sends nothing more, and waiting reads
 * complete with RT_E_UNKNOWN. */
void sh_replica_fail(struct sh_replica *replica);

/* Resets a removed replica so that it can be added to the group again: discards its log, and keeps
 * its term and vote. Returns RT_E_INVAL if the replica is not removed. */
rt_err sh_replica_reset(struct sh_replica *replica, uint64_t now_ms);
/* Returns true if the replica was removed from its group, and is therefore inactive. */
bool sh_replica_removed(const struct sh_replica *replica);
/* Returns true if this node is the only member, and will become leader without another vote.
 * Returns false for a node that was removed and added again: its log may show only the group's
 * start, when it was alone, so it waits for the leader. */
bool sh_replica_alone(const struct sh_replica *replica);

/* Sets *out to the cached record at index. Records that are not yet both committed and durable are
 * always cached. Returns false if the record must be read from the log. */
bool sh_replica_record(const struct sh_replica *replica, uint64_t index, struct rt_bytes *out);
/* Like sh_replica_record, for a committed record that other threads may keep (sh_cache_share). */
bool sh_replica_share(const struct sh_replica *replica, uint64_t index, struct sh_shared *out);

struct sh_replica_stats {
	uint64_t memory_bytes; /* memory of the replica, its Raft core and its record cache */
	uint64_t refused;      /* invalid messages that were rejected */
	uint64_t parked;       /* messages that now wait for term and vote to become durable */
	uint64_t installs;     /* snapshot installs completed on this node */
};
void sh_replica_stats(const struct sh_replica *replica, struct sh_replica_stats *out);
/* Returns the replica's Raft core, read-only, for the status, tests and the simulator's checks. */
const struct sh_raft *sh_replica_raft(const struct sh_replica *replica);

#endif
