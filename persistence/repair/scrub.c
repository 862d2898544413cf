/* scrub.c - lists the live files, confirms and reports their damage, and hashes ranges of a log. */
#include "persistence/repair/scrub.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>

#include "persistence/background.h"
#include "persistence/db.h"
#include "persistence/files.h"
#include "persistence/journal/progress.h"
#include "persistence/repair/repair_files.h"
#include "persistence/repair/scrub_file.h"
#include "persistence/sweep/sweep_range.h"
#include "runtime/base/array.h"
#include "runtime/base/clock.h"
#include "runtime/base/clock_skip.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

#define HASH_BYTES (1024u * 1024u)
#define BLOB_BYTES (16u * 1024u * 1024u) /* bytes of snapshots read between two pauses */
/* The name of a file that exists if a record of this node differed from the other replicas. It
 * holds the time before which views may have read that record. A future time is a placeholder,
 * which the node's next start replaces with the current time. */
#define OUTVOTED   "outvoted"

void ps_scrub_enter(void)
{
	rocksdb_set_perf_level(rocksdb_disable);
	ps_background_enter();
}

/* ---- files ---- */

struct ps_scrub_file *ps_scrub_list(struct ps_store *store, size_t *out_count)
{
	struct ps_journal *journal = store->journal;
	size_t tables;
	struct ps_live_file *live = ps_live_files(store, &tables);
	ps_journal_lock(journal);
	const size_t segments = journal->current + 1;
	struct ps_scrub_file *files = RT_MUST(calloc(segments + tables, sizeof(*files)));
	for (size_t i = 0; i < segments; i++) {
		const struct ps_segment *segment = journal->segments[i];
		files[i] = (struct ps_scrub_file){segment->number, segment->size,
			i == journal->current ? journal->at : segment->span, PS_NO_SHARD};
	}
	ps_journal_unlock(journal);
	for (size_t i = 0; i < tables; i++) {
		const uint32_t shard = ps_get_u16(live[i].low);
		const bool is_of_one_log =
			live[i].has_log_keys && shard == ps_get_u16(live[i].high);
		files[segments + i] = (struct ps_scrub_file){strtoull(live[i].name, NULL, 10),
			live[i].bytes, 0, is_of_one_log ? shard : PS_NO_SHARD};
	}
	free(live);
	qsort(files + segments, tables, sizeof(*files), rt_compare_u64);
	*out_count = segments + tables;
	return files;
}

static char *scrub_path(const struct ps_store *store, const struct ps_scrub_file *file)
{
	return file->used > 0 ? ps_segment_path(&store->journal->home, file->number)
			      : rt_text_format("%s/%06" PRIu64 ".sst", store->db_dir, file->number);
}

/* Returns true if the store still has the file. A file leaves the list of live files before it is
 * deleted or recycled, and file numbers are never reused. */
static bool scrub_is_live(struct ps_store *store, const struct ps_scrub_file *file)
{
	size_t count;
	struct ps_scrub_file *files = ps_scrub_list(store, &count);
	bool is_live = false;
	for (size_t i = 0; i < count; i++) {
		is_live |=
			files[i].number == file->number && (files[i].used > 0) == (file->used > 0);
	}
	free(files);
	return is_live;
}

rt_err ps_scrub_read(struct ps_store *store, const struct ps_scrub_file *file,
	const struct ps_scrub_pace *pace, struct rt_errinfo *info)
{
	char *path = scrub_path(store, file);
	rt_err err = ps_scrub_file_verify(store, file, path, pace, info);
	if (err != RT_OK && err != RT_E_CLOSED) {
		err = ps_scrub_file_verify(store, file, path, pace, info);
	}
	free(path);
	if (err != RT_OK && err != RT_E_CLOSED && !scrub_is_live(store, file)) {
		return RT_OK;
	}
	ps_health_note_read(store, file->shard, err, info->text);
	return err;
}

