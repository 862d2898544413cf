/* region.c - opens, starts and stops a region, and runs its work at the end of each loop turn. */
#include "sharding/region/region.h"

#include <stdlib.h>

#include "actors/checks/state_checks.h"
#include "actors/entity/catalog_mark.h"
#include "actors/entity/entity.h"
#include "actors/inlets/inlets.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"
#include "sharding/region/region_core.h"
#include "sharding/shard.h"

void sh_region_fail(struct sh_region *region, rt_err err)
{
	if (sh_region_is_dropped(region)) {
		return;
	}
	region->options.failed(region->options.arg, err);
	sh_region_drop(region, "a write to the store failed; its outcome is unknown until restart");
}

/* Handles `err`, the result of a call into the group's replica. RT_E_NOMEM is ignored, because
 * running out of memory is treated like a lost Raft message. */
void sh_region_check(struct sh_group *group, rt_err err)
{
	struct sh_region *region = group->region;
	sh_timeouts_changed(group);
	if (err == RT_E_CLOSED) {
		sh_region_fail(region, err);
	} else if (err == RT_E_PROTO) {
		sh_region_bad_message(region);
	}
}

/* The order matters: leadership transfers and routed calls append records, and submitting those
 * records produces messages to other nodes. */
static void region_serve(struct sh_region *region)
{
	sh_disk_turn(region);
	sh_timeouts_run(region);
	sh_calls_turn(region);
	sh_rounds_submit(region);
	if (!sh_region_is_dropped(region)) {
		sh_transfers_turn(region, sh_region_now_ms(region));
	}
	sh_rounds_submit(region); /* Starting a leadership transfer may have written more. */
}

static void region_end_turn(struct rt_thread *thread, void *arg)
{
	(void)thread;
	struct sh_region *region = arg;
	struct ac_host *host = &region->host;
	if (region->life == SH_STOPPED) {
		return;
	}
	if (!sh_region_is_dropped(region)) {
		region_serve(region);
	}
	sh_calls_turn(region);
	ac_proxies_run(&host->proxies);
	if (host->round != NULL && sh_region_is_dropped(region)) {
		sh_rounds_discard(region);
	}
	sh_outgoing_flush(&region->outgoing);
	sh_notices_turn(region);
	sh_serve_turn(region);
	sh_forwards_flushed(&region->forwards);
	ps_stage_flush(host->stage);
	if (host->memory > host->memory_max) {
		ac_host_trim(host);
	}
	if (region->timeouts.changed != NULL && !sh_region_is_dropped(region)) {
		sh_timeouts_set(region);
	}
	if (region->warmup.start_by_ms != 0) {
		sh_warmup_next(region);
	}
	sh_upkeep_turn(region);
}

/* ---- life cycle ---- */
/* The minimum number of Raft terms that a restarted node skips (sh_raft_settings.leap), so that on
 * an old copy of its data it reuses no forgotten term. It is more terms than an election uses
 * up. */
#define LEAP_MIN       16u
#define WARMUP_WAIT_MS 400u /* how long a start waits for filters and state caches */

static rt_err region_open_group(struct sh_region *region, uint32_t shard, struct rt_errinfo *info)
{
	const struct sh_region_options *options = &region->options;
	struct sh_group *group = &region->groups[region->count];
	group->region = region;
	ac_shard_init(&group->shard, &region->host, shard);
	sh_serve_open(group);
	for (uint32_t i = 0; i < 2; i++) {
		/* Derive the secret from which the `random` of the shard's commands comes
		 * (shard_secret.c). If the log already has a secret, that one is used instead. */
		const uint32_t name[2] = {shard, i};
		group->shard.secret[i] = rt_hash_keyed(options->secret, name, sizeof(name));
	}
	struct sh_replica_options replica = {.shard = shard,
		.raft = {.node = options->node,
			.election_ms = options->election_ms,
			.heartbeat_ms = options->heartbeat_ms,
			.seed = rt_hash_mix(options->seed + options->node * 1024 + shard)},
		.queue = &region->outs,
		.mark_every = options->mark_every,
		.cache_bytes = options->cache_bytes,
		.port = &sh_region_port,
		.arg = group};
	region->unfilled += options->is_refilling;
	if (options->divergences != NULL) {
		replica.divergence = &options->divergences[shard];
		replica.raft.leap =
			region->had_peers ? LEAP_MIN + (uint8_t)rt_hash_mix(replica.raft.seed) : 0;
	}
	if (options->founder) {
		replica.first =
			(struct sh_members){.node = {options->node}, .count = 1, .voters = 1};
	}
	RT_TRY(sh_replica_open(&replica, &group->replica, info));
	region->count++;
	RT_TRY(ac_catalog_mark_load(&group->shard, info));
	if (!sh_region_is_meta(region, shard)) {
		group->shard.timers =
			ac_timers_open(&group->shard, options->shard_count, &sh_time_port);
	}
	if (options->consumers.load != NULL) {
		struct ac_consumers_options consumers = options->consumers;
		consumers.thread = region->host.thread;
		consumers.shard = &group->shard;
		consumers.is_open = sh_time_port.is_open;
		consumers.seed += shard;
		group->consumers = ac_consumers_new(&consumers);
	}
	sh_replica_set_behind(
		group->replica, group->serve.staged < sh_replica_raft(group->replica)->last);
	if (sh_replica_removed(group->replica)) {
		sh_reset_removed(group);
	}
	return RT_OK;
}

