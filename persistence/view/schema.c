/* schema.c - generates SQL statements from a projection's declared tables. */
#include "persistence/view/schema.h"

#include <stdlib.h>
#include <string.h>

#include "persistence/files.h"
#include "proto/json.h"
#include "runtime/base/assert.h"

/* COLLATE "C" makes PostgreSQL compare text byte by byte, as SQLite does. */
static const char *const type_words[2][5] = {
	[PS_SQLITE] = {[TROUPE_INTEGER] = "INTEGER",
		[TROUPE_REAL] = "REAL",
		[TROUPE_TEXT] = "TEXT",
		[TROUPE_BLOB] = "BLOB"},
	[PS_POSTGRES] = {[TROUPE_INTEGER] = "BIGINT",
		[TROUPE_REAL] = "DOUBLE PRECISION",
		[TROUPE_TEXT] = "TEXT COLLATE \"C\"",
		[TROUPE_BLOB] = "BYTEA"},
};
static const char *const array_words[5] = {[TROUPE_INTEGER] = "bigint[]",
	[TROUPE_REAL] = "float8[]",
	[TROUPE_TEXT] = "text[]",
	[TROUPE_BLOB] = "bytea[]"};

/* Returns the buffer's text as a string that the caller frees, and empties the buffer. */
static char *schema_take(struct pr_buffer *text)
{
	pr_buffer_add(text, "", 1);
	RT_ASSERT(!text->failed);
	char *data = text->data;
	*text = (struct pr_buffer){0};
	return data;
}

char *ps_schema_expand(enum ps_dialect dialect, const char *text)
{
	struct pr_buffer out = {0};
	const struct {
		const char *name, *word;
	} words[] = {{"{integer}", type_words[dialect][TROUPE_INTEGER]},
		{"{real}", type_words[dialect][TROUPE_REAL]},
		{"{text}", type_words[dialect][TROUPE_TEXT]},
		{"{blob}", type_words[dialect][TROUPE_BLOB]},
		{"{strict}", dialect == PS_SQLITE ? "STRICT" : ""}};
	while (*text != '\0') {
		size_t i = 0;
		size_t count = sizeof(words) / sizeof(words[0]);
		while (i < count && strncmp(text, words[i].name, strlen(words[i].name)) != 0) {
			i++;
		}
		if (i < count) {
			pr_buffer_str(&out, words[i].word);
			text += strlen(words[i].name);
		} else {
			pr_buffer_add(&out, text++, 1);
		}
	}
	return schema_take(&out);
}

/* Appends the quoted names of the first `count` columns, separated by commas. */
static void schema_list(struct pr_buffer *out, const struct ps_view_table *table, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++) {
		pr_buffer_printf(
			out, "%s\"%s\"", i == 0 ? "" : ", ", table->declared->columns[i].name);
	}
}

static void create_table(
	struct pr_buffer *out, enum ps_dialect dialect, const struct ps_view_table *table)
{
	const struct troupe_column *columns = table->declared->columns;
	pr_buffer_printf(out, "CREATE TABLE \"%s\" (", table->declared->name);
	for (uint32_t i = 0; i < table->column_count; i++) {
		pr_buffer_printf(out, "\"%s\" %s%s, ", columns[i].name,
			type_words[dialect][columns[i].type],
			columns[i].rule == TROUPE_KEY ? " NOT NULL" : "");
	}
	pr_buffer_str(out, "PRIMARY KEY (");
	schema_list(out, table, table->key_count);
	/* Free space on each page lets PostgreSQL update a row without updating its indexes. */
	pr_buffer_str(out, dialect == PS_SQLITE ? ")) STRICT;\n" : ")) WITH (fillfactor = 80);\n");
}

static void index_columns(struct pr_buffer *out, const char *columns)
{
	while (*columns != '\0') {
		size_t length = strcspn(columns, ", ");
		pr_buffer_printf(out, "\"%.*s\"", (int)length, columns);
		columns += length;
		columns += strspn(columns, ", ");
		pr_buffer_str(out, *columns == '\0' ? "" : ", ");
	}
}

