/* replica.c - passes a replica's inputs to the Raft core, acts on the core's outputs, and reports
 * commits and changes of leadership to the owner. */
#include "sharding/replica/replica.h"

#include <stdlib.h>

#include "persistence/record.h"
#include "runtime/base/assert.h"
#include "sharding/replica/replica_core.h"

/* most membership changes in the uncompacted part of the Raft core's log; a compaction keeps
 * half */
#define SETS_MAX 16u
#define QUIET_MS 2000u /* a fully applied log is idle after this long, and its cache is freed */
#define MARK_MS  500u  /* after this long without appends, the commit index is stored */

/* ---- writing ---- */
rt_err sh_replica_end(struct sh_replica *replica)
{
	struct sh_out out;
	if (replica->state != SH_REPLICA_ENDED) {
		replica->state = SH_REPLICA_ENDED;
		replica->led = false;
		while (sh_out_next(replica->queue, &out)) {
			/* Discard this replica's outputs, since the thread's replicas share the
			 * queue. */
		}
		sh_replica_forget(replica);
		sh_reads_end(replica, RT_E_UNKNOWN);
	}
	return RT_E_CLOSED;
}

/* ---- outputs of the core ---- */
static void on_role(struct sh_replica *replica, const struct sh_out *out)
{
	if (out->role.role == SH_LEADER) {
		replica->known_leader = out->role.leader;
		/* maybe_lead reports the leadership to the replica's owner later, once the first
		 * entry of the term is committed and durable. */
		return;
	}
	bool changed = replica->led || out->role.leader != replica->known_leader;
	replica->led = false;
	replica->known_leader = out->role.leader;
	sh_sender_follow(replica);
	sh_reads_end(replica, RT_E_FENCED);
	if (changed) {
		replica->port->follow(replica->arg, out->role.term, out->role.leader);
	}
}

static rt_err on_removed(struct sh_replica *replica)
{
	struct sh_mark mark = {.state = SH_MARK_REMOVED};
	rt_err err = sh_replica_write_mark(replica, &mark);
	replica->disk.tombstone = replica->disk.written;
	/* The Raft state machine has already reported that it has no leader. */
	replica->state = SH_REPLICA_REMOVED;
	return err;
}

static rt_err on_output(struct sh_replica *replica, const struct sh_out *out)
{
	struct sh_raft_set set;
	switch (out->kind) {
	case SH_OUT_HARD:
		return sh_replica_write_hard(replica, out->hard.term, out->hard.vote);
	case SH_OUT_APPEND:
		return sh_replica_append(replica, out);
	case SH_OUT_INSTALL:
		return sh_install_begin(replica, out->install.source);
	case SH_OUT_SEND:
		return sh_sender_send(replica, &out->send);
	case SH_OUT_COMMIT:
		return RT_OK; /* replica_advance handles commits */
	case SH_OUT_MEMBERS:
		if (out->members.committed) {
			set = (struct sh_raft_set){
				.index = out->members.index, .members = out->members.set};
			replica->port->members(replica->arg, &set, false);
		}
		return RT_OK;
	case SH_OUT_ROLE:
		on_role(replica, out);
		return RT_OK;
	case SH_OUT_REMOVED:
		return on_removed(replica);
	}
	return RT_OK;
}

/* The Raft core's outputs are handled even if it rejected the input (`err`), because a rejected
 * input may still have raised the term. */
rt_err sh_replica_pump(struct sh_replica *replica, rt_err err)
{
	struct sh_out out;
	while (sh_out_next(replica->queue, &out)) {
		if (on_output(replica, &out) != RT_OK) {
			return sh_replica_end(replica);
		}
	}
	return err;
}

