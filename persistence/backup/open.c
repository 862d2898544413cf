/* open.c - finds the parts of a backup, and reads their headers and block tables. */
#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>

#include "persistence/backup/merge.h"
#include "persistence/backup/storage.h"
#include "persistence/files.h"
#include "runtime/base/array.h"

/* A listing is not atomic, and a merge can overtake it, so a file counts as missing only after so
 * many attempts. */
#define LOAD_ATTEMPTS 4u

/* The state of reading one part of a backup from its file. */
struct finding {
	struct ps_backup *backup;
	struct ps_backup_part part;
	struct ps_part_head head;
	bool alone;    /* the previous part is not loaded */
	uint64_t left; /* bytes from the start of the part to the end of the file */
};

rt_err ps_backup_new(const char *path, bool is_dir, struct ps_backup **out, struct rt_errinfo *info)
{
	const size_t shortest = ps_bucket_is_url(path) ? strlen("s3://") : 1;
	struct ps_storage *storage = NULL;
	char *trimmed = RT_MUST(strdup(path));
	for (size_t size = strlen(path); size > shortest && trimmed[size - 1] == '/'; size--) {
		trimmed[size - 1] = '\0';
	}
	const rt_err err = ps_storage_open(trimmed, &storage, info);
	if (err != RT_OK) {
		free(trimmed);
		return err;
	}
	struct ps_backup *backup = RT_MUST(calloc(1, sizeof(*backup)));
	backup->path = trimmed;
	backup->is_dir = is_dir;
	backup->files = RT_MUST(malloc(sizeof(*backup->files)));
	*backup->files = (struct ps_backup_files){.storage = storage,
		.packed = RT_MUST(malloc(PS_PART_STORED_MAX)),
		.plain = RT_MUST(malloc(PS_PART_PLAIN_MAX))};
	*out = backup;
	return RT_OK;
}

void ps_backup_part_done(struct ps_backup_part *part)
{
	ps_storage_release(part);
	free(part->ends);
	free(part->blocks);
	free(part->earlier);
	free(part->path);
	*part = (struct ps_backup_part){0};
}

void ps_backup_drop_parts(struct ps_backup *backup)
{
	while (backup->part_count > 0) {
		ps_backup_part_done(&backup->parts[--backup->part_count]);
	}
	ps_storage_forget(backup->files->storage);
}

void ps_backup_close(struct ps_backup *backup)
{
	if (backup == NULL) {
		return;
	}
	struct ps_backup_files *files = backup->files;
	ps_backup_give_up(backup);
	ps_backup_drop_parts(backup);
	ps_storage_close(files->storage);
	explicit_bzero(&backup->masters, sizeof(backup->masters));
	free(files->listing.files);
	ps_cipher_free(files->cipher);
	ZSTD_freeCCtx(files->packer);
	ZSTD_freeDCtx(files->unpacker);
	free(files->packed);
	free(files->plain);
	free(files);
	free(backup->parts);
	free(backup->path);
	free(backup);
}

const struct ps_backup_part *ps_backup_last(const struct ps_backup *backup)
{
	return backup->part_count > 0 ? &backup->parts[backup->part_count - 1] : NULL;
}

static struct ps_backup_end *backup_copy_ends(const struct ps_backup *backup)
{
	const struct ps_backup_part *last = ps_backup_last(backup);
	struct ps_backup_end *ends = RT_MUST(calloc(backup->log_count + 1u, sizeof(*ends)));
	if (last != NULL) {
		memcpy(ends, last->ends, backup->log_count * sizeof(*ends));
	}
	return ends;
}

struct ps_backup_part ps_backup_new_part(
	const struct ps_backup *backup, const struct ps_listed *file)
{
	const struct ps_backup_part *last = ps_backup_last(backup);
	return (struct ps_backup_part){.number = file->number,
		.traits = {.merged_from = file->from < file->number ? file->from : 0,
			.is_full_copy = file->is_full_copy},
		.bytes = PS_PART_HEAD,
		.ends = backup_copy_ends(backup),
		.path = backup->is_dir ? ps_names_part_path(backup->path, file)
				       : RT_MUST(strdup(backup->path)),
		.at = backup->is_dir || last == NULL ? 0 : last->at + last->bytes};
}

/* ---- one part ---- */

static rt_err finding_read_at(
	struct finding *finding, uint64_t at, void *to, size_t size, struct rt_errinfo *info)
{
	return ps_storage_read(finding->backup->files->storage, &finding->part, PS_READ_EXACT, at,
		(struct iovec){to, size}, info);
}

