/*
 * meta.h - an in-memory copy of all rows of the meta family. A row is written to the journal and
 * stored here. RocksDB gets it only before the journal drops it, so the writer never waits for
 * RocksDB. Private to this module; ps_store_meta_get and ps_store_meta_scan are its public
 * interface.
 *
 * Memory:  rows are copied. There are a few for each shard, and one for each declared type.
 * Threads: any thread may call these functions.
 */
#ifndef PERSISTENCE_META_H
#define PERSISTENCE_META_H

#include <rocksdb/c.h>
#include <uv.h>

#include "persistence/store.h"

struct ps_meta {
	uv_mutex_t lock;
	struct ps_meta_kept *rows; /* sorted by key */
	size_t count, cap;
};

void ps_meta_init(struct ps_meta *meta);
void ps_meta_done(struct ps_meta *meta);
/* Loads the meta rows that RocksDB has. */
rt_err ps_meta_load(struct ps_store *store, struct rt_errinfo *info);
void ps_meta_put(struct ps_store *store, const struct ps_meta_row *row);
/* Adds the rows that were put since the previous call to a write batch. */
void ps_meta_take_new(struct ps_store *store, rocksdb_writebatch_t *batch);

/* The metadata rows that the store keeps for itself have keys that start with a NUL. Each name
 * below has one row per shard, which holds a number. */
#define PS_META_FLOOR "\0floor" /* the first offset of the shard's log */
#define PS_META_WIPE  "\0wipe " /* an unfinished wipe; see legacy_format.h */
/* size of a key that ps_meta_key builds from such a name and a shard */
#define PS_META_SHARD 8u
struct rt_bytes ps_meta_key(uint8_t out[PS_META_SHARD], const char name[6], uint32_t shard);
void ps_meta_put_number(
	struct ps_store *store, const char name[6], uint32_t shard, uint64_t number);
/* Reads a shard's number, leaving *out unchanged if the row is missing. Returns RT_E_CORRUPT if the
 * row is malformed. */
rt_err ps_meta_get_number(struct ps_store *store, const char name[6], uint32_t shard, uint64_t *out,
	struct rt_errinfo *info);

#endif
