/* write.c - locks a backup and adds a part to it. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "persistence/backup/layout.h"
#include "persistence/files.h"
#include "proto/field.h"
#include "runtime/base/array.h"

#define LEVEL       1
#define UNFINISHED  "unfinished" /* in a directory, the name of the part being written */
/* Sync after this many bytes. Otherwise a node on the same disk could have its syncs wait for a
 * whole backup to be written out. */
#define FLUSH_BYTES (UINT64_C(2) << 20)

bool ps_backup_is_dir(const char *path)
{
	struct stat file;
	if (stat(path, &file) == 0) {
		return S_ISDIR(file.st_mode);
	}
	const char *slash = strrchr(path, '/');
	const char *name = slash != NULL ? slash + 1 : path;
	const char *dot = strrchr(name, '.');
	return dot == NULL || dot == name || dot[1] == '\0';
}

/* Returns the malloc'd path of the directory that holds the backup's files. */
static char *writing_dir_of(const struct ps_backup *backup)
{
	const char *slash = strrchr(backup->path, '/');
	return RT_MUST(backup->is_dir  ? strdup(backup->path)
		       : slash == NULL ? strdup(".")
				       : strndup(backup->path, (size_t)(slash - backup->path) + 1));
}

static rt_err writing_lock(struct ps_backup *backup, struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	char *dir = writing_dir_of(backup);
	rt_err err = ps_dir_make(dir, info);
	free(dir);
	RT_TRY(err);
	/* NFS locks only files that are open for writing, so a backup that is a directory is locked
	 * through a file in it. */
	char *path = backup->is_dir ? ps_path(backup->path, "lock") : ps_concat(backup->path, "");
	files->lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (files->lock < 0 || flock(files->lock, LOCK_EX | LOCK_NB) != 0) {
		err = errno == EWOULDBLOCK
			      ? rt_errinfo_set(info, RT_E_FENCED,
					"%s: another troupe backup is writing there", backup->path)
			      : ps_file_failed(info, "open", path, -errno);
	}
	free(path);
	return err;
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
	struct ps_backup *backup = ps_backup_new(path, ps_backup_is_dir(path));
	backup->newest_only = newest_only && backup->is_dir;
	rt_err err = writing_lock(backup, info);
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
		.before_crc = backup->part_count > 0 ? ps_backup_last(backup)->crc : 0,
		.time_ms = part->time_ms,
		.generation = part->generation,
		.earlier_count = part->earlier_count,
		.key = part->key};
	memcpy(head.cluster, backup->cluster, sizeof(head.cluster));
	return head;
}

static rt_err writing_put_head(
	struct ps_backup *backup, struct ps_part_head *head, struct rt_errinfo *info)
{
	const struct ps_backup_files *files = backup->files;
	uint8_t bytes[PS_PART_HEAD];
	ps_part_head_encode(head, bytes);
	RT_TRY(ps_file_write_at(files->fd, files->next.path, files->next.at,
		rt_bytes_of(bytes, sizeof(bytes)), info));
	return ps_file_sync(files->fd, files->next.path, info);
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
	struct ps_backup_part part = ps_backup_new_part(backup, last->number + 1);
	part.generation = last->generation;
	part.key = last->key;
	part.earlier = RT_MUST(calloc(last->earlier_count + 1ull, sizeof(*part.earlier)));
	for (uint32_t i = 0; i < last->earlier_count; i++) {
		writing_list_earlier(&part, last->earlier[i], plan->oldest_kept);
	}
	if (plan->full && last != &none) {
		RT_ASSERT(backup->is_dir);
		writing_list_earlier(&part, last->generation, plan->oldest_kept);
	}
	if (plan->full || last == &none) {
		part.generation = (struct ps_backup_generation){.first = part.number};
		memset(part.ends, 0, backup->log_count * sizeof(*part.ends));
	}
	return part;
}

static rt_err writing_get_key(struct ps_backup *backup, const char *keys, struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	if (keys == NULL || !writing_is_full(&files->next)) {
		RT_ASSERT((keys != NULL) == (files->next.key.set != 0));
		return ps_backup_unlock(backup, keys, info);
	}
	ps_cipher_free(files->cipher);
	files->cipher = NULL;
	return ps_keys_create(keys, &files->next, &files->cipher, info);
}

