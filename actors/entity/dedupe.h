/*
 * dedupe.h - remembers which command ids a shard has seen, so that a retried command takes effect
 * only once.
 *
 * A command id is scoped to its entity: commands of different entities may have the same id.
 *
 * Ids whose record is above the index watermark are kept exactly, in a hash table with the record's
 * offset. Older ids are rows on disk. Bloom filters (id_filter.h) report "never seen" for nearly
 * every new id, so only retries and a few percent of false positives cost a disk read.
 *
 * Threads: the thread that owns the shard.
 * Memory:  about 40 bytes for each recent id.
 */
#ifndef ACTORS_ENTITY_DEDUPE_H
#define ACTORS_ENTITY_DEDUPE_H

#include <stdint.h>

#include "actors/entity/id_filter.h"
#include "runtime/base/bytes.h"

#define AC_KEY_BYTES 16u

/* The lookup key of a command id. `bytes` is the id itself if it fits in 16 bytes and two hashes of
 * it otherwise, mixed with `entity` (the rt_hash of the persistence id). The key borrows `id`. */
struct ac_key {
	uint8_t bytes[AC_KEY_BYTES];
	uint64_t hash;
	struct rt_bytes id;
};
struct ac_key ac_key_of(uint64_t entity, struct rt_bytes id);

struct ac_recent {
	uint8_t key[AC_KEY_BYTES];
	uint64_t offset;
};

struct ac_dedupe {
	/* Ring of the recent ids, the oldest first; its size is a power of two. */
	struct ac_recent *order;
	uint32_t order_mask, order_head, order_count;
	/* An open-addressing hash table over the ring. An entry holds the ring position plus 1, or
	 * 0 if it is free. With only four bytes an entry, a lookup of an unknown id rarely misses
	 * the CPU cache. */
	uint32_t *slots;
	uint32_t slot_mask;
	struct ac_filters filters;
	bool complete; /* true once the filters contain every command id on disk */
};

enum ac_seen {
	AC_SEEN_NEVER,
	AC_SEEN_RECENT, /* the id was seen; *out_offset is the offset of its record */
	AC_SEEN_PERHAPS /* the id may have been seen; the caller must look on disk */
};

void ac_dedupe_init(struct ac_dedupe *dedupe, uint64_t window);
void ac_dedupe_done(struct ac_dedupe *dedupe);
/* Prefetches the memory that a coming lookup and insertion of this key will touch. */
void ac_dedupe_prefetch(const struct ac_dedupe *dedupe, const struct ac_key *key);
/* Looks up a command id in memory. Sets *out_offset only if the result is AC_SEEN_RECENT. */
enum ac_seen ac_dedupe_find(
	const struct ac_dedupe *dedupe, const struct ac_key *key, uint64_t *out_offset);
/* Searches the in-memory hash table, not the Bloom filters, for this command id. Returns the offset
 * of its newest record below the offset `below`, or 0 if there is none. Takes time linear in the
 * size of the table. */
uint64_t ac_dedupe_find_older(
	const struct ac_dedupe *dedupe, const struct ac_key *key, uint64_t below);
/* Remembers a command id with the offset of its record. The offset must be higher than all offsets
 * still in the table. */
void ac_dedupe_add(struct ac_dedupe *dedupe, const struct ac_key *key, uint64_t offset);
/* Removes the ids whose records are at or below the index watermark from the in-memory table of
 * exact ids. They stay in the Bloom filters. */
void ac_dedupe_prune(struct ac_dedupe *dedupe, uint64_t watermark);
/* Removes from the hash table the command ids whose records are at or above `offset`, because those
 * records were discarded. The ids stay in the approximate filter, so a retry costs a disk lookup.
 * Takes time linear in the size of the table. */
void ac_dedupe_cut(struct ac_dedupe *dedupe, uint64_t offset);
/* Forgets all ids, because the shard's log was replaced. The filter must then be filled again from
 * the new log. */
void ac_dedupe_reset(struct ac_dedupe *dedupe);

#endif
