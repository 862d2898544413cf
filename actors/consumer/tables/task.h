/*
 * task.h - one replay of a task (tables.h). Private to these files:
 *
 *   script.c       builds scripts from templates, and takes their results
 *   bookkeeping.c  the tables troupe_positions, troupe_projections and troupe_parked
 *   generations.c  starts, aborts and ends rebuilds
 *   sqlite.c, postgres.c  the shadow tables that a rebuild fills
 *   tables.c       the tasks, and the sessions that a worker should have
 *
 * Memory: all text and JSON lives as long as the task.
 */
#ifndef ACTORS_CONSUMER_TABLES_TASK_H
#define ACTORS_CONSUMER_TABLES_TASK_H

#include <string.h>

#include "proto/json_load.h"
#include "runtime/base/arena.h"

enum ac_task_end {
	AC_TASK_OK,
	AC_TASK_PENDING, /* The worker has to run task->script. */
	/* For the others, task->why says what has happened. */
	AC_TASK_MOVED,  /* Another worker has changed the state since it was read. */
	AC_TASK_BEHIND, /* The shadow is behind the live tables. */
	AC_TASK_UNFIT,  /* The program's SQL would not stay within a shadow. */
	AC_TASK_BUSY,   /* A lock was not free. */
	AC_TASK_FAILED,
	AC_TASK_REJECTED /* The worker must end. */
};

#define AC_TASK_TRY(call)                             \
	do {                                          \
		const enum ac_task_end end_ = (call); \
		if (end_ != AC_TASK_OK) {             \
			return end_;                  \
		}                                     \
	} while (0)

struct ac_task {
	json_t *request, *projection, *claim, *response;
	const struct ac_dialect *dialect;
	const char *cluster, *why;
	struct rt_arena arena;
	bool is_too_large;
	json_t *own_tables; /* has the claim's tables as keys */
	json_t *kept;       /* owns the values of ac_task_keep */
	json_t *variables;  /* the text for each {name} of a template */
	json_t *script;     /* the one that is being built */
	json_t *result;     /* of the last one that has run */
	size_t result_count;
	/* What ac_bookkeeping_read has found. `state` is the JSON of troupe_projections, completed by
	 * the row of troupe_positions; `asked` is the claim of a program that asks for a rebuild. */
	json_t *state, *asked;
	const char *position; /* NULL if the tables are yet to be created */
	bool is_stored, has_version_column;
	size_t commit_count; /* how often the task has changed the state */
};

/* What differs between databases. Each function is about the shadow that the variable {place}
 * names. Those that begin with add_ only add steps to the script. */
struct ac_dialect {
	const char *const *variables; /* names and texts, up to NULL */
	/* Makes the shadow, and commits task->state, which names it. */
	enum ac_task_end (*create)(struct ac_task *task);
	enum ac_task_end (*find)(struct ac_task *task, bool *out_exists);
	/* Removes the shadows for which ac_generations_is_obsolete is true. */
	enum ac_task_end (*remove)(struct ac_task *task);
	/* Begins a change, and adds the steps that replace the live tables. */
	enum ac_task_end (*swap)(struct ac_task *task, bool is_patient);
	/* Returns AC_TASK_UNFIT if the function has failed only because it ran in the shadow. */
	enum ac_task_end (*explain)(struct ac_task *task, const char *error);
	void (*add_emptying)(struct ac_task *task); /* of the live tables that `tables` names */
	/* Fails with the text and the name of another table that has a foreign key to one of them. */
	void (*add_referrer_check)(struct ac_task *task, const char *text);
	void (*add_to_writer)(struct ac_task *task);
};
extern const struct ac_dialect ac_dialect_sqlite, ac_dialect_postgres;

/* ---- script.c ---- */

json_t *ac_task_keep(struct ac_task *task, json_t *value);
void ac_task_define(struct ac_task *task, const char *name, const char *text);
/* Fills in a template. {1} to {9} stand for the further texts, and {name} for a variable. With a
 * prefix, {'1} is quoted as an SQL string, and {"1} as an identifier. */
#define AC_TEXT(task, ...) ac_task_format(task, (const char *const[]){__VA_ARGS__})
const char *ac_task_format(struct ac_task *task, const char *const *texts);
/* Fills in the template with each string of the list, and joins the results. */
const char *ac_task_join(
	struct ac_task *task, const json_t *list, const char *each, const char *between);
const char *ac_task_number(struct ac_task *task, json_int_t number);
const char *ac_task_hash(struct ac_task *task, const char *text); /* 12 digits of its SHA-256 */
#define AC_END(task, end, ...) ((task)->why = AC_TEXT(task, __VA_ARGS__), AC_TASK_##end)
void ac_task_log(struct ac_task *task, const char *level, const char *text);

