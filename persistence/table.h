/*
 * table.h - rows for a family: many as a table file that is moved in, few as batches. Private to
 * this module.
 *
 * While RocksDB moves a file in, it syncs twice; that pays for many rows only.
 *
 * Order:      rows ascend by key.
 * Durability: a file survives a power cut once it is moved in, batches once their family is flushed.
 * Failure:    a bad call is remembered and answered by finish or ingest, which also fail the store.
 *             But RT_E_NOSPACE while a file was being written changed nothing and may be tried again.
 */
#ifndef PERSISTENCE_TABLE_H
#define PERSISTENCE_TABLE_H

#include "persistence/db.h"

struct ps_table {
	struct ps_store *store;
	enum ps_family family;
	rocksdb_envoptions_t *env;
	rocksdb_sstfilewriter_t *writer; /* NULL before the first row */
	rocksdb_writebatch_t *batch;     /* of few rows; NULL before the first one */
	bool few;
	char *message;
	char path[512];
};

#define PS_TABLE_FEW      8192u
#define PS_ROWS_PER_BATCH 256u

/* rows: not more than so many will be put; 0: a file, whatever their number. */
void ps_table_init(
	struct ps_table *table, struct ps_store *store, enum ps_family family, size_t rows);
void ps_table_put(struct ps_table *table, struct rt_bytes key, struct rt_bytes value);
/* Moves the file in; one without rows is nothing. Ends the table. */
RT_NODISCARD rt_err ps_table_ingest(struct ps_table *table, struct rt_errinfo *info);

/* The same in two steps, for many files at once. finish: ends a table that is a file with rows, which
 * is at table->path then. move_in: no two of them overlap; they go in together or not at all. */
RT_NODISCARD rt_err ps_table_finish(struct ps_table *table, struct rt_errinfo *info);
RT_NODISCARD rt_err ps_tables_move_in(struct ps_store *store, enum ps_family family,
	const char *const *paths, size_t count, struct rt_errinfo *info);

#endif
