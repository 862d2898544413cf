/* module.c - prepares a declaration for a generator, and makes safe identifiers and literals. */
#include "cmd/troupe/generate/module.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "runtime/base/assert.h"

#define WORD_MAX 64u /* the most characters that an identifier takes from one name */

json_t *tr_module_find(const struct tr_module *module, const char *list, const char *name)
{
	const json_t *entries = json_object_get(module->type, list);
	for (size_t i = 0; i < json_array_size(entries); i++) {
		if (strcmp(cmd_text_of(json_array_get(entries, i), "name"), name) == 0) {
			return json_array_get(entries, i);
		}
	}
	return NULL;
}

static bool module_is_among(const char *words, const char *word)
{
	char spaced[TR_MODULE_NAME + 2];
	(void)snprintf(spaced, sizeof(spaced), " %s ", word);
	return strstr(words, spaced) != NULL;
}

/* ---- the declaration ---- */
/* Applies protobuf's JSON mapping (proto/json.h): every field may be omitted, and a field without a
 * zero value may be null. */
static void module_map_protobuf(const struct tr_module *module, json_t *field)
{
	const char *type = cmd_text_of(field, "type");
	const json_t *values = json_object_get(tr_module_find(module, "enums", type), "values");
	bool repeated = json_is_true(json_object_get(field, "repeated"));
	bool nullable =
		!repeated && (json_is_true(json_object_get(field, "optional")) ||
				     json_integer_value(json_object_get(field, "oneof")) > 0 ||
				     tr_module_find(module, "messages", type) != NULL);
	json_t *zero =
		values != NULL && !repeated && !nullable
			? json_sprintf("\"%s\"", json_string_value(json_array_get(values, 0)))
			: json_string(repeated                                  ? "[]"
				      : nullable                                ? "null"
				      : module_is_among(" string bytes ", type) ? "\"\""
				      : strcmp(type, "bool") == 0               ? "false"
										: "0");
	json_object_set_new(field, "default_json", zero);
	json_object_set_new(field, "optional", json_true());
	json_object_set_new(field, "nullable", json_boolean(nullable));
}

/* Maps protobuf's number types to the few that the SDKs distinguish. */
static void module_map_number(const struct tr_module *module, json_t *field)
{
	static const char *const kinds[][2] = {{" uint32 sint32 fixed32 sfixed32 ", "int32"},
		{" sint64 sfixed64 ", "int64"}, {" fixed64 ", "uint64"}, {" float ", "double"}};
	const char *type = cmd_text_of(field, "type");
	for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
		if (module_is_among(kinds[i][0], type) &&
			tr_module_find(module, "messages", type) == NULL) {
			json_object_set_new(field, "type", json_string(kinds[i][1]));
			return;
		}
	}
}

static void module_prune(json_t *value)
{
	static const char unused[] =
		" snapshot_version oldest older evolve_code upcast_code number "
		"numbers oneof catalog personal neverAlone ";
	for (size_t i = 0; i < json_array_size(value); i++) {
		module_prune(json_array_get(value, i));
	}
	for (void *at = json_object_iter(value), *next; at != NULL; at = next) {
		json_t *member = json_object_iter_value(at);
		next = json_object_iter_next(value, at);
		if (module_is_among(unused, json_object_iter_key(at)) || json_is_null(member) ||
			json_is_false(member) ||
			(json_is_integer(member) && json_integer_value(member) == 0) ||
			(json_is_string(member) && json_string_length(member) == 0) ||
			(json_is_array(member) && json_array_size(member) == 0)) {
			json_object_del(value, json_object_iter_key(at));
		} else {
			module_prune(member);
		}
	}
}

/* Adds to `set` the names of the types that a field, or a list of fields, uses. */
static void module_note(json_t *set, const json_t *field)
{
	static const char *const parts[] = {"item", "key", "choices", "tuple"};
	for (size_t i = 0; i < json_array_size(field); i++) {
		module_note(set, json_array_get(field, i));
	}
	if (json_is_object(field)) {
		json_object_set_new(set, cmd_text_of(field, "type"), json_true());
		for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
			module_note(set, json_object_get(field, parts[i]));
		}
	}
}

