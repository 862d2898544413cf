/*
 * writer.c - collects each shard thread's records of one loop iteration in a round, and commits
 * many rounds with one sync on the writer thread.
 */
#include "persistence/journal/writer.h"

#include <stdlib.h>
#include <sys/prctl.h>

#include "persistence/db.h"
#include "persistence/index/indexer.h"
#include "persistence/log/checkpoint.h"
#include "runtime/base/array.h"
#include "runtime/base/background.h"
#include "runtime/base/hash.h"

#define ROUNDS_KEPT   64u /* maximum released rounds that are kept for reuse */
#define STALL_STEP_NS UINT64_C(250000000)
#define BYTES_KEPT    (2u * 1024 * 1024)

struct ps_writer {
	/* Set at start. */
	struct ps_store *store;
	struct rt_background thread;
	struct rt_system *system;
	struct ps_checkpointer *checkpointer;

	/* Guarded by thread.lock. */
	struct ps_round *head, **tail;
	struct ps_round *idle;
	uint32_t idle_count;
	/* Rounds that are in use. If the writer has stopped, releasing the last round frees the
	 * writer. */
	uint32_t rounds_out;
	bool waiting, stopped;

	/* Owned by the writer thread. */
	struct ps_log_row *rows;
	struct ps_meta_row *meta;
	size_t row_cap, meta_cap;
	/* For the counting sort of log rows by shard: each shard's position in the sorted array. */
	size_t *start;
	rt_err failed; /* the first error: every later round gets it */
};

static void round_free(struct ps_round *round)
{
	free(round->meta);
	free(round->entries);
	free(round->bytes);
	free(round);
}

static void writer_free(struct ps_writer *writer)
{
	while (writer->idle != NULL) {
		struct ps_round *round = writer->idle;
		writer->idle = round->next;
		round_free(round);
	}
	rt_background_done(&writer->thread);
	free(writer->rows);
	free(writer->meta);
	free(writer->start);
	free(writer);
}

/* ---- rounds, on the shard threads ---- */

struct ps_round *ps_round_acquire(struct ps_writer *writer, struct rt_thread *thread)
{
	uv_mutex_lock(&writer->thread.lock);
	struct ps_round *round = writer->idle;
	if (round != NULL) {
		writer->idle = round->next;
		writer->idle_count--;
	} else {
		round = RT_MUST(calloc(1, sizeof(*round)));
	}
	writer->rounds_out++;
	uv_mutex_unlock(&writer->thread.lock);
	round->writer = writer;
	round->thread = thread;
	round->next = NULL;
	return round;
}

static bool round_reserve_entry(struct ps_round *round)
{
	return RT_ARRAY_RESERVE(round->entries, round->entry_cap, round->entry_count + 1);
}

uint8_t *ps_round_add(struct ps_round *round, uint32_t shard, size_t size, uint32_t *out_entry)
{
	RT_ASSERT(size > 0 && size <= PS_RECORD_MAX);
	RT_ASSERT(shard < round->writer->store->log_count);
	size_t end = round->byte_count + size;
	if (!round_reserve_entry(round) || end > UINT32_MAX ||
		!RT_ARRAY_RESERVE(round->bytes, round->byte_cap, end)) {
		return NULL;
	}
	struct ps_entry *entry = &round->entries[round->entry_count];
	*entry = (struct ps_entry){.pos = (uint32_t)round->byte_count,
		.size = (uint32_t)size,
		.shard = shard,
		.next = UINT32_MAX};
	*out_entry = round->entry_count++;
	round->byte_count = end;
	return round->bytes + entry->pos;
}

static rt_err add_step(struct ps_round *round, const struct ps_entry *entry)
{
	RT_ASSERT(entry->offset > 0 && entry->shard < round->writer->store->log_count);
	if (!round_reserve_entry(round)) {
		return RT_E_NOMEM;
	}
	round->entries[round->entry_count++] = *entry;
	return RT_OK;
}