/* Reads and decodes the part's header. Returns RT_E_AGAIN if the part is unfinished. */
static rt_err finding_read_head(struct finding *finding, struct rt_errinfo *info)
{
	static const uint8_t zeroes[PS_PART_HEAD];
	const struct ps_backup_part *part = &finding->part;
	uint8_t bytes[PS_PART_HEAD] = {0};
	size_t size = finding->left < sizeof(bytes) ? (size_t)finding->left : sizeof(bytes);
	/* If the backup is a directory, a part's file gets its final name only when it is finished,
	 * so an unfinished part under such a name is corrupt. */
	bool alone = finding->backup->is_dir;
	RT_TRY(finding_read_at(finding, part->at, bytes, size, info));
	if (!alone && finding->left <= sizeof(bytes) && memcmp(bytes, zeroes, sizeof(bytes)) == 0) {
		return RT_E_AGAIN;
	}
	rt_err err = ps_part_head_decode(bytes, &finding->head, info);
	if (err == RT_OK && finding->head.size == 0) {
		return alone ? rt_errinfo_set(info, RT_E_CORRUPT, "the file was never finished")
			     : RT_E_AGAIN;
	}
	return err == RT_E_NOTFOUND && (alone || part->number > 1) ? RT_E_CORRUPT : err;
}

static rt_err finding_check_head(const struct finding *finding, struct rt_errinfo *info)
{
	const struct ps_part_head *head = &finding->head;
	const struct ps_backup *backup = finding->backup;
	const struct ps_backup_part *last = ps_backup_last(backup);
	const bool full = head->number == head->generation.first;
	if (!full && !backup->is_dir && last == NULL) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"this incremental file has only what was new in backup %u; pass the "
			"directory with all backup files instead",
			head->number);
	}
	const bool follows = last == NULL
				     ? full || finding->alone
				     : head->before_crc == last->crc &&
					       head->log_count == backup->log_count && !full &&
					       head->traits.has_master == last->traits.has_master &&
					       head->key.set == last->key.set &&
					       head->key.fingerprint == last->key.fingerprint;
	const struct ps_backup_traits *named = &finding->part.traits;
	const bool fits_name =
		head->number == finding->part.number &&
		head->traits.merged_from == named->merged_from &&
		(head->traits.is_full_copy == named->is_full_copy || !backup->is_dir);
	if (!fits_name || !follows) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"the file does not follow the previous backup: it is number %u of cluster "
			"%s",
			head->number, head->cluster);
	}
	if (head->size > finding->left || (backup->is_dir && head->size < finding->left)) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"the file has %" PRIu64 " bytes instead of %" PRIu64, finding->left,
			head->size);
	}
	return RT_OK;
}

static rt_err finding_read_table(struct finding *finding, struct rt_errinfo *info)
{
	const struct ps_part_head *head = &finding->head;
	struct ps_backup_part *part = &finding->part;
	/* Read the longest possible padding too, which saves a request to a bucket. */
	const uint64_t least = ps_part_table_size(head), size = least + PS_PART_HEAD;
	uint8_t *bytes = RT_MUST(calloc(1, size));
	rt_err err = finding_read_at(finding, part->at + head->size - size, bytes, size, info);
	const uint64_t zeroes = rt_get_le(bytes + size - 4, 4);
	const bool fits = zeroes < PS_PART_HEAD && zeroes + size <= head->size;
	const struct rt_bytes table =
		fits ? rt_bytes_of(bytes + PS_PART_HEAD - zeroes, zeroes + least)
		     : (struct rt_bytes){0};
	if (err == RT_OK && (!fits || ps_part_crc(table) != head->table_crc)) {
		err = rt_errinfo_set(info, RT_E_CORRUPT, "the block table's checksum is wrong");
	} else if (err == RT_OK && !ps_part_table_decode(table, head, finding->alone, part)) {
		err = rt_errinfo_set(info, RT_E_CORRUPT, "the block table is inconsistent");
	}
	free(bytes);
	return err;
}

