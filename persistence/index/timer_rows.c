/* timer_rows.c - iterates over a shard's timer rows, by due time or by name. */
#include "persistence/index/timer_rows.h"

#include "persistence/db.h"
#include "persistence/index/timer_key.h"

#define DUE_KEY_LEAST 20u

struct rows {
	const struct ps_timer_walk *walk;
	struct ps_iter iter;
	bool damaged;
};

/* Opens an iterator over all keys that begin with `low`, or with `low` whose last byte is raised to
 * any value up to `last`. */
static void rows_open(
	struct rows *rows, const struct ps_timer_walk *walk, struct rt_bytes low, uint8_t last)
{
	uint8_t high[PS_KEY_TIMER];
	memcpy(high, low.data, low.size);
	high[low.size - 1] = last + 1;
	*rows = (struct rows){.walk = walk};
	ps_iter_init(&rows->iter, walk->store, PS_TIMERS,
		&(struct ps_range){low, rt_bytes_of(high, low.size), true, 0});
}

static void rows_open_kinds(
	struct rows *rows, const struct ps_timer_walk *walk, uint8_t first, uint8_t last)
{
	uint8_t low[3];
	*ps_put_u16(low, walk->shard) = first;
	rows_open(rows, walk, rt_bytes_of(low, sizeof(low)), last);
}

static rt_err rows_close(struct rows *rows)
{
	const struct ps_timer_walk *walk = rows->walk;
	RT_TRY(ps_iter_done(&rows->iter, walk->info, "read timers"));
	return !rows->damaged ? RT_OK
			      : rt_errinfo_set(walk->info, RT_E_CORRUPT,
					"%s: shard %u: a stored timer is damaged",
					walk->store->db_dir, walk->shard);
}

static bool rows_seek(struct rows *rows, struct rt_bytes key)
{
	ps_iter_seek(&rows->iter, key);
	return ps_iter_valid(&rows->iter);
}

/* Passes the iterator's current row, which is keyed by due time, to the visitor. Returns false to
 * end the walk. */
static bool rows_show(struct rows *rows, struct ps_timer_row *row)
{
	struct rt_bytes key = ps_iter_key(&rows->iter), value = ps_iter_value(&rows->iter);
	rows->damaged = key.size < DUE_KEY_LEAST || value.size == 0 ||
			value.data[0] >= value.size || value.data[0] > PS_PID_MAX;
	if (rows->damaged) {
		return false;
	}
	struct rt_bytes pid = rt_bytes_of(value.data + 1, value.data[0]);
	row->ticket = ps_get_u64(key.data + key.size - 8);
	row->packed = rt_bytes_of(pid.data + pid.size, value.size - 1 - pid.size);
	rows->damaged = !ps_timer_decode(row->packed, &row->timer);
	row->timer.pid = pid;
	return !rows->damaged && rows->walk->visit(rows->walk->arg, row);
}

rt_err ps_timers_due(const struct ps_timer_walk *walk, struct rt_bytes queue, struct ps_due from)
{
	uint8_t key[PS_KEY_TIMER];
	struct rows rows;
	struct ps_timer_row row;
	size_t size = (size_t)(ps_key_timers(key, walk->shard, PS_TIMER_DUE, queue) - key);
	rows_open(&rows, walk, rt_bytes_of(key, size), 0);
	bool go = rows_seek(&rows, ps_key_timer_due(key, walk->shard, queue, from));
	while (go && rows_show(&rows, &row)) {
		ps_iter_next(&rows.iter);
		go = ps_iter_valid(&rows.iter);
	}
	return rows_close(&rows);
}

rt_err ps_timers_fronts(const struct ps_timer_walk *walk)
{
	const struct ps_due end = {UINT64_MAX, UINT64_MAX};
	uint8_t key[PS_KEY_TIMER];
	struct rows rows;
	struct ps_timer_row row;
	rows_open_kinds(&rows, walk, PS_TIMER_DUE, PS_TIMER_DUE);
	struct rt_bytes from =
		ps_key_timer_due(key, walk->shard, (struct rt_bytes){0}, (struct ps_due){0});
	while (rows_seek(&rows, from) && rows_show(&rows, &row)) {
		from = ps_key_timer_due(key, walk->shard, row.timer.queue, end);
	}
	return rows_close(&rows);
}

/* A single iterator alternates between the rows by name and by due time, so both rows of a timer
 * are read from the same consistent view. */
rt_err ps_timers_named(const struct ps_timer_walk *walk, struct rt_bytes pid, struct rt_bytes from)
{
	uint8_t key[PS_KEY_TIMER + 1], due[PS_KEY_TIMER];
	struct rows rows;
	struct ps_timer_row row;
	rows_open_kinds(&rows, walk, PS_TIMER_DUE, PS_TIMER_NAMED);
	struct rt_bytes next = ps_key_timer_named(key, walk->shard, pid, from);
	size_t prefix = next.size - from.size;
	while (rows_seek(&rows, next)) {
		struct rt_bytes found = ps_iter_key(&rows.iter), value = ps_iter_value(&rows.iter);
		if (found.size < prefix || memcmp(found.data, key, prefix) != 0) {
			break;
		}
		rows.damaged = found.size > PS_KEY_TIMER || value.size > PS_KEY_TIMER;
		if (rows.damaged) {
			break;
		}
		memcpy(key, found.data, found.size);
		key[found.size] = 0;
		next = rt_bytes_of(key, found.size + 1);
		value = rt_bytes_of(memcpy(due, value.data, value.size), value.size);
		rows.damaged =
			!rows_seek(&rows, value) || !rt_bytes_equal(ps_iter_key(&rows.iter), value);
		if (rows.damaged || !rows_show(&rows, &row)) {
			break;
		}
	}
	return rows_close(&rows);
}
