/*
 * bookkeeping.c - the tables troupe_positions, troupe_projections and troupe_parked, and the locks.
 *
 * Packages before 0.23.0 use the same rows and locks by themselves, so none of this may change.
 * docs/projection-protocol.md describes the layout.
 */
#include <stdlib.h>

#include "actors/consumer/tables/task.h"

#define MINE      " WHERE name = {'name}"
#define ASKED     " FROM troupe_projections WHERE name = 'rebuild:' || {'name}"
#define POSITIONS "troupe_positions (name TEXT PRIMARY KEY, {2}position TEXT NOT NULL)"
#define PARKED                                                                                \
	"troupe_parked (name TEXT NOT NULL, shard INTEGER NOT NULL, event_offset BIGINT NOT " \
	"NULL, "                                                                              \
	"event_index INTEGER NOT NULL, event TEXT NOT NULL, PRIMARY KEY (name, shard, "       \
	"event_offset, event_index))"
#define PARK "INSERT INTO {prefix}troupe_parked (name, shard, event_offset, event_index, event) "
#define PARKED_ROWS " FROM {prefix}troupe_parked" MINE
#define ONE_EVENT   " AND shard = ? AND event_offset = ? AND event_index = ?"
/* Without a column for the version, a position of a version above 1 is fenced: it has the prefix of
 * a plain position, and a history mark. No node lets a package without versions resume from that. */
#define IS_FENCED   "position LIKE 'f1.%-%'"
#define POSITION                                                                                  \
	"CASE WHEN " IS_FENCED " THEN coalesce('f2.' || nullif(substr(replace(replace(position, " \
	"'f1.0-000000', 'f1.'), '-000000', ''), 4), ''), '') ELSE position END"
/* Most builds of SQLite leave deleted values in the file's free space, where they would outlive an
 * erasure. The setting belongs to a connection, which the package may have opened again. */
#define OVERWRITE_DELETED "PRAGMA secure_delete = ON"
#define VERSION           "CASE WHEN " IS_FENCED " THEN 0 ELSE {version_column} END"

/* Returns the statement that takes a lock. In PostgreSQL it waits as long as the holder keeps running
 * statements, and otherwise fails with the error `condition`, naming the holder. The server hides the
 * activity of other roles, so such a holder counts as stalled. */
static const char *bookkeeping_lock_or_raise(
	struct ac_task *task, const char *key, bool is_shared, const char *condition)
{
	if (task->dialect == &ac_dialect_sqlite) {
		return "UPDATE main.troupe_positions SET name = name WHERE 0";
	}
	const char *hash = ac_task_hash(task, AC_TEXT(task, "{home}/{1}", AC_TEXT(task, key)));
	return AC_TEXT(task,
		"DO $$ DECLARE usual text; holder text; BEGIN "
		"WHILE NOT pg_try_advisory_xact_lock{1}({2}) LOOP BEGIN "
		"usual := current_setting('lock_timeout'); SET LOCAL lock_timeout = '5s'; "
		"PERFORM pg_advisory_xact_lock{1}({2}); "
		"PERFORM set_config('lock_timeout', usual, true); "
		"EXCEPTION WHEN lock_not_available THEN PERFORM pg_stat_clear_snapshot(); "
		"SELECT concat(pid, ' (' || state || ')') INTO holder "
		"FROM pg_locks JOIN pg_stat_activity USING (pid) "
		"WHERE locktype = 'advisory' AND granted AND datname = current_database() "
		"AND (classid::bigint << 32 | objid::bigint) = {2} "
		"AND coalesce(state_change < clock_timestamp() - interval '5s', true); "
		"IF FOUND THEN RAISE {3} USING MESSAGE = "
		"'the advisory lock of the projection is held by PostgreSQL backend ' || holder || "
		"'; if its worker is frozen, end that worker, and set "
		"idle_in_transaction_session_timeout'; END IF; END; END LOOP; END $$",
		is_shared ? "_shared" : "", ac_task_number(task, strtoll(hash, NULL, 16)),
		condition);
}

const char *ac_bookkeeping_lock(struct ac_task *task, const char *key)
{
	return bookkeeping_lock_or_raise(task, key, false, "lock_not_available");
}

