/*
 * torn_write.c - finds and truncates an unsynced record in RocksDB's manifest or write-ahead log.
 */
#include "persistence/repair/torn_write.h"

#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "persistence/files.h"
#include "proto/wire.h"
#include "runtime/base/assert.h"
#include "runtime/base/bytes.h"
#include "runtime/base/log.h"

/* The format of RocksDB's log files (db/log_format.h): blocks of 32 KiB, in them fragments of
 * checksum u32, size u16, type u8, data. */
#define BLOCK            32768u
#define HEAD             7u
#define PAGE             4096u
#define ZEROS_LEAST      32u /* a run of this many zeros is no coincidence */
#define NAME_MAX_        64
#define FAILED_INGESTION "ingestion.failed"
#define NEW_FILE         103u /* tag of a manifest's field that adds a file: level, number, ... */
/* RocksDB syncs the records of concurrent jobs together, and abandons the manifest if that fails.
 * So a failed ingestion is among this many last records. */
#define GROUP_RECORDS    8u

enum type {
	ZERO = 0,
	FULL = 1,
	FIRST = 2,
	MIDDLE = 3,
	LAST = 4
};

struct fragment {
	enum type type;
	size_t size; /* including the header */
	bool good;   /* true if the fragment is complete and its checksum matches */
};

static uint32_t torn_crc32c(const uint8_t *at, size_t size)
{
	uint32_t crc = UINT32_MAX;
	for (size_t i = 0; i < size; i++) {
		crc ^= at[i];
		for (int bit = 0; bit < 8; bit++) {
			crc = crc >> 1 ^ (UINT32_C(0x82f63b78) & (0u - (crc & 1u)));
		}
	}
	return ~crc;
}

/* Parses the fragment at offset `at`. The file must have space for a header there. */
static struct fragment torn_look(const struct rt_bytes *file, size_t at)
{
	const uint8_t *head = file->data + at;
	struct fragment found = {
		.type = (enum type)head[6], .size = HEAD + (size_t)(head[4] | head[5] << 8)};
	size_t left = BLOCK - at % BLOCK;
	if (found.size > left || at + found.size > file->size || found.type > LAST) {
		return found;
	}
	uint32_t crc = torn_crc32c(head + 6, found.size - 6);
	uint32_t masked = (crc >> 15 | crc << 17) + UINT32_C(0xa282ead8);
	found.good = found.type != ZERO && masked == rt_get_le(head, 4);
	return found;
}

/* Returns the first offset from `at` on where a fragment header fits, or else the file's size. */
static size_t next_head(const struct rt_bytes *file, size_t at)
{
	size_t left = BLOCK - at % BLOCK;
	at = left < HEAD ? at + left : at;
	return at + HEAD <= file->size ? at : file->size;
}

/* Returns true if some page after `from` has only zeros, up to its end or the end of the file. */
static bool has_missing_page(const struct rt_bytes *file, size_t from)
{
	for (size_t page = (from / PAGE + 1) * PAGE; page < file->size; page += PAGE) {
		size_t end = page + PAGE < file->size ? page + PAGE : file->size;
		size_t at = page;
		while (at < end && file->data[at] == 0) {
			at++;
		}
		if (at == end && end - page >= ZEROS_LEAST) {
			return true;
		}
	}
	return false;
}

/* Returns true if a record begins after the bad fragment at `at`, which rules out a torn write. */
static bool has_later_record(const struct rt_bytes *file, size_t at)
{
	struct fragment bad = torn_look(file, at);
	size_t left = BLOCK - at % BLOCK;
	at = next_head(file, at + (bad.size <= left ? bad.size : left));
	while (at < file->size) {
		struct fragment found = torn_look(file, at);
		if (found.good && (found.type == FULL || found.type == FIRST)) {
			return true;
		}
		at = next_head(file, at + (found.good ? found.size : BLOCK - at % BLOCK));
	}
	return false;
}

/* Returns the offset of the torn last record, or file->size if the last record is not torn. */
static size_t find_torn(const struct rt_bytes *file)
{
	size_t start = 0;
	bool inside = false;
	for (size_t at = next_head(file, 0); at < file->size;) {
		struct fragment found = torn_look(file, at);
		bool end_of_data = found.type == ZERO && found.size == HEAD && !inside;
		if (end_of_data || (!found.good && at + found.size > file->size)) {
			/* RocksDB takes zeros or a truncated record as the file's end, so no repair
			 * is needed. */
			return file->size;
		}
		if (!found.good) {
			start = inside ? start : at;
			bool torn = has_missing_page(file, start) && !has_later_record(file, at);
			return torn ? start : file->size;
		}
		start = found.type == FULL || found.type == FIRST ? at : start;
		inside = found.type == FIRST || found.type == MIDDLE;
		at = next_head(file, at + found.size);
	}
	return file->size;
}

static bool record_adds_file(struct rt_bytes record, uint64_t number)
{
	uint8_t varint[10];
	const size_t size = (size_t)(pr_varint_put(varint, number) - varint);
	for (size_t at = 0; at + 2 + size <= record.size; at++) {
		if (record.data[at] == NEW_FILE &&
			memcmp(record.data + at + 2, varint, size) == 0) {
			return true;
		}
	}
	return false;
}

