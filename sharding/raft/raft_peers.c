/*
 * raft_peers.c - log replication: what the leader sends to each peer, and what it learns from the
 * responses. Each peer is in one of three states:
 *
 *             the logs match                      a rejection, or silence
 *   PROBE -------------------------> PIPELINE --------------------------> PROBE
 *     |  \______________________ next is at or below the floor ___/
 *     v
 *   INSTALL ----- it has the entry at the floor -----> PROBE
 *
 * Invariant: match < next <= last + 1. match only grows, unless the peer has lost what it had
 *            acknowledged.
 */
#include <string.h>

#include "runtime/base/assert.h"
#include "sharding/raft/raft_core.h"

#define OFFER_MAX 4096u /* most entries in one APPEND; the replica also limits its bytes */

struct sh_raft_peer *sh_core_peer(struct sh_raft *raft, uint64_t node)
{
	int at = sh_members_find(&sh_raft_members(raft)->members, node);
	return at < 0 ? NULL : &raft->lead.peers[at];
}

/* ---- the window of appends in flight ----
 * Appends are counted in groups, each with its last log index. An acknowledgement frees all
 * groups up to its index, so a lost acknowledgement never shrinks the window permanently. */
static void window_clear(struct sh_raft_peer *peer)
{
	peer->group_count = 0;
	peer->group_messages = 0;
}

static bool window_full(const struct sh_raft_peer *peer)
{
	return peer->group_count == SH_INFLIGHT_GROUPS;
}

static void window_add(struct sh_raft_peer *peer)
{
	if (++peer->group_messages == SH_INFLIGHT_GROUP) {
		peer->group_end[peer->group_count++] = peer->next - 1;
		peer->group_messages = 0;
	}
}

static void window_free(struct sh_raft_peer *peer)
{
	if (peer->match + 1 >= peer->next) {
		window_clear(peer);
		return;
	}
	uint8_t done = 0;
	while (done < peer->group_count && peer->group_end[done] <= peer->match) {
		done++;
	}
	peer->group_count = (uint8_t)(peer->group_count - done);
	memmove(peer->group_end, peer->group_end + done,
		peer->group_count * sizeof(peer->group_end[0]));
}

/* ---- sending ---- */
static void probe_from(struct sh_raft_peer *peer, uint64_t next)
{
	RT_ASSERT(next > peer->match);
	peer->state = SH_PEER_PROBE;
	peer->next = next;
	peer->probing = false;
	window_clear(peer);
}

/* Starts a snapshot install, because the peer needs entries that were compacted [D 5]. */
static void send_install(struct sh_raft *raft, struct sh_raft_peer *peer)
{
	peer->state = SH_PEER_INSTALL;
	peer->install_at = raft->now;
	window_clear(peer);
	struct sh_raft_message *install = sh_core_send(raft, SH_MSG_INSTALL, peer->node);
	install->index = raft->floor;
	install->log_term = sh_raft_term_at(raft, raft->floor);
}

static struct sh_raft_message *send_append(
	struct sh_raft *raft, struct sh_raft_peer *peer, uint64_t before, uint32_t count)
{
	struct sh_raft_message *append = sh_core_send(raft, SH_MSG_APPEND, peer->node);
	append->index = before;
	append->log_term = sh_raft_term_at(raft, before);
	append->commit = raft->commit;
	append->hint = peer->fence != 0 && raft->commit >= peer->fence ? peer->nonce : 0;
	append->count = count;
	append->round = raft->round;
	append->stamp = raft->round_at;
	peer->commit_sent = raft->commit;
	return append;
}

/* Sends the commit index at once, instead of with the next heartbeat, to a peer that asked for that
 * (sh_raft_set_listens). Does nothing if an append is about to carry it anyway. */
static void peer_notify(struct sh_raft *raft, struct sh_raft_peer *peer)
{
	if (peer->listens && peer->state == SH_PEER_PIPELINE && !peer->offered &&
		peer->next > raft->last && peer->commit_sent < raft->commit) {
		send_append(raft, peer, raft->last, 0)->flags = SH_FLAG_NOTIFY;
	}
}

void sh_core_peers_notify(struct sh_raft *raft)
{
	for (int i = 0; i < sh_core_member_count(raft); i++) {
		peer_notify(raft, &raft->lead.peers[i]);
	}
}

/* Sends AppendEntries [D 3.5], pipelined [D 10.2.1]: one entry at a time while probing for the
 * point where the logs match, and then as many as the window allows. */
static void peer_offer(struct sh_raft *raft, struct sh_raft_peer *peer)
{
	if (sh_core_is_self(raft, peer) || peer->offered || peer->held ||
		peer->state == SH_PEER_INSTALL) {
		return;
	}
	if (peer->next <= raft->floor) {
		send_install(raft, peer);
		return;
	}
	bool busy = peer->state == SH_PEER_PROBE ? peer->probing : window_full(peer);
	if (busy || peer->next > raft->last) {
		peer_notify(raft, peer);
		return;
	}
	uint64_t count = peer->state == SH_PEER_PROBE ? 1 : raft->last + 1 - peer->next;
	(void)send_append(
		raft, peer, peer->next - 1, (uint32_t)(count < OFFER_MAX ? count : OFFER_MAX));
	peer->offered = true;
}

