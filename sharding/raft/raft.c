/* raft.c - the entry points of the Raft core: life cycle, output queue, ticks, and the validation
 * and dispatch of messages. The rules are in raft_elect.c, raft_lead.c and raft_follow.c; the log
 * of terms and memberships is in raft_log.c. */
#include "sharding/raft/raft.h"

#include <stdlib.h>
#include <string.h>

#include "runtime/base/array.h"
#include "runtime/base/assert.h"
#include "sharding/raft/raft_core.h"

#define ELECTION_MS  1000u
#define HEARTBEAT_MS 100u
#define WINDOW       1000u

/* ---- the output queue ---- */
void sh_out_queue_done(struct sh_out_queue *queue)
{
	free(queue->items);
	*queue = (struct sh_out_queue){0};
}

bool sh_out_next(struct sh_out_queue *queue, struct sh_out *out)
{
	if (queue->head == queue->count) {
		queue->head = queue->count = 0;
		return false;
	}
	*out = queue->items[queue->head++];
	return true;
}

struct sh_out *sh_core_emit(struct sh_raft *raft, enum sh_out_kind kind)
{
	RT_ASSERT(raft->out->count < raft->out->cap);
	struct sh_out *out = &raft->out->items[raft->out->count++];
	memset(out, 0, sizeof(*out));
	out->kind = kind;
	return out;
}

struct sh_raft_message *sh_core_send(struct sh_raft *raft, enum sh_message_type type, uint64_t to)
{
	struct sh_raft_message *message = &sh_core_emit(raft, SH_OUT_SEND)->send;
	message->type = (uint8_t)type;
	message->from = raft->settings.node;
	message->to = to;
	message->term = raft->term;
	return message;
}

void sh_core_emit_hard(struct sh_raft *raft)
{
	struct sh_out *out = sh_core_emit(raft, SH_OUT_HARD);
	out->hard.term = raft->term;
	out->hard.vote = raft->vote;
}

void sh_core_emit_role(struct sh_raft *raft)
{
	struct sh_out *out = sh_core_emit(raft, SH_OUT_ROLE);
	raft->settings.leap = raft->leader != 0 ? 0 : raft->settings.leap;
	out->role.role = raft->role;
	out->role.leader = raft->leader;
	out->role.term = raft->term;
}

/* Reserves space for the most that one input can emit: two writes of term and vote, and two role
 * changes; one append, install, commit, response and removal; a message to a removed member; two
 * messages for each peer; and each membership twice, when it takes effect and when it is
 * committed. */
rt_err sh_core_begin(struct sh_raft *raft, uint64_t now, uint32_t changes)
{
	struct sh_out_queue *queue = raft->out;
	uint32_t outputs = 13u + 3u * SH_MEMBERS_MAX + raft->changes.set_count + 1u + changes;
	if (sh_core_log_reserve(raft, changes) != RT_OK ||
		!RT_ARRAY_RESERVE(queue->items, queue->cap, queue->count + outputs)) {
		return RT_E_NOMEM;
	}
	raft->now = now > raft->now ? now : raft->now;
	return RT_OK;
}

/* ---- life cycle ---- */
rt_err sh_raft_init(struct sh_raft *raft, const struct sh_raft_settings *settings,
	const struct sh_raft_restore *restore, struct sh_out_queue *out)
{
	RT_ASSERT(settings->node != 0);
	*raft = (struct sh_raft){.settings = *settings, .out = out};
	struct sh_raft_settings *set = &raft->settings;
	set->election_ms = set->election_ms == 0 ? ELECTION_MS : set->election_ms;
	set->heartbeat_ms = set->heartbeat_ms == 0 ? HEARTBEAT_MS : set->heartbeat_ms;
	set->window = set->window == 0 ? WINDOW : set->window;
	raft->random = set->seed;
	raft->term = restore->term;
	raft->vote = restore->vote;
	raft->vote_floor = restore->vote_floor;
	if (restore->floor_term > raft->term) {
		/* An install (a copy of the shard fetched from a peer) may bring entries of a term
		 * that this node never took part in. */
		raft->term = restore->floor_term;
		raft->vote = 0;
	}
	rt_err err = sh_core_log_init(raft, restore);
	if (err != RT_OK) {
		sh_raft_done(raft);
		return err;
	}
	raft->commit = raft->applied = restore->commit;
	return RT_OK;
}

rt_err sh_raft_restore_entries(
	struct sh_raft *raft, uint32_t count, uint64_t term, const struct sh_members *members)
{
	if (count == 0 || (members != NULL && count != 1) || term == 0 ||
		term < sh_raft_term_at(raft, raft->last) || term > raft->term) {
		return RT_E_CORRUPT;
	}
	rt_err err = sh_core_log_reserve(raft, 1);
	if (err == RT_OK) {
		sh_core_log_push(raft, count, term, members);
	}
	return err;
}

