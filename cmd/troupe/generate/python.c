/* python.c - writes the Python module: a data class for each message, and a contract
 * (sdk/python/troupe/_contract.py) with a method for each command and query.
 *
 * Classes begin with a capital, members with a small letter, and the module's own names with '_'.
 * So in a type hint a member could shadow only a built-in name, and those names are reserved. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/troupe/generate/module.h"

static const char reserved[] =
	" and as assert async await break class continue def del elif else except finally for from "
	"global if import in is lambda nonlocal not or pass raise return try while with yield bool "
	"bytes dict float int list str tuple staticmethod self mro ";

static void python_add_hint(struct tr_module *module, const json_t *field);

/* Converts a name to snake case, and makes it unique in `set`, the names of its class or method. */
static void python_member(json_t *set, const char *name, char out[TR_MODULE_NAME])
{
	size_t size = 0;
	bool gap = false;
	for (const unsigned char *at = (const unsigned char *)name; *at != 0 && size < 128; at++) {
		if (*at >= 0x80 || !isalnum(*at)) {
			gap = true;
			continue;
		}
		if (size == 0 && isdigit(*at)) {
			out[size++] = 'n';
		} else if (size > 0 && (gap || (isupper(*at) && !isupper(at[-1])))) {
			out[size++] = '_';
		}
		out[size++] = (char)tolower(*at);
		gap = false;
	}
	(void)snprintf(out + size, TR_MODULE_NAME - size, "%s", size == 0 ? "field" : "");
	tr_module_claim(set, reserved, out);
}

/* ---- type hints ---- */
static void python_add_literals(struct pr_buffer *out, const json_t *values)
{
	pr_buffer_str(out, values != NULL ? "_typing.Literal" : "str");
	if (values != NULL) {
		tr_module_add_literal(out, values, true);
	}
}

static void python_add_hints(struct tr_module *module, const json_t *fields, const char *between)
{
	for (size_t i = 0; i < json_array_size(fields); i++) {
		pr_buffer_str(module->out, i > 0 ? between : "");
		python_add_hint(module, json_array_get(fields, i));
	}
}

static const char *python_named_hint(struct tr_module *module, const json_t *field)
{
	static const char *const scalars[][3] = {{"string", "date", "_datetime.date"},
		{"string", "date-time", "_datetime.datetime"}, {"string", "uuid", "_uuid.UUID"},
		{"string", "decimal", "_decimal.Decimal"}, {"string", NULL, "str"},
		{"bytes", NULL, "bytes"}, {"bool", NULL, "bool"}, {"double", NULL, "float"},
		{"any", NULL, "_typing.Any"}};
	const char *type = cmd_text_of(field, "type"), *format = cmd_text_of(field, "format");
	if (tr_module_find(module, "messages", type) != NULL ||
		tr_module_find(module, "enums", type) != NULL) {
		return tr_module_name(module, "shape", type, "");
	}
	for (size_t i = 0; i < sizeof(scalars) / sizeof(scalars[0]); i++) {
		if (strcmp(type, scalars[i][0]) == 0 &&
			(scalars[i][1] == NULL || strcmp(format, scalars[i][1]) == 0)) {
			return scalars[i][2];
		}
	}
	return "int";
}

/* Appends the field's type hint or, for a list or a map, the type hint of one item. */
static void python_add_item_hint(struct tr_module *module, const json_t *field)
{
	json_t *constants = tr_module_constants(field);
	if (json_object_get(field, "item") != NULL) {
		python_add_hint(module, json_object_get(field, "item"));
	} else if (json_object_get(field, "choices") != NULL) {
		python_add_hints(module, json_object_get(field, "choices"), " | ");
	} else if (constants != NULL) {
		python_add_literals(module->out, constants);
	} else {
		pr_buffer_str(module->out, python_named_hint(module, field));
	}
	json_decref(constants);
}

static void python_add_hint(struct tr_module *module, const json_t *field)
{
	struct pr_buffer *out = module->out;
	const json_t *key = json_object_get(field, "key");
	bool list = json_object_get(field, "repeated") != NULL;
	bool map = json_object_get(field, "map") != NULL;
	if (json_object_get(field, "tuple") != NULL) {
		pr_buffer_str(out, "tuple[");
		python_add_hints(module, json_object_get(field, "tuple"), ", ");
		pr_buffer_str(out, "]");
	} else {
		pr_buffer_str(out, list ? "list[" : "");
		if (map) {
			pr_buffer_printf(out, "dict[%s, ",
				key != NULL ? python_named_hint(module, key) : "str");
		}
		python_add_item_hint(module, field);
		pr_buffer_printf(out, "%s%s", map ? "]" : "", list ? "]" : "");
	}
	pr_buffer_str(out, json_object_get(field, "nullable") != NULL ? " | None" : "");
}