/* For each entry of the declaration's `list`, finds the message that the entry's member `key`
 * names, and adds the types of its fields to `set`. With `itself`, adds the message too. */
static void module_note_entries(
	const struct tr_module *module, json_t *set, const char *list, const char *key, bool itself)
{
	const json_t *entries = json_object_get(module->type, list);
	for (size_t i = 0; i < json_array_size(entries); i++) {
		const char *name = cmd_text_of(json_array_get(entries, i), key);
		module_note(
			set, json_object_get(tr_module_find(module, "messages", name), "fields"));
		if (itself) {
			json_object_set_new(set, name, json_true());
		}
	}
}

/* Extends `set` to its transitive closure: all types that its messages use. */
static void module_close(const struct tr_module *module, json_t *set)
{
	const json_t *messages = json_object_get(module->type, "messages");
	for (size_t before = 0; before != json_object_size(set);) {
		before = json_object_size(set);
		for (size_t i = 0; i < json_array_size(messages); i++) {
			const json_t *message = json_array_get(messages, i);
			if (json_object_get(set, cmd_text_of(message, "name")) != NULL) {
				module_note(set, json_object_get(message, "fields"));
			}
		}
	}
}

void tr_module_begin(struct tr_module *module, json_t *type)
{
	const json_t *messages = json_object_get(type, "messages");
	module->type = type;
	module->sent = json_object();
	module->received = json_object();
	module->names = json_object();
	for (size_t i = 0; i < json_array_size(messages); i++) {
		const json_t *fields = json_object_get(json_array_get(messages, i), "fields");
		for (size_t k = 0; k < json_array_size(fields); k++) {
			if (json_is_true(json_object_get(type, "protobuf"))) {
				module_map_protobuf(module, json_array_get(fields, k));
			}
			module_map_number(module, json_array_get(fields, k));
		}
	}
	module_prune(type);
	module_note_entries(module, module->sent, "commands", "message", false);
	module_note_entries(module, module->sent, "queries", "message", false);
	module_note_entries(module, module->received, "commands", "reply", true);
	module_note_entries(module, module->received, "queries", "reply", true);
	module_note_entries(module, module->received, "events", "message", false);
	module_close(module, module->sent);
	module_close(module, module->received);
}

void tr_module_end(struct tr_module *module)
{
	json_decref(module->sent);
	json_decref(module->received);
	json_decref(module->names);
}

/* ---- names ---- */
/* Writes the ASCII letters and digits of the text, with a capital at the start of each word. */
static void module_capitalize(const char *text, char out[WORD_MAX + 1])
{
	size_t size = 0;
	bool starts = true;
	for (const unsigned char *at = (const unsigned char *)text; *at != 0 && size < WORD_MAX;
		at++) {
		bool kept = *at < 0x80 && isalnum(*at);
		if (kept) {
			out[size++] = (char)(starts ? toupper(*at) : *at);
		}
		starts = !kept;
	}
	out[size] = '\0';
}

void tr_module_claim(json_t *set, const char *reserved, char name[TR_MODULE_NAME])
{
	size_t size = strlen(name);
	RT_ASSERT(size + 12 < TR_MODULE_NAME);
	if (module_is_among(reserved, name)) {
		memcpy(name + size, "_", 2);
	}
	for (uint32_t n = 2; json_object_get(set, name) != NULL; n++) {
		(void)snprintf(name + size, TR_MODULE_NAME - size, "_%u", n);
	}
	json_object_set_new(set, name, json_true());
}

