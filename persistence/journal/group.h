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
#ifndef PERSISTENCE_JOURNAL_GROUP_H
#define PERSISTENCE_JOURNAL_GROUP_H

#include "persistence/record.h"
#include "persistence/store.h"

#define PS_GROUP_HEAD   40u
#define PS_GROUP_ALIGN  8u
#define PS_GROUP_MAX    (UINT32_MAX - PS_GROUP_ALIGN) /* maximum bytes of a group's entries */
#define PS_ENTRY_HEAD   40u                           /* maximum size of the header of any entry */
#define PS_RECORD_CHECK 4u

struct ps_group_head {
	uint64_t number, synced, sum;
	uint32_t size;
};

enum ps_run_flags {
	/* Set in the flags of every entry that is a "run": consecutive records of one shard. It
	 * distinguishes a run from a metadata entry, which begins with 0. */
	PS_RUN = 1,
	PS_RUN_WIPE = 2, /* the log restarts at offset `from` */
	/* Only set together with PS_RUN_WIPE: RocksDB may still have rows of the shard's log from
	 * before the wipe, which must be deleted. */
	PS_RUN_ERASE = 4,
	/* RocksDB's rows from offset `from` on must be deleted, because an upgrade has copied them
	 * into the journal (legacy_format.h). */
	PS_RUN_VOID = 8,
};
struct ps_run {
	uint32_t shard, flags;
	uint64_t from, count;
	/* The committed offset as far as it was known; at most from + count - 1. */
	uint64_t committed;
};

static inline uint64_t ps_group_bytes(uint64_t size)
{
	return (PS_GROUP_HEAD + size + PS_GROUP_ALIGN - 1) / PS_GROUP_ALIGN * PS_GROUP_ALIGN;
}

/* Encode and decode a group's head, where `at` is its position in the segment. Decoding returns
 * false if the bytes are not a head for that salt and position. */
void ps_group_put_head(
	uint8_t out[PS_GROUP_HEAD], uint64_t salt, uint64_t at, const struct ps_group_head *head);
bool ps_group_get_head(
	const uint8_t bytes[PS_GROUP_HEAD], uint64_t salt, uint64_t at, struct ps_group_head *out);
/* Returns the first position in `bytes`, a multiple of 8, at which the header of a group may start,
 * or bytes.size if there is none. */
size_t ps_group_find_head(struct rt_bytes bytes, uint64_t salt);

/* Each of these writes an entry's header, returns the header's size, and adds the whole entry to
 * the checksum *sum. */
size_t ps_group_put_run(uint8_t out[PS_ENTRY_HEAD], uint64_t *sum, const struct ps_run *run);
size_t ps_group_put_record(uint8_t out[PS_ENTRY_HEAD], uint64_t *sum, const struct ps_log_row *row);
size_t ps_group_put_meta(uint8_t out[PS_ENTRY_HEAD], uint64_t *sum, const struct ps_meta_row *row);
/* Returns true if the checksum that precedes the record matches this record, shard and offset. */
bool ps_group_record_is_good(uint32_t shard, uint64_t offset, struct rt_bytes record);

/* Callbacks for the entries of a group, which are borrowed. `run` announces consecutive records of
 * one shard, which are then passed to `record`. */
struct ps_group_visitor {
	void (*run)(void *arg, const struct ps_run *run);
	void (*record)(void *arg, uint32_t shard, struct rt_bytes record);
	void (*meta)(void *arg, const struct ps_meta_row *row);
	void *arg;
};
/* Returns true if all entries are well-formed, and their checksums and `sum` are correct. */
bool ps_group_is_whole(struct rt_bytes entries, uint64_t sum, uint32_t log_count);
/* Visits entries that ps_group_is_whole has accepted. */
void ps_group_walk(struct rt_bytes entries, const struct ps_group_visitor *visitor);

#endif
