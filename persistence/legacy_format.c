/* legacy_format.c - reads stores of formats 1 and 2, and creates their journal. */
#include "persistence/legacy_format.h"

#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <unistd.h>

#include "persistence/files.h"
#include "persistence/log/log_rows.h"
#include "runtime/base/log.h"

#define HIGHWATER   "HIGHWATER"
#define MAGIC       "troupe high-water mark\n"
#define SLOTS_AT    4096u
#define GROUP_BYTES (1024u * 1024u)

/* The header of the HIGHWATER file, in native byte order. Two entries follow for each log, and the
 * higher one with a valid checksum counts. Version 1 has no entries for the last log. */
struct highwater_head {
	char magic[24];
	uint32_t version;
	uint32_t log_count;
	char id[32];
	uint64_t check; /* checksum of the preceding bytes */
};

struct highwater_slot {
	uint64_t offset, check;
};

bool ps_legacy_detect(const char *dir)
{
	char *path = ps_path(dir, HIGHWATER);
	bool is = ps_exists(path);
	free(path);
	return is;
}

rt_err ps_legacy_clean_up(struct ps_store *store, struct rt_errinfo *info)
{
	return ps_file_remove(store->db_dir, HIGHWATER, info);
}

/* ---- loading a legacy store ---- */

static uint64_t highwater_mix(uint64_t value, uint64_t seed)
{
	uint64_t x = value ^ (seed + 1) * UINT64_C(0x9E3779B97F4A7C15);
	x = (x ^ (x >> 30)) * UINT64_C(0xBF58476D1CE4E5B9);
	x = (x ^ (x >> 27)) * UINT64_C(0x94D049BB133111EB);
	return x ^ (x >> 31);
}

static bool highwater_is_ours(const struct ps_store *store, const struct highwater_head *head)
{
	uint64_t sum = 0;
	for (size_t i = 0; i < offsetof(struct highwater_head, check); i++) {
		sum = highwater_mix(sum ^ ((const uint8_t *)head)[i], i);
	}
	return head->check == sum && memcmp(head->magic, MAGIC, sizeof(MAGIC)) == 0 &&
	       head->log_count == store->log_count - (head->version == 1) &&
	       memcmp(head->id, store->id, sizeof(head->id)) == 0;
}

static rt_err highwater_read(
	struct ps_store *store, int fd, const char *path, uint64_t *synced, struct rt_errinfo *info)
{
	struct highwater_head head;
	RT_TRY(ps_file_read_at(fd, path, 0, &head, sizeof(head), info));
	if (!highwater_is_ours(store, &head)) {
		return rt_errinfo_set(info, RT_E_CORRUPT,
			"%s: the file is damaged, or belongs to another store", path);
	}
	for (uint32_t shard = 0; shard < head.log_count; shard++) {
		struct highwater_slot slots[2];
		bool found = false;
		RT_TRY(ps_file_read_at(
			fd, path, SLOTS_AT + shard * sizeof(slots), slots, sizeof(slots), info));
		for (int i = 0; i < 2; i++) {
			if (slots[i].check == highwater_mix(slots[i].offset, shard) &&
				slots[i].offset >= synced[shard]) {
				found = true;
				synced[shard] = slots[i].offset;
			}
		}
		if (!found) {
			return rt_errinfo_set(info, RT_E_CORRUPT,
				"%s: the entry of shard %u is damaged", path, shard);
		}
	}
	return RT_OK;
}

static rt_err highwater_load(struct ps_store *store, uint64_t *synced, struct rt_errinfo *info)
{
	char *path = ps_path(store->db_dir, HIGHWATER);
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	rt_err err = fd >= 0 ? highwater_read(store, fd, path, synced, info)
		     : errno != ENOENT
			     ? ps_file_failed(info, "open", path, -errno)
			     : rt_errinfo_set(info, RT_E_CORRUPT,
				       "%s is missing, or %s is truncated", path, store->manifest);
	if (fd >= 0) {
		close(fd);
	}
	free(path);
	return err;
}

/* Completes an interrupted wipe of a log, by deleting the rows before and after the new log. The
 * row PS_META_WIPE holds the new log's last offset. */
