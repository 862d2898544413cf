/*
 * torn_write.h - repairs a RocksDB log file whose last write was torn by a power cut. Private to
 * this module.
 *
 * A file system may extend a file before all its new pages are written. The missing pages read as
 * zeros, so the last record, which was never synced, has a wrong checksum. RocksDB 7.8.3 then
 * refuses to open the manifest, or the write-ahead log of a legacy store, although no durable data
 * is missing. A flipped bit never looks like this, and remains an error.
 *
 * Blocking: reads the files. It is used only after an open has failed.
 */
#ifndef PERSISTENCE_REPAIR_TORN_WRITE_H
#define PERSISTENCE_REPAIR_TORN_WRITE_H

#include "runtime/base/err.h"

/* Truncates a torn last record from RocksDB's manifest or newest write-ahead log in `dir`, syncs
 * the file, and logs the repair. *out_repaired says whether there was such a record. Whether
 * durable records are missing is checked later, against the journal or, in a legacy store, the file
 * HIGHWATER (legacy_format.h). May return RT_E_IO. */
rt_err ps_torn_repair(const char *dir, bool *out_repaired);

/* If RocksDB cannot sync the manifest's record of an ingestion, it deletes the ingested files. The
 * record may still be read, and RocksDB then refuses to open for lack of those files. The first
 * function leaves a marker in `tmp_dir` after a failed ingestion. If that marker exists, the second
 * truncates the manifest in `dir` before the record that adds the file which `error`, the text of a
 * failed open, names. */
void ps_torn_note_ingestion(const char *tmp_dir);
rt_err ps_torn_undo_ingestion(
	const char *dir, const char *tmp_dir, const char *error, bool *out_repaired);

#endif
