/*
 * postgres.c - a shadow in PostgreSQL is a schema that comes first in search_path. The locks of a
 * transaction show whether a statement went past it.
 *
 * Settings named troupe.* hold, until the transaction ends, what a later step needs to know.
 */
#include "actors/consumer/tables/task.h"

#define KEEP(name, query) "SELECT set_config('troupe." name "', ARRAY(" query ")::text, true)"
#define KEPT(name, type)  "current_setting('troupe." name "')::" type "[]"
#define IS_OLD            " = ANY (" KEPT("old", "oid") ")"
#define SEARCH(path)      "SELECT set_config('search_path', " path ", true)"
#define LIVE_PATH         "current_setting('troupe.path')"
/* The names in `tables`, and the relations of the shadow. `live` is NULL for one that is missing. A
 * dot follows the name of a schema, unless a table has the dot in its own name. */
#define LISTED                                                                               \
	" FROM (SELECT DISTINCT name, has_schema, to_regclass(name)::oid AS live "           \
	"FROM unnest(ARRAY[{listed}]::text[]) t, strpos(t, '.') dot, "                       \
	"LATERAL (SELECT dot > 1 AND to_regclass(quote_ident(t)) IS NULL AS has_schema) s, " \
	"LATERAL (SELECT CASE WHEN has_schema THEN quote_ident(left(t, dot - 1)) || '.' || " \
	"quote_ident(substr(t, dot + 1)) ELSE quote_ident(t) END AS name) n) listed"
/* Whether the relation `c` is the live table that a name in `tables` means without the shadow. */
#define IS_LISTED                                                                    \
	"coalesce(relname = ANY (ARRAY[{listed}]::text[]) AND c.oid = (SELECT live " \
	"FROM unnest(current_schemas(false)) WITH ORDINALITY p (s, n), "             \
	"to_regclass(quote_ident(s) || '.' || quote_ident(relname)) live "           \
	"WHERE s <> '{place}' AND live IS NOT NULL ORDER BY n LIMIT 1), false)"
#define RELATIONS                                                                               \
	" FROM (SELECT oid AS new, quote_ident(relname) AS name, relkind, "                     \
	"to_regclass(quote_ident(relname))::oid AS live "                                       \
	"FROM pg_class WHERE relnamespace = '{place}'::regnamespace AND relkind IN ('r', 'p', " \
	"'v', 'm', 'S') "                                                                       \
	"AND relname NOT IN ('troupe_positions', 'troupe_parked', 'troupe_guard')) shadow"
#define TABLES  RELATIONS " WHERE relkind IN ('r', 'p')"
#define KEYS    " FROM pg_constraint WHERE contype = 'f' AND conparentid = 0 AND confrelid" IS_OLD
#define INBOUND KEYS " AND NOT conrelid" IS_OLD
#define ADD_KEY                                                                              \
	"SELECT format('ALTER TABLE %s ADD CONSTRAINT %I %s', conrelid::regclass, conname, " \
	"pg_get_constraintdef(oid))"
#define COLUMNS(table)                               \
	" FROM pg_attribute WHERE attrelid = " table \
	" AND attnum > 0 AND NOT attisdropped AND attgenerated = ''"
#define SHAPE(table)                                                               \
	"ARRAY(SELECT attname || ' ' || format_type(atttypid, atttypmod)" COLUMNS( \
		table) " ORDER BY 1)"
#define OBJECTS                                                                                    \
	" FROM pg_depend, pg_identify_object(classid, objid, 0) WHERE refclassid = "               \
	"'pg_namespace'::regclass "                                                                \
	"AND refobjid = '{place}'::regnamespace AND identity NOT IN ('{place}.troupe_positions', " \
	"'{place}.troupe_parked', '{place}.troupe_guard')"
#define GRANT                                                                                    \
	"format('GRANT %s ON %s TO %s%s', privilege_type, c.oid::regclass, CASE grantee WHEN 0 " \
	"THEN 'PUBLIC' "                                                                         \
	"ELSE grantee::regrole::text END, CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END)"
#define VIEWS                 \
	" FROM unnest(" KEPT( \
		"views", "oid") ") WITH ORDINALITY v (id, n) JOIN pg_class c ON c.oid = id"
