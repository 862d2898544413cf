/*
 * repair.h - repairs damaged table files (docs/storage.md, "Repairs").
 *
 * The derived families are dropped at the next open, and the catch-up rebuilds them from the logs. A
 * file of a log is replaced while the store is in use, by one that is put together from its readable
 * blocks and from pieces of other replicas.
 *
 * Threads:  one thread at a time repairs; any thread may read pieces.
 * Blocking: all functions block on the disk.
 * Failure:  a repair that fails changes nothing. The next open completes one that a crash interrupts.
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
	PS_REMEDY_REFILL /* only a new store helps */
};

/* `file` is the name in a struct ps_damage. */
enum ps_remedy ps_repair_find_remedy(struct ps_store *store, const char *file);

/* The repairs of a store since it was created. `cost` is that of the repairs on `day`. */
struct ps_repair_tally {
	uint64_t repairs, fetched_bytes, day, cost;
};
struct ps_repair_tally ps_repair_read_tally(const struct ps_store *store);

/* Makes the next open drop the snapshots, or with PS_REMEDY_REBUILD all derived families. Returns
 * RT_E_FULL if the store has had too many repairs today. */
RT_NODISCARD rt_err ps_rebuild_request(
	struct ps_store *store, enum ps_remedy remedy, struct rt_errinfo *info);

/* For a store that a file of a log has failed; `why` names the file. Returns true if the next start
 * will find the request, and can replace the file. */
bool ps_repair_request(struct ps_store *store, const char *why);
/* Deletes that request. Returns true if there was one, and then sets `info` for ps_repair_open. */
bool ps_repair_take_request(const char *dir, struct rt_errinfo *info);

/* For a store whose open has failed with RT_E_CORRUPT and `info`. If the cause is a derived file, it
 * opens the store without the derived families. If it is a file of a log, it opens the store for
 * repairs alone (ps_repair_is_exclusive). Otherwise it returns RT_E_CORRUPT, and keeps `info`. */
RT_NODISCARD rt_err ps_repair_open(
	const struct ps_store_options *options, struct ps_store **out, struct rt_errinfo *info);
/* Returns true if the store must be reopened before it serves. */
bool ps_repair_is_exclusive(const struct ps_store *store);

/* ---- files of logs ---- */

/* Asks a replica for its records from `from` on, as far as it can read them. */
struct ps_piece_request {
	uint64_t shard, from, upto;
	uint64_t applied, reach; /* of the asking replica's sweeps */
	uint64_t hash;           /* of its own records from..upto, if it only wants others; or 0 */
};
struct ps_piece {
	uint64_t upto; /* the last offset that the piece covers; 0 if it covers none */
	uint64_t hash;
	struct rt_bytes rows; /* offset u64, size u32 and bytes of each record */
};
/* Answers a request, which may be invalid. The piece borrows its rows from `buffer`. */
struct ps_piece ps_piece_read(
	struct ps_store *store, const struct ps_piece_request *request, struct pr_buffer *buffer);

typedef bool ps_take_piece_fn(void *job, const struct ps_piece *piece);
struct ps_repair_port {
	/* Passes the answers of the other replicas to `take`, until that returns true. Returns true if it
	 * did. */
	bool (*ask)(void *arg, const struct ps_piece_request *request, ps_take_piece_fn *take,
		void *job);
	/* Is called between pieces. Returns false to give up. */
	bool (*proceed)(void *arg);
	void *arg;
	/* Returns true if the log's owner knows that the record at this offset has another term. */
	bool (*contradicts)(struct ps_store *store, uint32_t shard, uint64_t offset, uint64_t term);
};
/* Replaces a file whose remedy is PS_REMEDY_FETCH. Records that can be read are only changed where
 * two other replicas agree. *out_reopens says that the derived rows no longer fit the log, so
 * that the store must be reopened.
 *
 * Returns RT_E_NOTFOUND if no replica has sent some record, RT_E_AGAIN if other work or damage has to
 * come first, and RT_E_FULL like ps_rebuild_request. */
RT_NODISCARD rt_err ps_repair_log(struct ps_store *store, const struct ps_damage *damage,
	const struct ps_repair_port *port, bool *out_reopens, struct rt_errinfo *info);

#endif
