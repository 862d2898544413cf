/* A replica that was removed gives its space back, and may be a member again: its log is emptied on
 * a reader thread, while the writer goes on with the others. */
#include "persistence/reader.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"
#include "sharding/region/region_core.h"

#define ERASE_MS 1000u

void sh_renew_removed(struct sh_group *group)
{
	group->renew = true;
}

static void renew_replicas(struct sh_region *region)
{
	const struct ps_erase *erase = &region->renewal.erase;
	uint64_t now_ms = sh_region_now_ms(region);
	for (uint32_t i = 0; i < erase->count && !sh_region_is_dropped(region); i++) {
		struct sh_group *group = sh_region_group(region, erase->shards[i]);
		group->renew = group->renew_now = false;
		rt_err err = sh_replica_renew(group->replica, now_ms);
		RT_ASSERT(err != RT_E_INVAL);
		sh_region_took(group, err);
	}
}

static void renew_erase(struct ps_job *job, struct ps_store *store)
{
	ps_erase_run(RT_CONTAINER(job, struct ps_erase, job), store);
}

static void renew_erased(struct ps_job *job)
{
	struct sh_region *region = RT_CONTAINER(job, struct sh_region, renewal.erase.job);
	struct ps_erase *erase = &region->renewal.erase;
	region->renewal.busy = false;
	ps_erase_done(erase, region->host.store);
	if (sh_region_is_dropped(region)) {
		return;
	}
	if (erase->err != RT_OK) {
		rt_log(RT_LOG_ERROR, "region", "removed logs: %s", erase->info.text);
		sh_region_fail(region, erase->err);
		return;
	}
	renew_replicas(region);
}

/* All that wait, since one sync is for all of them; once a second, or at once if a peer speaks to
 * one of them, since it is to be a member. Not on a node that leaves: its folder goes as it is, and
 * to delete millions of rows would slow down those who still wait for it. */
void sh_renew(struct sh_region *region, uint64_t now_ms)
{
	struct sh_renewal *renewal = &region->renewal;
	struct ps_erase *erase = &renewal->erase;
	bool at_once = false;
	if (renewal->busy || region->report.leaving) {
		return;
	}
	*erase = (struct ps_erase){.job = {.work = renew_erase, .done = renew_erased}};
	for (uint32_t i = 0; i < region->count && erase->count < PS_ERASE_MAX; i++) {
		const struct sh_group *group = &region->groups[i];
		if (group->renew) {
			erase->shards[erase->count++] = group->shard.index;
			at_once = at_once || group->renew_now;
		}
	}
	if (erase->count == 0) {
		return;
	}
	sh_upkeep_soon(region);
	if (at_once || now_ms >= renewal->begun_ms + ERASE_MS) {
		renewal->begun_ms = now_ms;
		renewal->busy = ac_host_read(&region->host, &erase->job) == RT_OK;
	}
}
