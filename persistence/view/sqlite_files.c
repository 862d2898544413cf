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
#include "persistence/view/sqlite.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

#define CURRENT_TEXT 128

char *ps_view_dir(const char *url, const char *name)
{
	const char *dir = strchr(url, ':') + 1;
	return ps_path(dir, name);
}

char *ps_view_file(const char *dir, const char *kind, uint64_t generation)
{
	char name[48];
	snprintf(name, sizeof(name), "%s-%" PRIu64 ".db", kind, generation);
	return ps_path(dir, name);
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

/* It is one of ours when it is what would be written of the numbers in it. */
static rt_err sqlite_files_parse(
	const char *path, const char *text, struct ps_current *out, struct rt_errinfo *info)
{
	char expected[CURRENT_TEXT];
	struct ps_current found = {
		.live = number_after(text, "\nlive "), .kept = number_after(text, "\nkept ")};
	sqlite_files_print(&found, expected);
	if (strcmp(text, expected) != 0 || found.live == 0 || found.live == found.kept) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"%s: does not name the live generation of a view", path);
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

/* Each rename brings another file: its number and time tell them apart without reading it. */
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
/* "view-12.db": 12; anything else: 0. */
static uint64_t sqlite_files_number_of(const char *name, const char *kind)
{
	size_t length = strlen(kind);
	char *end;
	if (strncmp(name, kind, length) != 0 || name[length] != '-' || name[length + 1] < '1' ||
		name[length + 1] > '9') {
		return 0;
	}
	uint64_t number = strtoull(name + length + 1, &end, 10);
	return strcmp(end, ".db") == 0 ? number : 0;
}

rt_err ps_view_file_remove(
	const char *dir, const char *kind, uint64_t generation, struct rt_errinfo *info)
{
	/* The log goes first: a database without its log is older, a log without its database
	 * would be played into the next one of that name. */
	static const char *const ends[] = {"-wal", "-shm", "-journal", ""};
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

/* Calls each for every file of a generation until it fails. */
static rt_err each_file(const char *dir,
	rt_err (*each)(void *arg, const char *kind, uint64_t number), void *arg,
	struct rt_errinfo *info)
{
	/* Not opendir: ThreadSanitizer sees its descriptor closed, not opened, and blames who had
	 * it last. */
	uv_fs_t list;
	uv_dirent_t at;
	int code = uv_fs_scandir(NULL, &list, dir, 0, NULL);
	rt_err err = code < 0 ? ps_file_failed(info, "read directory", dir, code) : RT_OK;
	while (err == RT_OK && uv_fs_scandir_next(&list, &at) == 0) {
		uint64_t sealed = sqlite_files_number_of(at.name, "view");
		uint64_t built = sqlite_files_number_of(at.name, "build");
		if (sealed != 0 || built != 0) {
			err = each(
				arg, sealed != 0 ? "view" : "build", sealed != 0 ? sealed : built);
		}
	}
	uv_fs_req_cleanup(&list);
	return err;
}

struct scan {
	const struct ps_current *current;
	struct ps_view_files found;
};

static rt_err sqlite_files_note(void *arg, const char *kind, uint64_t number)
{
	struct scan *scan = arg;
	bool free = number != scan->current->live && number != scan->current->kept;
	if (number > scan->found.highest) {
		scan->found.highest = number;
	}
	if (strcmp(kind, "view") == 0 && free && number > scan->found.unfinished) {
		scan->found.unfinished = number;
	}
	return RT_OK;
}

rt_err ps_view_scan(const char *dir, const struct ps_current *current, struct ps_view_files *out,
	struct rt_errinfo *info)
{
	struct scan scan = {.current = current};
	rt_err err = each_file(dir, sqlite_files_note, &scan, info);
	*out = scan.found;
	return err;
}

struct clean {
	const char *dir;
	const struct ps_current *current;
	uint64_t generation;
	struct rt_errinfo *info;
};

static rt_err clean_one(void *arg, const char *kind, uint64_t number)
{
	const struct clean *clean = arg;
	if (number == clean->current->live || number == clean->current->kept ||
		number == clean->generation) {
		return RT_OK;
	}
	return ps_view_file_remove(clean->dir, kind, number, clean->info);
}

rt_err ps_view_clean(const char *dir, const struct ps_current *current, uint64_t generation,
	struct rt_errinfo *info)
{
	struct clean clean = {dir, current, generation, info};
	return each_file(dir, clean_one, &clean, info);
}

/* Nobody has the file open: closing it would drop the locks that SQLite holds for the process. */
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
	rt_err err = sqlite_files_sync_file(from, info);
	if (err == RT_OK) {
		err = ps_dir_rename(dir, from, to, info);
	}
	free(from);
	free(to);
	return err;
}

rt_err ps_view_lock(const char *dir, uint64_t generation, int *out_file, struct rt_errinfo *info)
{
	char name[48] = "LOCK";
	if (generation != 0) {
		snprintf(name, sizeof(name), "view-%" PRIu64 ".lock", generation);
	}
	char *path = ps_path(dir, name);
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
	char name[48];
	snprintf(name, sizeof(name), "view-%" PRIu64 ".lock", generation);
	char *path = ps_path(dir, name);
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
struct measure {
	const char *dir;
	const struct ps_current *current;
	struct ps_view_sizes *sizes;
};

static rt_err sqlite_files_measure(void *arg, const char *kind, uint64_t number)
{
	static const char *const ends[] = {"", "-wal", "-shm"};
	const struct measure *measure = arg;
	uint64_t *sum = number == measure->current->live   ? &measure->sizes->live
			: number == measure->current->kept ? &measure->sizes->old
							   : &measure->sizes->building;
	char *path = ps_view_file(measure->dir, kind, number);
	for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
		struct stat file;
		char *one = ps_concat(path, ends[i]);
		*sum += stat(one, &file) == 0 ? (uint64_t)file.st_size : 0;
		free(one);
	}
	free(path);
	return RT_OK;
}

void ps_view_measure(const char *dir, const struct ps_current *current, struct ps_view_sizes *sizes)
{
	struct measure measure = {dir, current, sizes};
	rt_err err = each_file(dir, sqlite_files_measure, &measure, NULL);
	RT_MAYBE(err != RT_OK); /* The directory is missing. */
}
