/* read.c - reads an entity's records: first those that the index lists, and then, by their log
 * offsets, the newest ones, which may not be indexed yet. */
#include "actors/entity/read.h"

#include <stdlib.h>
#include <string.h>

#include "actors/call/copy_command.h"
#include "persistence/index/ids.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

struct ac_read_patches {
	uint64_t hash, applied; /* the entity's hash, and the last sweep that was applied */
	struct ps_offsets unindexed;
	bool loaded;
	struct ps_patches list;
	struct rt_arena arena; /* holds the patched copies of the page's records */
};

/* ---- pending patches ---- */

static void read_init_patches(struct ac_read *read, const struct ac_shard *shard, uint64_t hash)
{
	const struct ps_sweep_status sweeps = ps_sweep_status_of(shard->host->store, shard->index);
	const struct ac_hold *hold = &shard->hold;
	const bool is_trial = hold->hash == hash && hold->trial.size > 0;
	read->swept = sweeps.newest;
	read->patched = sweeps.patched;
	read->committed = shard->committed;
	if (sweeps.patched <= sweeps.applied && !is_trial) {
		return;
	}
	struct ac_read_patches *patches = read->patches = RT_MUST(calloc(1, sizeof(*patches)));
	patches->hash = hash;
	patches->applied = sweeps.applied;
	patches->unindexed.count = ac_unindexed_find(&shard->patches, hash, &patches->unindexed.at);
	rt_arena_init(&patches->arena, 0, 0);
	const bool good = !is_trial || ps_patches_add(&patches->list, hold->trial);
	RT_ASSERT(good);
}

static rt_err read_load_patches(struct ac_read *read, struct ps_store *store)
{
	struct ac_read_patches *patches = read->patches;
	struct ps_load *load = &read->load;
	struct ps_offsets indexed = {.max = SIZE_MAX};
	char tag[PS_PATCH_TAG_BYTES];
	if (patches == NULL || patches->loaded) {
		return RT_OK;
	}
	patches->loaded = true;
	RT_TRY(ps_patches_read(
		&patches->list, store, load->shard, &patches->unindexed, &load->info));
	RT_TRY(ps_store_tagged(store, load->shard, ps_patch_tag(tag, patches->hash),
		patches->applied + 1, UINT64_MAX - 1, &indexed, &load->info));
	const rt_err err =
		ps_patches_read(&patches->list, store, load->shard, &indexed, &load->info);
	free(indexed.at);
	/* Skip snapshots if there are patches, because a snapshot may predate them. */
	load->want_snapshot = load->want_snapshot && patches->list.count == 0;
	return err;
}

/* Applies to the page the patches that no sweep has applied to the files yet. Returns RT_E_AGAIN if
 * a patch that was written after the read began could make the pages inconsistent: a sweep may have
 * applied it to only some of them, or the page has events written after it, which do not fit the
 * unpatched earlier events. */
static rt_err read_apply_patches(struct ac_read *read, struct ps_store *store)
{
	struct ps_load *load = &read->load;
	const struct ps_sweep_status sweeps = ps_sweep_status_of(store, load->shard);
	struct rt_bytes changed;
	const bool has_newer =
		load->record_count > 0 && load->offsets[load->record_count - 1] > read->committed;
	if (sweeps.patched != read->patched && (sweeps.newest != read->swept || has_newer)) {
		return rt_errinfo_set(&load->info, RT_E_AGAIN, "events are being changed");
	}
	for (size_t i = 0; read->patches != NULL && i < load->record_count; i++) {
		RT_TRY(ps_patches_apply(&read->patches->list, load->offsets[i], load->records[i],
			&changed, &load->info));
		if (changed.size > 0) {
			load->records[i] = rt_bytes_of(RT_MUST(rt_arena_copy(&read->patches->arena,
							       changed.data, changed.size)),
				changed.size);
			rt_bytes_free(changed);
		}
	}
	for (uint32_t i = read->tail_from; read->patches != NULL && i < read->tail_read; i++) {
		RT_TRY(ps_patches_apply(&read->patches->list, read->tail[i], read->tail_records[i],
			&changed, &load->info));
		if (changed.size > 0) {
			rt_bytes_free(read->tail_records[i]);
			read->tail_records[i] = changed;
		}
	}
	return RT_OK;
}

