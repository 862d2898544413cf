/* restore.c - opens a replica from its stored term and vote, restart marker and log. Also wipes and
 * closes a replica. */
#include <stdlib.h>

#include "persistence/record.h"
#include "sharding/replica/replica_core.h"

#define CACHE_DEFAULT (1024u * 1024u)
#define MARK_DEFAULT  4096u
#define RUNS_DEFAULT  128u

struct scan {
	struct sh_replica *replica;
	uint64_t next; /* index of the next expected record */
	/* The last index that the restart marker covers. Of the record at this index, only the term
	 * is checked. */
	uint64_t check;
	uint64_t term;  /* term of the records that are not passed to the core yet */
	uint32_t count; /* number of records of `term` that are not passed to the Raft core yet */
	rt_err err;
};

static rt_err restore_corrupt(
	struct rt_errinfo *info, const struct sh_replica *replica, const char *what)
{
	return rt_errinfo_set(info, RT_E_CORRUPT, "shard %u: %s", replica->shard, what);
}

/* ---- rows ---- */
static rt_err read_hard(
	struct sh_replica *replica, uint64_t *out_term, uint64_t *out_vote, struct rt_errinfo *info)
{
	uint8_t key[SH_KEY_BYTES];
	struct rt_bytes row = {0};
	*out_term = *out_vote = 0;
	rt_err err = replica->port->meta(
		replica->arg, sh_mark_hard_key(replica->shard, key), &row, info);
	if (err == RT_E_NOTFOUND) {
		return RT_OK;
	}
	if (err != RT_OK) {
		return rt_errinfo_wrap(
			info, err, "shard %u: cannot read the Raft term and vote", replica->shard);
	}
	err = sh_mark_hard_decode(row, out_term, out_vote);
	rt_bytes_free(row);
	return err == RT_OK ? RT_OK
			    : restore_corrupt(info, replica,
				      "the stored Raft term and vote are damaged: not 16 bytes");
}

/* Reads the restart marker. Sets *out_found to false for a new shard, or for a shard that was
 * written before markers existed. */
static rt_err read_mark(
	struct sh_replica *replica, struct sh_mark *out, bool *out_found, struct rt_errinfo *info)
{
	uint8_t key[SH_KEY_BYTES];
	struct rt_bytes row = {0};
	rt_err err =
		replica->port->meta(replica->arg, sh_mark_key(replica->shard, key), &row, info);
	*out_found = err != RT_E_NOTFOUND;
	if (err == RT_E_NOTFOUND) {
		return RT_OK;
	}
	if (err != RT_OK) {
		return rt_errinfo_wrap(
			info, err, "shard %u: cannot read the restart marker", replica->shard);
	}
	err = sh_mark_decode(row, out);
	rt_bytes_free(row);
	if (err == RT_E_CORRUPT) {
		return restore_corrupt(info, replica, "the restart marker is damaged");
	}
	return err == RT_OK ? RT_OK
			    : rt_errinfo_set(info, err, "shard %u: cannot read the restart marker",
				      replica->shard);
}

/* ---- the entries that a restart marker describes ---- */
static rt_err restore_give(
	struct sh_replica *replica, uint64_t count, uint64_t term, const struct sh_members *members)
{
	while (count > 0) {
		uint32_t some = count > UINT32_MAX ? UINT32_MAX : (uint32_t)count;
		RT_TRY(sh_raft_restore_entries(&replica->raft, some, term, members));
		count -= some;
	}
	return RT_OK;
}

/* Passes the log entries that the restart marker describes to the Raft state machine, with one call
 * for each range between two changes of term or membership. */
static rt_err give_marked(struct sh_replica *replica, const struct sh_mark *mark)
{
	uint64_t at = mark->floor + 1;
	uint32_t run = 0;
	uint32_t set = 0;
	while (at <= mark->mark) {
		while (run < mark->run_count && mark->runs[run].first <= at) {
			run++;
		}
		uint64_t term = run == 0 ? mark->floor_term : mark->runs[run - 1].term;
		const struct sh_members *members = NULL;
		uint64_t end = mark->mark + 1;
		if (run < mark->run_count && mark->runs[run].first < end) {
			end = mark->runs[run].first;
		}
		if (set < mark->set_count && mark->sets[set].index == at) {
			members = &mark->sets[set++].members;
			end = at + 1;
		} else if (set < mark->set_count && mark->sets[set].index < end) {
			end = mark->sets[set].index;
		}
		RT_TRY(restore_give(replica, end - at, term, members));
		at = end;
	}
	return RT_OK;
}

