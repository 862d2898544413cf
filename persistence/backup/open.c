/* open.c - finds the parts of a backup, and reads their headers and block tables. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "persistence/backup/layout.h"
#include "persistence/backup/names.h"
#include "persistence/files.h"
#include "runtime/base/array.h"

/* The state of reading one part of a backup from its open file. */
struct finding {
	struct ps_backup *backup;
	struct ps_backup_part part;
	struct ps_part_head head;
	int fd;
	uint64_t left; /* bytes from the start of the part to the end of the file */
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
		.packed = RT_MUST(malloc(PS_PART_STORED_MAX)),
		.plain = RT_MUST(malloc(PS_PART_PLAIN_MAX))};
	return backup;
}

void ps_backup_part_done(struct ps_backup_part *part)
{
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
	ps_backup_drop_parts(backup);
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

struct ps_backup_part ps_backup_new_part(const struct ps_backup *backup, uint32_t number)
{
	const struct ps_backup_part *last = ps_backup_last(backup);
	return (struct ps_backup_part){.number = number,
		.bytes = PS_PART_HEAD,
		.ends = backup_copy_ends(backup),
		.path = backup->is_dir ? ps_names_part_path(backup->path, number)
				       : RT_MUST(strdup(backup->path)),
		.at = backup->is_dir || last == NULL ? 0 : last->at + last->bytes};
}

/* ---- one part ---- */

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
	const struct ps_backup_part *last = ps_backup_last(backup);
	const bool full = head->number == head->generation.first;
	if (!full && !backup->is_dir && last == NULL) {
		return rt_errinfo_set(info, RT_E_NOTFOUND,
			"this incremental file has only what was new in backup %u; pass the "
			"directory with all backup files instead",
			head->number);
	}
	const bool follows = last == NULL
				     ? full || backup->newest_only
				     : head->before_crc == last->crc &&
					       head->log_count == backup->log_count &&
					       head->generation.first == last->generation.first &&
					       head->key.set == last->key.set &&
					       head->key.fingerprint == last->key.fingerprint;
	if (head->number != finding->part.number || !follows) {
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
		   !ps_part_table_decode(table, head, finding->backup->newest_only, part)) {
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
	if (ps_backup_last(backup) != NULL) {
		part->generation = ps_backup_last(backup)->generation;
	} else if (part->number == part->generation.first) {
		part->generation.time_ms = part->time_ms;
	}
	return finding_read_table(finding, info);
}

/* Reads a part, and appends it to backup->parts. Returns RT_E_AGAIN if it does not exist. */
static rt_err backup_find_part(struct ps_backup *backup, uint32_t number, struct rt_errinfo *info)
{
	struct finding finding = {.backup = backup, .part = ps_backup_new_part(backup, number)};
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

/* ---- a backup set ---- */

static rt_err backup_load_file(struct ps_backup *backup, uint32_t most, struct rt_errinfo *info)
{
	rt_err err = backup_find_part(backup, 1, info);
	while (err == RT_OK && ps_backup_last(backup)->number < most) {
		err = backup_find_part(backup, ps_backup_last(backup)->number + 1, info);
	}
	return err == RT_E_AGAIN ? RT_OK : err;
}

/* Sets *out to `most`, or to the highest number of a part in the directory if that is lower. */
static rt_err backup_find_last(
	const struct ps_backup *backup, uint32_t most, uint32_t *out, struct rt_errinfo *info)
{
	struct ps_names_scan parts = {0};
	*out = most;
	if (!ps_backup_has_files(backup, most, most)) {
		RT_TRY(ps_names_scan_parts(backup->path, UINT32_MAX, false, &parts, info));
		*out = parts.highest < most ? parts.highest : most;
	}
	return RT_OK;
}

/* Loads a backup directory, which has one file (part) for each backup run. Reads the last part
 * first, because only its header says with which part its backup set begins. */
static rt_err backup_load_dir(struct ps_backup *backup, uint32_t most, struct rt_errinfo *info)
{
	const bool newest_only = backup->newest_only;
	uint32_t last = 0;
	RT_TRY(backup_find_last(backup, most, &last, info));
	if (last == 0) {
		return RT_OK;
	}
	backup->newest_only = true;
	rt_err err = backup_find_part(backup, last, info);
	backup->newest_only = newest_only;
	if (err == RT_E_AGAIN) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"%s/%06u" PS_PART_ENDING " is missing: it has expired, or was moved away",
			backup->path, last);
	}
	if (err != RT_OK || newest_only) {
		return err;
	}
	const uint32_t first = backup->parts[0].generation.first;
	ps_backup_drop_parts(backup);
	while (err == RT_OK && backup->part_count <= last - first) {
		err = backup_find_part(backup, first + backup->part_count, info);
	}
	if (err == RT_E_AGAIN) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"%s/%06u" PS_PART_ENDING
			" is missing, and the later backup files depend on it. If it was moved on "
			"purpose, pass --moved to troupe backup; all other commands need it back",
			backup->path, first + backup->part_count);
	}
	return err;
}

rt_err ps_backup_load(struct ps_backup *backup, uint32_t most, struct rt_errinfo *info)
{
	return backup->is_dir ? backup_load_dir(backup, most, info)
			      : backup_load_file(backup, most, info);
}

static rt_err backup_open(const char *path, uint32_t most, bool newest_only, struct ps_backup **out,
	struct rt_errinfo *info)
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
