/*
 * committed.c - detects that the files of an open SQLite view have reverted to an earlier commit.
 * All page checksums are then valid, but the caller would continue from its position in memory, and
 * so skip events.
 *
 * A generation has one writer, and only a reset lowers an offset, so the sum of the offsets
 * identifies the position. The readers in this process find the writer in a global list.
 */
#include <pthread.h>
#include <string.h>

#include "persistence/view/handle.h"
#include "persistence/view/sqlite.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* guards `writers` and `committed` */
static LIST_HEAD(, ps_view) writers;
/* counts the removals from `writers`, so that a reader notices one that happens during its check */
static uint64_t forgotten;

/* Reads the sum of all shards' offsets. The mask keeps the sum from overflowing. */
static rt_err committed_read(struct ps_sql *sql, int64_t *out, struct rt_errinfo *info)
{
	return ps_sql_ask(
		sql, "SELECT sum(pos & 0xffffffffffff) FROM troupe_offsets", NULL, 0, out, info);
}

static rt_err committed_fail(const char *dir, uint64_t generation, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_CORRUPT,
		"%s/view-%llu.db: the stored position is not the one that was last committed", dir,
		(unsigned long long)generation);
}

static void committed_set(struct ps_view *view, int64_t sum)
{
	pthread_mutex_lock(&lock);
	if (view->committed == 0 && sum != 0) {
		LIST_INSERT_HEAD(&writers, view, link);
	} else if (view->committed != 0 && sum == 0) {
		LIST_REMOVE(view, link);
		forgotten++;
	}
	view->committed = sum;
	pthread_mutex_unlock(&lock);
}

void ps_committed_forget(struct ps_view *view)
{
	committed_set(view, 0);
}

rt_err ps_committed_end(struct ps_view *view, rt_err err, struct rt_errinfo *info)
{
	int64_t sum = 0;
	if (err == RT_OK && view->backend == &ps_backend_sqlite) {
		err = committed_read(view->sql, &sum, info);
	}
	err = ps_sql_end(view->sql, err, info);
	view->is_in_doubt = err != RT_OK;
	if (err == RT_OK) {
		committed_set(view, sum);
	}
	return err;
}

rt_err ps_committed_check(struct ps_view *view, struct rt_errinfo *info)
{
	int64_t sum = 0;
	RT_TRY(view->backend == &ps_backend_sqlite ? committed_read(view->sql, &sum, info) : RT_OK);
	if (view->committed == 0) {
		committed_set(view, sum);
	}
	if (sum == view->committed || (sum > view->committed && view->is_in_doubt)) {
		return RT_OK;
	}
	(void)committed_fail(view->dir, view->generation, &view->damage);
	return committed_fail(view->dir, view->generation, info);
}

rt_err ps_committed_check_reader(struct ps_view_reader *reader, struct rt_errinfo *info)
{
	const struct ps_view *view;
	int64_t least = 0, sum = 0;
	pthread_mutex_lock(&lock);
	const uint64_t before = forgotten;
	LIST_FOREACH (view, &writers, link) {
		if (view->generation == reader->generation && strcmp(view->dir, reader->dir) == 0) {
			least = view->committed;
		}
	}
	pthread_mutex_unlock(&lock);
	RT_TRY(least != 0 ? committed_read(reader->sql, &sum, info) : RT_OK);
	if (sum >= least) {
		return RT_OK;
	}
	pthread_mutex_lock(&lock);
	const bool is_same = forgotten == before;
	pthread_mutex_unlock(&lock);
	return is_same && ps_current_stamp(reader->dir) == reader->stamp
		       ? committed_fail(reader->dir, reader->generation, info)
		       : rt_errinfo_set(
				 info, RT_E_AGAIN, "the view was reset or replaced meanwhile");
}
