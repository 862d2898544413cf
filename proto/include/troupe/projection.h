/*
 * projection.h - the interface for writing a projection: SQL tables declared as data, and one
 * function that turns an event into changes of their rows.
 *
 * A projection is a constant struct troupe_projection, and its tables are called its view.
 * `project` is called once for each event that passes the filter, in order within an entity and
 * within a shard. It changes rows through the transaction that it is given. The event's offset is
 * stored in the same transaction, so each event takes effect exactly once, even after a crash.
 *
 * The same code runs on SQLite and PostgreSQL. Tables are created from the declared columns, and
 * each column has a merge rule, such as the last value or the sum. The changes of a batch of events
 * are therefore merged in memory first, and each row is written once.
 *
 * Threads: one thread at a time calls project for each instance of the projection. Several
 *          instances may run at once, for different shards.
 * Memory:  all arguments are borrowed for the call. Values are copied.
 * Failure: project returns false after troupe_tx_fail. The event's changes are then discarded, and
 *          the event is retried with backoff. If it keeps failing, on_poison decides: the event is
 *          parked (stored as a dead letter) with the error text, or the projection stops.
 *
 * This header includes no other Troupe header, and is installed as <troupe/projection.h>.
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
	/* A 64-bit integer. Use it for amounts in their smallest unit, for milliseconds, and for
	 * booleans as 0 and 1. */
	TROUPE_INTEGER = 1,
	TROUPE_REAL = 2,
	TROUPE_TEXT = 3, /* UTF-8 text without NUL bytes */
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
		} bytes; /* the value of a TROUPE_TEXT or TROUPE_BLOB */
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
/* Returns a TEXT value for the string, or an SQL null if text is NULL. */
struct troupe_value troupe_text(const char *text);

/* ---- tables ---- */
/* A column's merge rule: what troupe_tx_put stores if a row with the same key already exists. */
enum troupe_rule {
	/* Part of the primary key. Key columns come first in the table, and cannot be REAL. */
	TROUPE_KEY = 1,
	TROUPE_SET = 2, /* the new value replaces the stored one */
	/* Stores the sum, for INTEGER and REAL. An integer overflow fails the event instead of
	 * wrapping. */
	TROUPE_ADD = 3,
	TROUPE_KEEP = 4, /* keeps the first value that is not null */
	TROUPE_MAX = 5,  /* keeps the larger of the two numbers */
	TROUPE_MIN = 6
};
struct troupe_column {
	const char *name; /* must match [a-z][a-z0-9_]{0,47}; NULL ends the list of columns */
	enum troupe_value_type type;
	enum troupe_rule rule;
};
struct troupe_table {
	/* Follows the rules for a column's name. NULL ends the list of tables. */
	const char *name;
	const struct troupe_column *columns; /* at most 64 columns */
	/* NULL-terminated list of indexes, each given by its columns, such as "city, name". NULL if
	 * the table has no indexes. */
	const char *const *indexes;
};

/* ---- writing ---- */
struct troupe_tx;
/* Upserts a row. `values` has one value for each column, in the table's order. If a row with that
 * key exists, it is updated by the rules of its columns. A null sets a SET column to null, and
 * leaves an ADD, MAX or MIN column unchanged. */
bool troupe_tx_put(struct troupe_tx *tx, uint32_t table, const struct troupe_value *values);
/* Deletes a row. `key` has values for the key columns only. Also returns true if there was no such
 * row. */
bool troupe_tx_delete(struct troupe_tx *tx, uint32_t table, const struct troupe_value *key);
/* Reads a row, including this transaction's changes, into out_row: one value for each column, valid
 * until the next call with tx. Returns 1 if the row was found, 0 if there is none, and -1 on
 * failure. The first get of a row costs a database read.
 *
 * If events of several shards change a row, update it through merge rules only: another instance
 * may change the row between this get and the commit. */
int troupe_tx_get(struct troupe_tx *tx, uint32_t table, const struct troupe_value *key,
	struct troupe_value *out_row);
/* Fails the current event with this text, and returns false. After any failure all troupe_tx
 * functions return false (troupe_tx_get returns -1), and the failure need not be reported again. */
