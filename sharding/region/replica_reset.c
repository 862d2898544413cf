/* replica_reset.c - erases the log of a replica that was removed from its group, which frees its
 * disk space and lets it be added again. A reader thread erases the log, so the writer continues to
 * serve other shards. */
#include "persistence/read/reader.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"
#include "sharding/region/region_core.h"

#define ERASE_MS 1000u

void sh_reset_removed(struct sh_group *group)
{
	group->reset = true;
}

static void reset_replicas(struct sh_region *region)
{
	const struct ps_erase *erase = &region->resets.erase;
	uint64_t now_ms = sh_region_now_ms(region);
	for (uint32_t i = 0; i < erase->count && !sh_region_is_dropped(region); i++) {
		struct sh_group *group = sh_region_group(region, erase->shards[i]);
		group->reset = group->reset_now = false;
		rt_err err = sh_replica_reset(group->replica, now_ms);
		RT_ASSERT(err != RT_E_INVAL);
		sh_region_check(group, err);
	}
}

static void reset_erase(struct ps_job *job, struct ps_store *store)
{
	ps_erase_run(RT_CONTAINER(job, struct ps_erase, job), store);
}

static void reset_erased(struct ps_job *job)
{
	struct sh_region *region = RT_CONTAINER(job, struct sh_region, resets.erase.job);
	struct ps_erase *erase = &region->resets.erase;
	region->resets.busy = false;
	ps_erase_done(erase, region->host.store);
	if (sh_region_is_dropped(region)) {
		return;
	}
	if (erase->err != RT_OK) {
		rt_log(RT_LOG_ERROR, "region", "cannot erase the logs of removed replicas: %s",
			erase->info.text);
		sh_region_fail(region, erase->err);
		return;
	}
	reset_replicas(region);
}

/* Erases the logs of all removed replicas together, so that they share one sync: once a second, or
 * at once if a peer is contacting such a replica to add it again. Does nothing on a node that is
 * leaving: its directory is discarded anyway, and deleting millions of rows would slow down the
 * nodes that still depend on it. */
void sh_reset_tick(struct sh_region *region, uint64_t now_ms)
{
	struct sh_resets *resets = &region->resets;
	struct ps_erase *erase = &resets->erase;
	bool at_once = false;
	if (resets->busy || region->report.leaving) {
		return;
	}
	*erase = (struct ps_erase){.job = {.work = reset_erase, .done = reset_erased}};
	for (uint32_t i = 0; i < region->count && erase->count < PS_ERASE_MAX; i++) {
		const struct sh_group *group = &region->groups[i];
		if (group->reset) {
			erase->shards[erase->count++] = group->shard.index;
			at_once = at_once || group->reset_now;
		}
	}
	if (erase->count == 0) {
		return;
	}
	sh_upkeep_soon(region);
	if (at_once || now_ms >= resets->begun_ms + ERASE_MS) {
		resets->begun_ms = now_ms;
		resets->busy = ac_host_read(&region->host, &erase->job) == RT_OK;
	}
}
