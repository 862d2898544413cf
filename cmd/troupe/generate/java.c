/* java.c - writes the Java class of one aggregate type: a static method for each command and query,
 * and a nested record, enum or sealed interface for each type that those and the events use.
 *
 * The package derives its codecs from these classes, as from a user's own. Other classes are named
 * with their packages, because a declaration may have a message called String or List. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/troupe/generate/module.h"
#include "runtime/base/assert.h"

#define JSON_NODE "tools.jackson.databind.JsonNode"
#define PIECE_MAX 80u /* the characters in one string constant of the declaration */

#define KEYWORDS                                                                                 \
	" abstract assert boolean break byte case catch char class const continue default do "   \
	"double else enum extends false final finally float for goto if implements import "      \
	"instanceof int interface long native new null package private protected public return " \
	"short static strictfp super switch synchronized this throw throws transient true try "  \
	"void volatile while "

/* Keywords, the methods of Object, and the packages that a variable would hide. */
static const char reserved[] = KEYWORDS "yield clone equals finalize getClass hashCode notify "
					"notifyAll toString wait evolve com io java ";

struct java {
	struct tr_module *module;
	struct pr_buffer *out;
	/* The nested types, by identifier. Each is added at its first use, as the message, the enum or
	 * the field that describes it. */
	json_t *nested;
};

/* Converts a name to camel case, or for a constant to capitals, and makes it unique in `set`. */
static void java_member(json_t *set, const char *name, bool constant, char out[TR_MODULE_NAME])
{
	size_t size = 0;
	bool gap = false;
	for (const unsigned char *at = (const unsigned char *)name; *at != 0 && size < 128; at++) {
		if (*at >= 0x80 || !isalnum(*at)) {
			gap = true;
			continue;
		}
		if (size == 0 && isdigit(*at)) {
			out[size++] = constant ? 'N' : 'n';
		} else if (constant && size > 0 && (gap || (isupper(*at) && islower(at[-1])))) {
			out[size++] = '_';
		}
		const int plain = size == 0 ? tolower(*at) : *at;
		out[size] = (char)(constant || (gap && size > 0) ? toupper(*at) : plain);
		size++;
		gap = false;
	}
	const char *fallback = constant ? "VALUE" : "field";
	(void)snprintf(out + size, TR_MODULE_NAME - size, "%s", size == 0 ? fallback : "");
	tr_module_claim(set, reserved, out);
}

/* Appends a string literal in ASCII, since javac 17 reads sources in the locale's encoding. */
static void java_add_text(
	struct java *java, const char *before, const json_t *text, const char *after)
{
	char *literal = json_dumps(text, JSON_ENCODE_ANY | JSON_ENSURE_ASCII);
	pr_buffer_str(java->out, before);
	pr_buffer_str(java->out, literal != NULL ? literal : "\"\"");
	pr_buffer_str(java->out, after);
	free(literal);
}

static json_t *java_fields_of(const struct java *java, const json_t *choice)
{
	return json_object_get(
		tr_module_find(java->module, "messages", cmd_text_of(choice, "type")), "fields");
}

/* ---- unions ---- */
/* Returns a new reference to the only text that a union's member allows in `tag`, or NULL. */
static json_t *java_tag_value(const struct java *java, const json_t *choice, const char *tag)
{
	const json_t *fields = json_object_size(choice) == 1 ? java_fields_of(java, choice) : NULL;
	for (size_t i = 0; i < json_array_size(fields); i++) {
		const json_t *field = json_array_get(fields, i);
		if (strcmp(cmd_text_of(field, "name"), tag) != 0 ||
			json_object_get(field, "repeated") != NULL ||
			json_object_get(field, "map") != NULL ||
			json_object_get(field, "nullable") != NULL) {
			continue;
		}
		const json_t *named =
			tr_module_find(java->module, "enums", cmd_text_of(field, "type"));
		json_t *values = named != NULL ? json_incref(json_object_get(named, "values"))
					       : tr_module_constants(field);
		json_t *first = json_array_get(values, 0);
		json_t *only = json_array_size(values) == 1 && json_is_string(first)
				       ? json_incref(first)
				       : NULL;
		json_decref(values);
		return only;
	}
	return NULL;
}