rt_err ps_round_cut(struct ps_round *round, uint32_t shard, uint64_t offset)
{
	struct ps_entry entry = {
		.kind = PS_ROW_CUT, .shard = shard, .offset = offset, .next = UINT32_MAX};
	return add_step(round, &entry);
}

rt_err ps_round_wipe(struct ps_round *round, uint32_t shard, uint64_t first)
{
	struct ps_entry entry = {
		.kind = PS_ROW_WIPE, .shard = shard, .offset = first, .next = UINT32_MAX};
	RT_TRY(add_step(round, &entry));
	round->wipes = true;
	return RT_OK;
}

void ps_round_drop(struct ps_round *round, uint32_t entry)
{
	RT_ASSERT(entry < round->entry_count && round->entries[entry].kind == PS_ROW_RECORD);
	round->entries[entry].kind = PS_ROW_DROPPED;
}

rt_err ps_round_add_meta(struct ps_round *round, struct rt_bytes key, struct rt_bytes value)
{
	RT_ASSERT(key.size > 0 && key.data[0] != 0); /* keys with a leading NUL are reserved */
	bool space = RT_ARRAY_RESERVE(round->meta, round->meta_cap, round->meta_count + 1);
	uint8_t *copy = space ? malloc(key.size + value.size) : NULL;
	if (copy == NULL) {
		return RT_E_NOMEM;
	}
	rt_bytes_put(rt_bytes_put(copy, key), value);
	round->meta[round->meta_count++] = (struct ps_meta_row){
		rt_bytes_of(copy, key.size), rt_bytes_of(copy + key.size, value.size)};
	return RT_OK;
}

void ps_round_release(struct ps_round *round)
{
	struct ps_writer *writer = round->writer;
	for (uint32_t i = 0; i < round->meta_count; i++) {
		rt_bytes_free(round->meta[i].key);
	}
	round->meta_count = 0;
	round->entry_count = 0;
	round->byte_count = 0;
	round->wipes = false;
	round->done = NULL;
	round->arg = NULL;
	if (round->byte_cap > BYTES_KEPT) {
		free(round->bytes); /* do not keep the buffer of an unusually large round */
		round->bytes = NULL;
		round->byte_cap = 0;
	}
	uv_mutex_lock(&writer->thread.lock);
	bool keep = writer->idle_count < ROUNDS_KEPT;
	if (keep) {
		round->next = writer->idle;
		writer->idle = round;
		writer->idle_count++;
	}
	bool last = --writer->rounds_out == 0 && writer->stopped;
	uv_mutex_unlock(&writer->thread.lock);
	if (!keep) {
		round_free(round);
	}
	if (last) {
		writer_free(writer);
	}
}

/* Counts the round's wipes as done, so that the records queued for the indexer from now on count as
 * written after their log was emptied. */
static void writer_count_wipes(const struct ps_round *round)
{
	for (uint32_t i = 0; i < round->entry_count; i++) {
		const struct ps_entry *entry = &round->entries[i];
		if (entry->kind == PS_ROW_WIPE) {
			round->writer->store->shards[entry->shard].wipes_done++;
		}
	}
}

static void writer_run_done(struct rt_thread *thread, struct rt_post *post)
{
	struct ps_round *round = (struct ps_round *)(void *)post; /* post is the first member */
	(void)thread;
	if (round->wipes && round->result == RT_OK) {
		writer_count_wipes(round);
	}
	round->done(round, round->result);
}

/* Computes the records' checksums on the shard thread. That pays only if many shard threads share
 * the writer, which is otherwise the less busy thread. */
static void round_hash(struct ps_round *round)
{
	for (uint32_t i = 0; i < round->entry_count; i++) {
		struct ps_entry *entry = &round->entries[i];
		if (entry->kind == PS_ROW_RECORD) {
			entry->hash = rt_hash(round->bytes + entry->pos, entry->size);
		}
	}
}

