/* tables.c - the tasks that a worker can ask for, and the sessions that it should have. */
#include "actors/consumer/tables/tables.h"

#include "actors/consumer/tables/task.h"
#include "proto/json_load.h"
#include "runtime/base/version.h"

#define TASK_BYTES (16u << 20)
#define TABLES_MAX 1000u
#define ATTEMPTS   8u
#define PATIENT_SWAPS \
	2 /* So many swaps are put off if the live tables are ahead of the new ones. */
#define SUSPEND_MS        5000  /* after a swap that has failed */
#define NOTE_MS           30000 /* between notes that the tables are of another history */
#define CHALLENGE_MS      3000  /* how long a worker of that history may take to remove the note */
#define CHALLENGE_LOOK_MS 100
#define REBUILD           "run: troupe projection rebuild {consumer}"

static json_int_t tables_duration_ms(
	const struct ac_task *task, const char *name, json_int_t usual_ms)
{
	return ac_json_number(task->request, name) > 0 ? ac_json_number(task->request, name)
						       : usual_ms;
}

/* Returns why the tables are not this cluster's to write, or "" if they are. */
static const char *tables_foreign(struct ac_task *task)
{
	if (!ac_generations_is_foreign(task)) {
		return "";
	}
	return AC_TEXT(task,
		"its tables belong to the cluster {1}, but the worker is connected to {2}. To test "
		"a restored "
		"backup, give the worker another database. If the first cluster is gone for good, "
		"run `troupe projection rebuild {consumer}`, "
		"or if no event was lost, `troupe projection take-over {consumer}`",
		ac_json_text(task->state, "cluster"), task->cluster);
}

static const char *tables_versions(struct ac_task *task)
{
	return AC_TEXT(task, "its tables are at version {1}, and this program has {version}",
		ac_task_number(
			task, ac_json_number(ac_json_child(task->state, "live"), "version")));
}

/* Returns what the worker reports of its session for the generation "live" or "next", or NULL. */
static const json_t *tables_session(const struct ac_task *task, const char *which)
{
	const json_t *session = ac_json_child(task->request, which),
		     *generation = ac_json_child(task->state, which);
	return strcmp(ac_json_text(session, "cluster"), task->cluster) == 0 &&
			       json_equal(json_object_get(session, "generation"),
				       json_object_get(generation, "generation"))
		       ? session
		       : NULL;
}

static enum ac_task_end tables_store(struct ac_task *task, const char *key, json_t *value)
{
	ac_json_put(task->state, key, value);
	ac_change_begin(task);
	return ac_change_commit(task);
}

static const char *tables_position(const struct ac_task *task)
{
	return task->position != NULL ? task->position : "";
}

/* Records why the cluster lacks the tables' history, for the programs that wait for a position. */
static enum ac_task_end tables_note_gone(struct ac_task *task, const char *why)
{
	return tables_store(task, "gone",
		why[0] == '\0'
			? json_null()
			: json_pack("{ss ss}", "position", tables_position(task), "why", why));
}

/* Fails if a worker of another cluster writes the tables. Such a worker removes this note, or moves
 * the position if its deliveries keep it too busy for that. Other workers of this cluster put the
 * note back, so one look at the end could miss its removal. */
static enum ac_task_end tables_challenge(struct ac_task *task)
{
	const char *why = ac_generations_is_foreign(task)
				  ? tables_foreign(task)
				  : ac_json_text(tables_session(task, "live"), "gone");
	const json_t *live = ac_json_child(task->state, "live");
	const char *position = tables_position(task);
	if (why[0] == '\0') {
		return AC_TASK_OK;
	}
	AC_TASK_TRY(tables_note_gone(task, why));
	for (json_int_t ms = 0; ac_json_child(task->state, "gone") != NULL &&
				ms < tables_duration_ms(task, "challengeMs", CHALLENGE_MS);
		ms += CHALLENGE_LOOK_MS) {
		ac_json_put(task->script, "pauseMs", json_integer(CHALLENGE_LOOK_MS));
		AC_STEP(task, ROWS,
			"SELECT 1 FROM troupe_projections WHERE name = {'name} AND state = "
			"{'read_state}");
		AC_TASK_TRY(ac_script_run(task));
		AC_TASK_TRY(
			ac_script_value(task, 0) == NULL ? ac_bookkeeping_read(task) : AC_TASK_OK);
	}
	AC_TASK_TRY(ac_json_child(task->state, "gone") != NULL ? ac_bookkeeping_read(task)
							       : AC_TASK_OK);
	if (ac_json_child(task->state, "gone") != NULL &&
		strcmp(position, tables_position(task)) == 0) {
		return AC_TASK_OK;
	}
	/* The end of a rebuild removes the note too. */
	if (!json_equal(live, ac_json_child(task->state, "live"))) {
		return AC_END(task, FAILED,
			"a rebuild of {name} is ending; try again if it is still needed");
	}
	return AC_END(task, FAILED,
		"a worker of another cluster writes the tables of {name}; stop it first, or give "
		"the workers of this cluster another database");
}