void sh_core_offer_all(struct sh_raft *raft)
{
	for (int i = 0; i < sh_core_member_count(raft); i++) {
		peer_offer(raft, &raft->lead.peers[i]);
	}
}

/* A heartbeat waits for no disk on either side. Its index is that of the last entry sent, so that a
 * peer that missed an append rejects the heartbeat [D 3.5]. */
static void peer_heartbeat(struct sh_raft *raft, struct sh_raft_peer *peer)
{
	uint64_t before = peer->next - 1;
	if (peer->state == SH_PEER_INSTALL || before < raft->floor) {
		before = raft->floor;
	}
	(void)send_append(raft, peer, before, 0);
}

void sh_core_start_round(struct sh_raft *raft)
{
	raft->round++;
	raft->round_at = raft->now;
	for (int i = 0; i < sh_core_member_count(raft); i++) {
		if (!sh_core_is_self(raft, &raft->lead.peers[i])) {
			peer_heartbeat(raft, &raft->lead.peers[i]);
		}
	}
}

rt_err sh_raft_sent(struct sh_raft *raft, uint64_t node, uint32_t count)
{
	struct sh_raft_peer *peer = raft->role == SH_LEADER ? sh_core_peer(raft, node) : NULL;
	if (peer == NULL || !peer->offered) {
		return RT_OK; /* this node no longer leads, or the peer is no longer a member */
	}
	if (count > raft->last + 1 - peer->next) {
		return RT_E_INVAL;
	}
	RT_TRY(sh_core_begin(raft, raft->now, 1));
	peer->offered = false;
	if (count == 0) {
		peer->held = true;
	} else if (peer->state == SH_PEER_PROBE) {
		peer->probing = true;
	} else {
		peer->next += count;
		window_add(peer);
		peer_offer(raft, peer);
	}
	return RT_OK;
}

rt_err sh_raft_resume(struct sh_raft *raft, uint64_t node)
{
	struct sh_raft_peer *peer = raft->role == SH_LEADER ? sh_core_peer(raft, node) : NULL;
	if (peer == NULL || !peer->held) {
		return RT_OK;
	}
	rt_err err = sh_core_begin(raft, raft->now, 1);
	if (err == RT_OK) {
		peer->held = false;
		peer_offer(raft, peer);
	}
	return err;
}

/* ---- the set of peers ---- */
static struct sh_raft_peer new_peer(const struct sh_raft *raft, uint64_t node)
{
	return (struct sh_raft_peer){.node = node, .next = raft->last + 1, .heard_at = raft->now};
}

void sh_core_peers_reset(struct sh_raft *raft)
{
	memset(raft->lead.peers, 0, sizeof(raft->lead.peers));
	for (int i = 0; i < sh_core_member_count(raft); i++) {
		raft->lead.peers[i] = new_peer(raft, sh_raft_members(raft)->members.node[i]);
	}
}

/* Existing peers keep their progress. A new member starts at the end of the log and at a new
 * heartbeat round number. If it was a member earlier in this term, perhaps with another log, its
 * late responses from then carry an older number and are ignored. */
void sh_core_peers_sync(struct sh_raft *raft)
{
	struct sh_raft_peer old[SH_MEMBERS_MAX];
	memcpy(old, raft->lead.peers, sizeof(old));
	const struct sh_members *members = &sh_raft_members(raft)->members;
	memset(raft->lead.peers, 0, sizeof(raft->lead.peers));
	raft->round++;
	raft->round_at = raft->now;
	for (int i = 0; i < members->count; i++) {
		raft->lead.peers[i] = new_peer(raft, members->node[i]);
		raft->lead.peers[i].round = raft->round;
		for (uint32_t k = 0; k < SH_MEMBERS_MAX; k++) {
			if (old[k].node == members->node[i]) {
				raft->lead.peers[i] = old[k];
			}
		}
	}
}

/* Resets the progress of a peer that lost data. Its earlier responses are ignored from now on,
 * because they carry an older heartbeat round number. */
static void peer_forget(struct sh_raft *raft, struct sh_raft_peer *peer)
{
	raft->round++;
	raft->round_at = raft->now;
	*peer = (struct sh_raft_peer){.node = peer->node,
		.next = raft->last + 1,
		.heard_at = peer->heard_at,
		.round = raft->round};
}

bool sh_raft_needs_fence(const struct sh_raft *raft)
{
	for (int i = 0; raft->role == SH_LEADER && i < sh_core_member_count(raft); i++) {
		if (raft->lead.peers[i].fence > raft->last) {
			return true;
		}
	}
	return false;
}

