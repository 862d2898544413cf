/* After a start a shard knows its command ids only from the store: its filter is filled with them
 * on a reader thread. Until then every new id is looked up on disk. */
#include <stdlib.h>

#include "persistence/reader.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"
#include "sharding/region/region_core.h"

struct sh_fill {
	struct ps_job job; /* first */
	struct sh_group *group;
	struct ac_filter filter;
	uint32_t fills;
	rt_err err;
};

static bool fill_add(void *arg, uint64_t hash, uint64_t offset)
{
	(void)offset;
	ac_filter_add(arg, hash);
	return true;
}

static void fill_work(struct ps_job *job, struct ps_store *store)
{
	struct sh_fill *fill = (struct sh_fill *)job;
	fill->err = ps_store_dedupe_scan(
		store, fill->group->shard.index, fill_add, &fill->filter, NULL);
}

static void fill_done(struct ps_job *job)
{
	struct sh_fill *fill = (struct sh_fill *)job;
	struct sh_group *group = fill->group;
	struct sh_region *region = group->region;
	region->fills.busy = false;
	if (fill->err == RT_OK && fill->fills == group->serve.fills) {
		ac_filter_merge(&group->shard.dedupe.filter[1], &fill->filter);
		group->shard.dedupe.complete = true;
	} else {
		if (fill->err != RT_OK) {
			rt_log(RT_LOG_WARN, "region",
				"shard %u: known command ids cannot be read (%s): every "
				"new id is looked up on disk",
				group->shard.index, rt_err_text(fill->err));
		}
		ac_filter_clear(&fill->filter);
	}
	free(fill);
	sh_fills_next(region);
}

static void fills_start(struct sh_region *region, struct sh_group *group)
{
	struct sh_fill *fill = RT_MUST(calloc(1, sizeof(*fill)));
	fill->job = (struct ps_job){.work = fill_work, .done = fill_done, .patient = true};
	fill->group = group;
	fill->fills = group->serve.fills;
	region->fills.busy = ac_host_read(&region->host, &fill->job) == RT_OK;
	if (!region->fills.busy) {
		free(fill);
	}
}

/* One shard after the other, so that readers stay free for entities. */
void sh_fills_next(struct sh_region *region)
{
	while (!region->fills.busy && region->fills.next < region->count &&
		region->life == SH_RUNNING) {
		struct sh_group *group = &region->groups[region->fills.next++];
		if (!group->shard.dedupe.complete && !group->serve.catching &&
			group->serve.committed > 0) {
			fills_start(region, group);
		}
	}
	if (region->fills.told != region->fills.busy) {
		region->fills.told = region->fills.busy;
		for (uint32_t i = 0; i < region->count; i++) {
			sh_serve_tell(&region->groups[i]);
		}
	}
}