rt_err sh_raft_start(struct sh_raft *raft, uint64_t now)
{
	if (raft->commit > raft->last) {
		return RT_E_CORRUPT;
	}
	RT_TRY(sh_core_begin(raft, now, 1));
	raft->stored = raft->last;
	raft->verified = raft->commit;
	raft->contact = raft->now;
	/* Before the restart, this node may have granted a leader a read lease, so act as if it had
	 * just heard from a leader (Ongaro's thesis, 6.4.1). */
	raft->had_contact = raft->term > 0;
	sh_core_reset_election(raft);
	/* A sole voter campaigns at once only if that membership is committed. Until then the
	 * leader that removed itself may still lead, with a lease from this node [D 6.4.1]. */
	const struct sh_raft_set *set = sh_raft_members(raft);
	if (sh_members_voter_count(&set->members) == 1 && set->index <= raft->commit &&
		sh_core_votes(raft, raft->settings.node)) {
		sh_core_campaign(raft, false);
	} else {
		sh_core_emit_role(raft);
	}
	return RT_OK;
}

void sh_raft_done(struct sh_raft *raft)
{
	free(raft->changes.runs);
	free(raft->changes.sets);
	raft->changes.runs = NULL;
	raft->changes.sets = NULL;
}

/* ---- time ---- */
rt_err sh_raft_tick(struct sh_raft *raft, uint64_t now)
{
	if (now < sh_raft_next_timeout(raft)) {
		raft->now = now > raft->now ? now : raft->now;
		return RT_OK;
	}
	RT_TRY(sh_core_begin(raft, now, 1));
	if (raft->role == SH_LEADER) {
		sh_core_lead_tick(raft);
	} else {
		sh_core_campaign(raft, true);
	}
	return RT_OK;
}

