/*
 * serve.c - applies committed records, and starts and stops serving a group as its leadership
 * changes.
 *
 *   committed --in memory--> staged for the indexer
 *             --from before the start, or installed--> catch-up reads them from the disk
 *   leader    --all staged--> serves
 *             --cannot decode its log--> gives leadership away (leader_transfer.c)
 *
 * The shard remembers the records that are staged but not yet indexed (actors/entity/unindexed.h).
 */
#include <stdio.h>

#include "actors/entity/catalog_mark.h"
#include "actors/inlets/inlets.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"
#include "sharding/region/region_core.h"

static void serve_stage(struct sh_group *group);

void sh_serve_open(struct sh_group *group)
{
	struct ps_store *store = group->region->host.store;
	/* Records that are not indexed yet may be uncommitted. They are passed to the indexer
	 * (staged) once they are known to be committed. */
	group->serve.staged = ps_store_index_watermark(store, group->shard.index);
	group->shard.dedupe.complete = ps_store_last_offset(store, group->shard.index) == 0;
}

static struct ps_sweep_status serve_sweeps(const struct sh_group *group)
{
	return ps_sweep_status_of(group->region->host.store, group->shard.index);
}

bool sh_serve_is_consistent(const struct sh_group *group)
{
	const struct ps_sweep_status sweeps = serve_sweeps(group);
	return sweeps.applied >= sweeps.needed &&
	       !ps_health_is_rebuilding(group->region->host.store, group->shard.index);
}

/* Marks the replica as "behind", meaning that this node should not become leader, while any of
 * these holds: its indexer is catching up; it lacks a sweep that its log depends on; it cannot
 * decode the log; it is loading the command ids for deduplication, which would delay its calls; or
 * its disk is sick, or too full to accept commands. */
void sh_serve_set_behind(struct sh_group *group)
{
	const struct sh_region *region = group->region;
	const struct sh_serve *serve = &group->serve;
	sh_replica_set_behind(group->replica, serve->catching || serve->unreadable_why[0] != '\0' ||
						      region->warmup.told || region->space.scarce ||
						      region->disk.ailment != PS_WELL ||
						      ps_sweep_blocks_leader(serve_sweeps(group)));
}

void sh_serve_set_all_behind(struct sh_region *region)
{
	for (uint32_t i = 0; i < region->count; i++) {
		sh_serve_set_behind(&region->groups[i]);
	}
}

/* ---- records that are not in memory ---- */
static void serve_caught_up(struct ps_catchup *catchup, rt_err err)
{
	struct sh_group *group = catchup->arg;
	struct sh_region *region = group->region;
	struct sh_serve *serve = &group->serve;
	serve->catching = false;
	if (sh_region_is_dropped(region)) {
		return;
	}
	if (serve->dedupe_epoch != serve->catch_epoch) {
		/* The shard's log was replaced while the catch-up read it; the disk may still have
		 * the old log. */
		err = RT_E_FENCED;
	}
	if (err == RT_OK) {
		serve->staged = catchup->upto;
		serve->dedupe_epoch++;
		sh_warmup_restart(&region->warmup);
	} else if (err == RT_E_CORRUPT &&
		   ps_health_find_file(catchup->scan.info.text, (char[PS_FILE_NAME_BYTES]){0})) {
		/* Stay in catch-up until the damaged file is repaired; sh_serve_tick retries. */
		serve->catching = true;
		catchup->done = NULL;
		return;
	} else if (err != RT_E_FENCED && err != RT_E_CLOSED) {
		rt_log(RT_LOG_ERROR, "region", "shard %u: cannot index the log: %s",
			group->shard.index, catchup->scan.info.text);
		sh_region_fail(region, err);
		return;
	}
	serve_stage(group);
	if (serve->state != SH_SERVING) {
		ac_shard_committed(&group->shard, serve->staged);
	}
	sh_serve_prepare(group);
	sh_warmup_next(region);
}

static void serve_catch_up(struct sh_group *group)
{
	struct sh_region *region = group->region;
	struct sh_serve *serve = &group->serve;
	struct ac_host *host = &region->host;
	if (host->reader == NULL) {
		return; /* The node is stopping. */
	}
	group->shard.dedupe.complete = false;
	ac_state_cache_close(&group->shard);
	serve->catch_epoch = ++serve->dedupe_epoch;
	serve->catching = true;
	sh_serve_set_behind(group);
	serve->catchup = (struct ps_catchup){.store = host->store,
		.reader = host->reader,
		.stage = host->stage,
		.thread = host->thread,
		.shard = group->shard.index,
		.upto = serve->committed,
		.done = serve_caught_up,
		.arg = group};
	if (!sh_region_is_meta(group->region, group->shard.index)) {
		/* The records to catch up on may include a sweep, which would make the records
		 * cached for feeds stale. */
		sh_tails_clear(group->region->options.tails, group->shard.index);
	}
	ps_catchup_start(&serve->catchup);
}