static rt_err finding_read(struct finding *finding, struct rt_errinfo *info)
{
	struct ps_backup *backup = finding->backup;
	struct ps_backup_part *part = &finding->part;
	RT_TRY(finding_read_head(finding, info));
	if (!backup->is_dir && ps_backup_last(backup) == NULL) {
		/* A single file may hold the full backup of any set, so accept the part number in
		 * its header. */
		part->number = finding->head.number;
	}
	RT_TRY(finding_check_head(finding, info));
	if (ps_backup_last(backup) == NULL) {
		backup->log_count = finding->head.log_count;
		memcpy(backup->cluster, finding->head.cluster, sizeof(backup->cluster));
		free(part->ends);
		part->ends = backup_copy_ends(backup);
	}
	part->time_ms = finding->head.time_ms;
	part->crc = finding->head.crc;
	part->key = finding->head.key;
	part->generation = finding->head.generation;
	part->traits = finding->head.traits;
	/* The parts that were written during a full copy still name the previous set. */
	if (ps_backup_last(backup) != NULL &&
		ps_backup_last(backup)->generation.first >= part->generation.first) {
		part->generation = ps_backup_last(backup)->generation;
	} else if (part->number == part->generation.first) {
		part->generation.time_ms = part->time_ms;
	}
	return finding_read_table(finding, info);
}

/* Reads a part, and appends it to backup->parts. Returns RT_E_AGAIN if it does not exist. */
static rt_err backup_find_part(
	struct ps_backup *backup, const struct ps_listed *file, bool alone, struct rt_errinfo *info)
{
	if (file == NULL) {
		return RT_E_AGAIN;
	}
	struct finding finding = {
		.backup = backup, .part = ps_backup_new_part(backup, file), .alone = alone};
	const struct ps_backup_part *part = &finding.part;
	rt_err err = RT_E_AGAIN;
	if (file->bytes > part->at || backup->is_dir) {
		finding.left = file->bytes - part->at;
		err = finding_read(&finding, info);
		backup->unfinished = err == RT_E_AGAIN;
	}
	if (err == RT_OK) {
		RT_ARRAY_GROW(backup->parts, backup->part_cap, backup->part_count + 1);
		backup->parts[backup->part_count++] = finding.part;
		return RT_OK;
	}
	if (err == RT_E_CORRUPT) {
		(void)rt_errinfo_wrap(
			info, err, "%s: backup %u is damaged", part->path, part->number);
	} else if (err == RT_E_NOTFOUND || err == RT_E_VERSION) {
		(void)rt_errinfo_wrap(info, err, "%s", part->path);
	}
	ps_backup_part_done(&finding.part);
	return err;
}

/* ---- a backup set ---- */

static rt_err backup_load_file(struct ps_backup *backup, uint32_t most, struct rt_errinfo *info)
{
	rt_err err = RT_OK;
	for (uint32_t last = 0; err == RT_OK && (last == 0 || last < most);) {
		const struct ps_listed file = {.from = last + 1,
			.number = last + 1,
			.bytes = ps_file_size(backup->path, "")};
		err = backup_find_part(backup, &file, false, info);
		last = err == RT_OK ? ps_backup_last(backup)->number : last;
	}
	return err == RT_E_AGAIN ? RT_OK : err;
}

static rt_err backup_lacks(const struct ps_backup *backup, uint32_t number, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_AGAIN,
		"%s/%06u" PS_PART_ENDING " is missing, and the later backup files depend on it. %s",
		backup->path, number,
		ps_bucket_is_url(backup->path)
			? "Put it back, or begin a new set with troupe backup --full"
			: "If it was moved on purpose, pass --moved to troupe backup; all other "
			  "commands need it back");
}

/* Loads the parts `first` to `last`. Unless `alone` is set, `first` is a full backup. */
static rt_err backup_load_parts(struct ps_backup *backup, uint32_t first, uint32_t last, bool alone,
	struct rt_errinfo *info)
{
	ps_backup_drop_parts(backup);
	for (uint32_t number = first; number <= last; number = ps_backup_last(backup)->number + 1) {
		const struct ps_listed *file =
			ps_listing_find(&backup->files->listing, number, number == first && !alone);
		const rt_err err = backup_find_part(backup, file, number == first && alone, info);
		RT_TRY(err == RT_E_AGAIN ? backup_lacks(backup, number, info) : err);
	}
	return RT_OK;
}

rt_err ps_backup_load_range(
	struct ps_backup *backup, uint32_t before, uint32_t last, struct rt_errinfo *info)
{
	backup->newest_only = false;
	return backup_load_parts(backup, before, last, true, info);
}