/* After `reset`, the shadow's objects are moved if none of its tables is left. Otherwise its rows are copied. */
#define MOVES "cardinality(" KEPT("left", "oid") ") = 0"
/* Foreign keys are checked at the end of a statement, so within one the order does not matter. */
#define AT_ONCE(statement, from)                                                                  \
	"SELECT 'WITH ' || string_agg(format('troupe_%s AS (%s)', n, sql), ', ') || ' SELECT 1' " \
	"FROM (SELECT row_number() OVER () AS n, " statement " AS sql" from                       \
	") parts HAVING count(*) > 0"

/* ac_generations_fall_back stops the rebuild if the reason mentions `tables`. So the reason does that
 * only for a table that is not listed, and such a table comes first. */
static void postgres_shadow_add_stray_check(
	struct ac_task *task, const char *list, const char *who, bool counts_reads)
{
	AC_STEP_IN(task, list, UNFIT,
		"SELECT {'1} || ' uses ' || coalesce(c.oid::regclass::text, 'a table that it "
		"drops') || "
		"', which has a schema in its name' || CASE WHEN " IS_LISTED " THEN '' "
		"ELSE ' or is not in ' || {'setup} || ' or ' || {'tables} END "
		"FROM pg_locks l LEFT JOIN pg_class c ON c.oid = relation WHERE pid = "
		"pg_backend_pid() AND locktype = 'relation' "
		"AND (c.oid IS NULL OR c.relkind IN ('r', 'p', 'f') AND relpersistence <> 't' "
		"AND relnamespace NOT IN ('{place}'::regnamespace, 'pg_catalog'::regnamespace) "
		"AND relname NOT IN ('troupe_positions', 'troupe_parked', 'troupe_projections') "
		"AND (mode IN ('RowExclusiveLock', 'AccessExclusiveLock') OR {2} AND "
		"to_regclass('{place}.' || quote_ident(relname)) IS NOT NULL)) ORDER BY " IS_LISTED,
		AC_TEXT(task, who), counts_reads ? "true" : "false");
}

static void postgres_shadow_add_plain_check(struct ac_task *task, const char *oids)
{
	AC_STEP(task, UNFIT,
		"SELECT oid::regclass || ' has triggers, rules or partitions' FROM pg_class c "
		"WHERE oid = ANY ({1}) "
		"AND (relkind <> 'r' OR relhasrules OR relhassubclass OR EXISTS (SELECT FROM "
		"pg_trigger WHERE tgrelid = c.oid AND NOT tgisinternal))",
		oids);
}

static enum ac_task_end postgres_shadow_find(struct ac_task *task, bool *out_exists)
{
	AC_STEP(task, ROWS, "SELECT 1 WHERE to_regclass('{place}.troupe_positions') IS NOT NULL");
	AC_TASK_TRY(ac_script_run(task));
	*out_exists = ac_script_value(task, 0) != NULL;
	return AC_TASK_OK;
}

static enum ac_task_end postgres_shadow_remove(struct ac_task *task)
{
	AC_STEP(task, ROWS,
		"SELECT nspname FROM pg_namespace WHERE starts_with(nspname, "
		"'troupe_rebuild_{owner}')");
	AC_TASK_TRY(ac_script_run(task));
	const json_t *places = ac_script_column(task, 0);
	ac_json_put(task->script, "writes", json_true());
	AC_STEP(task, PLAIN, "SET LOCAL lock_timeout = '200ms'");
	for (size_t i = 0; i < json_array_size(places); i++) {
		const char *place = ac_json_string(json_array_get(places, i));
		if (ac_generations_is_obsolete(task, place)) {
			AC_STEP(task, PLAIN, "DROP SCHEMA IF EXISTS {\"1} CASCADE", place);
		}
	}
	return ac_script_run(task);
}

/* ---- creating ---- */

