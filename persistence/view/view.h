/*
 * view.h - the view of one projection in SQLite or PostgreSQL: its tables, and beside them, in the
 * same transactions, the offsets up to which it holds the events of each shard.
 *
 * A view exists in generations. One is live and answers queries; another may be built beside it
 * from the beginning and then takes its place at once (ps_view_swap). The one that was live before
 * is kept until the next build begins, so that it can be swapped back.
 *
 *   SQLite      DIR/NAME/view-<n>.db, and CURRENT with the number of the live one. One handle
 *               writes and checkpoints a file (a lock sees to that), any number of readers.
 *   PostgreSQL  schema NAME_<n>, and a row in troupe.generations. Several processes may write, each
 *               for shards of its own.
 *
 * Clusters with different histories may be pointed at one database, as in a trial restore. Each then
 * has a slot with generations of its own. Slot 0 is called NAME; the others NAME@1, NAME@2 and so on.
 *
 * Threads:    one handle, one thread at a time. Handles are independent.
 * Blocking:   everything blocks: for threads of projections only, never for workers.
 * Durability: a commit survives a killed process; a power cut may take the last ones back, offsets
 *             and rows together (they are read from the log again).
 * Failure:    RT_E_IO closes nothing: the handle reconnects or reopens at the next begin, offsets
 *             or share. The fate of the transaction is unknown: read the offsets again.
 *             In all other cases nothing of it is kept: RT_E_FENCED (another instance has taken one
 *             of the shards, or another generation is live: share again or open anew), RT_E_AGAIN
 *             (a deadlock, busy: repeat), RT_E_UNAVAILABLE (no connection, or nothing can be
 *             written now), RT_E_NOSPACE, RT_E_INVAL (a row cannot be stored).
 */
#ifndef PERSISTENCE_VIEW_VIEW_H
#define PERSISTENCE_VIEW_VIEW_H

#include <troupe/projection.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define PS_VIEW_SLOTS 8u

struct ps_view;

struct ps_view_options {
	const char *url; /* "sqlite:DIR" or "postgresql://..." as libpq understands it */
	const struct troupe_projection *projection;
	uint32_t shard_count;
	const char *instance; /* name among the instances that share the shards; unique */
	uint64_t instead_of;  /* of a build: the live generation that it is for; 0: any */
	uint32_t slot;        /* below PS_VIEW_SLOTS */
};

/* Checks names, columns and rules. RT_E_INVAL says what is wrong. */
RT_NODISCARD rt_err ps_view_check(
	const struct troupe_projection *projection, struct rt_errinfo *info);

/* Is the URL that of files on this machine? */
bool ps_view_is_on_disk(const char *url);
/* Free bytes on their disk. UINT64_MAX: not known, as for a server. */
uint64_t ps_view_free_bytes(const char *url);

/* ---- opening ---- */
enum ps_view_state {
	PS_VIEW_READY, /* of the projection's version (just made, or migrated) */
	PS_VIEW_OLDER, /* of an older version without migrations up to this one: it can be queried,
			  not written; build a new one */
	PS_VIEW_NEWER  /* of a version this program does not know: likewise */
};
/* The live generation; made when there is none. RT_E_INVAL: a URL that is none, another number of
 * shards, other tables under the same version, a migration that fails. RT_E_UNAVAILABLE: no
 * connection. RT_E_CORRUPT: the file is damaged or something else. RT_E_AGAIN: SQLite, and another
 * handle has it open for writing. */
RT_NODISCARD rt_err ps_view_open(const struct ps_view_options *options, struct ps_view **out,
	enum ps_view_state *out_state, struct rt_errinfo *info);
/* A new generation, empty, or the one that was begun before from the same declaration and not
 * swapped in: ask for its offsets. All shards of it are this instance's, without sharing. Writes to
 * it are fast and not crash-safe until ps_view_seal: what a crash leaves of an unsealed one is
 * begun anew; closing it in order keeps it for the next build. The kept generation is dropped. Its
 * indexes are made by the seal. RT_E_AGAIN: another instance is building, or has the kept one open.
 * RT_E_FENCED: another generation is live than the one that was to be replaced. */
RT_NODISCARD rt_err ps_view_build(
	const struct ps_view_options *options, struct ps_view **out, struct rt_errinfo *info);
void ps_view_close(struct ps_view *view); /* NULL is a no-op; rolls back what is open */
uint64_t ps_view_generation(const struct ps_view *view);

/* ---- writing ---- */
/* Opens nothing in the database yet: that is done by the first statement, or by the commit.
 * RT_E_UNAVAILABLE: no connection. RT_E_VERSION: the view is not PS_VIEW_READY. RT_E_IO: a build
 * that has to be begun anew. */
