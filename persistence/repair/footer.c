/* footer.c - checks the footer and the properties of RocksDB table files. */
#include "persistence/repair/footer.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>

#include "persistence/files.h"
#include "proto/wire.h"

#define TAIL_AT       41
#define CHECKSUM_LAST 4u         /* highest checksum type; 0 means no checksum */
#define BLOCK_MAX     (1u << 20) /* maximum size of a metaindex or properties block */
#define KEY_MAX       256u
#define PROPERTIES    "rocksdb.properties"

/* The end of a valid footer: format version 5, as set in db.c, and the block-based table magic. */
static const uint8_t tail[] = {5, 0, 0, 0, 0xf7, 0xcf, 0xf4, 0x85, 0xb7, 0x41, 0xe2, 0x88};

static bool footer_read(int fd, uint8_t footer[PS_FOOTER_BYTES])
{
	struct stat st;
	return fstat(fd, &st) == 0 &&
	       pread(fd, footer, PS_FOOTER_BYTES, st.st_size - PS_FOOTER_BYTES) == PS_FOOTER_BYTES;
}

bool ps_footer_is_good(const uint8_t footer[PS_FOOTER_BYTES])
{
	return footer[0] >= 1 && footer[0] <= CHECKSUM_LAST &&
	       memcmp(footer + TAIL_AT, tail, sizeof(tail)) == 0;
}

/* ---- blocks of names and values ---- */

/* Reads a block into malloc'd memory. `handle` has its position and size as two varints. */
static struct rt_bytes block_read(int fd, struct rt_bytes handle)
{
	uint64_t at = 0;
	uint64_t size = 0;
	const uint8_t *end = handle.data + handle.size;
	const uint8_t *next = pr_varint_get(handle.data, end, &at);
	next = next == NULL ? NULL : pr_varint_get(next, end, &size);
	uint8_t *block = next == NULL || size > BLOCK_MAX ? NULL : malloc(size + 1);
	if (block != NULL && pread(fd, block, size, (off_t)at) != (ssize_t)size) {
		free(block);
		block = NULL;
	}
	return rt_bytes_of(block, block == NULL ? 0 : size);
}

/* Decodes one entry, whose key shares a prefix with the previous key. Returns the position after
 * it, or NULL if the entry is malformed or out of order. */
static const uint8_t *block_entry(const uint8_t *at, const uint8_t *end, char key[KEY_MAX],
	size_t *key_size, struct rt_bytes *value)
{
	uint64_t shared = 0;
	uint64_t more = 0;
	uint64_t size = 0;
	at = pr_varint_get(at, end, &shared);
	at = at == NULL ? NULL : pr_varint_get(at, end, &more);
	at = at == NULL ? NULL : pr_varint_get(at, end, &size);
	if (at == NULL || shared > *key_size || more >= KEY_MAX - shared ||
		more > (size_t)(end - at) || size > (size_t)(end - at) - more) {
		return NULL;
	}
	char before[KEY_MAX];
	memcpy(before, key, KEY_MAX);
	memcpy(key + shared, at, more);
	*key_size = shared + more;
	key[*key_size] = '\0';
	*value = rt_bytes_of(at + more, size);
	return strcmp(before, key) < 0 ? at + more + size : NULL;
}

bool ps_block_find(struct rt_bytes block, const char *prefix, struct rt_bytes *value)
{
	char key[KEY_MAX] = "";
	size_t key_size = 0;
	if (block.size < 4) {
		return false;
	}
	const uint8_t *last = block.data + block.size - 4; /* the number of restart offsets */
	uint64_t offsets = rt_get_le(last, 4);
	if (offsets > (block.size - 4) / 4) {
		return false;
	}
	const uint8_t *end = last - 4 * offsets;
	for (const uint8_t *at = block.data; at != end;) {
		struct rt_bytes found;
		at = block_entry(at, end, key, &key_size, &found);
		if (at == NULL) {
			return false;
		}
		if (strncmp(key, prefix, strlen(prefix)) == 0) {
			*value = found;
		}
	}
	return true;
}

static bool properties_are_good(int fd, const uint8_t footer[PS_FOOTER_BYTES])
{
	struct rt_bytes handle = {0};
	struct rt_bytes index = block_read(fd, rt_bytes_of(footer + 1, TAIL_AT - 1));
	bool good = ps_block_find(index, PROPERTIES, &handle);
	if (good && handle.size > 0) {
		struct rt_bytes properties = block_read(fd, handle);
		good = ps_block_find(properties, "", &handle);
		rt_bytes_free(properties);
	}
	rt_bytes_free(index);
	return good;
}

/* ---- tables ---- */

/* Returns true for an unreadable file too, because RocksDB reports that error itself. */
static bool table_is_good(const char *path, bool properties_too)
{
	uint8_t footer[PS_FOOTER_BYTES];
	bool good = true;
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd >= 0 && footer_read(fd, footer)) {
		good = ps_footer_is_good(footer) &&
		       (!properties_too || properties_are_good(fd, footer));
	}
	if (fd >= 0) {
		close(fd);
	}
	return good;
}

bool ps_footer_of_file_is_good(const char *path)
{
	return table_is_good(path, false);
}

rt_err ps_footers_check(rocksdb_t *db, const char *dir, struct rt_errinfo *info)
{
	rt_err err = RT_OK;
	const rocksdb_livefiles_t *files = rocksdb_livefiles(db);
	int count = rocksdb_livefiles_count(files);
	for (int i = 0; err == RT_OK && i < count; i++) {
		const char *name = rocksdb_livefiles_name(files, i); /* such as "/000012.sst" */
		char *path = ps_path(dir, name + (name[0] == '/'));
		if (!table_is_good(path, false)) {
			err = rt_errinfo_set(info, RT_E_CORRUPT,
				"the footer of the table file %s is damaged", path);
		}
		free(path);
	}
	rocksdb_livefiles_destroy(files);
	return err;
}

void ps_footers_diagnose(const char *dir, struct rt_errinfo *info)
{
	uv_fs_t list;
	uv_dirent_t entry;
	bool good = uv_fs_scandir(NULL, &list, dir, 0, NULL) >= 0;
	while (good && uv_fs_scandir_next(&list, &entry) == 0) {
		char *path = ps_path(dir, entry.name);
		good = !rt_bytes_has_suffix(rt_bytes_str(path), ".sst") ||
		       table_is_good(path, true);
		if (!good) {
			(void)rt_errinfo_wrap(info, info->code,
				"the footer of the table file %s is damaged", entry.name);
		}
		free(path);
	}
	uv_fs_req_cleanup(&list);
}