/* ---- the log after the marker ---- */
static rt_err give_gathered(struct scan *scan)
{
	uint32_t count = scan->count;
	scan->count = 0;
	return count == 0 ? RT_OK
			  : sh_raft_restore_entries(&scan->replica->raft, count, scan->term, NULL);
}

static rt_err take_entry(struct scan *scan, uint64_t index, struct rt_bytes bytes)
{
	struct ps_record record;
	struct sh_members members;
	if (index != scan->next || ps_record_peek(bytes, &record) != RT_OK || record.term == 0) {
		return RT_E_CORRUPT;
	}
	scan->next++;
	if (index == scan->check) {
		uint64_t term = scan->term;
		scan->term = 0;
		return record.term == term ? RT_OK : RT_E_CORRUPT;
	}
	if (record.kind == PS_KIND_MEMBERS) {
		if (ps_record_decode(bytes, &record) != RT_OK ||
			sh_members_decode(record.answer, &members) != RT_OK) {
			return RT_E_CORRUPT;
		}
		RT_TRY(give_gathered(scan));
		return sh_raft_restore_entries(&scan->replica->raft, 1, record.term, &members);
	}
	if (record.term != scan->term || scan->count == UINT32_MAX) {
		RT_TRY(give_gathered(scan));
		scan->term = record.term;
	}
	scan->count++;
	return RT_OK;
}

static bool restore_visit(void *arg, uint64_t index, struct rt_bytes bytes)
{
	struct scan *scan = arg;
	scan->err = take_entry(scan, index, bytes);
	return scan->err == RT_OK;
}

static rt_err restore_read_log(
	struct sh_replica *replica, const struct sh_mark *mark, struct rt_errinfo *info)
{
	struct scan scan = {.replica = replica, .next = mark->mark + 1};
	uint64_t first = replica->port->first(replica->arg);
	if (first > mark->floor + 1) {
		return restore_corrupt(
			info, replica, "the log is damaged: its first records are missing");
	}
	if (mark->mark > 0 && first <= mark->mark) {
		scan.next = scan.check = mark->mark;
		scan.term = sh_mark_term_at(mark, mark->mark);
	}
	rt_err err = replica->port->scan(replica->arg, scan.next, restore_visit, &scan, info);
	if (err != RT_OK) {
		return rt_errinfo_wrap(info, err, "shard %u: cannot read the log", replica->shard);
	}
	if (scan.err == RT_OK) {
		scan.err = give_gathered(&scan);
	}
	if (scan.err == RT_OK && scan.next <= mark->mark && mark->mark > mark->floor) {
		return restore_corrupt(info, replica,
			"the log is damaged: it ends before the offset that is known to be "
			"committed");
	}
	return scan.err == RT_OK ? RT_OK
				 : rt_errinfo_set(info, scan.err,
					   "shard %u: the log is damaged: index %llu is "
					   "inconsistent with the records before it",
					   replica->shard, (unsigned long long)scan.next);
}

/* ---- open ---- */
rt_err sh_replica_blank(struct sh_replica *replica, const struct sh_raft *old)
{
	struct sh_raft_settings settings = old->settings;
	struct sh_raft_restore restore = {.term = old->term,
		.vote = old->vote,
		.members = replica->first,
		.vote_floor = old->vote_floor};
	return sh_raft_init(&replica->raft, &settings, &restore, replica->queue);
}

