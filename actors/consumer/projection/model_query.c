/* model_query.c - runs queries on a read model, and checks whether it has reached a position. Also
 * implements the troupe_text and troupe_parameter functions that the model's code calls. */
#include <inttypes.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/consumer/projection/model_core.h"
#include "actors/consumer/projection/query_parameters.h"
#include "actors/consumer/projection/rows.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/crash.h"

struct troupe_text {
	struct pr_buffer *text;
	struct ac_model *model;
};

struct troupe_parameters {
	const json_t *given;
	char *wrong; /* 128-byte error text for the first parameter of a wrong type; "" if none */
};

/* ---- the API for a model's code ---- */
void troupe_text_add(struct troupe_text *out, const char *data, size_t size)
{
	pr_buffer_add(out->text, data, size);
}

void troupe_text_printf(struct troupe_text *out, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	pr_buffer_vprintf(out->text, format, args);
	va_end(args);
}

void troupe_text_string(struct troupe_text *out, const char *string)
{
	pr_buffer_json_string(out->text, rt_bytes_str(string));
}

void ac_model_add_position(struct ac_model *model, struct pr_buffer *out)
{
	uv_mutex_lock(&model->lock);
	if (model->status.reached != NULL) {
		ac_projection_put_position(out, model->status.reached, model->status.shard_count);
	} else {
		pr_buffer_str(out, "\"\"");
	}
	uv_mutex_unlock(&model->lock);
}

void troupe_text_position(struct troupe_text *out)
{
	ac_model_add_position(out->model, out->text);
}

uint64_t ac_model_lag_ms(const struct ac_model_status *status)
{
	uint64_t now = rt_clock_wall_ms();
	bool behind = status->more || !status->caught_up;
	if (status->newest_ms == 0) {
		return behind ? (rt_clock_now_ns() - status->started_ns) / RT_NS_PER_MS : 0;
	}
	return behind && now > status->newest_ms ? now - status->newest_ms : 0;
}

uint64_t troupe_text_lag_ms(const struct troupe_text *out)
{
	uv_mutex_lock(&out->model->lock);
	uint64_t ms = ac_model_lag_ms(&out->model->status);
	uv_mutex_unlock(&out->model->lock);
	return ms;
}

static void model_query_is_wrong(
	const struct troupe_parameters *parameters, const char *name, const char *kind)
{
	if (parameters->wrong[0] == '\0') {
		snprintf(parameters->wrong, 128, "parameter %.60s: expected %s", name, kind);
	}
}

const char *troupe_parameter_text(
	const struct troupe_parameters *parameters, const char *name, const char *fallback)
{
	const json_t *value = json_object_get(parameters->given, name);
	if (value == NULL || json_is_null(value)) {
		return fallback;
	}
	if (!json_is_string(value)) {
		model_query_is_wrong(parameters, name, "text");
		return fallback;
	}
	return json_string_value(value);
}

/* Also accepts a string of digits, because command lines and URLs send numbers as text. */
int64_t troupe_parameter_integer(
	const struct troupe_parameters *parameters, const char *name, int64_t fallback)
{
	const json_t *value = json_object_get(parameters->given, name);
	const char *text = json_string_value(value);
	if (value == NULL || json_is_null(value)) {
		return fallback;
	}
	if (json_is_integer(value)) {
		return json_integer_value(value);
	}
	if (text != NULL && text[text[0] == '-'] != '\0' && strlen(text) < 19 &&
		strspn(text + (text[0] == '-'), "0123456789") == strlen(text) - (text[0] == '-')) {
		return strtoll(text, NULL, 10);
	}
	model_query_is_wrong(parameters, name, "a whole number");
	return fallback;
}

/* ---- positions ---- */
uint32_t ac_model_shard_count(struct ac_model *model)
{
	uv_mutex_lock(&model->lock);
	uint32_t count = model->status.shard_count;
	uv_mutex_unlock(&model->lock);
	return count;
}

rt_err ac_model_check_reached(
	struct ac_model *model, const uint64_t *wants, struct rt_errinfo *info)
{
	const struct ac_model_status *status = &model->status;
	if (model->closing || status->stopped) {
		return rt_errinfo_set(info, RT_E_UNAVAILABLE, "model %s: %s", model->declared->name,
			status->stopped ? status->error : "the node is shutting down");
	}
	for (uint32_t i = 0; wants != NULL && i < status->shard_count; i++) {
		if (status->reached[i] < wants[i]) {
			model->nudged = true;
			uv_cond_signal(&model->wakeup);
			return rt_errinfo_set(info, RT_E_AGAIN,
				"model %s is at %u:%" PRIu64 " only, before the requested position",
				model->declared->name, i, status->reached[i]);
		}
	}
	return RT_OK;
}