/* ---- the task "look" ---- */

static void tables_note(struct ac_task *task, const char *text)
{
	ac_json_put(
		task->response, "note", json_string(AC_TEXT(task, "projection {name} {1}", text)));
}

static enum ac_task_end tables_tend_live(struct ac_task *task, json_t *memory)
{
	const json_t *session = tables_session(task, "live");
	const json_int_t now_ms = ac_json_number(task->request, "timeMs");
	const char *gone = ac_json_text(session, "gone"),
		   *why = ac_generations_is_foreign(task) ? tables_foreign(task) : gone;
	const bool is_noted = ac_json_child(task->state, "gone") != NULL;
	if (gone[0] != '\0') {
		tables_note(task, AC_TEXT(task, "stops and needs a rebuild: {1}; " REBUILD, gone));
	}
	if (why[0] != '\0' && !is_noted && now_ms >= ac_json_number(memory, "notedUntilMs")) {
		AC_TASK_TRY(tables_note_gone(task, why));
		ac_json_put(memory, "notedUntilMs", json_integer(now_ms + NOTE_MS));
	} else if (why[0] == '\0' && is_noted && json_is_string(json_object_get(session, "gone")) &&
		   ac_generations_writes(task, ac_json_child(task->state, "live"))) {
		ac_json_put(memory, "notedUntilMs", json_integer(0));
		return tables_note_gone(task, "");
	}
	return AC_TASK_OK;
}

static enum ac_task_end tables_tend_rebuild(struct ac_task *task, json_t *memory)
{
	const json_t *session = tables_session(task, "next"),
		     *next = ac_json_child(task->state, "next");
	const json_int_t now_ms = ac_json_number(task->request, "timeMs");
	if (ac_json_number(memory, "generation") != ac_json_number(next, "generation")) {
		(void)json_object_update_new(memory,
			json_pack("{sI si ss}", "generation", ac_json_number(next, "generation"),
				"swaps", 0, "problem", ""));
	}
	if (now_ms >= ac_json_number(memory, "suspendedUntilMs")) {
		ac_json_put(memory, "problem", json_string(""));
	}
	if (ac_generations_is_foreign(task) || !ac_generations_builds(task, next)) {
		return AC_TASK_OK;
	}
	if (ac_json_text(session, "gone")[0] != '\0') {
		return ac_generations_rebuild(task, ac_json_flag(next, "awaited"));
	}
	if (!ac_json_flag(session, "caughtUp")) {
		return AC_TASK_OK;
	}
	const enum ac_task_end end =
		ac_generations_swap(task, ac_json_number(memory, "swaps") < PATIENT_SWAPS);
	ac_json_put(memory, "swaps",
		json_integer(ac_json_number(memory, "swaps") + (end == AC_TASK_OK)));
	if (end != AC_TASK_FAILED && end != AC_TASK_BUSY) {
		return end;
	}
	const char *problem =
		AC_TEXT(task, "the new tables cannot replace the live ones: {1}", task->why);
	if (strcmp(problem, ac_json_text(memory, "logged")) != 0) {
		ac_task_log(task, "error",
			AC_TEXT(task, "projection {name} stops and will retry: {1}", problem));
	}
	(void)json_object_update_new(memory,
		json_pack("{ss ss sI}", "problem", problem, "logged", problem, "suspendedUntilMs",
			now_ms + tables_duration_ms(task, "suspendMs", SUSPEND_MS)));
	return ac_bookkeeping_read(task);
}

