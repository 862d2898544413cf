/*
 * raft.h - the Raft state machine ("core") of one member of a shard's group, without any I/O.
 *
 * The rules are those of D. Ongaro, "Consensus: Bridging Theory and Practice" (2014), cited by
 * section as [D 3.6.2], and of his note on single-server membership changes (2015).
 *
 * A *set* is a membership configuration (members.h). The *floor* is the index up to which the core
 * has compacted its log; a follower that needs older entries gets an *install*, which is Raft's
 * snapshot install done by copying the shard's records. A *round* is a numbered heartbeat to all
 * peers; the responses confirm leadership. An *offer* is an APPEND that the replica still has to
 * fill with records. A member has *amnesia* if it may have forgotten votes and acknowledgements; it
 * then takes no part until the others have committed a *fence*, an entry newer than all that it
 * can have forgotten (docs/replication.md).
 *
 * Limits on bytes stay in the replica, which keeps the core pure and small.
 *
 * Purity:  the core has no clock, I/O, threads or random source. Times are milliseconds of the
 *          caller's monotonic clock; an older time counts as the newest time seen.
 * Threads: one.
 * Output:  every input appends actions to the queue given to sh_raft_init, in the order in which
 *          the replica (replica.h) must perform them. The replica empties the queue before the next
 *          input.
 * Memory:  the core holds terms (run-length encoded) and membership sets, never records. Messages
 *          are plain values. The core neither keeps nor frees memory of the caller.
 * Failure: after RT_E_NOMEM from any input nothing has changed, as if the message had been lost.
 *          Invalid data from a peer or a disk gives RT_E_PROTO or RT_E_CORRUPT and changes nothing.
 *          No input reports a failed write: the replica discards the core instead.
 */
#ifndef SHARDING_RAFT_RAFT_H
#define SHARDING_RAFT_RAFT_H

#include "sharding/raft/members.h"

enum sh_role {
	SH_FOLLOWER,
	SH_PRE_CANDIDATE,
	SH_CANDIDATE,
	SH_LEADER
};

enum sh_message_type {
	/* AppendEntries with the entries index+1 .. index+count; with count 0 it is a heartbeat. */
	SH_MSG_APPEND = 1,
	SH_MSG_APPEND_RESULT,
	SH_MSG_VOTE,
	SH_MSG_VOTE_RESULT,
	/* Snapshot install: the leader has compacted its log up to index, so the receiver must
	 * fetch the shard from the leader. */
	SH_MSG_INSTALL,
	/* Leadership transfer: the receiver starts an election at once [D 3.10]. */
	SH_MSG_TIMEOUT_NOW,
	/* Tells a node that the committed membership no longer includes it. The node believes this
	 * only as a response to its vote request, so an unsolicited REMOVED makes it start a
	 * pre-vote. */
	SH_MSG_REMOVED,
	/* The next two types pass between replicas (replica.h) and never reach the core. */
	SH_MSG_FETCH, /* requests the shard's records from index on, during an install */
	SH_MSG_CHUNK, /* carries the records index .. index+count-1 of an install */
	SH_MSG_TYPES
};

enum sh_message_flag {
	SH_FLAG_PRE = 1,      /* in VOTE and VOTE_RESULT: this is a pre-vote [D 9.6] */
	SH_FLAG_REJECT = 2,   /* in APPEND_RESULT: the logs do not match; retry from `hint` */
	SH_FLAG_GRANTED = 4,  /* in VOTE_RESULT: the vote is granted */
	SH_FLAG_TRANSFER = 8, /* in VOTE: the election is part of a leadership transfer */
	SH_FLAG_LAST = 16,    /* in CHUNK: this chunk completes the install */
	/* In APPEND_RESULT: the follower is not ready to lead (sh_raft_set_behind). */
	SH_FLAG_BEHIND = 32,
	/* In APPEND_RESULT: the follower wants prompt notice of commits (sh_raft_set_listens). */
	SH_FLAG_LISTENS = 64,
	/* In an APPEND without entries: the message only announces the commit index, and gets no
	 * response if the logs match. */
	SH_FLAG_NOTIFY = 128,
	SH_FLAGS = 255
};

