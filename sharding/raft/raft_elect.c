/*
 * raft_elect.c - Raft elections: pre-votes, votes, and the receiving side of a leadership transfer.
 *
 *                 timeout                quorum of pre-votes             quorum of votes
 *   FOLLOWER ------------------> PRE_CANDIDATE -----------> CANDIDATE -----------------> LEADER
 *      ^  \----------------------- TIMEOUT_NOW -------------^   |  |                        |
 *      |                                                        |  | timeout: PRE_CANDIDATE  |
 *      +--------- newer term, or a leader of this term ---------+--+---- quorum unheard ----+
 *
 * Invariant: a candidate or leader has voted for itself in its term. Only a CANDIDATE requests
 *            votes for a term that it has entered.
 */
#include "runtime/base/assert.h"
#include "runtime/base/random.h"
#include "sharding/raft/raft_core.h"

/* A learner may campaign if its log is newer than that of a voter who asks for its vote, and it has
 * heard from no leader for this many election timeouts. */
#define BLOCKED_ELECTIONS 8u

static bool may_become(enum sh_role from, enum sh_role to)
{
	static const uint8_t allowed[] = {
		[SH_FOLLOWER] = 1 << SH_PRE_CANDIDATE | 1 << SH_CANDIDATE,
		[SH_PRE_CANDIDATE] = 1 << SH_PRE_CANDIDATE | 1 << SH_CANDIDATE | 1 << SH_FOLLOWER,
		[SH_CANDIDATE] = 1 << SH_PRE_CANDIDATE | 1 << SH_LEADER | 1 << SH_FOLLOWER,
		[SH_LEADER] = 1 << SH_FOLLOWER,
	};
	return (allowed[from] >> to & 1) != 0;
}

static const struct sh_raft_set *set_before(const struct sh_raft *raft)
{
	return raft->changes.set_count > 1 ? &raft->changes.sets[raft->changes.set_count - 2]
					   : NULL;
}

/* Returns true if the log has the entry that removes this node, whether committed or not. */
static bool removal_in_log(const struct sh_raft *raft)
{
	const struct sh_raft_set *before = set_before(raft);
	return before != NULL &&
	       sh_members_find(&sh_raft_members(raft)->members, raft->settings.node) < 0 &&
	       sh_members_find(&before->members, raft->settings.node) >= 0;
}

/* For a non-voter: returns true if its log has its demotion, not yet known to be committed. */
static bool demotion_in_log(const struct sh_raft *raft)
{
	const struct sh_raft_set *before = set_before(raft);
	return before != NULL && sh_raft_members(raft)->index > raft->commit &&
	       sh_members_votes(&before->members, raft->settings.node);
}

/* Applies the election restriction [D 3.6.1]: returns true if a log that ends at (term, index) is
 * at least as up to date as this node's log, and as any log that it has discarded (the vote
 * floor). */
static bool up_to_date(const struct sh_raft *raft, uint64_t term, uint64_t index)
{
	return sh_core_at_least(term, index, sh_raft_term_at(raft, raft->last), raft->last) &&
	       sh_core_at_least(term, index, raft->vote_floor.term, raft->vote_floor.index);
}

bool sh_raft_is_whole(const struct sh_raft *raft)
{
	return up_to_date(raft, sh_raft_term_at(raft, raft->last), raft->last);
}

/* A node may campaign only if its log is as up to date as any log that it has discarded. It must
 * also be a voter, with two exceptions. First, a member that is being demoted or removed may be the
 * only node that has this membership change, so no other node could win [D 4.2.2]. Second, a
 * learner may block an election: a candidate with an older log, which still lists the learner as a
 * voter, needs its vote, but the learner cannot vote for an older log (note_blocking). */
bool sh_core_may_campaign(const struct sh_raft *raft)
{
	return !raft->removed && !raft->install.running && sh_raft_is_whole(raft) &&
	       (sh_core_votes(raft, raft->settings.node) || removal_in_log(raft) ||
		       demotion_in_log(raft) || raft->blocks_election);
}

/* Returns true if this node may request pre-votes. Even a node that may not campaign requests them
 * when it hears from no leader, because the response says whether it was removed. Otherwise it
 * would consider its stale state current forever. Such a node is a learner, is not a member in its
 * own log, or has not yet regained a log that it discarded (vote_floor). */