const char *ac_bookkeeping_store(struct ac_task *task, const char *position, json_int_t version)
{
	if (task->has_version_column) {
		position = AC_TEXT(
			task, "{1}, version = {2}", position, ac_task_number(task, version));
	} else if (version > 1) {
		position = AC_TEXT(task,
			"(SELECT 'f1.' || head || CASE WHEN head = '' THEN '0-000000' WHEN "
			"{instr}(head, '-') = 0 "
			"THEN '-000000' ELSE '' END || substr(rest, length(head) + 1) FROM (SELECT "
			"rest, "
			"substr(rest, 1, {instr}(rest || '.', '.') - 1) AS head FROM (SELECT "
			"substr(CAST({1} AS TEXT), 4) AS rest) a) b)",
			position);
	}
	return AC_TEXT(task, "UPDATE troupe_positions SET position = {1}" MINE, position);
}

void ac_bookkeeping_add_start(struct ac_task *task)
{
	AC_STEP(task, PLAIN, "{1}",
		ac_bookkeeping_store(task, "''", ac_json_number(task->claim, "version")));
	AC_STEP(task, PLAIN, "DELETE FROM troupe_parked" MINE);
	ac_script_add_own(task, "setup");
}

void ac_bookkeeping_add_to_shadow(struct ac_task *task, const char *prefix)
{
	AC_STEP(task, PLAIN, "CREATE TABLE {1}" POSITIONS, prefix, "");
	AC_STEP(task, PLAIN, "CREATE TABLE {1}" PARKED, prefix);
	AC_STEP(task, PLAIN, "INSERT INTO {1}troupe_positions VALUES ({'name}, '')", prefix);
}

/* ---- reading ---- */

/* Creates only what is missing: PostgreSQL asks for the privilege before it looks at IF NOT EXISTS. */
static enum ac_task_end bookkeeping_inspect(struct ac_task *task)
{
	static const char *const tables[][2] = {{"troupe_positions", POSITIONS},
		{"troupe_parked", PARKED},
		{"troupe_projections",
			"troupe_projections (name TEXT PRIMARY KEY, state TEXT NOT NULL)"}};
	AC_STEP(task, ROWS, "{settings}");
	AC_STEP(task, ROWS,
		"{columns} IN ('troupe_positions', 'troupe_parked', 'troupe_projections')");
	AC_TASK_TRY(ac_script_run(task));
	const json_t *settings = json_array_get(ac_script_rows(task, 0), 0),
		     *columns = ac_script_column(task, 1);
	ac_task_define(task, "home", ac_json_string(json_array_get(settings, 0)));
	ac_task_define(task, "foreign_keys", ac_json_string(json_array_get(settings, 1)));
	ac_task_define(task, "recursive_triggers", ac_json_string(json_array_get(settings, 2)));
	ac_task_define(task, "owner",
		ac_task_hash(task,
			AC_TEXT(task,
				task->dialect == &ac_dialect_sqlite ? "{name}" : "{home}/{name}")));
	task->has_version_column = ac_json_lists(columns, "troupe_positions.version");
	ac_task_define(task, "version_column", task->has_version_column ? "version" : "1");
	const char *missing = NULL;
	for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
		if (ac_json_lists(columns, AC_TEXT(task, "{1}.name", tables[i][0]))) {
			continue;
		}
		if (missing == NULL && task->dialect != &ac_dialect_sqlite) {
			AC_STEP(task, PLAIN, "{1}", ac_bookkeeping_lock(task, ""));
		}
		missing = missing != NULL ? missing : tables[i][0];
		const char *version = ac_json_flag(task->projection, "versionColumn")
					      ? "version INTEGER NOT NULL, "
					      : "";
		AC_STEP(task, PLAIN, "CREATE TABLE IF NOT EXISTS {1}",
			AC_TEXT(task, tables[i][1], "", version));
	}
	if (missing == NULL) {
		return AC_TASK_OK;
	}
	ac_json_put(task->script, "writes", json_true());
	const enum ac_task_end end = ac_script_run(task);
	if (end == AC_TASK_FAILED) {
		return AC_END(task, FAILED,
			"cannot create the table {1}: {2}; run the projection once as the owner of "
			"the schema",
			missing, task->why);
	}
	return end == AC_TASK_OK ? AC_TASK_MOVED : end;
}

/* It is one statement, since PostgreSQL may show a later moment to each. */
void ac_bookkeeping_add_watch(struct ac_task *task)
{
	AC_STEP(task, ROWS,
		"SELECT (SELECT state FROM troupe_projections" MINE ") AS a, (SELECT " VERSION
		" FROM troupe_positions" MINE ") AS b, (SELECT state" ASKED ") AS c");
}

