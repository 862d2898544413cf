/* disk_space.c - watches the free disk space. While it is low, the node refuses commands and gives
 * its leaderships to other nodes. */
#include <inttypes.h>
#include <stdio.h>

#include "runtime/base/log.h"
#include "sharding/region/region_core.h"

#define MIB         (1024u * 1024u)
#define RECOVERY_MS 10000u /* hysteresis, so that leadership does not flap near the limit */

static void space_say(struct sh_region *region, bool low)
{
	if (rt_thread_index(region->host.thread) != 0) {
		return; /* only thread 0 logs, once for the whole node */
	}
	if (low) {
		rt_log(RT_LOG_WARN, "region",
			"disk space is low%s: commands are refused here, and the leadership of "
			"shards moves to nodes with free space",
			region->host.space);
	} else {
		rt_log(RT_LOG_WARN, "region", "disk space is back: commands are served");
	}
}

static void space_measure(struct sh_region *region)
{
	struct ps_store_stats stats;
	ps_store_stats(region->host.store, &stats);
	(void)snprintf(region->host.space, sizeof(region->host.space),
		" (%" PRIu64 " MiB are free, commands need %" PRIu64 ")",
		stats.free_space_bytes / MIB, stats.reserve_bytes / MIB);
	ac_reserve_fit(&region->host.reserve, stats.reserve_bytes, stats.free_space_bytes);
}

void sh_space_tick(struct sh_region *region)
{
	uint64_t now_ms = sh_region_now_ms(region);
	bool low = ps_store_space_low(region->host.store);
	bool scarce = low || (region->space.scarce && now_ms < region->space.scarce_until_ms);
	if (low) {
		space_measure(region);
		region->space.scarce_until_ms = now_ms + RECOVERY_MS;
	}
	if (low != region->host.read_only) {
		region->host.read_only = low;
		ac_reserve_reset(&region->host.reserve);
		space_say(region, low);
	}
	if (scarce != region->space.scarce) {
		region->space.scarce = scarce;
		sh_report_soon(region);
		sh_serve_set_all_behind(region);
	}
}