static bool may_ask(const struct sh_raft *raft)
{
	return sh_core_may_campaign(raft) ||
	       (!raft->removed && !raft->install.running &&
		       (raft->last > 0 || sh_members_find(&sh_raft_members(raft)->members,
						  raft->settings.node) >= 0) &&
		       (!sh_core_votes(raft, raft->settings.node) || !sh_raft_is_whole(raft)));
}

/* The timeout grows with the voter's position among the voters (rank), rotated by the shard number,
 * so that voters campaign in turn and leaders spread over the nodes. The random jitter is too small
 * to change that order. */
void sh_core_reset_election(struct sh_raft *raft)
{
	const struct sh_members *members = &sh_raft_members(raft)->members;
	uint32_t voters = sh_members_voter_count(members);
	voters = voters == 0 ? 1 : voters;
	uint32_t step = raft->settings.election_ms / (2 * voters);
	uint32_t rank =
		(sh_members_rank(members, raft->settings.node) + raft->settings.rank) % voters;
	uint64_t random = rt_random_splitmix(&raft->random) % (step / 2 + 1);
	raft->deadline = raft->now + raft->settings.election_ms + rank * step + random;
}

static bool has_quorum(const struct sh_raft *raft)
{
	const struct sh_members *members = &sh_raft_members(raft)->members;
	uint32_t granted = (uint32_t)__builtin_popcount(raft->granted & members->voters);
	return granted > sh_members_voter_count(members) / 2;
}

static void grant_by(struct sh_raft *raft, uint64_t node)
{
	int at = sh_members_find(&sh_raft_members(raft)->members, node);
	if (at >= 0) {
		raft->granted = (uint8_t)(raft->granted | 1u << at);
	}
}

static void ask_one(struct sh_raft *raft, uint64_t node, bool pre)
{
	struct sh_raft_message *vote = sh_core_send(raft, SH_MSG_VOTE, node);
	vote->term = pre ? raft->term + 1 : raft->term;
	vote->flags =
		(uint8_t)((pre ? SH_FLAG_PRE : 0) | (raft->transfer_vote ? SH_FLAG_TRANSFER : 0));
	vote->index = raft->last;
	vote->log_term = sh_raft_term_at(raft, raft->last);
	vote->round = raft->round;
	vote->stamp = raft->round_at;
}

static void candidate_ask(struct sh_raft *raft, bool pre)
{
	const struct sh_members *members = &sh_raft_members(raft)->members;
	for (int i = 0; i < members->count; i++) {
		if ((members->voters >> i & 1) != 0 && members->node[i] != raft->settings.node) {
			ask_one(raft, members->node[i], pre);
		}
	}
}

/* Requests a pre-vote from `node`, which is not a known voter. Its vote would not count, but its
 * response says whether this node was removed. */
rt_err sh_raft_ask_removed(struct sh_raft *raft, uint64_t now, uint64_t node)
{
	rt_err err = sh_core_begin(raft, now, 1);
	if (err == RT_OK && !sh_core_may_campaign(raft) && may_ask(raft) &&
		raft->now - raft->contact > raft->settings.election_ms &&
		(raft->role != SH_PRE_CANDIDATE || raft->now >= raft->deadline)) {
		sh_core_campaign(raft, true); /* a non-voter has no election timer */
	}
	if (err == RT_OK && raft->role == SH_PRE_CANDIDATE && !sh_core_votes(raft, node)) {
		ask_one(raft, node, true);
	}
	return err;
}

static void become_candidate(struct sh_raft *raft, bool pre)
{
	enum sh_role role = pre ? SH_PRE_CANDIDATE : SH_CANDIDATE;
	RT_ASSERT(may_become(raft->role, role));
	raft->role = role;
	raft->leader = 0;
	raft->granted = 0;
	raft->round++;
	raft->round_at = raft->now;
	if (!pre) {
		sh_core_enter_term(raft, raft->term + 1 + raft->settings.leap, raft->settings.node);
	}
	sh_core_emit_role(raft);
}

