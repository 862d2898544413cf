#include "persistence/highwater.h"

#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "persistence/files.h"
#include "runtime/base/assert.h"

#define HEAD_BYTES 4096u
#define MAGIC      "troupe high-water mark\n"
#define VERSION    2u
#define OLDER      1u /* has no pair of the last log */

struct head {
	char magic[24];
	uint32_t version;
	uint32_t log_count;
	char id[32];
	uint64_t check; /* of the bytes before it */
};

struct slot {
	uint64_t offset, check;
};

struct pair {
	struct slot slot[2];
};

struct ps_highwater {
	char *path;
	uv_file file;
	uint32_t log_count;
	uv_mutex_t lock;    /* what follows; `write` holds it to its end */
	uint32_t low, high; /* shards set since the last write: low <= shard < high */
	struct pair *pairs;
	uint8_t *turn; /* slot of a shard to write next */
};

static uint64_t highwater_mix(uint64_t value, uint64_t seed)
{
	uint64_t x = value ^ (seed + 1) * UINT64_C(0x9E3779B97F4A7C15);
	x = (x ^ (x >> 30)) * UINT64_C(0xBF58476D1CE4E5B9);
	x = (x ^ (x >> 27)) * UINT64_C(0x94D049BB133111EB);
	return x ^ (x >> 31);
}

static uint64_t head_check(const struct head *head)
{
	const uint8_t *bytes = (const uint8_t *)head;
	uint64_t sum = 0;
	for (size_t i = 0; i < offsetof(struct head, check); i++) {
		sum = highwater_mix(sum ^ bytes[i], i);
	}
	return sum;
}

static ssize_t highwater_transfer(uv_file file, void *bytes, size_t size, int64_t at, bool out)
{
	uv_fs_t req;
	size_t done = 0;
	while (done < size) {
		uv_buf_t buf = uv_buf_init((char *)bytes + done, (unsigned)(size - done));
		int64_t where = at + (int64_t)done;
		ssize_t n = out ? uv_fs_write(NULL, &req, file, &buf, 1, where, NULL)
				: uv_fs_read(NULL, &req, file, &buf, 1, where, NULL);
		uv_fs_req_cleanup(&req);
		if (n <= 0) {
			return n == 0 ? UV_EOF : n;
		}
		done += (size_t)n;
	}
	return 0;
}

static int highwater_sync_file(uv_file file)
{
	uv_fs_t req;
	int code = uv_fs_fdatasync(NULL, &req, file, NULL);
	uv_fs_req_cleanup(&req);
	return code;
}

static int highwater_open_file(const char *path, int flags)
{
	uv_fs_t req;
	int file = uv_fs_open(NULL, &req, path, flags, 0640, NULL);
	uv_fs_req_cleanup(&req);
	return file;
}

static void highwater_close_file(uv_file file)
{
	uv_fs_t req;
	uv_fs_close(NULL, &req, file, NULL);
	uv_fs_req_cleanup(&req);
}

static struct pair empty_pair(uint32_t log)
{
	struct slot slot = {0, highwater_mix(0, log)};
	return (struct pair){{slot, slot}};
}

/* Writes a whole file and syncs it. */
static rt_err write_file(const char *path, const char *id, const struct pair *pairs, uint32_t count,
	struct rt_errinfo *info)
{
	size_t size = HEAD_BYTES + count * sizeof(struct pair);
	uint8_t *image = RT_MUST(calloc(1, size));
	struct head head = {.magic = MAGIC, .version = VERSION, .log_count = count};
	memcpy(head.id, id, sizeof(head.id));
	head.check = head_check(&head);
	memcpy(image, &head, sizeof(head));
	memcpy(image + HEAD_BYTES, pairs, count * sizeof(struct pair));
	int file = highwater_open_file(path, UV_FS_O_CREAT | UV_FS_O_TRUNC | UV_FS_O_WRONLY);
	ssize_t code = file;
	if (file >= 0) {
		code = highwater_transfer(file, image, size, 0, true);
		if (code == 0) {
			code = highwater_sync_file(file);
		}
		highwater_close_file(file);
	}
	free(image);
	return code < 0 ? ps_file_failed(info, "create", path, (int)code) : RT_OK;
}

