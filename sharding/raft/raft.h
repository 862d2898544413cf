/*
 * raft.h - one member of one replicated log: the consensus core of a shard, pure.
 *
 * Sources: D. Ongaro, "Consensus: Bridging Theory and Practice" (2014), sections named at the
 * functions as [D 3.6.2], and his note on single-server membership changes (2015).
 *
 * Purity:  no clock, I/O, threads or random source of its own. Times are milliseconds of a clock
 *          of the caller that never goes back (an older time counts as the newest seen).
 * Threads: one.
 * Output:  every input appends to the queue given at init, in the order in which the replica
 *          (replica.h) must act; it empties the queue before the next input.
 * Memory:  holds terms (runs of equal ones) and membership sets, never records. Messages are plain
 *          values. Nothing of the caller's is kept or freed.
 * Failure: RT_E_NOMEM from any input: nothing changed, as if the message had been lost. What a peer
 *          or a disk says is checked: RT_E_PROTO or RT_E_CORRUPT, nothing changed. A failed write
 *          has no input: the replica drops the instance.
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
	SH_MSG_APPEND = 1, /* entries index+1 .. index+count; count 0 is a heartbeat */
	SH_MSG_APPEND_RESULT,
	SH_MSG_VOTE,
	SH_MSG_VOTE_RESULT,
	SH_MSG_INSTALL,     /* entries up to index are gone here: fetch the shard from me */
	SH_MSG_TIMEOUT_NOW, /* leadership transfer: campaign at once [D 3.10] */
	/* The committed members do not name the receiver: the answer to its campaign. A receiver that
	 * has not asked for votes does so now, to get that answer. */
	SH_MSG_REMOVED,
	/* Between replicas (replica.h), never given to the core. */
	SH_MSG_FETCH, /* asks for records of the shard from index on */
	SH_MSG_CHUNK, /* records index .. index+count-1 of an install */
	SH_MSG_TYPES
};

enum sh_message_flag {
	SH_FLAG_PRE = 1,      /* VOTE, VOTE_RESULT: a pre-vote [D 9.6] */
	SH_FLAG_REJECT = 2,   /* APPEND_RESULT: does not fit; hint says where to go on */
	SH_FLAG_GRANTED = 4,  /* VOTE_RESULT */
	SH_FLAG_TRANSFER = 8, /* VOTE: the leader itself asked for this election */
	SH_FLAG_LAST = 16,    /* CHUNK: the install is complete with it */
	SH_FLAG_BEHIND = 32,  /* APPEND_RESULT: see sh_raft_set_behind */
	SH_FLAG_LISTENS = 64, /* APPEND_RESULT: see sh_raft_set_listens */
	SH_FLAG_NOTIFY = 128, /* APPEND without entries: only says commit; no answer if it fits */
	SH_FLAGS = 255
};

struct sh_raft_message {
	uint8_t type, flags;
	uint32_t count;    /* APPEND, CHUNK: entries in the message */
	uint64_t from, to; /* nodes */
	uint64_t term;
	/* APPEND: the entry before the first. APPEND_RESULT: stored and verified up to here, or the
	 * rejected index. VOTE: the candidate's last. INSTALL: the floor. REMOVED: the entry of the
	 * members. */
	uint64_t index;
	uint64_t log_term; /* the term of the entry at index: APPEND, VOTE, INSTALL, last CHUNK */
	uint64_t commit;   /* APPEND: the leader's */
	uint64_t hint;     /* APPEND_RESULT with REJECT: try with this as the first entry */
	uint64_t round;    /* of leadership confirmation; a result gives back the newest seen */
	uint64_t stamp;    /* sender's clock at the start of that round; given back likewise */
};

/* What the core must know of an entry in a received message or in the log at restart. */
struct sh_raft_entry {
	uint64_t term;
	const struct sh_members *members; /* NULL: an ordinary record */
};

enum sh_out_kind {
	SH_OUT_HARD,    /* make term and vote durable before any message that follows leaves */
	SH_OUT_APPEND,  /* write entries; sh_raft_stored when durable */
	SH_OUT_INSTALL, /* drop the log, fetch the shard from a node; then sh_raft_installed */
	SH_OUT_SEND,    /* APPEND with a count is an offer: answer with sh_raft_sent */
	SH_OUT_COMMIT,
	SH_OUT_MEMBERS, /* the set in use changed, or a set is committed */
	SH_OUT_ROLE,    /* role or known leader changed */
	SH_OUT_REMOVED  /* this node is no member any more, for good */
};

