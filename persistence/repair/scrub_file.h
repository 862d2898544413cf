/*
 * scrub_file.h - verifies the checksums of one file of the store. Private to this module.
 *
 * RocksDB's C API cannot read a single table file or bypass its cache, and RocksDB aborts on a
 * truncated file. So this code finds and checks the blocks itself. Only indexes are decompressed.
 */
#ifndef PERSISTENCE_REPAIR_SCRUB_FILE_H
#define PERSISTENCE_REPAIR_SCRUB_FILE_H

#include "persistence/repair/scrub.h"

/* Returns RT_E_CORRUPT, with the path in `info`, if the file is missing, is truncated, fails a
 * checksum or is partly unreadable. Returns RT_E_IO if the whole disk fails, and RT_E_VERSION for
 * an intact block of an unknown format. */
rt_err ps_scrub_file_verify(struct ps_store *store, const struct ps_scrub_file *file,
	const char *path, const struct ps_scrub_pace *pace, struct rt_errinfo *info);

#endif
