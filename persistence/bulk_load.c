/* bulk_load.c - appends records to a new store in large batches. */
#include "persistence/bulk_load.h"

#include "persistence/log/checkpoint.h"
#include "runtime/base/arena.h"
#include "runtime/base/array.h"

#define BATCH_BYTES (4u * 1024u * 1024u)

struct ps_bulk_load {
	struct ps_store *store;
	struct rt_arena records;
	struct ps_log_row *rows; /* buffered rows, sorted by log */
	size_t count, cap;
	uint64_t *last;
	bool checkpoints;
};

struct ps_bulk_load *ps_bulk_load_new(struct ps_store *store, bool checkpoints)
{
	struct ps_bulk_load *fill = RT_MUST(calloc(1, sizeof(*fill)));
	fill->store = store;
	fill->checkpoints = checkpoints;
	fill->last = RT_MUST(calloc(ps_store_log_count(store), sizeof(*fill->last)));
	for (uint32_t log = 0; log < ps_store_log_count(store); log++) {
		fill->last[log] = ps_store_last_offset(store, log);
	}
	rt_arena_init(&fill->records, BATCH_BYTES / 4, 0);
	return fill;
}

void ps_bulk_load_free(struct ps_bulk_load *fill)
{
	if (fill != NULL) {
		rt_arena_done(&fill->records);
		free(fill->last);
		free(fill->rows);
		free(fill);
	}
}

rt_err ps_bulk_load_flush(struct ps_bulk_load *fill, struct rt_errinfo *info)
{
	if (fill->count == 0) {
		return RT_OK;
	}
	RT_TRY(ps_store_append(fill->store, fill->rows, fill->count, NULL, 0, info));
	fill->count = 0;
	rt_arena_reset(&fill->records);
	RT_TRY(ps_store_sync(fill->store, info));
	return fill->checkpoints ? ps_checkpoint_step(fill->store, false, NULL, info) : RT_OK;
}

uint64_t ps_bulk_load_last(const struct ps_bulk_load *fill, uint32_t log)
{
	return fill->last[log];
}

rt_err ps_bulk_load_add(
	struct ps_bulk_load *fill, uint32_t log, struct rt_bytes record, struct rt_errinfo *info)
{
	if (fill->count > 0 && (fill->rows[fill->count - 1].shard > log ||
				       fill->records.used_bytes >= BATCH_BYTES)) {
		RT_TRY(ps_bulk_load_flush(fill, info));
	}
	RT_ARRAY_GROW(fill->rows, fill->cap, fill->count + 1);
	fill->rows[fill->count] = (struct ps_log_row){.shard = log,
		.offset = ++fill->last[log],
		.record = rt_bytes_of(
			RT_MUST(rt_arena_copy(&fill->records, record.data, record.size)),
			record.size),
		.committed = true};
	fill->count++;
	return RT_OK;
}