enum sh_entry_source {
	SH_FROM_PROPOSAL, /* the records of the sh_raft_propose that made this output */
	SH_FROM_MESSAGE,  /* records of the received message, from its `skip`th on */
	SH_FROM_NOOP,     /* one record that the replica makes: first of a term */
	SH_FROM_MEMBERS   /* one record that the replica makes: the members now in use */
};

struct sh_out {
	enum sh_out_kind kind;
	union {
		struct {
			uint64_t term, vote;
		} hard;
		struct {
			uint64_t from; /* index of the first */
			uint64_t term; /* of the entries, unless they came in a message */
			uint64_t generation;
			uint32_t count;
			uint32_t skip;
			enum sh_entry_source source;
			bool truncate; /* delete everything from `from` on first */
		} append;
		struct {
			uint64_t source; /* node; a later output may name another */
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
			uint64_t leader; /* node, 0: none known */
			uint64_t term;
		} role;
		uint64_t removed; /* index of the set that no longer names this node */
	};
};

/* May serve many instances of one thread. What is not taken yet: items[head..count). */
struct sh_out_queue {
	struct sh_out *items;
	uint32_t head, count, cap;
};
void sh_out_queue_done(struct sh_out_queue *queue);
/* Takes the next output, copied, since acting on it may call the core. False: there is none. */
bool sh_out_next(struct sh_out_queue *queue, struct sh_out *out);

struct sh_raft_settings {
	uint64_t node;         /* this one, not 0 */
	uint32_t election_ms;  /* 0: 1,000 */
	uint32_t heartbeat_ms; /* 0: 100 */
	uint32_t window;       /* a member further behind gets no vote; 0: 1,000 entries */
	uint32_t rank;         /* the shard: turns the order in which voters campaign */
	uint64_t seed;
};

struct sh_raft_run {
	uint64_t first, term; /* entries from first on, until the next run */
};
struct sh_raft_set {
	uint64_t index; /* of its entry; 0: the members the shard was created with */
	struct sh_members members;
};

enum sh_peer_state {
	SH_PEER_PROBE,
	SH_PEER_PIPELINE,
	SH_PEER_INSTALL
};
#define SH_INFLIGHT_GROUPS 8u /* of SH_INFLIGHT_GROUP messages: 64 in flight per peer */
#define SH_INFLIGHT_GROUP  8u

struct sh_raft_peer { /* What a leader knows of one member. */
	uint64_t node;
	uint64_t match, next;                   /* next > match always */
	uint64_t heard_at;                      /* last message of this term */
	uint64_t round, stamp;                  /* newest it confirmed */
	uint64_t install_at;                    /* when INSTALL was sent last */
	uint64_t group_end[SH_INFLIGHT_GROUPS]; /* last index of each full group in flight */
	uint8_t group_count, group_messages;    /* full groups; messages in the open one */
	uint8_t state;
	bool probing;         /* PROBE: one is under way */
	bool offered;         /* an offer is in the output queue */
	bool held;            /* its records are not at hand (sh_raft_resume) */
	bool behind;          /* says its last answer; see sh_raft_set_behind */
	bool listens;         /* likewise; see sh_raft_set_listens */
	uint64_t commit_sent; /* newest commit in an append to it */
};

/* A place in a log: no other history has another entry there under that term. */
struct sh_raft_entry_id {
	uint64_t index, term;
};

/* Where the term and the members change in the log. The first of each is in force at the floor, the
 * others lie above it. */
struct sh_raft_changes {
	struct sh_raft_run *runs;
	struct sh_raft_set *sets;
	uint32_t run_count, run_cap, set_count, set_cap;
};

/* Between SH_OUT_INSTALL and sh_raft_installed. */
struct sh_raft_install {
	bool running;
	uint64_t source; /* node */
	uint64_t target; /* known to be committed when it began: no less is fetched */
};