enum ac_step {
	AC_STEP_PLAIN = 0,
	AC_STEP_ROWS = 1, /* Its rows are part of the result. */
	AC_STEP_EACH = 2, /* Its rows are the statements to run. */
	/* A row ends the script, with its first column as the reason. */
	AC_STEP_MOVED = 4 * AC_TASK_MOVED,
	AC_STEP_BEHIND = 4 * AC_TASK_BEHIND,
	AC_STEP_UNFIT = 4 * AC_TASK_UNFIT,
	AC_STEP_EACH_UNFIT = AC_STEP_EACH + AC_STEP_UNFIT,
	AC_STEP_FAILED = 4 * AC_TASK_FAILED
};
/* Adds a step to a list of the script, and returns the step. */
json_t *ac_script_add(struct ac_task *task, const char *list, enum ac_step kind, const char *sql);
#define AC_STEP_IN(task, list, kind, ...) \
	ac_script_add(task, list, AC_STEP_##kind, AC_TEXT(task, __VA_ARGS__))
#define AC_STEP(task, kind, ...) AC_STEP_IN(task, "steps", kind, __VA_ARGS__)
/* Adds the program's own statements: "setup" or "reset". */
json_t *ac_script_add_own(struct ac_task *task, const char *which);
/* Makes an error of the step AC_TASK_UNFIT, with this template before the database's message. */
void ac_script_blame(struct ac_task *task, json_t *step, const char *reason);
/* Returns the script, and begins a new one. */
json_t *ac_script_take(struct ac_task *task);
/* Takes the script's result, or returns AC_TASK_PENDING. */
enum ac_task_end ac_script_run(struct ac_task *task);
/* Return the rows of the last script's n-th step with AC_STEP_ROWS, their first column, or its first
 * value, which is NULL without a row. */
const json_t *ac_script_rows(const struct ac_task *task, size_t n);
json_t *ac_script_column(struct ac_task *task, size_t n);
const char *ac_script_value(const struct ac_task *task, size_t n);

/* These accept NULL and values of another type. */
static inline const char *ac_json_string(const json_t *value)
{
	return json_is_string(value) ? json_string_value(value) : "";
}
static inline const char *ac_json_text(const json_t *object, const char *key)
{
	return ac_json_string(json_object_get(object, key));
}
static inline json_int_t ac_json_number(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key)) & ((1LL << 53) - 1);
}
static inline bool ac_json_flag(const json_t *object, const char *key)
{
	return json_is_true(json_object_get(object, key));
}
static inline json_t *ac_json_child(const json_t *object, const char *key)
{
	return json_is_object(json_object_get(object, key)) ? json_object_get(object, key) : NULL;
}
static inline void ac_json_put(json_t *object, const char *key, json_t *value)
{
	(void)json_object_set_new(object, key, value);
}
bool ac_json_lists(const json_t *list, const char *text); /* whatever the case of ASCII letters */

/* ---- bookkeeping.c ---- */

/* Creates the missing bookkeeping tables, and reads the projection's rows. */
enum ac_task_end ac_bookkeeping_read(struct ac_task *task);
/* Adds the queries for all that a task depends on, except the position. */
void ac_bookkeeping_add_watch(struct ac_task *task);
/* A change is a script that keeps all writers from the live tables, and ends with AC_TASK_MOVED
 * unless the rows are still as they were read. Its commit stores task->state, and reads again. */
void ac_change_begin(struct ac_task *task);
enum ac_task_end ac_change_commit(struct ac_task *task);
const char *ac_bookkeeping_lock(struct ac_task *task, const char *key);
/* Returns the statement that sets the live tables' position to the SQL expression. */
const char *ac_bookkeeping_store(struct ac_task *task, const char *position, json_int_t version);
void ac_bookkeeping_add_start(struct ac_task *task);
void ac_bookkeeping_add_to_shadow(struct ac_task *task, const char *prefix);
/* Returns the statements by which a worker writes the generation. */
json_t *ac_bookkeeping_writer(struct ac_task *task, const json_t *generation, bool is_shadow);

/* ---- generations.c ---- */

/* Return true if the program may write the generation; and if it also has its SQL. */
bool ac_generations_writes(const struct ac_task *task, const json_t *generation);
bool ac_generations_builds(const struct ac_task *task, const json_t *generation);
bool ac_generations_is_foreign(const struct ac_task *task);
bool ac_generations_is_obsolete(struct ac_task *task, const char *place);
/* Sets {place} to the shadow of the rebuild. */
enum ac_task_end ac_generations_select_shadow(struct ac_task *task);
void ac_generations_add_reset(struct ac_task *task);
/* Returns true if this program is to act on a request for a rebuild. */
bool ac_generations_is_asked(const struct ac_task *task, bool is_first);
/* Makes the tables, and starts the rebuild that this program needs. */
enum ac_task_end ac_generations_prepare(struct ac_task *task, bool is_first);
enum ac_task_end ac_generations_check_rebuild(struct ac_task *task);
enum ac_task_end ac_generations_rebuild(struct ac_task *task, bool is_awaited);
/* Gives up the shadow for the reason task->why, and rebuilds in place. */
enum ac_task_end ac_generations_fall_back(struct ac_task *task);
enum ac_task_end ac_generations_abort(struct ac_task *task);
enum ac_task_end ac_generations_swap(struct ac_task *task, bool is_patient);
enum ac_task_end ac_generations_sweep(struct ac_task *task);

#endif
