/* sql.c - helpers for both databases: formatted scripts, and queries for a single value. */
#include "persistence/view/sql.h"

#include <stdarg.h>
#include <stdio.h>

#include "runtime/base/assert.h"

rt_err ps_sql_printf(struct ps_sql *sql, struct rt_errinfo *info, const char *format, ...)
{
	char text[256];
	va_list args;
	va_start(args, format);
	int size = vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	RT_ASSERT(size >= 0 && (size_t)size < sizeof(text));
	return ps_sql_script(sql, text, info);
}

static bool sql_take_integer(void *arg, const struct ps_view_row *row)
{
	*(int64_t *)arg = row->values[0].type == TROUPE_INTEGER ? row->values[0].integer : 0;
	return true;
}

rt_err ps_sql_ask(struct ps_sql *sql, const char *text, const struct troupe_value *values,
	size_t count, int64_t *out, struct rt_errinfo *info)
{
	struct ps_sql_query query = {.text = text,
		.parameters = values,
		.count = count,
		.each = sql_take_integer,
		.arg = out};
	*out = 0;
	return ps_sql_run(sql, &query, info);
}

char *ps_sql_string(const struct troupe_value *value)
{
	return RT_MUST(strndup(value->bytes.data, value->bytes.size));
}

static bool sql_take_text(void *arg, const struct ps_view_row *row)
{
	*(char **)arg = ps_sql_string(&row->values[0]);
	return false;
}

rt_err ps_sql_ask_text(struct ps_sql *sql, const char *text, const char *parameter, char **out,
	struct rt_errinfo *info)
{
	char *found = NULL;
	struct troupe_value value = troupe_text(parameter);
	struct ps_sql_query query = {.text = text,
		.parameters = &value,
		.count = parameter != NULL,
		.each = sql_take_text,
		.arg = &found};
	rt_err err = ps_sql_run(sql, &query, info);
	if (err != RT_OK) {
		free(found);
		return err;
	}
	*out = found;
	return RT_OK;
}
