/*
 * bulk_load.h - makes a new store of committed records, without a node: as a restore does.
 *
 * Threads: one; the store has no writer.
 * Memory:  some MiB of records at a time, however many there are.
 */
#ifndef PERSISTENCE_BULK_LOAD_H
#define PERSISTENCE_BULK_LOAD_H

#include "persistence/store.h"

struct ps_bulk_load;

/* store: opened with leave_tail, and borrowed. Its next open without that indexes the records. */
struct ps_bulk_load *ps_bulk_load_new(struct ps_store *store);
void ps_bulk_load_free(struct ps_bulk_load *fill); /* NULL is a no-op */
/* The next record of a log, copied. */
RT_NODISCARD rt_err ps_bulk_load_add(
	struct ps_bulk_load *fill, uint32_t log, struct rt_bytes record, struct rt_errinfo *info);
/* All that were added can be read, and are durable. */
RT_NODISCARD rt_err ps_bulk_load_flush(struct ps_bulk_load *fill, struct rt_errinfo *info);

#endif