/* The row of troupe_positions decides, because packages that know no generations write only that. */
static void bookkeeping_complete_state(struct ac_task *task, const char *stored_version)
{
	json_t *state = task->state, *live = ac_json_child(state, "live");
	const json_int_t own = ac_json_number(task->claim, "version"),
			 known = ac_json_number(live, "version");
	json_int_t version = task->position != NULL ? strtoll(stored_version, NULL, 10) : own;
	version = version != 0 ? version : known > 2 ? known : 2;
	task->is_stored = task->position != NULL && version == known;
	if (!task->is_stored) {
		const json_int_t last = ac_json_number(state, "last") + 1;
		(void)json_object_update_new(
			state, json_pack("{sI s{sI sI} sn si}", "last", last, "live", "generation",
				       last, "version", version, "next", "aborted", 0));
		live = ac_json_child(state, "live");
	}
	if (version == own && json_object_get(live, "types") == NULL) {
		(void)json_object_update(live, task->claim);
		task->is_stored = false;
	}
}

static json_t *bookkeeping_parse(const char *text)
{
	json_t *value = NULL;
	return text[0] != '\0' && pr_json_load(rt_bytes_str(text), &value,
					  &(struct rt_errinfo){0}) == RT_OK
		       ? value
		       : NULL;
}

enum ac_task_end ac_bookkeeping_read(struct ac_task *task)
{
	AC_TASK_TRY(task->state == NULL ? bookkeeping_inspect(task) : AC_TASK_OK);
	ac_bookkeeping_add_watch(task);
	AC_STEP(task, ROWS, "SELECT " POSITION " FROM troupe_positions" MINE);
	AC_TASK_TRY(ac_script_run(task));
	const json_t *row = json_array_get(ac_script_rows(task, 0), 0);
	const char *state = ac_json_string(json_array_get(row, 0)),
		   *version = ac_json_string(json_array_get(row, 1)),
		   *asked = ac_json_string(json_array_get(row, 2));
	ac_task_define(task, "read_state", state);
	ac_task_define(task, "read_version", version);
	ac_task_define(task, "read_asked", asked);
	task->position = version[0] != '\0' ? ac_script_value(task, 1) : NULL;
	task->asked = ac_task_keep(task, bookkeeping_parse(asked));
	task->state = ac_task_keep(task,
		state[0] != '\0' ? bookkeeping_parse(state)
				 : json_pack("{ss sI}", "id",
					   ac_task_hash(task, ac_json_text(task->request, "seed")),
					   "createdMs", ac_json_number(task->request, "timeMs")));
	if (!json_is_object(task->state)) {
		return AC_END(
			task, FAILED, "the row {'name} of troupe_projections is no JSON object");
	}
	bookkeeping_complete_state(task, version);
	return AC_TASK_OK;
}

/* ---- changing ---- */

void ac_change_begin(struct ac_task *task)
{
	ac_json_put(task->script, "writes", json_true());
	AC_STEP(task, PLAIN, "{1}", ac_bookkeeping_lock(task, "{name}"));
	if (task->dialect == &ac_dialect_sqlite) {
		AC_STEP(task, PLAIN, OVERWRITE_DELETED);
	}
	AC_STEP(task, MOVED,
		"SELECT 'other workers keep changing its state' WHERE coalesce((SELECT "
		"CAST(" VERSION " AS TEXT) FROM troupe_positions" MINE
		"{for_update}), '') <> {'read_version} OR "
		"coalesce((SELECT state FROM troupe_projections" MINE "), '') <> {'read_state}");
	if (task->position == NULL) {
		AC_STEP(task, PLAIN,
			"INSERT INTO troupe_positions (name, position{1}) VALUES ({'name}, ''{2})",
			task->has_version_column ? ", version" : "",
			task->has_version_column ? ", 0" : "");
		ac_bookkeeping_add_start(task);
	}
}

enum ac_task_end ac_change_commit(struct ac_task *task)
{
	char *state = json_dumps(task->state, JSON_COMPACT);
	task->is_too_large |= state == NULL;
	AC_STEP(task, PLAIN,
		"INSERT INTO troupe_projections (name, state) VALUES ({'name}, {'1}) ON CONFLICT "
		"(name) "
		"DO UPDATE SET state = excluded.state",
		state);
	free(state);
	if (task->asked == NULL) {
		AC_STEP(task, PLAIN, "DELETE" ASKED " AND state = {'read_asked}");
	}
	AC_TASK_TRY(ac_script_run(task));
	task->commit_count++;
	return ac_bookkeeping_read(task);
}

