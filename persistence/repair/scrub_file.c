/* scrub_file.c - reads the blocks of a table file, or the groups of a journal segment, directly
 * from the disk. The tables have format 5 of RocksDB's table/block_based/, and no key of their
 * indexes shares a prefix with the previous key. */
#include "persistence/repair/scrub_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <lz4.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zstd.h>

#include "persistence/db.h"
#include "persistence/files.h"
#include "persistence/repair/footer.h"
#include "persistence/repair/sectors.h"
#include "proto/wire.h"

#define PROBE           "db/PROBE"
#define AHEAD_BYTES     (512u * 1024u)
#define TRAILER_BYTES   5u /* after each block: its compression, and its checksum */
#define CHECKSUM_XXH3   4u
#define COMPRESSION_MIX 0x6b9083d9u /* RocksDB's ModifyChecksumForLastByte */

/* Debian's RocksDB exports its copy of xxHash under this name. With a build that does not, the
 * tables count as having an unknown format. */
__attribute__((weak)) uint64_t ROCKSDB_XXH3_64bits(const void *data, size_t size);

/* The pages of the file that were read last. */
struct scrub_window {
	uint8_t *bytes;
	uint64_t from, size;
	size_t ahead; /* the minimum number of bytes to read at once */
};

struct scrub_reader {
	int fd;
	const char *path;
	const char *dir; /* the data directory */
	uint64_t size;
	const struct ps_scrub_pace *pace;
	struct rt_errinfo *info;
	struct scrub_window data;
};

struct scrub_block {
	uint64_t at, size;
};

static rt_err scrub_damaged(const struct scrub_reader *reader, uint64_t at, const char *what)
{
	return rt_errinfo_set(
		reader->info, RT_E_CORRUPT, "%s: byte %" PRIu64 ": %s", reader->path, at, what);
}

static rt_err scrub_unknown(const struct scrub_reader *reader)
{
	return rt_errinfo_set(reader->info, RT_E_VERSION, "%s has an unknown format", reader->path);
}

/* Classifies a failed read. Returns RT_OK if the caller should retry the read. */
static rt_err scrub_judge_failure(
	const struct scrub_reader *reader, uint64_t at, int code, uint32_t failures)
{
	struct rt_errinfo ignored = {0};
	if (code == EIO && ps_scrub_probe(reader->dir, &ignored) == RT_OK) {
		return failures < PS_SECTOR_TRIES
			       ? RT_OK
			       : scrub_damaged(reader, at, "the disk cannot read this part");
	}
	(void)ps_file_failed(reader->info, "read", reader->path, -code);
	return code == EIO ? RT_E_IO : RT_E_AGAIN;
}

static rt_err scrub_window_fill(
	struct scrub_reader *reader, struct scrub_window *window, uint64_t at, uint64_t size)
{
	if (reader->pace != NULL && !reader->pace->rest(reader->pace->arg)) {
		return RT_E_CLOSED;
	}
	const uint64_t from = at / PS_PAGE * PS_PAGE, needed = at + size - from;
	const size_t wanted =
		((needed > window->ahead ? needed : window->ahead) / PS_PAGE + 1) * PS_PAGE;
	free(window->bytes);
	*window = (struct scrub_window){aligned_alloc(PS_PAGE, wanted), from, 0, window->ahead};
	if (window->bytes == NULL) {
		return rt_errinfo_set(reader->info, RT_E_NOMEM, "out of memory");
	}
	for (uint32_t failures = 0; window->size < needed;) {
		const ssize_t got = pread(reader->fd, window->bytes + window->size,
			wanted - window->size, (off_t)(from + window->size));
		if (got == 0) {
			return scrub_damaged(reader, at, "the file was cut");
		}
		if (got > 0) {
			window->size += (size_t)got;
		} else if (errno != EINTR) {
			RT_TRY(scrub_judge_failure(reader, at, errno, ++failures));
		}
	}
	return RT_OK;
}

