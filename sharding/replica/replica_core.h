/*
 * replica_core.h - private declarations shared by the files of the replica (replica.h).
 *
 *   replica.c        handles inputs, and acts on the outputs of the Raft core
 *   replica_write.c  writes entries and metadata rows
 *   restore.c        rebuilds the core from the disk, and wipes a replica
 *   sender.c         holds messages until term and vote are durable; fills appends
 *   install.c        both sides of a snapshot install
 *   read_index.c     linearizable reads that wait for a heartbeat round
 *
 * Failure: every function that returns an rt_err may end the replica. It then has called
 *          sh_replica_end, and returns RT_E_CLOSED.
 */
#ifndef SHARDING_REPLICA_REPLICA_CORE_H
#define SHARDING_REPLICA_REPLICA_CORE_H

#include "sharding/replica/cache.h"
#include "sharding/replica/replica.h"
#include "sharding/replica/restart_mark.h"

#define SH_STORES 8u

struct sh_lag;
struct sh_install_peer;
struct sh_install;

enum sh_replica_state {
	SH_REPLICA_NEW, /* opened without a restart marker; sh_replica_start writes one */
	/* Opened after a crash during an install; sh_replica_start deletes the log. */
	SH_REPLICA_INTERRUPTED,
	SH_REPLICA_OPENED, /* opened normally, and not started yet */
	SH_REPLICA_RUNS,
	SH_REPLICA_REMOVED, /* removed from the group, and inactive */
	SH_REPLICA_ENDED    /* a write failed */
};

/* Tracks which of the replica's writes are durable. */
struct sh_replica_disk {
	/* Numbers of the newest write, and of the newest durable write. */
	uint64_t written, durable;
	uint64_t hard; /* sequence number of the newest disk write of Raft's term and vote */
	/* Number of the write that records this node's removal from the group; 0 if it is durable
	 * or there is none. */
	uint64_t tombstone;
	/* A ring of the log writes that are not durable yet. Write number `written` covers the
	 * entries up to `index`; `generation` is how often the Raft state machine had truncated its
	 * log at that write. */
	struct sh_stored {
		uint64_t written, index, generation;
	} stores[SH_STORES];
	uint8_t store_head, store_count;
};

/* A Raft message that sender.c holds back until this node's term and vote are durable. */
struct sh_parked_message {
	uint64_t hard; /* the message is sent once the write with this number is durable */
	struct sh_raft_message head;
};
struct sh_parked {
	struct sh_parked_message *items;
	uint32_t count, cap;
};

/* The waiting linearizable reads (read_index.c), in three consecutive ranges. [0, confirmed) wait
 * until their index is durable here, [confirmed, asked) for the heartbeat round in flight, and
 * [asked, count) for the next round. A round confirms only reads that arrived before it began. */
struct sh_read {
	void *ticket;
	uint64_t index;
};
struct sh_reads {
	struct sh_raft_read round;
	struct sh_read *items;
	uint32_t confirmed, asked, count, cap;
};

struct sh_replica {
	struct sh_raft raft;
	/* The group's initial members, which are in no log entry. A replica that restarts from the
	 * first entry takes them from here. Empty once a later membership entry has been compacted,
	 * which makes them obsolete. */
	struct sh_members first;
	struct sh_out_queue *queue;
	const struct sh_replica_port *port;
	void *arg;
	struct sh_divergence *divergence;
	uint32_t shard, cache_bytes, mark_every, runs_max; /* see sh_replica_options */

	uint64_t now;
	enum sh_replica_state state;
	bool led; /* port->lead has told the owner that this replica leads the current term */
	struct sh_replica_disk disk;
	/* The log is committed and durable up to this index, as last reported through
	 * port->committed. */
	uint64_t applied;
	uint64_t marked;       /* index of the newest restart marker */
	uint64_t appended_at;  /* when the newest entry was written */
	uint64_t known_leader; /* the leader that was last reported through the port */
	/* serial number of the newest log read, by which its result is recognized */
	uintptr_t ticket;

	const struct rt_bytes *records; /* records of the message or proposal being handled */
	struct sh_cache cache;
	struct sh_parked parked;
	struct sh_lag *lags;
	struct sh_install_peer *serves;
	struct sh_install *install;
	/* A Raft message of type INSTALL or REMOVED that is held back while this replica's log is
	 * compared with the leader's (divergence.h), or NULL. Allocated with malloc. */
	struct sh_raft_message *notice;
	struct sh_reads reads;
	uint64_t refused, installs; /* see sh_replica_stats */
};

/* ---- replica.c ---- */
/* Ends the replica: it accepts no more input, and waiting reads fail. Always returns
 * RT_E_CLOSED. */
