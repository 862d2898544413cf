/*
 * sqlite_files.c - names, lists, locks and removes the files of SQLite generations, and maintains
 * CURRENT.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "persistence/files.h"
#include "persistence/view/page_checksums.h"
#include "persistence/view/sqlite.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

#define CURRENT_TEXT 128
#define REJECTED     "-rejected"

char *ps_view_dir(const char *url, const char *name)
{
	const char *dir = strchr(url, ':') + 1;
	return ps_path(dir, name);
}

char *ps_view_file(const char *dir, const char *kind, uint64_t generation)
{
	return rt_text_format("%s/%s-%" PRIu64 ".db", dir, kind, generation);
}

/* ---- CURRENT ---- */
static void sqlite_files_print(const struct ps_current *current, char out[CURRENT_TEXT])
{
	snprintf(out, CURRENT_TEXT, "troupe view 1\nlive %" PRIu64 "\nkept %" PRIu64 "\n",
		current->live, current->kept);
}

static uint64_t number_after(const char *text, const char *word)
{
	const char *at = strstr(text, word);
	return at == NULL ? 0 : strtoull(at + strlen(word), NULL, 10);
}

/* The text is valid if printing the numbers found in it gives the same text. */
static rt_err sqlite_files_parse(
	const char *path, const char *text, struct ps_current *out, struct rt_errinfo *info)
{
	char expected[CURRENT_TEXT];
	struct ps_current found = {
		.live = number_after(text, "\nlive "), .kept = number_after(text, "\nkept ")};
	sqlite_files_print(&found, expected);
	if (strcmp(text, expected) != 0 || found.live == 0 || found.live == found.kept) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"%s: does not name the live generation of the view; the file is damaged",
			path);
	}
	*out = found;
	return RT_OK;
}

rt_err ps_current_read(const char *dir, struct ps_current *out, struct rt_errinfo *info)
{
	char text[CURRENT_TEXT] = "";
	char *path = ps_path(dir, "CURRENT");
	rt_err err = RT_OK;
	FILE *file = fopen(path, "re");
	if (file == NULL && errno == ENOENT) {
		*out = (struct ps_current){0};
	} else if (file == NULL) {
		err = ps_file_failed(info, "open", path, -errno);
	} else {
		size_t size = fread(text, 1, sizeof(text) - 1, file);
		text[size] = '\0';
		err = ferror(file) != 0 ? ps_file_failed(info, "read", path, -errno)
					: sqlite_files_parse(path, text, out, info);
		(void)fclose(file);
	}
	free(path);
	return err;
}

rt_err ps_current_write(const char *dir, const struct ps_current *current, struct rt_errinfo *info)
{
	char text[CURRENT_TEXT];
	sqlite_files_print(current, text);
	return ps_file_write(dir, "CURRENT", text, info);
}

/* Hashes the inode and modification time of CURRENT, the file that names the view's live
 * generation, so that its replacement is detected without reading it. */
uint64_t ps_current_stamp(const char *dir)
{
	struct stat info;
	char *path = ps_path(dir, "CURRENT");
	int code = stat(path, &info);
	free(path);
	if (code != 0) {
		return 0;
	}
	uint64_t time =
		(uint64_t)info.st_mtim.tv_sec * 1000000000u + (uint64_t)info.st_mtim.tv_nsec;
	return rt_hash_mix(rt_hash_mix((uint64_t)info.st_ino) ^ time) | 1;
}

/* ---- files of generations ---- */
/* Returns the generation in a file name: 12 for "view-12.db", and with `has_companions` also for
 * names such as "view-12.db-versions". Returns 0 for any other name. */
static uint64_t sqlite_files_number_of(const char *name, const char *kind, bool has_companions)
{
	size_t length = strlen(kind);
	char *end;
	if (strncmp(name, kind, length) != 0 || name[length] != '-' || name[length + 1] < '1' ||
		name[length + 1] > '9') {
		return 0;
	}
	uint64_t number = strtoull(name + length + 1, &end, 10);
	return strcmp(end, ".db") == 0 || (has_companions && strncmp(end, ".db-", 4) == 0) ? number
											   : 0;
}

rt_err ps_view_file_remove(
	const char *dir, const char *kind, uint64_t generation, struct rt_errinfo *info)
{
	/* Remove the WAL first. A database without its WAL is merely older, but a leftover WAL
	 * would be replayed into the next database with that name. */
	static const char *const ends[] = {
		"-wal", "-shm", "-journal", PS_PAGE_VERSIONS, "", REJECTED};
	char *path = ps_view_file(dir, kind, generation);
	rt_err err = RT_OK;
	for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]) && err == RT_OK; i++) {
		char *one = ps_concat(path, ends[i]);
		if (unlink(one) != 0 && errno != ENOENT) {
			err = ps_file_failed(info, "remove", one, -errno);
		}
		free(one);
	}
	free(path);
	return err;
}

rt_err ps_view_file_reject(const char *dir, const struct ps_current *next, struct rt_errinfo *info)
{
	char name[CURRENT_TEXT];
	snprintf(name, sizeof(name), "view-%" PRIu64 ".db" REJECTED, next->live);
	RT_TRY(ps_file_remove(dir, name, info));
	snprintf(name, sizeof(name), "view-%" PRIu64 ".db" REJECTED, next->kept);
	return ps_file_write(dir, name, "\n", info);
}

static bool sqlite_files_is_rejected(const char *dir, uint64_t generation)
{
	char *path = rt_text_format("%s/view-%" PRIu64 ".db" REJECTED, dir, generation);
	const bool is_rejected = ps_exists(path);
	free(path);
	return is_rejected;
}

