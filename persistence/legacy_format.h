/*
 * legacy_format.h - opens and upgrades stores of formats 1 and 2, which have no journal. Private to
 * this module.
 *
 * In these formats all records are in RocksDB, even those that may still be truncated. A row marks
 * an unfinished wipe. The file HIGHWATER records how far each log was synced, because RocksDB
 * cannot detect that its write-ahead log has lost its end.
 *
 * Order: the upgrade copies the records above the index watermark into a new journal, with
 *        PS_RUN_VOID. The caller then writes the new format number, and the replay deletes their
 *        rows. A crash before that write leaves the old store, and a crash after it the new one.
 */
#ifndef PERSISTENCE_LEGACY_FORMAT_H
#define PERSISTENCE_LEGACY_FORMAT_H

#include "persistence/db.h"

/* Before a database is opened: whether its write-ahead log may hold records. */
bool ps_legacy_detect(const char *dir);
/* Finishes wipes and finds the shards' positions. RT_E_CORRUPT: a log has lost its end. */
RT_NODISCARD rt_err ps_legacy_load(
	struct ps_store *store, const char *wal_names, struct rt_errinfo *info);
RT_NODISCARD rt_err ps_legacy_make_journal(struct ps_store *store, struct rt_errinfo *info);
/* Removes what only the older formats need, if it is still there. */
RT_NODISCARD rt_err ps_legacy_clean_up(struct ps_store *store, struct rt_errinfo *info);

#endif