void ps_writer_submit(struct ps_writer *writer, struct ps_round *round)
{
	RT_ASSERT(round->done != NULL && round->writer == writer);
	if (rt_system_thread_count(writer->system) >= PS_THREADS_PER_HELPER) {
		round_hash(round);
	}
	round->post.run = writer_run_done;
	round->next = NULL;
	uv_mutex_lock(&writer->thread.lock);
	RT_ASSERT(!writer->thread.stopping);
	*writer->tail = round;
	writer->tail = &round->next;
	bool wake = writer->waiting;
	uv_mutex_unlock(&writer->thread.lock);
	if (wake) {
		uv_cond_signal(&writer->thread.wake);
	}
}

/* ---- the writer thread ---- */

/* Waits for rounds, and returns all that are queued. Returns NULL if the thread must stop. */
static struct ps_round *writer_take(struct ps_writer *writer)
{
	uv_mutex_lock(&writer->thread.lock);
	while (writer->head == NULL && !writer->thread.stopping) {
		writer->waiting = true;
		uv_cond_wait(&writer->thread.wake, &writer->thread.lock);
	}
	writer->waiting = false;
	struct ps_round *rounds = writer->head;
	writer->head = NULL;
	writer->tail = &writer->head;
	uv_mutex_unlock(&writer->thread.lock);
	return rounds;
}

static bool writer_reserve(struct ps_writer *writer, const struct ps_round *rounds)
{
	size_t rows = 0;
	size_t meta = 0;
	for (const struct ps_round *round = rounds; round != NULL; round = round->next) {
		rows += round->entry_count;
		meta += round->meta_count;
	}
	return RT_ARRAY_RESERVE(writer->rows, writer->row_cap, rows) &&
	       RT_ARRAY_RESERVE(writer->meta, writer->meta_cap, meta);
}

/* Fills writer->rows, sorted by shard and then by order of submission. Returns the row count. */
static size_t sort_rows(struct ps_writer *writer, const struct ps_round *rounds)
{
	size_t *start = writer->start;
	uint32_t shards = writer->store->log_count;
	memset(start, 0, (shards + 1u) * sizeof(*start));
	size_t count = 0;
	for (const struct ps_round *round = rounds; round != NULL; round = round->next) {
		for (uint32_t i = 0; i < round->entry_count; i++) {
			uint32_t one = round->entries[i].kind != PS_ROW_DROPPED;
			start[round->entries[i].shard + 1u] += one;
			count += one;
		}
	}
	for (uint32_t i = 0; i < shards; i++) {
		start[i + 1] += start[i];
	}
	for (const struct ps_round *round = rounds; round != NULL; round = round->next) {
		for (uint32_t i = 0; i < round->entry_count; i++) {
			const struct ps_entry *entry = &round->entries[i];
			if (entry->kind != PS_ROW_DROPPED) {
				writer->rows[start[entry->shard]++] = (struct ps_log_row){
					entry->shard, entry->kind, entry->offset,
					rt_bytes_of(round->bytes + entry->pos, entry->size),
					entry->committed, entry->hash};
			}
		}
	}
	return count;
}

static rt_err write_rounds(struct ps_writer *writer, const struct ps_round *rounds)
{
	if (!writer_reserve(writer, rounds)) {
		/* Nothing was written. Later rounds fail too, or the log would have a gap. */
		return RT_E_NOMEM;
	}
	size_t count = sort_rows(writer, rounds);
	size_t meta = 0;
	for (const struct ps_round *round = rounds; round != NULL; round = round->next) {
		for (uint32_t i = 0; i < round->meta_count; i++) {
			writer->meta[meta++] = round->meta[i];
		}
	}
	RT_TRY(ps_store_append(writer->store, writer->rows, count, writer->meta, meta, NULL));
	return ps_store_sync(writer->store, NULL);
}