/* Points *out to `size` bytes of the file at `at`. They are valid until the window's next use. */
static rt_err scrub_look(struct scrub_reader *reader, struct scrub_window *window, uint64_t at,
	uint64_t size, uint8_t **out)
{
	if (at > reader->size || size > reader->size - at) {
		return scrub_damaged(reader, at, "the file ends too early");
	}
	if (window->bytes == NULL || at < window->from || at + size > window->from + window->size) {
		RT_TRY(scrub_window_fill(reader, window, at, size));
	}
	*out = window->bytes + (at - window->from);
	return RT_OK;
}

/* ---- segments ---- */

static rt_err scrub_segment(
	struct scrub_reader *reader, struct ps_store *store, const struct ps_scrub_file *file)
{
	struct ps_segment *segment;
	uint8_t *bytes = NULL;
	RT_TRY(scrub_look(reader, &reader->data, 0, PS_SEGMENT_HEAD, &bytes));
	const rt_err err =
		ps_segment_open(&store->journal->home, file->number, &segment, reader->info);
	RT_TRY(err == RT_E_IO ? RT_E_AGAIN : err); /* The process may be out of descriptors. */
	const uint64_t salt = segment->salt;
	ps_segment_close(segment);
	struct ps_group_head head;
	for (uint64_t at = PS_SEGMENT_HEAD; at < file->used; at += ps_group_bytes(head.size)) {
		RT_TRY(scrub_look(reader, &reader->data, at, PS_GROUP_HEAD, &bytes));
		if (!ps_group_get_head(bytes, salt, at, &head)) {
			return scrub_damaged(reader, at, "checksum mismatch in a group's head");
		}
		RT_TRY(scrub_look(reader, &reader->data, at + PS_GROUP_HEAD, head.size, &bytes));
		if (!ps_group_is_whole(rt_bytes_of(bytes, head.size), head.sum, store->log_count)) {
			return scrub_damaged(reader, at, "checksum mismatch in a group");
		}
	}
	return RT_OK;
}

/* ---- blocks of tables ---- */

/* These two decoders return NULL if `at` is NULL, or if the value does not fit before `end`. */
static const uint8_t *scrub_get_number(const uint8_t *at, const uint8_t *end, uint64_t *out)
{
	return at == NULL ? NULL : pr_varint_get(at, end, out);
}

static const uint8_t *scrub_get_block(
	const uint8_t *at, const uint8_t *end, struct scrub_block *out)
{
	at = scrub_get_number(scrub_get_number(at, end, &out->at), end, &out->size);
	return at != NULL && out->size <= UINT32_MAX ? at : NULL;
}

static bool scrub_block_is_good(const uint8_t *bytes, uint64_t size)
{
	const uint32_t sum = (uint32_t)ROCKSDB_XXH3_64bits(bytes, size);
	return (sum ^ bytes[size] * COMPRESSION_MIX) == rt_get_le(bytes + size + 1, 4);
}

static rt_err scrub_block_read(struct scrub_reader *reader, struct scrub_window *window,
	struct scrub_block block, uint8_t **out)
{
	struct rt_bytes number = {0};
	RT_TRY(scrub_look(reader, window, block.at, block.size + TRAILER_BYTES, out));
	if (scrub_block_is_good(*out, block.size)) {
		return RT_OK;
	}
	/* RocksDB overwrites this property when it ingests a file, without updating the checksum,
	 * so zero it again. */
	if (ps_block_find(rt_bytes_of(*out, block.size), "rocksdb.external_sst_file.global_seqno",
		    &number) &&
		number.size > 0) {
		memset(*out + (number.data - *out), 0, number.size);
	}
	return scrub_block_is_good(*out, block.size)
		       ? RT_OK
		       : scrub_damaged(reader, block.at, "checksum mismatch in a block");
}

