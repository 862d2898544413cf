/*
 * raft_core.h - private declarations shared by the files of the Raft core (raft.h).
 *
 *   raft.c          inputs: time, messages, completions
 *   raft_elect.c    elections, and votes for others
 *   raft_follow.c   appends and installs of a leader
 *   raft_lead.c     the leader: commits, membership changes, leadership transfer, reads
 *   raft_peers.c    what a leader sends its peers
 *   raft_log.c      terms and members of the log
 *
 * Failure: an input takes effect completely or not at all. sh_core_begin reserves space for every
 *          possible output; after that nothing allocates, and sh_core_emit cannot fail.
 */
#ifndef SHARDING_RAFT_RAFT_CORE_H
#define SHARDING_RAFT_RAFT_CORE_H

#include "sharding/raft/raft.h"

/* Begins every input: advances the clock, and reserves space for the input's outputs and for
 * `changes` new terms or membership sets. Returns RT_E_NOMEM with nothing changed. */
rt_err sh_core_begin(struct sh_raft *raft, uint64_t now, uint32_t changes);
struct sh_out *sh_core_emit(struct sh_raft *raft, enum sh_out_kind kind);
/* Emits a message to node `to`, with term and sender filled in, and returns it. */
struct sh_raft_message *sh_core_send(struct sh_raft *raft, enum sh_message_type type, uint64_t to);
void sh_core_emit_hard(struct sh_raft *raft); /* emits the current term and vote */
void sh_core_emit_role(struct sh_raft *raft);

void sh_core_enter_term(struct sh_raft *raft, uint64_t term, uint64_t vote);
/* Becomes a follower [D 3.3]. If term is newer than the current term, enters it with this vote. */
void sh_core_follow(struct sh_raft *raft, uint64_t term, uint64_t vote, uint64_t leader);
/* Restarts the election timer. */
void sh_core_reset_election(struct sh_raft *raft);
bool sh_core_may_campaign(const struct sh_raft *raft);
void sh_core_campaign(struct sh_raft *raft, bool pre);
void sh_core_lead(struct sh_raft *raft);
void sh_core_lead_tick(struct sh_raft *raft);
/* Advances the commit index to the newest entry that a quorum of voters has stored [D 3.6.2]. */
void sh_core_advance(struct sh_raft *raft);
/* Tells the leader how far this node's log is durable and matches the leader's. */
void sh_core_acknowledge(struct sh_raft *raft);

/* ---- raft_log.c: the log's terms and membership sets ---- */
rt_err sh_core_log_init(struct sh_raft *raft, const struct sh_raft_restore *restore);
rt_err sh_core_log_reserve(struct sh_raft *raft, uint32_t changes);
void sh_core_log_push(
	struct sh_raft *raft, uint32_t count, uint64_t term, const struct sh_members *members);
void sh_core_log_truncate(struct sh_raft *raft, uint64_t from);
void sh_core_log_reset(
	struct sh_raft *raft, uint64_t floor, uint64_t term, const struct sh_raft_set *set);
/* Remembers the last entry of a log that is about to be discarded. From then on the node votes only
 * for logs that are at least as up to date as that entry (vote_floor). */
void sh_core_raise_vote_floor(struct sh_raft *raft, uint64_t term, uint64_t index);
bool sh_core_at_least(uint64_t term, uint64_t index, uint64_t than_term, uint64_t than_index);
uint64_t sh_core_run_first(const struct sh_raft *raft, uint64_t index);
void sh_core_emit_members(struct sh_raft *raft, const struct sh_raft_set *set, bool committed);
void sh_core_commit(struct sh_raft *raft, uint64_t index);
/* ---- raft_peers.c: replication by the leader ---- */
static inline int sh_core_member_count(const struct sh_raft *raft)
{
	return sh_raft_members(raft)->members.count;
}
static inline bool sh_core_is_self(const struct sh_raft *raft, const struct sh_raft_peer *peer)
{
	return peer->node == raft->settings.node;
}
/* Returns the leader's progress record for the node, or NULL if it is not a member. */
struct sh_raft_peer *sh_core_peer(struct sh_raft *raft, uint64_t node);
/* Resets the progress of all peers, when this node becomes leader. */
void sh_core_peers_reset(struct sh_raft *raft);
/* Rebuilds the list of peers after the membership in use has changed. */
void sh_core_peers_sync(struct sh_raft *raft);
/* At each heartbeat, arranges to resend the appends and install requests that may have been
 * lost. */
void sh_core_peers_retry(struct sh_raft *raft);
/* Sends the new commit index to the peers that asked for it (sh_raft_set_listens). */
void sh_core_peers_notify(struct sh_raft *raft);
void sh_core_offer_all(struct sh_raft *raft);
/* Sends a heartbeat to every peer. The responses confirm that this node led when the round
 * began. */
void sh_core_start_round(struct sh_raft *raft);
/* Sends TIMEOUT_NOW if the peer is the target of a leadership transfer and has the whole log. */
void sh_core_try_transfer(struct sh_raft *raft, const struct sh_raft_peer *peer);

/* Handlers, one for each type of message. */
void sh_core_on_vote(struct sh_raft *raft, const struct sh_raft_message *m);
void sh_core_on_vote_result(struct sh_raft *raft, const struct sh_raft_message *m);
void sh_core_on_timeout_now(struct sh_raft *raft, const struct sh_raft_message *m);
void sh_core_on_removed(struct sh_raft *raft, const struct sh_raft_message *m);
enum sh_core_fit {
	SH_CORE_FITS,     /* the logs match; the entries after the first `skip` are new */
	SH_CORE_MISMATCH, /* the entry before the first one is missing here, or has another term */
	SH_CORE_UNDOES    /* a new entry would replace a committed one */
};
enum sh_core_fit sh_core_fits(const struct sh_raft *raft, const struct sh_raft_message *m,
	const struct sh_raft_entry *entries, uint32_t *out_skip);
void sh_core_on_append(
	struct sh_raft *raft, const struct sh_raft_message *m, const struct sh_raft_entry *entries);
rt_err sh_core_on_append_result(struct sh_raft *raft, const struct sh_raft_message *m);
void sh_core_on_install(struct sh_raft *raft, const struct sh_raft_message *m);

static inline bool sh_core_votes(const struct sh_raft *raft, uint64_t node)
{
	return sh_members_votes(&sh_raft_members(raft)->members, node);
}

#endif
