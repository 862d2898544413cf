/*
 * repair.h - repairs damaged table files (docs/storage.md, "Repairs").
 *
 * The column families that are derived from the logs are dropped at the next open, and the index
 * catch-up rebuilds them. A table file of a log is replaced while the store is in use. The new file
 * is built from the readable blocks and from pieces (ranges of records) of other replicas.
 *
 * Threads:  one thread at a time repairs; any thread may read pieces.
 * Blocking: all functions block on the disk.
 * Failure:  a failed repair changes nothing. After a crash, the next open completes the repair.
 */
#ifndef PERSISTENCE_REPAIR_REPAIR_H
#define PERSISTENCE_REPAIR_REPAIR_H

#include "persistence/repair/health.h"
#include "proto/json.h"

enum ps_remedy {
	PS_REMEDY_NONE, /* the file is no longer part of the store */
	PS_REMEDY_DROP_SNAPSHOTS,
	PS_REMEDY_REBUILD,
	PS_REMEDY_FETCH,
	PS_REMEDY_REFILL /* only a new store helps, which the other nodes fill */
};

/* Returns how to repair a damaged file. `file` is the name in a struct ps_damage. */
enum ps_remedy ps_repair_find_remedy(struct ps_store *store, const char *file);

/* Counts a store's repairs since its creation. Repairs are limited for each day, and `cost` is how
 * much of that limit was used on `day`. */
struct ps_repair_tally {
	uint64_t repairs, fetched_bytes, day, cost;
};
struct ps_repair_tally ps_repair_read_tally(const struct ps_store *store);

/* Makes the next open of the store drop the snapshots or, with PS_REMEDY_REBUILD, all column
 * families that are derived from the logs. Returns RT_E_FULL if the store has had too many repairs
 * today. */
rt_err ps_rebuild_request(struct ps_store *store, enum ps_remedy remedy, struct rt_errinfo *info);

/* Asks the next start to replace the log's table file that has made the store fail. The error text
 * `why` names the file. Returns true if the file can be replaced and the request was stored. */
bool ps_repair_request(struct ps_store *store, const char *why);
/* Deletes the request that ps_repair_request stored. Returns true if a request existed, and then
 * sets `info` for ps_repair_open. */
bool ps_repair_take_request(const char *dir, struct rt_errinfo *info);

/* Opens a store again after its open has failed with RT_E_CORRUPT and `info`. If a derived file is
 * damaged, opens the store without the derived families. If a log's file is damaged, opens it for
 * repairs only (ps_repair_is_exclusive). Otherwise returns RT_E_CORRUPT, and keeps `info`. */
rt_err ps_repair_open(
	const struct ps_store_options *options, struct ps_store **out, struct rt_errinfo *info);
/* Returns true if the store is open for repairs only, and must be reopened before it serves. */
bool ps_repair_is_exclusive(const struct ps_store *store);

/* ---- files of logs ---- */

/* Asks another replica for a piece of the log: its records from offset `from` on, as far as it can
 * read them. */
struct ps_piece_request {
	uint64_t shard, from, upto;
	/* The last sweep that the requester has applied, and the highest offset at which its sweeps
	 * may have removed a record (sweep.h). */
	uint64_t applied, reach;
	/* The requester's hash of from..upto, or 0. A replica whose records have the same hash
	 * responds without them. */
	uint64_t hash;
};
struct ps_piece {
	uint64_t upto; /* the last offset of this range of records; 0 if it is empty */
	uint64_t hash;
	/* the records, each as its offset (u64), its size (u32) and its bytes */
	struct rt_bytes rows;
};
/* Reads the records that another replica requests in order to repair its log. The request is
 * untrusted, and may be invalid. The result's `rows` point into `buffer`. */
struct ps_piece ps_piece_read(
	struct ps_store *store, const struct ps_piece_request *request, struct pr_buffer *buffer);

typedef bool ps_take_piece_fn(void *job, const struct ps_piece *piece);
struct ps_repair_port {
	/* Sends the request to the other replicas, and passes their responses to `take` until
	 * `take` returns true. Returns true if `take` accepted a piece. */
	bool (*ask)(void *arg, const struct ps_piece_request *request, ps_take_piece_fn *take,
		void *job);
	/* Called between the pieces of the log that are fetched from other replicas. Returns false
	 * to abort the repair. */
	bool (*proceed)(void *arg);
	void *arg;
	/* Returns true if this node's Raft replica knows that the record at this offset has a term
	 * other than `term`. */
	bool (*contradicts)(struct ps_store *store, uint32_t shard, uint64_t offset, uint64_t term);
};
/* Replaces a damaged table file of a log (PS_REMEDY_FETCH), with records from other replicas.
 * Readable records are changed only where two other replicas agree. Sets *out_reopens to true if
 * the indexes no longer match the log, so that the store must be reopened.
 *
 * Returns RT_E_NOTFOUND if no replica sent a needed record, RT_E_AGAIN if other work must finish or
 * other damage must be repaired first, and RT_E_FULL like ps_rebuild_request. */
rt_err ps_repair_log(struct ps_store *store, const struct ps_damage *damage,
	const struct ps_repair_port *port, bool *out_reopens, struct rt_errinfo *info);

#endif
