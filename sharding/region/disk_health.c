/*
 * disk_health.c - detects a disk that hangs, fails or is slow, so that other nodes can lead.
 *
 * Slowness is relative. A leader's write *races* with the writes of its followers, and loses if
 * they commit the records long before it finishes. So a majority of disks can never count as slow.
 * Hangs are measured in ticks, because a paused process must not blame its disk.
 */
#include "runtime/base/log.h"
#include "sharding/region/region_core.h"

#define TICK_MAX_MS   250u
/* a local write counts as hung after this, if the followers have committed its records */
#define OUTRUN_MS     2000u
/* A write that the followers have not committed counts as hung after this long. */
#define STUCK_MS      5000u
/* replaces STUCK_MS while the writer waits for the indexer or a checkpoint */
#define HELD_MS       30000u
#define BLOCKED_MS    2500u /* a read counts as hung after this */
#define SLOWER_TIMES  4u
#define SLOWER_MS     100u
#define LOST_RACES    5u
#define LOST_MS       3000u
#define STILL_SLOW_MS 1000u

/* ---- writes ---- */

void sh_disk_submitted(struct sh_region *region, const void *round, const struct sh_group *led)
{
	struct sh_disk_health *disk = &region->disk;
	disk->rounds++;
	if (disk->race.round == NULL && led != NULL) {
		const struct sh_raft *raft = sh_replica_raft(led->replica);
		disk->race = (struct sh_race){.round = round,
			.group = led,
			.term = raft->term,
			.offset = raft->last,
			.stall_ns = ps_health_stall_ns(region->host.store),
			.began_ms = sh_region_now_ms(region)};
	}
}

void sh_disk_turn(struct sh_region *region)
{
	struct sh_race *race = &region->disk.race;
	if (race->round != NULL && race->limit_ms == 0) {
		const struct sh_raft *raft = sh_replica_raft(race->group->replica);
		if (raft->term == race->term && raft->commit >= race->offset) {
			race->limit_ms =
				(sh_region_now_ms(region) - race->began_ms) * SLOWER_TIMES +
				SLOWER_MS;
		}
	}
}

static void disk_end_race(struct sh_region *region, uint64_t now_ms)
{
	struct sh_disk_health *disk = &region->disk;
	const struct sh_race race = disk->race;
	disk->race.round = NULL;
	if (race.limit_ms == 0 || now_ms - race.began_ms <= race.limit_ms ||
		race.stall_ns != ps_health_stall_ns(region->host.store)) {
		disk->lost_races = 0;
		return;
	}
	disk->lost_since_ms = disk->lost_races++ == 0 ? race.began_ms : disk->lost_since_ms;
	disk->limit_ms = race.limit_ms;
	if (disk->lost_races >= LOST_RACES && now_ms - disk->lost_since_ms >= LOST_MS) {
		ps_health_note_symptom(region->host.store, PS_WRITES_SLOW, now_ms);
	}
}

void sh_disk_durable(struct sh_region *region, const void *round, uint64_t submitted_ms)
{
	struct sh_disk_health *disk = &region->disk;
	const uint64_t now_ms = sh_region_now_ms(region);
	disk->rounds--;
	disk->stuck_ms = disk->held_ms = 0;
	if (round == disk->race.round) {
		disk_end_race(region, now_ms);
	}
	/* A node with a sick disk leads no group, so it cannot compare its write times with its
	 * followers'. Compare with limit_ms instead, the time limit that applied when a write was
	 * last much slower than the followers'. */
	if (disk->ailment == PS_WELL || disk->limit_ms == 0 ||
		now_ms - submitted_ms <= disk->limit_ms) {
		disk->slow_since_ms = 0;
	} else if (disk->slow_since_ms == 0) {
		disk->slow_since_ms = submitted_ms;
	} else if (now_ms - disk->slow_since_ms >= STILL_SLOW_MS) {
		ps_health_note_symptom(region->host.store, PS_WRITES_SLOW, now_ms);
	}
}

/* ---- diagnosis ---- */

static enum ps_ailment disk_find_symptom(struct sh_region *region, uint64_t elapsed_ms)
{
	struct sh_disk_health *disk = &region->disk;
	const struct sh_race *race = &disk->race;
	const uint64_t failed_before = disk->failed_reads;
	disk->failed_reads = ps_health_io_errors(region->host.store);
	const uint64_t stall_ns = ps_health_stall_ns(region->host.store);
	disk->stuck_ms += disk->rounds > 0 ? elapsed_ms : 0;
	if (stall_ns != disk->stall_ns) {
		disk->stall_ns = stall_ns;
		disk->held_ms += disk->stuck_ms;
		disk->stuck_ms = 0;
	}
	const bool is_outrun =
		race->round != NULL && race->limit_ms != 0 && disk->stuck_ms > race->limit_ms;
	if (disk->stuck_ms >= (is_outrun ? OUTRUN_MS : STUCK_MS) || disk->held_ms >= HELD_MS) {
		return PS_WRITES_HANG;
	}
	if (rt_thread_index(region->host.thread) == 0 && region->host.reader != NULL &&
		ps_reader_blocked_ms(region->host.reader, elapsed_ms) >= BLOCKED_MS) {
		return PS_READS_HANG;
	}
	return disk->failed_reads != failed_before ? PS_READS_FAIL : PS_WELL;
}

static void disk_say(const struct sh_region *region, enum ps_ailment ailment)
{
	if (rt_thread_index(region->host.thread) != 0) {
		return; /* only thread 0 logs, once for the whole node */
	}
	if (ailment != PS_WELL) {
		rt_log(RT_LOG_WARN, "region",
			"the disk is sick: %s; other nodes lead the shards if they can",
			ps_ailment_text(ailment));
	} else {
		rt_log(RT_LOG_INFO, "region", "the disk is well again");
	}
}

void sh_disk_tick(struct sh_region *region, uint64_t now_ms)
{
	struct sh_disk_health *disk = &region->disk;
	const uint64_t elapsed_ms =
		now_ms - disk->ticked_ms < TICK_MAX_MS ? now_ms - disk->ticked_ms : TICK_MAX_MS;
	const enum ps_ailment symptom = disk_find_symptom(region, elapsed_ms);
	disk->ticked_ms = now_ms;
	if (symptom != PS_WELL) {
		ps_health_note_symptom(region->host.store, symptom, now_ms);
	}
	const enum ps_ailment before = disk->ailment;
	disk->ailment = ps_health_ailment(region->host.store, now_ms);
	disk->sick_ms =
		before != PS_WELL && disk->ailment != PS_WELL ? disk->sick_ms + elapsed_ms : 0;
	/* Wait before giving up leadership, because the peers' disks may be sick too. The peers
	 * notice that within a tick, and the disks recover at slightly different times. */
	disk->gives_up =
		region->count > 0 && ps_health_is_acute(region->host.store, now_ms) &&
		disk->sick_ms >= TICK_MAX_MS + 2 * sh_replica_raft(region->groups[0].replica)
							       ->settings.heartbeat_ms;
	if (disk->ailment == before) {
		return;
	}
	disk_say(region, disk->ailment);
	if (disk->ailment == PS_WELL) {
		disk->lost_races = 0;
		disk->limit_ms = 0;
	}
	sh_report_soon(region);
	sh_serve_set_all_behind(region);
}