/* A truncated segment is not reported if it has lost only unused space. */
bool ps_scrub_check_sizes(struct ps_store *store)
{
	size_t count;
	struct ps_scrub_file *files = ps_scrub_list(store, &count);
	bool is_whole = true;
	char suspect[sizeof(store->health.suspect)];
	uv_mutex_lock(&store->health.lock);
	memcpy(suspect, store->health.suspect, sizeof(suspect));
	store->health.suspect[0] = '\0';
	uv_mutex_unlock(&store->health.lock);
	for (size_t i = 0; is_whole && i < count; i++) {
		struct rt_errinfo info = {0};
		struct stat status;
		char *path = scrub_path(store, &files[i]);
		if (stat(path, &status) != 0 || (uint64_t)status.st_size < files[i].size ||
			strstr(suspect, strrchr(path, '/')) != NULL) {
			is_whole = ps_scrub_read(store, &files[i], NULL, &info) == RT_OK;
		}
		free(path);
	}
	free(files);
	return is_whole;
}

/* Each step opens a new iterator, so that no iterator pins a file during a pause. */
rt_err ps_scrub_read_blobs(
	struct ps_store *store, const struct ps_scrub_pace *pace, struct rt_errinfo *info)
{
	uint8_t low[PS_KEY_NAMED + 1] = {0}, high[PS_KEY_NAMED + 1];
	struct ps_range range = {
		rt_bytes_of(low, 1), ps_key_shard_end(high, UINT16_MAX), true, HASH_BYTES};
	bool has_more = ps_db_property(store, PS_SNAPSHOTS, "rocksdb.total-blob-file-size") > 0;
	/* Check the file sizes first, because RocksDB aborts on a truncated table. */
	while (has_more && ps_health_count_damage(store) == 0 && ps_scrub_check_sizes(store)) {
		struct ps_iter iter;
		size_t bytes = 0;
		ps_iter_init(&iter, store, PS_SNAPSHOTS, &range);
		iter.shard = PS_NO_SHARD;
		for (ps_iter_rewind(&iter); ps_iter_valid(&iter) && bytes < BLOB_BYTES;
			ps_iter_next(&iter)) {
			bytes += ps_iter_value(&iter).size;
		}
		has_more = ps_iter_valid(&iter) && ps_iter_key(&iter).size <= sizeof(low);
		if (has_more) {
			range.lower.size = ps_iter_key(&iter).size;
			rt_bytes_put(low, ps_iter_key(&iter));
		}
		RT_TRY(ps_iter_done(&iter, info, "read the snapshots"));
		RT_TRY(pace == NULL || pace->rest(pace->arg) ? RT_OK : RT_E_CLOSED);
	}
	return RT_OK;
}

/* ---- ranges of a log ---- */

struct scrub_sum {
	struct ps_log_hash *out;
	size_t bytes;
};

/* Adds a record to the hash. A log copied from another replica may have records that were changed
 * by a sweep not yet applied here. `sweeping` then says that the hash cannot be compared. */
static bool scrub_hash_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct scrub_sum *sum = arg;
	struct ps_record record;
	const uint64_t needs = ps_record_decode(bytes, &record) == RT_OK ? record.needs_sweep : 0;
	sum->out->sweeping |= needs > sum->out->sweep;
	const uint64_t hash = needs == 0 ? rt_hash(bytes.data, bytes.size) : ps_sweep_hash(bytes);
	if (hash != 0) {
		/* Placeholders of removed records hash to 0, and are skipped: how many of them a
		 * read yields depends on how the replica stores the removed range. */
		sum->out->hash = rt_hash_mix(sum->out->hash + rt_hash_mix(hash + offset));
	}
	sum->out->last = offset;
	sum->bytes += bytes.size;
	return sum->bytes < HASH_BYTES;
}