static void tables_add_plan(struct ac_task *task, bool is_rebuild, const char *problem)
{
	const json_t *generation = ac_json_child(task->state, is_rebuild ? "next" : "live"),
		     *next = ac_json_child(task->state, "next");
	const bool is_foreign = ac_generations_is_foreign(task);
	json_t *plan = json_pack("{ss sI sb ss sI ss sb sb sO}", "cluster", task->cluster,
		"generation", ac_json_number(generation, "generation"), "rebuilding", is_rebuild,
		"source",
		ac_json_text(ac_generations_writes(task, generation) ? generation : task->claim,
			"source"),
		"createdMs", ac_json_number(task->state, "createdMs"), "problem", problem,
		"outdated",
		!is_foreign && ac_json_number(generation, "version") >
				       ac_json_number(task->claim, "version"),
		"foreign", is_foreign, "writer",
		ac_bookkeeping_writer(task, generation, is_rebuild));
	ac_json_put(plan, "unfinished",
		json_integer(is_foreign || ac_generations_builds(task, next)
				     ? 0
				     : ac_json_number(next, "generation")));
	(void)json_array_append_new(json_object_get(task->response, "plans"), plan);
}

/* A worker that can write no generation joins all the same, so that the cluster shows the reason. */
static void tables_plan_waiting(struct ac_task *task)
{
	const json_int_t own = ac_json_number(task->claim, "version"),
			 live = ac_json_number(ac_json_child(task->state, "live"), "version");
	if (live == own) {
		tables_note(task, "stops writing: its tables belong to another projection now");
		return;
	}
	const char *problem = AC_TEXT(task,
		live > own ? "{1}; that is normal until a deploy ends; to go back, " REBUILD
		: ac_json_number(task->state, "aborted") == own
			? "{1}; the rebuild was aborted; " REBUILD
		: ac_json_child(task->state, "next") != NULL
			? "{1}; another release is rebuilding them"
			: "{1}; a rebuild needs {reset}, the SQL that undoes {setup}, or {tables}",
		tables_versions(task));
	tables_note(task, AC_TEXT(task, live > own ? "stops writing: {1}" : "waits: {1}", problem));
	tables_add_plan(task, false, problem);
}

/* A program's request for a rebuild names no cluster, so a worker of the tables' owner goes first.
 * A request that such a worker has left is dropped, or each look would repeat the challenge. */
static enum ac_task_end tables_defer_to_owner(struct ac_task *task)
{
	const enum ac_task_end end = tables_challenge(task);
	if (end != AC_TASK_FAILED) {
		return end;
	}
	ac_task_log(task, "warning",
		AC_TEXT(task, "projection {name} ignores a request for a rebuild: {1}", task->why));
	task->asked = NULL;
	return tables_store(task, "gone", json_null());
}

static enum ac_task_end tables_look(struct ac_task *task)
{
	json_t *given = ac_json_child(task->request, "memory");
	json_t *memory = ac_task_keep(task, given != NULL ? json_copy(given) : json_object());
	if (ac_generations_is_foreign(task) && ac_generations_is_asked(task, given == NULL)) {
		AC_TASK_TRY(tables_defer_to_owner(task));
	}
	AC_TASK_TRY(ac_generations_prepare(task, given == NULL));
	AC_TASK_TRY(tables_tend_live(task, memory));
	AC_TASK_TRY(tables_tend_rebuild(task, memory));
	/* The pause after a failed swap ends without a change of the rows. And another worker may
	 * undo a change of this task before the next `watch`. */
	ac_json_put(task->response, "again",
		json_boolean(task->commit_count > 0 || ac_json_text(memory, "problem")[0] != '\0'));
	ac_bookkeeping_add_watch(task);
	(void)json_object_update_new(task->response,
		json_pack("{sO sO ss sb s[]}", "memory", memory, "watch", ac_script_take(task),
			"id", ac_json_text(task->state, "id"), "owned",
			ac_json_text(task->state, "cluster")[0] != '\0', "plans"));
	if (ac_generations_is_foreign(task)) {
		tables_note(task, AC_TEXT(task, "stops: {1}", tables_foreign(task)));
		tables_add_plan(task, false, tables_foreign(task));
		return AC_TASK_OK;
	}
	const bool builds = ac_generations_builds(task, ac_json_child(task->state, "next"));
	if (builds) {
		AC_TASK_TRY(ac_generations_select_shadow(task));
		tables_add_plan(task, true, ac_json_text(memory, "problem"));
	}
	if (ac_generations_writes(task, ac_json_child(task->state, "live"))) {
		tables_add_plan(task, false, "");
	} else if (!builds) {
		tables_plan_waiting(task);
	}
	return AC_TASK_OK;
}

