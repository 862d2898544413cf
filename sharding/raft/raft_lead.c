/* raft_lead.c - the Raft leader: check-quorum, commits, membership changes, leadership transfer,
 * read index and lease. Replication to the peers is in raft_peers.c. */
#include "sharding/raft/raft_core.h"

#define LIVE_ENTRIES 64u /* most entries still unsent to a learner when it is promoted */

/* ---- becoming leader, and timeouts ---- */
/* Aligns heartbeats to multiples of the interval, so that the heartbeats of all of a node's Raft
 * groups travel in the same network frames. */
static uint64_t next_beat(const struct sh_raft *raft)
{
	uint64_t every = raft->settings.heartbeat_ms;
	return (raft->now / every + 1) * every;
}

/* Tells the replica to write the last `count` entries, which are already in the core's log. */
static void append_own(struct sh_raft *raft, uint32_t count, enum sh_entry_source source)
{
	struct sh_out *out = sh_core_emit(raft, SH_OUT_APPEND);
	out->append.from = raft->last + 1 - count;
	out->append.count = count;
	out->append.term = raft->term;
	out->append.generation = raft->generation;
	out->append.source = source;
}

/* Becomes leader, and appends a no-op entry. Only entries of the current term are committed by
 * counting replicas, so the no-op is needed to commit all earlier entries [D 3.6.2, 6.4]. */
void sh_core_lead(struct sh_raft *raft)
{
	raft->role = SH_LEADER;
	raft->leader = raft->settings.node;
	raft->blocks_election = raft->lead.lease_ended = false;
	raft->lead.transferee = 0;
	raft->lead.beat_at = next_beat(raft);
	raft->lead.quorum_at = raft->now + raft->settings.election_ms;
	sh_core_peers_reset(raft);
	sh_core_emit_role(raft);
	sh_core_log_push(raft, 1, raft->term, NULL);
	raft->lead.noop = raft->last;
	append_own(raft, 1, SH_FROM_NOOP);
	sh_core_start_round(raft);
	sh_core_offer_all(raft);
}

/* Check-quorum: a leader steps down unless a majority of voters has responded recently [D 6.2]. */
static bool quorum_is_heard(const struct sh_raft *raft)
{
	const struct sh_members *members = &sh_raft_members(raft)->members;
	uint32_t heard = 0;
	for (int i = 0; i < members->count; i++) {
		const struct sh_raft_peer *peer = &raft->lead.peers[i];
		bool recent = sh_core_is_self(raft, peer) ||
			      raft->now - peer->heard_at <= raft->settings.election_ms;
		heard += recent && (members->voters >> i & 1) != 0;
	}
	return heard > sh_members_voter_count(members) / 2;
}

void sh_core_lead_tick(struct sh_raft *raft)
{
	if (raft->lead.transferee != 0 && raft->now >= raft->lead.transfer_until) {
		raft->lead.transferee = 0;
	}
	if (raft->now >= raft->lead.quorum_at) {
		if (!quorum_is_heard(raft)) {
			sh_core_follow(raft, raft->term, 0, 0);
			return;
		}
		raft->lead.quorum_at = raft->now + raft->settings.election_ms / 2;
	}
	if (raft->now >= raft->lead.beat_at) {
		raft->lead.beat_at = next_beat(raft);
		sh_core_peers_retry(raft);
		sh_core_start_round(raft);
		sh_core_offer_all(raft);
	}
}

/* ---- commit ---- */
/* Given one value for each member, returns the highest that a majority of voters has reached. */
static uint64_t quorum_value(const struct sh_raft *raft, const uint64_t *of)
{
	const struct sh_members *members = &sh_raft_members(raft)->members;
	uint64_t value[SH_MEMBERS_MAX];
	uint32_t count = 0;
	for (int i = 0; i < members->count; i++) {
		if ((members->voters >> i & 1) == 0) {
			continue;
		}
		uint32_t at = count++;
		for (; at > 0 && value[at - 1] < of[i]; at--) {
			value[at] = value[at - 1];
		}
		value[at] = of[i];
	}
	return count == 0 ? 0 : value[count / 2];
}

/* Tells a member that its removal was just committed. It gets no more entries, and would otherwise
 * follow this leader until its election timeout. */