/* Caches a newly committed record in the shard's tail, for feeds that are up to date. */
static void serve_keep_for_feeds(struct sh_group *group, uint64_t offset)
{
	const struct sh_region *region = group->region;
	struct sh_tails *tails = region->options.tails;
	struct sh_shared record;
	if (sh_tails_wanted(tails) && !sh_region_is_meta(region, group->shard.index) &&
		sh_replica_share(group->replica, offset, &record)) {
		sh_tails_push(tails, group->shard.index, offset, &record);
	}
}

/* Returns the process managers that follow the shard's events on this thread, or NULL. */
static struct ac_processes *serve_processes(const struct sh_group *group)
{
	const struct sh_region *region = group->region;
	return sh_region_is_meta(region, group->shard.index) ? NULL : region->options.processes;
}

/* Returns the engine that drives the shard's runs, or NULL. */
static struct ac_runs *serve_runs(const struct sh_group *group)
{
	const struct sh_region *region = group->region;
	return sh_region_is_meta(region, group->shard.index) ? NULL : region->options.runs;
}

static void serve_stage(struct sh_group *group)
{
	struct sh_region *region = group->region;
	struct sh_serve *serve = &group->serve;
	struct ac_processes *processes = serve->state == SH_SERVING ? serve_processes(group) : NULL;
	struct ac_runs *runs = serve->state == SH_SERVING ? serve_runs(group) : NULL;
	while (!serve->catching && serve->staged < serve->committed) {
		struct rt_bytes bytes;
		struct ps_record record;
		if (!sh_replica_record(group->replica, serve->staged + 1, &bytes)) {
			serve_catch_up(group);
			return;
		}
		rt_err err = ps_record_decode(bytes, &record);
		RT_ASSERT(err == RT_OK); /* The record was validated when it arrived. */
		if (record.kind == PS_KIND_SWEEP_END &&
			!sh_region_is_meta(region, group->shard.index)) {
			/* The records cached for feeds may include some that the sweep removes. */
			sh_tails_clear(region->options.tails, group->shard.index);
		}
		if (record.needs_sweep != 0 && serve->state == SH_SERVING) {
			sh_transfer_recheck_peers(group);
		}
		ps_stage_record(region->host.stage, group->shard.index, ++serve->staged, &record);
		ac_state_cache_note(&group->shard, serve->staged, &record);
		if (!group->shard.leading && record.kind == PS_KIND_COMMAND) {
			ac_shard_follow_record(&group->shard, serve->staged, &record);
		} else if (record.kind == PS_KIND_PATCH) {
			ac_shard_note_patch(&group->shard, serve->staged, &record);
		}
		/* Do not cache a removed record's placeholder for feeds before the sweep that
		 * removed the record has arrived, or a waiting reader would skip the record. */
		if (record.needs_sweep <= serve->staged) {
			serve_keep_for_feeds(group, serve->staged);
		}
		if (processes != NULL) {
			ac_processes_record(processes, group->shard.index, serve->staged, &record);
		}
		if (runs != NULL) {
			ac_runs_record(runs, group->shard.index, serve->staged, &record);
		}
	}
	sh_serve_set_behind(group);
}

void sh_serve_cannot_read(struct sh_group *group, const char *why)
{
	char *unreadable_why = group->serve.unreadable_why;
	if (unreadable_why[0] == '\0') {
		snprintf(unreadable_why, SH_UNREAD_CHARS, "%.*s", (int)SH_UNREAD_CHARS - 1, why);
		rt_log(RT_LOG_ERROR, "region",
			"shard %u holds what this node cannot read (%s): the node keeps its "
			"replica and does not serve the shard; start it with the newer module",
			group->shard.index, why);
	}
}

/* ---- starting and stopping to serve ---- */
/* A follower opens its cache of states too, and keeps it current for when it leads again. It first
 * catches up, because a cache file that is ahead of the committed log is discarded. */
static void serve_open_state_cache(struct sh_group *group)
{
	const struct sh_serve *serve = &group->serve;
	if (!sh_region_is_meta(group->region, group->shard.index) && !serve->catching &&
		serve->committed > 0 && serve_sweeps(group).is_current) {
		ac_state_cache_open(&group->shard, serve->staged);
	}
}

