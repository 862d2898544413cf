/* bookmark.c - reads and atomically rewrites a sender's state file. */
#include "sdk/c/queue/bookmark.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/json.h"
#include "runtime/base/assert.h"
#include "runtime/base/file.h"
#include "runtime/base/text.h"

#define FIRST_LINE "troupe-queue 1\n"

static void mark_drop(struct pr_bookmark *b, uint32_t index)
{
	free(b->marks[index].position);
	b->count--;
	memmove(&b->marks[index], &b->marks[index + 1], (b->count - index) * sizeof(b->marks[0]));
}

static void mark_add(struct pr_bookmark *b, const char *position, size_t size, uint64_t time_ms)
{
	char *copy = RT_MUST(strndup(position, size));
	if (b->count == PR_BOOKMARK_MARKS) {
		/* Drop the second oldest position; a restart rereads from the oldest. */
		mark_drop(b, 1);
	}
	b->marks[b->count++] = (struct pr_mark){time_ms, copy};
}

/* Parses a line "TIME POSITION". An empty position means the beginning of the feed. */
static bool read_line(struct pr_bookmark *b, char *line)
{
	char *end = NULL;
	errno = 0;
	uint64_t time_ms = strtoull(line, &end, 10);
	size_t size = strcspn(end, "\n");
	if (errno != 0 || end == line || *end != ' ' || end[size] != '\n') {
		return false;
	}
	mark_add(b, end + 1, size - 1, time_ms);
	return true;
}

static bool bookmark_read_file(struct pr_bookmark *b, FILE *file)
{
	char *line = NULL;
	size_t capacity = 0;
	bool good = getline(&line, &capacity, file) > 0 && strcmp(line, FIRST_LINE) == 0;
	while (good && getline(&line, &capacity, file) > 0) {
		good = read_line(b, line);
	}
	free(line);
	return good && b->count > 0 && ferror(file) == 0;
}

static rt_err open_path(struct pr_bookmark *b, const char *path, struct rt_errinfo *info)
{
	b->path = RT_MUST(strdup(path));
	b->path_new = rt_text_format("%s.new", path);
	FILE *file = fopen(path, "re");
	if (file == NULL) {
		return errno == ENOENT ? RT_OK
				       : rt_errinfo_set(info, RT_E_IO,
						 "%s: cannot read the state file", path);
	}
	bool good = bookmark_read_file(b, file);
	fclose(file);
	return good ? RT_OK
		    : rt_errinfo_set(info, RT_E_CORRUPT,
			      "%s: this is not the state file of a queue sender", path);
}

static void move_to_now(struct pr_bookmark *b, uint64_t now_ms)
{
	uint64_t newest_ms = b->count > 0 ? b->marks[b->count - 1].time_ms : 0;
	for (uint32_t i = 0; i < b->count; i++) {
		uint64_t age_ms = newest_ms - b->marks[i].time_ms;
		b->marks[i].time_ms = age_ms < now_ms ? now_ms - age_ms : 0;
	}
}

rt_err pr_bookmark_open(struct pr_bookmark *b, const char *path, uint64_t window_ms,
	uint64_t now_ms, struct rt_errinfo *info)
{
	*b = (struct pr_bookmark){.window_ms = window_ms};
	rt_err err = path == NULL ? RT_OK : open_path(b, path, info);
	if (err != RT_OK) {
		pr_bookmark_close(b);
	}
	move_to_now(b, now_ms);
	return err;
}

void pr_bookmark_close(struct pr_bookmark *b)
{
	while (b->count > 0) {
		mark_drop(b, b->count - 1);
	}
	free(b->path);
	free(b->path_new);
	*b = (struct pr_bookmark){.path = NULL};
}

const char *pr_bookmark_newest(const struct pr_bookmark *b)
{
	return b->count == 0 ? NULL : b->marks[b->count - 1].position;
}

static bool is_before(const struct pr_bookmark *b, uint32_t index, uint64_t now_ms)
{
	return b->marks[index].time_ms + b->window_ms <= now_ms;
}

const char *pr_bookmark_before(const struct pr_bookmark *b)
{
	uint32_t found = 0;
	while (found + 1 < b->count && is_before(b, found + 1, b->marks[b->count - 1].time_ms)) {
		found++;
	}
	return b->count == 0 ? NULL : b->marks[found].position;
}

/* Syncs a new file and renames it, so that after a power cut one complete version exists. */
static rt_err bookmark_save(const struct pr_bookmark *b)
{
	if (b->path == NULL) {
		return RT_OK;
	}
	struct pr_buffer text = {0};
	pr_buffer_str(&text, FIRST_LINE);
	for (uint32_t i = 0; i < b->count; i++) {
		pr_buffer_printf(
			&text, "%" PRIu64 " %s\n", b->marks[i].time_ms, b->marks[i].position);
	}
	bool written = !text.failed && rt_file_write_synced(b->path_new,
					       rt_bytes_of(text.data, text.size), 0666) == 0;
	pr_buffer_clear(&text);
	if (!written || rename(b->path_new, b->path) != 0) {
		return RT_E_IO;
	}
	const char *slash = strrchr(b->path, '/');
	char *dir = RT_MUST(
		slash == NULL ? strdup(".") : strndup(b->path, (size_t)(slash - b->path) + 1));
	(void)rt_dir_sync(dir); /* Some file systems cannot sync a directory, and need not. */
	free(dir);
	return RT_OK;
}

/* Thins out the saved positions. Of those older than window_ms it keeps one, and of the others one
 * for each eighth of that time. */
static void thin_out(struct pr_bookmark *b, uint64_t now_ms)
{
	while (b->count > 1 && is_before(b, 1, now_ms)) {
		mark_drop(b, 0);
	}
	uint64_t step_ms = b->window_ms / 8;
	if (b->count > 2 &&
		b->marks[b->count - 1].time_ms < b->marks[b->count - 2].time_ms + step_ms &&
		b->marks[b->count - 2].time_ms < b->marks[b->count - 3].time_ms + step_ms) {
		mark_drop(b, b->count - 2);
	}
}

rt_err pr_bookmark_put(struct pr_bookmark *b, const char *position, size_t size, uint64_t now_ms)
{
	mark_add(b, position, size, now_ms);
	thin_out(b, now_ms);
	return bookmark_save(b);
}
