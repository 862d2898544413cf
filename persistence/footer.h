/*
 * footer.h - the end of a table file: what it is, and where its index is.
 *
 * RocksDB 7.8.3 looks at the footer without a checksum, and at the table's properties before it
 * compares theirs. Some damages there it takes as they are, and unpacks blocks in another way or
 * does not check them; for others it names the manifest.
 *
 * Blocking: reads the end of each file. Private to this module.
 */
#ifndef PERSISTENCE_FOOTER_H
#define PERSISTENCE_FOOTER_H

#include <rocksdb/c.h>

#include "runtime/base/err.h"

/* The tables that an open database uses. RT_E_CORRUPT names the first that no store has written. */
RT_NODISCARD rt_err ps_footers_check(rocksdb_t *db, const char *dir, struct rt_errinfo *info);
/* After an open that failed with RT_E_CORRUPT: if it is that, the table comes before the rest of
 * the detail. */
void ps_footers_diagnose(const char *dir, struct rt_errinfo *info);

#endif
