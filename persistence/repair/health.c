/* health.c - tracks a store's failed reads, and the problem that its disk currently has (its
 * ailment). */
#include "persistence/repair/health.h"

#include <ctype.h>
#include <stdio.h>

#include "persistence/db.h"
#include "runtime/base/log.h"

#define ACUTE_MS     5000u
#define LASTS_MS     10000u
#define LASTS_MAX_MS 640000u
/* A disk symptom this soon after the store was considered well again doubles the time for which the
 * store counts as sick. */
#define RELAPSE_MS   600000u

bool ps_health_find_file(const char *text, char out[PS_FILE_NAME_BYTES])
{
	for (const char *dot = text; (dot = strchr(dot, '.')) != NULL; dot++) {
		const int ending = strncmp(dot, ".sst", 4) == 0    ? 4
				   : strncmp(dot, ".blob", 5) == 0 ? 5
								   : 0;
		const char *name = dot;
		while (name > text && isdigit((unsigned char)name[-1])) {
			name--;
		}
		/* Skip files in tmp/, which are numbered separately from RocksDB's own files. */
		if (ending > 0 && name < dot &&
			(name - text < 4 || strncmp(name - 4, "tmp/", 4) != 0)) {
			snprintf(out, PS_FILE_NAME_BYTES, "%.*s", (int)(dot - name) + ending, name);
			return true;
		}
	}
	out[0] = '\0';
	return false;
}

static void health_add_damage(
	struct ps_health *health, uint32_t shard, const char *place, const char *why)
{
	struct ps_damage damage = {.shard = shard};
	const char *cause = strstr(why, "Corruption: ");
	/* RocksDB's error about a wrong checksum in a blob file does not say which file, so record
	 * "*.blob". */
	if (!ps_health_find_file(why, damage.file) && cause != NULL && strchr(cause, '/') == NULL &&
		strcasestr(cause, "blob") != NULL) {
		snprintf(damage.file, sizeof(damage.file), "*.blob");
	}
	snprintf(damage.text, sizeof(damage.text), "%s%s", place, why);
	uv_mutex_lock(&health->lock);
	uint32_t at = 0;
	while (at < health->damage_count && strcmp(health->damages[at].file, damage.file) != 0) {
		at++;
	}
	if (at == health->damage_count && at < PS_DAMAGES_MAX) {
		health->damages[at] = damage;
		health->damage_count++;
	}
	uv_mutex_unlock(&health->lock);
}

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
	if (err == RT_E_CORRUPT) {
		health_add_damage(health, shard, place, why);
	} else {
		health->io_errors++;
		uv_mutex_lock(&health->lock);
		snprintf(health->suspect, sizeof(health->suspect), "%s", why);
		uv_mutex_unlock(&health->lock);
	}
	const uint64_t count = atomic_fetch_add(&health->failed_reads, 1) + 1;
	if ((count & (count - 1)) == 0) { /* log only at powers of two: readers may retry quickly */
		rt_log(RT_LOG_WARN, "store", "failed read number %llu: %s%s",
			(unsigned long long)count, place, why);
	}
}

uint64_t ps_health_failed_reads(const struct ps_store *store)
{
	return atomic_load(&store->health.failed_reads);
}

uint64_t ps_health_io_errors(const struct ps_store *store)
{
	return store->health.io_errors;
}

const char *ps_health_damage(struct ps_store *store)
{
	static _Thread_local struct ps_damage oldest;
	if (ps_health_get_damage(store, 0, &oldest)) {
		return oldest.text;
	}
	for (uint32_t shard = 0; store->was_rebuilt && shard < store->log_count; shard++) {
		if (ps_health_is_rebuilding(store, shard)) {
			snprintf(oldest.text, sizeof(oldest.text),
				"shard %u: its index is being rebuilt from the log", shard);
			return oldest.text;
		}
	}
	return "";
}

uint32_t ps_health_count_damage(const struct ps_store *store)
{
	return store->health.damage_count;
}

bool ps_health_get_damage(struct ps_store *store, uint32_t index, struct ps_damage *out)
{
	struct ps_health *health = &store->health;
	uv_mutex_lock(&health->lock);
	const bool exists = index < health->damage_count;
	if (exists) {
		*out = health->damages[index];
	}
	uv_mutex_unlock(&health->lock);
	return exists;
}

bool ps_health_is_damaged(struct ps_store *store, uint32_t shard)
{
	struct ps_damage damage;
	for (uint32_t i = 0;
		i < store->health.damage_count && ps_health_get_damage(store, i, &damage); i++) {
		if (damage.shard == shard) {
			return true;
		}
	}
	return false;
}

void ps_health_forget_damage(struct ps_store *store, uint32_t index)
{
	struct ps_health *health = &store->health;
	uv_mutex_lock(&health->lock);
	RT_ASSERT(index < health->damage_count);
	health->damage_count--;
	memmove(&health->damages[index], &health->damages[index + 1],
		(health->damage_count - index) * sizeof(*health->damages));
	uv_mutex_unlock(&health->lock);
}

bool ps_health_is_rebuilding(const struct ps_store *store, uint32_t shard)
{
	return store->was_rebuilt && store->shards[shard].wipes == 0 &&
	       store->shards[shard].watermark < store->shards[shard].rebuild_upto;
}

uint64_t ps_health_stall_ns(const struct ps_store *store)
{
	return atomic_load(&store->counts.stall_ns);
}

/* A symptom soon after the last problem has ended doubles how long the disk counts as sick. A node
 * that has given up its shards reads little, so a disk that is still bad seems to recover. */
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
	if (health->damage_count > 0) {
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
		[PS_READS_SLOW] = "its reads are far slower than those of the other nodes",
		[PS_READS_HANG] = "its reads hang",
		[PS_READS_FAIL] = "its reads fail",
		[PS_DAMAGED] = "its data is damaged"};
	return texts[ailment];
}