static void serve_begin(struct sh_group *group)
{
	struct sh_region *region = group->region;
	group->serve.state = SH_SERVING;
	sh_leader_set(group, region->options.node, group->serve.term);
	sh_transfer_hold_off(group);
	ac_shard_lead(&group->shard, group->serve.term, group->serve.staged);
	sh_report_soon(region);
	if (sh_region_is_meta(region, group->shard.index)) {
		sh_coord_lead(group);
	} else {
		ac_together_lead(region->together, &group->shard);
		ac_timers_lead(group->shard.timers);
		ac_catalog_mark_lead(&group->shard);
	}
	if (serve_runs(group) != NULL) {
		ac_runs_lead(serve_runs(group), &group->shard, &sh_runs_port);
	}
	if (serve_processes(group) != NULL) {
		ac_processes_lead(serve_processes(group), group->shard.index, group->serve.staged);
	}
	if (group->consumers != NULL && region->life < SH_CLOSING) {
		ac_consumers_lead(group->consumers);
	}
	serve_open_state_cache(group);
	sh_calls_wake(group);
	sh_region_led(group);
	if (!group->shard.dedupe.complete) {
		sh_warmup_restart(&region->warmup);
		sh_warmup_next(region);
	}
}

void sh_serve_prepare(struct sh_group *group)
{
	struct sh_region *region = group->region;
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	const struct sh_serve *serve = &group->serve;
	if (serve->state == SH_PREPARING && !serve->catching && !sh_region_is_dropped(region) &&
		raft->lead.transferee == 0 && serve->staged >= raft->last &&
		serve->unreadable_why[0] == '\0' && !ps_sweep_blocks_leader(serve_sweeps(group)) &&
		sh_secret_is_ready(group) &&
		(sh_region_is_meta(region, group->shard.index) ||
			ac_together_is_ready(region->together, &group->shard, serve->staged))) {
		serve_begin(group);
	}
}

void sh_serve_lead(struct sh_group *group, uint64_t term)
{
	const struct sh_members *members =
		&sh_raft_members(sh_replica_raft(group->replica))->members;
	group->region->counts.elections +=
		term != group->serve.transfer_term && sh_members_voter_count(members) > 1;
	group->serve.state = SH_PREPARING;
	group->serve.term = term;
	sh_leader_set(group, group->region->options.node, term);
	sh_serve_prepare(group);
}

/* Stops serving the shard. The timers stop before the entities are dropped, so that the responses
 * which the dropped entities still send find no timer to update. */
static void serve_drop_shard(struct sh_group *group, const char *why, uint64_t kept_upto)
{
	struct ac_shard *shard = &group->shard;
	ac_sweeps_leave(group->region->sweeps, shard);
	if (serve_runs(group) != NULL) {
		ac_runs_leave(serve_runs(group), shard);
	}
	if (shard->timers != NULL) {
		ac_timers_leave(shard->timers);
		ac_together_leave(group->region->together, shard);
	}
	ac_shard_drop(shard, why, kept_upto);
}

static void serve_stop(struct sh_group *group, const char *why)
{
	struct ac_shard *shard = &group->shard;
	if (group->serve.state == SH_SERVING) {
		/* Records already proposed to Raft may still commit; those that are only in this
		 * turn's write batch never will. */
		serve_drop_shard(group, why, ac_shard_proposed(shard));
		if (sh_region_is_meta(group->region, shard->index)) {
			sh_coord_follow(group);
		}
		ac_inlets_leave(group->inlets);
		if (group->consumers != NULL) {
			ac_consumers_leave(group->consumers);
		}
		if (serve_processes(group) != NULL) {
			ac_processes_leave(serve_processes(group), group->shard.index);
		}
	}
	sh_transfer_end(group);
}

void sh_serve_follow(struct sh_group *group, uint64_t term, uint64_t leader, const char *why)
{
	serve_stop(group, why);
	group->serve.state = SH_NOT_LEADING;
	/* If the replica knows no leader, forget the recorded leader only if it is this node. A
	 * leader that other nodes have reported stays. */
	if (leader == 0) {
		sh_leader_moved(group, group->region->options.node, 0, 0);
	} else {
		sh_leader_set(group, leader, term);
		sh_region_led(group);
	}
	sh_report_soon(group->region);
	sh_calls_wake(group);
}

void sh_serve_refused(struct sh_group *group, const char *why)
{
	serve_stop(group, why);
	/* If Raft still says that this node leads, it prepares to serve again, unless another
	 * leader replaces it first. */
	group->serve.state =
		sh_raft_leads(sh_replica_raft(group->replica)) ? SH_PREPARING : SH_NOT_LEADING;
	if (group->serve.state == SH_NOT_LEADING) {
		sh_leader_set(group, 0, 0);
	}
}

