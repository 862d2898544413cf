/* typescript.c - writes the TypeScript module: a type for each message, and a contract
 * (sdk/typescript/src/contract.ts) for each aggregate. A message that callers send gets a separate
 * input type, in which fields with defaults may be omitted. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/troupe/generate/module.h"

static const char reserved[] =
	" troupe arguments await break case catch class const continue debugger default delete do "
	"else enum eval export exports extends false finally for function globalThis if implements "
	"import in instanceof interface let module new null package private protected public "
	"require "
	"return static super switch this throw true try typeof undefined var void while with "
	"yield ";

static void typescript_add_field_type(struct tr_module *module, const json_t *field, bool sent);

static void typescript_add_key(struct pr_buffer *out, const char *name)
{
	bool plain = name[0] != '\0' && !isdigit((unsigned char)name[0]);
	for (const char *at = name; plain && *at != '\0'; at++) {
		plain = *at == '_' || ((unsigned char)*at < 0x80 && isalnum((unsigned char)*at));
	}
	if (plain) {
		pr_buffer_str(out, name);
	} else {
		pr_buffer_json_string(out, rt_bytes_str(name));
	}
}

static void typescript_add_literals(struct pr_buffer *out, const json_t *values)
{
	pr_buffer_str(out, json_array_size(values) == 0 ? "never" : "");
	for (size_t i = 0; i < json_array_size(values); i++) {
		pr_buffer_str(out, i > 0 ? " | " : "");
		tr_module_add_literal(out, json_array_get(values, i), false);
	}
}

static void typescript_add_field_types(
	struct tr_module *module, const json_t *fields, const char *between, bool sent)
{
	for (size_t i = 0; i < json_array_size(fields); i++) {
		pr_buffer_str(module->out, i > 0 ? between : "");
		typescript_add_field_type(module, json_array_get(fields, i), sent);
	}
}

static const char *typescript_named_type(struct tr_module *module, const json_t *field, bool sent)
{
	const char *type = cmd_text_of(field, "type"), *format = cmd_text_of(field, "format");
	if (tr_module_find(module, "messages", type) != NULL) {
		return tr_module_name(module, "shape", type, sent ? "Input" : "");
	}
	if (tr_module_find(module, "enums", type) != NULL) {
		return tr_module_name(module, "shape", type, "");
	}
	if ((strcmp(type, "int64") == 0 || strcmp(type, "uint64") == 0) &&
		(module->bigint || strcmp(format, "bigint") == 0)) {
		return sent ? "bigint | number" : "bigint";
	}
	if (strcmp(type, "string") == 0 || strcmp(type, "bytes") == 0) {
		return strcmp(format, "date-time") == 0 ? "Date" : "string";
	}
	return strcmp(type, "bool") == 0  ? "boolean"
	       : strcmp(type, "any") != 0 ? "number"
	       : sent                     ? "unknown"
					  : "troupe.Json";
}

/* Appends the field's type or, for a list or a map, the type of one item. */
static void typescript_add_item_type(struct tr_module *module, const json_t *field, bool sent)
{
	json_t *constants = tr_module_constants(field);
	if (json_object_get(field, "item") != NULL) {
		typescript_add_field_type(module, json_object_get(field, "item"), sent);
	} else if (json_object_get(field, "choices") != NULL) {
		typescript_add_field_types(module, json_object_get(field, "choices"), " | ", sent);
	} else if (constants != NULL) {
		typescript_add_literals(module->out, constants);
	} else {
		pr_buffer_str(module->out, typescript_named_type(module, field, sent));
	}
	json_decref(constants);
}

static void typescript_add_field_type(struct tr_module *module, const json_t *field, bool sent)
{
	struct pr_buffer *out = module->out;
	bool list = json_object_get(field, "repeated") != NULL;
	bool map = json_object_get(field, "map") != NULL;
	if (json_object_get(field, "tuple") != NULL) {
		pr_buffer_str(out, sent ? "readonly [" : "[");
		typescript_add_field_types(module, json_object_get(field, "tuple"), ", ", sent);
		pr_buffer_str(out, "]");
	} else {
		pr_buffer_str(out, !list ? "" : sent ? "ReadonlyArray<" : "Array<");
		pr_buffer_str(out, map ? "Record<string, " : "");
		typescript_add_item_type(module, field, sent);
		pr_buffer_printf(out, "%s%s", map ? ">" : "", list ? ">" : "");
	}
	pr_buffer_str(out, json_object_get(field, "nullable") != NULL ? " | null" : "");
}

/* Appends an object type. `message` is NULL if any object is allowed. */
static void typescript_add_object(
	struct tr_module *module, const json_t *message, const char *indent, bool sent)
{
	struct pr_buffer *out = module->out;
	const json_t *fields = json_object_get(message, "fields");
	if (fields == NULL) {
		pr_buffer_printf(out, "Record<string, %s>",
			message != NULL ? "never"
			: sent          ? "unknown"
					: "troupe.Json");
		return;
	}
	pr_buffer_str(out, "{\n");
	for (size_t i = 0; i < json_array_size(fields); i++) {
		const json_t *field = json_array_get(fields, i);
		bool optional = json_object_get(field, "optional") != NULL &&
				(sent || json_object_get(field, "default_json") == NULL);
		pr_buffer_printf(out, "%s  ", indent);
		typescript_add_key(out, cmd_text_of(field, "name"));
		pr_buffer_str(out, optional ? "?: " : ": ");
		typescript_add_field_type(module, field, sent);
		pr_buffer_str(out, optional && sent ? " | undefined;\n" : ";\n");
	}
	pr_buffer_printf(out, "%s}", indent);
}