/* Returns the name of a field that tells all members of a union apart, or NULL. */
static const json_t *java_tag(const struct java *java, const json_t *choices)
{
	const json_t *fields = java_fields_of(java, json_array_get(choices, 0));
	for (size_t i = 0; i < json_array_size(fields); i++) {
		const json_t *field = json_array_get(fields, i);
		json_t *seen = json_object();
		for (size_t k = 0; k < json_array_size(choices); k++) {
			json_t *value = java_tag_value(
				java, json_array_get(choices, k), cmd_text_of(field, "name"));
			json_object_set_new(seen, json_string_value(value), value);
		}
		const bool distinct = json_object_size(seen) == json_array_size(choices);
		json_decref(seen);
		if (distinct) {
			return json_object_get(field, "name");
		}
	}
	return NULL;
}

/* ---- types ---- */
/* Returns the identifier of a nested type. Equal descriptions share one, whatever their `name`. */
static const char *java_nested(
	struct java *java, const char *name, const char *kind, const json_t *parts)
{
	json_t *description = RT_MUST(json_pack("{sO}", kind, parts));
	for (void *at = json_object_iter(java->nested); at != NULL;
		at = json_object_iter_next(java->nested, at)) {
		if (json_equal(json_object_iter_value(at), description)) {
			json_decref(description);
			return json_object_iter_key(at);
		}
	}
	char group[24];
	(void)snprintf(group, sizeof(group), "%zu", json_object_size(java->nested));
	const char *identifier = tr_module_name(java->module, group, name, "");
	json_object_set_new(java->nested, identifier, description);
	return identifier;
}

static const char *java_named(struct java *java, const char *type, const char *format)
{
	static const char *const scalars[][3] = {{"string", "date", "java.time.LocalDate"},
		{"string", "date-time", "java.time.OffsetDateTime"},
		{"string", "duration", "java.time.Duration"}, {"string", "uuid", "java.util.UUID"},
		{"string", "decimal", "java.math.BigDecimal"}, {"string", NULL, "java.lang.String"},
		{"bytes", NULL, "byte[]"}, {"bool", NULL, "java.lang.Boolean"},
		{"double", NULL, "java.lang.Double"}, {"any", NULL, JSON_NODE},
		{"", NULL, JSON_NODE}};
	const json_t *message = tr_module_find(java->module, "messages", type);
	const json_t *values = tr_module_find(java->module, "enums", type);
	if (message != NULL || values != NULL) {
		return java_nested(java, type, message != NULL ? "message" : "enum",
			message != NULL ? message : values);
	}
	for (size_t i = 0; i < sizeof(scalars) / sizeof(scalars[0]); i++) {
		if (strcmp(type, scalars[i][0]) == 0 &&
			(scalars[i][1] == NULL || strcmp(format, scalars[i][1]) == 0)) {
			return scalars[i][2];
		}
	}
	return "java.lang.Long";
}

/* Appends a class. A type annotation has to stand between the package and the name. */
static void java_add_class(struct java *java, const char *name, bool nullable, bool boxed)
{
	const char *dot = strrchr(name, '.'), *simple = dot != NULL ? dot + 1 : name;
	if (nullable && strcmp(name, "byte[]") == 0) {
		pr_buffer_str(java->out, "byte @io.troupe.Nullable []");
	} else if (nullable) {
		pr_buffer_printf(java->out, "%.*s@io.troupe.Nullable %s", (int)(simple - name),
			name, simple);
	} else if (!boxed && strncmp(name, "java.lang.", 10) == 0 &&
		   strcmp(simple, "String") != 0) {
		pr_buffer_printf(java->out, "%c%s", tolower((unsigned char)simple[0]), simple + 1);
	} else {
		pr_buffer_str(java->out, name);
	}
}

