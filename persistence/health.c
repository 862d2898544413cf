/* health.c - keeps the failed reads and the current ailment of a store. */
#include "persistence/health.h"

#include <stdio.h>

#include "persistence/db.h"
#include "runtime/base/log.h"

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

void ps_health_note_symptom(struct ps_store *store, enum ps_ailment ailment, uint64_t now_ms)
{
	atomic_store(&store->health.ailment, ailment);
	atomic_store(&store->health.until_ms, now_ms + PS_RECOVERY_MS);
}

enum ps_ailment ps_health_ailment(const struct ps_store *store, uint64_t now_ms)
{
	if (atomic_load(&store->health.has_damage_text)) {
		return PS_DAMAGED;
	}
	return now_ms < atomic_load(&store->health.until_ms) ? atomic_load(&store->health.ailment)
							     : PS_WELL;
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
