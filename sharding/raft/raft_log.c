/* raft_log.c - what the Raft core knows about the log: where each term and each membership begins,
 * the index up to which it is compacted (the floor), and the commit index. It holds no records. */
#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"
#include "sharding/raft/raft_core.h"

/* Most shards have one term and one set of members in memory, so the arrays begin small. */
static bool raft_log_grow(void **items, uint32_t *cap, uint32_t need, size_t size)
{
	if (need <= *cap) {
		return true;
	}
	uint32_t to = need < 2 ? 2 : need + need / 2;
	void *more = realloc(*items, to * size);
	if (more != NULL) {
		*items = more;
		*cap = to;
	}
	return more != NULL;
}

rt_err sh_core_log_reserve(struct sh_raft *raft, uint32_t more)
{
	struct sh_raft_changes *to = &raft->changes;
	void *runs = to->runs;
	void *sets = to->sets;
	bool done = raft_log_grow(&runs, &to->run_cap, to->run_count + more, sizeof(*to->runs)) &&
		    raft_log_grow(&sets, &to->set_cap, to->set_count + more, sizeof(*to->sets));
	to->runs = runs;
	to->sets = sets;
	return done ? RT_OK : RT_E_NOMEM;
}

rt_err sh_core_log_init(struct sh_raft *raft, const struct sh_raft_restore *restore)
{
	if (restore->commit < restore->floor || restore->set_index > restore->floor ||
		(restore->floor > 0) != (restore->floor_term > 0)) {
		return RT_E_CORRUPT;
	}
	RT_TRY(sh_core_log_reserve(raft, 1));
	struct sh_raft_set set = {restore->set_index, restore->members};
	sh_core_log_reset(raft, restore->floor, restore->floor_term, &set);
	return RT_OK;
}

/* Empties the log as if it had been compacted up to index `floor`, where this term and membership
 * are in force. */
void sh_core_log_reset(
	struct sh_raft *raft, uint64_t floor, uint64_t term, const struct sh_raft_set *set)
{
	raft->floor = raft->last = floor;
	raft->changes.runs[0] = (struct sh_raft_run){floor, term};
	raft->changes.run_count = 1;
	raft->changes.sets[0] = *set;
	raft->changes.set_count = 1;
}

bool sh_core_at_least(uint64_t term, uint64_t index, uint64_t than_term, uint64_t than_index)
{
	return term > than_term || (term == than_term && index >= than_index);
}

void sh_core_raise_vote_floor(struct sh_raft *raft, uint64_t term, uint64_t index)
{
	if (sh_core_at_least(term, index, raft->vote_floor.term, raft->vote_floor.index)) {
		raft->vote_floor.term = term;
		raft->vote_floor.index = index;
	}
}

static const struct sh_raft_run *run_at(const struct sh_raft *raft, uint64_t index)
{
	const struct sh_raft_run *run = &raft->changes.runs[raft->changes.run_count - 1];
	while (run->first > index && run > raft->changes.runs) {
		run--;
	}
	return run;
}

uint64_t sh_raft_term_at(const struct sh_raft *raft, uint64_t index)
{
	return index < raft->floor || index > raft->last ? 0 : run_at(raft, index)->term;
}

uint64_t sh_raft_term_start(const struct sh_raft *raft, uint64_t index)
{
	uint64_t first = index == 0 ? 0 : run_at(raft, index)->first;
	return first == 0 ? UINT64_MAX : first;
}

/* Returns the first uncompacted index that has the same term as `index`. */
uint64_t sh_core_run_first(const struct sh_raft *raft, uint64_t index)
{
	uint64_t first = run_at(raft, index)->first;
	return first > raft->floor ? first : raft->floor + 1;
}

const struct sh_raft_set *sh_raft_members(const struct sh_raft *raft)
{
	return &raft->changes.sets[raft->changes.set_count - 1];
}

const struct sh_raft_set *sh_raft_members_at(const struct sh_raft *raft, uint64_t index)
{
	const struct sh_raft_set *set = sh_raft_members(raft);
	while (set->index > index && set > raft->changes.sets) {
		set--;
	}
	return set;
}

/* A membership takes effect as soon as its entry is in the log, before the commit [D 4.1]. */
void sh_core_log_push(
	struct sh_raft *raft, uint32_t count, uint64_t term, const struct sh_members *members)
{
	if (raft->changes.runs[raft->changes.run_count - 1].term != term) {
		RT_ASSERT(raft->changes.run_count < raft->changes.run_cap);
		raft->changes.runs[raft->changes.run_count++] =
			(struct sh_raft_run){raft->last + 1, term};
	}
	raft->last += count;
	if (members != NULL) {
		RT_ASSERT(raft->changes.set_count < raft->changes.set_cap);
		raft->changes.sets[raft->changes.set_count++] =
			(struct sh_raft_set){raft->last, *members};
	}
}

/* Removes the entries from..last. The newest remaining membership takes effect again [D 4.1]. The
 * membership in force at the compaction point (floor) always remains. */
void sh_core_log_truncate(struct sh_raft *raft, uint64_t from)
{
	RT_ASSERT(from > raft->commit && from > raft->floor && from <= raft->last);
	while (raft->changes.runs[raft->changes.run_count - 1].first >= from) {
		raft->changes.run_count--;
	}
	while (raft->changes.sets[raft->changes.set_count - 1].index >= from) {
		raft->changes.set_count--;
	}
	raft->last = from - 1;
	raft->stored = raft->stored < raft->last ? raft->stored : raft->last;
	raft->verified = raft->verified < raft->last ? raft->verified : raft->last;
	raft->generation++;
}