static uint64_t raft_earlier(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

uint64_t sh_raft_next_timeout(const struct sh_raft *raft)
{
	if (raft->role != SH_LEADER) {
		return sh_core_may_campaign(raft) ? raft->deadline : UINT64_MAX;
	}
	uint64_t at = raft->lead.transferee != 0 ? raft->lead.transfer_until : UINT64_MAX;
	const struct sh_members *members = &sh_raft_members(raft)->members;
	if (members->count > 1 || members->node[0] != raft->settings.node) {
		at = raft_earlier(at, raft_earlier(raft->lead.beat_at, raft->lead.quorum_at));
	}
	return at;
}

/* A new leader's log is known to match this log only up to the commit index [D 3.6.3]. */
void sh_core_enter_term(struct sh_raft *raft, uint64_t term, uint64_t vote)
{
	raft->term = term;
	raft->vote = vote;
	raft->verified = raft->commit;
	raft->echo.round = raft->echo.stamp = 0;
	sh_core_emit_hard(raft);
}

void sh_core_follow(struct sh_raft *raft, uint64_t term, uint64_t vote, uint64_t leader)
{
	RT_ASSERT(term >= raft->term);
	bool newer = term > raft->term;
	if (newer) {
		sh_core_enter_term(raft, term, vote);
	}
	if (!newer && raft->role == SH_FOLLOWER && raft->leader == leader) {
		return;
	}
	bool led = raft->role != SH_FOLLOWER;
	raft->role = SH_FOLLOWER;
	raft->leader = leader;
	raft->granted = 0;
	raft->lead.transferee = 0;
	if (led) {
		sh_core_reset_election(raft);
	}
	sh_core_emit_role(raft);
}

/* ---- messages ---- */
static bool entries_fit(const struct sh_raft_message *m, const struct sh_raft_entry *entries)
{
	uint64_t term = m->log_term > 0 ? m->log_term : 1;
	for (uint32_t i = 0; i < m->count; i++) {
		if (entries[i].term < term || entries[i].term > m->term) {
			return false;
		}
		term = entries[i].term;
	}
	return m->log_term <= m->term && (m->index == 0) == (m->log_term == 0);
}

/* Returns how many term changes or membership changes the entries may add to the log, whichever is
 * more, so that space can be reserved for them. The result is nearly always 1. */
static uint32_t raft_changes(const struct sh_raft_message *m, const struct sh_raft_entry *entries)
{
	uint32_t runs = 1;
	uint32_t sets = 0;
	for (uint32_t i = 0; i < m->count; i++) {
		runs += i > 0 && entries[i].term != entries[i - 1].term;
		sets += entries[i].members != NULL;
	}
	return runs > sets ? runs : sets;
}

/* Returns false if no node that follows the protocol could have sent this message. */
static bool raft_message_valid(const struct sh_raft *raft, const struct sh_raft_message *m,
	const struct sh_raft_entry *entries)
{
	if (m->type == 0 || m->type >= SH_MSG_FETCH || m->to != raft->settings.node ||
		m->from == 0 || m->from == m->to || m->term == 0 || (m->flags & ~SH_FLAGS) != 0) {
		return false;
	}
	if (m->type == SH_MSG_INSTALL && (m->index == 0 || m->log_term == 0)) {
		return false;
	}
	if (m->type != SH_MSG_APPEND) {
		return m->count == 0;
	}
	if (m->count > 0 && (m->flags & SH_FLAG_NOTIFY) != 0) {
		return false;
	}
	/* A term cannot have two leaders. */
	bool rival = m->term == raft->term && raft->role == SH_LEADER;
	return !rival && (m->count == 0 || entries != NULL) && entries_fit(m, entries);
}

/* Returns true if the APPEND would overwrite a committed entry, which no valid leader does. */
static bool undoes_committed(const struct sh_raft *raft, const struct sh_raft_message *m,
	const struct sh_raft_entry *entries)
{
	uint32_t skip;
	return m->type == SH_MSG_APPEND && m->term >= raft->term && !raft->install.running &&
	       sh_core_fits(raft, m, entries, &skip) == SH_CORE_UNDOES;
}

/* Returns true if the message's newer term makes this node a follower [D 3.3]. There are three
 * exceptions: a vote request must not disturb a working leader [D 4.2.3]; a granted pre-vote names
 * a term that no node has entered yet; and a removed member takes no part in terms. */
static bool brings_term(const struct sh_raft *raft, const struct sh_raft_message *m)
{
	bool pre_granted = m->type == SH_MSG_VOTE_RESULT && (m->flags & SH_FLAG_PRE) != 0 &&
			   (m->flags & SH_FLAG_GRANTED) != 0;
	return m->term > raft->term && m->type != SH_MSG_VOTE && m->type != SH_MSG_REMOVED &&
	       !pre_granted;
}

rt_err sh_raft_recv(struct sh_raft *raft, uint64_t now, const struct sh_raft_message *message,
	const struct sh_raft_entry *entries)
{
	if (!raft_message_valid(raft, message, entries)) {
		return RT_E_PROTO;
	}
	if (raft->removed) {
		return RT_OK;
	}
	if (undoes_committed(raft, message, entries)) {
		return RT_E_PROTO;
	}
	RT_TRY(sh_core_begin(raft, now, raft_changes(message, entries)));
	if (brings_term(raft, message)) {
		sh_core_follow(raft, message->term, 0, 0);
	}
	switch ((enum sh_message_type)message->type) {
	case SH_MSG_APPEND:
		sh_core_on_append(raft, message, entries);
		return RT_OK;
	case SH_MSG_APPEND_RESULT:
		return sh_core_on_append_result(raft, message);
	case SH_MSG_VOTE:
		sh_core_on_vote(raft, message);
		return RT_OK;
	case SH_MSG_VOTE_RESULT:
		sh_core_on_vote_result(raft, message);
		return RT_OK;
	case SH_MSG_INSTALL:
		sh_core_on_install(raft, message);
		return RT_OK;
	case SH_MSG_TIMEOUT_NOW:
		sh_core_on_timeout_now(raft, message);
		return RT_OK;
	case SH_MSG_REMOVED:
		sh_core_on_removed(raft, message);
		return RT_OK;
	case SH_MSG_FETCH:
	case SH_MSG_CHUNK:
	case SH_MSG_TYPES:
		break;
	}
	return RT_E_PROTO;
}

/* ---- completions ---- */
/* Ignores a report from before the last truncation of the log (an older `generation`). Its entries
 * are either gone, or covered by the report of a later write. */
rt_err sh_raft_stored(struct sh_raft *raft, uint64_t index, uint64_t generation)
{
	if (generation != raft->generation || index <= raft->stored) {
		return RT_OK;
	}
	if (index > raft->last) {
		return RT_E_INVAL;
	}
	RT_TRY(sh_core_begin(raft, raft->now, 1));
	raft->stored = index;
	if (raft->role == SH_LEADER) {
		sh_core_advance(raft);
	} else {
		sh_core_acknowledge(raft);
	}
	return RT_OK;
}

void sh_raft_set_listens(struct sh_raft *raft, bool listens)
{
	raft->listens = listens;
}

void sh_raft_set_behind(struct sh_raft *raft, bool behind)
{
	raft->behind = behind;
}

void sh_raft_applied(struct sh_raft *raft, uint64_t index)
{
	if (index > raft->applied && index <= raft->commit) {
		raft->applied = index;
	}
}