RT_NODISCARD rt_err ps_view_begin(struct ps_view *view, struct rt_errinfo *info);
/* For project(); valid until commit or rollback. */
struct troupe_tx *ps_view_tx(struct ps_view *view);
/* What troupe_tx_fail or the database said since the last mark, also after undo; NULL: nothing. */
const char *ps_view_failure(const struct ps_view *view);
/* Whether that was the database's fault (try again later) rather than the event's. */
bool ps_view_unavailable(const struct ps_view *view);
/* The next event: rows that are put from here on can be taken back alone by ps_view_undo. */
void ps_view_mark(struct ps_view *view);
void ps_view_undo(struct ps_view *view);
/* Everything of the shard up to this offset is in this transaction. Not taken back by undo. */
void ps_view_advance(struct ps_view *view, uint32_t shard, uint64_t offset);
/* Likewise; mark: of the history in which that offset stands, kept beside it. 0: not known. */
void ps_view_advance_in(struct ps_view *view, uint32_t shard, uint64_t offset, uint32_t mark);
/* Ends the transaction, whatever it returns. RT_E_INVAL: some event of it makes a row that cannot
 * be stored (its sum with what is there overflows): repeat them one by one to find out which. */
RT_NODISCARD rt_err ps_view_commit(struct ps_view *view, struct rt_errinfo *info);
void ps_view_rollback(struct ps_view *view);

/* ---- offsets and who writes which shard ---- */
/* offsets[shard_count] from the database. */
RT_NODISCARD rt_err ps_view_offsets(
	struct ps_view *view, uint64_t *offsets, struct rt_errinfo *info);
/* marks[shard_count]: of the histories in which these offsets stand. */
RT_NODISCARD rt_err ps_view_marks(struct ps_view *view, uint32_t *marks, struct rt_errinfo *info);
/* Says that this instance lives, and divides the shards evenly over those that do: gives up what is
 * beyond its share, takes what is free or whose owner was silent for ttl_ms (by the database's
 * clock). out_mine[shard_count]; out_instances: how many live. Outside a transaction. An instance
 * that does not call it within ttl_ms loses its shards to others; commits for them are then fenced,
 * as they are before the first call. After everybody has called twice nothing moves. RT_E_FENCED:
 * the generation is no longer live. SQLite: there is one instance, which gets all. */
RT_NODISCARD rt_err ps_view_share(struct ps_view *view, uint32_t ttl_ms, bool *out_mine,
	uint32_t *out_instances, struct rt_errinfo *info);
/* Gives up all shards at once. */
RT_NODISCARD rt_err ps_view_leave(struct ps_view *view, struct rt_errinfo *info);
/* Sets the offsets back or forth (reset, skip); clear_tables: with the rows and what is parked. In
 * one transaction. RT_E_FENCED: not all shards are this instance's. */
RT_NODISCARD rt_err ps_view_reset(
	struct ps_view *view, const uint64_t *offsets, bool clear_tables, struct rt_errinfo *info);

/* ---- generations ---- */
/* Of a building one: makes it crash-safe and readable. */
RT_NODISCARD rt_err ps_view_seal(struct ps_view *view, struct rt_errinfo *info);
/* The sealed generation becomes the live one, atomically for readers; the live one is kept, and its
 * writers are fenced. RT_E_AGAIN: it is behind the live one in some shard, where readers would
 * step back. PostgreSQL: the comparison and the swap are one step; SQLite: the live one's writer
 * has to rest meanwhile. */
RT_NODISCARD rt_err ps_view_swap(struct ps_view *view, struct rt_errinfo *info);
/* Likewise, wherever the live one is: it is of another history, so nobody steps back. */
RT_NODISCARD rt_err ps_view_replace(struct ps_view *view, struct rt_errinfo *info);
/* The kept one becomes live again, and the other way round. RT_E_NOTFOUND: none is kept. */
RT_NODISCARD rt_err ps_view_swap_back(
	const struct ps_view_options *options, struct rt_errinfo *info);

/* Bytes that a projection takes in its database. */
struct ps_view_sizes {
	uint64_t live;
	uint64_t old;      /* the kept generation */
	uint64_t building; /* a generation that is being built, or whose build was aborted */
	uint64_t others;   /* all other slots */
};
RT_NODISCARD rt_err ps_view_sizes(
	struct ps_view *view, struct ps_view_sizes *out, struct rt_errinfo *info);
/* Drops the kept generation and what an aborted build has left. RT_E_AGAIN: an instance is building.
 * Call it outside a transaction, on the live generation. */
RT_NODISCARD rt_err ps_view_drop_old(struct ps_view *view, struct rt_errinfo *info);
/* Drops all generations of another slot. The caller has seen that no instance uses that slot. */
RT_NODISCARD rt_err ps_view_drop_slot(struct ps_view *view, uint32_t slot, struct rt_errinfo *info);