/* ---- work after each input ---- */
static rt_err maybe_lead(struct sh_replica *replica)
{
	const struct sh_raft *raft = &replica->raft;
	if (replica->led || !sh_raft_leads(raft) || replica->applied < raft->lead.noop) {
		return RT_OK;
	}
	replica->led = true;
	replica->port->lead(replica->arg, raft->term, raft->last);
	/* A restart reads all records after the restart marker. If there are many, write a new
	 * marker now, in a batch of its own. */
	if (replica->applied - replica->marked < replica->mark_every / 4) {
		return RT_OK;
	}
	return sh_replica_mark(replica) == RT_OK ? RT_OK : sh_replica_end(replica);
}

/* Evicts old records from the cache. A peer that lags by more than SH_PIECE_RECORDS is served from
 * the log (sender.c), so that many applied records are enough. More are kept, within the memory
 * limit, while a lagging peer or the region still needs them. Records are evicted in batches,
 * because they are adjacent in memory. */
static void trim_cache(struct sh_replica *replica)
{
	struct sh_cache *cache = &replica->cache;
	bool alone = sh_raft_members(&replica->raft)->members.count < 2;
	uint64_t most = alone ? 0 : replica->cache_bytes;
	bool surplus = cache->first + 2 * SH_PIECE_RECORDS <= replica->applied &&
		       !replica->raft.behind && replica->lags == NULL;
	while (surplus && cache->count > 0 && cache->first + SH_PIECE_RECORDS <= replica->applied) {
		sh_cache_drop(cache);
	}
	while (cache->count > 0 && cache->first <= replica->applied && cache->memory > most) {
		sh_cache_drop(cache);
	}
}

/* Compacts the Raft core's log when it holds too many term or membership changes. The core forgets
 * the older changes, but the log on disk keeps its records. */
static void trim_terms(struct sh_replica *replica)
{
	struct sh_raft *raft = &replica->raft;
	uint64_t floor = 0;
	if (raft->changes.run_count > replica->runs_max) {
		floor = raft->changes.runs[raft->changes.run_count - (replica->runs_max + 1) / 2]
				.first;
	}
	if (raft->changes.set_count > SETS_MAX &&
		raft->changes.sets[raft->changes.set_count - SETS_MAX / 2].index > floor) {
		floor = raft->changes.sets[raft->changes.set_count - SETS_MAX / 2].index;
	}
	floor = floor > replica->applied ? replica->applied : floor;
	if (floor > raft->floor && !sh_install_serves(replica)) {
		sh_raft_compact(raft, floor);
	}
}

static rt_err replica_advance(struct sh_replica *replica, rt_err err)
{
	const struct sh_raft *raft = &replica->raft;
	if (err != RT_OK || sh_replica_inert(replica)) {
		return err;
	}
	uint64_t upto = raft->commit < raft->stored ? raft->commit : raft->stored;
	if (upto > replica->applied && replica->install == NULL) {
		replica->applied = upto;
		replica->port->committed(replica->arg, upto);
		sh_raft_applied(&replica->raft, upto);
	}
	err = maybe_lead(replica);
	if (err == RT_OK) {
		err = sh_reads_advance(replica);
	}
	trim_cache(replica);
	trim_terms(replica);
	return err;
}

/* Advances the replica's clock before an input. Returns RT_E_CLOSED if the replica has ended. */
static rt_err replica_enter(struct sh_replica *replica, uint64_t now_ms)
{
	replica->now = now_ms > replica->now ? now_ms : replica->now;
	return replica->state == SH_REPLICA_ENDED ? RT_E_CLOSED : RT_OK;
}

/* ---- inputs ---- */
rt_err sh_replica_start(struct sh_replica *replica, uint64_t now_ms)
{
	rt_err err = replica_enter(replica, now_ms);
	enum sh_replica_state opened = replica->state;
	RT_ASSERT(opened != SH_REPLICA_RUNS);
	if (err != RT_OK || opened == SH_REPLICA_REMOVED) {
		return err;
	}
	replica->state = SH_REPLICA_RUNS;
	if (opened == SH_REPLICA_INTERRUPTED) {
		err = sh_replica_wipe(replica);
	} else if (opened == SH_REPLICA_NEW) {
		err = sh_replica_mark(replica);
	}
	if (err == RT_OK) {
		err = sh_raft_start(&replica->raft, replica->now);
	}
	return err == RT_OK ? replica_advance(replica, sh_replica_pump(replica, RT_OK))
			    : sh_replica_end(replica);
}