struct sh_raft_message {
	uint8_t type, flags;
	uint32_t count;    /* in APPEND and CHUNK: number of entries in the message */
	uint64_t from, to; /* node ids of sender and receiver */
	uint64_t term;
	/* A log index whose meaning depends on the type. APPEND: the entry before the first one
	 * sent. APPEND_RESULT: the last entry that is durable and matches the leader's log, or the
	 * rejected index. VOTE: the candidate's last entry. INSTALL: the leader's floor. REMOVED:
	 * the membership entry that lacks the receiver. */
	uint64_t index;
	/* Term of the entry at index, in APPEND, VOTE, INSTALL and the last CHUNK. */
	uint64_t log_term;
	/* In APPEND: the leader's commit index. In APPEND_RESULT: if the sender has amnesia (may
	 * have forgotten votes and entries), its nonce, a number that differs at each start. */
	uint64_t commit;
	/* In a rejecting APPEND_RESULT: the index to retry from. In APPEND to a member with
	 * amnesia: the nonce that the member sent (see `commit`), but only once an entry newer than
	 * the member's data loss (its fence) is committed. */
	uint64_t hint;
	/* Number of the heartbeat round that confirms leadership; a result echoes the newest round
	 * that its sender has seen. */
	uint64_t round;
	/* The leader's clock, in ms, when the heartbeat round `round` began; a result echoes it
	 * too. */
	uint64_t stamp;
};

/* Describes one log entry to the core: an entry of a received message, or of the log at restart. */
struct sh_raft_entry {
	uint64_t term;
	const struct sh_members *members; /* the new membership; NULL for an ordinary record */
};

enum sh_out_kind {
	SH_OUT_HARD,   /* make term and vote durable before sending any later message */
	SH_OUT_APPEND, /* write entries, and call sh_raft_stored when they are durable */
	/* Discard the log, fetch the shard from another node, then call sh_raft_installed. */
	SH_OUT_INSTALL,
	/* Send a message. If it is an APPEND with entries, add their records and then call
	 * sh_raft_sent. */
	SH_OUT_SEND,
	SH_OUT_COMMIT,
	SH_OUT_MEMBERS, /* the membership in use changed, or a membership was committed */
	SH_OUT_ROLE,    /* this node's role or the known leader changed */
	SH_OUT_REMOVED  /* this node was permanently removed from the group */
};

enum sh_entry_source {
	SH_FROM_PROPOSAL, /* the entries are the records passed along with sh_raft_propose */
	SH_FROM_MESSAGE,  /* the entries are those of the received message, less the first `skip` */
	SH_FROM_NOOP,     /* the replica creates one no-op record, the first of a term */
	SH_FROM_MEMBERS   /* the replica creates one record with the membership now in use */
};

struct sh_out {
	enum sh_out_kind kind;
	union {
		struct {
			uint64_t term, vote;
		} hard;
		struct {
			uint64_t from; /* log index of the first entry */
			/* term of the entries, unless they came from a leader's message */
			uint64_t term;
			uint64_t generation;
			uint32_t count;
			uint32_t skip;
			enum sh_entry_source source;
			bool truncate; /* first delete all entries from index `from` on */
		} append;
		struct {
			/* Node to fetch from; a later output may name another node. */
			uint64_t source;
		} install;
		struct sh_raft_message send;
		uint64_t commit;
		struct {
			uint64_t index;
			struct sh_members set;
			bool committed;
		} members;
		struct {
			enum sh_role role;
			uint64_t leader; /* node id of the leader; 0 if unknown */
			uint64_t term;
		} role;
		uint64_t removed; /* log index of the membership entry that removed this node */
	};
};

/* Queues the outputs of the core. All cores of one thread may share a queue. The pending outputs
 * are items[head..count). */
