/* merge.c - chooses runs of small table files, and has RocksDB compact them. */
#include "persistence/log/merge.h"

#include <sys/prctl.h>

#include "persistence/background.h"
#include "persistence/repair/repair_files.h"
#include "runtime/base/background.h"
#include "runtime/base/log.h"

#define RUN_FILES_MAX   256u
#define LAST_LEVEL      6
#define FORCE_OPTIMIZED 3 /* RocksDB's BottommostLevelCompaction::kForceOptimized */
/* adjacent table files in a swept part of a log are merged up to this size */
#define SWEPT_BYTES     (4u << 20)
#define PAUSE_FACTOR    9u /* after a merge, pause for this many times its duration */

struct ps_merger {
	struct ps_store *store;
	struct rt_background thread;
	bool asked; /* guarded by thread.lock */
};

/* ---- choosing ---- */

/* Finds the files from files[0] on that hold consecutive offsets of one shard and fit into one
 * merge, and sets *out to their combined range. Returns their number, or 0 if merging them is not
 * worthwhile. */
static size_t merge_run_from(const struct ps_log_file *files, size_t count, struct ps_log_file *out)
{
	struct ps_log_file run = files[0];
	uint64_t largest = run.bytes;
	size_t length = 1;
	bool full = false;
	for (; length < count && length < RUN_FILES_MAX; length++) {
		const struct ps_log_file *next = &files[length];
		if (next->shard != run.shard || next->first != run.last + 1) {
			break;
		}
		full = run.bytes + next->bytes > PS_MERGE_BYTES;
		if (full) {
			break;
		}
		run.last = next->last;
		run.bytes += next->bytes;
		largest = next->bytes > largest ? next->bytes : largest;
	}
	*out = run;
	return (full || length >= PS_MERGE_FILES) && run.bytes >= 2 * largest ? length : 0;
}

size_t ps_merge_choose(struct ps_log_file *files, size_t count)
{
	size_t runs = 0;
	for (size_t i = 0; i < count;) {
		struct ps_log_file run;
		const size_t length = merge_run_from(&files[i], count - i, &run);
		if (length > 0) {
			files[runs++] = run;
		}
		i += length > 0 ? length : 1;
	}
	return runs;
}

static int merge_compare_files(const void *left, const void *right)
{
	const struct ps_log_file *a = left, *b = right;
	if (a->shard != b->shard) {
		return a->shard < b->shard ? -1 : 1;
	}
	return a->first < b->first ? -1 : a->first > b->first;
}

/* Returns the logs' table files in RocksDB's last level, malloc'd and sorted by shard and offset. A
 * gap of removed records counts as part of the file after it. */
static struct ps_log_file *merge_list_files(struct ps_store *store, size_t *out_count)
{
	size_t total, count = 0;
	struct ps_live_file *live = ps_live_files(store, &total);
	struct ps_log_file *files = RT_MUST(calloc(total + 1, sizeof(*files)));
	for (const struct ps_live_file *file = live; file < live + total; file++) {
		const uint32_t shard = ps_get_u16(file->low);
		if (file->has_log_keys && file->level == LAST_LEVEL &&
			shard == ps_get_u16(file->high) && shard < store->log_count) {
			files[count++] = (struct ps_log_file){shard, ps_get_u64(file->low + 2),
				ps_get_u64(file->high + 2), file->bytes};
		}
	}
	free(live);
	qsort(files, count, sizeof(*files), merge_compare_files);
	for (size_t i = 1; i < count; i++) {
		if (files[i].shard == files[i - 1].shard &&
			files[i].first - 1 <= store->shards[files[i].shard].sweep.reach) {
			files[i].first = files[i - 1].last + 1;
		}
	}
	*out_count = count;
	return files;
}

struct ps_log_file *ps_merge_plan(struct ps_store *store, size_t *out_count)
{
	struct ps_log_file *files = merge_list_files(store, out_count);
	*out_count = ps_merge_choose(files, *out_count);
	return files;
}