static uint64_t quiet_due(const struct sh_replica *replica)
{
	bool settled = replica->applied == replica->raft.last && replica->cache.memory > 0;
	return settled ? replica->appended_at + QUIET_MS : UINT64_MAX;
}

/* Returns when the next restart marker is due. The store saves the commit index with the next
 * record. If no record follows, a marker must save it. Otherwise, after a restart, the replica
 * would let a leader with a conflicting log overwrite its last committed records (divergence.h). */
static uint64_t mark_due(const struct sh_replica *replica)
{
	const bool is_needed = replica->divergence != NULL && replica->install == NULL &&
			       replica->applied > replica->marked &&
			       sh_raft_members(&replica->raft)->members.count > 1;
	return is_needed ? replica->appended_at + MARK_MS : UINT64_MAX;
}

rt_err sh_replica_tick(struct sh_replica *replica, uint64_t now_ms)
{
	RT_TRY(replica_enter(replica, now_ms));
	if (sh_replica_inert(replica)) {
		return RT_OK;
	}
	if (quiet_due(replica) <= replica->now) {
		sh_cache_clear(&replica->cache);
	}
	if (mark_due(replica) <= replica->now && sh_replica_mark(replica) != RT_OK) {
		return sh_replica_end(replica);
	}
	sh_install_tick(replica);
	/* Tell the core again which entries are durable, in case the last attempt ran out of
	 * memory. */
	RT_TRY(sh_replica_stored(replica));
	RT_TRY(sh_replica_pump(replica, sh_raft_tick(&replica->raft, replica->now)));
	return replica_advance(replica, sh_sender_resume(replica));
}

uint64_t sh_replica_next_timeout(const struct sh_replica *replica)
{
	if (sh_replica_inert(replica)) {
		return UINT64_MAX;
	}
	uint64_t next = sh_raft_next_timeout(&replica->raft);
	uint64_t install = sh_install_next_timeout(replica);
	uint64_t quiet = quiet_due(replica);
	uint64_t mark = mark_due(replica);
	next = install < next ? install : next;
	next = mark < next ? mark : next;
	return quiet < next ? quiet : next;
}

/* Validates the message's records, and fills `entries` for the core. *sets is set to a malloc'd
 * array of the memberships in those records, if there are any. */
static rt_err replica_describe(const struct sh_message *message, struct sh_raft_entry *entries,
	struct sh_members **sets, size_t *out_bytes)
{
	struct ps_record record;
	struct sh_members *set = NULL;
	for (uint32_t i = 0; i < message->head.count; i++) {
		struct rt_bytes bytes = message->records[i];
		if (bytes.size == 0 || bytes.size > PS_RECORD_MAX ||
			ps_record_peek(bytes, &record) != RT_OK || record.term == 0) {
			return RT_E_PROTO;
		}
		entries[i] = (struct sh_raft_entry){.term = record.term};
		*out_bytes += bytes.size;
		if (record.kind != PS_KIND_MEMBERS) {
			continue;
		}
		if (*sets == NULL) { /* Allocate enough memberships for all remaining records. */
			*sets = set = calloc(message->head.count - i, sizeof(*set));
		}
		if (set == NULL) {
			return RT_E_NOMEM;
		}
		if (ps_record_decode(bytes, &record) != RT_OK ||
			sh_members_decode(record.answer, set) != RT_OK || set->voters == 0) {
			return RT_E_PROTO;
		}
		entries[i].members = set++;
	}
	return RT_OK;
}

