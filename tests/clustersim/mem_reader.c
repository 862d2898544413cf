/* Readers in virtual time: a job is done some time after it was asked for. Its work is done at once,
 * at the end of that time or at its beginning: then what it has read may be old. */
#include <stdlib.h>

#include "tests/clustersim/mem_inside.h"

struct ps_reader {
	struct mem_store *store;
	uint64_t blocked_ms;
};

static void run_done(struct rt_thread *worker, struct rt_post *post)
{
	struct ps_job *job = (struct ps_job *)(void *)post; /* post is the first member */
	(void)worker;
	job->done(job);
}

static void run_done_late(struct rt_thread *worker, struct rt_post *post)
{
	run_done(worker, post);
}

void mem_reader_run(struct ps_reader *reader, struct ps_job *job)
{
	struct mem_store *store = reader->store;
	store->reads--;
	if (job->post.run == run_done) {
		job->work(job, &store->base);
	}
	rt_thread_post(job->thread, &job->post);
}

rt_err ps_reader_submit(struct ps_reader *reader, struct rt_thread *worker, struct ps_job *job)
{
	struct mem_store *store = reader->store;
	struct mem_disk *disk = store->disk;
	const struct mem_shape *shape = disk->options.shape;
	RT_ASSERT(job->work != NULL && job->done != NULL);
	if (store->crashed) {
		return RT_E_CLOSED;
	}
	if (mem_chance(disk, shape->full_reads)) {
		return RT_E_FULL;
	}
	job->thread = worker;
	job->post = (struct rt_post){.run = run_done};
	uint64_t at = mem_now_us(disk) + mem_between(disk, shape->read_min, shape->read_max);
	if (mem_chance(disk, shape->slow_reads)) {
		at += mem_below(disk, shape->slow_read_max + 1);
	}
	at = at > store->reads_hang_until ? at : store->reads_hang_until;
	if (mem_chance(disk, shape->early_reads)) {
		job->post.run = run_done_late;
		job->work(job, &store->base);
	}
	store->reads++;
	mem_at(store, at, MEM_EV_READ, job);
	return RT_OK;
}

uint64_t ps_reader_blocked_ms(struct ps_reader *reader, uint64_t elapsed_ms)
{
	const struct mem_store *store = reader->store;
	const bool hangs = store->reads > 0 && store->reads_hang_until > mem_now_us(store->disk);
	reader->blocked_ms = hangs ? reader->blocked_ms + elapsed_ms : 0;
	return reader->blocked_ms;
}

rt_err ps_reader_start(
	struct ps_store *store, uint32_t threads, struct ps_reader **out, struct rt_errinfo *info)
{
	(void)threads;
	(void)info;
	struct ps_reader *reader = calloc(1, sizeof(*reader));
	RT_ASSERT(reader != NULL);
	reader->store = mem_store_of(store);
	reader->store->reader = reader;
	*out = reader;
	return RT_OK;
}

void ps_reader_stop(struct ps_reader *reader)
{
	if (reader != NULL) {
		RT_ASSERT(reader->store->reads == 0);
		reader->store->reader = NULL;
		free(reader);
	}
}
