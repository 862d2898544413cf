/*
 * state_cache.h - a shard's cache of the states of passivated entities, from which a load is one
 * read (persistence/cache/state_log.h).
 *
 * A cached state always reflects all committed events of its entity, because the cache sees every
 * committed record, also on a follower. Without a cached state, the entity is loaded from RocksDB.
 *
 *   CLOSED --ac_state_cache_open--> LOADING --the file is indexed--> OPEN --any doubt--> CLOSED
 *
 * The states are not snapshots, because a write to RocksDB costs as much as the reads that it
 * saves, and a cache needs no sync or migration. No entity is loaded in advance: hot entities are
 * called first anyway, and preloading would use the same cores.
 *
 * Threads: the thread that owns the shard. Reader threads write, load and compact the file, in one
 *          job at a time.
 * Limits:  the indexes of a thread's shards take up to a third of its memory_max, and count
 *          toward it. Their states take up to four times memory_max; a file is compacted when it
 *          has twice the size of its states. A full cache evicts states at random.
 */
#ifndef ACTORS_ENTITY_STATE_CACHE_H
#define ACTORS_ENTITY_STATE_CACHE_H

#include "persistence/cache/state_log.h"

struct ac_host;
struct ac_shard;

struct ac_state_cache { /* zeroed means closed */
	enum {
		AC_CACHE_CLOSED,
		AC_CACHE_LOADING,
		AC_CACHE_OPEN
	} phase;
	struct ps_state_index index;
	struct ps_block_cursor end; /* the end of the file, without what `job` is writing */
	struct ac_state_job *job;   /* the job in flight, or NULL */
	struct ps_block block;      /* the changes that no job has taken yet */
	uint64_t noted;             /* the offset of the last record that the cache has seen */
	bool is_sparse;             /* the file waits for a compaction */
	size_t counted;             /* the bytes of `index` that host->memory includes */
};

/* Begins to load a closed cache. ac_state_cache_note must get each record after `committed`. */
void ac_state_cache_open(struct ac_shard *shard, uint64_t committed);
/* Forgets all states, because records will be skipped. The file stays, for the next open. */
void ac_state_cache_close(struct ac_shard *shard);
void ac_state_cache_done(struct ac_shard *shard); /* after the readers have stopped */
/* Tells the cache of a committed record, before any response that waits for it is sent. */
void ac_state_cache_note(struct ac_shard *shard, uint64_t offset, const struct ps_record *record);
/* Writes the changes of all the host's caches. Call it once a second, and at a clean stop. */
void ac_state_caches_flush(struct ac_host *host, bool is_stopping);

/* Returns true if the cache would now take a state of `size` bytes. */
bool ac_state_cache_takes(const struct ac_shard *shard, size_t size);
/* Caches a state that reflects all events of its entity; they must be committed. Does nothing if
 * the cache does not take it. `hash` is the rt_hash of `pid`. */
void ac_state_cache_put(
	struct ac_shard *shard, struct rt_bytes pid, uint64_t hash, const struct ps_state *state);
bool ac_state_cache_has(const struct ac_shard *shard, uint64_t hash);
void ac_state_cache_forget(struct ac_shard *shard, uint64_t hash);

/* An entry that a reader thread has to read, because it is not in the page cache. */
struct ac_state_place {
	struct ps_cache_file *file; /* a reference, or NULL if there is no such entry */
	struct ps_state_slot slot;
};
/* Returns true if it has read the entity's state without blocking; that state is valid until the
 * thread's next call. Otherwise sets *out_place. */
bool ac_state_cache_get(struct ac_shard *shard, struct rt_bytes pid, uint64_t hash,
	struct ps_state *out, struct ac_state_place *out_place);
/* Reads the state into malloc'd memory on a reader thread, and empties the place. */
bool ac_state_place_read(struct ac_state_place *place, struct rt_bytes pid, struct ps_state *out);

#endif