/* ---- whose a generation is ---- */
/* The owner is a text that this module stores with a generation and does not interpret. *out is
 * malloc'd, and "" if none was stored. */
RT_NODISCARD rt_err ps_view_owner_get(struct ps_view *view, char **out, struct rt_errinfo *info);
/* Stores owner if the stored one is expected, else returns RT_E_FENCED. expected NULL: any. */
RT_NODISCARD rt_err ps_view_owner_put(
	struct ps_view *view, const char *expected, const char *owner, struct rt_errinfo *info);

/* Where a snapshot stands. Each array has shard_count items and is the caller's; NULL: not wanted. */
struct ps_view_position {
	uint64_t *offsets;
	uint32_t *marks;
	bool *mine; /* the shard belongs to the instance of the reader's options */
};

/* What the live generation of a slot says about itself. */
struct ps_view_probe {
	struct ps_view_position position; /* in: the arrays. Not filled if shard_count differs */
	uint64_t generation;              /* 0: the slot is empty */
	uint32_t shard_count;
	bool in_use; /* another instance writes it, or did so within ttl_ms */
	char *owner; /* malloc'd; NULL if the slot is empty, or on an error */
};
struct ps_view_reader;
/* Looks at the reader's slot and writes nothing. Errors are those of ps_view_query. */
RT_NODISCARD rt_err ps_view_probe(struct ps_view_reader *reader, uint32_t ttl_ms,
	struct ps_view_probe *probe, struct rt_errinfo *info);

/* ---- parked events and settings, of the generation ---- */
struct ps_view_parked {
	uint32_t shard;
	uint64_t offset;
	uint32_t index;
	const char *type, *id;
	uint64_t seq;
	const char *manifest;
	uint32_t version;
	uint64_t time_ms;
	const void *payload;
	size_t payload_size;
	const char *error;
	uint32_t attempts;
	uint64_t parked_ms; /* wall time; 0 when it is parked: now */
};
/* In the transaction, like a row, but not taken back by undo. Parking what is parked already
 * changes its error and attempts. */
RT_NODISCARD rt_err ps_view_park(
	struct ps_view *view, const struct ps_view_parked *parked, struct rt_errinfo *info);
RT_NODISCARD rt_err ps_view_unpark(
	struct ps_view *view, uint32_t shard, uint64_t offset, uint32_t index);
/* In order of shard, offset, index; each is borrowed for the call; false from each stops. */
RT_NODISCARD rt_err ps_view_parked_each(struct ps_view *view,
	bool (*each)(void *arg, const struct ps_view_parked *parked), void *arg,
	struct rt_errinfo *info);
/* Short texts by name ("paused"). Put NULL: removes it. Get: NULL when there is none; free it. Own
 * transactions. They go over to the generation that takes the place of this one. RT_E_FENCED: that
 * has happened. */
RT_NODISCARD rt_err ps_view_setting_put(
	struct ps_view *view, const char *name, const char *value, struct rt_errinfo *info);
RT_NODISCARD rt_err ps_view_setting_get(
	struct ps_view *view, const char *name, char **out, struct rt_errinfo *info);

/* ---- reading ---- */
/* Would the projection's queries run? RT_E_INVAL: info names the first one that would not. */
RT_NODISCARD rt_err ps_view_try_queries(struct ps_view *view, struct rt_errinfo *info);
/* Follows swaps: every query sees one generation, the live one of that moment. */
RT_NODISCARD rt_err ps_view_reader_open(const struct ps_view_options *options,
	struct ps_view_reader **out, struct rt_errinfo *info);
void ps_view_reader_close(struct ps_view_reader *reader);
/* Points the reader at a slot, for the queries that follow. */
void ps_view_reader_move(struct ps_view_reader *reader, uint32_t slot);
/* Makes each later query fill these arrays from its snapshot. NULL: no longer. */
void ps_view_reader_report(struct ps_view_reader *reader, const struct ps_view_position *position);
struct ps_view_row {
	size_t count;
	const char *const *names;
	const struct troupe_value *values;
};
/* Rows of one snapshot, and the offsets it stands at (NULL: not wanted). RT_E_INVAL: SQL or
 * parameters are wrong, RT_E_AGAIN: swapped or busy or no view yet, ask again, RT_E_TIMEOUT: took
 * more than timeout_ms, RT_E_UNAVAILABLE: no connection. `each` returning false ends it early with
 * RT_OK. */
RT_NODISCARD rt_err ps_view_query(struct ps_view_reader *reader, const char *sql,
	const struct troupe_value *parameters, size_t parameter_count, uint32_t timeout_ms,
	bool (*each)(void *arg, const struct ps_view_row *row), void *arg, uint64_t *out_offsets,
	struct rt_errinfo *info);

#endif