/* Iterates over the generations' database files in a directory. */
struct listing {
	uv_fs_t scan;
	const char *kind; /* the current file's prefix: "view" or "build" */
	uint64_t number;  /* the current file's generation */
};

/* Starts a listing. After RT_OK the caller must call uv_fs_req_cleanup on its `scan`. */
static rt_err listing_open(struct listing *list, const char *dir, struct rt_errinfo *info)
{
	/* opendir is avoided because ThreadSanitizer sees its descriptor closed but not opened, and
	 * reports a race with the previous user of that descriptor. */
	int code = uv_fs_scandir(NULL, &list->scan, dir, 0, NULL);
	return code < 0 ? ps_file_failed(info, "read directory", dir, code) : RT_OK;
}

static bool listing_next(struct listing *list, bool has_companions)
{
	uv_dirent_t entry;
	while (uv_fs_scandir_next(&list->scan, &entry) == 0) {
		list->kind = entry.name[0] == 'v' ? "view" : "build";
		list->number = sqlite_files_number_of(entry.name, list->kind, has_companions);
		if (list->number != 0) {
			return true;
		}
	}
	return false;
}

rt_err ps_view_scan(const char *dir, const struct ps_current *current, struct ps_view_files *out,
	struct rt_errinfo *info)
{
	struct listing list;
	*out = (struct ps_view_files){0};
	RT_TRY(listing_open(&list, dir, info));
	while (listing_next(&list, false)) {
		bool unused = list.number != current->live && list.number != current->kept;
		if (list.number > out->highest) {
			out->highest = list.number;
		}
		if (strcmp(list.kind, "view") == 0 && unused && list.number > out->unfinished &&
			!sqlite_files_is_rejected(dir, list.number)) {
			out->unfinished = list.number;
		}
	}
	uv_fs_req_cleanup(&list.scan);
	return RT_OK;
}

rt_err ps_view_clean(const char *dir, const struct ps_current *current, uint64_t generation,
	struct rt_errinfo *info)
{
	struct listing list;
	rt_err err = RT_OK;
	RT_TRY(listing_open(&list, dir, info));
	while (err == RT_OK && listing_next(&list, true)) {
		if (list.number != current->live && list.number != current->kept &&
			list.number != generation) {
			err = ps_view_file_remove(dir, list.kind, list.number, info);
		}
	}
	uv_fs_req_cleanup(&list.scan);
	return err;
}

/* SQLite must not have the file open: closing this descriptor would drop the process's locks on
 * it. */
static rt_err sqlite_files_sync_file(const char *path, struct rt_errinfo *info)
{
	int file = open(path, O_RDWR | O_CLOEXEC);
	if (file < 0) {
		return ps_file_failed(info, "open", path, -errno);
	}
	rt_err err = fsync(file) == 0 ? RT_OK : ps_file_failed(info, "sync", path, -errno);
	close(file);
	return err;
}

rt_err ps_view_file_seal(const char *dir, uint64_t generation, struct rt_errinfo *info)
{
	char *from = ps_view_file(dir, "build", generation);
	char *to = ps_view_file(dir, "view", generation);
	char *versions[] = {ps_concat(from, PS_PAGE_VERSIONS), ps_concat(to, PS_PAGE_VERSIONS)};
	rt_err err = sqlite_files_sync_file(from, info);
	err = err == RT_OK ? sqlite_files_sync_file(versions[0], info) : err;
	err = err == RT_OK ? ps_dir_rename(dir, versions[0], versions[1], info) : err;
	err = err == RT_OK ? ps_dir_rename(dir, from, to, info) : err;
	free(versions[0]);
	free(versions[1]);
	free(from);
	free(to);
	return err;
}

static char *sqlite_files_lock_path(const char *dir, uint64_t generation)
{
	return rt_text_format("%s/view-%" PRIu64 ".lock", dir, generation);
}

rt_err ps_view_lock(const char *dir, uint64_t generation, int *out_file, struct rt_errinfo *info)
{
	char *path =
		generation == 0 ? ps_path(dir, "LOCK") : sqlite_files_lock_path(dir, generation);
	int file = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0640);
	rt_err err = RT_OK;
	if (file < 0) {
		err = ps_file_failed(info, "open", path, -errno);
	} else if (flock(file, LOCK_EX | (generation == 0 ? 0 : LOCK_NB)) != 0) {
		err = errno == EWOULDBLOCK
			      ? rt_errinfo_set(info, RT_E_AGAIN,
					"%s: another instance is writing generation %" PRIu64, dir,
					generation)
			      : ps_file_failed(info, "lock", path, -errno);
		close(file);
	}
	if (err == RT_OK) {
		*out_file = file;
	}
	free(path);
	return err;
}

bool ps_view_is_locked(const char *dir, uint64_t generation)
{
	char *path = sqlite_files_lock_path(dir, generation);
	int file = open(path, O_RDONLY | O_CLOEXEC);
	free(path);
	if (file < 0) {
		return false;
	}
	bool locked = flock(file, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
	close(file);
	return locked;
}

/* ---- sizes ---- */
void ps_view_measure(const char *dir, const struct ps_current *current, struct ps_view_sizes *sizes)
{
	struct listing list;
	if (listing_open(&list, dir, NULL) != RT_OK) {
		return;
	}
	while (listing_next(&list, false)) {
		uint64_t *sum = list.number == current->live   ? &sizes->live
				: list.number == current->kept ? &sizes->old
							       : &sizes->building;
		char *path = ps_view_file(dir, list.kind, list.number);
		*sum += ps_file_size(path, "") + ps_file_size(path, "-wal") +
			ps_file_size(path, "-shm") + ps_file_size(path, PS_PAGE_VERSIONS);
		free(path);
	}
	uv_fs_req_cleanup(&list.scan);
}
