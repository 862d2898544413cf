/* query.c - runs queries on a snapshot of the live generation. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "persistence/files.h"
#include "persistence/view/handle.h"
#include "runtime/base/assert.h"

#define ATTEMPTS       3
#define PARAMETERS_MAX 32u

/* Skips whitespace, comments and opening parentheses. */
static const char *first_word(const char *text)
{
	for (;;) {
		text += strspn(text, " \t\r\n(");
		const char *end;
		if (strncmp(text, "--", 2) == 0) {
			end = strchr(text, '\n');
		} else if (strncmp(text, "/*", 2) == 0) {
			end = strstr(text + 2, "*/");
			end = end == NULL ? NULL : end + 2;
		} else {
			return text;
		}
		text = end == NULL ? "" : end;
	}
}

/* Checks that the statement begins with SELECT, WITH, VALUES or TABLE. */
static rt_err query_check_verb(const char *text, struct rt_errinfo *info)
{
	static const char *const words[] = {"select", "with", "values", "table"};
	text = first_word(text);
	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
		size_t length = strlen(words[i]);
		if (strncasecmp(text, words[i], length) == 0 &&
			strchr(" \t\r\n(*'\"/-", text[length]) != NULL) {
			return RT_OK;
		}
	}
	return rt_errinfo_set(
		info, RT_E_INVAL, "a query must be one SELECT, WITH, VALUES or TABLE statement");
}

rt_err ps_view_reader_open(
	const struct ps_view_options *options, struct ps_view_reader **out, struct rt_errinfo *info)
{
	const struct ps_view_backend *backend = ps_backend_of(options->url, info);
	if (backend == NULL) {
		return RT_E_INVAL;
	}
	struct ps_view_reader *reader = RT_MUST(calloc(1, sizeof(*reader)));
	reader->backend = backend;
	reader->shard_count = options->shard_count;
	reader->url = RT_MUST(strdup(options->url));
	reader->projection = RT_MUST(strdup(options->projection->name));
	reader->instance = RT_MUST(strdup(options->instance != NULL ? options->instance : ""));
	reader->slot = options->slot;
	ps_view_slot_name(reader->name, reader->projection, reader->slot);
	*out = reader;
	return RT_OK;
}

void ps_view_reader_move(struct ps_view_reader *reader, uint32_t slot)
{
	if (slot == reader->slot) {
		return;
	}
	reader->slot = slot;
	ps_view_slot_name(reader->name, reader->projection, slot);
	reader->generation = reader->stamp = 0;
	free(reader->dir);
	reader->dir = NULL;
}

void ps_view_reader_close(struct ps_view_reader *reader)
{
	if (reader == NULL) {
		return;
	}
	ps_sql_close(&reader->sql);
	free(reader->dir);
	free(reader->url);
	free(reader->projection);
	free(reader->instance);
	free(reader);
}

/* Opens a snapshot of the view's database, and reads the feed position stored in it. From that read
 * on, the tables of the chosen generation cannot be dropped. Before it, two rebuilds in quick
 * succession may drop them, so this function retries. */
static rt_err view_query_snapshot(struct ps_view_reader *reader, uint32_t timeout_ms,
	const struct ps_view_position *position, struct rt_errinfo *info)
{
	rt_err err = RT_E_AGAIN;
	for (int i = 0; i < ATTEMPTS && err == RT_E_AGAIN; i++) {
		err = reader->backend->snapshot(reader, timeout_ms, info);
		if (err != RT_OK || position == NULL) {
			continue;
		}
		bool offsets_only = position->marks == NULL && position->mine == NULL;
		err = ps_meta_position(reader->sql,
			offsets_only ? PS_SELECT_OFFSETS : PS_SELECT_POSITION, reader->shard_count,
			reader->instance, position, info);
		if (err == RT_E_INVAL) {
			reader->backend->release(reader);
			err = RT_E_AGAIN;
		}
	}
	return err;
}

/* NOLINTNEXTLINE(readability-function-size): a question with all that belongs to it */
rt_err ps_view_query(struct ps_view_reader *reader, const char *sql,
	const struct troupe_value *parameters, size_t parameter_count, uint32_t timeout_ms,
	bool (*each)(void *arg, const struct ps_view_row *row), void *arg,
	const struct ps_view_position *out_position, struct rt_errinfo *info)
{
	struct ps_sql_query query = {.text = sql,
		.parameters = parameters,
		.count = parameter_count,
		.each = each,
		.arg = arg};
	RT_TRY(query_check_verb(sql, info));
	rt_err err = view_query_snapshot(reader, timeout_ms, out_position, info);
	if (err == RT_OK) {
		err = ps_sql_run(reader->sql, &query, info);
	}
	reader->backend->release(reader);
	return err == RT_OK ? RT_OK : rt_errinfo_wrap(info, err, "view of %s", reader->name);
}

/* ---- checking the declared queries ---- */
static rt_err view_query_explain(
	struct ps_view *view, const struct troupe_view_query *query, struct rt_errinfo *info)
{
	const struct troupe_value samples[] = {[TROUPE_INTEGER] = troupe_integer(0),
		[TROUPE_REAL] = troupe_real(0),
		[TROUPE_TEXT] = troupe_text(""),
		[TROUPE_BLOB] = troupe_bytes(TROUPE_BLOB, "", 0)};
	struct troupe_value values[PARAMETERS_MAX] = {{0}};
	struct ps_sql_query asked = {.parameters = values};
	const struct troupe_parameter *at = query->parameters;
	for (; at != NULL && at->name != NULL && asked.count < PARAMETERS_MAX; at++) {
		values[asked.count++] = samples[at->type];
	}
	RT_TRY(query_check_verb(query->sql, info));
	char *sql = ps_concat("EXPLAIN ", query->sql);
	asked.text = sql;
	rt_err err = ps_sql_run(view->sql, &asked, info);
	free(sql);
	return err;
}

rt_err ps_view_try_queries(struct ps_view *view, struct rt_errinfo *info)
{
	const struct troupe_view_query *query = view->projection->queries;
	RT_TRY(ps_view_connect(view, info));
	for (; query != NULL && query->name != NULL; query++) {
		rt_err err = view_query_explain(view, query, info);
		if (err != RT_OK) {
			return rt_errinfo_wrap(info, err, "query %s", query->name);
		}
	}
	return RT_OK;
}