/* ---- the tasks of sessions ---- */

static enum ac_task_end tables_claim(struct ac_task *task)
{
	if (ac_json_text(task->state, "cluster")[0] != '\0' ||
		(tables_session(task, "live") == NULL && tables_session(task, "next") == NULL)) {
		return AC_TASK_OK;
	}
	return tables_store(task, "cluster", json_string(task->cluster));
}

static enum ac_task_end tables_explain(struct ac_task *task)
{
	bool exists = false;
	if (tables_session(task, "next") != NULL) {
		AC_TASK_TRY(ac_generations_select_shadow(task));
		task->why = ac_json_text(task->request, "error");
		const enum ac_task_end end = ac_json_flag(task->request, "unfit")
						     ? AC_TASK_UNFIT
						     : task->dialect->explain(task, task->why);
		AC_TASK_TRY(end == AC_TASK_UNFIT ? ac_generations_fall_back(task)
			    : end == AC_TASK_OK  ? task->dialect->find(task, &exists)
						 : end);
	}
	if (!exists) {
		ac_json_put(task->response, "replaced", json_true());
	}
	return AC_TASK_OK;
}

/* ---- the tasks of operators ---- */

static enum ac_task_end tables_take_over(struct ac_task *task)
{
	AC_TASK_TRY(tables_challenge(task));
	return tables_store(task, "cluster", json_string(task->cluster));
}

static enum ac_task_end tables_rebuild(struct ac_task *task)
{
	AC_TASK_TRY(tables_challenge(task));
	AC_TASK_TRY(ac_generations_check_rebuild(task));
	ac_json_put(task->state, "cluster", json_string(task->cluster));
	task->asked = NULL;
	return ac_generations_rebuild(task, false);
}

/* The worker lists, drops and redrives parked events itself, with the writer of the live tables. */
static enum ac_task_end tables_lend_writer(struct ac_task *task)
{
	ac_json_put(task->response, "writer",
		json_incref(
			ac_bookkeeping_writer(task, ac_json_child(task->state, "live"), false)));
	return AC_TASK_OK;
}

static enum ac_task_end tables_redrive(struct ac_task *task)
{
	if (!ac_generations_writes(task, ac_json_child(task->state, "live"))) {
		return AC_END(task, FAILED, "{name}: {1}", tables_versions(task));
	}
	return tables_lend_writer(task);
}

/* ---- requests ---- */

static const struct tables_task {
	const char *name;
	enum ac_task_end (*run)(struct ac_task *task);
	bool needs_ownership;
} tables_tasks[] = {{"look", tables_look, false}, {"claim", tables_claim, false},
	{"explain", tables_explain, true}, {"sweep", ac_generations_sweep, false},
	{"rebuild", tables_rebuild, false}, {"take-over", tables_take_over, false},
	{"abort", ac_generations_abort, true}, {"parked", tables_lend_writer, false},
	{"drop", tables_lend_writer, true}, {"redrive", tables_redrive, true}, {0}};

static enum ac_task_end tables_attempt(struct ac_task *task)
{
	const char *name = ac_json_text(task->request, "task");
	const struct tables_task *found = tables_tasks;
	while (found->name != NULL && strcmp(found->name, name) != 0) {
		found++;
	}
	if (found->name == NULL) {
		return AC_END(task, FAILED,
			"a projection in a worker does not support the operation {1}", name);
	}
	AC_TASK_TRY(ac_bookkeeping_read(task));
	if (found->needs_ownership && ac_generations_is_foreign(task)) {
		return AC_END(task, FAILED, "{1}", tables_foreign(task));
	}
	return found->run(task);
}