bool troupe_tx_fail(struct troupe_tx *tx, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* ---- the projection ---- */
/* A stored event, as it is passed to projections, read models, process managers and event
 * streams. */
struct troupe_view_event {
	const char *type, *id; /* the aggregate type and the entity id */
	uint64_t seq;
	uint32_t shard;
	uint64_t offset;  /* offset of the event's record in the shard's log */
	uint32_t index;   /* index of the event within its record */
	uint64_t time_ms; /* when the command was accepted, in Unix milliseconds */
	const char *manifest;
	uint32_t version;
	const void *payload; /* the event's bytes as stored, without upcasting */
	size_t payload_size;
	/* The decoded event, upcast to its newest version. NULL if the node does not run this
	 * aggregate type, because workers run it or its module is not loaded. Only a projection
	 * with `raw` set gets such events. */
	const ProtobufCMessage *message;
	const uint8_t *command_id;
	size_t command_id_size;
	const char *const *tags;
	size_t tag_count;
	/* The event of a worker's aggregate as JSON, in its stored version and not NUL-terminated.
	 * It is set only if the projection has `raw` set and `message` is NULL. json_size is 0 if
	 * no worker has declared the event. */
	const char *json;
	size_t json_size;
	const char *by; /* name of the token that sent the command; "" if there was none */
	/* The command's metadata as a JSON object; "" if it had none. Read its values with
	 * troupe_metadata of <troupe/metadata.h>. */
	const char *metadata;
	/* If the command was sent together with others: 32 hex digits that all events of that call
	 * share, and how many events the call wrote in all its entities. Otherwise "" and 0. */
	const char *together;
	uint32_t together_events;
};

/* A parameter of a view query. The query's SQL is a single statement that runs on a snapshot. Its
 * parameters $1, $2... are taken by name from a JSON object, and the response is {"rows":[{column:
 * value}...]}. Use the declared table names, and only SQL that both databases understand: see
 * docs/projections.md. */
struct troupe_parameter {
	const char *name; /* NULL ends the list of parameters */
	enum troupe_value_type type;
	const char *fallback; /* the default value as JSON, or NULL if the parameter is required */
};
struct troupe_view_query {
	const char *name; /* NULL ends the list of queries */
	const char *sql;
	const struct troupe_parameter *parameters; /* NULL if the query has no parameters */
};

/* Migrates a view from version - 1 to `version` without replaying the events. `sql` holds
 * statements separated by semicolons. The placeholders {integer} {real} {text} {blob} expand to the
 * database's own column types. */
struct troupe_migration {
	uint32_t version; /* the version after the migration; 0 ends the list */
	const char *sql;
};

/* What happens to an event that keeps failing: it is parked as a dead letter, or the projection
 * stops at it. */
enum troupe_on_poison {
	TROUPE_PARK = 0,
	TROUPE_STOP = 1
};

/* Add this to a projection's `types` to be told of deleted entities
 * (docs/removals-in-consumers.md). For each of them, `project` then gets an event with this
 * manifest and without a message, whatever `tag` is. If this is the only item of `types`, the
 * projection follows all types. */
#define TROUPE_DELETED "$Deleted"
/* Like TROUPE_DELETED, for an entity whose events were erased or redacted. The payload is a JSON
 * object with the lists "seqs" (of these events), "fields" (such as "Placed.address") and
 * "subjects". */
#define TROUPE_CHANGED "$Changed"

struct troupe_projection {
	const char *name; /* must match [a-z][a-z0-9_]{0,31} */
	/* The projection's version, 1 or more. A view of another version is migrated if possible,
	 * and otherwise rebuilt beside the existing one. */
	uint32_t version;
	/* NULL-terminated list of the aggregate types to follow, or NULL for all types. */
	const char *const *types;
	const char *tag; /* only events with this tag; NULL for all events of the types */
	/* If true, `project` also gets events of aggregate types that this node does not run. */
	bool raw;
	enum troupe_on_poison on_poison;
	const struct troupe_table *tables;
	const struct troupe_view_query *queries; /* NULL if the view has no queries */
	/* Migrations in ascending order of version, or NULL if there are none. */
	const struct troupe_migration *migrations;
	bool (*project)(const struct troupe_view_event *event, struct troupe_tx *tx);
};

/* The list of projections in a shared library that is loaded with --module FILE.so. The library
 * exports it as `const struct troupe_projections troupe_projections`, in addition to or instead of
 * troupe_module. */
struct troupe_projections {
	uint32_t abi;                                       /* set this to TROUPE_PROJECTION_ABI */
	const struct troupe_projection *const *projections; /* NULL-terminated list */
};

#ifdef __cplusplus
}
#endif

#endif