/* ---- writing events ---- */

static void bookkeeping_add_opening(struct ac_task *task, const char *list, const char *lock)
{
	if (lock != NULL) {
		AC_STEP_IN(task, list, PLAIN, "{1}", lock);
	}
	if (lock != NULL && task->dialect == &ac_dialect_sqlite) {
		AC_STEP_IN(task, list, PLAIN, OVERWRITE_DELETED);
	}
	AC_STEP_IN(task, list, FAILED,
		"SELECT 'the function committed the transaction, which it must not do, so events "
		"may "
		"be half applied; fix the function and run: troupe projection rebuild ' || "
		"{'consumer} "
		"FROM {prefix}troupe_positions" MINE
		" AND (position LIKE 'torn:%' OR EXISTS (SELECT 1" PARKED_ROWS " AND shard < 0))");
}

json_t *ac_bookkeeping_writer(struct ac_task *task, const json_t *generation, bool is_shadow)
{
	static const char *const statements[][2] = {
		{"position", "SELECT " POSITION " FROM {prefix}troupe_positions" MINE "{1}"},
		{"lastPosition",
			"SELECT " POSITION " FROM {prefix}troupe_positions" MINE "{1}{for_update}"},
		{"store", "{2}"}, {"count", "SELECT count(*)" PARKED_ROWS " AND shard >= 0"},
		{"events", "SELECT event" PARKED_ROWS
			   " AND shard >= 0 ORDER BY shard, event_offset, event_index LIMIT ?"},
		{"event", "SELECT event" PARKED_ROWS ONE_EVENT},
		{"keys", "SELECT shard, event_offset, event_index" PARKED_ROWS
			 " AND shard >= 0 ORDER BY 1, 2, 3"},
		{"park", PARK "VALUES ({'name}, ?, ?, ?, ?) ON CONFLICT DO NOTHING"},
		{"repark", "UPDATE {prefix}troupe_parked SET event = ?" MINE ONE_EVENT},
		{"unpark", "DELETE" PARKED_ROWS ONE_EVENT},
		{"unparkAll", "DELETE" PARKED_ROWS " AND shard >= 0"}};
	const bool is_sqlite = task->dialect == &ac_dialect_sqlite;
	const json_int_t version = ac_json_number(generation, "version");
	/* Packages report this error at once, whereas they retry lock_not_available silently. */
	const char *const condition = "object_in_use";
	const char *key = is_shadow ? "{place}" : "{name}",
		   *lock = bookkeeping_lock_or_raise(task, key, false, condition);
	ac_task_define(task, "prefix", AC_TEXT(task, is_shadow && !is_sqlite ? "{place}." : ""));
	const char *fence = "",
		   *store = AC_TEXT(task, "UPDATE {prefix}troupe_positions SET position = ?" MINE);
	if (!is_shadow) {
		store = ac_bookkeeping_store(task, "?", version);
		fence = AC_TEXT(task,
			" AND " VERSION
			" IN (0, {1}) AND EXISTS (SELECT 1 FROM troupe_projections" MINE
			" AND {live_generation} = {2} AND coalesce({live_cluster}, {'3}) = {'3})",
			ac_task_number(task, version),
			ac_task_number(task, ac_json_number(generation, "generation")),
			task->cluster);
	}
	for (size_t i = 0; i < sizeof(statements) / sizeof(statements[0]); i++) {
		ac_json_put(task->script, statements[i][0],
			json_string(AC_TEXT(task, statements[i][1], fence, store)));
	}
	bookkeeping_add_opening(task, "read", is_sqlite ? NULL : lock);
	bookkeeping_add_opening(task, "lock", lock);
	bookkeeping_add_opening(
		task, "share", bookkeeping_lock_or_raise(task, key, true, condition));
	/* A marker row shows a function that ends the transaction: it survives a commit, and no rollback. */
	AC_STEP_IN(task, "enter", PLAIN, PARK "VALUES ({'name}, -1, {connection}, 0, '')");
	AC_STEP_IN(task, "leave", FAILED,
		"SELECT 'the function rolled the transaction back, which it must not do' WHERE NOT "
		"EXISTS (SELECT 1" PARKED_ROWS " AND shard = -1 AND event_offset = {connection})");
	AC_STEP_IN(task, "leave", PLAIN,
		"DELETE" PARKED_ROWS " AND shard = -1 AND event_offset = {connection}");
	if (is_shadow) {
		task->dialect->add_to_writer(task);
	}
	return ac_script_take(task);
}