rt_err ps_scrub_hash(struct ps_store *store, uint32_t shard, uint64_t from, uint64_t upto,
	struct ps_log_hash *out)
{
	const struct ps_shard *at = &store->shards[shard];
	const uint32_t wipes = at->wipes;
	*out = (struct ps_log_hash){.first = from, .last = from - 1, .sweep = at->sweep.applied};
	const uint64_t committed = ps_progress_committed(store, shard);
	const struct ps_span span = {
		shard, from, upto < committed ? upto : committed, HASH_BYTES, PS_GAPS_LAST};
	struct scrub_sum sum = {out, 0};
	struct rt_errinfo info = {0};
	const rt_err err = ps_store_read_span(store, &span, scrub_hash_record, &sum, &info);
	if (out->sweeping || at->wipes != wipes || at->sweep.applied != out->sweep ||
		at->sweep.newest > out->sweep || ps_sweep_state_source(&at->sweep) > out->sweep) {
		return RT_E_AGAIN;
	}
	return err == RT_OK && out->last < from ? RT_E_NOTFOUND : err;
}

/* Returns the malloc'd path of the file that holds the record, or NULL. If several tables overlap,
 * chooses the newest, since reads get the row from that table. */
static char *scrub_find_record(struct ps_store *store, uint32_t shard, uint64_t offset)
{
	const struct ps_tail *tail = &store->shards[shard].tail;
	char *path = NULL;
	ps_journal_lock(store->journal);
	uv_mutex_lock(&store->tails);
	if (offset >= tail->from && offset < ps_tail_end(tail)) {
		const uint64_t place = tail->places[offset - tail->from];
		path = RT_MUST(strdup(ps_journal_segment(store->journal, place)->path));
	}
	uv_mutex_unlock(&store->tails);
	ps_journal_unlock(store->journal);
	uint8_t key[PS_KEY_LOG];
	ps_key_log(key, shard, offset);
	size_t count;
	struct ps_live_file *live = ps_live_files(store, &count);
	for (size_t i = 0; path == NULL && i < count; i++) {
		if (live[i].has_log_keys && memcmp(live[i].low, key, sizeof(key)) <= 0 &&
			memcmp(key, live[i].high, sizeof(key)) <= 0) {
			path = ps_path(store->db_dir, live[i].name);
		}
	}
	free(live);
	return path;
}

bool ps_scrub_report_record(
	struct ps_store *store, uint32_t shard, uint64_t offset, struct rt_errinfo *info)
{
	char *path = scrub_find_record(store, shard, offset);
	/* Store at once that views may have read a wrong record. If the record is in the journal,
	 * the whole store will be replaced from the other nodes, and the code that does so does not
	 * know that views are affected. */
	if (path == NULL || ps_scrub_note_outvoted(store, info) != RT_OK) {
		free(path);
		return false;
	}
	(void)rt_errinfo_set(info, RT_E_CORRUPT,
		"%s: the record at offset %" PRIu64 " differs from the other replicas", path,
		offset);
	ps_health_note_read(store, shard, RT_E_CORRUPT, info->text);
	free(path);
	return true;
}

rt_err ps_scrub_note_outvoted(struct ps_store *store, struct rt_errinfo *info)
{
	return ps_file_write(store->dir, OUTVOTED, "9999999999999999\n", info);
}

rt_err ps_scrub_date_outvoted(const char *dir, uint64_t *out_ms, struct rt_errinfo *info)
{
	char text[24] = "";
	const uint64_t now_ms = rt_clock_wall_ms() + rt_clock_skipped_ms();
	(void)ps_file_read_text(dir, OUTVOTED, text, sizeof(text));
	*out_ms = strtoull(text, NULL, 10);
	if (*out_ms <= now_ms) {
		return RT_OK;
	}
	*out_ms = now_ms;
	snprintf(text, sizeof(text), "%" PRIu64 "\n", now_ms);
	return ps_file_write(dir, OUTVOTED, text, info);
}