static enum ac_task_end postgres_shadow_try_create(struct ac_task *task, bool sees_live)
{
	ac_change_begin(task);
	AC_STEP(task, UNFIT,
		"SELECT 'the role may not create a schema (GRANT CREATE ON DATABASE)' WHERE NOT "
		"has_database_privilege(current_database(), 'CREATE')");
	AC_STEP(task, PLAIN, "CREATE SCHEMA {place}");
	AC_STEP(task, PLAIN,
		"SELECT set_config('troupe.path', current_setting('search_path'), true)");
	AC_STEP(task, PLAIN, sees_live ? SEARCH("'{place}, ' || " LIVE_PATH) : SEARCH("'{place}'"));
	ac_script_blame(task, ac_script_add_own(task, "setup"), "{setup} fails in an empty schema");
	AC_STEP(task, PLAIN, SEARCH(LIVE_PATH));
	postgres_shadow_add_stray_check(task, "steps", "{setup}", false);
	ac_task_define(task, "migrated",
		AC_TEXT(task, LISTED " WHERE CASE WHEN has_schema THEN true ELSE "
				     "to_regclass('{place}.' || name) IS NULL END"));
	AC_STEP(task, FAILED,
		"SELECT {'tables} || ' names ' || name || ', which does not exist; run the "
		"migrations first'{migrated} AND live IS NULL");
	AC_STEP(task, UNFIT, "SELECT name || ' has a schema in its name'{migrated} AND has_schema");
	AC_STEP(task, PLAIN, KEEP("old", "SELECT live{migrated}"));
	postgres_shadow_add_plain_check(task, KEPT("old", "oid"));
	AC_STEP(task, PLAIN, KEEP("keys", ADD_KEY KEYS " AND conrelid" IS_OLD));
	AC_STEP(task, EACH,
		"SELECT format('CREATE TABLE {place}.%s (LIKE %1$s INCLUDING ALL)', "
		"name){migrated}");
	AC_STEP(task, UNFIT,
		"SELECT {'setup} || ' creates no table without a schema in its name, and ' || "
		"{'tables} || ' names none' WHERE NOT EXISTS (SELECT" RELATIONS ")");
	AC_STEP(task, PLAIN, SEARCH("'{place}, ' || " LIVE_PATH));
	AC_STEP(task, EACH, "SELECT unnest(" KEPT("keys", "text") ")");
	AC_STEP(task, PLAIN, SEARCH(LIVE_PATH));
	ac_bookkeeping_add_to_shadow(task, AC_TEXT(task, "{place}."));
	AC_STEP(task, PLAIN,
		"CREATE TABLE {place}.troupe_guard (id BIGINT UNIQUE DEFERRABLE INITIALLY "
		"DEFERRED)");
	return ac_change_commit(task);
}

/* The first attempt is without the live schema, where a DROP TABLE IF EXISTS would find the live table. */
static enum ac_task_end postgres_shadow_create(struct ac_task *task)
{
	const enum ac_task_end end = postgres_shadow_try_create(task, false);
	return end == AC_TASK_UNFIT && strstr(task->why, "fails in an empty schema") != NULL
		       ? postgres_shadow_try_create(task, true)
		       : end;
}

/* ---- filling ---- */

/* After a commit, search_path would lead to the live tables again. Two equal rows make a commit fail. */
static void postgres_shadow_add_to_writer(struct ac_task *task)
{
	AC_STEP_IN(task, "enter", PLAIN, SEARCH("'{place}, ' || current_setting('search_path')"));
	AC_STEP_IN(task, "enter", PLAIN,
		"INSERT INTO {place}.troupe_guard VALUES ({connection}), ({connection})");
	AC_STEP_IN(
		task, "leave", PLAIN, "DELETE FROM {place}.troupe_guard WHERE id = {connection}");
	postgres_shadow_add_stray_check(task, "leave", "the function", true);
}

static enum ac_task_end postgres_shadow_explain(struct ac_task *task, const char *error)
{
	if (strstr(error, "troupe_guard_id_key") != NULL) {
		return AC_END(
			task, UNFIT, "the function commits, or runs SET CONSTRAINTS ALL IMMEDIATE");
	}
	return AC_TASK_OK;
}

/* ---- swapping ---- */

static void postgres_shadow_add_emptying(struct ac_task *task)
{
	AC_STEP(task, EACH, AT_ONCE("'DELETE FROM ' || name", LISTED));
}

static void postgres_shadow_add_referrer_check(struct ac_task *task, const char *text)
{
	AC_STEP(task, PLAIN, KEEP("old", "SELECT live" LISTED " WHERE live IS NOT NULL"));
	AC_STEP(task, FAILED, "SELECT {'1} || conrelid::regclass" INBOUND, text);
}

