/* dedupe_warmup.c - saves each shard's Bloom filters of command ids now and then, and fills them
 * after a start: from the saved filters, and the ids that were indexed since. Until that is done,
 * every new command id is looked up on disk. */
#include <stdlib.h>

#include "persistence/read/reader.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"
#include "sharding/region/region_core.h"

/* The filters are saved after one record for each so many bytes of a filter, usually 65,536. */
#define BYTES_PER_RECORD 16u
#define START_JOBS       4u /* jobs in flight while the start waits for them */

struct sh_warmup_job {
	struct ps_job job; /* must be the first member */
	struct sh_group *group;
	struct ps_block_cursor saved;
	struct ps_block block;
	struct ac_filters filters;
	uint32_t dedupe_epoch;
	rt_err err;
};

static struct ps_cache_name warmup_file(const struct sh_group *group)
{
	return ps_cache_name_of(group->region->host.store, group->shard.index, PS_CACHE_IDS);
}

static struct sh_warmup_job *warmup_job_new(struct sh_group *group, struct ps_job job)
{
	struct sh_warmup_job *warmup_job = RT_MUST(malloc(sizeof(*warmup_job)));
	*warmup_job = (struct sh_warmup_job){.job = job,
		.group = group,
		.saved = {.name = warmup_file(group), .upto = group->serve.staged},
		.filters.window = group->shard.dedupe.filters.window,
		.dedupe_epoch = group->serve.dedupe_epoch};
	return warmup_job;
}

static void warmup_job_free(struct sh_warmup_job *warmup_job)
{
	ps_block_clear(&warmup_job->block);
	ac_filters_clear(&warmup_job->filters);
	free(warmup_job);
}

static void warmup_note_saved(const struct sh_warmup_job *warmup_job)
{
	warmup_job->group->serve.filters_upto = warmup_job->saved.upto;
	warmup_job->group->serve.filters_epoch = warmup_job->saved.name.epoch;
}

/* ---- filling ---- */

static bool warmup_add(void *arg, uint64_t hash, uint64_t offset)
{
	ac_filters_add(arg, hash, offset);
	return true;
}

static void warmup_work(struct ps_job *job, struct ps_store *store)
{
	struct sh_warmup_job *warmup_job = (struct sh_warmup_job *)job;
	struct ps_block_cursor *saved = &warmup_job->saved;
	saved->file = ps_cache_open(&saved->name, false);
	if (!ps_block_read(saved, &warmup_job->block) || !ps_block_matches_log(saved) ||
		!ac_filters_decode(&warmup_job->filters, &warmup_job->block)) {
		saved->upto = 0;
	}
	ps_cache_release(saved->file);
	ps_block_clear(&warmup_job->block);
	warmup_job->err = ps_store_dedupe_scan(
		store, saved->name.shard, saved->upto, warmup_add, &warmup_job->filters, NULL);
}

static void warmup_done(struct ps_job *job)
{
	struct sh_warmup_job *warmup_job = (struct sh_warmup_job *)job;
	struct sh_group *group = warmup_job->group;
	struct sh_region *region = group->region;
	region->warmup.jobs--;
	if (warmup_job->err == RT_OK && warmup_job->dedupe_epoch == group->serve.dedupe_epoch) {
		ac_filters_merge(&group->shard.dedupe.filters, &warmup_job->filters);
		group->shard.dedupe.complete = true;
		warmup_note_saved(warmup_job);
	} else if (warmup_job->err != RT_OK) {
		rt_log(RT_LOG_WARN, "region",
			"shard %u: cannot load the stored command ids (%s), so deduplication looks "
			"up every new id on disk",
			group->shard.index, rt_err_text(warmup_job->err));
	}
	warmup_job_free(warmup_job);
	sh_warmup_next(region);
}

static void warmup_start(struct sh_region *region, struct sh_group *group)
{
	struct sh_warmup_job *warmup_job = warmup_job_new(group,
		(struct ps_job){.work = warmup_work, .done = warmup_done, .low_priority = true});
	if (ac_host_read(&region->host, &warmup_job->job) == RT_OK) {
		region->warmup.jobs++;
	} else {
		warmup_job_free(warmup_job);
	}
}

/* Once the node serves, one shard is filled at a time, so that readers stay free for entities. */
void sh_warmup_next(struct sh_region *region)
{
	struct sh_warmup *warmup = &region->warmup;
	const bool delays_start = sh_region_now_ms(region) < warmup->start_by_ms;
	while (warmup->jobs < (delays_start ? START_JOBS : 1) && warmup->next < region->count &&
		region->life == SH_RUNNING) {
		struct sh_group *group = &region->groups[warmup->next++];
		if (!group->shard.dedupe.complete && !group->serve.catching &&
			group->serve.committed > 0) {
			warmup_start(region, group);
		}
	}
	if (warmup->told != (warmup->jobs > 0)) {
		warmup->told = warmup->jobs > 0;
		sh_serve_set_all_behind(region);
	}
	const bool is_warm = warmup->jobs == 0 && !region->host.loads_states;
	if (warmup->start_by_ms != 0 && (is_warm || !delays_start)) {
		warmup->start_by_ms = 0;
		region->started(region->started_arg);
	}
}

/* ---- saving ---- */

static void warmup_save_work(struct ps_job *job, struct ps_store *store)
{
	struct sh_warmup_job *warmup_job = (struct sh_warmup_job *)job;
	(void)store;
	warmup_job->saved.file = ps_cache_open(&warmup_job->saved.name, true);
	if (!ps_block_write(&warmup_job->saved, &warmup_job->block)) {
		ps_cache_remove(&warmup_job->saved.name);
	}
	ps_cache_release(warmup_job->saved.file);
	ps_block_clear(&warmup_job->block);
}

static void warmup_save_done(struct ps_job *job)
{
	struct sh_warmup_job *warmup_job = (struct sh_warmup_job *)job;
	warmup_job->group->region->warmup.saves = false;
	warmup_job_free(warmup_job);
}

/* Returns how many of the shard's records its saved filters lack, if the filters can be saved. */
static uint64_t warmup_unsaved(const struct sh_group *group)
{
	const struct sh_serve *serve = &group->serve;
	const bool is_there = serve->filters_epoch == warmup_file(group).epoch;
	const uint64_t saved = is_there ? serve->filters_upto : 0;
	return group->shard.dedupe.complete && serve->staged > saved ? serve->staged - saved : 0;
}

void sh_warmup_tick(struct sh_region *region)
{
	struct sh_group *due = NULL;
	uint64_t most = ac_filter_size() / BYTES_PER_RECORD;
	for (uint32_t i = 0; i < region->count && !region->warmup.saves; i++) {
		if (warmup_unsaved(&region->groups[i]) > most) {
			due = &region->groups[i];
			most = warmup_unsaved(due);
		}
	}
	if (due == NULL) {
		return;
	}
	struct sh_warmup_job *warmup_job = warmup_job_new(due,
		(struct ps_job){
			.work = warmup_save_work, .done = warmup_save_done, .low_priority = true});
	ac_filters_encode(&due->shard.dedupe.filters, &warmup_job->block);
	warmup_note_saved(warmup_job);
	region->warmup.saves = true;
	ac_host_read_or_fail(&region->host, &warmup_job->job, &warmup_job->err);
	sh_upkeep_soon(region);
}