static void tell_removed_member(struct sh_raft *raft, uint64_t committed_before)
{
	const struct sh_raft_set *set = sh_raft_members(raft);
	if (raft->changes.set_count < 2 || set->index <= committed_before ||
		set->index > raft->commit) {
		return;
	}
	const struct sh_members *old = &raft->changes.sets[raft->changes.set_count - 2].members;
	for (int i = 0; i < old->count; i++) {
		if (old->node[i] != raft->settings.node &&
			sh_members_find(&set->members, old->node[i]) < 0) {
			sh_core_send(raft, SH_MSG_REMOVED, old->node[i])->index = set->index;
		}
	}
}

/* Only entries of the current term are committed by counting replicas; earlier entries are
 * committed with them [D 3.6.2]. A leader that is no longer a voter does not count itself, and
 * steps down once that membership change is committed [D 4.2.2]. */
void sh_core_advance(struct sh_raft *raft)
{
	uint64_t held[SH_MEMBERS_MAX] = {0};
	for (int i = 0; i < sh_core_member_count(raft); i++) {
		const struct sh_raft_peer *peer = &raft->lead.peers[i];
		held[i] = sh_core_is_self(raft, peer) ? raft->stored : peer->match;
	}
	uint64_t index = quorum_value(raft, held);
	if (index <= raft->commit || sh_raft_term_at(raft, index) != raft->term) {
		return;
	}
	uint64_t before = raft->commit;
	sh_core_commit(raft, index);
	tell_removed_member(raft, before);
	sh_core_peers_notify(raft);
	const struct sh_raft_set *set = sh_raft_members(raft);
	if (set->index > raft->commit || sh_core_votes(raft, raft->settings.node)) {
		return;
	}
	bool removed = sh_members_find(&set->members, raft->settings.node) < 0;
	uint64_t at = set->index;
	/* Send a last heartbeat, so that the others learn of the commit before the step-down. */
	sh_core_start_round(raft);
	sh_core_follow(raft, raft->term, 0, 0);
	if (removed) {
		raft->removed = true;
		sh_core_raise_vote_floor(raft, raft->term, raft->last);
		sh_core_emit(raft, SH_OUT_REMOVED)->removed = at;
	}
}

/* ---- proposals ---- */
static rt_err may_propose(const struct sh_raft *raft)
{
	if (raft->role != SH_LEADER) {
		return RT_E_FENCED;
	}
	return raft->lead.transferee != 0 ? RT_E_AGAIN : RT_OK;
}

rt_err sh_raft_propose(struct sh_raft *raft, uint32_t count, uint64_t *out_first)
{
	rt_err err = count == 0 ? RT_E_INVAL : may_propose(raft);
	if (err == RT_OK) {
		err = sh_core_begin(raft, raft->now, 1);
	}
	if (err != RT_OK) {
		return err;
	}
	*out_first = raft->last + 1;
	sh_core_log_push(raft, count, raft->term, NULL);
	append_own(raft, count, SH_FROM_PROPOSAL);
	sh_core_offer_all(raft);
	return RT_OK;
}

/* Returns true if the peer is responding, has been sent all but the newest entries, and gets new
 * entries from memory instead of from disk. */
static bool is_live(const struct sh_raft *raft, const struct sh_raft_peer *peer)
{
	return peer->state == SH_PEER_PIPELINE && !peer->held &&
	       peer->next + LIVE_ENTRIES > raft->last &&
	       peer->match + raft->settings.window >= raft->last;
}

/* Returns true if every new voter has caught up. Once another voter fails, a lagging voter would
 * delay every commit [D 4.2.1], and an unresponsive voter would block commits forever. */
static bool is_caught_up(struct sh_raft *raft, const struct sh_members *members)
{
	for (int i = 0; i < members->count; i++) {
		uint64_t node = members->node[i];
		if ((members->voters >> i & 1) == 0 || sh_core_votes(raft, node)) {
			continue;
		}
		const struct sh_raft_peer *peer = sh_core_peer(raft, node);
		if (peer == NULL || !is_live(raft, peer)) {
			return false;
		}
	}
	return true;
}

/* The previous membership change must be committed [D 4.1], and so must an entry of the current
 * term (Ongaro 2015). Otherwise two memberships with disjoint majorities could be in use. */
