/* generations.c - creates a projection's first tables, rebuilds them beside the live tables or in
 * place, and swaps them in. Each rebuild produces a new generation. */
#include <stdlib.h>

#include "actors/consumer/tables/task.h"

#define PLACE "troupe_rebuild_"

/* ---- claims ---- */

static bool generations_agree(const struct ac_task *task, const json_t *generation, const char *key)
{
	return json_equal(json_object_get(generation, key), json_object_get(task->claim, key));
}

/* A projection is known by its tables or, if it names none, by where it is defined. */
bool ac_generations_writes(const struct ac_task *task, const json_t *generation)
{
	const json_t *own = json_object_get(task->claim, "tables"),
		     *theirs = json_object_get(generation, "tables");
	if (!generations_agree(task, generation, "version") ||
		!generations_agree(task, generation, "types") ||
		!generations_agree(task, generation, "tag")) {
		return false;
	}
	for (size_t i = 0; i < json_array_size(theirs); i++) {
		if (json_object_get(task->own_tables, ac_json_string(json_array_get(theirs, i))) !=
			NULL) {
			return true;
		}
	}
	return (json_array_size(own) == 0 || json_array_size(theirs) == 0) &&
	       (ac_json_text(generation, "source")[0] == '\0' ||
		       ac_json_text(task->claim, "source")[0] == '\0' ||
		       generations_agree(task, generation, "source"));
}

bool ac_generations_builds(const struct ac_task *task, const json_t *generation)
{
	return ac_generations_writes(task, generation) &&
	       generations_agree(task, generation, "shape");
}

bool ac_generations_is_foreign(const struct ac_task *task)
{
	const char *owner = ac_json_text(task->state, "cluster");
	return owner[0] != '\0' && strcmp(owner, task->cluster) != 0;
}

static const char *generations_describe(struct ac_task *task, const json_t *claim)
{
	const char *source = ac_json_text(claim, "source"), *tag = ac_json_text(claim, "tag"),
		   *tables = ac_task_join(task, json_object_get(claim, "tables"), "{1}", ", ");
	return AC_TEXT(task, "{1}, which follows {2}{3}{4}{5}{6}",
		source[0] != '\0' ? source : "a projection",
		ac_task_join(task, json_object_get(claim, "types"), "{1}", ", "),
		tag[0] != '\0' ? " with the tag " : "", tag,
		tables[0] != '\0' ? " and writes " : "", tables);
}

static enum ac_task_end generations_check_claim(struct ac_task *task)
{
	const json_t *live = ac_json_child(task->state, "live"),
		     *next = ac_json_child(task->state, "next");
	const json_t *rival = generations_agree(task, next, "version") ? next : live;
	if (!generations_agree(task, rival, "version") || ac_generations_writes(task, live) ||
		ac_generations_writes(task, next)) {
		return AC_TASK_OK;
	}
	return AC_END(task, REJECTED,
		"projection {name}: in this database the name belongs to {1}; this is {2}. Give it "
		"another "
		"name, or if it is to replace that projection, the version {3}",
		generations_describe(task, rival), generations_describe(task, task->claim),
		ac_task_number(task, ac_json_number(task->claim, "version") + 1));
}

/* Makes a new generation the member `key` of the state. Within a version the source stays, by which
 * the cluster knows the projection even if it has moved. */
static json_t *generations_begin(struct ac_task *task, const char *key)
{
	const json_t *live = ac_json_child(task->state, "live");
	const json_int_t number = ac_json_number(task->state, "last") + 1;
	json_t *generation = ac_task_keep(task, json_copy(task->claim));
	if (ac_generations_writes(task, live)) {
		ac_json_put(generation, "source", json_string(ac_json_text(live, "source")));
	}
	ac_json_put(generation, "generation", json_integer(number));
	ac_json_put(task->state, "last", json_integer(number));
	ac_json_put(task->state, key, json_incref(generation));
	ac_task_define(task, "generation", ac_task_number(task, number));
	return generation;
}

/* ---- shadows ---- */

enum ac_task_end ac_generations_select_shadow(struct ac_task *task)
{
	const char *place = ac_json_text(ac_json_child(task->state, "next"), "place");
	if (strncmp(place, PLACE, strlen(PLACE)) != 0 ||
		strlen(PLACE) + strspn(place + strlen(PLACE), "0123456789abcdef_") !=
			strlen(place)) {
		return AC_END(task, FAILED,
			"troupe_projections names {\"1}, which is not a valid name of shadow "
			"tables",
			place);
	}
	ac_task_define(task, "place", place);
	return AC_TASK_OK;
}

