/*
 * postgres.h - the PostgreSQL implementation of sql.h. Private to this directory.
 *
 * Each statement is prepared once for each connection. Parameters are sent in binary, and results
 * come back as text.
 */
#ifndef PERSISTENCE_VIEW_POSTGRES_H
#define PERSISTENCE_VIEW_POSTGRES_H

#include <libpq-fe.h>

#include "persistence/view/sql.h"

/* Of array parameters: element type and array type by troupe_value_type. */
struct ps_postgres_type {
	Oid one, array;
};
extern const struct ps_postgres_type ps_postgres_types[5];

/* RT_E_INVAL: the URL is none, or the database is not in UTF-8. RT_E_UNAVAILABLE: no connection.
 * `purpose` is the name that the server's lists show. */
rt_err ps_postgres_connect(
	const char *url, const char *purpose, struct ps_sql **out, struct rt_errinfo *info);

/* The value's bytes as the server wants them; numbers are put into *word. NULL: a null. */
const char *ps_postgres_encode(const struct troupe_value *value, uint64_t *word, int *out_length);

struct ps_postgres_parameters {
	int count;
	const Oid *types;
	const char *const *values;
	const int *lengths; /* binary */
};
/* Begins a statement with parameters as they are, which it copies. When it went well, take has to
 * follow before anything else is asked. */
rt_err ps_postgres_send(struct ps_sql *sql, const char *text,
	const struct ps_postgres_parameters *parameters, struct rt_errinfo *info);
/* Waits for its end; rows go to query->each. */
rt_err ps_postgres_take(struct ps_sql *sql, struct ps_sql_query *query, struct rt_errinfo *info);

/* A COPY FROM STDIN: when it has begun, data follows in pieces of any size, and then its end, which
 * tells what the server thinks of the rows. failure: takes them back; NULL: none. */
rt_err ps_postgres_copy(struct ps_sql *sql, const char *text, struct rt_errinfo *info);
rt_err ps_postgres_copy_data(
	struct ps_sql *sql, const void *data, size_t size, struct rt_errinfo *info);
rt_err ps_postgres_copy_end(struct ps_sql *sql, const char *failure, struct rt_errinfo *info);

/* ---- which generations there are: rows in troupe.generations (postgres_catalog.c) ---- */
#define PS_SCHEMA_MAX 64
/* A transaction in which nobody else changes them. */
rt_err ps_catalog_begin(struct ps_sql *sql, struct rt_errinfo *info);
/* The projection's generation in that state; 0: none. */
rt_err ps_catalog_find(struct ps_sql *sql, const char *projection, const char *state, int64_t *out,
	struct rt_errinfo *info);
rt_err ps_catalog_set_state(struct ps_sql *sql, const char *projection, uint64_t generation,
	const char *state, struct rt_errinfo *info);
/* The schema that holds the tables of a generation. */
void ps_catalog_schema(char out[PS_SCHEMA_MAX], const char *projection, uint64_t generation);
/* Tables without a schema are those of the generation; local: for the transaction. */
rt_err ps_catalog_enter(struct ps_sql *sql, const char *projection, uint64_t generation, bool local,
	struct rt_errinfo *info);

/* In ps_sql_ops. */
rt_err ps_postgres_write(struct ps_sql *sql, const struct ps_view_table *table, enum ps_write how,
	struct ps_write_set_row *const *rows, size_t count, struct rt_errinfo *info);

#endif
