/* state_cache.c - keeps a shard's cache of states current, and schedules the jobs for its file. */
#include "actors/entity/state_cache.h"

#include "actors/entity/shard.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"

#define FLUSH_BYTES    (32u * 1024u)
#define FLUSH_RECORDS  4096u /* a file may lack so many records that changed no cached state */
/* While this many bytes wait for the disk, no state is taken. At twice as many the cache closes. */
#define BACKLOG_BYTES  (256u * 1024u)
/* Each shard may have this much, however small memory_max is. Such an index is not counted. */
#define INDEX_MIN      (12u * 1024u)
#define STATES_MIN     (256u * 1024u)
#define STATES_MAX     (256u << 20) /* of one shard, which bounds the time of a compaction */
#define FILE_BYTES_MAX (1u << 30)

/* A job that either appends `block`, or, if that is empty, loads and compacts the file. */
struct ac_state_job {
	struct ps_job job; /* must be first, for casts */
	struct ac_shard *shard;
	struct ps_block_cursor end; /* has its own reference to the file */
	struct ps_block block;
	struct ps_state_index index;
	size_t index_bytes;
	bool failed;
	bool is_void; /* the cache was closed meanwhile; only the shard's thread uses this field */
};

static uint64_t cache_memory_share(const struct ac_host *host)
{
	const uint64_t share = host->memory_max / host->shard_count;
	return share < STATES_MAX ? share : STATES_MAX;
}

static size_t cache_index_limit(const struct ac_host *host)
{
	return INDEX_MIN + cache_memory_share(host) / 3;
}

static void cache_count_memory(struct ac_shard *shard)
{
	struct ac_state_cache *cache = &shard->states;
	const size_t bytes = cache->index.capacity * sizeof(*cache->index.slots);
	shard->host->memory -= cache->counted;
	cache->counted = bytes > INDEX_MIN ? bytes - INDEX_MIN : 0;
	shard->host->memory += cache->counted;
}

/* ---- jobs ---- */

static void cache_release_work(struct ps_job *job, struct ps_store *store)
{
	(void)store;
	ps_cache_release(((struct ac_state_job *)job)->end.file);
}

static void cache_release_done(struct ps_job *job)
{
	free(job);
}

/* Releases a file on a reader thread, because closing a deleted file waits for the disk. */
static void cache_release(struct ac_host *host, struct ps_cache_file *file)
{
	if (file == NULL) {
		return;
	}
	struct ac_state_job *job = RT_MUST(malloc(sizeof(*job)));
	*job = (struct ac_state_job){
		.job = {.work = cache_release_work, .done = cache_release_done}, .end.file = file};
	if (ac_host_read(host, &job->job) != RT_OK) {
		ps_cache_release(file);
		free(job);
	}
}

static void cache_work(struct ps_job *base, struct ps_store *store)
{
	struct ac_state_job *job = (struct ac_state_job *)base;
	(void)store;
	if (job->block.size == 0) {
		ps_state_log_load(&job->end, job->index_bytes, &job->index);
		return;
	}
	if (job->end.file == NULL) {
		job->end.file = ps_cache_open(&job->end.name, true);
	}
	job->failed = !ps_block_write(&job->end, &job->block);
	if (job->failed) {
		ps_cache_remove(&job->end.name);
	}
}

static void cache_take_result(struct ac_shard *shard, struct ac_state_job *job)
{
	struct ac_state_cache *cache = &shard->states;
	if (cache->end.file == job->end.file) {
		ps_cache_release(cache->end.file);
	} else {
		cache_release(shard->host, cache->end.file);
	}
	cache->end = job->end;
	cache->is_sparse =
		job->block.size > 0 && ps_state_log_is_sparse(&cache->index, cache->end.at);
	if (job->block.size == 0) {
		ps_state_index_clear(&cache->index);
		cache->index = job->index;
		if (cache->phase == AC_CACHE_LOADING && cache->end.file == NULL) {
			ps_block_clear(&cache->block); /* There is nothing to cancel. */
		}
		ps_state_log_index(&cache->index, &cache->block, cache->end.at);
		cache->phase = AC_CACHE_OPEN;
		cache_count_memory(shard);
	}
}

static void caches_load_next(struct ac_host *host, uint32_t first_shard);

static void cache_job_done(struct ps_job *base)
{
	struct ac_state_job *job = (struct ac_state_job *)base;
	struct ac_shard *shard = job->shard;
	const bool was_load = job->block.size == 0;
	shard->states.job = NULL;
	if (job->is_void) {
		cache_release(shard->host, job->end.file);
		ps_state_index_clear(&job->index);
	} else {
		cache_take_result(shard, job);
	}
	if (job->failed) {
		ac_state_cache_close(shard);
	}
	ps_block_clear(&job->block);
	free(job);
	shard->host->loads_states = shard->host->loads_states && !was_load;
	if (was_load || shard->states.is_sparse) {
		caches_load_next(shard->host, shard->index + was_load);
	}
}

