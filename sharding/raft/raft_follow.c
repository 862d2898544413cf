/* raft_follow.c - the Raft follower: handles appends and snapshot installs, and acknowledges
 * them. */
#include "runtime/base/assert.h"
#include "sharding/raft/raft_core.h"

static void follower_hear(struct sh_raft *raft, const struct sh_raft_message *m)
{
	sh_core_follow(raft, m->term, 0, m->from);
	raft->contact = raft->now;
	raft->had_contact = true;
	raft->is_level = raft->blocks_election = false;
	sh_core_reset_election(raft);
	raft->echo.round = m->round > raft->echo.round ? m->round : raft->echo.round;
	raft->echo.stamp = m->stamp > raft->echo.stamp ? m->stamp : raft->echo.stamp;
}

static struct sh_raft_message *follower_answer(struct sh_raft *raft, uint64_t to)
{
	struct sh_raft_message *result = sh_core_send(raft, SH_MSG_APPEND_RESULT, to);
	result->flags = raft->behind ? SH_FLAG_BEHIND : 0;
	result->flags |= raft->listens ? SH_FLAG_LISTENS : 0;
	result->round = raft->echo.round;
	result->stamp = raft->echo.stamp;
	return result;
}

/* Returns the nonce that a member sends to the leader after it has lost data. The leader echoes the
 * nonce once it has committed a newer entry. The nonce differs at each start, so the echo proves
 * that the commit came after the loss. */
static uint64_t follower_nonce(const struct sh_raft *raft)
{
	return raft->settings.seed >> 2 | 1;
}

/* Handles a leader's message at a member that has lost data (amnesia). Such a member may have voted
 * in a newer term, so it neither acknowledges entries nor confirms heartbeats. Returns true once
 * the others have committed an entry newer than the loss (the fence); the member then votes only
 * for logs that have that entry. After that, no election or commit that relied on the lost state
 * can succeed. */
static bool follower_is_fenced(struct sh_raft *raft, const struct sh_raft_message *m)
{
	if (m->hint != follower_nonce(raft)) {
		sh_core_send(raft, SH_MSG_APPEND_RESULT, m->from)->commit = follower_nonce(raft);
		return false;
	}
	raft->vote_floor = (struct sh_raft_entry_id){.index = m->commit, .term = m->term};
	raft->vote = raft->vote != 0 ? raft->vote : m->from;
	sh_core_emit_hard(raft);
	return true;
}

/* Acknowledges only the entries that are durable and known to match the leader's log. A stored
 * entry from an earlier leader may be absent from the current leader's log [D 3.5, 10.2.1]. */
void sh_core_acknowledge(struct sh_raft *raft)
{
	if (raft->leader == 0 || raft->leader == raft->settings.node) {
		return;
	}
	struct sh_raft_message *result = follower_answer(raft, raft->leader);
	result->index = raft->stored < raft->verified ? raft->stored : raft->verified;
}

/* Rejects an APPEND. The hint makes the leader skip the whole conflicting term [D 3.5]. */
static void follower_reject(struct sh_raft *raft, const struct sh_raft_message *m)
{
	uint64_t hint = raft->last + 1;
	if (m->index <= raft->last) {
		hint = sh_core_run_first(raft, m->index);
		hint = hint > raft->commit ? hint : raft->commit + 1;
	}
	struct sh_raft_message *result = follower_answer(raft, m->from);
	result->flags |= SH_FLAG_REJECT;
	result->index = m->index;
	result->hint = hint;
}

/* Truncates any conflicting entries, and appends the message's entries skip..count-1. */
static void follower_take(struct sh_raft *raft, const struct sh_raft_message *m,
	const struct sh_raft_entry *entries, uint32_t skip)
{
	uint64_t from = m->index + 1 + skip;
	bool truncate = from <= raft->last;
	const uint64_t set_index = sh_raft_members(raft)->index;
	const uint64_t generation = raft->generation;
	if (truncate) {
		sh_core_log_truncate(raft, from);
	}
	for (uint32_t i = skip; i < m->count; i++) {
		sh_core_log_push(raft, 1, entries[i].term, entries[i].members);
	}
	struct sh_out *out = sh_core_emit(raft, SH_OUT_APPEND);
	out->append.from = from;
	out->append.count = m->count - skip;
	out->append.skip = skip;
	out->append.term = m->term;
	out->append.generation = raft->generation;
	out->append.source = SH_FROM_MESSAGE;
	out->append.truncate = truncate;
	const struct sh_raft_set *set = sh_raft_members(raft);
	if (set->index != set_index || (raft->generation != generation && set->index >= from)) {
		sh_core_emit_members(raft, set, false);
	}
}

/* Compares the message's entries with the log, and sets *out_skip to the number already present.
 * Compacted entries (below the floor) count as present: they are committed, so both logs have
 * them. */
