/* health.c - keeps the failed reads and the current ailment of a store. */
#include "persistence/health.h"

#include <stdio.h>

#include "persistence/db.h"
#include "runtime/base/log.h"

#define ACUTE_MS     5000u
#define LASTS_MS     10000u
#define LASTS_MAX_MS 640000u
#define RELAPSE_MS   600000u /* after the end of the last ailment */

void ps_health_note_read(struct ps_store *store, uint32_t shard, rt_err err, const char *why)
{
	struct ps_health *health = &store->health;
	char place[24] = "";
	if (err != RT_E_IO && err != RT_E_CORRUPT) {
		return;
	}
	if (shard != PS_NO_SHARD) {
		snprintf(place, sizeof(place), "shard %u: ", shard);
	}
	if (err == RT_E_CORRUPT && !atomic_exchange(&health->is_damaged, true)) {
		snprintf(health->damage, sizeof(health->damage), "%s%s", place, why);
		atomic_store(&health->has_damage_text, true);
	}
	const uint64_t count = atomic_fetch_add(&health->failed_reads, 1) + 1;
	if ((count & (count - 1)) == 0) { /* A reader may retry without a pause. */
		rt_log(RT_LOG_WARN, "store", "failed read number %llu: %s%s",
			(unsigned long long)count, place, why);
	}
}

uint64_t ps_health_failed_reads(const struct ps_store *store)
{
	return atomic_load(&store->health.failed_reads);
}

const char *ps_health_damage(const struct ps_store *store)
{
	return atomic_load(&store->health.has_damage_text) ? store->health.damage : "";
}

uint64_t ps_health_stall_ns(const struct ps_store *store)
{
	return atomic_load(&store->counts.stall_ns);
}

/* A node that leads nothing reads little, so a disk that stays bad seems to recover. */
void ps_health_note_symptom(struct ps_store *store, enum ps_ailment ailment, uint64_t now_ms)
{
	struct ps_health *health = &store->health;
	const uint64_t lasts_ms = atomic_load(&health->lasts_ms);
	atomic_store(&health->ailment, ailment);
	const uint64_t ended_ms = atomic_exchange(&health->symptom_ms, now_ms) + lasts_ms;
	if (lasts_ms == 0 || now_ms >= ended_ms + RELAPSE_MS) {
		atomic_store(&health->lasts_ms, LASTS_MS);
	} else if (now_ms >= ended_ms && lasts_ms < LASTS_MAX_MS) {
		atomic_store(&health->lasts_ms, 2 * lasts_ms);
	}
}

enum ps_ailment ps_health_ailment(const struct ps_store *store, uint64_t now_ms)
{
	const struct ps_health *health = &store->health;
	const uint64_t lasts_ms = atomic_load(&health->lasts_ms);
	if (atomic_load(&health->has_damage_text)) {
		return PS_DAMAGED;
	}
	return lasts_ms != 0 && now_ms < atomic_load(&health->symptom_ms) + lasts_ms
		       ? atomic_load(&health->ailment)
		       : PS_WELL;
}

bool ps_health_is_acute(const struct ps_store *store, uint64_t now_ms)
{
	const enum ps_ailment ailment = ps_health_ailment(store, now_ms);
	return ailment == PS_DAMAGED ||
	       (ailment != PS_WELL && now_ms < atomic_load(&store->health.symptom_ms) + ACUTE_MS);
}

const char *ps_ailment_text(enum ps_ailment ailment)
{
	static const char *const texts[] = {[PS_WELL] = "",
		[PS_WRITES_SLOW] = "its writes are far slower than those of the other nodes",
		[PS_WRITES_HANG] = "its writes hang",
		[PS_READS_HANG] = "its reads hang",
		[PS_READS_FAIL] = "its reads fail",
		[PS_DAMAGED] = "its data is damaged"};
	return texts[ailment];
}
