/*
 * group.h - the encoding of a group: the bytes that one append writes to the journal. Private to
 * this module, and free of I/O.
 *
 *   group   head, entries, zeros up to a multiple of 8 bytes
 *   head    marker u32, size of the entries u32, number u64, number of the last synced group u64,
 *           checksum of the entries u64, checksum of the head u64
 *   run     flags u8; varints: shard, from, count, last - committed; the records
 *   record  size varint, checksum u32, bytes
 *   meta    0 u8; varints: size of the key, of the value; key, value
 *
 * A run gives the content of a shard's log from an offset on, and truncates what was there before.
 * Fixed-size numbers are big endian. Each record has its own checksum, because it is later read on
 * its own.
 *
 * Limits: bytes from a disk are never trusted. Bytes that fail a check are not a group.
 */
#ifndef PERSISTENCE_GROUP_H
#define PERSISTENCE_GROUP_H

#include "persistence/record.h"
#include "persistence/store.h"

#define PS_GROUP_HEAD   40u
#define PS_GROUP_ALIGN  8u
#define PS_GROUP_MAX    (UINT32_MAX - PS_GROUP_ALIGN) /* bytes of entries */
#define PS_ENTRY_HEAD   40u /* the most that stands before the bytes of any entry */
#define PS_RECORD_CHECK 4u

struct ps_group_head {
	uint64_t number, synced, sum;
	uint32_t size;
};

enum ps_run_flags {
	PS_RUN = 1,       /* always */
	PS_RUN_WIPE = 2,  /* the log begins anew, at `from` */
	PS_RUN_ERASE = 4, /* and RocksDB may have rows of the old one, which have to go */
	PS_RUN_VOID = 8,  /* rows that RocksDB has from `from` on have to go (legacy_format.h) */
};
struct ps_run {
	uint32_t shard, flags;
	uint64_t from, count;
	uint64_t committed; /* as far as was known; not above from + count - 1 */
};

static inline uint64_t ps_group_bytes(uint64_t size)
{
	return (PS_GROUP_HEAD + size + PS_GROUP_ALIGN - 1) / PS_GROUP_ALIGN * PS_GROUP_ALIGN;
}

/* at: where it stands in its segment. get: false when this is no head with that salt and place. */
void ps_group_put_head(
	uint8_t out[PS_GROUP_HEAD], uint64_t salt, uint64_t at, const struct ps_group_head *head);
bool ps_group_get_head(
	const uint8_t bytes[PS_GROUP_HEAD], uint64_t salt, uint64_t at, struct ps_group_head *out);
/* The first place in bytes, a multiple of 8, where a head may be; bytes.size: none. */
size_t ps_group_find_head(struct rt_bytes bytes, uint64_t salt);

/* Each writes what stands before the entry's own bytes, returns its size and adds all to the sum. */
size_t ps_group_put_run(uint8_t out[PS_ENTRY_HEAD], uint64_t *sum, const struct ps_run *run);
size_t ps_group_put_record(uint8_t out[PS_ENTRY_HEAD], uint64_t *sum, uint32_t shard,
	uint64_t offset, struct rt_bytes record);
size_t ps_group_put_meta(uint8_t out[PS_ENTRY_HEAD], uint64_t *sum, const struct ps_meta_row *row);
/* Whether the check that stands before the record is that of this record, at this place. */
bool ps_group_record_is_good(uint32_t shard, uint64_t offset, struct rt_bytes record);

/* Is shown the entries of a group, which it borrows; a run, then its records. */
struct ps_group_visitor {
	void (*run)(void *arg, const struct ps_run *run);
	void (*record)(void *arg, uint32_t shard, struct rt_bytes record);
	void (*meta)(void *arg, const struct ps_meta_row *row);
	void *arg;
};
/* Whether all entries fit, and their checks and the sum are right. */
bool ps_group_is_whole(struct rt_bytes entries, uint64_t sum, uint32_t log_count);
/* Of entries that are whole. */
void ps_group_walk(struct rt_bytes entries, const struct ps_group_visitor *visitor);

#endif