static rt_err recv_append(struct sh_replica *replica, const struct sh_message *message)
{
	struct sh_raft_entry entries[SH_MESSAGE_RECORDS];
	struct sh_members *sets = NULL;
	uint32_t count = message->head.count;
	if (count > SH_MESSAGE_RECORDS) {
		return RT_E_PROTO;
	}
	size_t bytes = 0;
	rt_err err = replica_describe(message, entries, &sets, &bytes);
	if (err == RT_OK && count > 0) {
		err = sh_cache_reserve(&replica->cache, count, bytes);
	}
	if (err == RT_OK) {
		replica->records = message->records;
		err = sh_raft_recv(&replica->raft, replica->now, &message->head, entries);
		err = sh_replica_pump(replica, err);
		replica->records = NULL;
	}
	free(sets);
	return err;
}

/* Passes a message without records to the Raft core. An INSTALL or REMOVED message, which makes the
 * core discard the log, may instead be held back while a FETCH gets a record from the leader to
 * compare the logs (divergence.h). The FETCH needs no retry timer, because the leader repeats its
 * message. */
static rt_err recv_plain(struct sh_replica *replica, const struct sh_raft_message *head)
{
	const uint64_t index =
		replica->divergence != NULL
			? sh_divergence_doubts(replica->divergence, &replica->raft, head)
			: 0;
	if (index == 0) {
		return sh_replica_pump(
			replica, sh_raft_recv(&replica->raft, replica->now, head, NULL));
	}
	replica->notice = replica->notice != NULL ? replica->notice : malloc(sizeof(*head));
	if (replica->notice == NULL) {
		return RT_E_NOMEM;
	}
	*replica->notice = *head;
	const struct sh_raft_message fetch = {.type = SH_MSG_FETCH,
		.from = head->to,
		.to = head->from,
		.term = replica->raft.term,
		.index = index,
		.commit = index < head->index ? index : head->index};
	return sh_sender_send(replica, &fetch);
}

static rt_err recv_chunk(struct sh_replica *replica, const struct sh_message *chunk)
{
	if (replica->divergence == NULL || replica->install != NULL || replica->notice == NULL ||
		replica->notice->from != chunk->head.from) {
		return sh_install_chunk(replica, chunk);
	}
	const struct sh_raft_message notice = *replica->notice;
	free(replica->notice);
	replica->notice = NULL;
	sh_divergence_compare(replica->divergence, &replica->raft, &notice, chunk);
	return replica->divergence->agreed == notice.term ? recv_plain(replica, &notice) : RT_OK;
}

static rt_err replica_dispatch(struct sh_replica *replica, const struct sh_message *message)
{
	const struct sh_raft_message *head = &message->head;
	if (message->shard != replica->shard || head->to != replica->raft.settings.node ||
		head->from == 0 || head->from == head->to) {
		return RT_E_PROTO;
	}
	if (replica->divergence != NULL &&
		!sh_divergence_admits(replica->divergence, &replica->raft, message)) {
		return RT_OK;
	}
	switch (head->type) {
	case SH_MSG_APPEND:
		return recv_append(replica, message);
	case SH_MSG_FETCH:
		sh_install_fetch(replica, head);
		return RT_OK;
	case SH_MSG_CHUNK:
		return head->count > SH_MESSAGE_RECORDS ? RT_E_PROTO : recv_chunk(replica, message);
	default:
		return recv_plain(replica, head);
	}
}

rt_err sh_replica_recv(
	struct sh_replica *replica, uint64_t now_ms, const struct sh_message *message)
{
	RT_TRY(replica_enter(replica, now_ms));
	if (sh_replica_inert(replica)) {
		return RT_OK;
	}
	const bool had_amnesia = sh_raft_has_amnesia(&replica->raft);
	rt_err err = replica_dispatch(replica, message);
	if (err == RT_OK && had_amnesia && !sh_raft_has_amnesia(&replica->raft) &&
		sh_replica_mark(replica) != RT_OK) {
		return sh_replica_end(replica);
	}
	replica->refused += err == RT_E_PROTO;
	return replica_advance(replica, err);
}