/* ---- records ---- */

void ac_read_init(
	struct ac_read *read, const struct ac_shard *shard, struct rt_bytes pid, uint64_t hash)
{
	*read = (struct ac_read){0};
	RT_ASSERT(pid.size <= PS_PID_MAX);
	memcpy(read->pid, pid.data, pid.size);
	read->load.shard = shard->index;
	read->load.pid = rt_bytes_of(read->pid, pid.size);
	read->load.from_seq = 1;
	read->load.upto_seq = UINT64_MAX;
	read->tail_count = ac_unindexed_find(&shard->unindexed, hash, &read->tail);
	if (read->tail_count > 0) {
		read->tail_records = RT_MUST(calloc(read->tail_count, sizeof(*read->tail_records)));
	}
	read_init_patches(read, shard, hash);
}

/* Reads the entity's newest records, which the index may not have yet; read->tail has their
 * offsets. Skips the records of other entities with the same hash. Offsets that the snapshot covers
 * are not read, but stay in read->tail in case the snapshot cannot be restored. */
static void read_newest(struct ac_read *read, struct ps_store *store)
{
	uint64_t covered = read->load.has_snapshot ? read->load.snapshot.offset : read->covered;
	uint32_t from = 0;
	while (from < read->tail_count && read->tail[from] <= covered) {
		from++;
	}
	uint32_t kept = from;
	for (uint32_t i = from; i < read->tail_count && read->load.err == RT_OK; i++) {
		struct rt_bytes bytes = {0};
		struct ps_record record;
		read->load.err = ps_store_get(
			store, read->load.shard, read->tail[i], &bytes, &read->load.info);
		if (read->load.err == RT_OK && ps_record_peek(bytes, &record) == RT_OK &&
			rt_bytes_equal(record.pid, read->load.pid)) {
			read->tail[kept] = read->tail[i];
			read->tail_records[kept++] = bytes;
		} else {
			rt_bytes_free(bytes);
		}
	}
	read->tail_count = kept;
	read->tail_from = from;
	read->tail_read = kept;
}

/* Returns true if the snapshot was taken by read->at_time_ms. A snapshot has no timestamp, so this
 * uses that of the last record it covers. */
static bool is_of_then(
	const struct ac_read *read, struct ps_store *store, const struct ps_snapshot *snapshot)
{
	struct rt_bytes bytes = {0};
	struct ps_record record;
	bool good =
		ps_store_get(store, read->load.shard, snapshot->offset, &bytes, NULL) == RT_OK &&
		ps_record_peek(bytes, &record) == RT_OK &&
		rt_bytes_equal(record.pid, read->load.pid) && record.time_ms <= read->at_time_ms;
	rt_bytes_free(bytes);
	return good;
}

static void skip_to_time(struct ac_read *read, struct ps_store *store)
{
	struct ps_snapshot snapshot = {.seq = UINT64_MAX};
	bool found = false;
	while (!found && snapshot.seq > 1 &&
		ps_store_snapshot_get(store, read->load.shard, read->load.pid, snapshot.seq - 1,
			&snapshot, NULL) == RT_OK) {
		rt_bytes_free(snapshot.state);
		found = is_of_then(read, store, &snapshot);
	}
	if (found) {
		read->load.from_seq = snapshot.seq + 1;
	}
	read->at_time_ms = 0;
}

/* ---- tombstones ---- */

/* If the record is the entity's and has events, notes it as the last record and returns true. */
static bool read_take_last(struct ac_read *read, uint64_t offset, struct rt_bytes bytes)
{
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK || record.event_count == 0 ||
		!rt_bytes_equal(record.pid, read->load.pid)) {
		return false;
	}
	read->last_seq = record.first_seq + record.event_count - 1;
	if (record.boundary == PS_BOUNDARY_ENDS) {
		read->deleted = (struct ac_deleted){record.time_ms, read->last_seq, offset};
		read->is_retracted = rt_bytes_is(record.by, AC_RETRACT_BY);
	}
	return true;
}

