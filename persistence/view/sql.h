/*
 * sql.h - the interface of one connection to a view's database. SQLite and PostgreSQL each
 * implement it, so that the rest of the code is shared. Private to this directory.
 *
 * Failure: after an error inside a transaction, the caller must roll back. If `lost` is set, the
 *          connection is gone or the file's content is unknown, and only close may be called.
 */
#ifndef PERSISTENCE_VIEW_SQL_H
#define PERSISTENCE_VIEW_SQL_H

#include "persistence/view/view.h"
#include "persistence/view/write_set.h"
#include "runtime/base/bytes.h"

struct ps_sql;

/* One statement. Its parameters are $1, $2 and so on, in both databases. */
struct ps_sql_query {
	const char *text;
	const struct troupe_value *parameters;
	size_t count;
	/* Called for each row, and returns false to stop. NULL discards the rows. */
	bool (*each)(void *arg, const struct ps_view_row *row);
	void *arg;
	uint64_t changed; /* output: the number of rows inserted, updated or deleted */
};

struct ps_sql_ops {
	const char *begin; /* the statement that begins a write transaction */
	const char *purge; /* the statement that drops old versions of rows from files, or NULL */
	/* The statement that locks other instances out until the transaction ends; NULL if the
	 * database allows only one instance. */
	const char *lock;
	const char *now_ms; /* an SQL expression for the database's clock, in Unix milliseconds */
	rt_err (*run)(struct ps_sql *sql, struct ps_sql_query *query, struct rt_errinfo *info);
	/* Runs statements separated by semicolons, without parameters. Rows are discarded. */
	rt_err (*script)(struct ps_sql *sql, const char *text, struct rt_errinfo *info);
	rt_err (*write)(struct ps_sql *sql, const struct ps_view_table *table, enum ps_write how,
		struct ps_write_set_row *const *rows, size_t count, struct rt_errinfo *info);
	void (*rollback)(struct ps_sql *sql); /* does nothing if no transaction is open */
	void (*close)(struct ps_sql *sql);
};

struct ps_sql {
	const struct ps_sql_ops *ops;
	bool lost;
	bool blameless; /* true if the last failure was not caused by the values in a row */
	struct rt_errinfo *damage; /* SQLite only: if not NULL, receives each RT_E_CORRUPT error */
};

static inline rt_err ps_sql_run(
	struct ps_sql *sql, struct ps_sql_query *query, struct rt_errinfo *info)
{
	query->changed = 0;
	return sql->ops->run(sql, query, info);
}

/* Runs a statement that returns no rows. */
static inline rt_err ps_sql_change(struct ps_sql *sql, const char *text,
	const struct troupe_value *values, size_t count, struct rt_errinfo *info)
{
	struct ps_sql_query query = {.text = text, .parameters = values, .count = count};
	return ps_sql_run(sql, &query, info);
}

/* Runs a query without parameters, and passes its rows to `each`. */
static inline rt_err ps_sql_each(struct ps_sql *sql, const char *text,
	bool (*each)(void *arg, const struct ps_view_row *row), void *arg, struct rt_errinfo *info)
{
	return ps_sql_run(
		sql, &(struct ps_sql_query){.text = text, .each = each, .arg = arg}, info);
}

static inline rt_err ps_sql_script(struct ps_sql *sql, const char *text, struct rt_errinfo *info)
{
	return sql->ops->script(sql, text, info);
}

/* Formats a script of at most 255 bytes, and runs it. Nothing is escaped, so the arguments must be
 * numbers or validated names. */
rt_err ps_sql_printf(struct ps_sql *sql, struct rt_errinfo *info, const char *format, ...)
	RT_PRINTF(3, 4);

/* Begins a transaction that locks out the other processes that share the view, so that none of them
 * reassigns shards meanwhile. The caller must call ps_sql_end, even after an error. */
static inline rt_err ps_sql_begin_locked(struct ps_sql *sql, struct rt_errinfo *info)
{
	RT_TRY(ps_sql_script(sql, sql->ops->begin, info));
	return sql->ops->lock == NULL ? RT_OK : ps_sql_script(sql, sql->ops->lock, info);
}

/* Commits the transaction if err is RT_OK. Otherwise rolls it back, and returns err. */
static inline rt_err ps_sql_end(struct ps_sql *sql, rt_err err, struct rt_errinfo *info)
{
	if (err == RT_OK) {
		err = ps_sql_script(sql, "COMMIT", info);
	}
	if (err != RT_OK) {
		sql->ops->rollback(sql);
	}
	return err;
}

/* Closes *sql unless it is NULL, and sets it to NULL. */
static inline void ps_sql_close(struct ps_sql **sql)
{
	if (*sql != NULL) {
		(*sql)->ops->close(*sql);
		*sql = NULL;
	}
}

static inline void ps_sql_close_if_lost(struct ps_sql **sql)
{
	if (*sql != NULL && (*sql)->lost) {
		ps_sql_close(sql);
	}
}

/* Runs a query for a single integer. *out is 0 if there is no row. */
rt_err ps_sql_ask(struct ps_sql *sql, const char *text, const struct troupe_value *values,
	size_t count, int64_t *out, struct rt_errinfo *info);
/* Runs a query for a single text, with `parameter` as $1 unless that is NULL. *out is malloc'd, or
 * NULL if there is no row. */
rt_err ps_sql_ask_text(struct ps_sql *sql, const char *text, const char *parameter, char **out,
	struct rt_errinfo *info);
/* Returns a malloc'd, NUL-terminated copy of a row's text value. */
char *ps_sql_string(const struct troupe_value *value);

/* Returns true if a row's text value is not NULL and equals `text`. */
static inline bool ps_sql_text_is(const struct troupe_value *value, const char *text)
{
	return value->type != TROUPE_NULL &&
	       rt_bytes_is(rt_bytes_of(value->bytes.data, value->bytes.size), text);
}

#endif
