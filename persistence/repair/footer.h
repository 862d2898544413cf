/*
 * footer.h - validates the footers of RocksDB table files, which identify a file and locate its
 * index. Private to this module.
 *
 * RocksDB 7.8.3 reads the footer without a checksum, and uses a table's properties before it
 * verifies their checksum. Some damage there goes unnoticed, and makes it decompress blocks wrongly
 * or skip their checks. Other damage is misreported as an error of the manifest.
 *
 * Blocking: reads the end of each table file.
 */
#ifndef PERSISTENCE_REPAIR_FOOTER_H
#define PERSISTENCE_REPAIR_FOOTER_H

#include <rocksdb/c.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* The kind of checksum, where metaindex and index are, version, magic number. */
#define PS_FOOTER_BYTES 53

bool ps_footer_is_good(const uint8_t footer[PS_FOOTER_BYTES]);
/* Searches a metaindex or a block of properties, and sets *value if a name has this prefix. Returns
 * false if the block is malformed. */
bool ps_block_find(struct rt_bytes block, const char *prefix, struct rt_bytes *value);

/* Checks the table files of an open database. RT_E_CORRUPT names the first file that no store can
 * have written. */
RT_NODISCARD rt_err ps_footers_check(rocksdb_t *db, const char *dir, struct rt_errinfo *info);
/* Returns true for a file that cannot be read, too. */
bool ps_footer_of_file_is_good(const char *path);
/* Call this after an open has failed with RT_E_CORRUPT. If a table's footer is the cause, that
 * table is named at the start of `info`. */
void ps_footers_diagnose(const char *dir, struct rt_errinfo *info);

#endif