/* ---- commits ---- */
/* A replica that has received all committed records stays in step while it syncs the newest. */
static void serve_set_current(struct sh_group *group, bool is_current)
{
	struct sh_region *region = group->region;
	const struct sh_raft *raft = sh_replica_raft(group->replica);
	_Atomic uint8_t *freshness = &region->options.freshness[group->shard.index];
	const uint8_t was = atomic_load_explicit(freshness, memory_order_relaxed);
	uint8_t next = is_current ? SH_IN_STEP : SH_BEHIND;
	if (!is_current && was != SH_BEHIND && raft->is_level) {
		next = raft->leader != 0 ? SH_IN_STEP : SH_LEADERLESS;
	}
	ps_sweep_set_current(region->host.store, group->shard.index, is_current);
	if (next != was) {
		atomic_store_explicit(freshness, next, memory_order_release);
	}
}

static void serve_publish(struct sh_group *group, uint64_t upto)
{
	struct sh_region *region = group->region;
	uint32_t shard = group->shard.index;
	group->serve.committed = upto;
	/* If the log is not up to date, clear its `is_current` flag before publishing the offset,
	 * so that a feed never sees the new offset with the flag wrongly set. */
	const bool is_current = sh_raft_is_current(sh_replica_raft(group->replica), upto);
	if (!is_current) {
		serve_set_current(group, false);
	}
	/* Write `since`, the start of the term at `upto`, first: a thread that sees the new commit
	 * offset then sees this value or a newer one (history.c). */
	atomic_store_explicit(&region->options.since[shard],
		sh_raft_term_start(sh_replica_raft(group->replica), upto), memory_order_release);
	/* Publish the commit offset before responses are sent, so that a client that has its
	 * response finds the events in the feed, which runs on another thread. */
	atomic_store_explicit(&region->options.committed[shard], upto, memory_order_release);
	serve_set_current(group, is_current);
	region->progressed = true;
}

void sh_serve_committed(struct sh_group *group, uint64_t upto)
{
	if (group->serve.state == SH_SERVING) {
		group->region->counts.commits += upto - group->serve.committed;
	}
	group->serve.committed = upto;
	serve_stage(group);
	serve_publish(group, upto);
	if (group->serve.state == SH_SERVING) {
		if (serve_processes(group) != NULL) {
			ac_processes_committed(serve_processes(group), group->shard.index, upto);
		}
		if (group->shard.timers != NULL) {
			ac_timers_committed(group->shard.timers, upto);
		}
		ac_shard_commit(&group->shard, upto);
		if (serve_runs(group) != NULL) {
			ac_runs_committed(serve_runs(group), group->shard.index);
		}
	} else {
		ac_shard_committed(&group->shard, group->serve.staged);
		sh_serve_prepare(group);
	}
	if (group->snapshots != NULL) {
		sh_snapshots_committed(group);
	}
}

void sh_serve_wiped(struct sh_group *group, uint64_t first)
{
	RT_ASSERT(group->serve.state != SH_SERVING);
	group->serve.staged = first - 1;
	group->serve.dedupe_epoch++;
	group->serve.unreadable_why[0] = '\0';
	serve_publish(group, first - 1);
	if (!sh_region_is_meta(group->region, group->shard.index)) {
		sh_tails_clear(group->region->options.tails, group->shard.index);
	}
	ac_shard_reset(&group->shard);
	sh_snapshots_drop(group);
}

void sh_serve_removed(struct sh_group *group)
{
	serve_stop(group, "this node no longer has the shard; the outcome is unknown, repeat "
			  "with the same command id");
	group->serve.state = SH_NOT_LEADING;
	sh_serve_wiped(group, 1);
}

void sh_serve_installed(struct sh_group *group, uint64_t last)
{
	serve_publish(group, last);
	serve_stage(group);
	ac_shard_committed(&group->shard, group->serve.staged);
}

void sh_serve_drop(struct sh_group *group, const char *why)
{
	group->serve.catchup.stopped = true;
	if (group->consumers != NULL) {
		ac_consumers_leave(group->consumers);
	}
	serve_drop_shard(group, why, UINT64_MAX);
	group->serve.state = SH_NOT_LEADING;
}

void sh_serve_tick(struct sh_region *region)
{
	for (struct sh_group *group = region->groups; group < region->groups + region->count;
		group++) {
		if (group->serve.catching && group->serve.catchup.done == NULL) {
			/* Retries the catch-up. */
			serve_caught_up(&group->serve.catchup, RT_E_FENCED);
		}
		const uint64_t applied = serve_sweeps(group).applied;
		serve_set_current(group, sh_raft_is_current(sh_replica_raft(group->replica),
						 group->serve.committed));
		serve_open_state_cache(group);
		if (applied != group->serve.swept) {
			group->serve.swept = applied;
			sh_serve_set_behind(group);
			sh_serve_prepare(group);
		}
	}
}

void sh_serve_turn(struct sh_region *region)
{
	if (region->progressed) {
		region->progressed = false;
		region->options.progressed(region->options.arg);
	}
}
