/* sqlite.c - a shadow in SQLite is a file beside the database. The database's other tables appear in
 * it as views, which cannot be written. */
#include "actors/consumer/tables/task.h"

#define PATH "{home}-{place}"
#define NOT_OURS                                                                          \
	"name NOT GLOB 'sqlite_*' AND name NOT IN ('troupe_positions', 'troupe_parked', " \
	"'troupe_projections')"
#define TABLES " FROM main.sqlite_master WHERE type = 'table' AND " NOT_OURS
#define KEYS " FROM main.sqlite_master, pragma_foreign_key_list(name, 'main') WHERE type = 'table'"
#define IS_INNER      "lower(\"table\") IN (SELECT lower(name)" TABLES ")"
#define HAS_OUTER_KEY "EXISTS (SELECT 1" KEYS " AND NOT " IS_INNER ")"
#define CANNOT_CREATE "its tables cannot be made in an empty database"

static void sqlite_shadow_put_path(struct ac_task *task, const char *key)
{
	ac_json_put(task->script, key, json_string(AC_TEXT(task, PATH)));
}

static enum ac_task_end sqlite_shadow_list_files(struct ac_task *task)
{
	ac_json_put(task->script, "list", json_string(AC_TEXT(task, "{home}")));
	return ac_script_run(task);
}

static enum ac_task_end sqlite_shadow_find(struct ac_task *task, bool *out_exists)
{
	AC_TASK_TRY(sqlite_shadow_list_files(task));
	*out_exists = ac_json_lists(ac_script_column(task, 0), AC_TEXT(task, "{place}"));
	return AC_TASK_OK;
}

static enum ac_task_end sqlite_shadow_remove(struct ac_task *task)
{
	AC_TASK_TRY(sqlite_shadow_list_files(task));
	json_t *paths = ac_task_keep(task, json_array());
	const json_t *places = ac_script_column(task, 0);
	for (size_t i = 0; i < json_array_size(places); i++) {
		const char *place = ac_json_string(json_array_get(places, i));
		if (ac_generations_is_obsolete(task, place)) {
			(void)json_array_append_new(
				paths, json_string(AC_TEXT(task, "{home}-{1}", place)));
		}
	}
	ac_json_put(task->script, "remove", json_incref(paths));
	return ac_script_run(task);
}

/* ---- creating ---- */

static enum ac_task_end sqlite_shadow_fill_file(struct ac_task *task)
{
	const json_t *tables = json_object_get(task->projection, "tables");
	AC_STEP(task, UNFIT,
		"SELECT 'the connection has attached databases' FROM pragma_database_list WHERE "
		"name NOT IN ('main', 'temp')");
	/* SQLAlchemy's floor does the same as the built-in one. */
	AC_STEP(task, ROWS,
		"SELECT DISTINCT name FROM pragma_function_list WHERE NOT builtin AND name <> "
		"'floor'");
	for (size_t i = 0; i < json_array_size(tables); i++) {
		AC_STEP(task, ROWS,
			"SELECT sql FROM sqlite_master WHERE lower(tbl_name) = lower({'1}) AND sql "
			"NOT NULL ORDER BY type <> 'table'",
			ac_json_string(json_array_get(tables, i)));
	}
	AC_TASK_TRY(ac_script_run(task));
	sqlite_shadow_put_path(task, "file");
	AC_STEP(task, UNFIT,
		"SELECT 'the connection overrides the built-in SQL function ' || name FROM "
		"pragma_function_list "
		"WHERE name IN ({1}) GROUP BY name HAVING min(builtin)",
		ac_task_join(task, ac_script_column(task, 0), "{'1}", ", "));
	ac_script_blame(task, ac_script_add_own(task, "setup"), CANNOT_CREATE);
	for (size_t i = 0; i < json_array_size(tables); i++) {
		const char *table = ac_json_string(json_array_get(tables, i)),
			   *definitions = ac_task_join(
				   task, ac_script_column(task, i + 1), "({'1})", ", ");
		const char *is_missing =
			AC_TEXT(task, "lower({'1}) NOT IN (SELECT lower(name)" TABLES ")", table);
		if (definitions[0] != '\0') {
			ac_script_blame(task,
				AC_STEP(task, EACH, "SELECT * FROM (VALUES {1}) WHERE {2}",
					definitions, is_missing),
				CANNOT_CREATE);
		} else {
			AC_STEP(task, FAILED,
				"SELECT {'tables} || ' names ' || {'1} || ', which does not exist; "
				"run the migrations first' WHERE {2}",
				table, is_missing);
		}
	}
	AC_STEP(task, UNFIT,
		"SELECT {'setup} || ' creates no table, and ' || {'tables} || ' names none' WHERE "
		"NOT EXISTS (SELECT 1" TABLES ")");
	AC_STEP(task, UNFIT,
		"SELECT 'the rows of a virtual table cannot be copied' FROM sqlite_master WHERE "
		"sql LIKE 'CREATE VIRTUAL%'");
	/* A key to a table that is not in the file cannot be enforced, and SQLite enforces all or none. */
	AC_STEP(task, UNFIT,
		"SELECT 'its tables have both cascading foreign keys, and foreign keys to other "
		"tables'" KEYS " AND {foreign_keys} AND " IS_INNER
		" AND (instr(on_update || on_delete, 'CASCADE') OR instr(on_update || on_delete, "
		"'SET')) AND " HAS_OUTER_KEY);
	ac_bookkeeping_add_to_shadow(task, "");
	return ac_script_run(task);
}

