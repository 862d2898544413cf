/* dedupe_warmup.c - loads each shard's stored command ids into its deduplication filter after a
 * start, on a reader thread. Until that is done, every new command id is looked up on disk. */
#include <stdlib.h>

#include "persistence/read/reader.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"
#include "sharding/region/region_core.h"

struct sh_warmup_job {
	struct ps_job job; /* must be the first member */
	struct sh_group *group;
	struct ac_filter filter;
	uint32_t dedupe_epoch;
	rt_err err;
};

static bool warmup_add(void *arg, uint64_t hash, uint64_t offset)
{
	(void)offset;
	ac_filter_add(arg, hash);
	return true;
}

static void warmup_work(struct ps_job *job, struct ps_store *store)
{
	struct sh_warmup_job *warmup_job = (struct sh_warmup_job *)job;
	warmup_job->err = ps_store_dedupe_scan(
		store, warmup_job->group->shard.index, warmup_add, &warmup_job->filter, NULL);
}

static void warmup_done(struct ps_job *job)
{
	struct sh_warmup_job *warmup_job = (struct sh_warmup_job *)job;
	struct sh_group *group = warmup_job->group;
	struct sh_region *region = group->region;
	region->warmup.busy = false;
	if (warmup_job->err == RT_OK && warmup_job->dedupe_epoch == group->serve.dedupe_epoch) {
		ac_filter_merge(&group->shard.dedupe.filter[1], &warmup_job->filter);
		group->shard.dedupe.complete = true;
	} else {
		if (warmup_job->err != RT_OK) {
			rt_log(RT_LOG_WARN, "region",
				"shard %u: cannot load the stored command ids (%s), so "
				"deduplication looks up every new id on disk",
				group->shard.index, rt_err_text(warmup_job->err));
		}
		ac_filter_clear(&warmup_job->filter);
	}
	free(warmup_job);
	sh_warmup_next(region);
}

static void warmup_start(struct sh_region *region, struct sh_group *group)
{
	struct sh_warmup_job *warmup_job = RT_MUST(calloc(1, sizeof(*warmup_job)));
	warmup_job->job =
		(struct ps_job){.work = warmup_work, .done = warmup_done, .low_priority = true};
	warmup_job->group = group;
	warmup_job->dedupe_epoch = group->serve.dedupe_epoch;
	region->warmup.busy = ac_host_read(&region->host, &warmup_job->job) == RT_OK;
	if (!region->warmup.busy) {
		free(warmup_job);
	}
}

/* Loads one shard at a time, so that reader threads stay free for loading entities. */
void sh_warmup_next(struct sh_region *region)
{
	while (!region->warmup.busy && region->warmup.next < region->count &&
		region->life == SH_RUNNING) {
		struct sh_group *group = &region->groups[region->warmup.next++];
		if (!group->shard.dedupe.complete && !group->serve.catching &&
			group->serve.committed > 0) {
			warmup_start(region, group);
		}
	}
	if (region->warmup.told != region->warmup.busy) {
		region->warmup.told = region->warmup.busy;
		sh_serve_set_all_behind(region);
	}
}
