/* segment.c - creates, recycles, reads and writes the journal's segment files. */
#include "persistence/journal/segment.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "persistence/files.h"
#include "persistence/key.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

#define MAGIC       "troupe journal\n"
#define ID_AT       16u
#define NUMBER_AT   48u
#define SALT_AT     56u
#define CHECK_AT    64u
#define HEAD_BYTES  72u
/* Zeros per write. The size is small because the writer's sync queues behind each write. */
#define ZEROS_BYTES (512u * 1024u)

char *ps_segment_path(const struct ps_journal_dir *home, uint64_t number)
{
	return rt_text_format("%s/%06llu" PS_SEGMENT_ENDING, home->dir, (unsigned long long)number);
}

/* Opens a segment file, and takes ownership of `path`. Returns NULL, and sets *err, on failure. */
static struct ps_segment *segment_new(char *path, int flags, rt_err *err, struct rt_errinfo *info)
{
	int fd = open(path, flags | O_RDWR | O_CLOEXEC, 0640);
	if (fd < 0) {
		*err = errno == ENOENT && flags == 0
			       ? rt_errinfo_set(info, RT_E_NOTFOUND, "%s is missing", path)
			       : ps_file_failed(info, "open", path, -errno);
		free(path);
		return NULL;
	}
	struct ps_segment *segment = RT_MUST(calloc(1, sizeof(*segment)));
	segment->fd = fd;
	segment->path = path;
	return segment;
}

void ps_segment_close(struct ps_segment *segment)
{
	close(segment->fd);
	free(segment->path);
	free(segment);
}

rt_err ps_segment_read(const struct ps_segment *segment, uint64_t at, uint8_t *to, size_t size,
	struct rt_errinfo *info)
{
	return ps_file_read_at(segment->fd, segment->path, at, to, size, info);
}

rt_err ps_segment_write(const struct ps_segment *segment, uint64_t at, struct rt_bytes bytes,
	struct rt_errinfo *info)
{
	return ps_file_write_at(segment->fd, segment->path, at, bytes, info);
}

rt_err ps_segment_sync(const struct ps_segment *segment, struct rt_errinfo *info)
{
	return ps_file_sync(segment->fd, segment->path, info);
}

void ps_segment_forget(const struct ps_segment *segment, uint64_t at)
{
	(void)posix_fadvise(segment->fd, (off_t)at, 0, POSIX_FADV_DONTNEED);
}

static void segment_head(
	uint8_t head[HEAD_BYTES], const struct ps_journal_dir *home, uint64_t number, uint64_t salt)
{
	memcpy(head, MAGIC, sizeof(MAGIC));
	memcpy(head + ID_AT, home->id, NUMBER_AT - ID_AT);
	ps_put_u64(head + NUMBER_AT, number);
	ps_put_u64(head + SALT_AT, salt);
	ps_put_u64(head + CHECK_AT, rt_hash(head, CHECK_AT));
}

/* Renames the file last, so that a file with the new name always has the new header. */
rt_err ps_segment_recycle(struct ps_segment *segment, const struct ps_journal_dir *home,
	uint64_t number, struct rt_errinfo *info)
{
	uint8_t page[PS_SEGMENT_HEAD] = {0};
	if (uv_random(NULL, NULL, &segment->salt, sizeof(segment->salt), 0, NULL) != 0) {
		return rt_errinfo_set(
			info, RT_E_IO, "cannot generate random bytes for %s", segment->path);
	}
	segment_head(page, home, number, segment->salt);
	ps_segment_forget(segment, 0);
	RT_TRY(ps_segment_write(segment, 0, rt_bytes_of(page, sizeof(page)), info));
	RT_TRY(ps_segment_sync(segment, info));
	char *before = segment->path;
	segment->path = ps_segment_path(home, number);
	segment->number = number;
	rt_err err = ps_dir_rename(home->dir, before, segment->path, info);
	free(before);
	return err;
}

static rt_err segment_fill(struct ps_segment *segment, struct rt_errinfo *info)
{
	const unsigned wait =
		SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
	uint8_t *zeros = RT_MUST(calloc(1, ZEROS_BYTES));
	rt_err err = RT_OK;
	for (uint64_t at = 0; err == RT_OK && at < segment->size; at += ZEROS_BYTES) {
		size_t size = segment->size - at < ZEROS_BYTES ? segment->size - at : ZEROS_BYTES;
		err = ps_segment_write(segment, at, rt_bytes_of(zeros, size), info);
		if (err == RT_OK &&
			sync_file_range(segment->fd, (off_t)at, (off_t)size, wait) != 0 &&
			errno != ENOSYS) {
			err = ps_file_failed(info, "sync", segment->path, -errno);
		}
	}
	free(zeros);
	return err;
}

rt_err ps_segment_make(const struct ps_journal_dir *home, uint64_t number, uint64_t size,
	struct ps_segment **out, struct rt_errinfo *info)
{
	RT_ASSERT(size > PS_SEGMENT_HEAD && size % PS_PAGE == 0);
	rt_err err;
	struct ps_segment *segment =
		segment_new(ps_path(home->dir, PS_SEGMENT_FRESH), O_CREAT | O_TRUNC, &err, info);
	if (segment == NULL) {
		return err;
	}
	segment->size = size;
	err = segment_fill(segment, info);
	if (err == RT_OK) {
		err = ps_segment_recycle(segment, home, number, info);
	}
	if (err != RT_OK) {
		(void)unlink(segment->path);
		ps_segment_close(segment);
		return err;
	}
	*out = segment;
	return RT_OK;
}

static rt_err segment_load(
	struct ps_segment *segment, const struct ps_journal_dir *home, struct rt_errinfo *info)
{
	uint8_t found[HEAD_BYTES];
	uint8_t wanted[HEAD_BYTES];
	struct stat file;
	if (fstat(segment->fd, &file) != 0) {
		return ps_file_failed(info, "stat", segment->path, -errno);
	}
	segment->size = (uint64_t)file.st_size;
	RT_TRY(ps_segment_read(segment, 0, found, sizeof(found), info));
	segment->salt = ps_get_u64(found + SALT_AT);
	segment_head(wanted, home, segment->number, segment->salt);
	if (memcmp(found, wanted, sizeof(found)) == 0) {
		return RT_OK;
	}
	bool whole = ps_get_u64(found + CHECK_AT) == rt_hash(found, CHECK_AT);
	return rt_errinfo_set(info, RT_E_CORRUPT, "%s: %s", segment->path,
		whole ? "belongs to another store, or was renamed"
		      : "the file's header, at byte 0, is damaged");
}

rt_err ps_segment_open(const struct ps_journal_dir *home, uint64_t number, struct ps_segment **out,
	struct rt_errinfo *info)
{
	rt_err err;
	struct ps_segment *segment = segment_new(ps_segment_path(home, number), 0, &err, info);
	if (segment == NULL) {
		return err;
	}
	segment->number = number;
	err = segment_load(segment, home, info);
	if (err != RT_OK) {
		ps_segment_close(segment);
		return err;
	}
	*out = segment;
	return RT_OK;
}
