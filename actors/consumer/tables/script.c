/* script.c - builds scripts from templates, and takes their results from the request. */
#include <stdio.h>
#include <strings.h>

#include "actors/consumer/tables/task.h"
#include "proto/json.h"
#include "proto/token.h"

#define TEXT_BYTES (1u << 20)

/* The names of checks, which are part of the protocol. */
static const char *const check_names[AC_TASK_REJECTED] = {[AC_TASK_MOVED] = "moved",
	[AC_TASK_BEHIND] = "behind",
	[AC_TASK_UNFIT] = "unfit",
	[AC_TASK_FAILED] = "failed"};

json_t *ac_task_keep(struct ac_task *task, json_t *value)
{
	return json_array_append_new(task->kept, value) == 0 ? value : NULL;
}

void ac_task_define(struct ac_task *task, const char *name, const char *text)
{
	ac_json_put(task->variables, name, json_string(text));
}

bool ac_json_lists(const json_t *list, const char *text)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		if (strcasecmp(ac_json_string(json_array_get(list, i)), text) == 0) {
			return true;
		}
	}
	return false;
}

/* ---- text ---- */

/* PostgreSQL's escape strings mean the same whatever standard_conforming_strings is (its manual,
 * section 4.1.2.2), and can hide the signs that drivers take for parameters. */
static void script_quote(
	const struct ac_task *task, char quote, const char *text, struct pr_buffer *out)
{
	const bool escapes = quote == '\'' && task->dialect == &ac_dialect_postgres;
	pr_buffer_str(out, escapes ? "E" : "");
	pr_buffer_add(out, &quote, 1);
	for (; *text != '\0'; text++) {
		if (escapes && strchr("\\?%'", *text) != NULL) {
			pr_buffer_printf(out, "\\x%02x", (unsigned)*text);
		} else {
			pr_buffer_add(out, &quote, *text == quote);
			pr_buffer_add(out, text, 1);
		}
	}
	pr_buffer_add(out, &quote, 1);
}

static const char *script_keep_text(struct ac_task *task, struct pr_buffer *text)
{
	const char *kept = text->failed ? NULL
					: rt_arena_copy(&task->arena,
						  text->size > 0 ? text->data : "", text->size);
	task->is_too_large |= kept == NULL;
	pr_buffer_clear(text);
	return kept != NULL ? kept : "";
}

const char *ac_task_format(struct ac_task *task, const char *const *texts)
{
	struct pr_buffer out = {.limit = TEXT_BYTES};
	for (const char *at = texts[0]; *at != '\0' && !task->is_too_large;) {
		const size_t size = strcspn(at, *at == '{' ? "}" : "{");
		if (*at != '{') {
			pr_buffer_add(&out, at, size);
			at += size;
			continue;
		}
		const bool quotes = at[1] == '\'' || at[1] == '"';
		char name[32];
		snprintf(name, sizeof(name), "%.*s", (int)size - 1 - quotes, at + 1 + quotes);
		const char *value =
			name[0] <= '9' ? texts[name[0] - '0'] : ac_json_text(task->variables, name);
		if (quotes) {
			script_quote(task, at[1], value, &out);
		} else {
			pr_buffer_str(&out, value);
		}
		at += size + 1;
	}
	return script_keep_text(task, &out);
}

const char *ac_task_join(
	struct ac_task *task, const json_t *list, const char *each, const char *between)
{
	struct pr_buffer out = {.limit = TEXT_BYTES};
	for (size_t i = 0; i < json_array_size(list); i++) {
		pr_buffer_str(&out, i > 0 ? between : "");
		pr_buffer_str(&out, AC_TEXT(task, each, ac_json_string(json_array_get(list, i))));
	}
	return script_keep_text(task, &out);
}

const char *ac_task_number(struct ac_task *task, json_int_t number)
{
	char text[24];
	snprintf(text, sizeof(text), "%" JSON_INTEGER_FORMAT, number);
	return AC_TEXT(task, "{1}", text);
}

const char *ac_task_hash(struct ac_task *task, const char *text)
{
	uint8_t hash[PR_TOKEN_HASH_BYTES];
	char digits[13] = "";
	pr_sha256(rt_bytes_str(text), hash);
	rt_put_hex(digits, rt_bytes_of(hash, 6));
	return AC_TEXT(task, "{1}", digits);
}

void ac_task_log(struct ac_task *task, const char *level, const char *text)
{
	(void)json_array_append_new(
		json_object_get(task->response, "log"), json_pack("[ss]", level, text));
}

/* ---- scripts ---- */

json_t *ac_script_add(struct ac_task *task, const char *list, enum ac_step kind, const char *sql)
{
	if (task->is_too_large) {
		return NULL;
	}
	json_t *step = json_pack("{ss* ss* so* so*}", "sql", sql, "check", check_names[kind / 4],
		"rows", kind & AC_STEP_ROWS ? json_true() : NULL, "each",
		kind & AC_STEP_EACH ? json_true() : NULL);
	if (json_object_get(task->script, list) == NULL) {
		ac_json_put(task->script, list, json_array());
	}
	return json_array_append_new(json_object_get(task->script, list), step) == 0 ? step : NULL;
}

json_t *ac_script_add_own(struct ac_task *task, const char *which)
{
	json_t *step = ac_script_add(task, "steps", AC_STEP_PLAIN, NULL);
	ac_json_put(step, "own", json_string(which));
	return step;
}

void ac_script_blame(struct ac_task *task, json_t *step, const char *reason)
{
	ac_json_put(step, "blame", json_string(AC_TEXT(task, reason)));
}

json_t *ac_script_take(struct ac_task *task)
{
	json_t *script = task->script;
	task->script = ac_task_keep(task, json_object());
	return script;
}

enum ac_task_end ac_script_run(struct ac_task *task)
{
	task->result =
		json_array_get(json_object_get(task->request, "results"), task->result_count);
	if (task->result == NULL || task->is_too_large) {
		return AC_TASK_PENDING;
	}
	task->result_count++;
	(void)ac_script_take(task);
	if (json_object_get(task->result, "error") == NULL) {
		return AC_TASK_OK;
	}
	task->why = ac_json_text(task->result, "error");
	for (unsigned end = 0; end < AC_TASK_REJECTED; end++) {
		if (check_names[end] != NULL &&
			strcmp(check_names[end], ac_json_text(task->result, "check")) == 0) {
			return (enum ac_task_end)end;
		}
	}
	return ac_json_flag(task->result, "busy") ? AC_TASK_BUSY : AC_TASK_FAILED;
}

const json_t *ac_script_rows(const struct ac_task *task, size_t n)
{
	return json_array_get(json_object_get(task->result, "rows"), n);
}

json_t *ac_script_column(struct ac_task *task, size_t n)
{
	json_t *column = ac_task_keep(task, json_array());
	for (size_t i = 0; i < json_array_size(ac_script_rows(task, n)); i++) {
		(void)json_array_append(
			column, json_array_get(json_array_get(ac_script_rows(task, n), i), 0));
	}
	return column;
}

const char *ac_script_value(const struct ac_task *task, size_t n)
{
	return json_string_value(json_array_get(json_array_get(ac_script_rows(task, n), 0), 0));
}