rt_err ps_backup_load_one(
	struct ps_backup *backup, uint32_t number, bool full, struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	const struct ps_listing *listing = &files->listing;
	ps_backup_drop_parts(backup);
	backup->newest_only = false;
	ps_cipher_free(files->cipher);
	files->cipher = NULL;
	rt_err err = backup_find_part(backup, ps_listing_find(listing, number, full), true, info);
	for (uint32_t i = 0; err != RT_OK && i < (err == RT_E_AGAIN ? LOAD_ATTEMPTS : 1); i++) {
		RT_TRY(ps_storage_list(backup, info));
		if (number == listing->highest + 1) {
			return RT_E_AGAIN;
		}
		err = backup_find_part(backup, ps_listing_find(listing, number, full), true, info);
	}
	return err != RT_E_AGAIN
		       ? err
		       : rt_errinfo_set(info, RT_E_NOTFOUND, "%s/%06u" PS_PART_ENDING " is missing",
				 backup->path, number);
}

/* Returns the number of the full backup that a part builds on. A part that was written during a full
 * copy outlives the set that it names, and then builds on that copy. */
static uint32_t backup_find_first(
	const struct ps_listing *listing, const struct ps_backup_part *part)
{
	const uint32_t named = part->generation.first;
	const bool has_named = ps_listing_find(listing, named, true) != NULL;
	for (uint32_t i = 0; !has_named && i < listing->count; i++) {
		const struct ps_listed *file = &listing->files[i];
		if (file->is_full_copy && !file->covered && file->number > named &&
			file->number <= part->number) {
			return file->number;
		}
	}
	return named;
}

/* Loads a backup directory. Reads the last part first, because only its header says with which part
 * its backup set begins. Returns RT_E_AGAIN if a file is missing. */
static rt_err backup_load_dir(struct ps_backup *backup, uint32_t most, struct rt_errinfo *info)
{
	const struct ps_listing *listing = &backup->files->listing;
	ps_backup_drop_parts(backup);
	RT_TRY(ps_storage_list(backup, info));
	const uint32_t last = listing->highest < most ? listing->highest : most;
	if (last == 0) {
		return RT_OK;
	}
	const rt_err err = backup_load_parts(backup, last, last, true, info);
	if (err == RT_E_AGAIN) {
		return rt_errinfo_set(info, err,
			"%s/%06u" PS_PART_ENDING " is missing: it has expired, or was moved away",
			backup->path, last);
	}
	return err != RT_OK || backup->newest_only
		       ? err
		       : backup_load_parts(backup, backup_find_first(listing, &backup->parts[0]),
				 last, false, info);
}

rt_err ps_backup_load(struct ps_backup *backup, uint32_t most, struct rt_errinfo *info)
{
	rt_err err = backup->is_dir ? RT_E_AGAIN : backup_load_file(backup, most, info);
	backup->files->most = most;
	for (uint32_t i = 0; err == RT_E_AGAIN && i < LOAD_ATTEMPTS; i++) {
		err = backup_load_dir(backup, most, info);
	}
	return err == RT_E_AGAIN ? RT_E_CORRUPT : err;
}

rt_err ps_backup_refresh(struct ps_backup *backup, struct rt_errinfo *info)
{
	RT_ASSERT(backup->is_dir);
	ps_backup_give_up(backup);
	return ps_backup_load(backup, UINT32_MAX, info);
}

static rt_err backup_confirm_once(struct ps_backup *backup, bool whole, struct rt_errinfo *info)
{
	const struct ps_listing *listing = &backup->files->listing;
	const struct ps_backup_part *last = ps_backup_last(backup);
	RT_TRY(ps_storage_list(backup, info));
	RT_TRY(ps_backup_check_unsealed(backup, info));
	if (listing->highest > last->number) {
		return rt_errinfo_set(info, RT_E_FENCED,
			"%s: another troupe backup is writing there", backup->path);
	}
	for (uint32_t number = last->generation.first; whole && number <= last->number;) {
		const struct ps_listed *file = ps_listing_find(listing, number, false);
		if (file == NULL || (file->is_full_copy && number != last->generation.first)) {
			return backup_lacks(backup, number, info);
		}
		number = file->number + 1;
	}
	return RT_OK;
}

/* A name does not tell a full backup from the incremental part whose full copy is lost. */
static rt_err backup_confirm_first(struct ps_backup *backup, struct rt_errinfo *info)
{
	const uint32_t first = ps_backup_last(backup)->generation.first;
	const struct ps_listed *file = ps_listing_find(&backup->files->listing, first, true);
	struct finding finding = {
		.backup = backup, .part = ps_backup_new_part(backup, file), .left = file->bytes};
	rt_err err = finding_read_head(&finding, info);
	if (err == RT_OK &&
		(finding.head.generation.first != first || finding.head.size != file->bytes)) {
		err = rt_errinfo_set(info, RT_E_CORRUPT, "the file is not a complete full backup");
	}
	if (err == RT_E_CORRUPT) {
		(void)rt_errinfo_wrap(info, err,
			"set %u cannot be restored, so begin a new one with --full: %s", first,
			finding.part.path);
	}
	ps_backup_part_done(&finding.part);
	return err;
}

