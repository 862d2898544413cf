/* write.c - locks a backup and adds a part to it. */
#include <stdio.h>
#include <sys/stat.h>

#include "persistence/backup/storage.h"
#include "proto/field.h"
#include "runtime/base/array.h"

#define LEVEL 1

bool ps_backup_is_dir(const char *path)
{
	struct stat file;
	if (ps_bucket_is_url(path)) {
		return true;
	}
	if (stat(path, &file) == 0) {
		return S_ISDIR(file.st_mode);
	}
	const char *slash = strrchr(path, '/');
	const char *name = slash != NULL ? slash + 1 : path;
	const char *dot = strrchr(name, '.');
	return dot == NULL || dot == name || dot[1] == '\0';
}

rt_err ps_backup_lock(
	const char *path, bool newest_only, struct ps_backup **out, struct rt_errinfo *info)
{
	struct stat file;
	bool there = stat(path, &file) == 0;
	if (path[0] == '\0' || (there && !S_ISDIR(file.st_mode) && !S_ISREG(file.st_mode))) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "\"%s\" is neither a file nor a directory", path);
	}
	struct ps_backup *backup = NULL;
	RT_TRY(ps_backup_new(path, ps_backup_is_dir(path), &backup, info));
	backup->newest_only = newest_only && backup->is_dir;
	rt_err err = ps_storage_lock(backup, info);
	err = err == RT_OK ? ps_backup_load(backup, UINT32_MAX, info) : err;
	if (err != RT_OK) {
		ps_backup_close(backup);
		return err;
	}
	*out = backup;
	return RT_OK;
}

/* ---- writing a part ---- */

static struct ps_part_head writing_head(const struct ps_backup *backup)
{
	const struct ps_backup_part *part = &backup->files->next;
	struct ps_part_head head = {.number = part->number,
		.log_count = backup->log_count,
		.block_count = part->block_count,
		.before_crc = backup->files->before_crc,
		.traits = part->traits,
		.crc = part->crc,
		.time_ms = part->time_ms,
		.generation = part->generation,
		.earlier_count = part->earlier_count,
		.key = part->key};
	memcpy(head.cluster, backup->cluster, sizeof(head.cluster));
	return head;
}

static rt_err writing_create(struct ps_backup *backup, struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	struct ps_part_head head = writing_head(backup);
	uint8_t bytes[PS_PART_HEAD];
	files->packer = files->packer != NULL ? files->packer : RT_MUST(ZSTD_createCCtx());
	ps_part_head_encode(&head, bytes);
	return ps_storage_create(backup, rt_bytes_of(bytes, sizeof(bytes)), info);
}

static bool writing_is_full(const struct ps_backup_part *part)
{
	return part->number == part->generation.first;
}

static void writing_list_earlier(
	struct ps_backup_part *part, struct ps_backup_generation generation, uint32_t oldest_kept)
{
	if (generation.first >= oldest_kept) {
		part->earlier[part->earlier_count++] = generation;
	}
}

/* Returns a new, empty part (one full or incremental backup) to follow the backup's last part. The
 * plan says whether it is a full backup, and which earlier backup sets it still lists as kept. */
static struct ps_backup_part writing_plan_part(
	const struct ps_backup *backup, const struct ps_backup_plan *plan)
{
	static const struct ps_backup_part none;
	const struct ps_backup_part *last = backup->part_count > 0 ? ps_backup_last(backup) : &none;
	struct ps_backup_part part = ps_backup_new_part(
		backup, &(struct ps_listed){.from = last->number + 1, .number = last->number + 1});
	part.generation = plan->adopts.first != 0 ? plan->adopts : last->generation;
	part.traits.follower = plan->follower;
	part.key = last->key;
	part.earlier = RT_MUST(calloc(last->earlier_count + 1ull, sizeof(*part.earlier)));
	for (uint32_t i = 0; i < last->earlier_count; i++) {
		writing_list_earlier(&part, last->earlier[i], plan->oldest_kept);
	}
	if ((plan->full || plan->adopts.first != 0) && last != &none) {
		RT_ASSERT(backup->is_dir);
		writing_list_earlier(&part, last->generation, plan->oldest_kept);
	}
	if (plan->full || last == &none) {
		part.generation = (struct ps_backup_generation){.first = part.number};
		memset(part.ends, 0, backup->log_count * sizeof(*part.ends));
	}
	return part;
}

static rt_err writing_get_key(
	struct ps_backup *backup, const char *keys, bool has_master, struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	if (!has_master && (keys == NULL || !writing_is_full(&files->next))) {
		RT_TRY(ps_backup_unlock(backup, keys, NULL, info));
		RT_ASSERT((keys != NULL) == (files->next.key.set != 0));
		return RT_OK;
	}
	ps_cipher_free(files->cipher);
	files->cipher = NULL;
	return has_master ? ps_keys_wrap(backup, &files->next, &files->cipher, info)
			  : ps_keys_create(keys, &files->next, &files->cipher, info);
}

rt_err ps_backup_begin(struct ps_backup *backup, const char *cluster, uint32_t log_count,
	const struct ps_backup_plan *plan, struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	RT_ASSERT(backup->part_count == 0 || backup->log_count == log_count);
	snprintf(backup->cluster, sizeof(backup->cluster), "%s", cluster);
	backup->log_count = log_count;
	backup->masters = plan->masters != NULL ? *plan->masters : backup->masters;
	files->before_crc = backup->part_count > 0 ? ps_backup_last(backup)->crc : 0;
	files->next = writing_plan_part(backup, plan);
	RT_TRY(writing_get_key(backup, plan->keys, plan->masters != NULL, info));
	return writing_create(backup, info);
}