/* Verifies and decompresses a block. The caller frees *out, also after an error. */
static rt_err scrub_block_load(
	struct scrub_reader *reader, struct scrub_block block, struct rt_bytes *out)
{
	struct scrub_window window = {0};
	uint8_t *bytes = NULL;
	const rt_err err = scrub_block_read(reader, &window, block, &bytes);
	*out = (struct rt_bytes){0};
	if (err == RT_OK) {
		const uint8_t *end = bytes + block.size, compression = *end;
		uint64_t size = block.size, got = 0;
		const uint8_t *at = compression == rocksdb_no_compression
					    ? bytes
					    : scrub_get_number(bytes, end, &size);
		uint8_t *plain = at != NULL && size <= INT32_MAX ? calloc(1, size + 1) : NULL;
		if (plain != NULL && compression == rocksdb_no_compression) {
			memcpy(plain, at, got = size);
		} else if (plain != NULL && compression == rocksdb_lz4_compression) {
			got = (uint64_t)LZ4_decompress_safe(
				(const char *)at, (char *)plain, (int)(end - at), (int)size);
		} else if (plain != NULL && compression == rocksdb_zstd_compression) {
			got = ZSTD_decompress(plain, size, at, (size_t)(end - at));
		}
		*out = rt_bytes_of(plain, got == size ? size : 0);
	}
	free(window.bytes);
	return err == RT_OK && out->size < 4 ? scrub_unknown(reader) : err;
}

/* Verifies a block. If `levels` > 0 it is an index, and the blocks below it are verified too. */
static rt_err scrub_tree(struct scrub_reader *reader, struct scrub_block block, unsigned levels)
{
	uint8_t *bytes;
	struct rt_bytes index;
	if (levels == 0) {
		return scrub_block_read(reader, &reader->data, block, &bytes);
	}
	rt_err err = scrub_block_load(reader, block, &index);
	const uint64_t tail = err == RT_OK ? 4 + 4 * rt_get_le(index.data + index.size - 4, 4) : 0;
	err = tail > index.size ? scrub_unknown(reader) : err;
	const uint8_t *at = index.data, *end = err == RT_OK ? at + (index.size - tail) : at;
	while (err == RT_OK && at != end) {
		uint64_t shared = 0, key = 0;
		at = scrub_get_number(scrub_get_number(at, end, &shared), end, &key);
		at = at != NULL && shared == 0 && key < (size_t)(end - at)
			     ? scrub_get_block(at + key, end, &block)
			     : NULL;
		err = at == NULL ? scrub_unknown(reader) : scrub_tree(reader, block, levels - 1);
	}
	rt_bytes_free(index);
	return err;
}

/* Looks up a block by name in a table's metaindex. Returns false if the table has no such block. */
static bool scrub_find_block(struct rt_bytes names, const char *prefix, struct scrub_block *out)
{
	struct rt_bytes handle = {0};
	return ps_block_find(names, prefix, &handle) && handle.size > 0 &&
	       scrub_get_block(handle.data, handle.data + handle.size, out) != NULL;
}

static rt_err scrub_table_blocks(
	struct scrub_reader *reader, struct rt_bytes names, struct scrub_block index)
{
	struct scrub_block block;
	struct rt_bytes properties, partitions = {0};
	if (!scrub_find_block(names, "rocksdb.properties", &block)) {
		return scrub_unknown(reader);
	}
	const rt_err err = scrub_block_load(reader, block, &properties);
	(void)ps_block_find(properties, "rocksdb.index.partitions", &partitions);
	rt_bytes_free(properties);
	RT_TRY(err);
	RT_TRY(scrub_tree(reader, index, partitions.size > 0 ? 2 : 1));
	if (scrub_find_block(names, "partitionedfilter.", &block)) {
		RT_TRY(scrub_tree(reader, block, 1));
	}
	if (scrub_find_block(names, "fullfilter.", &block)) {
		RT_TRY(scrub_tree(reader, block, 0));
	}
	return scrub_find_block(names, "rocksdb.range_del", &block) ? scrub_tree(reader, block, 0)
								    : RT_OK;
}

