/*
 * view.h - the view of one projection, in SQLite or PostgreSQL: its tables, and for each shard the
 * offset up to which they reflect the events. Rows and offsets change in the same transaction.
 *
 * A view has generations, which are complete copies of its tables. One generation is live and
 * serves queries. Another may be built beside it from the first event, and then replaces it
 * atomically (ps_view_swap). The previous live generation is kept until the next build starts, so
 * that it can be swapped back.
 *
 *   SQLite      DIR/NAME/view-<n>.db, and a file CURRENT with the live generation's number. A lock
 *               lets only one handle write and checkpoint a file; any number may read.
 *   PostgreSQL  the schema NAME_<n>, and a row in troupe.generations. Several processes (instances)
 *               may write, each for its own shards.
 *
 * Clusters with different histories may use one database, as in a trial restore. Each cluster then
 * has a slot with its own generations. Slot 0 is named NAME, and the others NAME@1, NAME@2 and so
 * on.
 *
 * Threads:    one thread at a time may use a handle. Handles are independent.
 * Blocking:   all functions block, so they are for projection threads, never for shard threads.
 * Durability: a commit survives a killed process. A power cut may undo the last commits, rows and
 *             offsets together, and their events are then read from the log again.
 * Failure:    after RT_E_IO the handle stays usable, and reconnects at the next begin, offsets or
 *             share call. The transaction's outcome is then unknown, so read the offsets again.
 *             After any other error the transaction is discarded. RT_E_FENCED means that another
 *             instance has taken one of the shards, or another generation is live: call
 *             ps_view_share or reopen. RT_E_AGAIN means a deadlock or a busy database: retry.
 *             RT_E_UNAVAILABLE means no connection, or that nothing can be written now.
 *             RT_E_NOSPACE means a full disk, and RT_E_INVAL a row that cannot be stored.
 */
#ifndef PERSISTENCE_VIEW_VIEW_H
#define PERSISTENCE_VIEW_VIEW_H

#include <troupe/projection.h>

#include "runtime/base/err.h"

#define PS_VIEW_SLOTS 8u

struct ps_view;

struct ps_view_options {
	const char *url; /* "sqlite:DIR", or a libpq URL "postgresql://..." */
	const struct troupe_projection *projection;
	uint32_t shard_count;
	/* This instance's name, unique among the instances that divide the shards. */
	const char *instance;
	/* When building a new generation: the live generation that it is meant to replace; 0 for
	 * any. */
	uint64_t instead_of;
	uint32_t slot; /* selects this cluster's set of generations; below PS_VIEW_SLOTS */
	/* Used when a new generation is built: true if the live generation is damaged. The file
	 * CURRENT, which names the live generation, may then be damaged too. */
	bool repairs;
};

/* Validates a projection's names, columns and rules. Returns RT_E_INVAL, with the reason in
 * `info`. */
rt_err ps_view_check(const struct troupe_projection *projection, struct rt_errinfo *info);

/* Returns true if the URL names files on this machine, rather than a database server. */
bool ps_view_is_on_disk(const char *url);
/* Returns the free bytes on the disk that holds the view's files, or UINT64_MAX if that is unknown,
 * as for a database server. */
uint64_t ps_view_free_bytes(const char *url);

/* ---- opening ---- */
enum ps_view_state {
	/* The view has the projection's version, possibly after being created or migrated. */
	PS_VIEW_READY,
	/* The view has an older version, and no migrations lead to the current one. It can be
	 * queried but not written, so a new generation must be built. */
	PS_VIEW_OLDER,
	/* The view has a version that this program does not know. It can be queried but not
	 * written. */
	PS_VIEW_NEWER
};
/* Opens the live generation, creating it if there is none. Returns RT_E_INVAL for an invalid URL, a
 * different number of shards, different tables under the same version, or a failed migration;
 * RT_E_UNAVAILABLE if there is no connection; RT_E_CORRUPT if the file is damaged or not a view;
 * and RT_E_AGAIN if another handle has the SQLite file open for writing. */
rt_err ps_view_open(const struct ps_view_options *options, struct ps_view **out,
	enum ps_view_state *out_state, struct rt_errinfo *info);
