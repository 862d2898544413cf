/* merge.c - writes merged files, and removes the files that they cover. */
#include "persistence/backup/merge.h"

#include "persistence/backup/storage.h"
#include "proto/buffer_fields.h"

#define BLOCK_BYTES ((size_t)384 * 1024)

struct merging {
	struct ps_backup *backup;
	const atomic_bool *stop;
	uint32_t log;
	struct pr_buffer block;
	rt_err err;
	struct rt_errinfo *info;
};

static rt_err merging_flush(struct merging *merging)
{
	const struct rt_bytes records = rt_bytes_of(merging->block.data, merging->block.size);
	merging->block.size = 0;
	return *merging->stop          ? RT_E_CLOSED
	       : merging->block.failed ? RT_E_NOMEM
	       : records.size == 0
		       ? RT_OK
		       : ps_backup_add(merging->backup, merging->log, records, merging->info);
}

static bool merging_take(void *arg, uint64_t offset, struct rt_bytes record)
{
	struct merging *merging = arg;
	(void)offset;
	if (merging->block.size + record.size > BLOCK_BYTES) {
		merging->err = merging_flush(merging);
	}
	pr_buffer_bytes(&merging->block, PS_PART_RECORD, record);
	return merging->err == RT_OK;
}

static rt_err merging_write(struct merging *merging, uint32_t from, uint32_t upto)
{
	struct ps_backup *backup = merging->backup;
	RT_TRY(ps_backup_load_range(backup, from - 1, upto, merging->info));
	RT_TRY(ps_backup_begin_merged(backup, merging->info));
	for (merging->log = 0; merging->log < backup->log_count; merging->log++) {
		RT_TRY(ps_backup_read(backup, merging->log,
			backup->parts[0].ends[merging->log].offset + 1, merging_take, merging,
			merging->info));
		RT_TRY(merging->err);
		RT_TRY(merging_flush(merging));
	}
	const struct ps_backup_part *last = ps_backup_last(backup);
	return ps_backup_finish(backup, last->time_ms, last->ends, merging->info);
}

/* Returns true if the parts `from` to `upto` are in several files, which are small together. */
static bool merging_is_worthwhile(const struct ps_listing *listing, uint32_t from, uint32_t upto)
{
	uint64_t bytes = 0, count = 0;
	for (uint32_t number = from; number <= upto; count++) {
		const struct ps_listed *file = ps_listing_find(listing, number, false);
		if (file == NULL || file->from != number || file->number > upto) {
			return false;
		}
		bytes += file->bytes;
		number = file->number + 1;
	}
	return count > 1 && bytes <= PS_MERGE_BYTES_MAX;
}

static rt_err merging_write_all(struct merging *merging, uint32_t first, uint32_t newest)
{
	const struct ps_listing *listing = &merging->backup->files->listing;
	for (uint32_t done = first, upto; newest - done > PS_MERGE_SMALL - done % PS_MERGE_SMALL;
		done = upto) {
		upto = done - done % PS_MERGE_LARGE + PS_MERGE_LARGE;
		const bool large = (done == first || done % PS_MERGE_LARGE == 0) && upto < newest &&
				   merging_is_worthwhile(listing, done + 1, upto);
		upto = large ? upto : done - done % PS_MERGE_SMALL + PS_MERGE_SMALL;
		if (large || merging_is_worthwhile(listing, done + 1, upto)) {
			RT_TRY(merging_write(merging, done + 1, upto));
		}
	}
	return RT_OK;
}

/* Leaves the files of earlier sets to their expiry, because they may have another key. */
static rt_err merging_remove_covered(const struct merging *merging, uint32_t first, uint32_t newest)
{
	struct ps_backup *backup = merging->backup;
	const struct ps_listing *listing = &backup->files->listing;
	const struct ps_listed *verified = NULL;
	for (uint32_t i = 0; i < listing->count && !*merging->stop; i++) {
		const struct ps_listed *file = &listing->files[i];
		const struct ps_listed *merged =
			file->covered ? ps_listing_find(listing, file->from, false) : NULL;
		if (merged == NULL || merged->from <= first || merged->number >= newest) {
			continue;
		}
		if (merged != verified) {
			RT_TRY(ps_backup_load_range(
				backup, merged->from - 1, merged->number + 1, merging->info));
			RT_TRY(ps_backup_verify(backup, 1, merging->info));
			verified = merged;
		}
		RT_TRY(ps_storage_remove(backup, file, merging->info));
	}
	return verified != NULL ? ps_storage_sync(backup, merging->info) : RT_OK;
}

rt_err ps_backup_merge(struct ps_backup *backup, const atomic_bool *stop, struct rt_errinfo *info)
{
	struct merging merging = {.backup = backup, .stop = stop, .info = info};
	const uint32_t first = ps_backup_last(backup)->generation.first,
		       newest = ps_backup_last(backup)->number;
	struct rt_errinfo why = {0};
	/* Merged files make a restore faster even if the small ones cannot be removed. */
	const rt_err removed = merging_remove_covered(&merging, first, newest);
	merging.info = &why;
	const rt_err err =
		removed != RT_E_CORRUPT ? merging_write_all(&merging, first, newest) : RT_OK;
	pr_buffer_clear(&merging.block);
	return err == RT_OK ? removed : rt_errinfo_set(info, err, "%s", why.text);
}