static rt_err legacy_finish_wipe(struct ps_store *store, uint32_t shard, struct rt_errinfo *info)
{
	uint64_t first = 1;
	uint64_t last = UINT64_MAX;
	RT_TRY(ps_meta_get_number(store, PS_META_FLOOR, shard, &first, info));
	RT_TRY(ps_meta_get_number(store, PS_META_WIPE, shard, &last, info));
	if (last == UINT64_MAX) {
		return RT_OK;
	}
	RT_TRY(ps_rows_erase(store, shard, 1, first, info));
	RT_TRY(ps_rows_erase(store, shard, last + 1, UINT64_MAX, info));
	return ps_db_flush(store, PS_LOG, info);
}

static rt_err legacy_load_shard(
	struct ps_store *store, uint32_t shard, uint64_t synced, struct rt_errinfo *info)
{
	const struct ps_shard *at = &store->shards[shard];
	RT_TRY(legacy_finish_wipe(store, shard, info));
	RT_TRY(ps_rows_load(store, shard, info));
	uint64_t expected = synced > at->watermark ? synced : at->watermark;
	if (at->last >= expected) {
		return RT_OK;
	}
	return rt_errinfo_set(info, RT_E_CORRUPT,
		"%s: shard %u ends at offset %llu but %llu was durable: the end of the log is "
		"lost (write-ahead log: %s)",
		store->db_dir, shard, (unsigned long long)at->last, (unsigned long long)expected,
		store->wal_names);
}

rt_err ps_legacy_load(struct ps_store *store, struct rt_errinfo *info)
{
	uint64_t *synced = RT_MUST(calloc(store->log_count, sizeof(*synced)));
	rt_err err = highwater_load(store, synced, info);
	for (uint32_t shard = 0; err == RT_OK && shard < store->log_count; shard++) {
		err = legacy_load_shard(store, shard, synced[shard], info);
	}
	free(synced);
	return err;
}

/* ---- copying records into a journal ---- */

/* Consecutive records of one shard, buffered to be written to the journal together. */
struct legacy_page {
	struct rt_bytes records[PS_FETCH_MAX];
	struct ps_run run;
	uint64_t bytes;
};

static bool legacy_keep(void *arg, uint64_t offset, struct rt_bytes record)
{
	struct legacy_page *page = arg;
	(void)offset;
	page->records[page->run.count++] = rt_bytes_dup(record);
	page->bytes += record.size;
	return page->run.count < PS_FETCH_MAX && page->bytes < GROUP_BYTES;
}

static rt_err legacy_copy_shard(
	struct ps_store *store, struct ps_journal *journal, uint32_t shard, struct rt_errinfo *info)
{
	const struct ps_shard *at = &store->shards[shard];
	struct legacy_page page = {.run = {.shard = shard,
					   .flags = PS_RUN_VOID,
					   .from = at->watermark + 1,
					   .committed = at->watermark}};
	struct ps_run *run = &page.run;
	while (run->from <= at->last) {
		rt_err err = ps_store_read(store, shard, run->from, run->from + PS_FETCH_MAX - 1,
			legacy_keep, &page, info);
		ps_journal_begin(journal, 1 + run->count, page.bytes, info);
		ps_journal_add_run(journal, run);
		for (uint64_t i = 0; i < run->count; i++) {
			const struct ps_log_row row = {
				.shard = shard, .offset = run->from + i, .record = page.records[i]};
			(void)ps_journal_add_record(journal, &row);
			rt_bytes_free(page.records[i]);
		}
		RT_TRY(err);
		RT_TRY(ps_journal_end(journal));
		run->from += run->count;
		run->flags = 0;
		run->count = 0;
		page.bytes = 0;
	}
	return RT_OK;
}

rt_err ps_legacy_make_journal(struct ps_store *store, struct rt_errinfo *info)
{
	const struct ps_journal_options options = {
		.home = {store->db_dir, store->id}, .log_count = store->log_count, .start = {1, 1}};
	struct ps_journal *journal;
	rt_log(RT_LOG_INFO, "store",
		"upgrading %s to the format with a journal; older builds will not open it",
		store->dir);
	RT_TRY(ps_journal_create(&options.home, info));
	RT_TRY(ps_journal_open(&options, &journal, info));
	rt_err err = RT_OK;
	for (uint32_t shard = 0; err == RT_OK && shard < store->log_count; shard++) {
		err = legacy_copy_shard(store, journal, shard, info);
	}
	err = err == RT_OK ? ps_journal_sync(journal, info) : err;
	ps_journal_close(journal);
	return err;
}