static enum ac_task_end sqlite_shadow_create(struct ac_task *task)
{
	if (ac_json_text(task->variables, "home")[0] == '\0') {
		return AC_END(task, UNFIT, "the database is in memory");
	}
	const size_t commit_count = task->commit_count;
	enum ac_task_end end = sqlite_shadow_fill_file(task);
	if (end == AC_TASK_OK) {
		ac_change_begin(task);
		end = ac_change_commit(task);
	}
	/* No rollback removes a file. */
	if (task->commit_count == commit_count && end != AC_TASK_PENDING) {
		ac_json_put(task->script, "remove", json_pack("[s]", AC_TEXT(task, PATH)));
		AC_TASK_TRY(ac_script_run(task));
	}
	return end;
}

/* ---- filling ---- */

static void sqlite_shadow_add_to_writer(struct ac_task *task)
{
	sqlite_shadow_put_path(task, "file");
	AC_STEP_IN(task, "connect", EACH,
		"SELECT 'PRAGMA foreign_keys = ' || ({foreign_keys} AND NOT " HAS_OUTER_KEY ")");
	AC_STEP_IN(task, "connect", PLAIN, "PRAGMA recursive_triggers = {recursive_triggers}");
	/* In an empty file, the names of the bookkeeping tables would mean the live ones. */
	AC_STEP_IN(task, "connect", PLAIN, "SELECT 1 FROM main.troupe_positions");
	AC_STEP_IN(task, "connect", PLAIN, "ATTACH {'home} AS troupe_live");
	/* A view of the database would show the live tables, so it must fail. */
	AC_STEP_IN(task, "connect", EACH,
		"SELECT printf('CREATE TEMP VIEW \"%w\" AS SELECT * FROM ' || CASE type WHEN "
		"'view' THEN "
		"'main.troupe_live_view' ELSE 'troupe_live.\"%w\"' END, name, name) FROM "
		"troupe_live.sqlite_master WHERE type IN ('table', 'view') AND " NOT_OURS
		" AND lower(name) NOT IN (SELECT lower(name) FROM main.sqlite_master)");
}