static void create_indexes(struct pr_buffer *out, const struct ps_view_table *table)
{
	const char *const *indexes = table->declared->indexes;
	for (uint32_t i = 0; indexes != NULL && indexes[i] != NULL; i++) {
		const char *name = table->declared->name;
		pr_buffer_printf(out, "CREATE INDEX \"%s__%u\" ON \"%s\" (", name, i + 1, name);
		index_columns(out, indexes[i]);
		pr_buffer_str(out, ");\n");
	}
}

/* Appends an upsert's assignment for one column. `t` is the table, and "excluded" the new row. */
static void schema_rule(
	struct pr_buffer *out, const char *t, const struct troupe_column *column, bool whole)
{
	const char *c = column->name;
	enum troupe_rule how = whole ? TROUPE_SET : column->rule;
	pr_buffer_printf(out, "\"%s\" = ", c);
	switch (how) {
	case TROUPE_ADD:
		pr_buffer_printf(out,
			"CASE WHEN excluded.\"%s\" IS NULL THEN \"%s\".\"%s\" "
			"ELSE coalesce(\"%s\".\"%s\", 0) + excluded.\"%s\" END",
			c, t, c, t, c, c);
		break;
	case TROUPE_KEEP:
		pr_buffer_printf(out, "coalesce(\"%s\".\"%s\", excluded.\"%s\")", t, c, c);
		break;
	case TROUPE_MAX:
	case TROUPE_MIN:
		pr_buffer_printf(out,
			"CASE WHEN \"%s\".\"%s\" IS NULL OR excluded.\"%s\" %s \"%s\".\"%s\" "
			"THEN excluded.\"%s\" ELSE \"%s\".\"%s\" END",
			t, c, c, how == TROUPE_MAX ? ">" : "<", t, c, c, t, c);
		break;
	default:
		pr_buffer_printf(out, "excluded.\"%s\"", c);
	}
}

static void schema_source(struct pr_buffer *out, enum ps_dialect dialect,
	const struct ps_view_table *table, uint32_t count)
{
	pr_buffer_str(out, dialect == PS_SQLITE ? "VALUES (" : "SELECT * FROM unnest(");
	for (uint32_t i = 0; i < count; i++) {
		pr_buffer_str(out, i == 0 ? "" : ", ");
		if (dialect == PS_SQLITE) {
			pr_buffer_printf(out, "?%u", i + 1);
		} else {
			pr_buffer_printf(out, "$%u::%s", i + 1,
				array_words[table->declared->columns[i].type]);
		}
	}
	pr_buffer_str(out, ")");
}

static void schema_into(struct pr_buffer *out, const char *verb, const struct ps_view_table *table)
{
	pr_buffer_printf(out, "%s \"%s\" (", verb, table->declared->name);
	schema_list(out, table, table->column_count);
	pr_buffer_str(out, ") ");
}

static char *schema_insert(enum ps_dialect dialect, const struct ps_view_table *table)
{
	struct pr_buffer out = {0};
	schema_into(&out, dialect == PS_SQLITE ? "INSERT INTO" : "COPY", table);
	if (dialect == PS_SQLITE) {
		schema_source(&out, dialect, table, table->column_count);
	} else {
		pr_buffer_str(&out, "FROM STDIN (FORMAT binary)");
	}
	return schema_take(&out);
}

static char *schema_upsert(enum ps_dialect dialect, const struct ps_view_table *table, bool whole)
{
	struct pr_buffer out = {0};
	const char *name = table->declared->name;
	schema_into(&out, "INSERT INTO", table);
	schema_source(&out, dialect, table, table->column_count);
	pr_buffer_str(&out, " ON CONFLICT (");
	schema_list(&out, table, table->key_count);
	pr_buffer_str(&out,
		table->column_count == table->key_count ? ") DO NOTHING" : ") DO UPDATE SET ");
	for (uint32_t i = table->key_count; i < table->column_count; i++) {
		pr_buffer_str(&out, i == table->key_count ? "" : ", ");
		schema_rule(&out, name, &table->declared->columns[i], whole);
	}
	return schema_take(&out);
}