/* Appends the type of a field. A union or tuple in it is called after `name`. */
static void java_add_type(struct java *java, const json_t *field, const char *name, bool boxed)
{
	const json_t *tuple = json_object_get(field, "tuple"),
		     *choices = json_object_get(field, "choices");
	const json_t *key = json_object_get(field, "key"), *item = json_object_get(field, "item");
	const bool list = json_object_get(field, "repeated") != NULL,
		   map = json_object_get(field, "map") != NULL;
	const bool nullable = json_object_get(field, "nullable") != NULL;
	if (json_array_size(tuple) > 1) {
		java_add_class(java, java_nested(java, name, "tuple", tuple), nullable, true);
		return;
	}
	if (list) {
		java_add_class(java, "java.util.List<", nullable, true);
	}
	if (map) {
		java_add_class(java, "java.util.Map<", nullable && !list, true);
		pr_buffer_printf(java->out, "%s, ",
			java_named(java, key != NULL ? cmd_text_of(key, "type") : "string",
				cmd_text_of(key, "format")));
	}
	if (item != NULL) {
		java_add_type(java, item, name, true);
	} else {
		java_add_class(java,
			java_tag(java, choices) != NULL
				? java_nested(java, name, "choices", choices)
				: java_named(java, cmd_text_of(field, "type"),
					  cmd_text_of(field, "format")),
			nullable && !list && !map, boxed || list || map);
	}
	pr_buffer_printf(java->out, "%s%s", map ? ">" : "", list ? ">" : "");
}

enum java_form {
	JAVA_COMPONENTS,
	JAVA_TUPLE,
	JAVA_PARAMETERS,
	JAVA_ARGUMENTS
};

/* Appends the fields in parentheses, except the one that is named `tag`. */
static void java_add_fields(
	struct java *java, const json_t *fields, enum java_form form, const json_t *tag)
{
	json_t *members = json_object();
	pr_buffer_str(java->out, "(");
	for (size_t i = 0; i < json_array_size(fields); i++) {
		const json_t *field = json_array_get(fields, i);
		const bool optional = json_object_get(field, "optional") != NULL;
		char item[32], member[TR_MODULE_NAME];
		(void)snprintf(item, sizeof(item), "item%zu", i + 1);
		const char *name = form == JAVA_TUPLE ? item : cmd_text_of(field, "name");
		if (json_equal(tag, json_object_get(field, "name"))) {
			continue;
		}
		pr_buffer_printf(java->out, "%s\n                ",
			json_object_size(members) > 0 ? "," : "");
		java_member(members, name, false, member);
		if (form == JAVA_COMPONENTS && strcmp(member, name) != 0) {
			java_add_text(
				java, "@io.troupe.Name(", json_object_get(field, "name"), ") ");
		}
		if (form == JAVA_COMPONENTS && optional) {
			java_add_text(java, "@io.troupe.internal.Contract.Optional(",
				json_object_get(field, "default_json"), ") ");
		}
		if (form != JAVA_ARGUMENTS) {
			java_add_type(java, field, name, optional);
			pr_buffer_str(java->out, " ");
		}
		pr_buffer_str(java->out, member);
	}
	pr_buffer_str(java->out, ")");
	json_decref(members);
}

static void java_add_enum(struct java *java, const char *name, const json_t *values)
{
	json_t *constants = json_object();
	pr_buffer_printf(java->out, "\n    public enum %s {\n", name);
	for (size_t i = 0; i < json_array_size(values); i++) {
		char constant[TR_MODULE_NAME];
		java_member(
			constants, json_string_value(json_array_get(values, i)), true, constant);
		java_add_text(java, "        @io.troupe.Name(", json_array_get(values, i), ") ");
		pr_buffer_printf(java->out, "%s,\n", constant);
	}
	pr_buffer_str(java->out, "    }\n");
	json_decref(constants);
}

