/* open.c - finds the parts of a backup, and reads their headers and block tables. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "persistence/backup/layout.h"
#include "persistence/files.h"
#include "runtime/base/array.h"

/* One part in its open file. */
struct finding {
	struct ps_backup *backup;
	struct ps_backup_part part;
	struct ps_part_head head;
	int fd;
	uint64_t left; /* bytes from its head to the end of the file */
};

struct ps_backup *ps_backup_new(const char *path, bool is_dir)
{
	struct ps_backup *backup = RT_MUST(calloc(1, sizeof(*backup)));
	backup->path = RT_MUST(strdup(path));
	backup->is_dir = is_dir;
	for (size_t size = strlen(path); size > 1 && backup->path[size - 1] == '/'; size--) {
		backup->path[size - 1] = '\0';
	}
	backup->files = RT_MUST(malloc(sizeof(*backup->files)));
	*backup->files = (struct ps_backup_files){.lock = -1,
		.fd = -1,
		.packed = RT_MUST(malloc(ZSTD_COMPRESSBOUND(PS_PART_PLAIN_MAX))),
		.plain = RT_MUST(malloc(PS_PART_PLAIN_MAX))};
	return backup;
}

void ps_backup_part_done(struct ps_backup_part *part)
{
	free(part->ends);
	free(part->blocks);
	free(part->path);
	*part = (struct ps_backup_part){0};
}

void ps_backup_close(struct ps_backup *backup)
{
	if (backup == NULL) {
		return;
	}
	struct ps_backup_files *files = backup->files;
	ps_backup_give_up(backup);
	if (files->fd >= 0) {
		(void)close(files->fd);
	}
	if (files->lock >= 0) {
		(void)close(files->lock);
	}
	for (uint32_t i = 0; i < backup->part_count; i++) {
		ps_backup_part_done(&backup->parts[i]);
	}
	ZSTD_freeCCtx(files->packer);
	ZSTD_freeDCtx(files->unpacker);
	free(files->packed);
	free(files->plain);
	free(files);
	free(backup->parts);
	free(backup->path);
	free(backup);
}

static const struct ps_backup_part *backup_last(const struct ps_backup *backup)
{
	return backup->part_count > backup->absent ? &backup->parts[backup->part_count - 1] : NULL;
}

static struct ps_backup_end *backup_copy_ends(const struct ps_backup *backup)
{
	const struct ps_backup_part *last = backup_last(backup);
	struct ps_backup_end *ends = RT_MUST(calloc(backup->log_count + 1u, sizeof(*ends)));
	if (last != NULL) {
		memcpy(ends, last->ends, backup->log_count * sizeof(*ends));
	}
	return ends;
}

struct ps_backup_part ps_backup_next_part(const struct ps_backup *backup)
{
	const struct ps_backup_part *last = backup_last(backup);
	char name[32];
	snprintf(name, sizeof(name), "%06u" PS_PART_ENDING, backup->part_count + 1);
	return (struct ps_backup_part){.number = backup->part_count + 1,
		.bytes = PS_PART_HEAD,
		.ends = backup_copy_ends(backup),
		.path = backup->is_dir ? ps_path(backup->path, name)
				       : RT_MUST(strdup(backup->path)),
		.at = backup->is_dir || last == NULL ? 0 : last->at + last->bytes};
}

/* ---- one part ---- */

