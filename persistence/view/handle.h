/*
 * handle.h - the internals of a view's handle and reader, and the interface through which a
 * database backend manages generations. Private to this directory.
 */
#ifndef PERSISTENCE_VIEW_HANDLE_H
#define PERSISTENCE_VIEW_HANDLE_H

#include <sys/queue.h>

#include "persistence/view/sql.h"

/* The row of troupe_view which says that a $Deleted or $Changed event was skipped. */
#define PS_META_SKIPPED "skipped_notice"

#define PS_SLOT_NAME_MAX 56u

/* A new build goes BUILDING --seal--> SEALED --swap--> LIVE. A resumed build may start as SEALED,
 * and ps_view_open starts as LIVE. */
enum ps_view_phase {
	PS_PHASE_BUILDING,
	PS_PHASE_SEALED,
	PS_PHASE_LIVE
};

/* The transaction that a projection's `project` gets (tx.c). */
struct troupe_tx {
	struct ps_write_set write_set;
	struct ps_view *view;
	bool failed;      /* true if an event has failed since the last savepoint */
	bool unavailable; /* True if `failed` was caused by the database, not by the event. */
	char failure[512];
};

struct ps_view {
	const struct ps_view_backend *backend;
	const struct troupe_projection *projection;
	char *url, *instance;
	char name[PS_SLOT_NAME_MAX]; /* the slot's name */
	uint32_t shard_count;
	struct ps_view_schema schema;

	uint64_t generation, created_ms;
	uint64_t instead_of; /* for a build: the live generation to replace; 0 for any */
	enum ps_view_phase phase;
	enum ps_view_state state;
	struct ps_sql *sql; /* NULL after the connection was lost */
	char *dir;          /* SQLite only: DIR/NAME */
	int lock;           /* SQLite only: descriptor of the generation's write lock, or -1 */

	/* SQLite only (committed.c): */
	LIST_ENTRY(ps_view) link;
	/* sum of the offsets at the last commit; 0 while `link` is not in the list of writing
	 * views */
	int64_t committed;
	/* True if a commit after `committed` has returned an error, but may have been stored
	 * anyway. */
	bool is_in_doubt;

	struct rt_errinfo damage; /* see ps_view_damage */
	bool repairs;             /* for a build: true if the live generation is damaged */

	bool begun;   /* true between begin and commit or rollback */
	bool forgets; /* parked events were deleted, but their data may remain in SQLite's WAL */
	bool in_db;   /* true once the first statement has opened the database's transaction */
	bool spoiled; /* true for a build that has failed, and must be restarted */
	/* true if this generation goes live without a check that it has reached the old one's
	 * offsets (ps_view_replace) */
	bool apart;
	struct troupe_tx tx;
	uint64_t *advanced; /* each shard's new offset in this transaction; 0 if unchanged */
	/* For each offset in `advanced`, its history mark (proto/position.h), encoded by
	 * ps_meta_mark. */
	int64_t *marks;
	uint32_t *moved; /* the shards that have a new offset in `advanced` */
	uint32_t moved_count;
};

struct ps_view_reader {
	const struct ps_view_backend *backend;
	char *url, *projection, *instance;
	char name[PS_SLOT_NAME_MAX]; /* the slot's name */
	uint32_t slot;
	bool empty; /* true if the last query failed to start because no generation exists */
	/* True if the last query failed because the live generation's file is missing. */
	bool lacks_file;
	uint32_t shard_count;
	struct ps_sql *sql; /* NULL before the first query, and after the connection was lost */
	uint64_t generation;
	char *dir;      /* SQLite only: DIR/NAME */
	uint64_t stamp; /* SQLite only: changes when the file CURRENT is replaced by a swap */
};

