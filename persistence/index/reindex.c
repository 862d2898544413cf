/* reindex.c - reads the logs above their watermarks, and writes the rows in chunks. */
#include "persistence/index/reindex.h"

#include "persistence/db.h"
#include "persistence/index/chunk.h"
#include "persistence/index/indexer.h"
#include "runtime/base/arena.h"
#include "runtime/base/log.h"

#define REINDEX_CHUNK (2u * PS_CHUNK_RECORDS)

struct reindex {
	struct ps_store *store;
	struct ps_chunk *chunk;
	uint32_t shard;
	struct rt_arena staged; /* the chunk's records */
	size_t count;
	rt_err err;
	struct rt_errinfo *info;
};

static rt_err reindex_write(struct reindex *job)
{
	rt_err err = ps_chunk_write(job->chunk, job->info);
	rt_arena_reset(&job->staged);
	job->count = 0;
	return err;
}

static bool reindex_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct reindex *job = arg;
	struct ps_record record;
	if (ps_record_decode(bytes, &record) != RT_OK) {
		job->err = rt_errinfo_set(job->info, RT_E_CORRUPT,
			"%s: shard %u offset %llu: the stored bytes are not a record; the log is "
			"damaged",
			job->store->db_dir, job->shard, (unsigned long long)offset);
		return false;
	}
	struct ps_staged *staged = rt_arena_alloc(&job->staged, ps_staged_size(&record));
	if (staged == NULL) {
		job->err = rt_errinfo_set(job->info, RT_E_NOMEM, "out of memory");
		return false;
	}
	ps_staged_put(staged, job->shard, offset, &record);
	ps_sweep_state_note(&job->store->shards[job->shard].sweep, offset, &record);
	job->count += ps_staged_weight(staged);
	job->err = ps_chunk_add(job->chunk, staged);
	if (job->err == RT_OK && job->count >= REINDEX_CHUNK) {
		job->err = reindex_write(job);
	}
	return job->err == RT_OK;
}

static rt_err reindex_shard(struct reindex *job)
{
	const struct ps_shard *shard = &job->store->shards[job->shard];
	if (shard->watermark >= shard->last) {
		return RT_OK;
	}
	if (job->count + (shard->last - shard->watermark) > REINDEX_CHUNK) {
		RT_TRY(reindex_write(job));
	}
	rt_err err = ps_store_read(job->store, job->shard, shard->watermark + 1, shard->last,
		reindex_record, job, job->info);
	return job->err != RT_OK ? job->err : err;
}

static rt_err reindex_shards(struct reindex *job)
{
	for (job->shard = 0; job->shard < job->store->log_count; job->shard++) {
		RT_TRY(reindex_shard(job));
	}
	return reindex_write(job);
}

rt_err ps_reindex(struct ps_store *store, struct rt_errinfo *info)
{
	struct reindex job = {.store = store, .chunk = ps_chunk_new(store), .info = info};
	rt_arena_init(&job.staged, 0, 0);
	rt_err err = reindex_shards(&job);
	rt_arena_done(&job.staged);
	ps_chunk_free(job.chunk);
	return err;
}

rt_err ps_reindex_at_open(struct ps_store *store, struct rt_errinfo *info)
{
	uint64_t behind = 0;
	for (uint32_t i = 0; i < store->log_count; i++) {
		const struct ps_shard *shard = &store->shards[i];
		behind += shard->last > shard->watermark ? shard->last - shard->watermark : 0;
	}
	if (behind == 0) {
		return RT_OK;
	}
	rt_log(RT_LOG_INFO, "store", "%s was not closed cleanly: indexing %llu records again",
		store->dir, (unsigned long long)behind);
	rt_err err = ps_reindex(store, info);
	if (err == RT_OK && behind >= REINDEX_CHUNK) {
		/* Flush the new index rows, so that a crash does not repeat the work. */
		err = ps_chunk_save(store, true, info);
	}
	return err;
}
