/*
 * legacy_format.h - opens and upgrades stores of formats 1 and 2, which have no journal. Private to
 * this module.
 *
 * In these formats all records are in RocksDB, even those that may still be truncated. A meta row
 * notes an unfinished wipe. The file HIGHWATER records how far each log was synced, because
 * RocksDB cannot detect that its write-ahead log has lost its end.
 *
 * Order: the upgrade copies the records above the index watermark into a new journal, with
 *        PS_RUN_VOID. The caller then writes the new format number, and the replay deletes their
 *        rows. A crash before that write leaves the old store, and a crash after it the new one.
 */
#ifndef PERSISTENCE_LEGACY_FORMAT_H
#define PERSISTENCE_LEGACY_FORMAT_H

#include "persistence/db.h"

/* Returns true if the store in `dir` is a legacy store, whose RocksDB write-ahead log may hold
 * records. Call it before opening the database. */
bool ps_legacy_detect(const char *dir);
/* Completes unfinished wipes, and loads the shards' offsets. Returns RT_E_CORRUPT if a log has lost
 * its end. */
rt_err ps_legacy_load(struct ps_store *store, struct rt_errinfo *info);
rt_err ps_legacy_make_journal(struct ps_store *store, struct rt_errinfo *info);
/* Removes any remaining data that only the legacy formats need. */
rt_err ps_legacy_clean_up(struct ps_store *store, struct rt_errinfo *info);

#endif