/* ---- merging ---- */

struct merge_check {
	const _Atomic bool *stop; /* may be NULL */
	uint64_t last;
};

static bool merge_note_record(void *arg, uint64_t offset, struct rt_bytes record)
{
	struct merge_check *check = arg;
	(void)record;
	check->last = offset;
	return check->stop == NULL || !atomic_load_explicit(check->stop, memory_order_relaxed);
}

/* Checks that `run`, a sequence of neighbouring table files, can be merged, by reading it first. A
 * damaged block or a full disk would make the compaction fail, which stops the store, and would do
 * so again after each restart. Returns RT_E_NOTFOUND if the log was wiped since the merge was
 * planned. */
static rt_err merge_check_run(struct ps_store *store, const struct ps_log_file *run,
	const _Atomic bool *stop, struct rt_errinfo *info)
{
	const struct ps_span span = {run->shard, run->first, run->last, SIZE_MAX, PS_GAPS_LAST};
	struct merge_check check = {stop, 0};
	RT_TRY(ps_db_writable(store, info));
	if (!ps_store_space_low(store)) {
		RT_TRY(ps_store_read_span(store, &span, merge_note_record, &check, info));
		ps_store_update_space(store);
	}
	if (ps_store_space_low(store) || store->free_space <= 2 * run->bytes) {
		return rt_errinfo_set(info, RT_E_NOSPACE, "%s is low on disk space", store->dir);
	}
	return check.last == run->last ? RT_OK : RT_E_NOTFOUND;
}

/* Compacts a range of keys, or the whole family if `records` is NULL. `force` includes the files
 * that are in the last level already. */
static void merge_compact(struct ps_store *store, enum ps_family family,
	const struct ps_log_file *records, bool force)
{
	uint8_t keys[2][PS_KEY_LOG];
	struct rt_bytes low = {0}, high = {0};
	if (records != NULL) {
		low = ps_key_log(keys[0], records->shard, records->first);
		high = ps_key_log(keys[1], records->shard, records->last);
	}
	rocksdb_compactoptions_t *options = rocksdb_compactoptions_create();
	rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0);
	rocksdb_compactoptions_set_bottommost_level_compaction(
		options, force ? FORCE_OPTIMIZED : 0);
	rocksdb_compact_range_cf_opt(store->rocks.db, store->rocks.family[family], options,
		(const char *)low.data, low.size, (const char *)high.data, high.size);
	rocksdb_compactoptions_destroy(options);
}

void ps_merge_run(struct ps_store *store, const struct ps_log_file *run, const _Atomic bool *stop)
{
	struct rt_errinfo info = {0};
	const rt_err err = merge_check_run(store, run, stop, &info);
	if (err == RT_OK) {
		merge_compact(store, PS_LOG, run, true);
	} else if (err != RT_E_NOTFOUND && err != RT_E_NOSPACE && err != RT_E_CLOSED) {
		rt_log(RT_LOG_WARN, "store", "cannot merge table files of shard %u: %s", run->shard,
			info.text);
	}
}

/* ---- for sweeps ---- */

uint64_t ps_merge_measure(struct ps_store *store, const struct ps_log_file *records)
{
	uint8_t low[PS_KEY_LOG], high[PS_KEY_LOG];
	const char *const start =
		(const char *)ps_key_log(low, records->shard, records->first).data;
	const char *const limit =
		(const char *)ps_key_log(high, records->shard, records->last + 1).data;
	const size_t size = PS_KEY_LOG;
	uint64_t bytes = 0;
	char *message = NULL;
	rocksdb_approximate_sizes_cf(store->rocks.db, store->rocks.family[PS_LOG], 1, &start, &size,
		&limit, &size, &bytes, &message);
	rocksdb_free(message); /* Ignored: the later read of these records reports the error. */
	return bytes;
}