void sh_core_emit_members(struct sh_raft *raft, const struct sh_raft_set *set, bool committed)
{
	struct sh_out *out = sh_core_emit(raft, SH_OUT_MEMBERS);
	out->members.index = set->index;
	out->members.set = set->members;
	out->members.committed = committed;
}

/* Advances the commit index. Every later leader's log will have these entries [D 3.6.3]. */
void sh_core_commit(struct sh_raft *raft, uint64_t index)
{
	if (index <= raft->commit) {
		return;
	}
	RT_ASSERT(index <= raft->last);
	uint64_t before = raft->commit;
	raft->commit = index;
	sh_core_emit(raft, SH_OUT_COMMIT)->commit = index;
	for (uint32_t i = 0; i < raft->changes.set_count; i++) {
		if (raft->changes.sets[i].index > before && raft->changes.sets[i].index <= index) {
			sh_core_emit_members(raft, &raft->changes.sets[i], true);
		}
	}
}

/* Returns true if a peer that still responds is getting a snapshot install. The log must not be
 * compacted further meanwhile. */
static bool installs_in_progress(const struct sh_raft *raft)
{
	for (int i = 0; raft->role == SH_LEADER && i < sh_raft_members(raft)->members.count; i++) {
		const struct sh_raft_peer *peer = &raft->lead.peers[i];
		if (peer->state == SH_PEER_INSTALL &&
			raft->now - peer->heard_at <= raft->settings.election_ms) {
			return true;
		}
	}
	return false;
}

void sh_raft_compact(struct sh_raft *raft, uint64_t floor)
{
	floor = floor < raft->commit ? floor : raft->commit;
	floor = floor < raft->stored ? floor : raft->stored;
	floor = floor < raft->applied ? floor : raft->applied;
	if (floor <= raft->floor || installs_in_progress(raft)) {
		return;
	}
	uint32_t run = (uint32_t)(run_at(raft, floor) - raft->changes.runs);
	raft->changes.run_count -= run;
	memmove(raft->changes.runs, raft->changes.runs + run,
		raft->changes.run_count * sizeof(*raft->changes.runs));
	raft->changes.runs[0].first = floor;
	uint32_t set = (uint32_t)(sh_raft_members_at(raft, floor) - raft->changes.sets);
	raft->changes.set_count -= set;
	memmove(raft->changes.sets, raft->changes.sets + set,
		raft->changes.set_count * sizeof(*raft->changes.sets));
	raft->floor = floor;
}

static void raft_log_check(const struct sh_raft *raft)
{
	RT_ASSERT(raft->changes.run_count > 0 && raft->changes.run_count <= raft->changes.run_cap);
	RT_ASSERT(raft->changes.runs[0].first <= raft->floor);
	for (uint32_t i = 1; i < raft->changes.run_count; i++) {
		RT_ASSERT(raft->changes.runs[i].first > raft->floor &&
			  raft->changes.runs[i].first <= raft->last);
		RT_ASSERT(raft->changes.runs[i].first > raft->changes.runs[i - 1].first);
		RT_ASSERT(raft->changes.runs[i].term > raft->changes.runs[i - 1].term);
	}
	RT_ASSERT(raft->changes.set_count > 0 && raft->changes.set_count <= raft->changes.set_cap);
	RT_ASSERT(raft->changes.sets[0].index <= raft->floor);
	for (uint32_t i = 1; i < raft->changes.set_count; i++) {
		RT_ASSERT(raft->changes.sets[i].index > raft->floor &&
			  raft->changes.sets[i].index <= raft->last);
		RT_ASSERT(raft->changes.sets[i].index > raft->changes.sets[i - 1].index);
	}
}

void sh_raft_check(const struct sh_raft *raft)
{
	raft_log_check(raft);
	RT_ASSERT(raft->floor <= raft->commit && raft->commit <= raft->last);
	RT_ASSERT(raft->stored <= raft->last && raft->verified <= raft->last);
	RT_ASSERT(raft->applied <= raft->commit && raft->floor <= raft->applied);
	RT_ASSERT(sh_raft_term_at(raft, raft->last) <= raft->term);
	const struct sh_members *members = &sh_raft_members(raft)->members;
	RT_ASSERT(members->count <= SH_MEMBERS_MAX && members->voters >> members->count == 0);
	RT_ASSERT(RT_IMPLIES(raft->role == SH_LEADER || raft->role == SH_CANDIDATE,
		raft->vote == raft->settings.node));
	RT_ASSERT(RT_IMPLIES(raft->install.running, raft->role == SH_FOLLOWER && raft->last == 0));
	if (raft->role != SH_LEADER) {
		RT_ASSERT(raft->lead.transferee == 0 && raft->leader != raft->settings.node);
		return;
	}
	RT_ASSERT(raft->leader == raft->settings.node && raft->lead.noop > 0);
	RT_ASSERT(sh_raft_term_at(raft, raft->last) == raft->term);
	for (int i = 0; i < members->count; i++) {
		const struct sh_raft_peer *peer = &raft->lead.peers[i];
		RT_ASSERT(peer->node == members->node[i]);
		RT_ASSERT(peer->next > peer->match && peer->match <= raft->last);
		RT_ASSERT(peer->next <= raft->last + 1);
		RT_ASSERT(peer->group_count <= SH_INFLIGHT_GROUPS);
		RT_ASSERT(peer->group_messages < SH_INFLIGHT_GROUP);
	}
}