enum sh_core_fit sh_core_fits(const struct sh_raft *raft, const struct sh_raft_message *m,
	const struct sh_raft_entry *entries, uint32_t *out_skip)
{
	uint32_t skip = 0;
	if (m->index < raft->floor) {
		uint64_t below = raft->floor - m->index;
		skip = below < m->count ? (uint32_t)below : m->count;
		if (skip == below && entries[skip - 1].term != sh_raft_term_at(raft, raft->floor)) {
			return SH_CORE_UNDOES;
		}
	} else if (m->index > raft->last || sh_raft_term_at(raft, m->index) != m->log_term) {
		return SH_CORE_MISMATCH;
	}
	while (skip < m->count && m->index + 1 + skip <= raft->last &&
		sh_raft_term_at(raft, m->index + 1 + skip) == entries[skip].term) {
		skip++;
	}
	*out_skip = skip;
	bool undoes = skip < m->count && m->index + 1 + skip <= raft->commit;
	return undoes ? SH_CORE_UNDOES : SH_CORE_FITS;
}

static void fetch_from(struct sh_raft *raft, const struct sh_raft_message *m)
{
	raft->install.source = m->from;
	sh_core_emit(raft, SH_OUT_INSTALL)->install.source = m->from;
}

/* AppendEntries [D 3.5]. */
void sh_core_on_append(
	struct sh_raft *raft, const struct sh_raft_message *m, const struct sh_raft_entry *entries)
{
	if (m->term < raft->term) {
		struct sh_raft_message *result = sh_core_send(raft, SH_MSG_APPEND_RESULT, m->from);
		result->flags = SH_FLAG_REJECT; /* rejects the stale term, not an entry */
		return;
	}
	follower_hear(raft, m);
	if (sh_raft_has_amnesia(raft) && !follower_is_fenced(raft, m)) {
		return;
	}
	if (raft->install.running) {
		/* An install (a fetch of the whole shard) can read from any node's committed log,
		 * so switch its source to the current leader, which is known to respond. */
		if (raft->install.source != m->from) {
			fetch_from(raft, m);
		}
		follower_answer(raft, m->from);
		return;
	}
	uint32_t skip = 0;
	enum sh_core_fit fit = sh_core_fits(raft, m, entries, &skip);
	/* sh_raft_recv has rejected appends that would replace a committed entry. */
	RT_ASSERT(fit != SH_CORE_UNDOES);
	if (fit == SH_CORE_MISMATCH) {
		follower_reject(raft, m);
		return;
	}
	if (skip < m->count) {
		follower_take(raft, m, entries, skip);
	}
	uint64_t end = m->index + m->count;
	end = end > raft->floor ? end : raft->floor;
	raft->verified = end > raft->verified ? end : raft->verified;
	sh_core_commit(raft, m->commit < raft->verified ? m->commit : raft->verified);
	raft->is_level = raft->commit >= m->commit;
	if (skip == m->count && (m->flags & SH_FLAG_NOTIFY) == 0) {
		sh_core_acknowledge(raft);
	}
}

/* Remembers the log's last entry, as vote_floor, before fetching the whole shard discards the log,
 * so that this node never votes for a less up-to-date candidate. The entry is capped at m->index,
 * the leader's compaction point. That is safe: this log lacks the leader's entry at m->index, so
 * all committed entries in this log are older. */
static void follower_drop_log(struct sh_raft *raft, const struct sh_raft_message *m)
{
	uint64_t term = sh_raft_term_at(raft, raft->last);
	if (sh_core_at_least(term, raft->last, m->log_term, m->index)) {
		sh_core_raise_vote_floor(raft, m->log_term, m->index);
	} else {
		sh_core_raise_vote_floor(raft, term, raft->last);
	}
}

/* Handles INSTALL: the leader has compacted its log up to m->index, and this node may need those
 * entries [D 5]. If this log has the entry at m->index, nothing is missing. Otherwise the log lags
 * or conflicts, so the node discards it and fetches the whole shard. */
void sh_core_on_install(struct sh_raft *raft, const struct sh_raft_message *m)
{
	if (m->term < raft->term || raft->role == SH_LEADER || sh_raft_has_amnesia(raft)) {
		return;
	}
	follower_hear(raft, m);
	if (raft->install.running && raft->install.source == m->from) {
		return;
	}
	bool has = m->index <= raft->commit || sh_raft_term_at(raft, m->index) == m->log_term;
	if (has && !raft->install.running) {
		if (m->index > raft->verified && m->index <= raft->last) {
			raft->verified = m->index;
		}
		sh_core_commit(raft, m->index);
		sh_core_acknowledge(raft);
		return;
	}
	if (!raft->install.running) {
		follower_drop_log(raft, m);
		raft->install.target = raft->commit > m->index ? raft->commit : m->index;
		sh_core_log_reset(raft, 0, 0, &(struct sh_raft_set){0});
		raft->commit = raft->stored = raft->applied = raft->verified = 0;
		raft->generation++;
		raft->install.running = true;
	}
	fetch_from(raft, m);
}

rt_err sh_raft_installed(
	struct sh_raft *raft, uint64_t index, uint64_t term, const struct sh_raft_set *set)
{
	if (!raft->install.running || index == 0 || term == 0 || set->index > index) {
		return RT_E_INVAL;
	}
	RT_TRY(sh_core_begin(raft, raft->now, 1));
	raft->install.running = false;
	raft->install.source = 0;
	sh_core_log_reset(raft, index, term, set);
	raft->commit = raft->stored = raft->applied = raft->verified = index;
	raft->generation++;
	if (term > raft->term) {
		sh_core_follow(raft, term, 0, 0);
	}
	sh_core_emit_members(raft, sh_raft_members(raft), true);
	sh_core_reset_election(raft);
	sh_core_acknowledge(raft);
	return RT_OK;
}
