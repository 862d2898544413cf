/*
 * scrub_file.h - verifies the checksums of one file of the store. Private to this module.
 *
 * RocksDB's C API cannot read one table file, or read past its cache, and RocksDB aborts on a file
 * that was cut. So the blocks are found and checked here. Only indexes are decompressed.
 */
#ifndef PERSISTENCE_REPAIR_SCRUB_FILE_H
#define PERSISTENCE_REPAIR_SCRUB_FILE_H

#include "persistence/repair/scrub.h"

/* Returns RT_E_CORRUPT, with the path in `info`, if the file is missing, cut, fails a checksum or is
 * unreadable in part. Returns RT_E_IO if the disk reads none of it, and RT_E_VERSION for a sound
 * block of an unknown format. */
RT_NODISCARD rt_err ps_scrub_file_verify(struct ps_store *store, const struct ps_scrub_file *file,
	const char *path, const struct ps_scrub_pace *pace, struct rt_errinfo *info);

#endif