static rt_err read_get_last(
	struct ac_read *read, struct ps_store *store, uint64_t offset, bool *found)
{
	struct rt_bytes bytes;
	RT_TRY(ps_store_get(store, read->load.shard, offset, &bytes, &read->load.info));
	*found = read_take_last(read, offset, bytes);
	rt_bytes_free(bytes);
	return RT_OK;
}

/* Finds the entity's last record with an extra read, because the page of events being read may end
 * before that record. */
static rt_err read_look_up_end(struct ac_read *read, struct ps_store *store)
{
	struct ps_load *load = &read->load;
	struct ps_offsets last = {.max = SIZE_MAX};
	bool found = false;
	for (uint32_t i = read->tail_count; !found && i-- > 0;) {
		RT_TRY(read_get_last(read, store, read->tail[i], &found));
	}
	if (found) {
		return RT_OK;
	}
	struct ps_ids *ids = ps_ids_open(store, load->shard);
	const uint64_t seq = ps_ids_last_row(ids, load->pid);
	RT_TRY(ps_ids_close(ids, &load->info));
	RT_TRY(ps_store_index(store, &(struct ps_id){.shard = load->shard, .pid = load->pid}, seq,
		&last, &load->info));
	const rt_err err = last.count == 0
				   ? RT_OK
				   : read_get_last(read, store, last.at[last.count - 1], &found);
	free(last.at);
	return err;
}

/* Finds the entity's last record. That costs no extra read if the page just loaded reaches the end
 * of the history, as it usually does. */
static void read_find_end(struct ac_read *read, struct ps_store *store)
{
	struct ps_load *load = &read->load;
	const bool is_whole = load->err == RT_OK && !load->more && load->upto_seq == UINT64_MAX &&
			      (load->record_count > 0 || load->from_seq == 1 ||
				      load->has_snapshot || read->covered != 0);
	/* `tail`, the offsets of the unindexed records, was listed before the index was read. So
	 * the records found through the index may be newer than those in `tail`. */
	const uint64_t indexed = load->err == RT_OK && load->record_count > 0
					 ? load->offsets[load->record_count - 1]
					 : 0;
	bool found = false;
	for (uint32_t i = read->tail_read; is_whole && !found && i-- > read->tail_from;) {
		found = read->tail[i] > indexed &&
			read_take_last(read, read->tail[i], read->tail_records[i]);
	}
	if (!found && indexed != 0) {
		(void)read_take_last(read, indexed, load->records[load->record_count - 1]);
	}
	if (!is_whole && (!read->end_is_known || load->err == RT_E_AGAIN)) {
		const rt_err err = read_look_up_end(read, store);
		load->err = err != RT_OK || read->deleted.time_ms != 0 ? err : load->err;
	}
	read->end_is_known = true;
}

/* ---- pages ---- */

static rt_err read_skip_to_newest(struct ac_read *read, struct ps_store *store)
{
	struct ps_load *load = &read->load;
	const uint32_t count = read->newest_count;
	RT_TRY(read_look_up_end(read, store));
	read->end_is_known = true;
	read->newest_count = 0;
	load->upto_seq = load->upto_seq < read->last_seq ? load->upto_seq : read->last_seq;
	load->from_seq = load->upto_seq > count ? load->upto_seq - count + 1 : 1;
	return RT_OK;
}

void ac_read_take_cached(struct ac_read *read, const struct ps_state *state)
{
	read->is_cached = read->load.has_snapshot = true;
	read->load.snapshot = state->snapshot;
	read->cached_events = state->events;
}

static void read_work(struct ps_job *job, struct ps_store *store)
{
	struct ac_read *read = (struct ac_read *)job;
	struct ps_state cached;
	if (read->skips_store) {
		return;
	}
	if (ac_state_place_read(&read->cached, read->load.pid, &cached)) {
		ac_read_take_cached(read, &cached);
		return;
	}
	read->load.err = read_load_patches(read, store);
	if (read->load.err == RT_OK && read->newest_count != 0) {
		read->load.err = read_skip_to_newest(read, store);
	}
	if (read->load.err != RT_OK) {
		return;
	}
	if (read->at_time_ms != 0) {
		skip_to_time(read, store);
	}
	ps_load_run(&read->load, store);
	if (read->load.err == RT_OK && !read->load.more) {
		read_newest(read, store);
	}
	if (read->load.err == RT_OK || read->load.err == RT_E_AGAIN) {
		read_find_end(read, store);
	}
	if (read->load.err == RT_OK) {
		read->load.err = read_apply_patches(read, store);
	}
}