rt_err ps_backup_begin(struct ps_backup *backup, const char *cluster, uint32_t log_count,
	const struct ps_backup_plan *plan, struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	RT_ASSERT(files->lock >= 0 && files->fd < 0);
	RT_ASSERT(backup->part_count == 0 || backup->log_count == log_count);
	snprintf(backup->cluster, sizeof(backup->cluster), "%s", cluster);
	backup->log_count = log_count;
	files->next = writing_plan_part(backup, plan);
	RT_TRY(writing_get_key(backup, plan->keys, info));
	files->packer = files->packer != NULL ? files->packer : RT_MUST(ZSTD_createCCtx());
	char *path =
		backup->is_dir ? ps_path(backup->path, UNFINISHED) : ps_concat(backup->path, "");
	files->fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	rt_err err = files->fd >= 0 && ftruncate(files->fd, (off_t)files->next.at) == 0
			     ? ps_file_sync(files->fd, path, info)
			     : ps_file_failed(info, "write", path, -errno);
	free(path);
	struct ps_part_head head = writing_head(backup);
	return err == RT_OK ? writing_put_head(backup, &head, info) : err;
}

void ps_backup_give_up(struct ps_backup *backup)
{
	struct ps_backup_files *files = backup->files;
	if (files->next.path == NULL) {
		return;
	}
	/* A failure is harmless: readers ignore the unfinished part (backup increment) left
	 * behind. */
	bool gone = backup->is_dir
			    ? ps_file_remove(backup->path, UNFINISHED, NULL) == RT_OK
			    : files->fd >= 0 && ftruncate(files->fd, (off_t)files->next.at) == 0;
	RT_MAYBE(gone);
	ps_backup_part_done(&files->next);
}

static rt_err writing_append(
	struct ps_backup *backup, struct rt_bytes bytes, struct rt_errinfo *info)
{
	const struct ps_backup_files *files = backup->files;
	struct ps_backup_part *part = &backup->files->next;
	uint64_t at = part->at + part->bytes;
	RT_TRY(ps_file_write_at(files->fd, part->path, at, bytes, info));
	part->bytes += bytes.size;
	if ((at + bytes.size) / FLUSH_BYTES > at / FLUSH_BYTES) {
		RT_TRY(ps_file_sync(files->fd, part->path, info));
		(void)posix_fadvise(files->fd, (off_t)(at - at % FLUSH_BYTES), (off_t)FLUSH_BYTES,
			POSIX_FADV_DONTNEED);
	}
	return RT_OK;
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
	RT_TRY(writing_append(backup, rt_bytes_of(files->packed, size), info));
	RT_ARRAY_GROW(part->blocks, part->block_cap, part->block_count + 1);
	part->blocks[part->block_count++] = block;
	part->records += block.count;
	part->ends[log].offset += block.count;
	part->ends[log].hash = ps_backup_hash(part, last);
	return RT_OK;
}

static rt_err writing_name(const struct ps_backup *backup, struct rt_errinfo *info)
{
	char *dir = writing_dir_of(backup);
	char *unfinished = ps_path(dir, UNFINISHED);
	rt_err err = backup->is_dir ? ps_dir_rename(dir, unfinished, backup->files->next.path, info)
				    : ps_dir_sync(dir, info);
	free(unfinished);
	free(dir);
	return err;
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
		part->ends[i].first_asked = asked[i].first_asked;
		part->ends[i].second_asked = asked[i].second_asked;
	}
	struct rt_bytes table = ps_part_table_encode(part, backup->log_count);
	struct ps_part_head head = writing_head(backup);
	head.table_crc = ps_part_crc(table);
	rt_err err = writing_append(backup, table, info);
	rt_bytes_free(table);
	RT_TRY(err);
	RT_TRY(ps_file_sync(files->fd, part->path, info));
	head.size = part->bytes;
	RT_TRY(writing_put_head(backup, &head, info));
	RT_TRY(writing_name(backup, info));
	part->crc = head.crc;
	if (writing_is_full(part)) {
		ps_backup_drop_parts(backup);
	}
	RT_ARRAY_GROW(backup->parts, backup->part_cap, backup->part_count + 1);
	backup->parts[backup->part_count++] = *part;
	backup->unfinished = false;
	*part = (struct ps_backup_part){0};
	(void)close(files->fd);
	files->fd = -1;
	return RT_OK;
}
