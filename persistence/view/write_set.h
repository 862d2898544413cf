/*
 * write_set.h - the rows that a transaction changes, merged in memory by table and key, so that
 * each is written once at commit. Private to this directory.
 *
 * A row is read from the database only if the transaction needs it. In state MERGE, an entry holds
 * changes to merge into the database's row by the columns' rules. In state WHOLE it holds the
 * complete row, and GONE means that there is no row.
 *
 *            put                    put, get       delete
 *   NONE ----------> MERGE ---get-----> WHOLE ----------------> GONE --put--> WHOLE
 *    |                 |                  ^                       ^
 *    +-----get---------|-----there is one-+-- there is none ------+ (from every state by delete)
 *
 * Memory: values are copied into an arena, which reset frees as a whole.
 * Limits: one transaction may use PS_WRITE_SET_BYTES.
 */
#ifndef PERSISTENCE_VIEW_WRITE_SET_H
#define PERSISTENCE_VIEW_WRITE_SET_H

#include "persistence/view/schema.h"
#include "runtime/base/arena.h"
#include "runtime/base/err.h"

#define PS_WRITE_SET_BYTES ((size_t)256 << 20)

enum ps_row_state {
	PS_ROW_NONE,
	PS_ROW_MERGE,
	PS_ROW_WHOLE,
	PS_ROW_GONE
};

struct ps_write_set_row {
	uint64_t hash;
	uint64_t saved; /* the savepoint that was current when the row was last copied for undo */
	enum ps_row_state state;
	bool dirty; /* true if the row must be written; always so in state PS_ROW_MERGE */
	bool fresh; /* true if the database is known to have no row with this key */
	struct troupe_value values[];
};

struct ps_write_set_table {
	const struct ps_view_table *table;
	struct ps_write_set_row **slots; /* open addressing, at most half full */
	size_t slot_count, row_count;
};

struct ps_undo {
	struct ps_write_set_row *row;
	uint32_t column_count;
	enum ps_row_state state;
	bool dirty;
	size_t values; /* index in undo_values of the row's first value */
};

struct ps_write_set {
	struct rt_arena arena;
	struct ps_write_set_table *tables;
	uint32_t table_count;
	uint64_t mark;
	struct ps_undo *undo;
	size_t undo_count, undo_cap;
	struct troupe_value *undo_values;
	size_t undo_value_count, undo_value_cap;
	/* Bloom filter of the keys that the database's tables may contain; NULL unless
	 * ps_write_set_watch is tracking them. */
	uint64_t *seen;
};

void ps_write_set_init(struct ps_write_set *write_set, const struct ps_view_schema *schema);
void ps_write_set_done(struct ps_write_set *write_set);
void ps_write_set_reset(struct ps_write_set *write_set);
/* Declares that the tables are empty and have no other writer. From now on the keys that they may
 * contain are tracked, so a row with any other key is known to be new. */
void ps_write_set_watch(struct ps_write_set *write_set);
void ps_write_set_unwatch(struct ps_write_set *write_set);
/* Sets a savepoint. ps_write_set_undo takes back all changes after it. */
void ps_write_set_mark(struct ps_write_set *write_set);
void ps_write_set_undo(struct ps_write_set *write_set);

/* Returns the entry for a key, and adds an empty one (PS_ROW_NONE) if needed. Returns NULL if out
 * of memory or over PS_WRITE_SET_BYTES. */
struct ps_write_set_row *ps_write_set_row(
	struct ps_write_set *write_set, uint32_t table, const struct troupe_value *key);
/* Saves a row for undo, before it is changed. Returns false if out of memory. */
bool ps_write_set_save(
	struct ps_write_set *write_set, uint32_t table, struct ps_write_set_row *row);
/* Copies the value's bytes into the write set. Returns false if out of memory or over the limit. */
bool ps_write_set_keep(struct ps_write_set *write_set, struct troupe_value *value);

/* Merges `next` into *at by the column's rule. Returns RT_E_TOOLARGE if a sum overflows. */
rt_err ps_write_set_merge(enum troupe_rule rule, struct troupe_value *at, struct troupe_value next);

/* Returns a malloc'd array of the rows that must be written with `how`, sorted by key. Returns NULL
 * with *out_count 0 if there are none, and with *out_count SIZE_MAX if out of memory. */
struct ps_write_set_row **ps_write_set_rows(
	const struct ps_write_set *write_set, uint32_t table, enum ps_write how, size_t *out_count);

#endif