/* Functions without a comment implement the function of view.h with the same name. */
struct ps_view_backend {
	enum ps_dialect dialect;
	/* Opens the live generation, or creates the first one. Sets sql, generation and phase. */
	rt_err (*open)(struct ps_view *view, struct rt_errinfo *info);
	/* Like open, for a new or resumed build. */
	rt_err (*build)(struct ps_view *view, struct rt_errinfo *info);
	/* Reconnects to the same generation after the connection was lost. */
	rt_err (*reopen)(struct ps_view *view, struct rt_errinfo *info);
	void (*close)(struct ps_view *view); /* may be called after a failed open */
	/* Writes the shards' new feed offsets in the open transaction. Returns RT_E_FENCED if this
	 * instance of the projection does not own one of the shards, or the generation is neither
	 * live nor being built. */
	rt_err (*advance)(struct ps_view *view, struct rt_errinfo *info);
	/* Returns RT_E_FENCED if the generation is no longer live, or no longer this builder's. */
	rt_err (*check)(struct ps_view *view, struct rt_errinfo *info);
	rt_err (*seal)(struct ps_view *view, struct rt_errinfo *info);
	rt_err (*swap)(struct ps_view *view, struct rt_errinfo *info);
	rt_err (*swap_back)(const char *url, const char *name, struct rt_errinfo *info);
	rt_err (*sizes)(struct ps_view *view, struct ps_view_sizes *out, struct rt_errinfo *info);
	rt_err (*drop_old)(struct ps_view *view, struct rt_errinfo *info);
	rt_err (*drop_slot)(struct ps_view *view, const char *name, struct rt_errinfo *info);
	/* Sets *out to true if another instance writes the generation. Needs an open snapshot. */
	rt_err (*in_use)(
		struct ps_view_reader *reader, uint32_t ttl_ms, bool *out, struct rt_errinfo *info);
	/* Begins a read-only transaction on the live generation, whose statements time out after
	 * timeout_ms. Returns RT_E_AGAIN if the generation was swapped meanwhile. */
	rt_err (*snapshot)(
		struct ps_view_reader *reader, uint32_t timeout_ms, struct rt_errinfo *info);
	void (*release)(struct ps_view_reader *reader); /* ends the snapshot, if there is one */
};

extern const struct ps_view_backend ps_backend_sqlite, ps_backend_postgres;

/* Returns the backend for a URL, or NULL, with RT_E_INVAL in `info`, if the scheme is unknown. */
const struct ps_view_backend *ps_backend_of(const char *url, struct rt_errinfo *info);

/* Formats a slot's name: "NAME" for slot 0, else "NAME@<slot>", which no projection can have. */
void ps_view_slot_name(char out[PS_SLOT_NAME_MAX], const char *projection, uint32_t slot);

/* ---- the tables of a generation (meta.c) ---- */
/* Packs a position's mark (proto/position.h) and the offset that it belongs to into one SQL
 * integer. Older versions update a view's offset but not its mark, and the packed offset reveals
 * such an outdated mark. Returns 0 if `mark` is 0. */
static inline int64_t ps_meta_mark(uint64_t offset, uint32_t mark)
{
	return mark == 0
		       ? 0
		       : (int64_t)((offset & ((UINT64_C(1) << 39) - 1)) << 24 | (mark & 0xffffffu));
}
/* Decodes what ps_meta_mark has encoded: the mark that identifies the log's history at an offset.
 * Returns 0 if the mark was stored with an offset other than `offset`, and so is outdated. */
static inline uint32_t ps_meta_unmark(uint64_t offset, int64_t stored)
{
	uint32_t mark = (uint32_t)(stored & 0xffffff);
	return ps_meta_mark(offset, mark) == stored ? mark : 0;
}
/* Read or write a value in the table troupe_view. ps_meta_get returns a malloc'd string, or NULL if
 * the row is missing. ps_meta_get_u64 returns 0 for a missing row. */
rt_err ps_meta_get(struct ps_sql *sql, const char *name, char **out, struct rt_errinfo *info);
rt_err ps_meta_set(
	struct ps_sql *sql, const char *name, const char *value, struct rt_errinfo *info);