/* A shadow with a number above the state's last one may be about to be committed. */
bool ac_generations_is_obsolete(struct ac_task *task, const char *place)
{
	const char *prefix = AC_TEXT(task, PLACE "{owner}_"),
		   *used = ac_json_text(ac_json_child(task->state, "next"), "place");
	return strncmp(place, prefix, strlen(prefix)) == 0 &&
	       strtoll(place + strlen(prefix), NULL, 10) <= ac_json_number(task->state, "last") &&
	       (used[0] == '\0' || strncmp(place, used, strlen(used)) != 0);
}

/* A shadow that cannot be removed is in use, and is left to the worker that uses it. */
enum ac_task_end ac_generations_sweep(struct ac_task *task)
{
	return ac_json_number(task->state, "last") > 1 &&
			       task->dialect->remove(task) == AC_TASK_PENDING
		       ? AC_TASK_PENDING
		       : AC_TASK_OK;
}

/* ---- rebuilds ---- */

void ac_generations_add_reset(struct ac_task *task)
{
	if (ac_json_flag(task->projection, "hasReset")) {
		ac_script_add_own(task, "reset");
	} else {
		task->dialect->add_emptying(task);
	}
}

static enum ac_task_end generations_end_rebuild(
	struct ac_task *task, const char *level, const char *text)
{
	ac_json_put(task->state, "next", json_null());
	ac_json_put(task->state, "gone", json_null());
	AC_TASK_TRY(ac_change_commit(task));
	ac_task_log(task, level, text);
	return ac_generations_sweep(task);
}

static enum ac_task_end generations_rebuild_in_place(struct ac_task *task)
{
	ac_change_begin(task);
	if (!ac_json_flag(task->projection, "hasReset")) {
		task->dialect->add_referrer_check(
			task, AC_TEXT(task,
				      "the projection cannot be rebuilt beside the live tables, "
				      "because {1}; nor in "
				      "place without {reset}, because this table has a foreign key "
				      "to them: ",
				      task->why));
	}
	ac_generations_add_reset(task);
	ac_bookkeeping_add_start(task);
	(void)generations_begin(task, "live");
	return generations_end_rebuild(task, "warning",
		AC_TEXT(task,
			"projection {name} is rebuilt in place, so readers see incomplete tables "
			"meanwhile, because {1}",
			task->why));
}

/* Without `reset`, a rebuild in place would write a table that `tables` lacks twice. */
enum ac_task_end ac_generations_fall_back(struct ac_task *task)
{
	if (!ac_json_flag(task->projection, "hasReset") &&
		strstr(task->why, AC_TEXT(task, "{tables}")) != NULL) {
		return AC_END(task, FAILED, "{1}; add it to {tables}", task->why);
	}
	return generations_rebuild_in_place(task);
}

enum ac_task_end ac_generations_rebuild(struct ac_task *task, bool is_awaited)
{
	json_t *next = generations_begin(task, "next");
	const char *random =
		ac_task_hash(task, AC_TEXT(task, "{1}{2}", ac_json_text(task->request, "seed"),
					   ac_task_number(task, (json_int_t)task->result_count)));
	ac_json_put(next, "place",
		json_string(AC_TEXT(task, PLACE "{owner}_{generation}_{1}", random)));
	ac_json_put(next, "awaited", json_boolean(is_awaited));
	ac_json_put(task->state, "aborted", json_integer(0));
	AC_TASK_TRY(ac_generations_select_shadow(task));
	const enum ac_task_end end = task->dialect->create(task);
	if (end != AC_TASK_OK) {
		return end == AC_TASK_UNFIT ? generations_rebuild_in_place(task) : end;
	}
	ac_task_log(task, "info",
		AC_TEXT(task, "projection {name}: generation {generation} is being built beside "
			      "the live tables"));
	return ac_generations_sweep(task);
}

static bool generations_can_rebuild(const struct ac_task *task)
{
	return ac_json_flag(task->projection, "hasReset") ||
	       json_array_size(json_object_get(task->projection, "tables")) > 0;
}

enum ac_task_end ac_generations_check_rebuild(struct ac_task *task)
{
	const json_t *next = ac_json_child(task->state, "next");
	if (!generations_can_rebuild(task)) {
		return AC_END(task, FAILED,
			"projection {name}: a rebuild needs {reset}, the SQL that undoes {setup}, "
			"or {tables}, the names of tables that migrations made");
	}
	/* Another cluster's rebuild will never end. */
	if (next != NULL && !ac_generations_is_foreign(task)) {
		return AC_END(task, FAILED,
			"{name} is already being rebuilt, to version {1}; to cancel, run: troupe "
			"projection abort {consumer}",
			ac_task_number(task, ac_json_number(next, "version")));
	}
	return generations_check_claim(task);
}

bool ac_generations_is_asked(const struct ac_task *task, bool is_first)
{
	return generations_can_rebuild(task) &&
	       (is_first ? ac_generations_writes : ac_generations_builds)(task, task->asked);
}

