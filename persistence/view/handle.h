/*
 * handle.h - the internals of a view's handle and reader, and the interface through which a
 * database backend manages generations. Private to this directory.
 */
#ifndef PERSISTENCE_VIEW_HANDLE_H
#define PERSISTENCE_VIEW_HANDLE_H

#include "persistence/view/sql.h"
#include "persistence/view/tx.h"

#define PS_SLOT_NAME_MAX 56u

/*   (new) -> BUILDING --seal--> SEALED --swap--> LIVE
 *   (open) -> LIVE               ^ (build, when one was left sealed) */
enum ps_view_phase {
	PS_PHASE_BUILDING,
	PS_PHASE_SEALED,
	PS_PHASE_LIVE
};

struct ps_view {
	const struct ps_view_backend *backend;
	const struct troupe_projection *projection;
	char *url, *instance;
	char name[PS_SLOT_NAME_MAX]; /* of the slot */
	uint32_t shard_count;
	struct ps_view_schema schema;

	uint64_t generation;
	uint64_t instead_of; /* of a build: 0: whatever is live */
	enum ps_view_phase phase;
	enum ps_view_state state;
	struct ps_sql *sql; /* NULL: lost */
	char *dir;          /* SQLite: DIR/NAME */
	int lock;           /* SQLite: the right to write the generation; -1: none */

	bool begun;   /* between begin and commit or rollback */
	bool in_db;   /* and the database's transaction is open: from the first statement on */
	bool spoiled; /* a build that has to be begun anew */
	bool apart;   /* what it replaces is of another history */
	struct troupe_tx tx;
	uint64_t *advanced; /* by shard; 0: not */
	int64_t *marks;     /* likewise, of what advanced, as they are stored */
	uint32_t *moved;    /* shards with advanced != 0 */
	uint32_t moved_count;
};

struct ps_view_reader {
	const struct ps_view_backend *backend;
	char *url, *projection, *instance;
	char name[PS_SLOT_NAME_MAX]; /* of the slot */
	uint32_t slot;
	bool empty; /* the last snapshot failed because the slot has no generation */
	struct ps_view_position report;
	uint32_t shard_count;
	struct ps_sql *sql; /* NULL: not open, or lost */
	uint64_t generation;
	char *dir;      /* SQLite: DIR/NAME */
	uint64_t stamp; /* SQLite: of the CURRENT that was read */
};

struct ps_view_backend {
	enum ps_dialect dialect;
	/* Fills sql, generation, phase; makes the first generation. */
	rt_err (*open)(struct ps_view *view, struct rt_errinfo *info);
	/* The same for the one that is being built. */
	rt_err (*build)(struct ps_view *view, struct rt_errinfo *info);
	/* sql was lost: the same generation again. */
	rt_err (*reopen)(struct ps_view *view, struct rt_errinfo *info);
	void (*close)(struct ps_view *view); /* fine when nothing is open */
	/* In the transaction: offsets of what moved. RT_E_FENCED: a shard is not this instance's,
	 * or the generation neither live nor being built. */
	rt_err (*advance)(struct ps_view *view, struct rt_errinfo *info);
	/* RT_E_FENCED: the generation is no longer live, or no longer this builder's. */
	rt_err (*check)(struct ps_view *view, struct rt_errinfo *info);
	rt_err (*seal)(struct ps_view *view, struct rt_errinfo *info);
	rt_err (*swap)(struct ps_view *view, struct rt_errinfo *info);
	rt_err (*swap_back)(const struct ps_view_options *options, struct rt_errinfo *info);
	rt_err (*sizes)(struct ps_view *view, struct ps_view_sizes *out, struct rt_errinfo *info);
	rt_err (*drop_old)(struct ps_view *view, struct rt_errinfo *info);
	rt_err (*drop_slot)(struct ps_view *view, const char *name, struct rt_errinfo *info);
	/* In a snapshot: does another instance write the generation? */
	rt_err (*in_use)(
		struct ps_view_reader *reader, uint32_t ttl_ms, bool *out, struct rt_errinfo *info);
	/* A transaction on a snapshot of the live generation, in which statements only read and end
	 * at the deadline. RT_E_AGAIN: swapped meanwhile. */
	rt_err (*snapshot)(
		struct ps_view_reader *reader, uint32_t timeout_ms, struct rt_errinfo *info);
	void (*release)(struct ps_view_reader *reader);
};