static void where_key(struct pr_buffer *out, const struct ps_view_table *table, const char *form)
{
	for (uint32_t i = 0; i < table->key_count; i++) {
		pr_buffer_printf(out, "%s\"%s\".\"%s\" = ", i == 0 ? " WHERE " : " AND ",
			table->declared->name, table->declared->columns[i].name);
		pr_buffer_printf(out, "%s%u", form, i + 1);
	}
}

static char *schema_delete_rows(enum ps_dialect dialect, const struct ps_view_table *table)
{
	struct pr_buffer out = {0};
	pr_buffer_printf(&out, "DELETE FROM \"%s\"", table->declared->name);
	if (dialect == PS_SQLITE) {
		where_key(&out, table, "?");
		return schema_take(&out);
	}
	pr_buffer_str(&out, " USING (");
	schema_source(&out, dialect, table, table->key_count);
	pr_buffer_str(&out, ") AS gone(");
	for (uint32_t i = 0; i < table->key_count; i++) {
		pr_buffer_printf(&out, "%sk%u", i == 0 ? "" : ", ", i + 1);
	}
	pr_buffer_str(&out, ")");
	where_key(&out, table, "gone.k");
	return schema_take(&out);
}

static char *select_rows(enum ps_dialect dialect, const struct ps_view_table *table, bool by_key)
{
	struct pr_buffer out = {0};
	pr_buffer_str(&out, "SELECT ");
	schema_list(&out, table, table->column_count);
	pr_buffer_printf(&out, " FROM \"%s\"", table->declared->name);
	if (by_key) {
		where_key(&out, table, "$");
		pr_buffer_str(&out, dialect == PS_POSTGRES ? " FOR UPDATE" : "");
	} else {
		pr_buffer_str(&out, " LIMIT 0");
	}
	return schema_take(&out);
}

static void table_init(
	struct ps_view_table *table, enum ps_dialect dialect, const struct troupe_table *declared)
{
	const struct troupe_column *columns = declared->columns;
	RT_ASSERT(columns != NULL);
	table->declared = declared;
	while (columns[table->column_count].name != NULL) {
		table->key_count += columns[table->column_count].rule == TROUPE_KEY;
		table->column_count++;
	}
	table->write[PS_WRITE_NEW] = schema_insert(dialect, table);
	table->write[PS_WRITE_MERGE] = schema_upsert(dialect, table, false);
	table->write[PS_WRITE_WHOLE] = schema_upsert(dialect, table, true);
	table->write[PS_WRITE_DELETE] = schema_delete_rows(dialect, table);
	table->select = select_rows(dialect, table, true);
	table->probe = select_rows(dialect, table, false);
}

void ps_schema_init(struct ps_view_schema *schema, enum ps_dialect dialect,
	const struct troupe_projection *projection)
{
	static const struct troupe_table none[] = {{0}};
	const struct troupe_table *tables = projection->tables != NULL ? projection->tables : none;
	struct pr_buffer create = {0};
	struct pr_buffer indexes = {0};
	*schema = (struct ps_view_schema){.dialect = dialect};
	while (tables[schema->table_count].name != NULL) {
		schema->table_count++;
	}
	schema->tables = RT_MUST(calloc(schema->table_count + 1, sizeof(*schema->tables)));
	for (uint32_t i = 0; i < schema->table_count; i++) {
		table_init(&schema->tables[i], dialect, &tables[i]);
		create_table(&create, dialect, &schema->tables[i]);
		create_indexes(&indexes, &schema->tables[i]);
	}
	schema->create = schema_take(&create);
	schema->indexes = schema_take(&indexes);
	schema->declaration = ps_concat(schema->create, schema->indexes);
}

void ps_schema_done(struct ps_view_schema *schema)
{
	for (uint32_t i = 0; i < schema->table_count; i++) {
		struct ps_view_table *table = &schema->tables[i];
		for (uint32_t kind = 0; kind < PS_WRITES; kind++) {
			free(table->write[kind]);
		}
		free(table->select);
		free(table->probe);
	}
	free(schema->tables);
	free(schema->create);
	free(schema->indexes);
	free(schema->declaration);
	*schema = (struct ps_view_schema){0};
}