/* Starts a substitute for the last part. It continues `before`, or is a full copy if that is NULL. */
static rt_err writing_begin_substitute(
	struct ps_backup *backup, const struct ps_backup_part *before, struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	const struct ps_backup_part *last = ps_backup_last(backup);
	const struct ps_listed file = {.from = before != NULL ? before->number + 1 : last->number,
		.number = last->number,
		.is_full_copy = before == NULL};
	struct ps_backup_part *part = &files->next;
	*part = ps_backup_new_part(backup, &file);
	part->traits.follower = last->traits.follower;
	part->crc = last->crc;
	part->key = last->key;
	part->generation = before != NULL ? last->generation
					  : (struct ps_backup_generation){.first = last->number};
	for (uint32_t i = 0; i < backup->log_count; i++) {
		part->ends[i] = before != NULL ? before->ends[i] : (struct ps_backup_end){0};
	}
	part->earlier = RT_MUST(calloc(last->earlier_count + 1ull, sizeof(*part->earlier)));
	for (uint32_t i = 0; i < last->earlier_count; i++) {
		writing_list_earlier(part, last->earlier[i], 0);
	}
	files->before_crc = before != NULL ? before->crc : 0;
	RT_TRY(writing_get_key(backup, NULL, last->traits.has_master, info));
	RT_ASSERT(part->key.fingerprint == last->key.fingerprint);
	return writing_create(backup, info);
}

rt_err ps_backup_begin_full_copy(struct ps_backup *backup, struct rt_errinfo *info)
{
	return writing_begin_substitute(backup, NULL, info);
}

rt_err ps_backup_begin_merged(struct ps_backup *backup, struct rt_errinfo *info)
{
	return writing_begin_substitute(backup, &backup->parts[0], info);
}

void ps_backup_give_up(struct ps_backup *backup)
{
	ps_storage_abandon(backup);
	ps_backup_part_done(&backup->files->next);
}

rt_err ps_backup_add(
	struct ps_backup *backup, uint32_t log, struct rt_bytes records, struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	struct ps_backup_part *part = &files->next;
	struct ps_backup_block block = {.at = part->at + part->bytes,
		.first = part->ends[log].offset + 1,
		.log = log,
		.plain_size = (uint32_t)records.size};
	struct rt_bytes last = {0}, record;
	for (struct rt_bytes rest = records; pr_item_next(&rest, PS_PART_RECORD, &record) == 1;) {
		last = record;
		block.count++;
	}
	if (block.count == 0) {
		return RT_OK;
	}
	if (records.size > PS_PART_PLAIN_MAX) {
		return rt_errinfo_set(info, RT_E_TOOLARGE,
			"a block of %zu bytes of records exceeds the limit of %u bytes",
			records.size, PS_PART_PLAIN_MAX);
	}
	size_t size = ZSTD_compressCCtx(files->packer, files->packed,
		ZSTD_COMPRESSBOUND(PS_PART_PLAIN_MAX), records.data, records.size, LEVEL);
	if (ZSTD_isError(size)) {
		return rt_errinfo_set(info, RT_E_NOMEM, "compress: %s", ZSTD_getErrorName(size));
	}
	if (files->cipher != NULL) {
		uint8_t place[PS_PART_PLACE_BYTES];
		RT_TRY(ps_cipher_encrypt(files->cipher, ps_part_block_place(part, &block, place),
			files->packed, &size, info));
	}
	block.size = (uint32_t)size;
	block.crc = ps_part_crc(rt_bytes_of(files->packed, size));
	RT_TRY(ps_storage_append(backup, rt_bytes_of(files->packed, size), info));
	RT_ARRAY_GROW(part->blocks, part->block_cap, part->block_count + 1);
	part->blocks[part->block_count++] = block;
	part->records += block.count;
	part->ends[log].offset += block.count;
	part->ends[log].hash = ps_backup_hash(part, last);
	return RT_OK;
}

rt_err ps_backup_finish(struct ps_backup *backup, uint64_t time_ms,
	const struct ps_backup_end *asked, struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	struct ps_backup_part *part = &files->next;
	part->time_ms = time_ms;
	part->generation.time_ms = writing_is_full(part) ? time_ms : part->generation.time_ms;
	for (uint32_t i = 0; i < backup->log_count; i++) {
		RT_ASSERT(asked[i].first_asked <= asked[i].second_asked &&
			  asked[i].second_asked <= part->ends[i].offset);
		RT_ASSERT(!ps_part_is_substitute(&part->traits) ||
			  asked[i].offset == part->ends[i].offset);
		part->ends[i].first_asked = asked[i].first_asked;
		part->ends[i].second_asked = asked[i].second_asked;
	}
	struct rt_bytes table = ps_part_table_encode(part, backup->log_count);
	struct ps_part_head head = writing_head(backup);
	head.table_crc = ps_part_crc(table);
	rt_err err = ps_storage_append(backup, table, info);
	rt_bytes_free(table);
	RT_TRY(err);
	uint8_t bytes[PS_PART_HEAD];
	head.size = part->bytes;
	ps_part_head_encode(&head, bytes);
	RT_TRY(ps_storage_publish(backup, rt_bytes_of(bytes, sizeof(bytes)), info));
	ps_storage_abandon(backup);
	part->crc = head.crc;
	if (writing_is_full(part) || ps_part_is_substitute(&part->traits) || backup->newest_only) {
		ps_backup_drop_parts(backup);
	}
	RT_ARRAY_GROW(backup->parts, backup->part_cap, backup->part_count + 1);
	backup->parts[backup->part_count++] = *part;
	backup->unfinished = false;
	*part = (struct ps_backup_part){0};
	return RT_OK;
}