static void typescript_add_alias(
	struct tr_module *module, const char *name, const json_t *message, bool sent)
{
	pr_buffer_printf(module->out, "\nexport type %s = ", name);
	typescript_add_object(module, message, "", sent);
	pr_buffer_str(module->out, ";\n");
}

static void typescript_add_shapes(struct tr_module *module)
{
	const json_t *events = json_object_get(module->type, "events");
	const json_t *messages = json_object_get(module->type, "messages");
	const json_t *enums = json_object_get(module->type, "enums");
	for (size_t i = 0; i < json_array_size(events); i++) {
		const json_t *event = json_array_get(events, i);
		typescript_add_alias(module,
			tr_module_name(module, "event", cmd_text_of(event, "name"), ""),
			tr_module_find(module, "messages", cmd_text_of(event, "message")), false);
	}
	for (size_t i = 0; i < json_array_size(messages); i++) {
		const json_t *message = json_array_get(messages, i);
		const char *name = cmd_text_of(message, "name");
		if (json_object_get(module->received, name) != NULL) {
			typescript_add_alias(
				module, tr_module_name(module, "shape", name, ""), message, false);
		}
		if (json_object_get(module->sent, name) != NULL) {
			typescript_add_alias(module, tr_module_name(module, "shape", name, "Input"),
				message, true);
		}
	}
	for (size_t i = 0; i < json_array_size(enums); i++) {
		const json_t *values = json_array_get(enums, i);
		pr_buffer_printf(module->out, "\nexport type %s = ",
			tr_module_name(module, "shape", cmd_text_of(values, "name"), ""));
		typescript_add_literals(module->out, json_object_get(values, "values"));
		pr_buffer_str(module->out, ";\n");
	}
}

static void typescript_add_calls(struct tr_module *module, const char *list)
{
	const json_t *calls = json_object_get(module->type, list);
	pr_buffer_printf(module->out, "  %s: {\n", list);
	for (size_t i = 0; i < json_array_size(calls); i++) {
		const json_t *call = json_array_get(calls, i);
		pr_buffer_str(module->out, "    ");
		typescript_add_key(module->out, cmd_text_of(call, "name"));
		pr_buffer_str(module->out, ": ");
		typescript_add_object(module,
			tr_module_find(module, "messages", cmd_text_of(call, "message")), "    ",
			true);
		pr_buffer_str(module->out, ";\n");
	}
	pr_buffer_str(module->out, "  };\n");
}

static const char *typescript_reply(struct tr_module *module, const json_t *call, bool command)
{
	const char *reply = cmd_text_of(call, "reply");
	return tr_module_find(module, "messages", reply) != NULL
		       ? tr_module_name(module, "shape", reply, "")
	       : command ? "troupe.Json | undefined"
			 : "troupe.Json";
}

/* The SDK has one map of replies, so a command and a query with the same name share an entry. */
static void typescript_add_replies(struct tr_module *module, const char *list, bool command)
{
	const json_t *calls = json_object_get(module->type, list);
	for (size_t i = 0; i < json_array_size(calls); i++) {
		const char *name = cmd_text_of(json_array_get(calls, i), "name");
		const json_t *twin = tr_module_find(module, command ? "queries" : "commands", name);
		if (twin != NULL && !command) {
			continue;
		}
		pr_buffer_str(module->out, "    ");
		typescript_add_key(module->out, name);
		pr_buffer_printf(module->out, ": %s%s%s;\n",
			typescript_reply(module, json_array_get(calls, i), command),
			twin != NULL ? " | " : "",
			twin != NULL ? typescript_reply(module, twin, false) : "");
	}
}

void tr_typescript_head(struct pr_buffer *out)
{
	pr_buffer_str(out, "// Generated by `troupe generate typescript`. Do not edit.\n"
			   "/* eslint-disable */\n"
			   "import * as troupe from \"troupe/contract\";\n");
}

void tr_typescript_type(struct tr_module *module)
{
	struct pr_buffer *out = module->out;
	const json_t *events = json_object_get(module->type, "events");
	char constant[TR_MODULE_NAME];
	(void)snprintf(constant, sizeof(constant), "%s", tr_module_name(module, "type", "", ""));
	constant[0] = (char)tolower((unsigned char)constant[0]);
	tr_module_claim(module->taken, reserved, constant);
	typescript_add_shapes(module);
	pr_buffer_printf(out, "\nexport const %s = troupe.contract<{\n  name: ", constant);
	tr_module_add_literal(out, json_object_get(module->type, "name"), false);
	pr_buffer_str(out, ";\n");
	typescript_add_calls(module, "commands");
	typescript_add_calls(module, "queries");
	pr_buffer_str(out, "  replies: {\n");
	typescript_add_replies(module, "commands", true);
	typescript_add_replies(module, "queries", false);
	pr_buffer_str(out, "  };\n  events: {\n");
	for (size_t i = 0; i < json_array_size(events); i++) {
		const char *name = cmd_text_of(json_array_get(events, i), "name");
		pr_buffer_str(out, "    ");
		typescript_add_key(out, name);
		pr_buffer_printf(out, ": %s;\n", tr_module_name(module, "event", name, ""));
	}
	pr_buffer_str(out, "  };\n}>(");
	tr_module_add_declaration(module, "  ", false);
	pr_buffer_str(out, module->bigint ? ", { bigint: true });\n" : ");\n");
}
