/* views.c - projections and read models in a test. They are rebuilt for each query, so that a
 * failing test leaves no files behind. */
#include <inttypes.h>

#include "actors/consumer/projection/model.h"
#include "actors/consumer/projection/query_parameters.h"
#include "actors/consumer/projection/rows.h"
#include "proto/json_load.h"
#include "runtime/base/assert.h"
#include "runtime/base/file.h"
#include "sdk/c/testkit/test.h"

#define TIMEOUT_MS 60000u

struct view_question {
	struct troupe_test *test;
	struct ps_view_options options;
	const char *sql;
	struct troupe_value values[AC_PROJECTION_PARAMETERS];
	size_t value_count;
	struct pr_buffer rows;
};

struct troupe_view_event tk_view_event(
	struct troupe_test *test, const struct ac_projection_event *event)
{
	struct rt_errinfo info = {0};
	struct troupe_view_event read;
	rt_arena_reset(&test->codec.arena);
	tk_must(ac_projection_event_read(&test->codec, event, &read, &info), &info);
	return read;
}

/* Writes the log's event at `index` to `out`, and returns the number of events written. The last
 * event of a deleted entity is followed by a TROUPE_DELETED event. */
static size_t question_events_at(
	const struct troupe_test *test, size_t index, struct ac_projection_event out[2])
{
	const struct tk_entity *entity = test->log[index].entity;
	out[0] = out[1] = test->log[index].stored;
	out[1].manifest = TROUPE_DELETED;
	out[1].payload = rt_bytes_str("");
	out[1].tag_count = 0;
	out[1].seq++;
	return entity->is_deleted && entity->end == index + 1 ? 2 : 1;
}

static rt_err question_project_event(const struct view_question *question, struct ps_view *view,
	const struct ac_projection_event *stored, struct rt_errinfo *info)
{
	const struct troupe_projection *projection = question->options.projection;
	if (!ac_projection_event_is(stored, projection->types, projection->tag)) {
		return RT_OK;
	}
	const struct troupe_view_event event = tk_view_event(question->test, stored);
	ps_view_mark(view);
	bool good = projection->project(&event, ps_view_tx(view));
	const char *why = ps_view_failure(view);
	if (!good || why != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "%s/%s event %" PRIu64 " (%s): %s",
			event.type, event.id, event.seq, event.manifest,
			why != NULL ? why : "project returns false");
	}
	return RT_OK;
}

static rt_err question_project(
	struct view_question *question, struct ps_view *view, struct rt_errinfo *info)
{
	const struct troupe_test *test = question->test;
	bool mine;
	uint32_t instances;
	RT_TRY(ps_view_try_queries(view, info));
	RT_TRY(ps_view_share(view, TIMEOUT_MS, &mine, &instances, info));
	RT_TRY(ps_view_begin(view, info));
	for (size_t i = 0; i < test->log_count; i++) {
		struct ac_projection_event events[2];
		const size_t count = question_events_at(test, i, events);
		for (size_t k = 0; k < count; k++) {
			RT_TRY(question_project_event(question, view, &events[k], info));
		}
	}
	return ps_view_commit(view, info);
}

static rt_err question_select(struct view_question *question, struct rt_errinfo *info)
{
	struct ps_view *view = NULL;
	struct ps_view_reader *reader = NULL;
	struct ac_rows rows = {.out = &question->rows, .first = true};
	enum ps_view_state state;
	RT_TRY(ps_view_open(&question->options, &view, &state, info));
	rt_err err = question_project(question, view, info);
	if (err == RT_OK) {
		err = ps_view_reader_open(&question->options, &reader, info);
	}
	if (err == RT_OK) {
		err = ps_view_query(reader, question->sql, question->values, question->value_count,
			TIMEOUT_MS, ac_rows_add, &rows, NULL, info);
		ps_view_reader_close(reader);
	}
	ps_view_close(view);
	return err;
}