/* Removes a program's request for a rebuild, and lets the task begin again. */
static enum ac_task_end generations_drop_request(struct ac_task *task)
{
	task->asked = NULL;
	ac_change_begin(task);
	AC_TASK_TRY(ac_change_commit(task));
	return AC_TASK_MOVED;
}

/* A request that cannot be met is dropped, or it would keep all workers from the live tables. */
static enum ac_task_end generations_start_asked(struct ac_task *task)
{
	if (ac_generations_is_foreign(task)) {
		ac_json_put(task->state, "cluster", json_string(task->cluster));
	}
	task->asked = NULL;
	const enum ac_task_end end = ac_generations_rebuild(task, true);
	if (end != AC_TASK_FAILED) {
		return end;
	}
	ac_task_log(task, "error",
		AC_TEXT(task, "projection {name}: the requested rebuild cannot begin: {1}",
			task->why));
	AC_TASK_TRY(ac_bookkeeping_read(task));
	return generations_drop_request(task);
}

static enum ac_task_end generations_start_needed(struct ac_task *task, bool is_first)
{
	const json_t *live = ac_json_child(task->state, "live"),
		     *next = ac_json_child(task->state, "next");
	const json_int_t version = ac_json_number(task->claim, "version"),
			 built = ac_json_number(next, "version");
	const json_int_t newest =
		built > ac_json_number(live, "version") ? built : ac_json_number(live, "version");
	if (task->asked != NULL && ac_json_number(task->asked, "version") < newest) {
		return generations_drop_request(task);
	}
	if (ac_generations_is_asked(task, is_first)) {
		return generations_start_asked(task);
	}
	if (!generations_can_rebuild(task) || ac_generations_is_foreign(task)) {
		return AC_TASK_OK;
	}
	if (ac_generations_builds(task, next)) {
		bool exists = false;
		AC_TASK_TRY(ac_generations_select_shadow(task));
		AC_TASK_TRY(task->dialect->find(task, &exists));
		return exists ? AC_TASK_OK
			      : ac_generations_rebuild(task, ac_json_flag(next, "awaited"));
	}
	const bool is_needed =
		ac_generations_writes(task, next)
			? is_first
			: version > newest && version != ac_json_number(task->state, "aborted");
	return is_needed ? ac_generations_rebuild(task, false) : AC_TASK_OK;
}

enum ac_task_end ac_generations_prepare(struct ac_task *task, bool is_first)
{
	if (!task->is_stored) {
		ac_change_begin(task);
		AC_TASK_TRY(ac_change_commit(task));
	}
	AC_TASK_TRY(generations_start_needed(task, is_first));
	AC_TASK_TRY(is_first ? generations_check_claim(task) : AC_TASK_OK);
	return is_first ? ac_generations_sweep(task) : AC_TASK_OK;
}

enum ac_task_end ac_generations_abort(struct ac_task *task)
{
	const json_t *next = ac_json_child(task->state, "next");
	if (next == NULL && task->asked == NULL) {
		return AC_END(task, FAILED, "{name} is not being rebuilt");
	}
	ac_json_put(task->state, "aborted",
		json_integer(ac_json_number(next != NULL ? next : task->asked, "version")));
	ac_json_put(task->state, "next", json_null());
	task->asked = NULL;
	ac_change_begin(task);
	AC_TASK_TRY(ac_change_commit(task));
	return ac_generations_sweep(task);
}

enum ac_task_end ac_generations_swap(struct ac_task *task, bool is_patient)
{
	json_t *before = task->state,
	       *live = ac_task_keep(task, json_copy(ac_json_child(before, "next")));
	AC_TASK_TRY(ac_generations_select_shadow(task));
	AC_TASK_TRY(task->dialect->swap(task, is_patient));
	AC_STEP(task, PLAIN, "{1}",
		ac_bookkeeping_store(task,
			AC_TEXT(task, "(SELECT s.position FROM {place}.troupe_positions s)"),
			ac_json_number(live, "version")));
	AC_STEP(task, PLAIN, "DELETE FROM troupe_parked WHERE name = {'name}");
	AC_STEP(task, PLAIN, "INSERT INTO troupe_parked SELECT * FROM {place}.troupe_parked");
	(void)json_object_del(live, "place");
	(void)json_object_del(live, "awaited");
	task->state = ac_task_keep(task, json_copy(before));
	ac_json_put(task->state, "live", json_incref(live));
	const enum ac_task_end end = generations_end_rebuild(task, "info",
		AC_TEXT(task, "projection {name}: generation {1}, of version {version}, is live",
			ac_task_number(task, ac_json_number(live, "generation"))));
	task->state = end == AC_TASK_OK ? task->state : before;
	return end == AC_TASK_UNFIT    ? ac_generations_fall_back(task)
	       : end == AC_TASK_BEHIND ? AC_TASK_OK
				       : end;
}