/* Opens a generation to build, and drops the previous live generation, which was kept for swapping
 * back. The build is either new and empty, or resumes an earlier one with the same declared tables,
 * so read its offsets. This instance owns all its shards. Until ps_view_seal, writes are fast but
 * not crash-safe, and there are no indexes: a crash restarts the build, while an orderly close
 * keeps it.
 *
 * Returns RT_E_AGAIN if another instance is building or has that previous generation open, and
 * RT_E_FENCED if the live generation is not `instead_of`. */
rt_err ps_view_build(
	const struct ps_view_options *options, struct ps_view **out, struct rt_errinfo *info);
/* Closes the view, and rolls back an open transaction. Does nothing if view is NULL. */
void ps_view_close(struct ps_view *view);
uint64_t ps_view_generation(const struct ps_view *view);
/* Returns the generation's creation time in Unix ms, or 0 if an older Troupe created it. */
uint64_t ps_view_created_ms(const struct ps_view *view);

/* ---- damage, in SQLite ---- */
/* Returns the last damage that the handle has found in its file: the code RT_E_CORRUPT, and a text
 * that names the file. The code is RT_OK if no damage was found. */
const struct rt_errinfo *ps_view_damage(const struct ps_view *view);
/* Verifies the checksums of the live generation's next `pages` pages. Call it outside a
 * transaction. If a checksum fails, verifies the whole file to confirm the damage, and returns
 * false. */
bool ps_view_scrub(struct ps_view *view, uint32_t pages);
/* Reads the whole live generation in `dir`, which is DIR/NAME. Returns RT_E_CORRUPT if it is
 * damaged, and RT_E_NOTFOUND if none exists. *out_checked is true if its pages have checksums. */
rt_err ps_view_verify(const char *dir, bool *out_checked, struct rt_errinfo *info);

/* ---- writing ---- */
/* Starts a transaction. The database's own transaction is opened lazily, by the first statement or
 * the commit. Returns RT_E_UNAVAILABLE if there is no connection, RT_E_VERSION if the view is not
 * PS_VIEW_READY, and RT_E_IO for a build that must be restarted. */
rt_err ps_view_begin(struct ps_view *view, struct rt_errinfo *info);
/* Returns the transaction to pass to the projection's `project`. It is valid until commit or
 * rollback. */
struct troupe_tx *ps_view_tx(struct ps_view *view);
/* Returns the error that troupe_tx_fail or the database reported since the last ps_view_mark, or
 * NULL. ps_view_undo does not clear it. */
const char *ps_view_failure(const struct ps_view *view);
/* Returns true if the current failure was caused by the database, so that a later retry may work,
 * rather than by the event. */
bool ps_view_unavailable(const struct ps_view *view);
/* Sets a savepoint before the next event. ps_view_undo takes back only the row changes after it. */
void ps_view_mark(struct ps_view *view);
void ps_view_undo(struct ps_view *view);
/* Records that this transaction includes all of the shard's events up to `offset`. `mark` is the
 * offset's history mark (proto/position.h), or 0 if that is unknown. ps_view_undo does not take
 * this back. */
void ps_view_advance(struct ps_view *view, uint32_t shard, uint64_t offset, uint32_t mark);
/* Commits. The transaction ends whatever the result is. RT_E_INVAL means that some event produced a
 * row that cannot be stored, as when a sum overflows; retry the events one by one to find it. */
rt_err ps_view_commit(struct ps_view *view, struct rt_errinfo *info);
void ps_view_rollback(struct ps_view *view);

/* ---- offsets, and the assignment of shards to instances ---- */
/* Reads each shard's stored offset from the database into an array of shard_count items. */
rt_err ps_view_offsets(struct ps_view *view, uint64_t *offsets, struct rt_errinfo *info);
/* Reads the history mark of each shard's stored offset into an array of shard_count items. */
rt_err ps_view_marks(struct ps_view *view, uint32_t *marks, struct rt_errinfo *info);
/* Renews this instance's heartbeat, and rebalances the shards evenly among the live instances. The
 * instance gives up shards beyond its share, and takes shards that are free or whose owner has been
 * silent for ttl_ms by the database's clock. out_mine gets shard_count flags, and *out_instances
 * the number of live instances. Call it outside a transaction.
 *
 * An instance that does not call it within ttl_ms loses its shards. Its commits for them are then
 * fenced, as they are before the first call. The assignment is stable once every instance has
 * called twice. With SQLite there is a single instance, which gets all shards. Returns RT_E_FENCED
 * if the generation is no longer live. */