rt_err ps_meta_get_u64(
	struct ps_sql *sql, const char *name, uint64_t *out, struct rt_errinfo *info);
/* Creates the tables of an empty generation. Needs an open transaction. */
rt_err ps_meta_create(struct ps_view *view, struct rt_errinfo *info);
/* Compares the stored tables with the projection, runs migrations if possible, and sets
 * view->state. */
rt_err ps_meta_adopt(struct ps_view *view, struct rt_errinfo *info);
/* Sets *out to true if the generation was created from exactly this declaration. */
rt_err ps_meta_same(struct ps_view *view, bool *out, struct rt_errinfo *info);
/* `view` is a new generation that is being built, and `live` is the number of the generation that
 * serves queries. Returns RT_E_FENCED if the build was meant to replace a generation other than
 * `live`. */
rt_err ps_view_still_wanted(const struct ps_view *view, uint64_t live, struct rt_errinfo *info);
/* Assigns all shards of a resumed build to this instance. */
rt_err ps_meta_own(struct ps_view *view, struct rt_errinfo *info);

#define PS_SELECT_OFFSETS  "SELECT shard, pos FROM troupe_offsets"
#define PS_SELECT_POSITION "SELECT shard, pos, owner, mark FROM troupe_offsets"
/* Fills the arrays of `out` from `query`, which selects the leading columns of PS_SELECT_POSITION.
 * `instance` and the column `owner` are needed only for out->mine. Without the column `mark`, all
 * marks are 0. Returns RT_E_CORRUPT if a shard has no row. */
rt_err ps_meta_position(struct ps_sql *sql, const char *query, uint32_t shard_count,
	const char *instance, const struct ps_view_position *out, struct rt_errinfo *info);
/* Returns RT_E_AGAIN if the view's generation is behind the live one in any shard, so that readers
 * would see older data after a swap. `live_query` selects the live generation's offsets. */
rt_err ps_meta_compare(struct ps_view *view, struct ps_sql *live_sql, const char *live_query,
	struct rt_errinfo *info);

/* Locates the table troupe_settings of one generation. */
struct ps_settings_place {
	struct ps_sql *sql;
	const char *schema; /* the quoted schema followed by a dot; empty for SQLite */
};
/* Copies the rows of the table troupe_settings from one generation of a view to the generation that
 * replaces it. */
rt_err ps_meta_carry(const struct ps_settings_place *from, const struct ps_settings_place *to,
	struct rt_errinfo *info);

/* ---- the position that was last committed (committed.c) ---- */
/* Return RT_E_CORRUPT if an SQLite view's files have reverted to an earlier commit since the view
 * was opened or written. The reader's transaction must not have read anything yet. */
rt_err ps_committed_check(struct ps_view *view, struct rt_errinfo *info);
rt_err ps_committed_check_reader(struct ps_view_reader *reader, struct rt_errinfo *info);
/* Like ps_sql_end, and remembers the committed position for ps_committed_check. */
rt_err ps_committed_end(struct ps_view *view, rt_err err, struct rt_errinfo *info);
/* Forgets the position that ps_committed_check compares with. Call it before closing the view, and
 * before lowering an offset, which would otherwise look like a lost commit. */
void ps_committed_forget(struct ps_view *view);

/* Makes sure that the view has a connection, and reconnects if it was lost. */
rt_err ps_view_connect(struct ps_view *view, struct rt_errinfo *info);
/* Maps the error of a write. RT_E_INVAL is kept only if a row's values caused it; if the database
 * rejected the write for another reason, the result is RT_E_UNAVAILABLE. */
rt_err ps_view_classify_error(const struct ps_view *view, rt_err err);
/* Opens the database's transaction, unless it is open already. */
rt_err ps_view_enter(struct ps_view *view, struct rt_errinfo *info);

#endif