extern const struct ps_view_backend ps_backend_sqlite, ps_backend_postgres;

/* Of a URL; NULL with RT_E_INVAL in info when it is none. */
const struct ps_view_backend *ps_backend_of(const char *url, struct rt_errinfo *info);

/* "NAME" for slot 0, else "NAME@<slot>". No projection has such a name. */
void ps_view_slot_name(char out[PS_SLOT_NAME_MAX], const char *projection, uint32_t slot);
/* Reads the position of the reader's snapshot. any_layout: the column of marks may be missing. */
rt_err ps_view_read_position(struct ps_view_reader *reader, bool any_layout,
	const struct ps_view_position *position, struct rt_errinfo *info);

/* ---- tables of a generation (meta.c) ---- */
/* A mark with the offset that it is of: programs that do not know marks move the offset alone.
 * 0: none. */
static inline int64_t ps_meta_mark(uint64_t offset, uint32_t mark)
{
	return mark == 0
		       ? 0
		       : (int64_t)((offset & ((UINT64_C(1) << 39) - 1)) << 24 | (mark & 0xffffffu));
}
/* The mark of a row of troupe_offsets; 0 if it is of another offset. */
static inline uint32_t ps_meta_unmark(uint64_t offset, int64_t stored)
{
	uint32_t mark = (uint32_t)(stored & 0xffffff);
	return ps_meta_mark(offset, mark) == stored ? mark : 0;
}
/* Makes them, empty. In a transaction. */
rt_err ps_meta_create(struct ps_view *view, struct rt_errinfo *info);
/* Compares what is there with the projection, migrates when it can, fills view->state. */
rt_err ps_meta_adopt(struct ps_view *view, struct rt_errinfo *info);
/* *out: was made from this very declaration. */
rt_err ps_meta_same(struct ps_view *view, bool *out, struct rt_errinfo *info);
/* Of a build: is the live one still the one to be replaced? */
rt_err ps_view_still_wanted(const struct ps_view *view, uint64_t live, struct rt_errinfo *info);
/* All shards become this instance's: of a build. */
rt_err ps_meta_own(struct ps_view *view, struct rt_errinfo *info);
rt_err ps_meta_offsets(struct ps_sql *sql, const char *table, uint64_t *offsets,
	uint32_t shard_count, struct rt_errinfo *info);
/* RT_E_AGAIN: a shard of the new generation is behind the live one: readers would step back. */
rt_err ps_meta_compare(struct ps_view *view, struct ps_sql *live_sql, const char *live_table,
	struct rt_errinfo *info);

/* Where settings are: the schema with its dot, "" in SQLite. */
struct ps_settings_place {
	struct ps_sql *sql;
	const char *schema;
};
/* What was set in one generation holds in the one that takes its place. */
rt_err ps_meta_carry(const struct ps_settings_place *from, const struct ps_settings_place *to,
	struct rt_errinfo *info);

/* There is a connection, made again when it was lost. */
rt_err ps_view_connect(struct ps_view *view, struct rt_errinfo *info);
/* Of a write: RT_E_INVAL is for what stands in the rows alone; what else the database refuses is
 * its own trouble, RT_E_UNAVAILABLE. */
rt_err ps_view_classify_error(const struct ps_view *view, rt_err err);
/* The database's transaction is open from here on. */
rt_err ps_view_enter(struct ps_view *view, struct rt_errinfo *info);

#endif