static void peer_retry(struct sh_raft *raft, struct sh_raft_peer *peer)
{
	if (peer->state == SH_PEER_INSTALL) {
		/* An install is slow, so repeat the request only once per election timeout. */
		if (raft->now - peer->install_at >= raft->settings.election_ms) {
			send_install(raft, peer);
		}
		return;
	}
	if (peer->state == SH_PEER_PIPELINE &&
		raft->now - peer->heard_at > raft->settings.election_ms) {
		probe_from(peer, peer->match + 1);
	}
	peer->probing = false;
}

void sh_core_peers_retry(struct sh_raft *raft)
{
	for (int i = 0; i < sh_core_member_count(raft); i++) {
		if (!sh_core_is_self(raft, &raft->lead.peers[i])) {
			peer_retry(raft, &raft->lead.peers[i]);
		}
	}
}

/* ---- results ---- */
void sh_core_try_transfer(struct sh_raft *raft, const struct sh_raft_peer *peer)
{
	if (raft->lead.transferee == peer->node && peer->match == raft->last) {
		sh_core_send(raft, SH_MSG_TIMEOUT_NOW, peer->node);
	}
}

/* Handles a rejection: the logs differ at or before m->index. A rejection that a later response has
 * superseded is ignored [D 3.5]. */
static void on_reject(
	struct sh_raft *raft, struct sh_raft_peer *peer, const struct sh_raft_message *m)
{
	if (peer->state == SH_PEER_INSTALL || m->index <= peer->match ||
		(peer->state == SH_PEER_PROBE && m->index != peer->next - 1)) {
		return;
	}
	uint64_t next = m->hint < m->index ? m->hint : m->index;
	probe_from(peer, next > peer->match ? next : peer->match + 1);
	peer_offer(raft, peer);
}

static void on_match(struct sh_raft *raft, struct sh_raft_peer *peer, uint64_t index)
{
	bool advanced = index > peer->match;
	if (advanced) {
		peer->match = index;
	}
	if (peer->next <= peer->match) {
		peer->next = peer->match + 1;
	}
	if (peer->state == SH_PEER_INSTALL && peer->match >= raft->floor) {
		probe_from(peer, peer->match + 1);
	}
	if (peer->state == SH_PEER_PROBE && (advanced || peer->match + 1 >= peer->next)) {
		probe_from(peer, peer->match + 1);
		peer->state = SH_PEER_PIPELINE;
	}
	window_free(peer);
	if (advanced) {
		sh_core_advance(raft);
	}
}

/* Handles a peer that reports lost data. The peer may vote and acknowledge again once the leader's
 * next entry (the `fence`) is committed, since the peer cannot have acknowledged that entry before
 * the loss. */
static void on_amnesia(struct sh_raft *raft, struct sh_raft_peer *peer, uint64_t nonce)
{
	if (peer->nonce != nonce || peer->fence == 0) {
		peer_forget(raft, peer);
		peer->nonce = nonce;
		peer->fence = raft->last + 1;
	}
}

/* Returns true if the peer rejects entries that it had acknowledged. A newer heartbeat round number
 * proves that the rejection was sent after the acknowledgement, and is not merely late. */
static bool has_lost_entries(const struct sh_raft_peer *peer, const struct sh_raft_message *m)
{
	return (m->flags & SH_FLAG_REJECT) != 0 && m->round > peer->round &&
	       m->index <= peer->match && peer->state != SH_PEER_INSTALL;
}

rt_err sh_core_on_append_result(struct sh_raft *raft, const struct sh_raft_message *m)
{
	if (raft->role != SH_LEADER || m->term != raft->term) {
		return RT_OK;
	}
	struct sh_raft_peer *peer = sh_core_peer(raft, m->from);
	if (peer == NULL) {
		return RT_OK;
	}
	if (m->index > raft->last || m->round > raft->round || m->stamp > raft->now) {
		return RT_E_PROTO;
	}
	if (m->commit != 0) {
		on_amnesia(raft, peer, m->commit);
		return RT_OK;
	}
	if (has_lost_entries(peer, m)) {
		peer_forget(raft, peer);
	}
	if (m->round < peer->round) {
		/* The response was overtaken by a later one, or is from an earlier membership. */
		return RT_OK;
	}
	peer->fence = 0;
	peer->heard_at = raft->now;
	peer->behind = (m->flags & SH_FLAG_BEHIND) != 0;
	peer->listens = (m->flags & SH_FLAG_LISTENS) != 0;
	peer->round = m->round;
	peer->confirmed = true;
	peer->stamp = m->stamp > peer->stamp ? m->stamp : peer->stamp;
	if ((m->flags & SH_FLAG_REJECT) != 0) {
		on_reject(raft, peer, m);
		return RT_OK;
	}
	on_match(raft, peer, m->index);
	if (raft->role == SH_LEADER) {
		peer_offer(raft, peer);
		sh_core_try_transfer(raft, peer);
	}
	return RT_OK;
}