rt_err ps_highwater_create(
	const char *path, const char *id, uint32_t log_count, struct rt_errinfo *info)
{
	struct pair *pairs = RT_MUST(calloc(log_count, sizeof(*pairs)));
	for (uint32_t i = 0; i < log_count; i++) {
		pairs[i] = empty_pair(i);
	}
	rt_err err = write_file(path, id, pairs, log_count, info);
	free(pairs);
	return err;
}

static rt_err check_head(const struct head *head, const struct ps_highwater *high, const char *id,
	struct rt_errinfo *info)
{
	if (memcmp(head->magic, MAGIC, sizeof(MAGIC)) != 0 || head->check != head_check(head)) {
		return rt_errinfo_set(info, RT_E_CORRUPT, "%s: damaged header", high->path);
	}
	if (head->version != VERSION && head->version != OLDER) {
		return rt_errinfo_set(info, RT_E_VERSION, "%s: format %u, this build knows %u",
			high->path, head->version, VERSION);
	}
	uint32_t count = high->log_count - (head->version == OLDER);
	if (head->log_count != count || memcmp(head->id, id, 32) != 0) {
		return rt_errinfo_set(
			info, RT_E_CORRUPT, "%s: belongs to another store", high->path);
	}
	return RT_OK;
}

static rt_err check_pairs(struct ps_highwater *high, uint32_t count, struct rt_errinfo *info)
{
	for (uint32_t i = 0; i < count; i++) {
		const struct slot *slot = high->pairs[i].slot;
		bool good0 = slot[0].check == highwater_mix(slot[0].offset, i);
		bool good1 = slot[1].check == highwater_mix(slot[1].offset, i);
		if (!good0 && !good1) {
			return rt_errinfo_set(
				info, RT_E_CORRUPT, "%s: damaged at shard %u", high->path, i);
		}
		/* The newer of two good ones stays; a bad one is the next to be written. */
		high->turn[i] = !good0 ? 0 : !good1 ? 1 : slot[0].offset >= slot[1].offset;
	}
	return RT_OK;
}

/* Makes a file of this version beside the older one and moves it there: a crash leaves either. */
static rt_err highwater_upgrade(struct ps_highwater *high, const char *id, struct rt_errinfo *info)
{
	char *dir = RT_MUST(strdup(high->path));
	*strrchr(dir, '/') = '\0';
	char *fresh = ps_path(dir, PS_HIGHWATER_NAME ".new");
	rt_err err = write_file(fresh, id, high->pairs, high->log_count, info);
	if (err == RT_OK) {
		err = ps_dir_rename(dir, fresh, high->path, info);
	}
	free(fresh);
	free(dir);
	RT_TRY(err);
	highwater_close_file(high->file);
	high->file = highwater_open_file(high->path, UV_FS_O_RDWR);
	return high->file < 0 ? ps_file_failed(info, "open", high->path, high->file) : RT_OK;
}

static rt_err highwater_load(struct ps_highwater *high, const char *id, struct rt_errinfo *info)
{
	struct head head;
	uint32_t count = high->log_count;
	ssize_t code = highwater_transfer(high->file, &head, sizeof(head), 0, false);
	if (code == 0) {
		RT_TRY(check_head(&head, high, id, info));
		count = head.log_count;
		code = highwater_transfer(
			high->file, high->pairs, count * sizeof(struct pair), HEAD_BYTES, false);
	}
	if (code == UV_EOF) {
		return rt_errinfo_set(info, RT_E_CORRUPT, "%s: too short", high->path);
	}
	if (code < 0) {
		return ps_file_failed(info, "read", high->path, (int)code);
	}
	RT_TRY(check_pairs(high, count, info));
	if (count < high->log_count) {
		high->pairs[count] = empty_pair(count);
		RT_TRY(highwater_upgrade(high, id, info));
	}
	return RT_OK;
}