static rt_err restore_normal(struct sh_replica *replica, const struct sh_mark *mark, uint64_t term,
	uint64_t vote, struct rt_errinfo *info)
{
	struct sh_raft_settings settings = replica->raft.settings;
	struct sh_raft_restore restore = {.term = term,
		.vote = vote,
		.floor = mark->floor,
		.floor_term = mark->floor_term,
		.set_index = mark->base.index,
		.members = mark->base.members,
		.commit = mark->mark,
		.vote_floor = mark->vote_floor};
	rt_err err = sh_raft_init(&replica->raft, &settings, &restore, replica->queue);
	if (err == RT_OK) {
		err = give_marked(replica, mark);
	}
	if (err != RT_OK) {
		return rt_errinfo_set(info, err,
			"shard %u: the restart marker contradicts the stored Raft term and vote",
			replica->shard);
	}
	replica->marked = mark->mark;
	return restore_read_log(replica, mark, info);
}

static const enum sh_replica_state state_of[SH_MARK_STATES] = {
	[SH_MARK_NORMAL] = SH_REPLICA_OPENED,
	[SH_MARK_INSTALLING] = SH_REPLICA_INTERRUPTED,
	[SH_MARK_REMOVED] = SH_REPLICA_REMOVED,
};

static rt_err restore_replica(
	struct sh_replica *replica, const struct sh_members *first, struct rt_errinfo *info)
{
	struct sh_mark mark = {.base.members = *first};
	uint64_t term;
	uint64_t vote;
	bool found = false;
	RT_TRY(read_hard(replica, &term, &vote, info));
	RT_TRY(read_mark(replica, &mark, &found, info));
	replica->state = found ? state_of[mark.state] : SH_REPLICA_NEW;
	if (mark.base.index == 0) {
		replica->first = mark.base.members;
	}
	struct sh_raft kept = {.settings = replica->raft.settings,
		.term = term,
		.vote = vote,
		.vote_floor = mark.vote_floor};
	rt_err err = mark.state == SH_MARK_NORMAL ? restore_normal(replica, &mark, term, vote, info)
						  : sh_replica_blank(replica, &kept);
	sh_mark_clear(&mark);
	return err;
}

rt_err sh_replica_open(
	const struct sh_replica_options *options, struct sh_replica **out, struct rt_errinfo *info)
{
	struct sh_replica *replica = calloc(1, sizeof(*replica));
	if (replica == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "shard %u: out of memory", options->shard);
	}
	replica->queue = options->queue;
	replica->port = options->port;
	replica->arg = options->arg;
	replica->divergence = options->divergence;
	replica->shard = options->shard;
	replica->cache_bytes = options->cache_bytes == 0 ? CACHE_DEFAULT : options->cache_bytes;
	replica->mark_every = options->mark_every == 0 ? MARK_DEFAULT : options->mark_every;
	replica->runs_max = options->runs_max == 0 ? RUNS_DEFAULT : options->runs_max;
	replica->raft.settings = options->raft;
	replica->raft.settings.rank = options->shard;
	rt_err err = restore_replica(replica, &options->first, info);
	if (err != RT_OK) {
		sh_replica_close(replica);
		return err;
	}
	/* Tell the divergence check (divergence.h) that the commit index from disk is not new. That
	 * check takes a rising commit index as proof that the replica's log no longer conflicts
	 * with its leader's. */
	if (replica->divergence != NULL && replica->raft.commit > replica->divergence->committed) {
		replica->divergence->committed = replica->raft.commit;
	}
	*out = replica;
	return RT_OK;
}

/* ---- wipe and close ---- */
rt_err sh_replica_wipe(struct sh_replica *replica)
{
	struct sh_write wipe = {.kind = SH_WRITE_WIPE, .index = 1};
	struct sh_mark mark = {.state = SH_MARK_NORMAL, .base.members = replica->first};
	replica->marked = 0;
	RT_TRY(sh_replica_write(replica, &wipe));
	return sh_replica_write_mark(replica, &mark);
}

void sh_replica_forget(struct sh_replica *replica)
{
	sh_sender_free(replica);
	sh_install_free(replica);
	free(replica->notice);
	replica->notice = NULL;
	sh_cache_clear(&replica->cache);
	replica->disk.store_count = 0;
}

void sh_replica_close(struct sh_replica *replica)
{
	if (replica == NULL) {
		return;
	}
	sh_replica_forget(replica);
	free(replica->reads.items);
	sh_raft_done(&replica->raft);
	free(replica);
}