/* Returns the rounds to their shard threads, as one chain of posts per thread so that each wakes
 * once. A posted round may be reused immediately, so it is removed from the list first. */
static void hand_back(struct ps_writer *writer, struct ps_round *rounds, rt_err err)
{
	for (uint32_t i = 0; rounds != NULL && i < rt_system_thread_count(writer->system); i++) {
		struct rt_thread *thread = rt_system_thread(writer->system, i);
		struct rt_post *first = NULL;
		struct rt_post **last = &first;
		struct ps_round *rest = NULL;
		struct ps_round **tail = &rest;
		for (struct ps_round *round = rounds; round != NULL; round = round->next) {
			if (round->thread == thread) {
				round->result = err;
				round->post.next = NULL;
				*last = &round->post;
				last = &round->post.next;
			} else {
				*tail = round;
				tail = &round->next;
			}
		}
		*tail = NULL;
		rounds = rest;
		if (first != NULL) {
			rt_thread_post(thread, first);
		}
	}
	RT_ASSERT(rounds == NULL); /* every round came from one of the threads above */
}

/* Returns true if the writer must wait for the indexer or a checkpoint to catch up. The writer does
 * not wait for either while a full disk stalls it: that could take forever, and the node already
 * rejects commands. */
static bool writer_is_ahead(struct ps_store *store)
{
	return (ps_store_backlog(store) > PS_BACKLOG_RECORDS &&
		       !atomic_load(&store->index_waits)) ||
	       ps_checkpoint_is_behind(store);
}

static void writer_wait_for_space(struct ps_store *store)
{
	if (!writer_is_ahead(store)) {
		return;
	}
	uv_mutex_lock(&store->lock);
	while (writer_is_ahead(store) && !atomic_load(&store->failed)) {
		/* The timeout keeps stall_ns up to date during a long stall. */
		const uint64_t began_ns = uv_hrtime();
		(void)uv_cond_timedwait(&store->space, &store->lock, STALL_STEP_NS);
		store->counts.stall_ns += uv_hrtime() - began_ns;
	}
	uv_mutex_unlock(&store->lock);
}

static void writer_run(void *arg)
{
	struct ps_writer *writer = arg;
	prctl(PR_SET_NAME, "ps-writer");
	struct ps_round *rounds;
	while ((rounds = writer_take(writer)) != NULL) {
		writer_wait_for_space(writer->store);
		if (writer->failed == RT_OK) {
			writer->failed = write_rounds(writer, rounds);
		}
		hand_back(writer, rounds, writer->failed);
	}
}

rt_err ps_writer_start(struct ps_store *store, struct rt_system *system, struct ps_writer **out,
	struct rt_errinfo *info)
{
	struct ps_writer *writer = RT_MUST(calloc(1, sizeof(*writer)));
	writer->store = store;
	writer->tail = &writer->head;
	writer->system = system;
	writer->start = RT_MUST(calloc(store->log_count + 1u, sizeof(*writer->start)));
	rt_background_init(&writer->thread);
	store->checkpoint_pool.limit = rt_system_thread_count(system) / PS_THREADS_PER_HELPER;
	writer->checkpointer = ps_checkpointer_start(store);
	if (writer->checkpointer == NULL ||
		!rt_background_start(&writer->thread, writer_run, writer)) {
		ps_checkpointer_stop(writer->checkpointer);
		writer_free(writer);
		return rt_errinfo_set(info, RT_E_NOMEM, "cannot start the writer thread");
	}
	*out = writer;
	return RT_OK;
}

void ps_writer_stop(struct ps_writer *writer)
{
	if (writer == NULL) {
		return;
	}
	rt_background_stop(&writer->thread);
	ps_checkpointer_stop(writer->checkpointer);
	uv_mutex_lock(&writer->thread.lock);
	writer->stopped = true;
	bool last = writer->rounds_out == 0;
	uv_mutex_unlock(&writer->thread.lock);
	if (last) {
		writer_free(writer);
	}
}