static rt_err region_open_groups(struct sh_region *region, struct rt_errinfo *info)
{
	const struct sh_region_options *options = &region->options;
	region->groups = RT_MUST(calloc(sh_region_most_groups(region), sizeof(*region->groups)));
	for (uint32_t shard = rt_thread_index(options->host.thread); shard <= options->shard_count;
		shard += options->thread_count) {
		RT_TRY(region_open_group(region, shard, info));
	}
	return RT_OK;
}

static void region_locks_loaded(struct ac_shard *shard)
{
	sh_serve_prepare(RT_CONTAINER(shard, struct sh_group, shard));
}

rt_err sh_region_open(
	const struct sh_region_options *options, struct sh_region **out, struct rt_errinfo *info)
{
	struct sh_region *region = RT_MUST(calloc(1, sizeof(*region)));
	region->options = *options;
	region->had_peers =
		options->wire != NULL && sh_region_stored_has_peers(options->host.store);
	sh_region_host_init(region);
	sh_gossip_open(region);
	region->outgoing =
		(struct sh_outgoing){.wire = options->wire, .lost = sh_region_lost, .arg = region};
	sh_upkeep_open(&region->upkeep);
	sh_notices_open(&region->notices);
	sh_timeouts_open(&region->timeouts);
	sh_fetches_open(&region->fetches);
	sh_calls_open(&region->calls);
	ac_host_init(&region->host);
	region->sweeps =
		ac_sweeps_new(&(struct ac_sweeps_options){&region->host, options->shard_count,
			sh_shard_of_hash, sh_time_port.is_open, options->submit, options->arg});
	region->checks =
		ac_state_checks_new(&region->host, options->submit, options->retire, options->arg);
	if (options->retire == NULL) {
		ac_state_checks_stop(region->checks);
	}
	region->together = ac_together_new(
		&(struct ac_together_options){&region->host, options->shard_count, sh_shard_of_hash,
			sh_time_port.is_open, region_locks_loaded, options->submit, options->arg});
	rt_err err = region_open_groups(region, info);
	if (err == RT_OK) {
		err = sh_coord_open(region);
	}
	if (err != RT_OK) {
		sh_region_free(region);
		return err;
	}
	rt_thread_set_data(region->host.thread, region);
	rt_thread_set_flush_hook(region->host.thread, region_end_turn, region);
	*out = region;
	return RT_OK;
}

void sh_region_free(struct sh_region *region)
{
	if (region == NULL) {
		return;
	}
	for (uint32_t i = 0; i < region->count; i++) {
		sh_replica_close(region->groups[i].replica);
		sh_snapshots_drop(&region->groups[i]);
		ac_timers_free(region->groups[i].shard.timers);
		ac_consumers_free(region->groups[i].consumers);
		ac_inlets_free(region->groups[i].inlets);
	}
	ac_sweeps_free(region->sweeps);
	ac_state_checks_free(region->checks);
	ac_together_free(region->together);
	sh_rounds_done(&region->rounds);
	sh_outgoing_done(&region->outgoing);
	sh_forwards_done(&region->forwards);
	sh_report_done(region);
	sh_gossip_done(region);
	sh_coord_done(region);
	free(region->groups);
	sh_out_queue_done(&region->outs);
	ac_host_done(&region->host);
	free(region);
}

static void region_goes_on(struct sh_region *region, enum sh_region_state life)
{
	region->life = region->life < life ? life : region->life;
}

