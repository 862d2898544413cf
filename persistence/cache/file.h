/*
 * file.h - a shard's cache files, which only save time and may be lost at any moment.
 *
 * The files are never synced. They are in DIR/tmp, which every other writer of the store empties:
 * an older version, a restore, a recovery or a rebuild may change the logs and not the caches.
 *
 * Threads: any thread that may block. Shard threads may call ps_cache_name_of, ps_cache_retain, and
 *          ps_cache_read without `waits`. They avoid releasing the last reference.
 * Failure: callers ignore all errors but those of ps_cache_drop.
 */
#ifndef PERSISTENCE_CACHE_FILE_H
#define PERSISTENCE_CACHE_FILE_H

#include "persistence/store.h"

#define PS_CACHE_PREFIX "cache-" /* begins the name of each cache file */

enum ps_cache_kind {
	PS_CACHE_STATES, /* the states of passivated entities (state_log.h) */
	PS_CACHE_IDS,    /* the Bloom filters of command ids */
	PS_CACHE_KINDS
};

struct ps_cache_name {
	struct ps_store *store;
	uint32_t shard;
	enum ps_cache_kind kind;
	uint32_t epoch; /* how often ps_cache_drop had run for the shard when this name was made */
};
struct ps_cache_name ps_cache_name_of(
	struct ps_store *store, uint32_t shard, enum ps_cache_kind kind);

struct ps_cache_file; /* an open file, with a reference count */

/* Opens the file for reading and writing. With `replaces`, an empty file takes the place of the old
 * one, which stays readable where it is open. Returns NULL if the file is missing, if descriptors
 * or disk space are short, or if the shard's caches were dropped after `name` was made. */
struct ps_cache_file *ps_cache_open(const struct ps_cache_name *name, bool replaces);
struct ps_cache_file *ps_cache_retain(struct ps_cache_file *file);
void ps_cache_release(struct ps_cache_file *file); /* accepts NULL */
void ps_cache_remove(const struct ps_cache_name *name);

uint64_t ps_cache_size(const struct ps_cache_file *file); /* UINT64_MAX after an error */
/* Reads exactly `size` bytes. Unless `waits` is set, it fails if they are not in the page cache. */
bool ps_cache_read(struct ps_cache_file *file, uint64_t at, void *to, size_t size, bool waits);
bool ps_cache_write(struct ps_cache_file *file, uint64_t at, struct rt_bytes bytes);

/* Durably deletes the shard's cache files, because they may hold data that is being removed. */
rt_err ps_cache_drop(struct ps_store *store, uint32_t shard, struct rt_errinfo *info);

#endif
