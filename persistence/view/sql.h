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

struct ps_sql;

/* One statement; $1, $2... are its parameters in both databases. */
struct ps_sql_query {
	const char *text;
	const struct troupe_value *parameters;
	size_t count;
	bool (*each)(void *arg, const struct ps_view_row *row); /* false ends it; NULL: no rows */
	void *arg;
	uint64_t changed; /* out: rows that it inserted, changed or deleted */
};

struct ps_sql_ops {
	const char *begin;  /* of a transaction that will write */
	const char *lock;   /* in it: keeps other instances out; NULL: there are none */
	const char *now_ms; /* the database's clock, as an expression */
	rt_err (*run)(struct ps_sql *sql, struct ps_sql_query *query, struct rt_errinfo *info);
	/* Statements with semicolons, without parameters and rows. */
	rt_err (*script)(struct ps_sql *sql, const char *text, struct rt_errinfo *info);
	rt_err (*write)(struct ps_sql *sql, const struct ps_view_table *table, enum ps_write how,
		struct ps_write_set_row *const *rows, size_t count, struct rt_errinfo *info);
	void (*rollback)(struct ps_sql *sql); /* fine when nothing is open */
	void (*close)(struct ps_sql *sql);
};

struct ps_sql {
	const struct ps_sql_ops *ops;
	bool lost;
	bool blameless; /* the last failure was not for what stands in the rows */
};

static inline rt_err ps_sql_run(
	struct ps_sql *sql, struct ps_sql_query *query, struct rt_errinfo *info)
{
	query->changed = 0;
	return sql->ops->run(sql, query, info);
}

/* Runs a statement that gives no rows. */
static inline rt_err ps_sql_change(struct ps_sql *sql, const char *text,
	const struct troupe_value *values, size_t count, struct rt_errinfo *info)
{
	struct ps_sql_query query = {.text = text, .parameters = values, .count = count};
	return ps_sql_run(sql, &query, info);
}

static inline rt_err ps_sql_script(struct ps_sql *sql, const char *text, struct rt_errinfo *info)
{
	return sql->ops->script(sql, text, info);
}

/* Begins a transaction during which no other instance divides the shards. ps_sql_end has to follow,
 * also after an error. */
static inline rt_err ps_sql_begin_locked(struct ps_sql *sql, struct rt_errinfo *info)
{
	RT_TRY(ps_sql_script(sql, sql->ops->begin, info));
	return sql->ops->lock == NULL ? RT_OK : ps_sql_script(sql, sql->ops->lock, info);
}

/* Ends the transaction: commits when err is RT_OK, else rolls back and returns err. */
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

/* Closes *sql, if there is one, and leaves NULL. */
static inline void ps_sql_close(struct ps_sql **sql)
{
	if (*sql != NULL) {
		(*sql)->ops->close(*sql);
		*sql = NULL;
	}
}

/* The first column of a row that holds an integer; 0: no row. */
rt_err ps_sql_ask(struct ps_sql *sql, const char *text, const struct troupe_value *values,
	size_t count, int64_t *out, struct rt_errinfo *info);

#endif