/* Builds the view in a temporary directory, runs the query, and returns a JSON array of rows. */
static const char *question_rows(
	struct view_question *question, const struct troupe_projection *projection)
{
	struct troupe_test *test = question->test;
	struct rt_errinfo info = {0};
	const char *top = getenv("TMPDIR");
	char *dir = (char *)(uintptr_t)tk_format(
		test, "%s/troupe-given-XXXXXX", top != NULL && top[0] != '\0' ? top : "/tmp");
	if (mkdtemp(dir) == NULL) {
		tk_fail("cannot create a directory for the view: %s: %m", dir);
	}
	question->options = (struct ps_view_options){.url = tk_format(test, "sqlite:%s", dir),
		.projection = projection,
		.shard_count = 1,
		.instance = "test"};
	rt_err err = question_select(question, &info);
	(void)rt_tree_remove(dir);
	if (err != RT_OK) {
		tk_fail("projection %s: %s", projection->name, info.text);
	}
	return tk_format(test, "[%s]", tk_take(test, &question->rows));
}

static rt_err question_to_projection(struct troupe_test *test,
	const struct troupe_projection *projection, const struct tk_call *call, const char **out,
	struct rt_errinfo *info)
{
	const struct troupe_view_query *query = ac_rows_query(projection, call->name, info);
	if (query == NULL) {
		tk_fail("%s", info->text);
	}
	struct view_question question = {.test = test, .sql = query->sql};
	json_t *given;
	RT_TRY(pr_json_load(call->payload, &given, info));
	json_t *fallbacks = json_array();
	rt_err err = json_is_object(given) ? ac_projection_parameters(query, given, fallbacks,
						     question.values, &question.value_count, info)
					   : rt_errinfo_set(info, RT_E_INVAL,
						     "parameters: expected a JSON object");
	if (err == RT_OK) {
		*out = question_rows(&question, projection);
	}
	json_decref(given);
	json_decref(fallbacks);
	return err;
}

static rt_err question_to_model(struct troupe_test *test, const struct troupe_model *model,
	const struct tk_call *call, const char **out, struct rt_errinfo *info)
{
	const struct ac_projection_query question = {
		.query = call->name, .parameters = call->payload, .position = ""};
	struct pr_buffer text = {0};
	void *state = RT_MUST(model->open());
	for (size_t i = 0; i < test->log_count; i++) {
		if (ac_projection_event_is(&test->log[i].stored, model->types, NULL)) {
			const struct troupe_view_event event =
				tk_view_event(test, &test->log[i].stored);
			if (!model->apply(state, &event)) {
				tk_fail("model %s: apply returns false for %s", model->name,
					tk_show(test, event.message));
			}
		}
	}
	rt_err err = ac_model_query_state(model, state, &question, &text, info);
	model->close(state);
	*out = tk_take(test, &text);
	return err;
}

rt_err tk_view_ask(struct troupe_test *test, const struct tk_call *call, const char **out,
	struct rt_errinfo *info)
{
	const struct troupe_projection *projection =
		ac_registry_projection(test->registry, call->type);
	if (projection != NULL) {
		return question_to_projection(test, projection, call, out, info);
	}
	for (const struct troupe_model *const *at = test->application.models;
		at != NULL && *at != NULL; at++) {
		if (strcmp((*at)->name, call->type) == 0) {
			return question_to_model(test, *at, call, out, info);
		}
	}
	tk_fail("the test has no projection or model \"%s\"", call->type);
}

void troupe_then_view(struct troupe_test *test, const char *view, const char *query,
	const char *parameters, const char *answer)
{
	const struct tk_call call = {.type = view,
		.name = query,
		.payload = rt_bytes_str(parameters == NULL ? "" : parameters)};
	struct rt_errinfo info = {0};
	const char *found = "";
	tk_must(tk_view_ask(test, &call, &found, &info), &info);
	tk_expect_json("the result of the view differs", answer, found);
}

void troupe_then_rows(struct troupe_test *test, const char *view, const char *sql, const char *rows)
{
	const struct troupe_projection *projection = ac_registry_projection(test->registry, view);
	struct view_question question = {.test = test, .sql = sql};
	if (projection == NULL) {
		tk_fail("the test has no projection \"%s\"", view);
	}
	tk_expect_json("the rows differ", rows, question_rows(&question, projection));
}
