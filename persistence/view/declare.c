/* declare.c - validates a projection's declaration. Each error names the part that is wrong. */
#include <string.h>

#include "persistence/view/view.h"

#define COLUMNS_MAX 64u
#define TABLES_MAX  64u

struct troupe_value troupe_text(const char *text)
{
	struct troupe_value null = {.type = TROUPE_NULL};
	return text == NULL ? null : troupe_bytes(TROUPE_TEXT, text, strlen(text));
}

static bool name_is(const char *name, size_t max)
{
	size_t length = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789_");
	return name[0] >= 'a' && name[0] <= 'z' && name[length] == '\0' && length <= max;
}

static bool declare_reserved(const char *name)
{
	return strncmp(name, "troupe_", 7) == 0 || strncmp(name, "sqlite_", 7) == 0 ||
	       strncmp(name, "pg_", 3) == 0;
}

/* Returns what is wrong with the column, or NULL if it is valid at its position. */
static const char *column_fault(const struct troupe_column *column, bool after_keys)
{
	if (!name_is(column->name, 48)) {
		return "the name must match [a-z][a-z0-9_]{0,47}";
	}
	if (column->type < TROUPE_INTEGER || column->type > TROUPE_BLOB) {
		return "the type must be INTEGER, REAL, TEXT or BLOB";
	}
	switch (column->rule) {
	case TROUPE_KEY:
		if (after_keys) {
			return "KEY columns must come before all other columns";
		}
		return column->type == TROUPE_REAL ? "a KEY column cannot have the type REAL"
						   : NULL;
	case TROUPE_SET:
	case TROUPE_KEEP:
		return NULL;
	case TROUPE_ADD:
	case TROUPE_MAX:
	case TROUPE_MIN:
		return column->type == TROUPE_INTEGER || column->type == TROUPE_REAL
			       ? NULL
			       : "the rules ADD, MAX and MIN need an INTEGER or REAL column";
	}
	return "the rule must be KEY, SET, KEEP, ADD, MAX or MIN";
}

static const struct troupe_column *column_named(
	const struct troupe_column *columns, const char *name, size_t length)
{
	for (; columns->name != NULL; columns++) {
		if (strlen(columns->name) == length && memcmp(columns->name, name, length) == 0) {
			return columns;
		}
	}
	return NULL;
}

static rt_err check_columns(const struct troupe_table *table, struct rt_errinfo *info)
{
	const struct troupe_column *columns = table->columns;
	uint32_t count = 0;
	if (columns == NULL || columns[0].name == NULL || columns[0].rule != TROUPE_KEY) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"table %s: the first column must have the rule KEY", table->name);
	}
	for (; columns[count].name != NULL; count++) {
		const struct troupe_column *column = &columns[count];
		bool after_keys = count > 0 && columns[count - 1].rule != TROUPE_KEY;
		const char *fault = count == COLUMNS_MAX ? "the table has more than 64 columns"
							 : column_fault(column, after_keys);
		if (fault == NULL &&
			column_named(columns, column->name, strlen(column->name)) != column) {
			fault = "the name is declared twice";
		}
		if (fault != NULL) {
			return rt_errinfo_set(info, RT_E_INVAL, "table %s: column %s: %s",
				table->name, column->name, fault);
		}
	}
	return RT_OK;
}

static rt_err check_indexes(const struct troupe_table *table, struct rt_errinfo *info)
{
	for (uint32_t i = 0; table->indexes != NULL && table->indexes[i] != NULL; i++) {
		const char *at = table->indexes[i];
		do {
			size_t length = strcspn(at, ", ");
			if (column_named(table->columns, at, length) == NULL) {
				return rt_errinfo_set(info, RT_E_INVAL,
					"table %s: index \"%s\": the table has no column \"%.*s\"",
					table->name, table->indexes[i], (int)length, at);
			}
			at += length;
			at += strspn(at, ", ");
		} while (*at != '\0');
	}
	return RT_OK;
}

static bool named_before(const struct troupe_table *tables, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++) {
		if (strcmp(tables[i].name, tables[count].name) == 0) {
			return true;
		}
	}
	return false;
}

static rt_err check_table(
	const struct troupe_table *tables, uint32_t index, struct rt_errinfo *info)
{
	const char *name = tables[index].name;
	if (!name_is(name, 48) || declare_reserved(name)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"table %s: the name must match [a-z][a-z0-9_]{0,47}, and must not begin "
			"with troupe_, sqlite_ or pg_",
			name);
	}
	if (named_before(tables, index) || index == TABLES_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL, "table %s: %s", name,
			index == TABLES_MAX ? "the projection has more than 64 tables"
					    : "the name is declared twice");
	}
	RT_TRY(check_columns(&tables[index], info));
	return check_indexes(&tables[index], info);
}

static rt_err check_queries(const struct troupe_view_query *queries, struct rt_errinfo *info)
{
	for (; queries != NULL && queries->name != NULL; queries++) {
		if (!name_is(queries->name, 48) || queries->sql == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"query %s: a query must have SQL, and a name that matches "
				"[a-z][a-z0-9_]{0,47}",
				queries->name);
		}
		const struct troupe_parameter *at = queries->parameters;
		for (; at != NULL && at->name != NULL; at++) {
			if (at->type < TROUPE_INTEGER || at->type > TROUPE_BLOB) {
				return rt_errinfo_set(info, RT_E_INVAL,
					"query %s: parameter %s: the type must be INTEGER, REAL, "
					"TEXT or BLOB",
					queries->name, at->name);
			}
		}
	}
	return RT_OK;
}

static rt_err check_migrations(const struct troupe_projection *projection, struct rt_errinfo *info)
{
	const struct troupe_migration *at = projection->migrations;
	uint32_t before = 1;
	for (; at != NULL && at->version != 0; at++) {
		if (at->version <= before || at->version > projection->version || at->sql == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"migration to version %u: each migration must have SQL, and their "
				"versions must ascend between 2 and the projection's version, %u",
				at->version, projection->version);
		}
		before = at->version;
	}
	return RT_OK;
}

static rt_err check_parts(const struct troupe_projection *projection, struct rt_errinfo *info)
{
	const struct troupe_table *tables = projection->tables;
	for (uint32_t i = 0; tables != NULL && tables[i].name != NULL; i++) {
		RT_TRY(check_table(tables, i, info));
	}
	RT_TRY(check_queries(projection->queries, info));
	return check_migrations(projection, info);
}

rt_err ps_view_check(const struct troupe_projection *projection, struct rt_errinfo *info)
{
	if (projection->name == NULL || !name_is(projection->name, 32)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"projection %s: the name must match [a-z][a-z0-9_]{0,31}",
			projection->name == NULL ? "(none)" : projection->name);
	}
	if (projection->version == 0 || projection->project == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL, "projection %s: %s", projection->name,
			projection->version == 0 ? "version must be at least 1, but is 0"
						 : "the function `project` is missing");
	}
	rt_err err = check_parts(projection, info);
	return err == RT_OK ? RT_OK : rt_errinfo_wrap(info, err, "projection %s", projection->name);
}