rt_err ps_merge_check(
	struct ps_store *store, const struct ps_log_file *records, struct rt_errinfo *info)
{
	size_t count;
	struct ps_log_file *files = merge_list_files(store, &count), run = *records;
	for (const struct ps_log_file *file = files; file < files + count; file++) {
		if (file->shard == run.shard && file->first <= records->last &&
			file->last >= records->first) {
			run.first = file->first < run.first ? file->first : run.first;
			run.last = file->last > run.last ? file->last : run.last;
			run.bytes += file->bytes;
		}
	}
	free(files);
	return merge_check_run(store, &run, NULL, info);
}

void ps_merge_down(struct ps_store *store, const struct ps_log_file *records)
{
	merge_compact(store, PS_LOG, records, false);
}

void ps_merge_swept(struct ps_store *store, uint32_t shard, const _Atomic bool *stop)
{
	size_t count;
	struct ps_log_file *files = merge_list_files(store, &count);
	const uint64_t reach = store->shards[shard].sweep.reach;
	for (size_t i = 0, end; i < count && !*stop; i = end) {
		struct ps_log_file run = files[i];
		for (end = i + 1; end < count && run.shard == shard && files[end].shard == shard &&
				  files[end].first == run.last + 1 && files[end].last <= reach &&
				  run.bytes + files[end].bytes <= SWEPT_BYTES;
			end++) {
			run.last = files[end].last;
			run.bytes += files[end].bytes;
		}
		if (end > i + 1) {
			ps_merge_run(store, &run, stop);
		}
	}
	free(files);
}

void ps_merge_family(struct ps_store *store, enum ps_family family)
{
	merge_compact(store, family, NULL, true);
}

/* ---- the merger thread ---- */

/* Waits for ps_merger_wake. Returns false if the thread must stop. */
static bool merger_wait_for_work(struct ps_merger *merger)
{
	uv_mutex_lock(&merger->thread.lock);
	while (!merger->thread.stopping && !merger->asked) {
		uv_cond_wait(&merger->thread.wake, &merger->thread.lock);
	}
	merger->asked = false;
	const bool go = !merger->thread.stopping;
	uv_mutex_unlock(&merger->thread.lock);
	return go;
}

static void merger_run(void *arg)
{
	struct ps_merger *merger = arg;
	prctl(PR_SET_NAME, "ps-merger");
	rocksdb_set_perf_level(rocksdb_disable);
	ps_background_enter();
	uint64_t until_ns = 0;
	while (merger_wait_for_work(merger)) {
		size_t count;
		struct ps_log_file *runs = ps_merge_plan(merger->store, &count);
		for (size_t i = 0; i < count && rt_background_sleep(&merger->thread,
							(int64_t)(until_ns - uv_hrtime()));
			i++) {
			const uint64_t began_ns = uv_hrtime();
			ps_merge_run(merger->store, &runs[i], &merger->thread.stopping);
			until_ns = began_ns + (1 + PAUSE_FACTOR) * (uv_hrtime() - began_ns);
		}
		free(runs);
	}
}

struct ps_merger *ps_merger_start(struct ps_store *store)
{
	struct ps_merger *merger = RT_MUST(calloc(1, sizeof(*merger)));
	rt_background_init(&merger->thread);
	merger->store = store;
	if (!rt_background_start(&merger->thread, merger_run, merger)) {
		rt_background_done(&merger->thread);
		free(merger);
		return NULL;
	}
	return merger;
}

void ps_merger_wake(struct ps_merger *merger)
{
	uv_mutex_lock(&merger->thread.lock);
	merger->asked = true;
	uv_cond_signal(&merger->thread.wake);
	uv_mutex_unlock(&merger->thread.lock);
}

void ps_merger_stop(struct ps_merger *merger)
{
	if (merger != NULL) {
		rt_background_interrupt(&merger->thread);
		rocksdb_disable_manual_compaction(
			merger->store->rocks.db); /* aborts a running merge */
		rt_background_stop(&merger->thread);
		rocksdb_enable_manual_compaction(merger->store->rocks.db);
		rt_background_done(&merger->thread);
		free(merger);
	}
}
