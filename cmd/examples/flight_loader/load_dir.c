/* load_dir.c - stores the files, settings and report of a load durably. */
#include "cmd/examples/flight_loader/load_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "runtime/base/assert.h"
#include "runtime/base/date.h"
#include "runtime/base/file.h"
#include "runtime/base/hash.h"

#define SETTINGS_BYTES (32u + LD_NAME_CHARS)
#define CONTENT_CHARS  34u

static rt_err dir_failed(const char *what, const char *path, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_IO, "cannot %s %s: %m", what, path);
}

void ld_dir_init(struct ld_dir *load_dir, const char *dir, const char *id)
{
	int size = snprintf(load_dir->path, sizeof(load_dir->path), "%s/%s", dir, id);
	RT_ASSERT(size > 0 && (size_t)size < sizeof(load_dir->path));
	snprintf(load_dir->schedule, sizeof(load_dir->schedule), "%s/ssim", load_dir->path);
	snprintf(load_dir->assignment, sizeof(load_dir->assignment), "%s/assignment",
		load_dir->path);
}

static void name_file(const struct ld_dir *load_dir, const char *name, char out[LD_PATH_MAX])
{
	snprintf(out, LD_PATH_MAX, "%s/%s", load_dir->path, name);
}

static rt_err sync_directory(const char *path, struct rt_errinfo *info)
{
	return rt_dir_sync(path) == 0 ? RT_OK : dir_failed("sync", path, info);
}

/* Syncs an unnamed temporary file, and links it to `path`. */
static rt_err name_fd(int fd, const char *path, struct rt_errinfo *info)
{
	char source[32];
	snprintf(source, sizeof(source), "/proc/self/fd/%d", fd);
	return fsync(fd) == 0 && linkat(AT_FDCWD, source, AT_FDCWD, path, AT_SYMLINK_FOLLOW) == 0
		       ? RT_OK
		       : dir_failed("write", path, info);
}

/* Writes a file atomically: after a crash it is complete or absent. */
static rt_err write_whole(const struct ld_dir *load_dir, const char *name, const char *text,
	size_t size, struct rt_errinfo *info)
{
	char path[LD_PATH_MAX];
	char draft[LD_PATH_MAX];
	name_file(load_dir, name, path);
	name_file(load_dir, "draft", draft);
	if (rt_file_write_synced(draft, rt_bytes_of(text, size), 0640) != 0) {
		return dir_failed("write", draft, info);
	}
	if (rename(draft, path) != 0) {
		return dir_failed("write", path, info);
	}
	return sync_directory(load_dir->path, info);
}

static rt_err read_whole(const struct ld_dir *load_dir, const char *name, struct pr_buffer *out)
{
	char piece[4096];
	char path[LD_PATH_MAX];
	name_file(load_dir, name, path);
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0) {
		return RT_E_NOTFOUND;
	}
	ssize_t size;
	while ((size = read(fd, piece, sizeof(piece))) > 0) {
		pr_buffer_add(out, piece, (size_t)size);
	}
	close(fd);
	return size == 0 ? RT_OK : RT_E_IO;
}

/* Writes the hashes of both files to `out`, as hex text. */
static void hash_content(int schedule_fd, int assignment_fd, char out[CONTENT_CHARS])
{
	static const size_t size = 65536;
	const int files[] = {schedule_fd, assignment_fd};
	uint64_t hash[2] = {0};
	uint8_t *block = RT_MUST(malloc(size));
	for (int i = 0; i < 2; i++) {
		ssize_t got;
		for (off_t at = 0; (got = pread(files[i], block, size, at)) > 0; at += got) {
			hash[i] = rt_hash_mix(hash[i] ^ rt_hash(block, (size_t)got));
		}
	}
	free(block);
	snprintf(out, CONTENT_CHARS, "%016" PRIx64 " %016" PRIx64, hash[0], hash[1]);
}