struct sh_out_queue {
	struct sh_out *items;
	uint32_t head, count, cap;
};
void sh_out_queue_done(struct sh_out_queue *queue);
/* Removes the next output from the queue and copies it to out, since acting on an output may call
 * the core again. Returns false if the queue is empty. */
bool sh_out_next(struct sh_out_queue *queue, struct sh_out *out);

struct sh_raft_settings {
	uint64_t node;         /* id of this node; not 0 */
	uint32_t election_ms;  /* election timeout; 0 means 1,000 */
	uint32_t heartbeat_ms; /* heartbeat interval; 0 means 100 */
	/* A learner that lags by more entries than this is not promoted to voter; 0 means 1,000. */
	uint32_t window;
	/* The shard's number, which rotates the order in which voters start elections. */
	uint32_t rank;
	uint64_t seed;
	/* The number of terms to skip in each election until a leader is first known. Raft compares
	 * entries by term, so a node on an old copy of its data must avoid reusing a forgotten
	 * term. */
	uint32_t leap;
};

struct sh_raft_run {
	uint64_t first, term; /* all entries from index `first` up to the next run have this term */
};
struct sh_raft_set {
	uint64_t index; /* log index of the membership entry; 0 for the shard's initial members */
	struct sh_members members;
};

enum sh_peer_state {
	SH_PEER_PROBE,
	SH_PEER_PIPELINE,
	SH_PEER_INSTALL
};
/* The leader limits the appends in flight to a peer to 64. It tracks them in groups of
 * SH_INFLIGHT_GROUP messages, and remembers only where each group ends. */
#define SH_INFLIGHT_GROUPS 8u
#define SH_INFLIGHT_GROUP  8u

struct sh_raft_peer { /* The leader's view of one member's replication progress. */
	uint64_t node;
	/* Raft's matchIndex and nextIndex; always next > match. */
	uint64_t match, next;
	uint64_t heard_at; /* when the peer last responded in this term */
	/* Responses to heartbeat rounds before `round` are ignored. If `confirmed`, the peer has
	 * responded to that round, which began at `stamp`. */
	uint64_t round, stamp;
	uint64_t install_at; /* when the last INSTALL was sent to the peer */
	/* For each full group of SH_INFLIGHT_GROUP appends in flight, its last log index. */
	uint64_t group_end[SH_INFLIGHT_GROUPS];
	/* The number of used items in group_end, and the number of appends sent since its last item
	 * was added. */
	uint8_t group_count, group_messages;
	uint8_t state;
	bool confirmed; /* false for a new peer, and for one whose progress was reset */
	bool probing;   /* in state PROBE: a probe is in flight */
	bool offered;   /* an APPEND for this peer waits in the output queue */
	/* Sending is paused until sh_raft_resume: the peer's next records are not in memory. */
	bool held;
	bool behind; /* the peer's last response had SH_FLAG_BEHIND (sh_raft_set_behind) */
	/* The peer's last response asked for prompt notice of commits, because a feed reader there
	 * waits for them (sh_raft_set_listens). */
	bool listens;
	uint64_t commit_sent; /* the newest commit index that was sent to the peer */
	/* For a peer with amnesia: `nonce` identifies the peer's current start, and `fence` is the
	 * index of the entry that must be committed before the peer takes part again. For other
	 * peers `fence` is 0. */
	uint64_t nonce, fence;
};

/* Identifies a log entry: any two logs that have this term at this index have the same entry
 * there. */
struct sh_raft_entry_id {
	uint64_t index, term;
};

/* The value of vote_floor.term for a member that may have forgotten entries (amnesia). No
 * candidate's log is ever that up to date, so the member grants no vote. */
#define SH_TERM_UNKNOWN UINT64_MAX

/* Lists the indexes at which the term (runs) and the membership (sets) change. The first element of
 * each array is in force at the compaction point (floor); the others begin after that point. */
struct sh_raft_changes {
	struct sh_raft_run *runs;
	struct sh_raft_set *sets;
	uint32_t run_count, run_cap, set_count, set_cap;
};

