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

/* The OIDs of a type and of an array of that type, indexed by enum troupe_value_type. */
struct ps_postgres_type {
	Oid one, array;
};
extern const struct ps_postgres_type ps_postgres_types[5];

/* Connects to a server, with `purpose` as the application_name. Returns RT_E_INVAL if the URL is
 * malformed or the database's encoding is not UTF-8, and RT_E_UNAVAILABLE if connecting fails. */
rt_err ps_postgres_connect(
	const char *url, const char *purpose, struct ps_sql **out, struct rt_errinfo *info);

/* Returns a value in PostgreSQL's binary format, or NULL for an SQL NULL. The bytes of a number are
 * stored in *word. */
const char *ps_postgres_encode(const struct troupe_value *value, uint64_t *word, int *out_length);

struct ps_postgres_parameters {
	int count;
	const Oid *types;
	const char *const *values; /* in binary format */
	const int *lengths;
};
/* Sends a statement and a copy of its parameters, without waiting for the result. After RT_OK, the
 * next call on the connection must be ps_postgres_take. */
rt_err ps_postgres_send(struct ps_sql *sql, const char *text,
	const struct ps_postgres_parameters *parameters, struct rt_errinfo *info);
/* Waits for the statement to finish, and passes its rows to query->each. */
rt_err ps_postgres_take(struct ps_sql *sql, struct ps_sql_query *query, struct rt_errinfo *info);

/* Start a COPY FROM STDIN, send its data in pieces of any size, and end it. Only the end reports
 * whether the server accepted the rows. A `failure` other than NULL aborts the COPY. */
rt_err ps_postgres_copy(struct ps_sql *sql, const char *text, struct rt_errinfo *info);
rt_err ps_postgres_copy_data(
	struct ps_sql *sql, const void *data, size_t size, struct rt_errinfo *info);
rt_err ps_postgres_copy_end(struct ps_sql *sql, const char *failure, struct rt_errinfo *info);

/* Implements `write` of struct ps_sql_ops. */
rt_err ps_postgres_write(struct ps_sql *sql, const struct ps_view_table *table, enum ps_write how,
	struct ps_write_set_row *const *rows, size_t count, struct rt_errinfo *info);

#endif
