/* types.c - troupe types and describe: show a node's aggregate types. */
#include <string.h>

#include "actors/system/progress.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/table.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"

#define FIELD_TYPE_CHARS 512u

static const char *types_field_text(const Troupe__FieldType *field, char out[FIELD_TYPE_CHARS])
{
	snprintf(out, FIELD_TYPE_CHARS, "%s%s%s%s%s", field->optional ? "optional " : "",
		field->repeated ? "repeated " : "", field->map ? "map of " : "", field->type,
		field->nullable ? " or null" : "");
	return out;
}

/* ---- JSON ---- */

static void add_names(
	struct pr_buffer *line, const char *label, Troupe__MessageType *const *types, size_t count)
{
	pr_buffer_printf(line, ",\"%s\":[", label);
	for (size_t i = 0; i < count; i++) {
		tr_add_json_string(line, i > 0 ? "," : "", types[i]->name);
	}
	pr_buffer_str(line, "]");
}

static void add_fields(
	struct pr_buffer *line, const char *label, Troupe__FieldType *const *fields, size_t count)
{
	pr_buffer_printf(line, ",\"%s\":{", label);
	for (size_t i = 0; i < count; i++) {
		tr_add_json_string(line, i > 0 ? "," : "", fields[i]->name);
		char type[FIELD_TYPE_CHARS];
		tr_add_json_string(line, ":", types_field_text(fields[i], type));
	}
	pr_buffer_str(line, "}");
}

static void add_messages(
	struct pr_buffer *line, const char *label, Troupe__MessageType *const *types, size_t count)
{
	pr_buffer_printf(line, ",\"%s\":[", label);
	for (size_t i = 0; i < count; i++) {
		const Troupe__MessageType *type = types[i];
		tr_add_json_string(line, i > 0 ? ",{\"name\":" : "{\"name\":", type->name);
		if (type->version > 0) {
			pr_buffer_printf(line, ",\"version\":%u", type->version);
		}
		add_fields(line, "fields", type->fields, type->n_fields);
		if (type->reply[0] != '\0') {
			add_fields(line, "reply", type->reply_fields, type->n_reply_fields);
		}
		pr_buffer_str(line, "}");
	}
	pr_buffer_str(line, "]");
}

static void print_type(const Troupe__AggregateType *type, bool all)
{
	struct pr_buffer line = {0};
	void (*add)(struct pr_buffer *, const char *, Troupe__MessageType *const *, size_t) =
		all ? add_messages : add_names;
	tr_add_json_string(&line, "{\"type\":", type->name);
	if (type->workers) {
		pr_buffer_printf(&line, ",\"workers\":\"%s\"", type->json ? "json" : "protobuf");
	}
	add(&line, "commands", type->commands, type->n_commands);
	add(&line, "queries", type->queries, type->n_queries);
	add(&line, "events", type->events, type->n_events);
	pr_buffer_str(&line, "}");
	tr_print_line(&line);
}

/* ---- tables ---- */

static const struct tr_column type_columns[] = {{"TYPE", 0, 0}, {"RUNS IN", 0, TR_COLUMN_SPARE},
	{"EVENTS", 0, TR_COLUMN_RIGHT}, {"QUERIES", 0, TR_COLUMN_RIGHT},
	{"COMMANDS", 0, TR_COLUMN_WRAP}, {0}};
static const struct tr_column message_columns[] = {
	{"KIND", 0, 0}, {"NAME", 0, TR_COLUMN_KEY}, {"FIELDS", 0, TR_COLUMN_WRAP}, {0}};

/* Adds the row of a type, unless the type is one of the cluster's own. */
static void types_add_type(struct tr_table *table, const Troupe__AggregateType *type)
{
	if (strcmp(type->name, AC_PROGRESS_TYPE) == 0 || strcmp(type->name, "cluster") == 0 ||
		rt_bytes_has_prefix(rt_bytes_str(type->name), "troupe.")) {
		return;
	}
	tr_table_text(table, type->name);
	tr_table_text(table, type->workers ? "workers" : "nodes");
	tr_table_count(table, type->n_events);
	tr_table_count(table, type->n_queries);
	struct pr_buffer *names = tr_table_text(table, "");
	for (size_t i = 0; i < type->n_commands; i++) {
		pr_buffer_printf(names, "%s%s", i > 0 ? ", " : "", type->commands[i]->name);
	}
}

static void types_add_fields(struct pr_buffer *out, Troupe__FieldType *const *fields, size_t count)
{
	char type[FIELD_TYPE_CHARS];
	for (size_t i = 0; i < count; i++) {
		pr_buffer_printf(out, "%s%s: %s", i > 0 ? ", " : "", fields[i]->name,
			types_field_text(fields[i], type));
	}
}

static void types_add_messages(
	struct tr_table *table, const char *kind, Troupe__MessageType *const *types, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		tr_table_text(table, kind);
		struct pr_buffer *text = tr_table_text(table, types[i]->name);
		if (types[i]->version > 1) {
			pr_buffer_printf(text, " v%u", types[i]->version);
		}
		text = tr_table_text(table, types[i]->n_fields > 0 ? "" : "none");
		types_add_fields(text, types[i]->fields, types[i]->n_fields);
		pr_buffer_str(text, types[i]->n_reply_fields > 0 ? "; reply " : "");
		types_add_fields(text, types[i]->reply_fields, types[i]->n_reply_fields);
	}
}

enum tr_exit tr_types(const struct tr_options *options)
{
	const char *type = options->words[0]; /* NULL for `troupe types` */
	const struct troupe_call call = {.kind = TROUPE_TYPES, .type = type, .expected = -1};
	struct troupe_answer answer;
	struct tr_table table = {
		.columns = type != NULL ? message_columns : type_columns, .noun = "types"};
	Troupe__TypeList *list = NULL;
	enum tr_exit code = tr_client_call_once(options, &call, &answer);
	if (code == TR_DONE) {
		list = pr_validate_unpack(
			&troupe__type_list__descriptor, NULL, tr_payload(&answer));
		code = list != NULL ? TR_DONE : tr_client_malformed();
	}
	for (size_t i = 0; list != NULL && i < list->n_types; i++) {
		const Troupe__AggregateType *one = list->types[i];
		if (!tr_is_for_people(options)) {
			print_type(one, type != NULL);
		} else if (type == NULL) {
			types_add_type(&table, one);
		} else {
			types_add_messages(&table, "command", one->commands, one->n_commands);
			types_add_messages(&table, "query", one->queries, one->n_queries);
			types_add_messages(&table, "event", one->events, one->n_events);
		}
	}
	if (list != NULL && tr_is_for_people(options)) {
		tr_table_print(&table);
	}
	troupe__type_list__free_unpacked(list, NULL);
	troupe_answer_free(&answer);
	return code;
}