/* Returns a new array of the message's fields, with the required ones first. _contract.py pairs
 * the fields of a class with those of its message in the same order. */
static json_t *python_fields(const json_t *message)
{
	const json_t *fields = json_object_get(message, "fields");
	json_t *sorted = json_array();
	size_t required = 0;
	for (size_t i = 0; i < json_array_size(fields); i++) {
		json_t *field = json_array_get(fields, i);
		bool optional = json_object_get(field, "optional") != NULL;
		json_array_insert(sorted, optional ? i : required++, field);
	}
	return sorted;
}

/* Appends "name: hint". An optional field without a default also allows None, for "absent". */
static void python_add_member(struct tr_module *module, const json_t *field, const char *name)
{
	pr_buffer_printf(module->out, "%s: ", name);
	python_add_hint(module, field);
	if (json_object_get(field, "optional") != NULL &&
		json_object_get(field, "default_json") == NULL &&
		json_object_get(field, "nullable") == NULL) {
		pr_buffer_str(module->out, " | None");
	}
}

/* ---- classes ---- */
static void python_add_default(struct tr_module *module, const json_t *message, const json_t *field)
{
	struct pr_buffer *out = module->out;
	const char *text = cmd_text_of(field, "default_json");
	const char *hint = python_named_hint(module, field);
	json_t *value = json_loads(text[0] != '\0' ? text : "null", JSON_DECODE_ANY, NULL);
	bool as_it_is =
		(json_is_null(value) && (text[0] == '\0' || json_object_get(field, "nullable"))) ||
		(json_is_boolean(value) && strcmp(hint, "bool") == 0) ||
		(json_is_integer(value) && strcmp(hint, "int") == 0) ||
		(json_is_string(value) && strcmp(hint, "str") == 0);
	pr_buffer_str(out, " = ");
	if (as_it_is) {
		tr_module_add_literal(out, value, true);
	} else {
		pr_buffer_printf(out, "_%s.default(", tr_module_name(module, "type", "", ""));
		tr_module_add_literal(out, json_object_get(message, "name"), true);
		pr_buffer_str(out, ", ");
		tr_module_add_literal(out, json_object_get(field, "name"), true);
		pr_buffer_str(out, ")");
	}
	json_decref(value);
}

/* `group` is "event", or "shape" for any other message. `message` is NULL for an event that may be
 * any object. */
static void python_add_class(
	struct tr_module *module, const char *group, const json_t *name, const json_t *message)
{
	struct pr_buffer *out = module->out;
	json_t *fields = python_fields(message), *members = json_object();
	pr_buffer_printf(out, "\n\n@_%s.%s(", tr_module_name(module, "type", "", ""), group);
	tr_module_add_literal(out, name, true);
	pr_buffer_printf(out, ")\n@_dataclasses.dataclass\nclass %s:\n",
		tr_module_name(module, group, json_string_value(name), ""));
	if (json_array_size(fields) == 0) {
		pr_buffer_str(out,
			message != NULL ? "    pass\n" : "    fields: dict[str, _typing.Any]\n");
	}
	for (size_t i = 0; i < json_array_size(fields); i++) {
		const json_t *field = json_array_get(fields, i);
		char member[TR_MODULE_NAME];
		python_member(members, cmd_text_of(field, "name"), member);
		pr_buffer_str(out, "    ");
		python_add_member(module, field, member);
		if (json_object_get(field, "optional") != NULL) {
			python_add_default(module, message, field);
		}
		pr_buffer_str(out, "\n");
	}
	json_decref(fields);
	json_decref(members);
}

static void python_add_shapes(struct tr_module *module)
{
	const json_t *events = json_object_get(module->type, "events");
	const json_t *messages = json_object_get(module->type, "messages");
	const json_t *enums = json_object_get(module->type, "enums");
	for (size_t i = 0; i < json_array_size(events); i++) {
		/* Name events first, so that in a clash the other class gets the suffix. */
		(void)tr_module_name(
			module, "event", cmd_text_of(json_array_get(events, i), "name"), "");
	}
	for (size_t i = 0; i < json_array_size(enums); i++) {
		const json_t *values = json_array_get(enums, i);
		pr_buffer_printf(module->out,
			"%s = ", tr_module_name(module, "shape", cmd_text_of(values, "name"), ""));
		python_add_literals(module->out, json_object_get(values, "values"));
		pr_buffer_str(module->out, "\n");
	}
	for (size_t i = 0; i < json_array_size(messages); i++) {
		const json_t *message = json_array_get(messages, i);
		const char *name = cmd_text_of(message, "name");
		if (json_object_get(module->received, name) != NULL ||
			json_object_get(module->sent, name) != NULL) {
			python_add_class(
				module, "shape", json_object_get(message, "name"), message);
		}
	}
	for (size_t i = 0; i < json_array_size(events); i++) {
		const json_t *event = json_array_get(events, i);
		python_add_class(module, "event", json_object_get(event, "name"),
			tr_module_find(module, "messages", cmd_text_of(event, "message")));
	}
}