static bool cache_start_job(struct ac_shard *shard, bool loads)
{
	struct ac_state_cache *cache = &shard->states;
	struct ac_state_job *job = RT_MUST(malloc(sizeof(*job)));
	*job = (struct ac_state_job){
		.job = {.work = cache_work, .done = cache_job_done, .low_priority = loads},
		.shard = shard,
		.end = cache->end,
		.index_bytes = cache_index_limit(shard->host)};
	job->end.file = loads || cache->end.file == NULL ? NULL : ps_cache_retain(cache->end.file);
	if (!loads) {
		(void)ps_block_add(&cache->block, 0);
		job->block = cache->block;
	}
	job->end.upto = cache->noted;
	if (ac_host_read(shard->host, &job->job) != RT_OK) {
		ps_cache_release(job->end.file);
		free(job);
		return false;
	}
	cache->job = job;
	cache->block = loads ? cache->block : (struct ps_block){0};
	return true;
}

/* Loads or compacts one file at a time, so that reader threads stay free for entities. */
static void caches_load_next(struct ac_host *host, uint32_t first_shard)
{
	for (uint32_t i = 0; i < host->shard_cap && !host->loads_states; i++) {
		struct ac_shard *shard = host->shards[(first_shard + i) % host->shard_cap];
		if (shard != NULL && shard->states.job == NULL &&
			(shard->states.phase == AC_CACHE_LOADING || shard->states.is_sparse)) {
			host->loads_states = cache_start_job(shard, true);
		}
	}
}

static void cache_flush(struct ac_shard *shard)
{
	if (shard->states.phase == AC_CACHE_OPEN && shard->states.job == NULL) {
		(void)cache_start_job(shard, false);
	}
}

/* ---- life cycle ---- */

void ac_state_cache_open(struct ac_shard *shard, uint64_t committed)
{
	struct ac_state_cache *cache = &shard->states;
	if (cache->phase == AC_CACHE_CLOSED) {
		cache->phase = AC_CACHE_LOADING;
		cache->end.name =
			ps_cache_name_of(shard->host->store, shard->index, PS_CACHE_STATES);
		cache->noted = committed;
		caches_load_next(shard->host, shard->index);
	}
}

void ac_state_cache_close(struct ac_shard *shard)
{
	struct ac_state_cache *cache = &shard->states;
	if (cache->phase == AC_CACHE_CLOSED) {
		return;
	}
	if (cache->job != NULL) {
		cache->job->is_void = true;
	}
	cache_release(shard->host, cache->end.file);
	ps_state_index_clear(&cache->index);
	ps_block_clear(&cache->block);
	cache_count_memory(shard);
	*cache = (struct ac_state_cache){.job = cache->job};
}

void ac_state_cache_done(struct ac_shard *shard)
{
	RT_ASSERT(shard->states.job == NULL);
	ps_cache_release(shard->states.end.file);
	shard->states.end.file = NULL;
	ac_state_cache_close(shard);
}

/* Returns true if the cache is open, and no sweep has dropped its file. */
static bool cache_is_usable(const struct ac_shard *shard)
{
	const struct ps_cache_name *name = &shard->states.end.name;
	return shard->states.phase == AC_CACHE_OPEN &&
	       ps_cache_name_of(name->store, name->shard, name->kind).epoch == name->epoch;
}

void ac_state_caches_flush(struct ac_host *host, bool is_stopping)
{
	uint64_t states = 0, bytes = 0;
	for (uint32_t i = 0; i < host->shard_cap; i++) {
		struct ac_shard *shard = host->shards[i];
		if (shard == NULL || shard->states.phase != AC_CACHE_OPEN) {
			continue;
		}
		const struct ac_state_cache *cache = &shard->states;
		const uint64_t behind = cache->index.count > 0 ? cache->noted - cache->end.upto : 0;
		/* While disk space is low, the next load deletes the file. */
		if (!cache_is_usable(shard) ||
			(cache->end.at > 0 && ps_store_space_low(host->store))) {
			ac_state_cache_close(shard);
		} else if (cache->block.size > 0 || behind > (is_stopping ? 0 : FLUSH_RECORDS)) {
			cache_flush(shard);
		}
		states += cache->index.count;
		bytes += cache->end.at;
	}
	host->count.cached_states = states;
	host->count.cache_bytes = bytes;
	if (!is_stopping) {
		caches_load_next(host, 0);
	}
}

/* ---- changes ---- */

/* Returns true while a job builds an index, which may have keys that the present one lacks. Even a
 * compaction brings back evicted entries if their tombstones are damaged. */
static bool cache_awaits_index(const struct ac_state_cache *cache)
{
	return cache->job != NULL && cache->job->block.size == 0 && !cache->job->is_void;
}

