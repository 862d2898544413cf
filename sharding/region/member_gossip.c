/*
 * member_gossip.c - spreads the list of members between nodes while there is no coordinator to do
 * so.
 *
 * A node refuses connections from members that joined after its newest cluster table. If such a
 * member needs the node's vote in the meta group, no coordinator can be elected, so no newer table
 * ever comes. Therefore a node that has received no table for a while sends its newest table,
 * possibly from its store, to all nodes that it can reach. They use only its members, because its
 * leaders and placements may be long out of date.
 *
 * Threads: shard thread 0.
 */
#include <stdlib.h>
#include <string.h>

#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "sharding/cluster/reports.h"
#include "sharding/region/region_core.h"

#define SILENCE_MS (SH_TABLE_EVERY_MS + SH_REACH_MS)
#define REPEAT_MS  2000u

static void gossip_remember(struct sh_gossip *gossip, uint64_t version, struct rt_bytes packed)
{
	if (version <= gossip->version) {
		return;
	}
	uint8_t *frame = RT_MUST(malloc(1 + packed.size));
	frame[0] = SH_FRAME_MEMBERS;
	memcpy(frame + 1, packed.data, packed.size);
	rt_bytes_free(gossip->frame);
	gossip->frame = rt_bytes_of(frame, 1 + packed.size);
	gossip->version = version;
}

/* Unpacks a cluster table and, if its version is the highest so far, keeps it for gossiping and
 * returns it. The caller frees it. Returns NULL for any other table. */
static Troupe__Cluster__ClusterTable *gossip_take(struct sh_gossip *gossip, struct rt_bytes packed)
{
	Troupe__Cluster__ClusterTable *table =
		pr_validate_unpack(&troupe__cluster__cluster_table__descriptor, NULL, packed);
	if (table == NULL || table->state == NULL || table->version <= gossip->version) {
		troupe__cluster__cluster_table__free_unpacked(table, NULL);
		return NULL;
	}
	gossip_remember(gossip, table->version, packed);
	return table;
}

static bool gossip_runs_in(const struct sh_region *region)
{
	return region->options.wire != NULL && rt_thread_index(region->host.thread) == 0;
}

void sh_gossip_open(struct sh_region *region)
{
	struct ps_store *store = region->options.host.store;
	struct rt_bytes row = {0};
	if (gossip_runs_in(region) &&
		ps_store_meta_get(store, rt_bytes_str(SH_TABLE_KEY), &row, NULL) == RT_OK) {
		troupe__cluster__cluster_table__free_unpacked(
			gossip_take(&region->gossip, row), NULL);
		rt_bytes_free(row);
	}
}

void sh_gossip_done(struct sh_region *region)
{
	rt_bytes_free(region->gossip.frame);
}

void sh_gossip_table(struct sh_region *region, uint64_t version, struct rt_bytes packed)
{
	if (gossip_runs_in(region)) {
		gossip_remember(&region->gossip, version, packed);
		region->gossip.send_at_ms = sh_region_now_ms(region) + SILENCE_MS;
	}
}

void sh_gossip_frame(struct sh_region *region, struct rt_bytes packed)
{
	Troupe__Cluster__ClusterTable *table =
		gossip_runs_in(region) ? gossip_take(&region->gossip, packed) : NULL;
	if (table != NULL) {
		sh_region_put_meta(region, rt_bytes_str(SH_TABLE_KEY), packed);
		region->options.members(region->options.arg, table->state);
		troupe__cluster__cluster_table__free_unpacked(table, NULL);
	}
}

void sh_gossip_tick(struct sh_region *region, uint64_t now_ms)
{
	struct sh_gossip *gossip = &region->gossip;
	const struct sh_wire *wire = region->options.wire;
	if (gossip->send_at_ms == 0) {
		gossip->send_at_ms = now_ms + SILENCE_MS;
	}
	if (gossip->version == 0 || now_ms < gossip->send_at_ms) {
		return;
	}
	gossip->send_at_ms = now_ms + REPEAT_MS;
	for (uint32_t i = 0; i < region->report.up_count; i++) {
		/* A send error is ignored, because the frame is sent again after REPEAT_MS. */
		(void)wire->send(wire->arg, region->report.up[i], SH_LANE_CALL, gossip->frame);
	}
}
