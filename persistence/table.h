/*
 * table.h - writes sorted rows into a RocksDB column family: many rows as an ingested table (SST)
 * file, and few rows as write batches. Private to this module.
 *
 * RocksDB syncs twice to ingest a file, which only pays off for many rows.
 *
 * Order:      rows must be put in ascending key order.
 * Durability: a file survives a power cut once it is ingested, and batches once their family is
 *             flushed.
 * Failure:    an error is remembered and returned by finish or ingest, which also fail the store.
 *             The exception is RT_E_NOSPACE while writing a file, which changes nothing and may be
 *             retried. So may an ingestion into the log that has met a damaged block.
 */
#ifndef PERSISTENCE_TABLE_H
#define PERSISTENCE_TABLE_H

#include "persistence/db.h"

struct ps_table {
	struct ps_store *store;
	enum ps_family family;
	rocksdb_envoptions_t *env;
	rocksdb_sstfilewriter_t *writer; /* NULL before the first row */
	/* replaces `writer` for a small table (`few`); NULL before the first row */
	rocksdb_writebatch_t *batch;
	bool few;
	char *message;
	char path[512];
};

#define PS_TABLE_FEW      8192u
#define PS_ROWS_PER_BATCH 256u

/* Starts writing a table. `rows` is an upper bound on the rows that will be put. Up to PS_TABLE_FEW
 * rows may be written as write batches instead of a table file; pass 0 to always get a file. */
void ps_table_init(
	struct ps_table *table, struct ps_store *store, enum ps_family family, size_t rows);
void ps_table_put(struct ps_table *table, struct rt_bytes key, struct rt_bytes value);
/* Deletes a row. Allowed only if the rows go into a table file instead of write batches (see
 * ps_table_init). */
void ps_table_delete(struct ps_table *table, struct rt_bytes key);
/* Ingests the rows, if there are any, and ends the table. */
rt_err ps_table_ingest(struct ps_table *table, struct rt_errinfo *info);

/* Like ps_table_ingest, for up to PS_TABLES_MAX tables of one family whose key ranges do not
 * overlap. Each thread ends its own table, and then one ingests all. If `err` is an error,
 * ps_tables_ingest deletes the files instead, and returns it. */
#define PS_TABLES_MAX 8u
rt_err ps_table_end(struct ps_table *table, struct rt_errinfo *info);
rt_err ps_tables_ingest(
	const struct ps_table *tables, size_t count, rt_err err, struct rt_errinfo *info);

/* Ingest many files at once, in two steps. ps_table_finish completes a table file, which must have
 * rows, and leaves it at table->path. ps_tables_move_in ingests such files atomically; their key
 * ranges must not overlap. */
rt_err ps_table_finish(struct ps_table *table, struct rt_errinfo *info);
rt_err ps_tables_move_in(struct ps_store *store, enum ps_family family, const char *const *paths,
	size_t count, struct rt_errinfo *info);

#endif
