/* retention.c - decides when backup sets begin and expire, and removes the expired ones. */
#include "persistence/backup/retention.h"

#include "persistence/backup/storage.h"
#include "persistence/files.h"
#include "runtime/base/assert.h"

uint32_t ps_retention_oldest_kept(const struct ps_backup_part *part)
{
	return part->earlier_count > 0 ? part->earlier[0].first : part->generation.first;
}

/* Returns true if a new backup set is due. That includes the case that a wrong clock has dated the
 * current set far in the future, or that set would never be replaced. */
static bool retention_is_due(uint64_t keep_ms, uint64_t began_ms, uint64_t now_ms)
{
	const uint64_t age_ms = now_ms > began_ms ? now_ms - began_ms : began_ms - now_ms;
	return keep_ms != PS_RETENTION_FOREVER && age_ms >= keep_ms / PS_RETENTION_GENERATIONS;
}

/* Returns the oldest backup set to keep. A set expires once the next set, its successor, is keep_ms
 * old. The search goes from the oldest set, and stops at the first successor that is younger. So a
 * set that a wrong clock has dated in the past expires none of its predecessors early. A set dated
 * in the future is skipped, so that its successor decides. */
static uint32_t retention_find_oldest(
	const struct ps_backup_part *last, uint64_t keep_ms, uint64_t cluster_ms, uint64_t local_ms)
{
	const uint64_t now_ms = cluster_ms < local_ms ? cluster_ms : local_ms;
	uint32_t oldest = ps_retention_oldest_kept(last);
	for (uint32_t i = 1; i <= last->earlier_count; i++) {
		const struct ps_backup_generation *successor =
			i < last->earlier_count ? &last->earlier[i] : &last->generation;
		if (successor->time_ms > cluster_ms) {
			continue;
		}
		if (successor->time_ms > now_ms || now_ms - successor->time_ms < keep_ms) {
			break;
		}
		oldest = successor->first;
	}
	return oldest;
}

bool ps_retention_changes_key(
	const struct ps_retention *retention, const struct ps_backup_part *last)
{
	return retention->masters != NULL
		       ? !last->traits.has_master ||
				 last->key.fingerprint != retention->masters->fingerprints[0]
		       : retention->keys != NULL && last->key.set == 0;
}

struct ps_backup_plan ps_retention_plan(const struct ps_retention *retention,
	const struct ps_backup_part *last, uint64_t cluster_ms, uint64_t local_ms)
{
	struct ps_backup_plan plan = {.full = true,
		.oldest_kept = 1,
		.keys = retention->keys,
		.masters = retention->masters};
	if (last == NULL) {
		return plan;
	}
	const uint64_t keep_ms = retention->keep_ms;
	plan.full = retention->full || ps_retention_changes_key(retention, last) ||
		    retention_is_due(keep_ms, last->generation.time_ms, cluster_ms);
	plan.oldest_kept = keep_ms == 0
				   ? last->number + 1
				   : retention_find_oldest(last, keep_ms, cluster_ms, local_ms);
	return plan;
}

struct key_removal {
	const struct ps_backup_plan *plan;
	uint64_t set;
	bool dry_run;
	uint32_t count;
	rt_err err;
	struct rt_errinfo *info;
};

static void retention_see_key(void *arg, const char *name, uint64_t bytes)
{
	struct key_removal *removal = arg;
	const uint32_t number = ps_names_key_number(name, removal->set);
	(void)bytes;
	if (removal->err == RT_OK && number != 0 && number < removal->plan->oldest_kept) {
		removal->count++;
		removal->err = removal->dry_run
				       ? RT_OK
				       : ps_file_remove(removal->plan->keys, name, removal->info);
	}
}

/* Removes the keys first, because that makes every copy of their backup sets unreadable. */
rt_err ps_retention_remove(const struct ps_backup *backup, const struct ps_backup_plan *plan,
	bool dry_run, struct ps_retention_removed *out, struct rt_errinfo *info)
{
	const struct ps_backup_part *last = ps_backup_last(backup);
	const struct ps_listing *listing = &backup->files->listing;
	struct key_removal keys = {
		.plan = plan, .set = last->key.set, .dry_run = dry_run, .info = info};
	RT_ASSERT(
		backup->is_dir && (dry_run || plan->oldest_kept <= ps_retention_oldest_kept(last)));
	if (last->key.set != 0 && plan->keys != NULL) {
		RT_TRY(ps_storage_scan(plan->keys, retention_see_key, &keys, info));
		RT_TRY(keys.err);
	}
	struct ps_retention_removed removed = {.keys = keys.count};
	for (uint32_t i = 0; i < listing->count; i++) {
		const struct ps_listed *file = &listing->files[i];
		if (file->number < plan->oldest_kept) {
			RT_TRY(dry_run ? RT_OK : ps_storage_remove(backup, file, info));
			removed.parts++;
			removed.bytes += file->bytes;
		}
	}
	RT_TRY(dry_run || removed.parts == 0 ? RT_OK : ps_storage_sync(backup, info));
	*out = removed;
	return RT_OK;
}