rt_err ps_view_share(struct ps_view *view, uint32_t ttl_ms, bool *out_mine, uint32_t *out_instances,
	struct rt_errinfo *info);
/* Immediately gives up all shards that this instance (one of the view's writing processes) owns. */
rt_err ps_view_leave(struct ps_view *view, struct rt_errinfo *info);
/* Moves the stored offsets backward or forward in one transaction, for a reset or a skip. With
 * clear_tables it also deletes all rows and parked events. Returns RT_E_FENCED unless this instance
 * owns all shards. */
rt_err ps_view_reset(
	struct ps_view *view, const uint64_t *offsets, bool clear_tables, struct rt_errinfo *info);

/* ---- generations ---- */
/* Finishes a generation that is being built: makes it crash-safe and readable. */
rt_err ps_view_seal(struct ps_view *view, struct rt_errinfo *info);
/* Makes the sealed generation live, atomically for readers. The old live generation is kept, and
 * its writers are fenced. Returns RT_E_AGAIN if the new generation is behind the live one in any
 * shard, because readers would see older data. In PostgreSQL the comparison and the swap are
 * atomic; with SQLite the live generation's writer must pause meanwhile. */
rt_err ps_view_swap(struct ps_view *view, struct rt_errinfo *info);
/* Like ps_view_swap, but does not check that the new generation has caught up with the live one.
 * Use it if the live generation is damaged, or was built from a log that has since diverged, as
 * after a restore. Rows of the old generation's table troupe_settings that cannot be read are not
 * carried over. */
rt_err ps_view_replace(struct ps_view *view, struct rt_errinfo *info);
/* Makes the previous live generation live again. Returns RT_E_NOTFOUND if none was kept. */
rt_err ps_view_swap_back(const struct ps_view_options *options, struct rt_errinfo *info);

/* The bytes that a projection's generations occupy in its database. */
struct ps_view_sizes {
	uint64_t live;
	uint64_t old;      /* the previous live generation, kept for swapping back */
	uint64_t building; /* a generation that is being built, or whose build was aborted */
	uint64_t others;   /* all other slots */
};
rt_err ps_view_sizes(struct ps_view *view, struct ps_view_sizes *out, struct rt_errinfo *info);
/* Drops the previous live generation, and the remains of an aborted build. Returns RT_E_AGAIN if an
 * instance is building. Call it outside a transaction, on the live generation. */
rt_err ps_view_drop_old(struct ps_view *view, struct rt_errinfo *info);
/* Drops all generations of another slot, which holds another cluster's copy of the view. The caller
 * must have checked that no instance uses it. */
rt_err ps_view_drop_slot(struct ps_view *view, uint32_t slot, struct rt_errinfo *info);

/* ---- the owner of a generation ---- */
/* Reads the generation's owner, a text that this module stores but does not interpret. *out is
 * malloc'd, and "" if no owner was stored. */
rt_err ps_view_owner_get(struct ps_view *view, char **out, struct rt_errinfo *info);
/* Compare-and-set: stores `owner` if the stored owner equals `expected`, or if `expected` is NULL.
 * Otherwise returns RT_E_FENCED. */
rt_err ps_view_owner_put(
	struct ps_view *view, const char *expected, const char *owner, struct rt_errinfo *info);

/* The feed position of a database snapshot. The caller provides each array, with shard_count items,
 * or NULL if it does not want that array. */
struct ps_view_position {
	uint64_t *offsets;
	uint32_t *marks;
	/* True for each shard whose events are applied by the projection instance named in the
	 * reader's options. */
	bool *mine;
};

