/* The rows of timers, computed from the log up to the watermark when they are read. */
#include <stdlib.h>

#include "actors/system/removal_log.h"
#include "persistence/index/timer_rows.h"
#include "runtime/base/hash.h"
#include "tests/clustersim/mem_inside.h"

struct table {
	struct ps_timer_row *rows;
	size_t count;
};

static int compare_text(struct rt_bytes a, struct rt_bytes b)
{
	size_t size = a.size < b.size ? a.size : b.size;
	int order = size == 0 ? 0 : memcmp(a.data, b.data, size);
	return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

static int compare_names(const struct ps_timer_row *a, const struct ps_timer_row *b)
{
	int order = compare_text(a->timer.pid, b->timer.pid);
	return order != 0 ? order : compare_text(a->timer.name, b->timer.name);
}

static struct ps_due due_of(const struct ps_timer_row *row)
{
	return (struct ps_due){row->timer.due_ms, row->ticket};
}

static int by_due(const void *left, const void *right)
{
	const struct ps_timer_row *a = left, *b = right;
	int order = compare_text(a->timer.queue, b->timer.queue);
	return order != 0
		       ? order
		       : ps_due_before(due_of(b), due_of(a)) - ps_due_before(due_of(a), due_of(b));
}

/* Sets or clears the row of that name. */
static void apply_row(struct mem_timers *timers, const struct ps_timer_row *row)
{
	size_t at = 0;
	for (size_t end = timers->count; at < end;) {
		size_t middle = (at + end) / 2;
		if (compare_names(&timers->rows[middle], row) < 0) {
			at = middle + 1;
		} else {
			end = middle;
		}
	}
	size_t old = at < timers->count && compare_names(&timers->rows[at], row) == 0;
	size_t set = row->timer.due_ms != 0;
	RT_ARRAY_GROW(timers->rows, timers->cap, timers->count + 1);
	if (old != set) {
		memmove(&timers->rows[at + set], &timers->rows[at + old],
			(timers->count - at - old) * sizeof(*row));
		timers->count = timers->count + set - old;
	}
	if (set) {
		timers->rows[at] = *row;
	}
}

void mem_timers_done(struct mem_timers *timers)
{
	mem_record_drop(timers->last);
	free(timers->rows);
	*timers = (struct mem_timers){0};
}

static void copy_rows(struct mem_timers *to, const struct mem_timers *from)
{
	mem_timers_done(to);
	RT_ARRAY_GROW(to->rows, to->cap, from->count + 1);
	for (; to->count < from->count; to->count++) {
		to->rows[to->count] = from->rows[to->count];
	}
	to->upto = from->upto;
}

/* Brings the shard's rows up to the watermark; from the start if the log is another one by now. */
static const struct mem_timers *rows_by_name(const struct ps_timer_walk *walk)
{
	struct mem_store *store = mem_store_of(walk->store);
	const struct mem_log *log = &store->logs[walk->shard];
	struct mem_timers *timers = &store->timers[walk->shard];
	uint64_t watermark = ps_store_index_watermark(walk->store, walk->shard);
	if (timers->last == NULL || timers->upto > watermark ||
		mem_log_at(log, timers->upto) != timers->last) {
		copy_rows(timers, &store->disk->image.swept[walk->shard].timers);
		timers->upto = timers->upto != 0 ? timers->upto : log->first - 1;
	}
	while (timers->upto < watermark && timers->upto < mem_log_last(log)) {
		mem_record_drop(timers->last);
		timers->last = mem_log_at(log, ++timers->upto);
		timers->last->refs++;
		const struct ps_record *head = &timers->last->head;
		struct rt_bytes rest = head->timers;
		struct ps_timer_row row;
		for (uint32_t i = 0; ps_timers_next(&rest, &row.packed, &row.timer); i++) {
			row.ticket = ps_ticket(timers->upto, i);
			row.timer.pid = row.timer.pid.size > 0 ? row.timer.pid : head->pid;
			apply_row(timers, &row);
		}
	}
	return timers;
}

void mem_timers_save(struct mem_store *store, uint32_t shard)
{
	copy_rows(&store->disk->image.swept[shard].timers,
		rows_by_name(&(struct ps_timer_walk){.store = &store->base, .shard = shard}));
}

void mem_timers_end(struct mem_store *store, uint32_t shard, uint64_t ticket)
{
	struct mem_timers *saved = &store->disk->image.swept[shard].timers;
	for (size_t i = 0; i < saved->count; i++) {
		if (saved->rows[i].ticket == ticket) {
			memmove(&saved->rows[i], &saved->rows[i + 1],
				(--saved->count - i) * sizeof(*saved->rows));
			mem_timers_done(&store->timers[shard]);
			return;
		}
	}
}

uint64_t mem_disk_timer_sum(const struct mem_disk *disk, uint32_t shard)
{
	struct ps_shard *at = &disk->store->base.shards[shard];
	const uint64_t watermark = atomic_exchange(&at->watermark, at->last);
	const struct mem_timers *timers =
		rows_by_name(&(struct ps_timer_walk){.store = &disk->store->base, .shard = shard});
	uint64_t sum = 0;
	at->watermark = watermark;
	for (size_t i = 0; i < timers->count; i++) {
		if (!rt_bytes_is(timers->rows[i].timer.queue, AC_REMOVAL_LOG_QUEUE)) {
			sum += rt_hash_mix(timers->rows[i].ticket);
		}
	}
	return sum;
}

/* A copy, which the caller frees. */
static struct table rows_by_due(const struct ps_timer_walk *walk)
{
	const struct mem_timers *timers = rows_by_name(walk);
	struct table table = {.count = timers->count};
	if (table.count > 0) {
		table.rows = RT_MUST(malloc(table.count * sizeof(*table.rows)));
		memcpy(table.rows, timers->rows, table.count * sizeof(*table.rows));
		qsort(table.rows, table.count, sizeof(*table.rows), by_due);
	}
	return table;
}

rt_err ps_timers_due(const struct ps_timer_walk *walk, struct rt_bytes queue, struct ps_due from)
{
	RT_TRY(mem_read(walk->store, PS_TIMERS, walk->shard, 0, walk->info));
	struct table table = rows_by_due(walk);
	bool go = true;
	for (size_t i = 0; go && i < table.count; i++) {
		const struct ps_timer_row *row = &table.rows[i];
		if (rt_bytes_equal(row->timer.queue, queue) && !ps_due_before(due_of(row), from)) {
			go = walk->visit(walk->arg, row);
		}
	}
	free(table.rows);
	return RT_OK;
}

rt_err ps_timers_fronts(const struct ps_timer_walk *walk)
{
	RT_TRY(mem_read(walk->store, PS_TIMERS, walk->shard, 0, walk->info));
	struct table table = rows_by_due(walk);
	bool go = true;
	for (size_t i = 0; go && i < table.count; i++) {
		const struct ps_timer_row *row = &table.rows[i];
		if (i == 0 || !rt_bytes_equal(row->timer.queue, row[-1].timer.queue)) {
			go = walk->visit(walk->arg, row);
		}
	}
	free(table.rows);
	return RT_OK;
}

rt_err ps_timers_named(const struct ps_timer_walk *walk, struct rt_bytes pid, struct rt_bytes from)
{
	RT_TRY(mem_read(walk->store, PS_TIMERS, walk->shard, 0, walk->info));
	const struct mem_timers *timers = rows_by_name(walk);
	bool go = true;
	for (size_t i = 0; go && i < timers->count; i++) {
		const struct ps_timer_row *row = &timers->rows[i];
		if (rt_bytes_equal(row->timer.pid, pid) &&
			compare_text(row->timer.name, from) >= 0) {
			go = walk->visit(walk->arg, row);
		}
	}
	return RT_OK;
}
