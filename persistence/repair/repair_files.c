/* repair_files.c - finds out what a table file holds, and counts and limits repairs. */
#include "persistence/repair/repair_files.h"

#include <inttypes.h>
#include <stdio.h>

#include "persistence/files.h"
#include "persistence/repair/footer.h"
#include "runtime/base/clock.h"

#define TALLY        "REPAIRS"
#define REQUEST      "REPAIR"
#define TALLY_BYTES  96u
#define DAY_MS       86400000u
#define DAILY_BUDGET 500u

/* ---- table files ---- */

/* Copies the start of a key. Returns true if the key has the size of a key of the log. */
static bool live_copy_key(uint8_t out[PS_KEY_LOG], const char *key, size_t size)
{
	memcpy(out, key, size < PS_KEY_LOG ? size : PS_KEY_LOG);
	return size == PS_KEY_LOG;
}

struct ps_live_file *ps_live_files(struct ps_store *store, size_t *out_count)
{
	const rocksdb_livefiles_t *live = rocksdb_livefiles(store->rocks.db);
	const int count = rocksdb_livefiles_count(live);
	struct ps_live_file *files = RT_MUST(calloc((size_t)count + 1, sizeof(*files)));
	for (int i = 0; i < count; i++) {
		struct ps_live_file *file = &files[i];
		const char *name = rocksdb_livefiles_name(live, i);
		snprintf(file->name, sizeof(file->name), "%s", name + (name[0] == '/'));
		while (file->family < PS_META &&
			strcmp(rocksdb_livefiles_column_family_name(live, i),
				ps_store_family_name(file->family)) != 0) {
			file->family++;
		}
		file->level = rocksdb_livefiles_level(live, i);
		file->bytes = rocksdb_livefiles_size(live, i);
		file->has_deletions = rocksdb_livefiles_deletions(live, i) > 0;
		size_t size;
		const char *key = rocksdb_livefiles_smallestkey(live, i, &size);
		file->has_log_keys = live_copy_key(file->low, key, size) && file->family == PS_LOG;
		key = rocksdb_livefiles_largestkey(live, i, &size);
		file->has_log_keys &= live_copy_key(file->high, key, size);
	}
	rocksdb_livefiles_destroy(live);
	*out_count = (size_t)count;
	return files;
}

static bool live_is_alone(
	const struct ps_live_file *files, size_t count, const struct ps_live_file *file)
{
	for (const struct ps_live_file *other = files; other < files + count; other++) {
		if (other != file && other->family == file->family &&
			memcmp(other->low, file->high, PS_KEY_LOG) <= 0 &&
			memcmp(other->high, file->low, PS_KEY_LOG) >= 0) {
			return false;
		}
	}
	return true;
}

bool ps_live_file_find(struct ps_store *store, const char *name, struct ps_live_file *out)
{
	size_t count, at = 0;
	struct ps_live_file *files = ps_live_files(store, &count);
	while (at < count && strcmp(files[at].name, name) != 0) {
		at++;
	}
	*out = files[at];
	out->is_alone = at < count && live_is_alone(files, count, &files[at]);
	free(files);
	return at < count;
}

bool ps_live_files_find_end(struct ps_store *store, uint32_t shard, uint64_t *out)
{
	if (ps_db_property(store, PS_LOG, "rocksdb.num-entries-active-mem-table") != 0 ||
		ps_db_property(store, PS_LOG, "rocksdb.num-immutable-mem-table") != 0) {
		return false;
	}
	size_t count;
	struct ps_live_file *files = ps_live_files(store, &count);
	const struct ps_live_file *last = NULL;
	for (const struct ps_live_file *file = files; file < files + count; file++) {
		if (file->family == PS_LOG && ps_get_u16(file->low) <= shard &&
			ps_get_u16(file->high) >= shard &&
			(last == NULL || memcmp(file->high, last->high, PS_KEY_LOG) > 0)) {
			last = file;
		}
	}
	const bool is_known =
		last == NULL || (ps_get_u16(last->high) == shard && last->level > 0 &&
					!last->has_deletions && live_is_alone(files, count, last));
	*out = last == NULL ? 0 : ps_get_u64(last->high + 2);
	free(files);
	return is_known;
}

