/* timeouts.c - drives all replicas of a shard thread from one timer, set to the earliest of their
 * timeouts. */
#include "runtime/base/container.h"
#include "sharding/region/region_core.h"

static void timeouts_due(struct rt_thread *thread, struct rt_timer *timer)
{
	struct sh_region *region = RT_CONTAINER(timer, struct sh_region, timeouts.timer);
	(void)thread;
	region->timeouts.due = true;
	region->timeouts.at_ms = UINT64_MAX;
}

void sh_timeouts_open(struct sh_timeouts *timeouts)
{
	rt_timer_init(&timeouts->timer, timeouts_due);
	timeouts->at_ms = UINT64_MAX;
}

void sh_timeouts_run(struct sh_region *region)
{
	if (!region->timeouts.due) {
		return;
	}
	region->timeouts.due = false;
	/* Handle queued messages first, so that a busy thread does not mistake its peers for
	 * silent. */
	if (region->options.drain != NULL) {
		region->options.drain(region->options.arg, region->host.thread);
	}
	uint64_t now_ms = sh_region_now_ms(region);
	for (uint32_t i = 0; i < region->count && !sh_region_is_dropped(region); i++) {
		struct sh_group *group = &region->groups[i];
		sh_timeouts_changed(group);
		if (sh_replica_next_timeout(group->replica) <= now_ms) {
			sh_region_check(group, sh_replica_tick(group->replica, now_ms));
			sh_serve_prepare(group);
		}
	}
}

/* Reschedules the region's timer if a replica's next timeout has moved before the timer's due time.
 * A timeout that has moved later is noticed when the timer fires. */
void sh_timeouts_set(struct sh_region *region)
{
	struct sh_timeouts *timeouts = &region->timeouts;
	uint64_t next = timeouts->at_ms;
	while (timeouts->changed != NULL) {
		struct sh_group *group = timeouts->changed;
		timeouts->changed = group->next_changed;
		group->timeout_changed = false;
		uint64_t at = sh_replica_next_timeout(group->replica);
		next = at < next ? at : next;
	}
	if (next == timeouts->at_ms) {
		return;
	}
	timeouts->at_ms = next;
	uint64_t now_ms = sh_region_now_ms(region);
	rt_timer_start(region->host.thread, &timeouts->timer, next > now_ms ? next - now_ms : 0);
}