static rt_err tables_read_request(struct ac_task *task, struct rt_errinfo *info)
{
	static const char *const texts[] = {"name", "consumer", "setup", "reset", "tables"};
	const char *values[5], *dialect, *text;
	json_int_t number, version;
	json_error_t error;
	if (json_unpack_ex(task->request, &error, 0,
		    "{ss ss sI ss s{ss ss s[sss] s[] s{sI s[] ss ss s[] ss}}}", "task", &text,
		    "seed", &text, "timeMs", &number, "dialect", &dialect, "projection", "name",
		    &values[0], "consumer", &values[1], "words", &values[2], &values[3], &values[4],
		    "tables", "claim", "version", &version, "types", "tag", &text, "source", &text,
		    "tables", "shape", &text) != 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "field payload: %s", error.text);
	}
	task->projection = json_object_get(task->request, "projection");
	task->claim = json_object_get(task->projection, "claim");
	task->dialect = strcmp(dialect, "sqlite") == 0 ? &ac_dialect_sqlite : &ac_dialect_postgres;
	const json_t *tables = json_object_get(task->projection, "tables");
	if (task->dialect == &ac_dialect_postgres && strcmp(dialect, "postgresql") != 0) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "field dialect: expected \"sqlite\" or \"postgresql\"");
	}
	if (json_array_size(tables) > TABLES_MAX ||
		json_array_size(json_object_get(task->claim, "tables")) > TABLES_MAX) {
		return rt_errinfo_set(
			info, RT_E_TOOLARGE, "a projection may have at most %u tables", TABLES_MAX);
	}
	for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		ac_task_define(task, texts[i], values[i]);
	}
	for (const char *const *variable = task->dialect->variables; *variable != NULL;
		variable += 2) {
		ac_task_define(task, variable[0], variable[1]);
	}
	const json_t *claimed = json_object_get(task->claim, "tables");
	task->own_tables = ac_task_keep(task, json_object());
	for (size_t i = 0; i < json_array_size(claimed); i++) {
		ac_json_put(
			task->own_tables, ac_json_string(json_array_get(claimed, i)), json_true());
	}
	ac_task_define(task, "version", ac_task_number(task, version));
	ac_task_define(task, "listed", ac_task_join(task, tables, "{'1}", ", "));
	return RT_OK;
}

static rt_err tables_replay(struct ac_task *task, struct rt_errinfo *info)
{
	const char *replayer = AC_TEXT(task, "{1}/{2}", task->cluster, rt_version());
	if (json_array_size(json_object_get(task->request, "results")) > 0 &&
		strcmp(replayer, ac_json_text(task->request, "replayer")) != 0) {
		return rt_errinfo_set(info, RT_E_AGAIN,
			"another cluster or version has begun the task; begin it again");
	}
	if (strcmp(ac_json_text(task->request, "task"), "identify") == 0) {
		return RT_OK;
	}
	RT_TRY(tables_read_request(task, info));
	enum ac_task_end end = AC_TASK_MOVED;
	for (uint32_t i = 0; end == AC_TASK_MOVED && i < ATTEMPTS; i++) {
		end = tables_attempt(task);
	}
	if (end == AC_TASK_PENDING) {
		task->response = ac_task_keep(
			task, json_pack("{sO ss}", "script", task->script, "replayer", replayer));
	} else if (end != AC_TASK_OK) {
		(void)json_object_update_new(
			task->response, json_pack("{ss sb sb}", "error", task->why, "busy",
						end == AC_TASK_BUSY || end == AC_TASK_MOVED,
						"fatal", end == AC_TASK_REJECTED));
	}
	return RT_OK;
}

rt_err ac_tables_respond(
	struct rt_bytes request, const char *cluster, char **out, struct rt_errinfo *info)
{
	struct ac_task task = {.cluster = cluster, .why = "its bookkeeping tables keep changing"};
	RT_TRY(pr_json_load(request, &task.request, info));
	rt_arena_init(&task.arena, 16384, TASK_BYTES);
	task.kept = json_array();
	task.variables = ac_task_keep(&task, json_object());
	task.response = ac_task_keep(&task, json_pack("{ss s[]}", "cluster", cluster, "log"));
	(void)ac_script_take(&task);
	rt_err err = tables_replay(&task, info);
	*out = err == RT_OK && !task.is_too_large ? json_dumps(task.response, JSON_COMPACT) : NULL;
	if (err == RT_OK && (*out == NULL || strlen(*out) > PR_JSON_MAX)) {
		free(*out);
		*out = NULL;
		err = rt_errinfo_set(
			info, RT_E_TOOLARGE, "the projection's names or definitions are too long");
	}
	json_decref(task.kept);
	json_decref(task.request);
	rt_arena_done(&task.arena);
	return err;
}