static void java_add_union(struct java *java, const char *name, const json_t *choices)
{
	const json_t *tag = java_tag(java, choices);
	java_add_text(java, "\n    @io.troupe.Union(tag = ", tag, ")\n");
	pr_buffer_printf(java->out, "    public sealed interface %s {}\n", name);
	for (size_t i = 0; i < json_array_size(choices); i++) {
		const json_t *choice = json_array_get(choices, i);
		json_t *value = java_tag_value(java, choice, json_string_value(tag));
		java_add_text(java, "\n    @io.troupe.Name(", value, ")\n    public record ");
		pr_buffer_str(java->out,
			tr_module_name(java->module, name, cmd_text_of(choice, "type"), ""));
		java_add_fields(java, java_fields_of(java, choice), JAVA_COMPONENTS, tag);
		pr_buffer_printf(java->out, " implements %s {}\n", name);
		json_decref(value);
	}
}

/* Writing one nested type may add more, which jansson appends without moving an iterator. */
static void java_add_nested(struct java *java)
{
	for (void *at = json_object_iter(java->nested); at != NULL;
		at = json_object_iter_next(java->nested, at)) {
		const char *name = json_object_iter_key(at);
		void *description = json_object_iter(json_object_iter_value(at));
		const char *kind = json_object_iter_key(description);
		const json_t *parts = json_object_iter_value(description);
		if (strcmp(kind, "enum") == 0) {
			java_add_enum(java, name, json_object_get(parts, "values"));
		} else if (strcmp(kind, "choices") == 0) {
			java_add_union(java, name, parts);
		} else {
			const bool tuple = strcmp(kind, "tuple") == 0;
			pr_buffer_printf(java->out, "\n    %spublic record %s",
				tuple ? "@io.troupe.Inline " : "", name);
			java_add_fields(java, tuple ? parts : json_object_get(parts, "fields"),
				tuple ? JAVA_TUPLE : JAVA_COMPONENTS, NULL);
			pr_buffer_str(java->out, " {}\n");
		}
	}
}

/* ---- events, commands and queries ---- */
static void java_add_event(struct java *java, const json_t *event)
{
	const json_t *message =
		tr_module_find(java->module, "messages", cmd_text_of(event, "message"));
	const char *name = tr_module_name(java->module, "event", cmd_text_of(event, "name"), "");
	const json_int_t version = json_integer_value(json_object_get(event, "version"));
	java_add_text(java, "\n    @io.troupe.Name(", json_object_get(event, "name"), ")\n");
	if (version > 1) {
		pr_buffer_printf(java->out, "    @io.troupe.Event(version = %lld)\n", version);
	}
	if (message == NULL) {
		pr_buffer_printf(java->out,
			"    @io.troupe.Inline public record %s(" JSON_NODE " fields)", name);
	} else {
		pr_buffer_printf(java->out, "    public record %s", name);
		java_add_fields(java, json_object_get(message, "fields"), JAVA_COMPONENTS, NULL);
	}
	pr_buffer_printf(
		java->out, " {}\n\n    @io.troupe.Evolve void evolve(%s event) {}\n", name);
}

/* `kind` is "Command" or "Query". `fields` is NULL if the payload may be any object. */
static void java_add_method(struct java *java, const json_t *call, const char *kind,
	const char *name, const json_t *fields)
{
	const char *reply = java_named(java, cmd_text_of(call, "reply"), "");
	pr_buffer_printf(java->out, "\n    public static io.troupe.%sCall<%s> ", kind, reply);
	pr_buffer_str(java->out, name);
	if (fields == NULL) {
		pr_buffer_str(java->out, "(java.lang.Object fields) {\n");
	} else {
		java_add_fields(java, fields, JAVA_PARAMETERS, NULL);
		pr_buffer_str(java->out, " {\n        record Payload_");
		java_add_fields(java, fields, JAVA_COMPONENTS, NULL);
		pr_buffer_str(java->out, " {}\n");
	}
	pr_buffer_printf(java->out, "        return io.troupe.%sCall", kind);
	java_add_text(java, ".json(", json_object_get(java->module->type, "name"), ", ");
	java_add_text(java, "", json_object_get(call, "name"),
		fields == NULL ? ", fields" : ", new Payload_");
	if (fields != NULL) {
		java_add_fields(java, fields, JAVA_ARGUMENTS, NULL);
	}
	pr_buffer_printf(java->out, ").replying(%s.class);\n    }\n", reply);
}

