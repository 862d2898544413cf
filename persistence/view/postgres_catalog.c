/*
 * postgres_catalog.c - reads and updates troupe.generations, the list of generations in PostgreSQL.
 */

#include "persistence/view/postgres.h"

rt_err ps_catalog_set_state(struct ps_sql *sql, const char *projection, uint64_t generation,
	const char *state, struct rt_errinfo *info)
{
	struct troupe_value values[] = {
		troupe_text(projection), troupe_integer((int64_t)generation), troupe_text(state)};
	return ps_sql_change(sql,
		"INSERT INTO troupe.generations (projection, generation, state) "
		"VALUES ($1, $2, $3) ON CONFLICT (projection, generation) "
		"DO UPDATE SET state = excluded.state",
		values, 3, info);
}

rt_err ps_catalog_find(struct ps_sql *sql, const char *projection, const char *state, int64_t *out,
	struct rt_errinfo *info)
{
	struct troupe_value values[] = {troupe_text(projection), troupe_text(state)};
	return ps_sql_ask(sql,
		"SELECT generation FROM troupe.generations WHERE projection = $1 AND state = $2",
		values, 2, out, info);
}

rt_err ps_catalog_enter(struct ps_sql *sql, const char *projection, uint64_t generation, bool local,
	struct rt_errinfo *info)
{
	return ps_sql_printf(sql, info, "SET %s search_path TO " PS_SCHEMA,
		local ? "LOCAL" : "SESSION", projection, generation);
}

static rt_err catalog_make(struct ps_sql *sql, struct rt_errinfo *info)
{
	int64_t there = 0;
	RT_TRY(ps_sql_ask(sql, "SELECT to_regclass('troupe.generations') IS NOT NULL", NULL, 0,
		&there, info));
	if (there != 0) {
		return RT_OK;
	}
	return ps_sql_script(sql,
		"CREATE SCHEMA IF NOT EXISTS troupe; "
		"CREATE TABLE troupe.generations (projection text COLLATE \"C\", generation "
		"bigint, "
		"state text NOT NULL, PRIMARY KEY (projection, generation)); "
		"CREATE UNIQUE INDEX generations_state ON troupe.generations (projection, state)",
		info);
}

rt_err ps_catalog_begin(struct ps_sql *sql, struct rt_errinfo *info)
{
	RT_TRY(ps_sql_script(sql,
		"BEGIN; SET LOCAL lock_timeout = 10000; SELECT pg_advisory_xact_lock(1414682192)",
		info));
	return catalog_make(sql, info);
}