/* RT_E_AGAIN: it is not finished. */
static rt_err finding_read_head(struct finding *finding, struct rt_errinfo *info)
{
	static const uint8_t zeroes[PS_PART_HEAD];
	const struct ps_backup_part *part = &finding->part;
	uint8_t bytes[PS_PART_HEAD] = {0};
	size_t size = finding->left < sizeof(bytes) ? (size_t)finding->left : sizeof(bytes);
	bool alone = finding->backup->is_dir; /* such a file gets its name when it is finished */
	RT_TRY(ps_file_read_at(finding->fd, part->path, part->at, bytes, size, info));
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
	const struct ps_backup_part *last = backup_last(backup);
	if (head->number != finding->part.number && !backup->is_dir && last == NULL) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"this incremental file has only what was new in backup %u; pass the "
			"directory with all backup files instead",
			head->number);
	}
	if (head->number != finding->part.number ||
		(last != NULL &&
			(head->before_crc != last->crc || head->log_count != backup->log_count))) {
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
	uint64_t end = part->at + head->size;
	uint8_t last[4];
	RT_TRY(ps_file_read_at(
		finding->fd, part->path, end - sizeof(last), last, sizeof(last), info));
	uint64_t zeroes = rt_get_le(last, sizeof(last));
	uint64_t size = zeroes + ps_part_table_size(head);
	if (zeroes >= PS_PART_HEAD || size > head->size - PS_PART_HEAD) {
		return rt_errinfo_set(info, RT_E_CORRUPT, "the block table's checksum is wrong");
	}
	uint8_t *bytes = RT_MUST(malloc(size));
	const struct rt_bytes table = rt_bytes_of(bytes, size);
	rt_err err = ps_file_read_at(finding->fd, part->path, end - size, bytes, size, info);
	if (err == RT_OK && ps_part_crc(table) != head->table_crc) {
		err = rt_errinfo_set(info, RT_E_CORRUPT, "the block table's checksum is wrong");
	} else if (err == RT_OK &&
		   !ps_part_table_decode(table, head, finding->backup->absent > 0, part)) {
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
	RT_TRY(finding_check_head(finding, info));
	if (backup_last(backup) == NULL) {
		backup->log_count = finding->head.log_count;
		memcpy(backup->cluster, finding->head.cluster, sizeof(backup->cluster));
		free(part->ends);
		part->ends = backup_copy_ends(backup);
	}
	part->time_ms = finding->head.time_ms;
	part->crc = finding->head.crc;
	return finding_read_table(finding, info);
}

/* RT_E_AGAIN: there is no further one. */
static rt_err backup_find_part(struct ps_backup *backup, struct rt_errinfo *info)
{
	struct finding finding = {.backup = backup, .part = ps_backup_next_part(backup)};
	const struct ps_backup_part *part = &finding.part;
	struct stat file;
	rt_err err = RT_E_AGAIN;
	finding.fd = open(part->path, O_RDONLY | O_CLOEXEC);
	if (finding.fd < 0 || fstat(finding.fd, &file) != 0) {
		err = errno == ENOENT ? err : ps_file_failed(info, "open", part->path, -errno);
	} else if ((uint64_t)file.st_size > part->at || backup->is_dir) {
		finding.left = (uint64_t)file.st_size - part->at;
		err = finding_read(&finding, info);
		backup->unfinished = err == RT_E_AGAIN;
	}
	if (finding.fd >= 0) {
		(void)close(finding.fd);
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

/* ---- all of them ---- */

/* The highest number of a part in the directory. */
static rt_err backup_count_files(struct ps_backup *backup, uint64_t *out, struct rt_errinfo *info)
{
	DIR *dir = opendir(backup->path);
	if (dir == NULL) {
		return ps_file_failed(info, "open", backup->path, -errno);
	}
	/* NOLINTNEXTLINE(concurrency-mt-unsafe): nobody else has this DIR. */
	for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
		char *rest = NULL;
		uint64_t number = strtoull(entry->d_name, &rest, 10);
		if (rest - entry->d_name == 6 && strcmp(rest, PS_PART_ENDING) == 0 &&
			number > *out) {
			*out = number;
		}
	}
	(void)closedir(dir);
	return RT_OK;
}

rt_err ps_backup_load(struct ps_backup *backup, uint32_t most, struct rt_errinfo *info)
{
	uint64_t highest = 0;
	rt_err err = backup->is_dir ? backup_count_files(backup, &highest, info) : RT_OK;
	while (err == RT_OK && backup->part_count < most) {
		err = backup_find_part(backup, info);
	}
	if (err == RT_E_AGAIN && highest > backup->part_count) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"%s/%06u" PS_PART_ENDING
			" is missing, and the later backup files depend on it. If it was moved on "
			"purpose, pass --moved to troupe backup; all other commands need it back",
			backup->path, backup->part_count + 1);
	}
	return err == RT_E_AGAIN ? RT_OK : err;
}

rt_err ps_backup_load_newest(struct ps_backup *backup, struct rt_errinfo *info)
{
	uint64_t highest = 0;
	RT_TRY(backup_count_files(backup, &highest, info));
	rt_err err = RT_E_AGAIN;
	if (highest > 0) {
		RT_ARRAY_GROW(backup->parts, backup->part_cap, (uint32_t)highest);
		memset(backup->parts, 0, highest * sizeof(*backup->parts));
		backup->part_count = backup->absent = (uint32_t)highest - 1;
		err = backup_find_part(backup, info);
	}
	return err != RT_E_AGAIN
		       ? err
		       : rt_errinfo_set(info, RT_E_NOTFOUND,
				 "%s has no backup file: copy the newest one back, or leave out "
				 "--moved to begin a new backup",
				 backup->path);
}

rt_err ps_backup_open(
	const char *path, uint32_t most, struct ps_backup **out, struct rt_errinfo *info)
{
	struct stat file;
	if (stat(path, &file) != 0) {
		return errno == ENOENT ? rt_errinfo_set(info, RT_E_NOTFOUND,
						 "%s: there is no such file or directory", path)
				       : ps_file_failed(info, "open", path, -errno);
	}
	if (!S_ISDIR(file.st_mode) && !S_ISREG(file.st_mode)) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "%s is neither a file nor a directory", path);
	}
	struct ps_backup *backup = ps_backup_new(path, S_ISDIR(file.st_mode));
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