/* The state of a snapshot install on this node, between SH_OUT_INSTALL and sh_raft_installed. */
struct sh_raft_install {
	bool running;
	uint64_t source; /* node from which the shard is fetched */
	/* Index known to be committed when the install began; the install fetches at least this
	 * far. */
	uint64_t target;
};

/* The state that only a leader has. */
struct sh_raft_lead {
	uint64_t noop;      /* index of the no-op entry with which the leader began its term */
	uint64_t beat_at;   /* when the next heartbeat is due */
	uint64_t quorum_at; /* when the leader next checks that a quorum still responds */
	uint64_t transferee, transfer_until;
	/* A leadership transfer began in this term, so the read lease no longer holds. */
	bool lease_ended;
	/* Progress of each member, the leader included, in the order of the membership set. */
	struct sh_raft_peer peers[SH_MEMBERS_MAX];
};

/* The state of one Raft member. Callers may read the fields, but must not write them. */
struct sh_raft {
	struct sh_raft_settings settings;
	struct sh_out_queue *out;
	uint64_t random;

	uint64_t term, vote; /* current term and vote, as last emitted by SH_OUT_HARD */
	uint64_t leader;     /* leader of the current term; 0 if unknown */
	enum sh_role role;
	uint8_t granted;    /* while candidate: bit i is set if member i granted its vote */
	bool transfer_vote; /* while candidate: the leader requested this election */
	bool removed;
	/* True if this node is a learner according to its own log, and has long been refusing its
	 * vote to a candidate with an older log, which lists it as a voter. To end that deadlock,
	 * this node may campaign itself. */
	bool blocks_election;
	struct sh_raft_install install;

	/* Log indexes: compacted up to floor, appended up to last, durable up to stored, committed
	 * up to commit, handled by the replica up to applied. Always floor <= commit <= last and
	 * stored <= last. */
	uint64_t floor, last, stored, commit, applied;
	uint64_t verified; /* the log matches that of the current leader up to this index */
	/* The last entry of a log that this node discarded, because it was removed or began an
	 * install. A quorum may have relied on that log, so the node still votes as if it had the
	 * log. */
	struct sh_raft_entry_id vote_floor;
	/* Counts truncations of the log, to recognise stale write completions. */
	uint64_t generation;
	struct sh_raft_changes changes;

	uint64_t now;
	/* When a leader was last heard; votes are refused for one election timeout afterwards. */
	uint64_t contact;
	bool had_contact;
	bool is_level; /* as follower: `commit` has reached the leader's last known commit index */
	/* `behind`: this node lags too much to be made leader (sh_raft_set_behind). `listens`: it
	 * wants prompt notice of commits (sh_raft_set_listens). */
	bool behind, listens;
	uint64_t deadline; /* as follower or candidate: when to start an election */
	struct {
		uint64_t round, stamp;
	} echo; /* as follower: the leader's newest heartbeat round, echoed in each response */
	/* The number of the newest heartbeat round and the time at which it began. Each election
	 * also takes a round number. */
	uint64_t round, round_at;
	struct sh_raft_lead lead;
};

/* ---- life cycle ---- */
struct sh_raft_restore {
	uint64_t term, vote;
	uint64_t floor, floor_term;
	/* Log index of the membership entry in force at `floor`, the log's compaction point. */
	uint64_t set_index;
	/* The membership in force at `floor`, the index up to which the log is compacted. Empty if
	 * the node knows no membership and waits to be added to the group. */
	struct sh_members members;
	/* index known to be committed; at least `floor`, up to which the log is compacted */
	uint64_t commit;
	/* the last entry of a log that this node has discarded; see sh_raft.vote_floor */
	struct sh_raft_entry_id vote_floor;
};
/* Initialises the Raft state machine from its stored state up to the floor, the index up to which
 * the log is compacted. Next, pass the entries above the floor to sh_raft_restore_entries in order,
 * then call sh_raft_start. A new shard has term 0, floor 0 and its initial members. */
rt_err sh_raft_init(struct sh_raft *raft, const struct sh_raft_settings *settings,
	const struct sh_raft_restore *restore, struct sh_out_queue *out);