/* What ps_view_probe finds out about the live generation of one slot (one cluster's copy). */
struct ps_view_probe {
	/* The caller provides the arrays. They are not filled if the view was built for another
	 * number of shards than the reader's. */
	struct ps_view_position position;
	uint64_t generation; /* the live generation; 0 if the slot is empty */
	uint32_t shard_count;
	bool in_use; /* true if another instance is writing the generation, or did within ttl_ms */
	char *owner; /* as from ps_view_owner_get; NULL if the slot is empty or on an error */
};
struct ps_view_reader;
/* Inspects the reader's slot without writing anything. Errors are those of ps_view_query. */
rt_err ps_view_probe(struct ps_view_reader *reader, uint32_t ttl_ms, struct ps_view_probe *probe,
	struct rt_errinfo *info);

/* ---- a generation's parked events (dead letters) and settings ---- */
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
	/* When the event was parked, by the wall clock. Pass 0 to ps_view_park for the current
	 * time. */
	uint64_t parked_ms;
};
/* Parks an event as part of the current transaction; ps_view_undo does not take it back. Parking an
 * event again updates its error and attempts. */
rt_err ps_view_park(
	struct ps_view *view, const struct ps_view_parked *parked, struct rt_errinfo *info);
rt_err ps_view_unpark(struct ps_view *view, uint32_t shard, uint64_t offset, uint32_t index);
/* Drops an entity's parked event `seq`, or all its parked events if seq is 0, in the open
 * transaction. Parked $Deleted and $Changed notices stay. The commit then also clears old pages out
 * of SQLite's write-ahead log, unless a query is reading them. */
rt_err ps_view_forget(struct ps_view *view, const char *type, const char *id, uint64_t seq,
	struct rt_errinfo *info);
/* Records in the open transaction that the projection has skipped a $Deleted or $Changed event, so
 * its tables may still hold deleted or erased data. The flag stays until a reset empties them. */
rt_err ps_view_note_skipped(struct ps_view *view, struct rt_errinfo *info);
rt_err ps_view_has_skipped(struct ps_view *view, bool *out, struct rt_errinfo *info);
/* Passes each parked event to `each`, ordered by shard, offset and index. The event is borrowed for
 * the call, and `each` returns false to stop. */
rt_err ps_view_parked_each(struct ps_view *view,
	bool (*each)(void *arg, const struct ps_view_parked *parked), void *arg,
	struct rt_errinfo *info);
/* Store and read short named settings, such as "paused", each in its own transaction. Putting NULL
 * removes a setting. ps_view_setting_get returns a string that the caller frees, or NULL if it is
 * unset. A swap copies settings to the new generation, and later puts to the old generation return
 * RT_E_FENCED. */
rt_err ps_view_setting_put(
	struct ps_view *view, const char *name, const char *value, struct rt_errinfo *info);
rt_err ps_view_setting_get(
	struct ps_view *view, const char *name, char **out, struct rt_errinfo *info);

/* ---- reading ---- */
/* Checks that the database accepts the projection's declared queries. Returns RT_E_INVAL, and names
 * the first bad query in `info`. */
rt_err ps_view_try_queries(struct ps_view *view, struct rt_errinfo *info);
/* Opens a handle for queries. It follows swaps: each query sees exactly the generation that is live
 * at that moment. */
rt_err ps_view_reader_open(const struct ps_view_options *options, struct ps_view_reader **out,
	struct rt_errinfo *info);
void ps_view_reader_close(struct ps_view_reader *reader);
/* Makes the reader use another slot for later queries. */
void ps_view_reader_move(struct ps_view_reader *reader, uint32_t slot);
struct ps_view_row {
	size_t count;
	const char *const *names;
	const struct troupe_value *values;
};
/* Runs a query on one snapshot, and passes each row to `each`, which may return false to end it
 * early with RT_OK. The arrays of out_position, unless that is NULL, get the snapshot's position.
 * Returns RT_E_INVAL for bad SQL or parameters; RT_E_AGAIN if the view was swapped, is busy or does
 * not exist yet, so the caller should retry; RT_E_TIMEOUT after timeout_ms; and RT_E_UNAVAILABLE if
 * there is no connection. */
rt_err ps_view_query(struct ps_view_reader *reader, const char *sql,
	const struct troupe_value *parameters, size_t parameter_count, uint32_t timeout_ms,
	bool (*each)(void *arg, const struct ps_view_row *row), void *arg,
	const struct ps_view_position *out_position, struct rt_errinfo *info);

#endif