/* Starts an election: first a pre-vote [D 9.6] if `pre` is set, then the real vote [D 3.4]. */
void sh_core_campaign(struct sh_raft *raft, bool pre)
{
	sh_core_reset_election(raft);
	bool removal_committed =
		removal_in_log(raft) && sh_raft_members(raft)->index <= raft->commit;
	bool may = pre ? may_ask(raft) : sh_core_may_campaign(raft);
	if (!may || raft->stored < raft->last || (!pre && removal_committed)) {
		sh_core_follow(raft, raft->term, 0, 0);
		return;
	}
	become_candidate(raft, pre);
	if (sh_raft_is_whole(raft)) {
		grant_by(raft, raft->settings.node);
	}
	if (!has_quorum(raft)) {
		candidate_ask(raft, pre);
	} else if (pre) {
		sh_core_campaign(raft, false);
	} else {
		RT_ASSERT(may_become(raft->role, SH_LEADER));
		sh_core_lead(raft);
	}
}

/* Returns true if this node leads, or heard from a leader within an election timeout. It then
 * refuses votes, which protects that leader and its read lease [D 4.2.3, 6.4.1]. */
static bool leader_is_protected(const struct sh_raft *raft)
{
	return raft->role == SH_LEADER ||
	       (raft->had_contact && raft->now - raft->contact < raft->settings.election_ms);
}

static void answer_vote(
	struct sh_raft *raft, const struct sh_raft_message *m, uint64_t term, bool granted)
{
	if (term == 0) {
		/* A member that lost its data may know no term yet, and so cannot respond. */
		return;
	}
	struct sh_raft_message *result = sh_core_send(raft, SH_MSG_VOTE_RESULT, m->from);
	result->term = term;
	result->flags = (uint8_t)((m->flags & SH_FLAG_PRE) | (granted ? SH_FLAG_GRANTED : 0));
	result->round = m->round;
	result->stamp = m->stamp;
}

/* Responds with SH_MSG_REMOVED, and returns true, if the vote request comes from a removed member,
 * which might never learn of its removal otherwise [D 4.2.3]. */
static bool tell_removed(struct sh_raft *raft, const struct sh_raft_message *m)
{
	const struct sh_raft_set *newest = sh_raft_members(raft);
	const struct sh_raft_set *set = sh_raft_members_at(raft, raft->commit);
	/* A new leader's commit index may lag, so any membership after `set` may be committed
	 * already. Only `set` and `newest` are searched for the sender, so do not declare it
	 * removed if another membership lies between them. */
	if (raft->role != SH_LEADER || newest - set > 1 ||
		sh_members_find(&set->members, m->from) >= 0 ||
		sh_members_find(&newest->members, m->from) >= 0) {
		return false;
	}
	struct sh_raft_message *removed = sh_core_send(raft, SH_MSG_REMOVED, m->from);
	removed->index = set->index;
	removed->round = m->round;
	removed->stamp = m->stamp;
	return true;
}

/* Allows this learner to campaign if there has long been no leader, and the learner refuses its
 * vote to a voter because that voter's log is older than its own. Any voter that could win without
 * this vote must then be gone or have lost data. The learner leads only until its first entry is
 * committed (sh_core_advance), by which time the voters have its log. */
static void note_blocking(struct sh_raft *raft, const struct sh_raft_message *m)
{
	const struct sh_members *members = &sh_raft_members(raft)->members;
	raft->blocks_election =
		raft->blocks_election ||
		(!up_to_date(raft, m->log_term, m->index) && sh_members_votes(members, m->from) &&
			sh_members_find(members, raft->settings.node) >= 0 &&
			!sh_members_votes(members, raft->settings.node) &&
			raft->now - raft->contact >=
				BLOCKED_ELECTIONS * raft->settings.election_ms);
}

/* A node votes even if its own membership says that it is no voter: that membership may be stale,
 * and the candidate's quorum may need the vote [D 4.1]. A refused pre-vote carries this node's real
 * term, so that a candidate with a better log but a lower term can catch up. */