/* ---- commands and queries ---- */
static void python_add_method(
	struct tr_module *module, json_t *methods, const json_t *call, bool command)
{
	struct pr_buffer *out = module->out, arguments = {0};
	const json_t *message = tr_module_find(module, "messages", cmd_text_of(call, "message"));
	const char *reply = cmd_text_of(call, "reply");
	json_t *fields = python_fields(message), *parameters = json_object();
	char name[TR_MODULE_NAME];
	python_member(methods, cmd_text_of(call, "name"), name);
	pr_buffer_printf(out, "\n    @staticmethod\n    def %s(%s", name,
		message == NULL ? "**fields: _typing.Any" : "");
	pr_buffer_str(&arguments, message == NULL ? "fields" : "{");
	for (size_t i = 0; i < json_array_size(fields); i++) {
		const json_t *field = json_array_get(fields, i);
		python_member(parameters, cmd_text_of(field, "name"), name);
		pr_buffer_str(out, i > 0 ? ", " : "");
		python_add_member(module, field, name);
		pr_buffer_str(out,
			json_object_get(field, "optional") != NULL ? " = _contract.OMITTED" : "");
		pr_buffer_str(&arguments, i > 0 ? ", " : "");
		tr_module_add_literal(&arguments, json_object_get(field, "name"), true);
		pr_buffer_printf(&arguments, ": %s", name);
	}
	pr_buffer_printf(out, ") -> _troupe.%s[%s]:\n", command ? "Command" : "Query",
		tr_module_find(module, "messages", reply) != NULL
			? tr_module_name(module, "shape", reply, "")
			: "_typing.Any");
	pr_buffer_printf(out, "        return _%s.%s(", tr_module_name(module, "type", "", ""),
		command ? "command" : "query");
	tr_module_add_literal(out, json_object_get(call, "name"), true);
	pr_buffer_str(out, ", ");
	pr_buffer_add(out, arguments.data, arguments.size);
	pr_buffer_str(out, message == NULL ? ")\n" : "})\n");
	pr_buffer_clear(&arguments);
	json_decref(fields);
	json_decref(parameters);
}

void tr_python_head(struct pr_buffer *out)
{
	pr_buffer_str(out, "# Generated by `troupe generate python`. Do not edit.\n"
			   "# flake8: noqa\n"
			   "import dataclasses as _dataclasses\n"
			   "import datetime as _datetime\n"
			   "import decimal as _decimal\n"
			   "import typing as _typing\n"
			   "import uuid as _uuid\n\n"
			   "import troupe as _troupe\n"
			   "import troupe._contract as _contract\n");
}

void tr_python_type(struct tr_module *module)
{
	struct pr_buffer *out = module->out;
	const char *name = tr_module_name(module, "type", "", "");
	const json_t *commands = json_object_get(module->type, "commands");
	const json_t *queries = json_object_get(module->type, "queries");
	/* Reserve the names that the base class Aggregate uses. */
	json_t *methods = json_pack("{s:b,s:b}", "context", 1, "evolve", 1);
	pr_buffer_printf(out, "\n\n_%s = _contract.Declaration(", name);
	tr_module_add_declaration(module, "    ", true);
	pr_buffer_str(out, ")\n");
	python_add_shapes(module);
	pr_buffer_printf(out, "\n\n@_%s.aggregate\nclass %s(_troupe.Aggregate, name=", name, name);
	tr_module_add_literal(out, json_object_get(module->type, "name"), true);
	pr_buffer_str(out, "):\n    \"\"\"Another program serves this aggregate.\"\"\"\n");
	for (size_t i = 0; i < json_array_size(commands); i++) {
		python_add_method(module, methods, json_array_get(commands, i), true);
	}
	for (size_t i = 0; i < json_array_size(queries); i++) {
		python_add_method(module, methods, json_array_get(queries, i), false);
	}
	json_decref(methods);
}