static void cache_cancel(struct ac_state_cache *cache, uint32_t key)
{
	if (ps_state_index_remove(&cache->index, key) || cache_awaits_index(cache)) {
		ps_state_log_cancel(&cache->block, key);
	}
}

void ac_state_cache_forget(struct ac_shard *shard, uint64_t hash)
{
	cache_cancel(&shard->states, ps_state_key(hash));
	if (shard->states.block.size > 2 * BACKLOG_BYTES) {
		ac_state_cache_close(shard);
	} else if (shard->states.block.size >= FLUSH_BYTES) {
		cache_flush(shard);
	}
}

void ac_state_cache_note(struct ac_shard *shard, uint64_t offset, const struct ps_record *record)
{
	struct ac_state_cache *cache = &shard->states;
	const enum ps_state_effect effect = ps_state_effect_of(record);
	if (offset != ++cache->noted || effect == PS_STATE_OUTDATES_ALL) {
		ac_state_cache_close(shard);
	} else if (effect == PS_STATE_OUTDATES &&
		   (cache->index.count > 0 || cache_awaits_index(cache))) {
		ac_state_cache_forget(shard, rt_hash(record->pid.data, record->pid.size));
	}
}

bool ac_state_cache_takes(const struct ac_shard *shard, size_t size)
{
	return size <= PS_STATE_BYTES && cache_is_usable(shard) && !shard->host->read_only &&
	       shard->states.block.size < BACKLOG_BYTES && shard->states.end.at < FILE_BYTES_MAX;
}

/* Returns the position in the file at which cache->block will be written. */
static uint64_t cache_block_at(const struct ac_state_cache *cache)
{
	return cache->end.at + (cache->job != NULL ? cache->job->block.size : 0);
}

void ac_state_cache_put(
	struct ac_shard *shard, struct rt_bytes pid, uint64_t hash, const struct ps_state *state)
{
	struct ac_state_cache *cache = &shard->states;
	struct ps_state_index *index = &cache->index;
	if (!ac_state_cache_takes(shard, state->snapshot.state.size)) {
		return;
	}
	RT_ASSERT(state->snapshot.offset <= cache->noted);
	while (ps_state_index_is_full(index, cache_index_limit(shard->host)) ||
		index->entry_bytes > STATES_MIN + 4 * cache_memory_share(shard->host) ||
		index->entry_bytes > STATES_MAX) {
		cache_cancel(cache, ps_state_index_victim(index, ps_state_key(hash)));
	}
	struct ps_state_slot slot = ps_state_log_put(&cache->block, pid, state);
	slot.at += (uint32_t)cache_block_at(cache);
	ps_state_index_put(index, slot);
	cache_count_memory(shard);
	/* At a stop, one last job takes all states, since no other could follow it. */
	if (cache->block.size + slot.size >= FLUSH_BYTES && !shard->host->proxies.closing) {
		cache_flush(shard);
	}
}

/* ---- reads ---- */

bool ac_state_cache_has(const struct ac_shard *shard, uint64_t hash)
{
	return ps_state_index_find(&shard->states.index, ps_state_key(hash)) != NULL;
}

bool ac_state_cache_get(struct ac_shard *shard, struct rt_bytes pid, uint64_t hash,
	struct ps_state *out, struct ac_state_place *out_place)
{
	const struct ac_state_cache *cache = &shard->states;
	const struct ps_state_slot *slot = ps_state_index_find(&cache->index, ps_state_key(hash));
	uint8_t *entry = shard->host->state_entry;
	*out_place = (struct ac_state_place){0};
	if (slot == NULL || !cache_is_usable(shard)) {
		return false;
	}
	RT_ASSERT(cache->noted >= shard->committed);
	if (slot->at >= cache_block_at(cache)) {
		memcpy(entry, cache->block.bytes + (slot->at - cache_block_at(cache)), slot->size);
	} else if (cache->job != NULL && slot->at >= cache->end.at) {
		memcpy(entry, cache->job->block.bytes + (slot->at - cache->end.at), slot->size);
	} else if (!ps_cache_read(cache->end.file, slot->at, entry, slot->size, false)) {
		*out_place = (struct ac_state_place){ps_cache_retain(cache->end.file), *slot};
		return false;
	}
	return ps_state_log_decode(rt_bytes_of(entry, slot->size), pid, out);
}

bool ac_state_place_read(struct ac_state_place *place, struct rt_bytes pid, struct ps_state *out)
{
	if (place->file == NULL) {
		return false;
	}
	uint8_t *entry = RT_MUST(malloc(place->slot.size));
	const bool good =
		ps_cache_read(place->file, place->slot.at, entry, place->slot.size, true) &&
		ps_state_log_decode(rt_bytes_of(entry, place->slot.size), pid, out);
	ps_cache_release(place->file);
	place->file = NULL;
	if (good) {
		out->snapshot.state.data =
			memmove(entry, out->snapshot.state.data, out->snapshot.state.size);
	} else {
		free(entry);
	}
	return good;
}