/* What only a leader knows. */
struct sh_raft_lead {
	uint64_t noop;      /* first entry of its term, its own */
	uint64_t beat_at;   /* next heartbeat */
	uint64_t quorum_at; /* next check that a quorum is heard */
	uint64_t transferee, transfer_until;
	bool lease_ended;                          /* a transfer was begun in this term */
	struct sh_raft_peer peers[SH_MEMBERS_MAX]; /* in the order of the members, itself too */
};

/* Fields are for reading only. */
struct sh_raft {
	struct sh_raft_settings settings;
	struct sh_out_queue *out;
	uint64_t random;

	uint64_t term, vote; /* as last given to SH_OUT_HARD */
	uint64_t leader;     /* of this term, 0: unknown */
	enum sh_role role;
	uint8_t granted;    /* candidate: bit i: member i granted */
	bool transfer_vote; /* candidate: by the leader's wish */
	bool removed;
	struct sh_raft_install install;

	/* The log: floor <= commit <= last, stored <= last. */
	uint64_t floor, last, stored, commit, applied;
	uint64_t verified; /* equal to the log of this term's leader up to here */
	/* End of a log that this node had and forgot, removed or to be installed anew. Majorities
	 * may have counted on it, so votes are given as if it were here still. */
	struct sh_raft_entry_id vote_floor;
	uint64_t generation; /* of truncations */
	struct sh_raft_changes changes;

	uint64_t now;
	uint64_t contact; /* last message of a leader; votes are refused for an election timeout */
	bool had_contact;
	bool behind, listens; /* see sh_raft_set_behind, sh_raft_set_listens */
	uint64_t deadline;    /* follower, candidate: campaign then */
	struct {
		uint64_t round, stamp;
	} echo; /* follower: the newest of this leader, given back with each answer */
	/* Newest round of confirmation and its start; campaigns count too. */
	uint64_t round, round_at;
	struct sh_raft_lead lead;
};

/* ---- life ---- */
struct sh_raft_restore {
	uint64_t term, vote;
	uint64_t floor, floor_term;
	uint64_t set_index;                 /* of the members in force at the floor */
	struct sh_members members;          /* count 0: knows none, waits to be added */
	uint64_t commit;                    /* known to be committed, at least the floor */
	struct sh_raft_entry_id vote_floor; /* as it was */
};
/* Restores a member's log up to the floor. Then come the entries above it in order
 * (sh_raft_restore_entries), then sh_raft_start. A new shard has term 0, floor 0 and its first
 * members. */
RT_NODISCARD rt_err sh_raft_init(struct sh_raft *raft, const struct sh_raft_settings *settings,
	const struct sh_raft_restore *restore, struct sh_out_queue *out);
/* The next `count` entries of the log. RT_E_CORRUPT: terms fall, or one over the hard state's. */
RT_NODISCARD rt_err sh_raft_restore_entries(
	struct sh_raft *raft, uint32_t count, uint64_t term, const struct sh_members *members);
/* All that was restored is stored. The only voter leads at once if that it is the only one is
 * committed; any other member waits for a leader. */
RT_NODISCARD rt_err sh_raft_start(struct sh_raft *raft, uint64_t now);
void sh_raft_done(struct sh_raft *raft);

/* ---- inputs ---- */
RT_NODISCARD rt_err sh_raft_tick(struct sh_raft *raft, uint64_t now);
/* When to tick next; UINT64_MAX: not needed. */
uint64_t sh_raft_next_timeout(const struct sh_raft *raft);
/* entries: message->count of them for an APPEND, else NULL. */
RT_NODISCARD rt_err sh_raft_recv(struct sh_raft *raft, uint64_t now,
	const struct sh_raft_message *message, const struct sh_raft_entry *entries);
/* count ordinary records. RT_E_FENCED: does not lead. RT_E_AGAIN: leadership is on its way to
 * another node. */
RT_NODISCARD rt_err sh_raft_propose(struct sh_raft *raft, uint32_t count, uint64_t *out_first);
/* One node more, one less, or one vote changed [D 4.1]. A node joins without a vote and gets one
 * later, when its answers show that it is there: a node that was removed before may not know that
 * it is a member again, and a majority that needs its vote would wait for ever.
 * RT_E_FENCED: does not lead. RT_E_AGAIN: leadership is on its way to another node; an earlier
 * change or the first entry of this term is not committed; or a node that is to vote is no member
 * yet, silent, or more than the window behind. RT_E_INVAL: more than one difference, or no voter
 * left. */