rt_err sh_replica_propose(struct sh_replica *replica, const struct rt_bytes *records,
	uint32_t count, uint64_t *out_first)
{
	RT_ASSERT(count > 0);
	size_t bytes = 0;
	if (replica->state == SH_REPLICA_ENDED) {
		return RT_E_CLOSED;
	}
	if (!replica->led) {
		return RT_E_FENCED;
	}
	for (uint32_t i = 0; i < count; i++) {
		bytes += records[i].size;
	}
	RT_TRY(sh_cache_reserve(&replica->cache, count, bytes));
	replica->records = records;
	rt_err err = sh_replica_pump(replica, sh_raft_propose(&replica->raft, count, out_first));
	replica->records = NULL;
	return replica_advance(replica, err);
}

rt_err sh_replica_propose_members(
	struct sh_replica *replica, const struct sh_members *members, uint64_t *out_index)
{
	if (sh_replica_inert(replica)) {
		return replica->state == SH_REPLICA_ENDED ? RT_E_CLOSED : RT_E_FENCED;
	}
	if (sh_raft_leads(&replica->raft) && !replica->led) {
		return RT_E_AGAIN;
	}
	return replica_advance(
		replica, sh_replica_pump(replica,
				 sh_raft_propose_members(&replica->raft, members, out_index)));
}

rt_err sh_replica_transfer(struct sh_replica *replica, uint64_t now_ms, uint64_t node)
{
	RT_TRY(replica_enter(replica, now_ms));
	if (sh_replica_inert(replica)) {
		return RT_E_FENCED;
	}
	rt_err err = sh_raft_transfer(&replica->raft, replica->now, node);
	return replica_advance(replica, sh_replica_pump(replica, err));
}

void sh_replica_set_behind(struct sh_replica *replica, bool behind)
{
	sh_raft_set_behind(&replica->raft, behind);
}

void sh_replica_set_listens(struct sh_replica *replica, bool listens)
{
	sh_raft_set_listens(&replica->raft, listens);
}

rt_err sh_replica_ask_removed(struct sh_replica *replica, uint64_t now_ms, uint64_t node)
{
	RT_TRY(replica_enter(replica, now_ms));
	if (sh_replica_inert(replica)) {
		return RT_OK;
	}
	rt_err err = sh_raft_ask_removed(&replica->raft, replica->now, node);
	return replica_advance(replica, sh_replica_pump(replica, err));
}

rt_err sh_replica_read_index(struct sh_replica *replica, uint64_t now_ms, void *ticket)
{
	RT_TRY(replica_enter(replica, now_ms));
	if (sh_replica_inert(replica) || !sh_raft_leads(&replica->raft)) {
		return RT_E_FENCED;
	}
	if (!replica->led) {
		return RT_E_AGAIN;
	}
	return replica_advance(replica, sh_reads_add(replica, ticket));
}

/* ---- completions ---- */
uint64_t sh_replica_written(const struct sh_replica *replica)
{
	return replica->disk.written;
}

static void replica_end_removal(struct sh_replica *replica)
{
	struct sh_raft_set set = *sh_raft_members(&replica->raft);
	sh_members_remove(&set.members, replica->raft.settings.node);
	replica->disk.tombstone = 0;
	sh_replica_forget(replica);
	replica->port->members(replica->arg, &set, true);
}

rt_err sh_replica_durable(struct sh_replica *replica, uint64_t now_ms, uint64_t written)
{
	RT_ASSERT(written <= replica->disk.written);
	RT_TRY(replica_enter(replica, now_ms));
	if (written <= replica->disk.durable) {
		return RT_OK;
	}
	replica->disk.durable = written;
	if (replica->state == SH_REPLICA_REMOVED) {
		if (replica->disk.tombstone != 0 && replica->disk.tombstone <= written) {
			replica_end_removal(replica);
		}
		return RT_OK;
	}
	sh_sender_unpark(replica);
	RT_TRY(sh_sender_resume(replica));
	RT_TRY(sh_replica_stored(replica));
	return replica_advance(replica, sh_install_durable(replica));
}