/* Keeps the foreign keys, views and grants that depend on the old tables, and drops the first two. */
static void postgres_shadow_add_detaching(struct ac_task *task)
{
	AC_STEP(task, PLAIN, KEEP("old", "SELECT live" RELATIONS " WHERE live IS NOT NULL"));
	AC_STEP(task, PLAIN, KEEP("keys", ADD_KEY INBOUND));
	AC_STEP(task, PLAIN,
		KEEP("views",
			"WITH RECURSIVE above (oid, depth) AS (SELECT unnest(" KEPT("old",
				"oid") "), 0 UNION "
				       "SELECT ev_class, depth + 1 FROM above JOIN pg_depend d ON "
				       "refobjid = above.oid AND classid = 'pg_rewrite'::regclass "
				       "JOIN pg_rewrite r ON r.oid = objid AND ev_class <> "
				       "above.oid WHERE depth < 20) "
				       "SELECT oid FROM above JOIN pg_class USING (oid) WHERE {1} "
				       "AND relkind = 'v' AND NOT relhastriggers AND NOT oid" IS_OLD
				       " GROUP BY oid ORDER BY max(depth)"),
		ac_json_flag(task->projection, "hasSetup") ? "true" : "false");
	AC_STEP(task, PLAIN,
		KEEP("definitions", "SELECT format('CREATE VIEW %s.%I %s AS %s ALTER VIEW "
				    "%1$s.%2$I OWNER TO %5$s', "
				    "relnamespace::regnamespace, relname, 'WITH (' || "
				    "array_to_string(reloptions, ', ') || ')', pg_get_viewdef(id), "
				    "relowner::regrole)" VIEWS " ORDER BY n"));
	/* The grants of a table with row security end with its policies. */
	AC_STEP(task, PLAIN,
		KEEP("grants", "SELECT json_build_array(c.oid::regclass::text, " GRANT
			       ") FROM pg_class c, aclexplode(relacl) "
			       "WHERE (c.oid" IS_OLD " OR c.oid = ANY (" KEPT("views",
				       "oid") ")) AND grantee <> relowner AND NOT relrowsecurity"));
	AC_STEP(task, EACH,
		"SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, "
		"conname)" INBOUND);
	AC_STEP(task, EACH, "SELECT 'DROP VIEW ' || id::regclass" VIEWS " ORDER BY n DESC");
}

static void postgres_shadow_add_copy(struct ac_task *task)
{
	AC_STEP(task, UNFIT,
		"SELECT {'reset} || ' drops only some of what ' || {'setup} || ' creates' WHERE "
		"NOT " MOVES " AND (EXISTS (SELECT" TABLES
		" AND live IS NULL) OR EXISTS (SELECT" OBJECTS
		" AND type NOT IN ('table', 'sequence')))");
	postgres_shadow_add_plain_check(task, KEPT("left", "oid"));
	ac_task_define(task, "copied", AC_TEXT(task, TABLES " AND live IS NOT NULL"));
	AC_STEP(task, EACH_UNFIT,
		"SELECT format('SELECT %L FROM %s LIMIT 1', {'reset} || ' leaves rows in the table "
		"' || name, name){copied}");
	AC_STEP(task, UNFIT,
		"SELECT 'the live table ' || name || ' has different columns than the rebuilt "
		"table'{copied} AND " SHAPE("live") " <> " SHAPE("new"));
	AC_STEP(task, EACH,
		AT_ONCE("format('INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %2$s FROM "
			"{place}.%1$s', name, "
			"(SELECT string_agg(quote_ident(attname), ', ')" COLUMNS("live") "))",
			"{copied}"));
	AC_STEP(task, EACH,
		"SELECT format('SELECT setval(%L, max(%I)) FROM %s HAVING max(%2$I) > "
		"coalesce(pg_sequence_last_value(%1$L), 0)', "
		"counter, attname, attrelid::regclass) FROM (SELECT attname, attrelid, "
		"pg_get_serial_sequence(attrelid::regclass::text, attname) AS counter" COLUMNS(
			"ANY (" KEPT("left", "oid") ")") " OFFSET 0) c WHERE counter IS NOT NULL");
	/* ALTER TABLE refuses a table with checks that are pending. */
	AC_STEP(task, EACH, "SELECT 'SET CONSTRAINTS ALL IMMEDIATE' WHERE NOT " MOVES);
}