static enum ac_task_end sqlite_shadow_explain(struct ac_task *task, const char *error)
{
	if (strstr(error, "no such table: main.troupe_positions") != NULL) {
		/* The file is empty. Without it, the rebuild starts again. */
		ac_json_put(task->script, "remove", json_pack("[s]", AC_TEXT(task, PATH)));
		return ac_script_run(task);
	}
	if (strstr(error, "troupe_live_view") != NULL) {
		return AC_END(
			task, UNFIT, "the function reads a view that {setup} does not create");
	}
	if (strstr(error, "cannot UPSERT a view") != NULL) {
		return AC_END(task, UNFIT,
			"the function writes a table that is not in {setup} or {tables}");
	}
	ac_task_define(task, "error", AC_TEXT(task, "lower({'1} || ' ')", error));
	AC_STEP(task, UNFIT,
		"SELECT 'the SQL function or collation ' || name || ' exists only on the given "
		"connection' FROM "
		"(SELECT 'function' AS kind, name FROM pragma_function_list UNION SELECT "
		"'collation sequence', name FROM pragma_collation_list) "
		"WHERE {error} GLOB '*no such ' || kind || ': ' || lower(name) || '[^a-z0-9_]*'");
	AC_STEP(task, UNFIT,
		"SELECT 'the function writes ' || name || ', which is not in ' || {'setup} || ' or "
		"' || {'tables} "
		"FROM sqlite_master WHERE instr({error}, 'cannot modify ' || lower(name) || ' "
		"because it is a view') OR "
		"type = 'table' AND {error} GLOB '*no such table: main.' || lower(name) || "
		"'[^a-z0-9_]*'");
	return ac_script_run(task);
}

/* ---- swapping ---- */

static void sqlite_shadow_add_emptying(struct ac_task *task)
{
	const json_t *tables = json_object_get(task->projection, "tables");
	for (size_t i = json_array_size(tables); i-- > 0;) {
		AC_STEP(task, PLAIN, "DELETE FROM {\"1}",
			ac_json_string(json_array_get(tables, i)));
	}
}

static void sqlite_shadow_add_referrer_check(struct ac_task *task, const char *text)
{
	AC_STEP(task, FAILED,
		"SELECT {'1} || name" KEYS
		" AND lower(\"table\") IN ({2}) AND lower(name) NOT IN ({2})",
		text,
		ac_task_join(
			task, json_object_get(task->projection, "tables"), "lower({'1})", ", "));
}

/* Offsets are hexadecimal, so those of equal length compare as text (proto/position.h). */
static void sqlite_shadow_add_position_check(struct ac_task *task)
{
	AC_STEP(task, BEHIND,
		"WITH RECURSIVE rests (a, b) AS (SELECT substr(l.position, 4) || '.', "
		"substr(s.position, 4) || '.' "
		"FROM main.troupe_positions l JOIN {place}.troupe_positions s USING (name) WHERE "
		"l.position LIKE 'f%' "
		"UNION ALL SELECT substr(a, instr(a, '.') + 1), substr(b, instr(b, '.') + 1) FROM "
		"rests WHERE a <> '') "
		"SELECT 'behind' FROM (SELECT ltrim(substr(a, 1, instr(replace(a, '-', '.'), '.') "
		"- 1), '0') AS x, "
		"ltrim(substr(b, 1, instr(replace(b, '-', '.'), '.') - 1), '0') AS y FROM rests) "
		"WHERE (length(x), x) > (length(y), y)");
}

/* The triggers have fired in the shadow, so they are away while the rows are copied. */
static void sqlite_shadow_add_copy(struct ac_task *task)
{
	AC_STEP(task, PLAIN,
		"INSERT INTO temp.troupe_swap SELECT 'trigger', name, sql FROM main.sqlite_master "
		"WHERE type = 'trigger' AND lower(tbl_name) IN ({names})");
	AC_STEP(task, EACH,
		"SELECT printf('DROP TRIGGER main.\"%w\"', name) FROM temp.troupe_swap WHERE kind "
		"= 'trigger'");
	AC_STEP(task, EACH,
		"SELECT printf('DELETE FROM main.\"%w\"', name)" TABLES
		" AND lower(name) IN ({names})");
	AC_STEP(task, EACH,
		"SELECT printf('INSERT INTO main.\"%w\" (%s) SELECT %s FROM {place}.\"%w\"', name, "
		"list, list, name) FROM "
		"(SELECT name, CASE WHEN substr(sql, length(rtrim(sql, replace(sql, ')', '')))) "
		"LIKE '%WITHOUT%ROWID%' THEN '' ELSE '_rowid_, ' END || "
		"(SELECT group_concat(printf('\"%w\"', c.name)) FROM pragma_table_info(m.name, "
		"{'place}) c) AS list "
		"FROM {place}.sqlite_master m WHERE type = 'table' AND " NOT_OURS ")");
	AC_STEP(task, EACH,
		"SELECT sql FROM temp.troupe_swap WHERE kind = 'trigger' ORDER BY rowid");
}

