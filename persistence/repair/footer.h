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

/* A footer holds the checksum type, the metaindex and index handles, a version and a magic
 * number. */
#define PS_FOOTER_BYTES 53

bool ps_footer_is_good(const uint8_t footer[PS_FOOTER_BYTES]);
/* Searches a metaindex or properties block, and sets *value if an entry's key has this prefix.
 * Returns false if the block is malformed. */
bool ps_block_find(struct rt_bytes block, const char *prefix, struct rt_bytes *value);

/* Checks the footers of an open database's table files. Returns RT_E_CORRUPT, naming the first file
 * whose footer this store cannot have written. */
rt_err ps_footers_check(rocksdb_t *db, const char *dir, struct rt_errinfo *info);
/* Returns false if the file's footer is damaged. Returns true if it is valid or unreadable. */
bool ps_footer_of_file_is_good(const char *path);
/* Call this after an open has failed with RT_E_CORRUPT. If a table's footer is the cause, that
 * table is named at the start of `info`. */
void ps_footers_diagnose(const char *dir, struct rt_errinfo *info);

#endif