void *sh_replica_read_log(struct sh_replica *replica, uint64_t from, uint64_t upto, bool several)
{
	const struct sh_replica_read read = {.from = from,
		.upto = upto,
		.max_bytes = SH_MESSAGE_BYTES,
		.max_count = SH_PIECE_RECORDS,
		.several = several,
		.ticket = (void *)++replica->ticket};
	return replica->port->read(replica->arg, &read) == RT_OK ? read.ticket : NULL;
}

rt_err sh_replica_read_done(struct sh_replica *replica, uint64_t now_ms, void *ticket, rt_err err,
	const struct rt_bytes *records, uint32_t count)
{
	RT_TRY(replica_enter(replica, now_ms));
	rt_err done = sh_sender_read_done(replica, ticket, err, records, count);
	if (done == RT_E_NOTFOUND) {
		done = sh_install_read_done(replica, ticket, err, records, count);
	}
	/* RT_E_NOTFOUND means that the read began before the replica was reset, so nothing waits
	 * for it. */
	return replica_advance(replica, done == RT_E_NOTFOUND ? RT_OK : done);
}

void sh_replica_fail(struct sh_replica *replica)
{
	(void)sh_replica_end(replica);
}

/* ---- reset and accessors ---- */
rt_err sh_replica_reset(struct sh_replica *replica, uint64_t now_ms)
{
	RT_TRY(replica_enter(replica, now_ms));
	if (replica->state != SH_REPLICA_REMOVED || replica->disk.tombstone != 0) {
		return RT_E_INVAL;
	}
	struct sh_raft old = replica->raft;
	sh_raft_done(&replica->raft);
	/* No initial members are needed: the log has the entries that added and removed this
	 * node. */
	replica->first = (struct sh_members){0};
	rt_err err = sh_replica_blank(replica, &old);
	if (err == RT_OK) {
		err = sh_replica_wipe(replica);
	}
	if (err == RT_OK) {
		err = sh_raft_start(&replica->raft, replica->now);
	}
	if (err != RT_OK) {
		return sh_replica_end(replica);
	}
	replica->state = SH_REPLICA_RUNS;
	replica->applied = 0;
	replica->known_leader = 0;
	return replica_advance(replica, sh_replica_pump(replica, RT_OK));
}

bool sh_replica_removed(const struct sh_replica *replica)
{
	return replica->state == SH_REPLICA_REMOVED;
}

bool sh_replica_alone(const struct sh_replica *replica)
{
	const struct sh_raft *raft = &replica->raft;
	const struct sh_raft_set *set = sh_raft_members(raft);
	return replica->state != SH_REPLICA_REMOVED && set->members.count == 1 &&
	       set->members.node[0] == raft->settings.node &&
	       sh_raft_next_timeout(raft) != UINT64_MAX;
}

bool sh_replica_record(const struct sh_replica *replica, uint64_t index, struct rt_bytes *out)
{
	return sh_cache_get(&replica->cache, index, out);
}

bool sh_replica_share(const struct sh_replica *replica, uint64_t index, struct sh_shared *out)
{
	RT_ASSERT(index <= replica->raft.commit);
	return sh_cache_share(&replica->cache, index, out);
}

void sh_replica_stats(const struct sh_replica *replica, struct sh_replica_stats *out)
{
	const struct sh_raft *raft = &replica->raft;
	*out = (struct sh_replica_stats){
		.memory_bytes = sizeof(*replica) +
				raft->changes.run_cap * sizeof(*raft->changes.runs) +
				raft->changes.set_cap * sizeof(*raft->changes.sets) +
				replica->cache.memory + sh_sender_memory(replica) +
				sh_install_memory(replica) +
				replica->reads.cap * sizeof(*replica->reads.items),
		.refused = replica->refused,
		.parked = replica->parked.count,
		.installs = replica->installs};
}

const struct sh_raft *sh_replica_raft(const struct sh_replica *replica)
{
	return &replica->raft;
}