/* The temporary table troupe_swap holds what a later step needs to know of the old tables. */
static enum ac_task_end sqlite_shadow_swap(struct ac_task *task, bool is_patient)
{
	sqlite_shadow_put_path(task, "file");
	AC_STEP(task, ROWS, "SELECT name" TABLES);
	AC_TASK_TRY(ac_script_run(task));
	const json_t *names = ac_script_column(task, 0);
	ac_task_define(task, "names", ac_task_join(task, names, "lower({'1})", ", "));
	sqlite_shadow_put_path(task, "attaches");
	/* Deleting the old rows must not cascade to other tables. */
	AC_STEP_IN(task, "before", PLAIN, "PRAGMA foreign_keys = 0");
	AC_STEP_IN(task, "after", PLAIN, "PRAGMA foreign_keys = {foreign_keys}");
	AC_STEP_IN(task, "after", EACH,
		"SELECT 'DETACH {place}' FROM pragma_database_list WHERE name = {'place}");
	ac_change_begin(task);
	AC_STEP(task, PLAIN,
		"CREATE TEMP TABLE troupe_swap AS SELECT DISTINCT 'broken' AS kind, \"table\" AS "
		"name, '' AS sql FROM pragma_foreign_key_check WHERE {foreign_keys}");
	AC_STEP(task, EACH,
		"SELECT printf('INSERT INTO temp.troupe_swap (kind) SELECT ''rows'' FROM \"%w\" "
		"LIMIT 1', name)" TABLES " AND lower(name) IN ({names})");
	ac_generations_add_reset(task);
	AC_STEP(task, EACH_UNFIT,
		"SELECT printf('SELECT %Q FROM \"%w\" LIMIT 1', {'reset} || ' leaves rows in the "
		"table ' || name, name)" TABLES " AND lower(name) IN ({names})");
	ac_script_add_own(task, "setup");
	/* Only now, or a name in `reset` that the live database lacks would mean the shadow's table. */
	AC_STEP(task, PLAIN, "ATTACH {'1} AS {place}", AC_TEXT(task, PATH));
	if (is_patient) {
		sqlite_shadow_add_position_check(task);
	}
	/* The function may have written the live tables through another connection. */
	AC_STEP(task, UNFIT,
		"SELECT 'the function has written no row into the new tables' FROM "
		"temp.troupe_swap WHERE kind = 'rows'{1}",
		ac_task_join(task, names, " AND NOT EXISTS (SELECT 1 FROM {place}.{\"1})", ""));
	sqlite_shadow_add_copy(task);
	AC_STEP(task, FAILED,
		"SELECT 'the new rows break a foreign key of the table ' || \"table\" FROM "
		"pragma_foreign_key_check "
		"WHERE {foreign_keys} AND \"table\" NOT IN (SELECT name FROM temp.troupe_swap "
		"WHERE kind = 'broken') LIMIT 1");
	AC_STEP(task, PLAIN, "DROP TABLE temp.troupe_swap");
	return AC_TASK_OK;
}

static const char *const sqlite_variables[] = {"settings",
	("SELECT file, foreign_keys, recursive_triggers FROM pragma_database_list, "
	 "pragma_foreign_keys, pragma_recursive_triggers WHERE name = 'main'"),
	"columns",
	("SELECT m.name || '.' || c.name FROM sqlite_master m, pragma_table_info(m.name) c WHERE "
	 "m.name"),
	"live_cluster", "json_extract(state, '$.cluster')", "live_generation",
	"json_extract(state, '$.live.generation')", "instr", "instr", "for_update", "",
	"connection", "0", NULL};

const struct ac_dialect ac_dialect_sqlite = {.variables = sqlite_variables,
	.create = sqlite_shadow_create,
	.find = sqlite_shadow_find,
	.remove = sqlite_shadow_remove,
	.swap = sqlite_shadow_swap,
	.explain = sqlite_shadow_explain,
	.add_emptying = sqlite_shadow_add_emptying,
	.add_referrer_check = sqlite_shadow_add_referrer_check,
	.add_to_writer = sqlite_shadow_add_to_writer};