void sh_core_on_vote(struct sh_raft *raft, const struct sh_raft_message *m)
{
	bool pre = (m->flags & SH_FLAG_PRE) != 0;
	bool wanted = (m->flags & SH_FLAG_TRANSFER) != 0;
	if (tell_removed(raft, m)) {
		return;
	}
	if (m->term < raft->term || (leader_is_protected(raft) && !wanted)) {
		answer_vote(raft, m, raft->term, false);
		return;
	}
	bool newer = m->term > raft->term;
	if (pre) {
		bool granted = newer && up_to_date(raft, m->log_term, m->index);
		answer_vote(raft, m, granted ? m->term : raft->term, granted);
		note_blocking(raft, m);
		return;
	}
	bool can = newer || (raft->role != SH_CANDIDATE && raft->role != SH_LEADER &&
				    (raft->vote == 0 || raft->vote == m->from));
	bool granted = can && up_to_date(raft, m->log_term, m->index);
	if (newer) {
		sh_core_follow(raft, m->term, granted ? m->from : 0, 0);
	} else if (granted && raft->vote == 0) {
		raft->vote = m->from;
		sh_core_emit_hard(raft);
	}
	if (granted) {
		sh_core_follow(raft, raft->term, 0, raft->leader);
		sh_core_reset_election(raft);
	}
	answer_vote(raft, m, raft->term, granted);
}

void sh_core_on_vote_result(struct sh_raft *raft, const struct sh_raft_message *m)
{
	bool pre = (m->flags & SH_FLAG_PRE) != 0;
	if ((m->flags & SH_FLAG_GRANTED) == 0 || m->round != raft->round ||
		raft->role != (pre ? SH_PRE_CANDIDATE : SH_CANDIDATE) ||
		m->term != (pre ? raft->term + 1 : raft->term)) {
		return;
	}
	grant_by(raft, m->from);
	if (!has_quorum(raft)) {
		return;
	}
	if (pre) {
		sh_core_campaign(raft, false);
	} else {
		RT_ASSERT(may_become(raft->role, SH_LEADER));
		sh_core_lead(raft);
	}
}

/* The leader is transferring leadership to this node [D 3.10]. Voters that have meanwhile voted for
 * another node will refuse this node. */
void sh_core_on_timeout_now(struct sh_raft *raft, const struct sh_raft_message *m)
{
	if (m->term != raft->term || raft->role != SH_FOLLOWER ||
		!sh_core_votes(raft, raft->settings.node)) {
		return;
	}
	raft->transfer_vote = true;
	sh_core_campaign(raft, false);
	raft->transfer_vote = false;
}

/* Returns true if the leader's committed membership at `index`, which lacks this node, is at least
 * as new as the one committed here. Uncommitted sets in this log are ignored: another leader may
 * have overwritten them, and the group's membership might then never reach their index. */
static bool removal_is_current(const struct sh_raft *raft, uint64_t index)
{
	const struct sh_raft_set *committed = sh_raft_members_at(raft, raft->commit);
	return index > committed->index ||
	       (index == committed->index &&
		       sh_members_find(&committed->members, raft->settings.node) < 0);
}

/* A failed leadership transfer may leave this node one term ahead of the leader that then removes
 * it. The node would ignore that leader's REMOVED as stale forever, so it responds with a refused
 * vote, which makes the leader enter the newer term. */
static void tell_newer_term(struct sh_raft *raft, const struct sh_raft_message *m)
{
	const uint64_t newer = raft->term;
	if (raft->role == SH_PRE_CANDIDATE && m->round == raft->round &&
		m->stamp == raft->round_at && m->term < newer) {
		answer_vote(raft, m, newer, false);
	}
}

/* Accepts REMOVED only as a response to the current pre-vote, because an older message may refer to
 * a removal after which this node was added again. A follower that gets it unasked starts a
 * pre-vote, which disturbs no leader [D 9.6]. */
void sh_core_on_removed(struct sh_raft *raft, const struct sh_raft_message *m)
{
	if (raft->role == SH_FOLLOWER && m->term == raft->term && m->from == raft->leader &&
		m->index > sh_raft_members(raft)->index && may_ask(raft) &&
		raft->stored == raft->last) {
		sh_core_campaign(raft, true);
		return;
	}
	if (raft->role != SH_PRE_CANDIDATE || m->round != raft->round ||
		m->stamp != raft->round_at || m->term < raft->term ||
		!removal_is_current(raft, m->index)) {
		tell_newer_term(raft, m);
		return;
	}
	sh_core_follow(raft, raft->term, 0, 0);
	raft->removed = true;
	sh_core_raise_vote_floor(raft, sh_raft_term_at(raft, raft->last), raft->last);
	sh_core_emit(raft, SH_OUT_REMOVED)->removed = m->index;
}
