/*
 * projection.h - what the author of a read model writes: its tables as data, and one function that
 * turns an event into changes of them.
 *
 * A projection is a struct troupe_projection of constants. `project` is called once for each event
 * that passes the filter, in order within an entity and within a shard, and changes rows through
 * the transaction it is given; the offset of the event is stored in the same transaction, so each
 * event has its effect exactly once, whatever crashes. The same text runs on SQLite and PostgreSQL:
 * tables are made from their columns, and rows are written by rules per column, so that a batch of
 * events is folded in memory first (the last value, the sum) and written once per row.
 *
 * Threads: project is called by one thread at a time per instance; instances of one projection may
 *          run at once, for different shards.
 * Memory:  all that is passed in is borrowed for the call; values are copied.
 * Failure: project returns false after troupe_tx_fail: nothing of the event is kept, it is tried
 *          again with back-off, then parked with that text, or the projection stops (on_poison).
 *
 * This header includes nothing of Troupe and is installed as <troupe/projection.h>.
 */
#ifndef TROUPE_PROJECTION_H
#define TROUPE_PROJECTION_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define TROUPE_PROJECTION_ABI 1u

/* ---- values ---- */
enum troupe_value_type {
	TROUPE_NULL = 0,
	TROUPE_INTEGER = 1, /* 64 bits: amounts in the smallest unit, milliseconds, 0 and 1 */
	TROUPE_REAL = 2,
	TROUPE_TEXT = 3, /* UTF-8 without zero bytes */
	TROUPE_BLOB = 4
};
struct troupe_value {
	enum troupe_value_type type;
	union {
		int64_t integer;
		double real;
		struct {
			const void *data;
			size_t size;
		} bytes; /* TEXT and BLOB */
	};
};
static inline struct troupe_value troupe_integer(int64_t value)
{
	return (struct troupe_value){.type = TROUPE_INTEGER, .integer = value};
}
static inline struct troupe_value troupe_real(double value)
{
	return (struct troupe_value){.type = TROUPE_REAL, .real = value};
}
static inline struct troupe_value troupe_bytes(
	enum troupe_value_type type, const void *data, size_t size)
{
	return (struct troupe_value){.type = type, .bytes = {data, size}};
}
struct troupe_value troupe_text(const char *text); /* NULL: a null */

/* ---- tables ---- */
enum troupe_rule {       /* what a column becomes when a row of this key is there already */
	TROUPE_KEY = 1,  /* the row's identity; one column or several, the first ones; not REAL */
	TROUPE_SET = 2,  /* the new value */
	TROUPE_ADD = 3,  /* the sum: INTEGER (wraps never: an overflow fails the event) and REAL */
	TROUPE_KEEP = 4, /* the first value that is not null stays */
	TROUPE_MAX = 5,  /* the larger one, of numbers */
	TROUPE_MIN = 6
};
struct troupe_column {
	const char *name; /* [a-z][a-z0-9_]{0,47}; NULL ends the table */
	enum troupe_value_type type;
	enum troupe_rule rule;
};
struct troupe_table {
	const char *name;                    /* as a column's; NULL ends the list */
	const struct troupe_column *columns; /* at most 64 */
	const char *const *indexes; /* columns of each, "city, name"; ends with NULL; NULL: none */
};

/* ---- writing ---- */
struct troupe_tx;
/* A value for each column, in the table's order. Inserts the row, or changes the one with that key
 * by the rules of its columns. A null for a SET column sets it to null; for ADD, MAX and MIN it
 * changes nothing. */
bool troupe_tx_put(struct troupe_tx *tx, uint32_t table, const struct troupe_value *values);
/* The key's columns only. True as well when there was no such row. */
bool troupe_tx_delete(struct troupe_tx *tx, uint32_t table, const struct troupe_value *key);
/* The row as this transaction left it, one value for each column, borrowed until the next call with
 * tx. It costs a read of the database the first time. A row that events of several shards change is
 * changed by rules alone: between a get and the commit another instance may change it too.
 * 1: found, 0: there is none, -1: failed. */
int troupe_tx_get(struct troupe_tx *tx, uint32_t table, const struct troupe_value *key,
	struct troupe_value *out_row);
/* All return false (-1) after a failure, which need not be told again; returns false. */
bool troupe_tx_fail(struct troupe_tx *tx, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* ---- the projection ---- */
struct troupe_view_event {
	const char *type, *id; /* of the aggregate, of the entity */
	uint64_t seq;
	uint32_t shard;
	uint64_t offset;  /* of the event's record in the shard */
	uint32_t index;   /* of the event among those of its record */
	uint64_t time_ms; /* Unix milliseconds when it was accepted */
	const char *manifest;
	uint32_t version;
	const void *payload; /* as stored */
	size_t payload_size;
	/* Of the newest version; NULL when the node has no aggregate of that type (workers run it, or its module is
	 * not loaded): then only a projection with `raw` set is given the event. */
	const ProtobufCMessage *message;
	const uint8_t *command_id;
	size_t command_id_size;
	const char *const *tags;
	size_t tag_count;
	/* For a projection with `raw`, where message is NULL: an event of workers as JSON text of its
	 * stored version, not ended by a NUL. Size 0: no worker declared it. */
	const char *json;
	size_t json_size;
	const char *by; /* the name of the token that caused it; "": there was none */
};

/* A question to the view. The SQL runs on a snapshot, alone; $1, $2... are its parameters, taken
 * from a JSON object by name; the answer is {"rows":[{column: value}...]}. Only what both databases
 * understand: see docs/projections.md. Tables are named as declared. */
struct troupe_parameter {
	const char *name; /* NULL ends the list */
	enum troupe_value_type type;
	const char *fallback; /* as JSON, when the question has none; NULL: it must have one */
};
struct troupe_view_query {
	const char *name; /* NULL ends the list */
	const char *sql;
	const struct troupe_parameter *parameters; /* NULL: none */
};

/* From version - 1 to version without reading the events anew. Statements with semicolons; the
 * types {integer} {real} {text} {blob} stand for the database's own. */
struct troupe_migration {
	uint32_t version; /* 0 ends the list */
	const char *sql;
};

enum troupe_on_poison {
	TROUPE_PARK = 0,
	TROUPE_STOP = 1
};

struct troupe_projection {
	const char *name; /* [a-z][a-z0-9_]{0,31} */
	uint32_t version; /* 1 or more; a view of another version is migrated, else rebuilt beside
			     it */
	const char *const *types; /* aggregate types, ends with NULL; NULL: all */
	const char *tag;          /* NULL: all events of them */
	bool raw;                 /* also events whose type this node does not know */
	enum troupe_on_poison on_poison;
	const struct troupe_table *tables;
	const struct troupe_view_query *queries;   /* NULL: none */
	const struct troupe_migration *migrations; /* ascending; NULL: none */
	bool (*project)(const struct troupe_view_event *event, struct troupe_tx *tx);
};

/* What a module (--module FILE.so) exports as `const struct troupe_projections troupe_projections`,
 * beside or instead of troupe_module. */
struct troupe_projections {
	uint32_t abi;                                       /* TROUPE_PROJECTION_ABI */
	const struct troupe_projection *const *projections; /* ends with NULL */
};

#ifdef __cplusplus
}
#endif

#endif
