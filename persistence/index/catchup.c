/* catchup.c - reads committed records that are not indexed yet, page by page, and stages them. */
#include "persistence/index/catchup.h"

#include "persistence/db.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

static void wait_then(
	struct ps_catchup *catchup, void (*run)(struct rt_thread *thread, struct rt_post *post))
{
	catchup->barrier.post.run = run;
	catchup->barrier.thread = catchup->thread;
	ps_stage_barrier(catchup->stage, &catchup->barrier);
}

static void catchup_finish(struct rt_thread *thread, struct rt_post *post)
{
	struct ps_catchup *catchup = RT_CONTAINER(post, struct ps_catchup, barrier.post);
	(void)thread;
	catchup->done(catchup, catchup->err);
}

static void catchup_end(struct ps_catchup *catchup, rt_err err)
{
	catchup->err = err;
	wait_then(catchup, catchup_finish);
}

static void catchup_read_page(struct rt_thread *thread, struct rt_post *post);

/* Queues the page's records for the indexer. If the scan skipped the last offsets, also queues a
 * no-op record, which advances the index watermark past them. */
static void stage_page(struct ps_catchup *catchup)
{
	const struct ps_scan *scan = &catchup->scan;
	uint64_t last = 0;
	for (size_t i = 0; i < scan->record_count; i++) {
		struct ps_record record;
		if (ps_record_decode(scan->records[i], &record) != RT_OK) {
			catchup->err = rt_errinfo_set(&catchup->scan.info, RT_E_CORRUPT,
				"shard %u offset %llu: the stored bytes are not a record; the log "
				"is damaged",
				catchup->shard, (unsigned long long)scan->offsets[i]);
			return;
		}
		last = scan->offsets[i];
		ps_stage_record(catchup->stage, catchup->shard, last, &record);
	}
	if (last < scan->next - 1) {
		struct ps_record none = {.kind = PS_KIND_NOOP};
		ps_stage_record(catchup->stage, catchup->shard, scan->next - 1, &none);
	}
	ps_stage_flush(catchup->stage);
}

static void page_done(struct ps_job *job)
{
	struct ps_catchup *catchup = RT_CONTAINER(job, struct ps_catchup, scan.job);
	struct ps_scan *scan = &catchup->scan;
	catchup->err = scan->err;
	if (catchup->wipes != catchup->store->shards[catchup->shard].wipes_done) {
		catchup->err = RT_E_FENCED;
	} else if (catchup->err == RT_OK && scan->next == scan->from) {
		catchup->err = rt_errinfo_set(&scan->info, RT_E_CORRUPT,
			"shard %u: cannot index committed records: the log ends before offset %llu",
			catchup->shard, (unsigned long long)scan->from);
	} else if (catchup->err == RT_OK) {
		stage_page(catchup);
	}
	ps_scan_clear(scan);
	scan->from = scan->next;
	if (catchup->err != RT_OK || scan->from > catchup->upto) {
		catchup_end(catchup, catchup->err);
	} else if (ps_store_backlog(catchup->store) >= PS_CHUNK_RECORDS) {
		wait_then(catchup, catchup_read_page);
	} else {
		catchup_read_page(catchup->thread, &catchup->barrier.post);
	}
}

static void page_work(struct ps_job *job, struct ps_store *store)
{
	ps_scan_run(RT_CONTAINER(job, struct ps_scan, job), store);
}

static void catchup_read_page(struct rt_thread *thread, struct rt_post *post)
{
	struct ps_catchup *catchup = RT_CONTAINER(post, struct ps_catchup, barrier.post);
	rt_err err = catchup->stopped
			     ? RT_E_CLOSED
			     : ps_reader_submit(catchup->reader, thread, &catchup->scan.job);
	if (err == RT_E_FULL) {
		wait_then(catchup, catchup_read_page);
	} else if (err != RT_OK) {
		catchup_end(catchup, err);
	}
}

void ps_catchup_start(struct ps_catchup *catchup)
{
	RT_ASSERT(catchup->done != NULL && catchup->shard < catchup->store->log_count);
	catchup->err = RT_OK;
	catchup->wipes = catchup->store->shards[catchup->shard].wipes_done;
	catchup->scan = (struct ps_scan){
		.job = {.low_priority = true, .work = page_work, .done = page_done},
		.shard = catchup->shard,
		.from = ps_store_index_watermark(catchup->store, catchup->shard) + 1,
		.upto = catchup->upto};
	if (catchup->scan.from > catchup->upto) {
		catchup_end(catchup, RT_OK);
	} else {
		catchup_read_page(catchup->thread, &catchup->barrier.post);
	}
}
