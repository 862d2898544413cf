/* rows.c - looks up the queries of a view by name, and prints result rows as JSON objects. */
#include "actors/consumer/projection/rows.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>

#define EXACT_INTEGER (INT64_C(1) << 53) /* many JSON parsers read numbers as doubles */

static void add_value(struct pr_buffer *out, const struct troupe_value *value)
{
	int64_t integer = value->integer;
	switch (value->type) {
	case TROUPE_NULL:
		pr_buffer_str(out, "null");
		break;
	case TROUPE_INTEGER:
		pr_buffer_printf(out,
			integer > EXACT_INTEGER || integer < -EXACT_INTEGER ? "\"%" PRId64 "\""
									    : "%" PRId64,
			integer);
		break;
	case TROUPE_REAL:
		if (isfinite(value->real)) {
			pr_buffer_printf(out, "%.17g", value->real);
		} else {
			pr_buffer_str(out, "null");
		}
		break;
	case TROUPE_TEXT:
		pr_buffer_json_string(out, rt_bytes_of(value->bytes.data, value->bytes.size));
		break;
	case TROUPE_BLOB:
		pr_buffer_json_base64(out, rt_bytes_of(value->bytes.data, value->bytes.size));
		break;
	}
}

bool ac_rows_add(void *arg, const struct ps_view_row *row)
{
	struct ac_rows *rows = arg;
	struct pr_buffer *out = rows->out;
	pr_buffer_str(out, rows->first ? "{" : ",{");
	rows->first = false;
	for (size_t i = 0; i < row->count; i++) {
		pr_buffer_str(out, i == 0 ? "" : ",");
		pr_buffer_json_string(out, rt_bytes_str(row->names[i]));
		pr_buffer_str(out, ":");
		add_value(out, &row->values[i]);
	}
	pr_buffer_str(out, "}");
	return !out->failed;
}

void ac_names_add(char list[AC_NAMES_TEXT], const char *intro, const char *name)
{
	size_t size = strlen(list);
	snprintf(list + size, AC_NAMES_TEXT - size, "%s%s", size > 0 ? ", " : intro, name);
}

const struct troupe_view_query *ac_rows_query(
	const struct troupe_projection *projection, const char *name, struct rt_errinfo *info)
{
	const struct troupe_view_query *at;
	for (at = projection->queries; at != NULL && at->name != NULL; at++) {
		if (strcmp(at->name, name) == 0) {
			return at;
		}
	}
	char names[AC_NAMES_TEXT] = "";
	for (at = projection->queries; at != NULL && at->name != NULL; at++) {
		ac_names_add(names, "; it has ", at->name);
	}
	(void)rt_errinfo_set(info, RT_E_NOTFOUND, "projection %s has no query \"%.60s\"%s",
		projection->name, name, names);
	return NULL;
}