static rt_err scrub_table(struct scrub_reader *reader)
{
	const uint64_t at = reader->size - PS_FOOTER_BYTES;
	struct scrub_block metaindex, index;
	struct rt_bytes names;
	uint8_t *footer = NULL;
	RT_TRY(scrub_look(reader, &reader->data, at, PS_FOOTER_BYTES, &footer));
	const uint8_t *end = footer + PS_FOOTER_BYTES;
	if (!ps_footer_is_good(footer) ||
		scrub_get_block(scrub_get_block(footer + 1, end, &metaindex), end, &index) ==
			NULL) {
		return scrub_damaged(reader, at, "the footer is damaged");
	}
	if (footer[0] != CHECKSUM_XXH3 || ROCKSDB_XXH3_64bits == NULL) {
		return scrub_unknown(reader);
	}
	rt_err err = scrub_block_load(reader, metaindex, &names);
	err = err == RT_OK ? scrub_table_blocks(reader, names, index) : err;
	rt_bytes_free(names);
	return err;
}

/* If the probe file is unreadable it is recreated, because its own sector may be bad. */
rt_err ps_scrub_probe(const char *dir, struct rt_errinfo *info)
{
	char *path = ps_path(dir, PROBE);
	rt_err err = ps_sectors_probe(path, info);
	if (err != RT_OK) {
		(void)unlink(path);
		const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
		if (fd >= 0) {
			err = write(fd, "\n", 1) == 1 ? ps_sectors_probe(path, info) : err;
			close(fd);
		}
	}
	free(path);
	return err;
}

rt_err ps_scrub_blame_sector(const char *dir, struct rt_errinfo *info)
{
	struct rt_errinfo own = {0};
	char *db_dir = ps_path(dir, "db/");
	const char *named = strstr(info->text, db_dir);
	char *path = RT_MUST(
		named == NULL
			? strdup("")
			: strndup(named, strlen(db_dir) + strcspn(named + strlen(db_dir), ": ")));
	struct scrub_reader reader = {
		.fd = ps_sectors_open(path), .path = path, .dir = dir, .info = &own};
	struct stat status;
	const uint64_t size = fstat(reader.fd, &status) == 0 && S_ISREG(status.st_mode)
				      ? (uint64_t)status.st_size
				      : 0;
	rt_err err = RT_OK;
	for (uint64_t at = 0; err == RT_OK && at < size; at += AHEAD_BYTES) {
		err = scrub_window_fill(&reader, &reader.data, at,
			size - at < AHEAD_BYTES ? size - at : AHEAD_BYTES);
	}
	if (reader.fd >= 0) {
		close(reader.fd);
	}
	free(reader.data.bytes);
	free(path);
	free(db_dir);
	return err == RT_E_CORRUPT ? rt_errinfo_set(info, err, "%s", own.text) : RT_E_IO;
}

rt_err ps_scrub_file_verify(struct ps_store *store, const struct ps_scrub_file *file,
	const char *path, const struct ps_scrub_pace *pace, struct rt_errinfo *info)
{
	struct stat status;
	const int fd = ps_sectors_open(path);
	if (fd < 0 && errno == ENOENT) {
		return rt_errinfo_set(info, RT_E_CORRUPT, "%s is missing", path);
	}
	if (fd < 0) {
		(void)ps_file_failed(info, "open", path, -errno);
		return RT_E_AGAIN;
	}
	const uint64_t size = fstat(fd, &status) == 0 ? (uint64_t)status.st_size : file->size;
	struct scrub_reader reader = {.fd = fd,
		.path = path,
		.dir = store->dir,
		.size = size,
		.pace = pace,
		.info = info,
		.data.ahead = AHEAD_BYTES};
	const uint64_t needed = file->used > 0 ? file->used : file->size;
	rt_err err = RT_OK;
	if (size < needed) {
		err = rt_errinfo_set(info, RT_E_CORRUPT,
			"%s was cut to %" PRIu64 " of %" PRIu64 " bytes", path, size, needed);
	} else {
		err = file->used > 0 ? scrub_segment(&reader, store, file) : scrub_table(&reader);
	}
	free(reader.data.bytes);
	close(fd);
	return err;
}