RT_NODISCARD rt_err sh_raft_propose_members(
	struct sh_raft *raft, const struct sh_members *members, uint64_t *out_index);
/* Everything up to index, written under this generation, is durable. */
RT_NODISCARD rt_err sh_raft_stored(struct sh_raft *raft, uint64_t index, uint64_t generation);
/* The first `count` entries of the offer to this node were sent. 0: they are not at hand; there is
 * no new offer before sh_raft_resume. */
RT_NODISCARD rt_err sh_raft_sent(struct sh_raft *raft, uint64_t node, uint32_t count);
RT_NODISCARD rt_err sh_raft_resume(struct sh_raft *raft, uint64_t node);
/* The shard up to index is here and durable, fetched from a committed log. */
RT_NODISCARD rt_err sh_raft_installed(
	struct sh_raft *raft, uint64_t index, uint64_t term, const struct sh_raft_set *set);
/* The replica acted on commits up to here; the floor never passes it. */
void sh_raft_applied(struct sh_raft *raft, uint64_t index);
/* This node has much to take over of what is committed before it could serve. Its answers say so,
 * and leaders do not hand over to it: clients would have to wait. */
void sh_raft_set_behind(struct sh_raft *raft, bool behind);
/* A reader of events waits at this node for commits. Its answers say so, and a leader without
 * entries to send tells it of commits at once, not with the next heartbeat. */
void sh_raft_set_listens(struct sh_raft *raft, bool listens);
/* Forgets terms and sets up to floor, or as far as commit, stored, applied and installs under way
 * allow. */
void sh_raft_compact(struct sh_raft *raft, uint64_t floor);
/* Leadership goes to this node, or stays if that takes longer than an election timeout. RT_E_INVAL:
 * the node is no voter, or this one. RT_E_FENCED: does not lead. */
RT_NODISCARD rt_err sh_raft_transfer(struct sh_raft *raft, uint64_t now, uint64_t node);

/* No member known here answers this node's campaign: all of them may have been replaced. This asks
 * `node`, which is said to lead the group now, for a pre-vote; if this node was removed, the answer
 * says so. Nothing is asked while no pre-vote is under way, or if `node` is a voter as far as is
 * known here. A member without a vote, for which no timer starts a campaign, starts a pre-vote here
 * when it has not heard from a leader for an election timeout. */
RT_NODISCARD rt_err sh_raft_ask_removed(struct sh_raft *raft, uint64_t now, uint64_t node);

/* ---- linearizable reads [D 6.4] ---- */
struct sh_raft_read {
	uint64_t term, round;
	uint64_t index; /* serve from a state that has applied this */
};
/* Starts a round to every voter. RT_E_FENCED: does not lead. RT_E_AGAIN: the first entry of the
 * term is not committed yet. */
RT_NODISCARD rt_err sh_raft_read_begin(
	struct sh_raft *raft, uint64_t now, struct sh_raft_read *out);
/* RT_OK: a quorum confirmed the round. RT_E_AGAIN: not yet. RT_E_FENCED: leadership was lost. */
RT_NODISCARD rt_err sh_raft_read_ok(const struct sh_raft *raft, const struct sh_raft_read *read);
/* A quorum confirmed a round that began within half an election timeout: reads need no round. */
bool sh_raft_has_lease(const struct sh_raft *raft, uint64_t now);

/* ---- looking ---- */
/* Term of an entry at or above the floor, 0: not known here. */
uint64_t sh_raft_term_at(const struct sh_raft *raft, uint64_t index);
/* An offset from which on all entries up to index are of one term; UINT64_MAX: there are none. */
uint64_t sh_raft_term_start(const struct sh_raft *raft, uint64_t index);
/* The members in use (appended, committed or not). */
const struct sh_raft_set *sh_raft_members(const struct sh_raft *raft);
/* The set in force at an index at or above the floor. */
const struct sh_raft_set *sh_raft_members_at(const struct sh_raft *raft, uint64_t index);
static inline bool sh_raft_leads(const struct sh_raft *raft)
{
	return raft->role == SH_LEADER;
}
/* Debug and simulation: every invariant of the struct. */
void sh_raft_check(const struct sh_raft *raft);

#endif