rt_err ac_model_reached(struct ac_model *model, const char *position, struct rt_errinfo *info)
{
	const uint32_t count = ac_model_shard_count(model);
	uint64_t *wants = NULL;
	if (count == 0) {
		return rt_errinfo_set(
			info, RT_E_AGAIN, "model %s is starting", model->declared->name);
	}
	if (position[0] != '\0') {
		RT_TRY(ac_projection_wanted_position(count, position, &wants, info));
	}
	uv_mutex_lock(&model->lock);
	const rt_err err = ac_model_check_reached(model, wants, info);
	uv_mutex_unlock(&model->lock);
	free(wants);
	return err;
}

/* ---- queries ---- */
static rt_err find_query(
	const struct troupe_model *model, const char *name, uint32_t *out, struct rt_errinfo *info)
{
	char names[AC_NAMES_TEXT] = "";
	for (uint32_t i = 0; model->queries[i] != NULL; i++) {
		if (strcmp(model->queries[i], name) == 0) {
			*out = i;
			return RT_OK;
		}
		ac_names_add(names, "; it has ", model->queries[i]);
	}
	return rt_errinfo_set(
		info, RT_E_NOTFOUND, "model %s has no query \"%.60s\"%s", model->name, name, names);
}

static rt_err model_query_run(struct ac_model *model, uint32_t query, const json_t *given,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	static const rt_err errors[] = {[TROUPE_MODEL_OK] = RT_OK,
		[TROUPE_MODEL_NOT_FOUND] = RT_E_NOTFOUND,
		[TROUPE_MODEL_INVALID] = RT_E_INVAL};
	char wrong[128] = "";
	const struct troupe_parameters parameters = {.given = given, .wrong = wrong};
	struct troupe_text text = {.text = out, .model = model};
	out->limit = AC_MODEL_RESULT_MAX;
	out->size = 0;
	uv_mutex_lock(&model->gate);
	uv_rwlock_rdlock(&model->state_lock);
	uv_mutex_unlock(&model->gate);
	rt_crash_enter("answer", rt_bytes_str(model->declared->name),
		rt_bytes_str(model->declared->queries[query]));
	rt_err err = errors[model->declared->answer(model->state, query, &parameters, &text)];
	rt_crash_leave();
	uv_rwlock_rdunlock(&model->state_lock);
	if (wrong[0] != '\0') {
		return rt_errinfo_set(info, RT_E_INVAL, "%s", wrong);
	}
	if (err != RT_OK) {
		return rt_errinfo_set(info, err, "%.*s", (int)(out->size < 400 ? out->size : 400),
			out->size > 0 ? out->data : "");
	}
	return !out->failed ? RT_OK
			    : rt_errinfo_set(info, RT_E_TOOLARGE,
				      "the result is over %u MiB: ask for less at a time",
				      AC_MODEL_RESULT_MAX >> 20);
}

rt_err ac_model_query(struct ac_model *model, const struct ac_projection_query *question,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	uint32_t query = 0;
	RT_TRY(find_query(model->declared, question->query, &query, info));
	json_t *given = NULL;
	RT_TRY(ac_projection_parameters_parse(question->parameters, &given, info));
	rt_err err = ac_model_reached(model, "", info);
	if (err == RT_OK) {
		err = model_query_run(model, query, given, out, info);
	}
	json_decref(given);
	return err;
}

rt_err ac_model_query_state(const struct troupe_model *of, void *state,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info)
{
	uint64_t reached = 0;
	struct ac_model model = {.declared = of,
		.state = state,
		.status = {.caught_up = true, .shard_count = 1, .reached = &reached}};
	RT_ASSERT(question->position[0] == '\0');
	uv_mutex_init(&model.lock);
	uv_mutex_init(&model.gate);
	uv_rwlock_init(&model.state_lock);
	rt_err err = ac_model_query(&model, question, out, info);
	uv_rwlock_destroy(&model.state_lock);
	uv_mutex_destroy(&model.gate);
	uv_mutex_destroy(&model.lock);
	return err;
}
