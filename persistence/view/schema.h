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
	PS_WRITE_NEW,    /* the table has no such row */
	PS_WRITE_MERGE,  /* by the rules of the columns */
	PS_WRITE_WHOLE,  /* the row is known: all columns */
	PS_WRITE_DELETE, /* by the key */
	PS_WRITES
};

struct ps_view_table {
	const struct troupe_table *declared;
	uint32_t column_count, key_count;
	/* SQLite: of one row, ?1 is its first column. PostgreSQL: of many, $1 is the array of the
	 * first column's values; of PS_WRITE_NEW the COPY that takes them. */
	char *write[PS_WRITES];
	char *select; /* all columns by $1.. = the key; PostgreSQL locks the row */
	char *probe;  /* all columns of no row: does the table have them? */
	char *clear;
};

struct ps_view_schema {
	enum ps_dialect dialect;
	uint32_t table_count;
	struct ps_view_table *tables;
	char *create;  /* the tables */
	char *indexes; /* their indexes */
	/* Both. It is stored: another one under the same version is a mistake to be told. */
	char *declaration;
};

void ps_schema_init(struct ps_view_schema *schema, enum ps_dialect dialect,
	const struct troupe_projection *projection);
void ps_schema_done(struct ps_view_schema *schema);

/* {integer} {real} {text} {blob} {strict} become the words of the database; malloc'd. */
char *ps_schema_expand(enum ps_dialect dialect, const char *text);

#endif