rt_err ps_backup_confirm(struct ps_backup *backup, bool whole, struct rt_errinfo *info)
{
	rt_err err = backup->is_dir && backup->part_count > 0 ? RT_E_AGAIN : RT_OK;
	for (uint32_t i = 0; err == RT_E_AGAIN && i < LOAD_ATTEMPTS; i++) {
		err = backup_confirm_once(backup, whole, info);
		err = err == RT_OK && whole ? backup_confirm_first(backup, info) : err;
	}
	return err == RT_E_AGAIN ? RT_E_CORRUPT : err;
}

/* Returns true unless the part with this index is fully merged, or in too large a window. */
static bool backup_may_merge(const struct ps_backup *backup, uint32_t index)
{
	const struct ps_backup_part *parts = backup->parts;
	const uint32_t count = parts[index].number - parts[index - 1].number;
	const uint32_t size = count == 1 ? PS_MERGE_SMALL : PS_MERGE_LARGE;
	uint64_t bytes = 0;
	for (uint32_t i = index > size ? index - size : 1;
		i < backup->part_count && i < index + size; i++) {
		bytes += (parts[i].number - 1) / size == (parts[index].number - 1) / size
				 ? parts[i].bytes
				 : 0;
	}
	return count <= PS_MERGE_SMALL && bytes <= PS_MERGE_BYTES_MAX;
}

/* Pins the newest parts first, because they are merged first. */
static rt_err backup_pin_once(struct ps_backup *backup, struct rt_errinfo *info)
{
	bool followed = false;
	for (uint32_t i = 0; backup->is_dir && i < backup->part_count; i++) {
		followed = followed || backup->parts[i].traits.follower != 0;
	}
	for (uint32_t i = backup->part_count - 1; followed && i > 0; i--) {
		RT_TRY(backup_may_merge(backup, i)
				? ps_storage_pin(backup->files->storage, &backup->parts[i], info)
				: RT_OK);
	}
	return RT_OK;
}

rt_err ps_backup_pin(struct ps_backup *backup, struct rt_errinfo *info)
{
	rt_err err = backup_pin_once(backup, info);
	for (uint32_t i = 1; err == RT_E_AGAIN && i < LOAD_ATTEMPTS; i++) {
		RT_TRY(ps_backup_load(backup, backup->files->most, info));
		err = backup->part_count > 0 ? backup_pin_once(backup, info) : err;
	}
	return err;
}

static rt_err backup_open(const char *path, uint32_t most, bool newest_only, struct ps_backup **out,
	struct rt_errinfo *info)
{
	struct stat file = {.st_mode = S_IFDIR};
	if (!ps_bucket_is_url(path) && stat(path, &file) != 0) {
		return errno == ENOENT ? rt_errinfo_set(info, RT_E_NOTFOUND,
						 "%s: there is no such file or directory", path)
				       : ps_file_failed(info, "open", path, -errno);
	}
	if (!S_ISDIR(file.st_mode) && !S_ISREG(file.st_mode)) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "%s is neither a file nor a directory", path);
	}
	struct ps_backup *backup = NULL;
	RT_TRY(ps_backup_new(path, S_ISDIR(file.st_mode), &backup, info));
	backup->newest_only = newest_only && backup->is_dir;
	rt_err err = ps_backup_load(backup, most, info);
	if (err == RT_OK && backup->part_count == 0) {
		err = rt_errinfo_set(
			info, RT_E_NOTFOUND, "%s has no backup that was completed", path);
	}
	if (err != RT_OK) {
		ps_backup_close(backup);
		return err;
	}
	*out = backup;
	return RT_OK;
}

rt_err ps_backup_open(
	const char *path, uint32_t most, struct ps_backup **out, struct rt_errinfo *info)
{
	return backup_open(path, most, false, out, info);
}

rt_err ps_backup_open_newest(const char *path, struct ps_backup **out, struct rt_errinfo *info)
{
	return backup_open(path, UINT32_MAX, true, out, info);
}

rt_err ps_backup_open_part(
	const char *path, uint32_t number, struct ps_backup **out, struct rt_errinfo *info)
{
	return backup_open(path, number, true, out, info);
}
