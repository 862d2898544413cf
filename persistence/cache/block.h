/*
 * block.h - the checksummed blocks of which a cache file consists.
 *
 * A block says up to which committed offset the file reflects its shard's log, and has a hash of
 * the record at that offset. Two logs with the same record at one offset agree on all earlier
 * records (the Log Matching Property of Raft), so a file is never used with another log.
 *
 * Numbers are in the machine's byte order. On another kind of machine, the checksums fail.
 *
 * Threads: any thread that may block; ps_block_add on any thread.
 */
#ifndef PERSISTENCE_CACHE_BLOCK_H
#define PERSISTENCE_CACHE_BLOCK_H

#include "persistence/cache/file.h"

#define PS_BLOCK_HEAD 32u

struct ps_block {         /* zeroed means empty; the owner frees `bytes` */
	uint8_t *bytes;   /* the head, and then the content */
	size_t size, cap; /* `size` includes the head, unless it is 0 */
};

/* Extends the block's content by `size` bytes, and returns them for the caller to fill. */
uint8_t *ps_block_add(struct ps_block *block, size_t size);
void ps_block_clear(struct ps_block *block);

/* A position in a cache file. */
struct ps_block_cursor {
	struct ps_cache_name name;
	struct ps_cache_file *file;
	uint64_t at;
	uint64_t upto, record_hash; /* of the block before `at` */
};

/* Appends a block that reflects the log up to cursor->upto. Changes only the head of the block,
 * whose size must not be 0. */
bool ps_block_write(struct ps_block_cursor *cursor, const struct ps_block *block);
/* Reads the next block. Returns false, and does not advance, if there is none or it is damaged. */
bool ps_block_read(struct ps_block_cursor *cursor, struct ps_block *out);
/* Returns true if the block that was read last belongs to the shard's present log. */
bool ps_block_matches_log(const struct ps_block_cursor *cursor);

#endif