void ps_live_files_limit_span(struct ps_store *store, struct ps_span *span)
{
	size_t count;
	struct ps_live_file *files = ps_live_files(store, &count);
	for (const struct ps_live_file *file = files; file < files + count; file++) {
		const uint64_t first = ps_get_u64(file->low + 2);
		if (file->family == PS_LOG && ps_get_u16(file->low) == span->shard && first > 0 &&
			first <= span->upto && ps_get_u64(file->high + 2) >= span->from) {
			char *path = ps_path(store->db_dir, file->name);
			span->upto = ps_footer_of_file_is_good(path) ? span->upto : first - 1;
			free(path);
		}
	}
	free(files);
}

enum ps_remedy ps_repair_find_remedy(struct ps_store *store, const char *file)
{
	struct ps_live_file live;
	if (file[0] == '\0') {
		return PS_REMEDY_REFILL;
	}
	if (strstr(file, ".blob") != NULL) {
		return PS_REMEDY_DROP_SNAPSHOTS;
	}
	if (!ps_live_file_find(store, file, &live)) {
		return PS_REMEDY_NONE;
	}
	/* In the store formats 1 and 2, one file may hold several shards. */
	if (live.family == PS_LOG) {
		return ps_get_u16(live.low) == ps_get_u16(live.high) ? PS_REMEDY_FETCH
								     : PS_REMEDY_REFILL;
	}
	return live.family == PS_META        ? PS_REMEDY_REFILL
	       : live.family == PS_SNAPSHOTS ? PS_REMEDY_DROP_SNAPSHOTS
					     : PS_REMEDY_REBUILD;
}

bool ps_repair_request(struct ps_store *store, const char *why)
{
	char file[PS_FILE_NAME_BYTES];
	struct rt_errinfo info = {0};
	struct ps_live_file live;
	return !store->is_lenient && ps_health_find_file(why, file) &&
	       ps_repair_find_remedy(store, file) == PS_REMEDY_FETCH &&
	       ps_live_file_find(store, file, &live) && live.is_alone && live.level > 0 &&
	       ps_file_write(store->db_dir, REQUEST, why, &info) == RT_OK;
}

bool ps_repair_take_request(const char *dir, struct rt_errinfo *info)
{
	char why[RT_ERRINFO_TEXT] = "", *db_dir = ps_path(dir, "db");
	(void)ps_file_read_text(db_dir, REQUEST, why, sizeof(why));
	const bool is_taken = why[0] != '\0' && ps_file_remove(db_dir, REQUEST, info) == RT_OK;
	free(db_dir);
	return is_taken && rt_errinfo_set(info, RT_E_CORRUPT, "%s", why) != RT_OK;
}

/* ---- repair counters ---- */

struct ps_repair_tally ps_repair_read_tally(const struct ps_store *store)
{
	struct ps_repair_tally tally;
	char text[TALLY_BYTES] = "", *at = text;
	(void)ps_file_read_text(store->db_dir, TALLY, text, sizeof(text));
	tally.repairs = strtoull(at, &at, 10);
	tally.fetched_bytes = strtoull(at, &at, 10);
	tally.day = rt_clock_wall_ms() / DAY_MS;
	tally.cost = strtoull(at, &at, 10) == tally.day ? strtoull(at, &at, 10) : 0;
	return tally;
}

rt_err ps_repair_check_budget(const struct ps_store *store, uint32_t cost, struct rt_errinfo *info)
{
	return ps_repair_read_tally(store).cost <= DAILY_BUDGET - cost
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_FULL,
				 "this store has needed too many repairs today, so its disk is "
				 "probably failing");
}

rt_err ps_repair_count(
	const struct ps_store *store, uint32_t cost, uint64_t bytes, struct rt_errinfo *info)
{
	const struct ps_repair_tally tally = ps_repair_read_tally(store);
	char text[TALLY_BYTES];
	snprintf(text, sizeof(text), "%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 "\n",
		tally.repairs + 1, tally.fetched_bytes + bytes, tally.day, tally.cost + cost);
	return ps_file_write(store->db_dir, TALLY, text, info);
}

bool ps_repair_is_exclusive(const struct ps_store *store)
{
	return store->is_lenient;
}
