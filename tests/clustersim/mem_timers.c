/* The rows of timers, computed from the log up to the watermark whenever they are read. */
#include <stdlib.h>

#include "persistence/timer_rows.h"
#include "tests/clustersim/mem_inside.h"

struct table {
	struct ps_timer_row *rows;
	size_t count, cap;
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

static int by_name(const void *left, const void *right)
{
	const struct ps_timer_row *a = left, *b = right;
	int order = compare_names(a, b);
	return order != 0 ? order : (a->ticket > b->ticket) - (a->ticket < b->ticket);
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

static void sort(struct table *table, int (*compare)(const void *, const void *))
{
	if (table->count > 1) {
		qsort(table->rows, table->count, sizeof(*table->rows), compare);
	}
}

/* By name. */
static struct table table_of(const struct ps_timer_walk *walk)
{
	const struct mem_log *log = &mem_store_of(walk->store)->logs[walk->shard];
	uint64_t watermark = ps_store_index_watermark(walk->store, walk->shard);
	struct table table = {0};
	for (uint32_t at = 0; at < log->count && log->first + at <= watermark; at++) {
		const struct ps_record *head = &log->items[at]->head;
		struct rt_bytes rest = head->timers;
		struct ps_timer_row row;
		for (uint32_t i = 0; ps_timers_next(&rest, &row.packed, &row.timer); i++) {
			row.ticket = ps_ticket(log->first + at, i);
			row.timer.pid = row.timer.pid.size > 0 ? row.timer.pid : head->pid;
			RT_ARRAY_GROW(table.rows, table.cap, table.count + 1);
			table.rows[table.count++] = row;
		}
	}
	sort(&table, by_name);
	size_t kept = 0;
	for (size_t i = 0; i < table.count; i++) {
		const struct ps_timer_row *row = &table.rows[i];
		if (row->timer.due_ms != 0 &&
			(i + 1 == table.count || compare_names(row, row + 1) != 0)) {
			table.rows[kept++] = *row;
		}
	}
	table.count = kept;
	return table;
}

static rt_err end(const struct ps_timer_walk *walk, struct table *table)
{
	struct mem_disk *disk = mem_store_of(walk->store)->disk;
	free(table->rows);
	return mem_chance(disk, disk->options.shape->bad_reads)
		       ? rt_errinfo_set(walk->info, RT_E_IO, "the disk does not answer")
		       : RT_OK;
}

rt_err ps_timers_due(const struct ps_timer_walk *walk, struct rt_bytes queue, struct ps_due from)
{
	struct table table = table_of(walk);
	bool go = true;
	sort(&table, by_due);
	for (size_t i = 0; go && i < table.count; i++) {
		const struct ps_timer_row *row = &table.rows[i];
		if (rt_bytes_equal(row->timer.queue, queue) && !ps_due_before(due_of(row), from)) {
			go = walk->visit(walk->arg, row);
		}
	}
	return end(walk, &table);
}

rt_err ps_timers_fronts(const struct ps_timer_walk *walk)
{
	struct table table = table_of(walk);
	bool go = true;
	sort(&table, by_due);
	for (size_t i = 0; go && i < table.count; i++) {
		const struct ps_timer_row *row = &table.rows[i];
		if (i == 0 || !rt_bytes_equal(row->timer.queue, row[-1].timer.queue)) {
			go = walk->visit(walk->arg, row);
		}
	}
	return end(walk, &table);
}

rt_err ps_timers_named(const struct ps_timer_walk *walk, struct rt_bytes pid, struct rt_bytes from)
{
	struct table table = table_of(walk);
	bool go = true;
	for (size_t i = 0; go && i < table.count; i++) {
		const struct ps_timer_row *row = &table.rows[i];
		if (rt_bytes_equal(row->timer.pid, pid) &&
			compare_text(row->timer.name, from) >= 0) {
			go = walk->visit(walk->arg, row);
		}
	}
	return end(walk, &table);
}