const char *tr_module_name(
	struct tr_module *module, const char *group, const char *name, const char *suffix)
{
	json_t *key = RT_MUST(json_sprintf("%s %s %s", group, suffix, name));
	if (json_object_get(module->names, json_string_value(key)) == NULL) {
		char type[WORD_MAX + 1], word[WORD_MAX + 1], made[TR_MODULE_NAME];
		const char *dot = strrchr(name, '.'); /* The package prefix is dropped. */
		module_capitalize(cmd_text_of(module->type, "name"), type);
		module_capitalize(dot != NULL ? dot + 1 : name, word);
		size_t size = strlen(type);
		bool has_type =
			strncmp(word, type, size) == 0 && isupper((unsigned char)word[size]);
		bool bare = has_type || (module->nests && isupper((unsigned char)word[0]));
		(void)snprintf(made, sizeof(made), "%s%s%s", bare ? "" : type, word, suffix);
		tr_module_claim(
			module->taken, " None True False Date Record Array ReadonlyArray ", made);
		json_object_set_new(module->names, json_string_value(key), json_string(made));
	}
	const char *found = cmd_text_of(module->names, json_string_value(key));
	json_decref(key);
	return found;
}

/* ---- literals ---- */
void tr_module_add_literal(struct pr_buffer *out, const json_t *value, bool python)
{
	if (json_is_array(value)) {
		pr_buffer_str(out, "[");
		for (size_t i = 0; i < json_array_size(value); i++) {
			pr_buffer_str(out, i > 0 ? ", " : "");
			tr_module_add_literal(out, json_array_get(value, i), python);
		}
		pr_buffer_str(out, "]");
	} else if (json_is_object(value)) {
		json_t *object = (json_t *)(uintptr_t)value; /* jansson has no const iterator */
		pr_buffer_str(out, "{");
		for (void *at = json_object_iter(object); at != NULL;) {
			pr_buffer_json_string(out, rt_bytes_str(json_object_iter_key(at)));
			pr_buffer_str(out, ": ");
			tr_module_add_literal(out, json_object_iter_value(at), python);
			at = json_object_iter_next(object, at);
			pr_buffer_str(out, at != NULL ? ", " : "");
		}
		pr_buffer_str(out, "}");
	} else if (python && (json_is_boolean(value) || json_is_null(value))) {
		pr_buffer_str(out, json_is_true(value)   ? "True"
				   : json_is_null(value) ? "None"
							 : "False");
	} else {
		/* json_dumps escapes only quotes, backslashes and control characters, in ways that
		 * are valid in Python and TypeScript too. */
		char *text = json_dumps(value, JSON_ENCODE_ANY);
		pr_buffer_str(out, text != NULL ? text : "\"\"");
		free(text);
	}
}

void tr_module_add_declaration(const struct tr_module *module, const char *indent, bool python)
{
	struct pr_buffer *out = module->out;
	pr_buffer_str(out, "{\n");
	for (void *at = json_object_iter(module->type); at != NULL;
		at = json_object_iter_next(module->type, at)) {
		const json_t *value = json_object_iter_value(at);
		pr_buffer_str(out, indent);
		pr_buffer_json_string(out, rt_bytes_str(json_object_iter_key(at)));
		if (!json_is_array(value)) {
			pr_buffer_str(out, ": ");
			tr_module_add_literal(out, value, python);
			pr_buffer_str(out, ",\n");
			continue;
		}
		pr_buffer_str(out, ": [\n");
		for (size_t i = 0; i < json_array_size(value); i++) {
			pr_buffer_printf(out, "%s%s", indent, indent);
			tr_module_add_literal(out, json_array_get(value, i), python);
			pr_buffer_str(out, ",\n");
		}
		pr_buffer_printf(out, "%s],\n", indent);
	}
	pr_buffer_str(out, "}");
}

json_t *tr_module_constants(const json_t *field)
{
	const json_t *texts = json_object_get(field, "constants");
	json_t *values = texts != NULL ? json_array() : NULL;
	for (size_t i = 0; i < json_array_size(texts); i++) {
		json_t *value = json_loads(json_string_value(json_array_get(texts, i)),
			JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
		if (!json_is_string(value) && !json_is_integer(value) && !json_is_boolean(value)) {
			json_decref(value);
			json_decref(values);
			return NULL;
		}
		json_array_append_new(values, value);
	}
	return values;
}