/* Each call gets a method with its required fields, and one with all fields if it has more. */
static void java_add_calls(struct java *java, json_t *methods, const char *list, const char *kind)
{
	const json_t *calls = json_object_get(java->module->type, list);
	for (size_t i = 0; i < json_array_size(calls); i++) {
		const json_t *call = json_array_get(calls, i);
		const json_t *message =
			tr_module_find(java->module, "messages", cmd_text_of(call, "message"));
		const json_t *fields = json_object_get(message, "fields");
		json_t *required = json_array();
		char name[TR_MODULE_NAME];
		for (size_t k = 0; k < json_array_size(fields); k++) {
			if (json_object_get(json_array_get(fields, k), "optional") == NULL) {
				json_array_append(required, json_array_get(fields, k));
			}
		}
		java_member(methods, cmd_text_of(call, "name"), false, name);
		java_add_method(java, call, kind, name, required);
		if (message == NULL || json_array_size(required) < json_array_size(fields)) {
			java_add_method(java, call, kind, name, fields);
		}
		json_decref(required);
	}
}

/* Appends what a consumer tells the node about the events that it reads. */
static void java_add_declaration(struct java *java)
{
	const json_t *type = java->module->type;
	json_t *read = json_pack("{sO sO* sO* sO*}", "name", json_object_get(type, "name"),
		"events", json_object_get(type, "events"), "messages",
		json_object_get(type, "messages"), "enums", json_object_get(type, "enums"));
	char *text = RT_MUST(json_dumps(read, JSON_COMPACT | JSON_ENSURE_ASCII));
	const size_t size = json_object_get(type, "protobuf") != NULL ? 0 : strlen(text);
	pr_buffer_str(java->out, "@io.troupe.internal.Contract({\n");
	for (size_t at = 0; at < size; at += PIECE_MAX) {
		json_t *piece =
			json_stringn(text + at, size - at < PIECE_MAX ? size - at : PIECE_MAX);
		java_add_text(java, "    ", piece, ",\n");
		json_decref(piece);
	}
	pr_buffer_str(java->out, "})\n");
	free(text);
	json_decref(read);
}

const char *tr_java_class(struct tr_module *module, const char *package)
{
	struct java java = {.module = module, .out = module->out, .nested = json_object()};
	const char *name = tr_module_name(module, "type", "", "");
	const json_t *events = json_object_get(module->type, "events");
	json_t *methods = json_object(), *classes = module->taken;
	module->taken = json_pack("{sb}", name, 1);
	module->nests = true;
	pr_buffer_str(java.out, "// Generated by `troupe generate java`. Do not edit.\n");
	pr_buffer_printf(java.out, "package %s;\n\n", package);
	java_add_text(&java, "/** Another program serves this aggregate. */\n@io.troupe.Aggregate(",
		json_object_get(module->type, "name"), ")\n");
	java_add_declaration(&java);
	pr_buffer_printf(java.out, "public final class %s {\n    private %s() {}\n", name, name);
	for (size_t i = 0; i < json_array_size(events); i++) {
		/* Name events first, so that in a clash the other class gets the suffix. */
		(void)tr_module_name(
			module, "event", cmd_text_of(json_array_get(events, i), "name"), "");
	}
	java_add_calls(&java, methods, "commands", "Command");
	java_add_calls(&java, methods, "queries", "Query");
	for (size_t i = 0; i < json_array_size(events); i++) {
		java_add_event(&java, json_array_get(events, i));
	}
	java_add_nested(&java);
	pr_buffer_str(java.out, "}\n");
	json_decref(module->taken);
	module->taken = classes;
	json_decref(methods);
	json_decref(java.nested);
	return name;
}

const char *tr_java_find_keyword(const char *package)
{
	for (const char *at = package; *at != '\0'; at += strspn(at, ".")) {
		const int length = (int)strcspn(at, ".");
		char word[24];
		(void)snprintf(word, sizeof(word), " %.*s ", length < 20 ? length : 20, at);
		if (strstr(KEYWORDS "_ ", word) != NULL) {
			return at;
		}
		at += length;
	}
	return NULL;
}
