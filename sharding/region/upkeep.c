/* upkeep.c - the timers for a region's periodic work: disk space, idle entities, clocks, removed
 * logs, membership changes and reports. */
#include "runtime/base/container.h"
#include "sharding/region/region_core.h"

#define SLOW_MS 1000u
#define SOON_MS 50u /* the timer's interval while work is pending */
#define CALM_MS 250u

static void upkeep_tell_neighbours(const struct sh_region *region)
{
	for (uint32_t i = 0; region->options.neighbours != NULL && i < region->count; i++) {
		const struct sh_members *members =
			&sh_raft_members(sh_replica_raft(region->groups[i].replica))->members;
		if (members->count > 1) {
			region->options.neighbours(
				region->options.arg, members->node, members->count);
		}
	}
}

static void upkeep_slow(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_region *region = RT_CONTAINER(timer, struct sh_region, upkeep.slow);
	sh_space_tick(region);
	ac_host_trim_idle(&region->host, rt_thread_now_ms(thread));
	ac_state_caches_flush(&region->host, false);
	ac_proxies_count_backlog(&region->host.proxies, thread);
	sh_snapshots_tick(region);
	sh_time_tick(region);
	upkeep_tell_neighbours(region);
	atomic_store_explicit(
		&region->host.count.memory, region->host.memory, memory_order_relaxed);
	rt_timer_start(thread, timer, SLOW_MS);
}

static void upkeep_after(struct sh_region *region, uint32_t ms)
{
	struct rt_thread *thread = region->host.thread;
	rt_timer_start(thread, &region->upkeep.timer, ms);
	atomic_store_explicit(
		&region->upkeep.due_ms, rt_thread_now_ms(thread) + ms, memory_order_relaxed);
}

uint64_t sh_region_stall_ms(const struct sh_region *region, uint64_t now_ms)
{
	uint64_t due_ms = atomic_load_explicit(&region->upkeep.due_ms, memory_order_relaxed);
	return due_ms != 0 && now_ms > due_ms ? now_ms - due_ms : 0;
}

static void upkeep_run(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_region *region = RT_CONTAINER(timer, struct sh_region, upkeep.timer);
	struct sh_upkeep *upkeep = &region->upkeep;
	uint64_t now_ms = rt_thread_now_ms(thread);
	if (sh_region_is_dropped(region)) {
		upkeep->due_ms = 0;
		return;
	}
	upkeep->wanted = region->transfers.count > 0;
	sh_disk_tick(region, now_ms);
	sh_secret_tick(region);
	sh_serve_tick(region);
	sh_warmup_tick(region);
	sh_reset_tick(region, now_ms);
	sh_reconcile(region, now_ms);
	sh_report_tick(region, now_ms);
	upkeep->soon = upkeep->wanted;
	upkeep_after(region, upkeep->soon ? SOON_MS : CALM_MS);
}

void sh_upkeep_open(struct sh_upkeep *upkeep)
{
	rt_timer_init(&upkeep->slow, upkeep_slow);
	rt_timer_init(&upkeep->timer, upkeep_run);
}

void sh_upkeep_start(struct sh_region *region)
{
	sh_space_tick(region);
	rt_timer_start(region->host.thread, &region->upkeep.slow, SLOW_MS);
	upkeep_after(region, SOON_MS);
}

void sh_upkeep_turn(struct sh_region *region)
{
	struct sh_upkeep *upkeep = &region->upkeep;
	if ((upkeep->wanted || region->report.soon) && !upkeep->soon) {
		upkeep->soon = true;
		upkeep_after(region, SOON_MS);
	}
}

void sh_upkeep_stop(struct sh_region *region)
{
	rt_timer_stop(region->host.thread, &region->upkeep.slow);
	rt_timer_stop(region->host.thread, &region->upkeep.timer);
	region->upkeep.due_ms = 0;
}