rt_err ps_highwater_open(const char *path, const char *id, uint32_t log_count,
	struct ps_highwater **out, struct rt_errinfo *info)
{
	struct ps_highwater *high = RT_MUST(calloc(1, sizeof(*high)));
	int failed = uv_mutex_init(&high->lock);
	RT_ASSERT(failed == 0);
	high->log_count = log_count;
	high->low = log_count;
	high->path = RT_MUST(strdup(path));
	high->pairs = RT_MUST(calloc(log_count, sizeof(*high->pairs)));
	high->turn = RT_MUST(calloc(log_count, 1));
	high->file = highwater_open_file(path, UV_FS_O_RDWR);
	rt_err err = high->file == UV_ENOENT
			     ? rt_errinfo_set(info, RT_E_NOTFOUND, "%s: missing", path)
		     : high->file < 0 ? ps_file_failed(info, "open", path, high->file)
				      : highwater_load(high, id, info);
	if (err != RT_OK) {
		ps_highwater_close(high);
		return err;
	}
	*out = high;
	return RT_OK;
}

void ps_highwater_close(struct ps_highwater *high)
{
	if (high == NULL) {
		return;
	}
	if (high->file >= 0) {
		highwater_close_file(high->file);
	}
	uv_mutex_destroy(&high->lock);
	free(high->path);
	free(high->pairs);
	free(high->turn);
	free(high);
}

static uint64_t highwater_get(const struct ps_highwater *high, uint32_t shard)
{
	RT_ASSERT(shard < high->log_count);
	return high->pairs[shard].slot[!high->turn[shard]].offset;
}

uint64_t ps_highwater_get(struct ps_highwater *high, uint32_t shard)
{
	uv_mutex_lock(&high->lock);
	uint64_t offset = highwater_get(high, shard);
	uv_mutex_unlock(&high->lock);
	return offset;
}

void ps_highwater_set(struct ps_highwater *high, uint32_t shard, uint64_t offset)
{
	uv_mutex_lock(&high->lock);
	bool lower = offset < highwater_get(high, shard);
	/* Of two good slots the higher one counts, so both have to come down. */
	for (int i = 0; i < (lower ? 2 : 1); i++) {
		struct slot *slot = &high->pairs[shard].slot[high->turn[shard]];
		*slot = (struct slot){offset, highwater_mix(offset, shard)};
		high->turn[shard] = !high->turn[shard];
	}
	high->low = shard < high->low ? shard : high->low;
	high->high = shard >= high->high ? shard + 1 : high->high;
	uv_mutex_unlock(&high->lock);
}

static rt_err write_set(struct ps_highwater *high, struct rt_errinfo *info)
{
	if (high->low >= high->high) {
		return RT_OK;
	}
	int64_t at = HEAD_BYTES + (int64_t)(high->low * sizeof(struct pair));
	ssize_t code = highwater_transfer(high->file, &high->pairs[high->low],
		(high->high - high->low) * sizeof(struct pair), at, true);
	if (code < 0) {
		return ps_file_failed(info, "write", high->path, (int)code);
	}
	high->low = high->log_count;
	high->high = 0;
	return RT_OK;
}

rt_err ps_highwater_write(struct ps_highwater *high, struct rt_errinfo *info)
{
	uv_mutex_lock(&high->lock);
	rt_err err = write_set(high, info);
	uv_mutex_unlock(&high->lock);
	return err;
}

rt_err ps_highwater_sync(struct ps_highwater *high, struct rt_errinfo *info)
{
	int code = highwater_sync_file(high->file);
	return code < 0 ? ps_file_failed(info, "sync", high->path, (int)code) : RT_OK;
}