bool ld_dir_same(const struct ld_dir *load_dir, int schedule_fd, int assignment_fd)
{
	char content[CONTENT_CHARS];
	struct pr_buffer kept = {0};
	bool known = read_whole(load_dir, "content", &kept) == RT_OK && kept.size > 0;
	hash_content(schedule_fd, assignment_fd, content);
	bool same = !known || rt_bytes_is(rt_bytes_of(kept.data, kept.size), content);
	pr_buffer_clear(&kept);
	return same;
}

rt_err ld_dir_store(
	const struct ld_dir *load_dir, int schedule_fd, int assignment_fd, struct rt_errinfo *info)
{
	char dir[sizeof(load_dir->path)];
	snprintf(dir, sizeof(dir), "%s", load_dir->path);
	*strrchr(dir, '/') = '\0';
	if (mkdir(dir, 0750) != 0 && errno != EEXIST) {
		return dir_failed("create", dir, info);
	}
	if (mkdir(load_dir->path, 0750) != 0) {
		return errno == EEXIST ? RT_E_EXISTS : dir_failed("create", load_dir->path, info);
	}
	rt_err err = name_fd(schedule_fd, load_dir->schedule, info);
	if (err == RT_OK) {
		err = name_fd(assignment_fd, load_dir->assignment, info);
	}
	if (err == RT_OK) {
		char content[CONTENT_CHARS];
		hash_content(schedule_fd, assignment_fd, content);
		err = write_whole(load_dir, "content", content, strlen(content), info);
	}
	if (err == RT_OK) {
		err = sync_directory(dir, info);
	}
	if (err != RT_OK) {
		ld_dir_remove(load_dir);
	}
	return err;
}

rt_err ld_dir_commit(
	const struct ld_dir *load_dir, const struct ld_settings *settings, struct rt_errinfo *info)
{
	char text[SETTINGS_BYTES];
	char horizon[RT_DATE_CHARS] = "-";
	if (settings->horizon != FLIGHT_OPEN) {
		rt_date_print(settings->horizon, horizon);
	}
	snprintf(text, sizeof(text), "%s %s\n%s", settings->lenient ? "lenient" : "strict", horizon,
		settings->by);
	return write_whole(load_dir, "order", text, strlen(text), info);
}

rt_err ld_dir_read_settings(const struct ld_dir *load_dir, struct ld_settings *out)
{
	struct pr_buffer text = {0};
	rt_err err = read_whole(load_dir, "order", &text);
	pr_buffer_add(&text, "", 1);
	const char *blank = err == RT_OK && !text.failed ? strchr(text.data, ' ') : NULL;
	if (blank == NULL) {
		pr_buffer_clear(&text);
		return RT_E_NOTFOUND;
	}
	*out = (struct ld_settings){.lenient = text.data[0] == 'l', .horizon = FLIGHT_OPEN};
	(void)rt_date_parse(blank + 1, &out->horizon);
	const char *second = strchr(blank, '\n');
	snprintf(out->by, sizeof(out->by), "%s", second == NULL ? "" : second + 1);
	pr_buffer_clear(&text);
	return RT_OK;
}

rt_err ld_dir_report(const struct ld_dir *load_dir, struct pr_buffer *out)
{
	return read_whole(load_dir, "report", out);
}

static void dir_remove_files(const struct ld_dir *load_dir)
{
	static const char *const names[] = {"order", "draft", "ssim", "assignment"};
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
		char path[LD_PATH_MAX];
		name_file(load_dir, names[i], path);
		(void)unlink(path);
	}
}

rt_err ld_dir_finish(
	const struct ld_dir *load_dir, const struct pr_buffer *report, struct rt_errinfo *info)
{
	RT_TRY(write_whole(load_dir, "report", report->data, report->size, info));
	dir_remove_files(load_dir);
	return RT_OK;
}

void ld_dir_remove(const struct ld_dir *load_dir)
{
	char content[LD_PATH_MAX];
	name_file(load_dir, "content", content);
	dir_remove_files(load_dir);
	(void)unlink(content);
	(void)rmdir(load_dir->path);
}