static void region_started_one(struct sh_region *region)
{
	if (--region->starting == 0) {
		region_goes_on(region, SH_RUNNING);
		/* Load the command ids of the groups that began to serve during startup. */
		region->warmup.start_by_ms = sh_region_now_ms(region) + WARMUP_WAIT_MS;
		sh_warmup_next(region);
	}
}

void sh_region_led(struct sh_group *group)
{
	struct sh_region *region = group->region;
	if (group->starts_node) {
		group->starts_node = false;
		region_started_one(region);
	}
}

void sh_region_start(struct sh_region *region, void (*done)(void *arg), void *arg)
{
	region->started = done;
	region->started_arg = arg;
	sh_upkeep_start(region);
	sh_time_start(region);
	/* One extra count until this function ends, so that `done` cannot run too early. */
	region->starting = 1;
	for (uint32_t i = 0; i < region->count; i++) {
		region->groups[i].starts_node = sh_replica_alone(region->groups[i].replica);
		region->starting += region->groups[i].starts_node;
	}
	for (uint32_t i = 0; i < region->count; i++) {
		rt_err err = sh_replica_start(region->groups[i].replica, sh_region_now_ms(region));
		sh_timeouts_changed(&region->groups[i]);
		if (err != RT_OK) {
			sh_region_fail(region, err);
			return;
		}
	}
	region_started_one(region);
}

void sh_region_end_polls(struct sh_region *region)
{
	region_goes_on(region, SH_CLOSING);
	region->host.proxies.closing = true;
	ac_state_checks_stop(region->checks);
	for (uint32_t i = 0; i < region->count; i++) {
		ac_sweeps_leave(region->sweeps, &region->groups[i].shard);
		ac_stream_cut(&region->groups[i].shard, "the node is shutting down");
		if (region->groups[i].shard.timers != NULL) {
			ac_timers_close(region->groups[i].shard.timers);
		}
		if (region->groups[i].consumers != NULL) {
			ac_consumers_save_positions(region->groups[i].consumers);
			ac_consumers_leave(region->groups[i].consumers);
		}
	}
	if (region->options.runs != NULL) {
		ac_runs_stop(region->options.runs);
	}
	sh_forwards_end_polls(region);
}

void sh_region_drop(struct sh_region *region, const char *why)
{
	region_goes_on(region, SH_DROPPED);
	region->host.failed = true; /* makes the entities fail their calls */
	region->host.reader = NULL;
	for (uint32_t i = 0; i < region->count; i++) {
		sh_replica_fail(region->groups[i].replica);
		sh_serve_drop(&region->groups[i], why);
	}
	if (region->options.runs != NULL) {
		ac_runs_stop(region->options.runs);
	}
	sh_calls_end(region, why);
	if (region->starting > 0 || region->warmup.start_by_ms != 0) {
		region->warmup.start_by_ms = 0;
		region->starting = 0;
		region->started(region->started_arg);
	}
}

uint64_t sh_region_sweeps_missed(const struct sh_region *region)
{
	return ac_sweeps_missed(region->sweeps);
}

void sh_region_stop(struct sh_region *region)
{
	region_goes_on(region, SH_STOPPED);
	sh_upkeep_stop(region);
	rt_timer_stop(region->host.thread, &region->notices.timer);
	rt_timer_stop(region->host.thread, &region->timeouts.timer);
	rt_timer_stop(region->host.thread, &region->calls.sweep);
	rt_timer_stop(region->host.thread, &region->coord.timer);
	sh_fetches_stop(region);
	ac_together_stop(region->together);
	ac_state_checks_stop(region->checks);
	for (uint32_t i = 0; i < region->count; i++) {
		ac_sweeps_leave(region->sweeps, &region->groups[i].shard);
		ac_shard_done(&region->groups[i].shard);
	}
	if (region->host.round != NULL) {
		sh_rounds_discard(region);
	}
	ps_stage_flush(region->host.stage);
}

void sh_region_together(const struct sh_region *region, struct pr_buffer *out)
{
	ac_together_add_status(region->together, out);
}

struct ac_host *sh_region_host(struct sh_region *region)
{
	return &region->host;
}

const struct sh_replica *sh_region_replica(const struct sh_region *region, uint32_t shard)
{
	return sh_region_owns(region, shard)
		       ? region->groups[shard / region->options.thread_count].replica
		       : NULL;
}

bool sh_region_serves(const struct sh_region *region, uint32_t shard)
{
	return sh_region_owns(region, shard) &&
	       region->groups[shard / region->options.thread_count].serve.state == SH_SERVING;
}
