/* table.c - writes sorted rows into RocksDB as an ingested table file or as write batches. */
#include "persistence/table.h"

#include <stdio.h>

#include "persistence/repair/torn_write.h"

void ps_table_init(
	struct ps_table *table, struct ps_store *store, enum ps_family family, size_t rows)
{
	*table = (struct ps_table){.store = store,
		.family = family,
		.few = rows > 0 && rows <= PS_TABLE_FEW && !ps_store_space_low(store)};
}

/* ---- few rows: write batches ---- */
static void table_write_batch(struct ps_table *table)
{
	if (table->message == NULL) {
		rocksdb_write(table->store->rocks.db, table->store->rocks.no_wal, table->batch,
			&table->message);
	}
	rocksdb_writebatch_clear(table->batch);
}

static void batch_put(struct ps_table *table, struct rt_bytes key, struct rt_bytes value)
{
	if (table->batch == NULL) {
		table->batch = rocksdb_writebatch_create();
	}
	ps_batch_put(table->store, table->batch, table->family, &(struct ps_meta_row){key, value});
	if (rocksdb_writebatch_count(table->batch) == PS_ROWS_PER_BATCH) {
		table_write_batch(table);
	}
}

static rt_err end_batches(struct ps_table *table, struct rt_errinfo *info)
{
	if (table->batch == NULL) {
		return RT_OK;
	}
	table_write_batch(table);
	rocksdb_writebatch_destroy(table->batch);
	return table->message == NULL
		       ? RT_OK
		       : ps_db_fail(table->store, table->message, info, "write rows");
}

/* ---- many rows: a table file ---- */

static bool table_begun(struct ps_table *table)
{
	struct ps_store *store = table->store;
	if (table->writer == NULL) {
		snprintf(table->path, sizeof(table->path), "%s/%06llu.sst", store->tmp_dir,
			(unsigned long long)atomic_fetch_add(&store->file_number, 1));
		table->env = rocksdb_envoptions_create();
		table->writer = rocksdb_sstfilewriter_create(
			table->env, store->rocks.options[table->family]);
		rocksdb_sstfilewriter_open(table->writer, table->path, &table->message);
	}
	return table->message == NULL;
}

void ps_table_put(struct ps_table *table, struct rt_bytes key, struct rt_bytes value)
{
	if (table->few) {
		batch_put(table, key, value);
	} else if (table_begun(table)) {
		rocksdb_sstfilewriter_put(table->writer, (const char *)key.data, key.size,
			(const char *)value.data, value.size, &table->message);
	}
}

void ps_table_delete(struct ps_table *table, struct rt_bytes key)
{
	RT_ASSERT(!table->few);
	if (table_begun(table)) {
		rocksdb_sstfilewriter_delete(
			table->writer, (const char *)key.data, key.size, &table->message);
	}
}

/* Removes the file after an error. A full disk does not fail the store, because the file is not in
 * the database yet and can be written again later. */
static rt_err fail_file(struct ps_table *table, struct rt_errinfo *info)
{
	(void)remove(table->path);
	if (strstr(table->message, "No space left") != NULL) {
		return ps_db_error(table->message, info, "write table");
	}
	return ps_db_fail(table->store, table->message, info, "write table");
}

rt_err ps_table_finish(struct ps_table *table, struct rt_errinfo *info)
{
	RT_ASSERT(table->writer != NULL);
	if (table->message == NULL) {
		rocksdb_sstfilewriter_finish(table->writer, &table->message);
	}
	rocksdb_sstfilewriter_destroy(table->writer);
	rocksdb_envoptions_destroy(table->env);
	return table->message == NULL ? RT_OK : fail_file(table, info);
}

rt_err ps_tables_move_in(struct ps_store *store, enum ps_family family, const char *const *paths,
	size_t count, struct rt_errinfo *info)
{
	/* Flush first. Otherwise the ingestion would flush overlapping rows while it blocks all
	 * writers. */
	RT_TRY(ps_db_flush(store, family, info));
	char *message = NULL;
	rocksdb_ingestexternalfileoptions_t *options = rocksdb_ingestexternalfileoptions_create();
	rocksdb_ingestexternalfileoptions_set_move_files(options, 1);
	rocksdb_ingest_external_file_cf(
		store->rocks.db, store->rocks.family[family], paths, count, options, &message);
	rocksdb_ingestexternalfileoptions_destroy(options);
	/* Ingestion may meet damage in an existing file, because RocksDB reads the block that
	 * follows each new file. Nothing has changed by then, so this counts as a failed read, and
	 * does not fail the store. */
	char file[PS_FILE_NAME_BYTES];
	if (message != NULL && family == PS_LOG && strncmp(message, "Corruption", 10) == 0 &&
		ps_health_find_file(message, file)) {
		return ps_db_read_error(store, PS_NO_SHARD, message, info, "ingest");
	}
	if (message == NULL) {
		return RT_OK;
	}
	ps_torn_note_ingestion(store->tmp_dir);
	return ps_db_fail(store, message, info, "ingest");
}

rt_err ps_table_end(struct ps_table *table, struct rt_errinfo *info)
{
	return table->writer != NULL ? ps_table_finish(table, info) : end_batches(table, info);
}

rt_err ps_tables_ingest(
	const struct ps_table *tables, size_t count, rt_err err, struct rt_errinfo *info)
{
	const char *paths[PS_TABLES_MAX];
	const struct ps_table *any = NULL;
	size_t files = 0;
	RT_ASSERT(count <= PS_TABLES_MAX);
	for (const struct ps_table *table = tables; table < tables + count; table++) {
		if (table->path[0] != '\0' && err != RT_OK) {
			(void)remove(table->path);
		} else if (table->path[0] != '\0') {
			paths[files++] = table->path;
			any = table;
		}
	}
	return any == NULL ? err : ps_tables_move_in(any->store, any->family, paths, files, info);
}

rt_err ps_table_ingest(struct ps_table *table, struct rt_errinfo *info)
{
	return ps_tables_ingest(table, 1, ps_table_end(table, info), info);
}