rt_err sh_replica_end(struct sh_replica *replica);
/* Acts on the core's outputs until the queue is empty. Returns err, the result of the preceding
 * call into the core, unless the replica ends. */
rt_err sh_replica_pump(struct sh_replica *replica, rt_err err);
static inline bool sh_replica_inert(const struct sh_replica *replica)
{
	return replica->state != SH_REPLICA_RUNS;
}
/* Starts to read the records from..upto for a peer: at most SH_PIECE_RECORDS or, with `several`, a
 * multiple of that. Returns a ticket that identifies the read, or NULL if it cannot start now. The
 * ticket is a number cast to void *, so it cannot dangle: if the requester is gone when the read
 * completes, the ticket matches no request. */
void *sh_replica_read_log(struct sh_replica *replica, uint64_t from, uint64_t upto, bool several);

/* ---- replica_write.c ---- */
/* Starts a disk write through the callback replica->port->write. If the write is accepted,
 * increments replica->disk.written, the number of writes started. */
rt_err sh_replica_write(struct sh_replica *replica, const struct sh_write *write);
rt_err sh_replica_write_mark(struct sh_replica *replica, const struct sh_mark *mark);
/* Writes a restart marker for the core's current state. */
rt_err sh_replica_mark(struct sh_replica *replica);
rt_err sh_replica_write_hard(struct sh_replica *replica, uint64_t term, uint64_t vote);
/* Writes to disk the entries that the Raft state machine has appended to its log. */
rt_err sh_replica_append(struct sh_replica *replica, const struct sh_out *out);
/* Tells the core which entries are durable. */
rt_err sh_replica_stored(struct sh_replica *replica);

/* ---- restore.c ---- */
/* Initialises an empty Raft core with the initial members. From `old` it keeps only the settings,
 * term, vote and vote_floor (the last entry of a discarded log, which still counts when the node
 * votes). */
rt_err sh_replica_blank(struct sh_replica *replica, const struct sh_raft *old);
/* Frees the replica's transient memory: held-back messages, installs and the cache. */
void sh_replica_forget(struct sh_replica *replica);
/* Deletes the log, and writes a restart marker for an empty log. */
rt_err sh_replica_wipe(struct sh_replica *replica);

/* ---- sender.c ---- */
rt_err sh_sender_send(struct sh_replica *replica, const struct sh_raft_message *head);
/* Sends a FETCH or CHUNK, which bypass the core. While term and vote are not durable the message is
 * dropped, as if the network had lost it. */
void sh_sender_send_now(struct sh_replica *replica, const struct sh_message *message);
/* Sends the parked messages whose term and vote have become durable. */
void sh_sender_unpark(struct sh_replica *replica);
/* Resumes sending to the peers that were paused because their records were not in memory. */
rt_err sh_sender_resume(struct sh_replica *replica);
/* Completes a read for a lagging peer. Returns RT_E_NOTFOUND if no such read has this ticket. */
rt_err sh_sender_read_done(struct sh_replica *replica, const void *ticket, rt_err err,
	const struct rt_bytes *records, uint32_t count);
/* Frees the records that were read for lagging peers, after this node has stopped leading. */
void sh_sender_follow(struct sh_replica *replica);
void sh_sender_free(struct sh_replica *replica);
uint64_t sh_sender_memory(const struct sh_replica *replica);

/* ---- install.c ---- */
/* Starts a snapshot install from the node `source`. If an install is in progress, it keeps its
 * records and fetches the rest from `source`. */
rt_err sh_install_begin(struct sh_replica *replica, uint64_t source);
rt_err sh_install_durable(struct sh_replica *replica);
void sh_install_tick(struct sh_replica *replica);
uint64_t sh_install_next_timeout(const struct sh_replica *replica);
rt_err sh_install_chunk(struct sh_replica *replica, const struct sh_message *message);
void sh_install_fetch(struct sh_replica *replica, const struct sh_raft_message *fetch);
/* Completes a read of the log that was started for a snapshot install. `ticket` identifies the read
 * (struct sh_replica_read). Returns RT_E_NOTFOUND if no such read has this ticket. */
rt_err sh_install_read_done(struct sh_replica *replica, const void *ticket, rt_err err,
	const struct rt_bytes *records, uint32_t count);
/* Returns true if a peer is fetching the shard from this node, or was told to. The log must not be
 * compacted meanwhile. */
bool sh_install_serves(const struct sh_replica *replica);
void sh_install_free(struct sh_replica *replica);
uint64_t sh_install_memory(const struct sh_replica *replica);

/* ---- read_index.c ---- */
rt_err sh_reads_add(struct sh_replica *replica, void *ticket);
rt_err sh_reads_advance(struct sh_replica *replica);
/* Completes all waiting reads with the code err. */
void sh_reads_end(struct sh_replica *replica, rt_err err);

#endif