/* Restores the next `count` entries of the log, which all have this term. `members` is NULL, or the
 * membership that a single entry holds. Returns RT_E_CORRUPT if the term is lower than that of the
 * previous entry, or higher than the stored current term. */
rt_err sh_raft_restore_entries(
	struct sh_raft *raft, uint32_t count, uint64_t term, const struct sh_members *members);
/* Starts the member, and treats all restored entries as durable. A sole voter becomes leader at
 * once if the membership that makes it the sole voter is committed. Any other member waits for a
 * leader. */
rt_err sh_raft_start(struct sh_raft *raft, uint64_t now);
void sh_raft_done(struct sh_raft *raft);

/* ---- inputs ---- */
rt_err sh_raft_tick(struct sh_raft *raft, uint64_t now);
/* Returns the time at which sh_raft_tick is next due, or UINT64_MAX if no tick is needed. */
uint64_t sh_raft_next_timeout(const struct sh_raft *raft);
/* Handles a message from a peer. For an APPEND, entries describes its message->count entries;
 * otherwise entries is NULL. */
rt_err sh_raft_recv(struct sh_raft *raft, uint64_t now, const struct sh_raft_message *message,
	const struct sh_raft_entry *entries);
/* Appends `count` ordinary records to the leader's log, and sets *out_first to the first index.
 * Returns RT_E_FENCED if this node is not the leader, and RT_E_AGAIN during a leadership
 * transfer. */
rt_err sh_raft_propose(struct sh_raft *raft, uint32_t count, uint64_t *out_first);
/* Proposes a single-server membership change: one node added, removed, promoted or demoted [D 4.1].
 *
 * A node joins as a learner, and is promoted only once it responds. A node that was removed earlier
 * may not know that it is a member again, and a quorum that needed its vote would wait forever.
 *
 * Returns RT_E_FENCED if this node is not the leader. Returns RT_E_AGAIN during a leadership
 * transfer, while an earlier change or the term's first entry is uncommitted, or if the new voter
 * is not yet a member, is silent, or lags by more than the window. Returns RT_E_INVAL if the change
 * affects more than one node or leaves no voter. An unchanged membership is accepted only as a
 * fence (sh_raft_needs_fence). */
rt_err sh_raft_propose_members(
	struct sh_raft *raft, const struct sh_members *members, uint64_t *out_index);
/* Reports that the log is durable up to index. Pass the generation that came with SH_OUT_APPEND; a
 * report from before a truncation is ignored. */
rt_err sh_raft_stored(struct sh_raft *raft, uint64_t index, uint64_t generation);
/* Reports that the replica has sent the first `count` entries of the APPEND that the core emitted
 * for `node`. A count of 0 means that the records cannot be sent yet; the core then emits no more
 * entries for the node until sh_raft_resume. */
rt_err sh_raft_sent(struct sh_raft *raft, uint64_t node, uint32_t count);
rt_err sh_raft_resume(struct sh_raft *raft, uint64_t node);
/* Reports that a snapshot install has finished: the shard was fetched from a committed log, and is
 * durable here up to index. */
rt_err sh_raft_installed(
	struct sh_raft *raft, uint64_t index, uint64_t term, const struct sh_raft_set *set);
/* Reports that the replica has applied the commits up to index. Compaction never passes that
 * index. */
void sh_raft_applied(struct sh_raft *raft, uint64_t index);
/* Sets whether this node must still process many committed entries before it could serve. Its
 * responses carry the flag, and leaders avoid transferring leadership to it, because clients would
 * have to wait. */
void sh_raft_set_behind(struct sh_raft *raft, bool behind);
/* Sets whether a feed reader at this node waits for commits. The node's responses carry the flag. A
 * leader that has no entries to send then notifies the node of each commit at once, instead of with
 * the next heartbeat. */
void sh_raft_set_listens(struct sh_raft *raft, bool listens);
/* Compacts the core's log: forgets terms and membership sets up to index `floor`. Never passes the
 * commit, stored or applied index, and does nothing while a peer is being sent an install. */
