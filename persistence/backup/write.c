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
#include "runtime/base/hash.h"

#define LEVEL       1
#define UNFINISHED  "unfinished" /* the file of a directory that is being written */
/* Written out at a time. On the disk of a node, its syncs would wait for a whole backup else. */
#define FLUSH_BYTES (UINT64_C(2) << 20)

static bool writing_names_a_file(const char *path)
{
	const char *slash = strrchr(path, '/');
	const char *name = slash != NULL ? slash + 1 : path;
	const char *dot = strrchr(name, '.');
	return dot != NULL && dot != name && dot[1] != '\0';
}

/* malloc'd. */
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
	/* NFS locks only what is open for writing, so a directory has a file for that. */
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

/* Takes the backup over, also when it fails. */
static rt_err writing_open(
	struct ps_backup *backup, bool only_newest, struct ps_backup **out, struct rt_errinfo *info)
{
	rt_err err = writing_lock(backup, info);
	if (err == RT_OK) {
		err = only_newest ? ps_backup_load_newest(backup, info)
				  : ps_backup_load(backup, UINT32_MAX, info);
	}
	if (err != RT_OK) {
		ps_backup_close(backup);
		return err;
	}
	*out = backup;
	return RT_OK;
}

rt_err ps_backup_lock(const char *path, struct ps_backup **out, struct rt_errinfo *info)
{
	struct stat file;
	bool there = stat(path, &file) == 0;
	if (path[0] == '\0' || (there && !S_ISDIR(file.st_mode) && !S_ISREG(file.st_mode))) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "\"%s\" is neither a file nor a directory", path);
	}
	struct ps_backup *backup =
		ps_backup_new(path, there ? S_ISDIR(file.st_mode) : !writing_names_a_file(path));
	return writing_open(backup, false, out, info);
}

rt_err ps_backup_lock_newest(const char *path, struct ps_backup **out, struct rt_errinfo *info)
{
	struct stat file;
	if (stat(path, &file) != 0 || !S_ISDIR(file.st_mode)) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"%s is not a directory with a backup; run the first backup without --moved",
			path);
	}
	return writing_open(ps_backup_new(path, true), true, out, info);
}

/* ---- the part ---- */

static struct ps_part_head writing_head(const struct ps_backup *backup)
{
	const struct ps_backup_part *part = &backup->files->next;
	struct ps_part_head head = {.number = part->number,
		.log_count = backup->log_count,
		.block_count = part->block_count,
		.before_crc = part->number > 1 ? backup->parts[part->number - 2].crc : 0,
		.time_ms = part->time_ms};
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

rt_err ps_backup_begin(
	struct ps_backup *backup, const char *cluster, uint32_t log_count, struct rt_errinfo *info)
{
	struct ps_backup_files *files = backup->files;
	RT_ASSERT(files->lock >= 0 && files->fd < 0);
	RT_ASSERT(backup->part_count == 0 || backup->log_count == log_count);
	snprintf(backup->cluster, sizeof(backup->cluster), "%s", cluster);
	backup->log_count = log_count;
	files->next = ps_backup_next_part(backup);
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
	/* What stays if this fails is not finished, and so counts as absent. */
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
	block.size = (uint32_t)size;
	block.crc = ps_part_crc(rt_bytes_of(files->packed, size));
	RT_TRY(writing_append(backup, rt_bytes_of(files->packed, size), info));
	RT_ARRAY_GROW(part->blocks, part->block_cap, part->block_count + 1);
	part->blocks[part->block_count++] = block;
	part->records += block.count;
	part->ends[log].offset += block.count;
	part->ends[log].hash = rt_hash(last.data, last.size);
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
	RT_ARRAY_GROW(backup->parts, backup->part_cap, backup->part_count + 1);
	backup->parts[backup->part_count++] = *part;
	backup->unfinished = false;
	*part = (struct ps_backup_part){0};
	(void)close(files->fd);
	files->fd = -1;
	return RT_OK;
}