rt_err sh_raft_propose_members(
	struct sh_raft *raft, const struct sh_members *members, uint64_t *out_index)
{
	rt_err err = may_propose(raft);
	if (err != RT_OK) {
		return err;
	}
	const struct sh_raft_set *set = sh_raft_members(raft);
	const bool is_fence =
		sh_members_distance(&set->members, members) == 0 && sh_raft_needs_fence(raft);
	if (!sh_members_valid(members) || sh_members_voter_count(members) == 0 ||
		(sh_members_distance(&set->members, members) != 1 && !is_fence)) {
		return RT_E_INVAL;
	}
	if (raft->commit < raft->lead.noop || set->index > raft->commit ||
		!is_caught_up(raft, members)) {
		return RT_E_AGAIN;
	}
	err = sh_core_begin(raft, raft->now, 1);
	if (err != RT_OK) {
		return err;
	}
	sh_core_log_push(raft, 1, raft->term, members);
	*out_index = raft->last;
	sh_core_peers_sync(raft);
	append_own(raft, 1, SH_FROM_MEMBERS);
	sh_core_emit_members(raft, sh_raft_members(raft), false);
	sh_core_offer_all(raft);
	return RT_OK;
}

/* Starting a transfer ends the read lease for the rest of the term [D 6.4.1]. Voters grant votes
 * for a transfer even while they have a leader [D 3.10], and the target may receive TIMEOUT_NOW
 * after this node has abandoned the transfer. */
rt_err sh_raft_transfer(struct sh_raft *raft, uint64_t now, uint64_t node)
{
	if (raft->role != SH_LEADER) {
		return RT_E_FENCED;
	}
	if (node == raft->settings.node || !sh_core_votes(raft, node)) {
		return RT_E_INVAL;
	}
	RT_TRY(sh_core_begin(raft, now, 1));
	raft->lead.lease_ended = true;
	raft->lead.transferee = node;
	raft->lead.transfer_until = raft->now + raft->settings.election_ms;
	sh_core_try_transfer(raft, sh_core_peer(raft, node));
	return RT_OK;
}

/* ---- reads [D 6.4] ---- */
rt_err sh_raft_read_begin(struct sh_raft *raft, uint64_t now, struct sh_raft_read *out)
{
	if (raft->role != SH_LEADER) {
		return RT_E_FENCED;
	}
	if (raft->commit < raft->lead.noop) {
		return RT_E_AGAIN;
	}
	RT_TRY(sh_core_begin(raft, now, 1));
	sh_core_start_round(raft);
	*out = (struct sh_raft_read){raft->term, raft->round, raft->commit};
	return RT_OK;
}

rt_err sh_raft_read_ok(const struct sh_raft *raft, const struct sh_raft_read *read)
{
	if (raft->role != SH_LEADER || raft->term != read->term) {
		return RT_E_FENCED;
	}
	uint64_t rounds[SH_MEMBERS_MAX] = {0};
	for (int i = 0; i < sh_core_member_count(raft); i++) {
		const struct sh_raft_peer *peer = &raft->lead.peers[i];
		const uint64_t confirmed = peer->confirmed ? peer->round : 0;
		rounds[i] = sh_core_is_self(raft, peer) ? raft->round : confirmed;
	}
	return quorum_value(raft, rounds) >= read->round ? RT_OK : RT_E_AGAIN;
}

/* Voters refuse other candidates for one election timeout after a leader's message. The lease lasts
 * half as long, to allow for clock drift [D 6.4.1]. */
bool sh_raft_has_lease(const struct sh_raft *raft, uint64_t now)
{
	if (raft->role != SH_LEADER || raft->commit < raft->lead.noop || raft->lead.lease_ended) {
		return false;
	}
	uint64_t stamps[SH_MEMBERS_MAX] = {0};
	now = now > raft->now ? now : raft->now;
	for (int i = 0; i < sh_core_member_count(raft); i++) {
		const struct sh_raft_peer *peer = &raft->lead.peers[i];
		stamps[i] = sh_core_is_self(raft, peer) ? now : peer->stamp;
	}
	uint64_t since = quorum_value(raft, stamps);
	return since != 0 && now - since < raft->settings.election_ms / 2;
}