/* Returns the offset of the manifest's record that adds the table file `number`, or file->size if
 * that is none of the last records. */
static size_t find_ingestion(const struct rt_bytes *file, uint64_t number)
{
	uint8_t *record = RT_MUST(malloc(file->size));
	size_t size = 0, start = 0, found = file->size, later = 0, at = next_head(file, 0);
	struct fragment part;
	for (; at < file->size && (part = torn_look(file, at)).good;
		at = next_head(file, at + part.size)) {
		if (part.type == FULL || part.type == FIRST) {
			start = at;
			size = 0;
			later++;
		}
		memcpy(record + size, file->data + at + HEAD, part.size - HEAD);
		size += part.size - HEAD;
		if ((part.type == FULL || part.type == LAST) &&
			record_adds_file(rt_bytes_of(record, size), number)) {
			found = start;
			later = 0;
		}
	}
	free(record);
	return later < GROUP_RECORDS ? found : file->size;
}

/* Drops the ingestion of the table file `missing`, or a torn last record if that is 0. */
static rt_err repair_open(const char *path, int fd, uint64_t missing, bool *out_repaired)
{
	struct stat stat;
	if (fstat(fd, &stat) != 0 || stat.st_size == 0) {
		return RT_OK;
	}
	size_t size = (size_t)stat.st_size;
	void *data = mmap(NULL, size, PROT_READ, MAP_PRIVATE, fd, 0);
	if (data == MAP_FAILED) {
		return RT_E_IO;
	}
	struct rt_bytes file = {data, size};
	size_t from = missing != 0 ? find_ingestion(&file, missing) : find_torn(&file);
	munmap(data, size);
	if (from == size) {
		return RT_OK;
	}
	*out_repaired = true;
	rt_log(RT_LOG_WARN, "store",
		"%s: the last record was never synced and %s; %zu bytes from %zu on are dropped",
		path, missing != 0 ? "names deleted files" : "is half-written after a power cut",
		size - from, from);
	return ftruncate(fd, (off_t)from) == 0 && fsync(fd) == 0 ? RT_OK : RT_E_IO;
}

static rt_err torn_repair(const char *dir, const char *name, uint64_t missing, bool *out_repaired)
{
	char *path = ps_path(dir, name);
	int fd = open(path, O_RDWR | O_CLOEXEC);
	rt_err err = RT_OK;
	if (fd >= 0) { /* Skip a file that cannot be opened; the store's open will report it. */
		err = repair_open(path, fd, missing, out_repaired);
		close(fd);
	}
	free(path);
	return err;
}

static void manifest_name(const char *dir, char name[NAME_MAX_])
{
	if (!ps_file_read_text(dir, "CURRENT", name, NAME_MAX_) ||
		strncmp(name, "MANIFEST-", 9) != 0) {
		name[0] = '\0';
	}
	name[strspn(name, "MANIFEST-0123456789")] = '\0';
}

static void newest_wal_name(const char *dir, char name[NAME_MAX_])
{
	uv_fs_t list;
	uv_dirent_t entry;
	uint64_t newest = 0;
	name[0] = '\0';
	if (uv_fs_scandir(NULL, &list, dir, 0, NULL) >= 0) {
		while (uv_fs_scandir_next(&list, &entry) == 0) {
			char *end;
			uint64_t number = strtoull(entry.name, &end, 10);
			char *path = ps_path(dir, entry.name);
			if (strcmp(end, ".log") == 0 && strlen(entry.name) < NAME_MAX_ &&
				number >= newest && ps_file_size(path, "") > 0) {
				newest = number;
				memcpy(name, entry.name, strlen(entry.name) + 1);
			}
			free(path);
		}
	}
	uv_fs_req_cleanup(&list);
}

rt_err ps_torn_repair(const char *dir, bool *out_repaired)
{
	char name[NAME_MAX_];
	*out_repaired = false;
	manifest_name(dir, name);
	if (name[0] != '\0') {
		RT_TRY(torn_repair(dir, name, 0, out_repaired));
	}
	newest_wal_name(dir, name);
	return name[0] == '\0' ? RT_OK : torn_repair(dir, name, 0, out_repaired);
}

void ps_torn_note_ingestion(const char *tmp_dir)
{
	/* The marker is empty and is not synced, because the disk is failing. */
	char *path = ps_path(tmp_dir, FAILED_INGESTION);
	const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (fd >= 0) {
		close(fd);
	}
	free(path);
}

rt_err ps_torn_undo_ingestion(
	const char *dir, const char *tmp_dir, const char *error, bool *out_repaired)
{
	char name[NAME_MAX_];
	const char *end = strstr(error, ".ldb: No such file");
	end = end != NULL ? end : strstr(error, ".sst: No such file");
	const char *slash = end != NULL ? memrchr(error, '/', (size_t)(end - error)) : NULL;
	const uint64_t missing = slash != NULL ? strtoull(slash + 1, NULL, 10) : 0;
	*out_repaired = false;
	if (missing == 0 || !ps_file_read_text(tmp_dir, FAILED_INGESTION, name, sizeof(name))) {
		return RT_OK;
	}
	manifest_name(dir, name);
	return name[0] == '\0' ? RT_OK : torn_repair(dir, name, missing, out_repaired);
}