static void read_finish(struct ps_job *job)
{
	struct ac_read *read = (struct ac_read *)job;
	read->done(read);
}

/* Reports a full read queue. It is posted, so that `done` never runs inside ac_read_start. */
static void read_refused(struct rt_thread *thread, struct rt_post *post)
{
	(void)thread;
	read_finish(RT_CONTAINER(post, struct ps_job, post));
}

void ac_read_start(struct ac_read *read, struct ac_host *host)
{
	read->skips_store = read->trial != NULL && read->trial->is_whole;
	read->load.job.work = read_work;
	read->load.job.done = read_finish;
	rt_err err = ac_host_read(host, &read->load.job);
	if (err != RT_OK) {
		read->load.err =
			rt_errinfo_set(&read->load.info, err, "the queue of disk reads is full");
		read->load.job.post = (struct rt_post){.run = read_refused};
		rt_thread_post(host->thread, &read->load.job.post);
	}
}

uint64_t ac_read_skips_to(const struct ac_read *read, uint64_t seq)
{
	struct ps_record first;
	struct rt_bytes bytes;
	size_t cursor = 0;
	uint64_t offset;
	/* After an import, the first event may not be indexed yet, and may follow records without
	 * events. */
	while (ac_read_next(read, &cursor, &offset, &bytes) &&
		ps_record_decode(bytes, &first) == RT_OK) {
		if (first.event_count > 0) {
			return first.first_seq > seq + 1 && first.boundary == PS_BOUNDARY_BEGINS
				       ? first.first_seq
				       : 0;
		}
	}
	return 0;
}

bool ac_read_next(const struct ac_read *read, size_t *cursor, uint64_t *out_offset,
	struct rt_bytes *out_record)
{
	size_t at = (*cursor)++;
	if (at < read->load.record_count) {
		*out_offset = read->load.offsets[at];
		*out_record = read->load.records[at];
		return true;
	}
	at += read->tail_from - read->load.record_count;
	if (at < read->tail_read) {
		*out_offset = read->tail[at];
		*out_record = read->tail_records[at];
		return true;
	}
	at -= read->tail_read;
	/* Events after a gap are not tried out. The import itself refuses them. */
	if (read->trial != NULL && !read->load.more && at < read->trial->count &&
		(read->skips_store || read->trial->first_seq <= ac_read_last_seq(read) + 1)) {
		*out_offset = 0;
		*out_record = read->trial->records[at];
		return true;
	}
	return false;
}

/* Frees the page's records, but keeps the offsets of the unindexed ones for the next page. */
static void read_clear(struct ac_read *read)
{
	ps_load_clear(&read->load);
	for (uint32_t i = 0; i < read->tail_read; i++) {
		rt_bytes_free(read->tail_records[i]);
		read->tail_records[i] = (struct rt_bytes){0};
	}
	ps_cache_release(read->cached.file);
	read->cached.file = NULL;
	read->is_cached = false;
	read->cached_events = 0;
	read->tail_from = 0;
	read->tail_read = 0;
	if (read->patches != NULL) {
		rt_arena_reset(&read->patches->arena);
	}
}

void ac_read_from(struct ac_read *read, struct ac_host *host, uint64_t from_seq)
{
	read_clear(read);
	read->load.want_snapshot = false;
	read->load.from_seq = from_seq;
	ac_read_start(read, host);
}

void ac_read_done(struct ac_read *read)
{
	read_clear(read);
	if (read->patches != NULL) {
		free(read->patches->unindexed.at);
		ps_patches_done(&read->patches->list);
		rt_arena_done(&read->patches->arena);
		free(read->patches);
		read->patches = NULL;
	}
	free(read->tail);
	free(read->tail_records);
	read->tail = NULL;
	read->tail_records = NULL;
	read->tail_count = 0;
}
