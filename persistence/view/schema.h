/*
 * schema.h - generates the SQL for a projection's declared tables, in either dialect. Private to
 * this directory.
 *
 * Memory: running out of memory here stops the process, since nothing is open yet.
 */
#ifndef PERSISTENCE_VIEW_SCHEMA_H
#define PERSISTENCE_VIEW_SCHEMA_H

#include <troupe/projection.h>

enum ps_dialect {
	PS_SQLITE,
	PS_POSTGRES
};

enum ps_write {
	PS_WRITE_NEW,    /* inserts a row that is known not to exist */
	PS_WRITE_MERGE,  /* upserts a row, merging each column by its rule */
	PS_WRITE_WHOLE,  /* upserts a row, overwriting all columns */
	PS_WRITE_DELETE, /* deletes a row by its key */
	PS_WRITES
};

struct ps_view_table {
	const struct troupe_table *declared;
	uint32_t column_count, key_count;
	/* The statement for each kind of write. In SQLite it writes one row, and ?1 is the first
	 * column. In PostgreSQL it writes many rows, and $1 is the array of the first column's
	 * values; there PS_WRITE_NEW is a COPY. */
	char *write[PS_WRITES];
	char *select; /* selects the row whose key is $1, $2...; PostgreSQL also locks it */
	char *probe;  /* selects no row, but fails if the table lacks a declared column */
};

struct ps_view_schema {
	enum ps_dialect dialect;
	uint32_t table_count;
	struct ps_view_table *tables;
	char *create;  /* the CREATE TABLE statements */
	char *indexes; /* the CREATE INDEX statements */
	/* Both scripts joined. The view stores this text, in order to detect tables that have
	 * changed without a new version. */
	char *declaration;
};

void ps_schema_init(struct ps_view_schema *schema, enum ps_dialect dialect,
	const struct troupe_projection *projection);
void ps_schema_done(struct ps_view_schema *schema);

/* Returns a malloc'd copy of `text` in which {integer}, {real}, {text}, {blob} and {strict} are
 * replaced by the dialect's keywords. */
char *ps_schema_expand(enum ps_dialect dialect, const char *text);

#endif