/* An extension takes its objects along, a table takes its sequences, and the name of a function has
 * those of types. So each kind is listed anew. */
static void postgres_shadow_add_move(struct ac_task *task)
{
	static const char *const kinds[] = {"extension", "table", "%view", "%type", "%"};
	AC_STEP(task, PLAIN, KEEP("new", "SELECT new" RELATIONS " WHERE " MOVES));
	for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
		json_t *step = AC_STEP(task, EACH,
			"SELECT format('ALTER %s %s SET SCHEMA %I', replace(replace(type, "
			"'composite ', ''), ' object', ''), "
			"identity, current_schema())" OBJECTS " AND type LIKE '{1}' AND " MOVES,
			kinds[i]);
		ac_script_blame(task, step, "{reset} does not drop all that {setup} creates");
	}
	AC_STEP(task, EACH,
		"SELECT " GRANT " FROM pg_class c JOIN pg_default_acl ON defaclrole = relowner AND "
		"defaclnamespace = relnamespace "
		"AND defaclobjtype = CASE relkind WHEN 'S' THEN 'S' ELSE 'r' END, "
		"aclexplode(defaclacl) WHERE c.oid = ANY (" KEPT("new", "oid") ")");
}

static enum ac_task_end postgres_shadow_swap(struct ac_task *task, bool is_patient)
{
	ac_change_begin(task);
	AC_STEP(task, PLAIN, "{1}", ac_bookkeeping_lock(task, "{place}"));
	/* Readers queue behind a swap that waits for a long query. */
	AC_STEP(task, PLAIN, "SET LOCAL lock_timeout = '3s'");
	if (is_patient) {
		AC_STEP(task, BEHIND,
			"SELECT 'behind' FROM troupe_positions l JOIN {place}.troupe_positions s "
			"USING (name), "
			"unnest((string_to_array(l.position, '.'))[2:], "
			"(string_to_array(s.position, '.'))[2:]) AS p (a, b) "
			"WHERE lpad(split_part(a, '-', 1), 16, '0') > lpad(split_part(coalesce(b, "
			"''), '-', 1), 16, '0') COLLATE \"C\"");
	}
	/* The function may have written the live tables through another connection. */
	AC_STEP(task, EACH_UNFIT,
		"SELECT format('SELECT ''the function has written no row into the new tables'' "
		"WHERE (false%s)%s', "
		"string_agg(' OR EXISTS (SELECT FROM ' || live::regclass || ')', ''), string_agg(' "
		"AND NOT EXISTS (SELECT FROM {place}.' || name || ')', ''))" TABLES);
	postgres_shadow_add_detaching(task);
	ac_generations_add_reset(task);
	AC_STEP(task, PLAIN, KEEP("left", "SELECT live" TABLES " AND live IS NOT NULL"));
	postgres_shadow_add_copy(task);
	postgres_shadow_add_move(task);
	AC_STEP(task, EACH,
		"SELECT unnest(" KEPT("keys", "text") " || " KEPT("definitions", "text") ")");
	AC_STEP(task, EACH,
		"SELECT g ->> 1 FROM unnest(" KEPT(
			"grants", "json") ") g WHERE NOT to_regclass(g ->> 0)::oid" IS_OLD);
	return AC_TASK_OK;
}

static const char *const postgres_variables[] = {"settings", "SELECT current_schema()", "columns",
	("SELECT relname || '.' || attname FROM pg_class c JOIN pg_attribute ON attrelid = c.oid "
	 "JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = current_schema() AND attnum "
	 "> 0 AND relname"),
	"live_cluster", "state::json ->> 'cluster'", "live_generation",
	"(state::json -> 'live' ->> 'generation')::bigint", "instr", "strpos", "for_update",
	" FOR UPDATE", "connection", "pg_backend_pid()", NULL};

const struct ac_dialect ac_dialect_postgres = {.variables = postgres_variables,
	.create = postgres_shadow_create,
	.find = postgres_shadow_find,
	.remove = postgres_shadow_remove,
	.swap = postgres_shadow_swap,
	.explain = postgres_shadow_explain,
	.add_emptying = postgres_shadow_add_emptying,
	.add_referrer_check = postgres_shadow_add_referrer_check,
	.add_to_writer = postgres_shadow_add_to_writer};