void sh_raft_compact(struct sh_raft *raft, uint64_t floor);
/* Starts a leadership transfer to `node`. The transfer is abandoned after one election timeout.
 * Returns RT_E_INVAL if `node` is this node or not a voter, and RT_E_FENCED if this node is not the
 * leader. */
rt_err sh_raft_transfer(struct sh_raft *raft, uint64_t now, uint64_t node);

/* Finds out whether this node was removed while all the members that it knows were replaced. Sends
 * a pre-vote request to `node`, the reported current leader, who responds with SH_MSG_REMOVED if
 * so. Sends nothing unless a pre-vote is in progress, nor if `node` is a known voter. A learner has
 * no election timer, so this call starts its pre-vote once it has not heard from a leader for an
 * election timeout. */
rt_err sh_raft_ask_removed(struct sh_raft *raft, uint64_t now, uint64_t node);

/* ---- linearizable reads [D 6.4] ---- */
struct sh_raft_read {
	uint64_t term, round;
	/* The read index: serve the read from a state that has applied this entry. */
	uint64_t index;
};
/* Begins a read-index read: starts a heartbeat round to confirm leadership. Returns RT_E_FENCED if
 * this node is not the leader, and RT_E_AGAIN until the term's first entry is committed. */
rt_err sh_raft_read_begin(struct sh_raft *raft, uint64_t now, struct sh_raft_read *out);
/* Polls a read begun by sh_raft_read_begin. Returns RT_OK if a quorum has confirmed its round,
 * RT_E_AGAIN if not yet, and RT_E_FENCED if leadership was lost. */
rt_err sh_raft_read_ok(const struct sh_raft *raft, const struct sh_raft_read *read);
/* Returns true if the leader holds a read lease: a quorum confirmed a heartbeat round that began
 * less than half an election timeout ago. Reads then need no heartbeat round of their own. */
bool sh_raft_has_lease(const struct sh_raft *raft, uint64_t now);

/* ---- accessors ---- */
/* Returns the term of the entry at index, or 0 if index is below the compaction point (floor) or
 * beyond the log. */
uint64_t sh_raft_term_at(const struct sh_raft *raft, uint64_t index);
/* Returns true if the entries up to `index` include every entry that was committed when this node
 * last heard from the leader. */
static inline bool sh_raft_is_current(const struct sh_raft *raft, uint64_t index)
{
	return (raft->role == SH_LEADER ||
		       (raft->leader != 0 && raft->is_level && index == raft->commit)) &&
	       index <= raft->commit && index >= raft->floor &&
	       sh_raft_term_at(raft, index) == raft->term;
}
/* Returns an index from which all entries up to `index` have the same term, or UINT64_MAX if there
 * are no entries. */
uint64_t sh_raft_term_start(const struct sh_raft *raft, uint64_t index);
/* Returns the membership in use: the newest set in the log, whether committed or not. */
const struct sh_raft_set *sh_raft_members(const struct sh_raft *raft);
/* Returns the membership in force at index, which must not be below the compaction point
 * (floor). */
const struct sh_raft_set *sh_raft_members_at(const struct sh_raft *raft, uint64_t index);
static inline bool sh_raft_leads(const struct sh_raft *raft)
{
	return raft->role == SH_LEADER;
}
static inline bool sh_raft_has_amnesia(const struct sh_raft *raft)
{
	return raft->vote_floor.term == SH_TERM_UNKNOWN;
}
/* Returns true if the log is again as up to date as any log that this node has discarded or lost
 * (vote_floor). */
bool sh_raft_is_whole(const struct sh_raft *raft);
/* Returns true if this node leads, and must append an entry of any kind: a peer that has lost data
 * takes part again only once an entry newer than the loss is committed. */
bool sh_raft_needs_fence(const struct sh_raft *raft);
/* Asserts every invariant of the struct. For debugging and the simulator. */
void sh_raft_check(const struct sh_raft *raft);

#endif
