/* schema_json.c - checks a JSON payload against the reader's declaration and, in parallel, the
 * writer's. */
#include <ctype.h>
#include <math.h>
#include <stdio.h>

#include "actors/catalog/schema_core.h"

#define WHOLE_MAX 9007199254740991LL /* 2^53 - 1: the SDKs write larger integers as strings */

bool ac_walk_fail(struct ac_walk *walk, enum ac_misread_cause cause, const char *field)
{
	*walk->why = (struct ac_misread){.cause = cause};
	return field != NULL && ac_walk_within(walk, field);
}

bool ac_walk_within(struct ac_walk *walk, const char *field)
{
	char *path = walk->why->path;
	size_t size = strlen(field), had = strlen(path);
	if (size + had + 2 <= AC_MISREAD_PATH) {
		memmove(path + size + 1, path, had + 1);
		memcpy(path, field, size);
		path[size] = had > 0 ? '.' : '\0';
	}
	return false;
}

/* Like json_equal, but treats 7 and 7.0 as equal. */
static bool walk_is_equal(const json_t *one, const json_t *other)
{
	if (json_is_number(one) && json_is_number(other) &&
		json_typeof(one) != json_typeof(other)) {
		return json_number_value(one) == json_number_value(other);
	}
	return json_equal(one, other);
}

bool ac_json_is(const json_t *value, const char *text)
{
	json_t *other = json_loads(text, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
	bool same = other != NULL && walk_is_equal(value, other);
	json_decref(other);
	return same;
}

/* ---- scalars ---- */
/* Returns true if the text begins with the pattern, where 9 matches a digit and x a hex digit. */
static bool walk_text_begins(const char *text, const char *pattern)
{
	for (; *pattern != '\0'; text++, pattern++) {
		int c = (unsigned char)*text;
		if (*pattern == '9'       ? !isdigit(c)
			: *pattern == 'x' ? !isxdigit(c)
					  : c != *pattern) {
			return false;
		}
	}
	return true;
}

bool ac_text_has_format(const char *text, const char *format)
{
	size_t size = strlen(text);
	if (strcmp(format, "date") == 0 || strcmp(format, "date-time") == 0) {
		return walk_text_begins(text, "9999-99-99") && (size == 10) == (format[4] == '\0');
	}
	if (strcmp(format, "uuid") == 0) {
		return size >= 32 && size <= 36 && walk_text_begins(text, "xxxxxxxx");
	}
	if (strcmp(format, "time") == 0) {
		return walk_text_begins(text, "99:99");
	}
	if (strcmp(format, "duration") == 0) {
		return toupper((unsigned char)text[text[0] == '-']) == 'P';
	}
	if (strcmp(format, "uri") == 0) {
		return strchr(text, ':') != NULL;
	}
	if (strcmp(format, "ip") == 0) { /* an address or a network */
		return size > 0 && strcspn(text, "%") <= strspn(text, "0123456789abcdefABCDEF.:/");
	}
	return strcmp(format, "decimal") != 0 ||
	       (size > 0 && strspn(text, "0123456789+-.eE") == size);
}

static bool walk_is_integer(const struct ac_walk *walk, const json_t *value)
{
	const char *text = json_string_value(value);
	if (text == NULL) {
		return json_is_number(value) &&
		       floor(json_number_value(value)) == json_number_value(value);
	}
	char *end;
	long long number = strtoll(text, &end, 10);
	return end != text && *end == '\0' &&
	       (walk->lenient || number > WHOLE_MAX || number < -WHOLE_MAX);
}

static bool walk_is_scalar(const struct ac_walk *walk, struct ac_form form, const json_t *value)
{
	const char *format = form.field->format;
	switch (form.index) {
	case PROTOBUF_C_TYPE_BOOL:
		return json_is_boolean(value);
	case PROTOBUF_C_TYPE_FLOAT:
	case PROTOBUF_C_TYPE_DOUBLE:
		return json_is_number(value);
	case PROTOBUF_C_TYPE_STRING:
	case PROTOBUF_C_TYPE_BYTES:
		return json_is_string(value) ? ac_text_has_format(json_string_value(value), format)
					     : walk->lenient && json_is_number(value) &&
						       strcmp(format, "decimal") == 0;
	default:
		return walk_is_integer(walk, value);
	}
}

/* Returns the enum value or constant that equals `value`, or NULL if the form declares none. */
static const char *walk_listed(struct ac_form form, const json_t *value)
{
	for (size_t i = 0; form.kind == AC_FORM_CONSTANTS && i < form.field->n_constants; i++) {
		if (ac_json_is(value, form.field->constants[i])) {
			return form.field->constants[i];
		}
	}
	const Troupe__Work__Enum *known =
		form.kind == AC_FORM_ENUM ? form.type->enums[form.index] : NULL;
	for (size_t i = 0; known != NULL && json_is_string(value) && i < known->n_values; i++) {
		if (strcmp(known->values[i], json_string_value(value)) == 0) {
			return known->values[i];
		}
	}
	return NULL;
}

static bool walk_is_listed(
	struct ac_walk *walk, struct ac_form reader, struct ac_form writer, const json_t *value)
{
	if (walk_listed(reader, value) != NULL) {
		return true;
	}
	(void)ac_walk_fail(walk, AC_MISREAD_VALUE, NULL);
	walk->why->value = writer.field != NULL ? walk_listed(writer, value) : NULL;
	return false;
}

/* ---- unions, lists and maps ---- */
static bool walk_value(
	struct ac_walk *walk, struct ac_form reader, struct ac_form writer, json_t *value);

/* Returns the union's first choice that the value matches unchanged, or else a zeroed form. */
static struct ac_form walk_choice(struct ac_walk *walk, struct ac_form form, json_t *value)
{
	struct ac_misread why;
	struct ac_walk trial = {.why = &why, .steps = walk->steps, .lenient = walk->lenient};
	struct ac_form found = {0};
	for (size_t i = 0; found.field == NULL && i < form.field->n_choices; i++) {
		struct ac_form choice = ac_form_of(form.type, form.field->choices[i]);
		trial.reader = form.type;
		found = walk_value(&trial, choice, found, value) ? choice : found;
	}
	walk->steps = trial.steps;
	return found;
}

static bool walk_union(
	struct ac_walk *walk, struct ac_form reader, struct ac_form writer, json_t *value)
{
	struct ac_form choice = walk_choice(walk, reader, value);
	for (size_t i = 0;
		choice.field == NULL && writer.field != NULL && i < reader.field->n_choices; i++) {
		/* Try each union member on a copy, because a failed attempt may remove fields. */
		struct ac_form each = ac_form_of(reader.type, reader.field->choices[i]);
		json_t *copy = json_deep_copy(value);
		choice = walk_value(walk, each, writer, copy) ? each : choice;
		json_decref(copy);
	}
	if (choice.field == NULL) {
		return ac_walk_fail(walk, AC_MISREAD_TYPE, NULL);
	}
	return writer.field == NULL || walk_value(walk, choice, writer, value);
}

static struct ac_form walk_item(struct ac_form form, enum ac_form_kind kind, size_t index)
{
	if (form.field == NULL || form.kind != kind) {
		return (struct ac_form){0};
	}
	return kind == AC_FORM_LIST && index < form.field->n_tuple
		       ? ac_form_of(form.type, form.field->tuple[index])
		       : ac_form_item(form);
}

static bool walk_list(
	struct ac_walk *walk, struct ac_form reader, struct ac_form writer, json_t *list)
{
	size_t count = json_array_size(list), fixed = reader.field->n_tuple;
	bool good = (json_is_array(list) && (fixed == 0 || fixed == count)) ||
		    ac_walk_fail(walk, AC_MISREAD_TYPE, NULL);
	for (size_t i = 0; good && i < count; i++) {
		good = walk_value(walk, walk_item(reader, AC_FORM_LIST, i),
			walk_item(writer, AC_FORM_LIST, i), json_array_get(list, i));
	}
	return good;
}

static bool walk_map(
	struct ac_walk *walk, struct ac_form reader, struct ac_form writer, json_t *map)
{
	struct ac_form keys = ac_form_of(reader.type, reader.field->key);
	bool good = json_is_object(map) || ac_walk_fail(walk, AC_MISREAD_TYPE, NULL);
	bool lenient = walk->lenient;
	for (void *at = json_object_iter(map); good && at != NULL;
		at = json_object_iter_next(map, at)) {
		json_t *key = keys.field != NULL ? json_string(json_object_iter_key(at)) : NULL;
		walk->lenient = true; /* JSON keys are strings even if declared as numbers. */
		good = walk_value(walk, keys, (struct ac_form){0}, key);
		walk->lenient = lenient;
		json_decref(key);
		good = good &&
		       walk_value(walk, walk_item(reader, AC_FORM_MAP, 0),
			       walk_item(writer, AC_FORM_MAP, 0), json_object_iter_value(at));
	}
	return good;
}

static bool walk_value(
	struct ac_walk *walk, struct ac_form reader, struct ac_form writer, json_t *value)
{
	if (reader.field == NULL || reader.kind == AC_FORM_ANY ||
		(reader.nullable && json_is_null(value))) {
		return true;
	}
	if (writer.kind == AC_FORM_UNION) {
		writer = walk_choice(walk, writer, value);
	}
	switch (reader.kind) {
	case AC_FORM_LIST:
		return walk_list(walk, reader, writer, value);
	case AC_FORM_MAP:
		return walk_map(walk, reader, writer, value);
	case AC_FORM_UNION:
		return ++walk->steps <= AC_SCHEMA_STEPS ? walk_union(walk, reader, writer, value)
							: ac_walk_fail(walk, AC_MISREAD_TYPE, NULL);
	case AC_FORM_SHAPE:
		return ac_walk_json(walk, reader.type->messages[reader.index],
			writer.kind == AC_FORM_SHAPE ? writer.type->messages[writer.index] : NULL,
			value);
	case AC_FORM_SCALAR:
		if (walk_is_scalar(walk, reader, value)) {
			return true;
		}
		(void)ac_walk_fail(walk, AC_MISREAD_TYPE, NULL);
		walk->why->format = reader.field->format;
		return false;
	default:
		return walk_is_listed(walk, reader, writer, value);
	}
}

/* ---- objects ---- */
static bool walk_lacks_field(struct ac_walk *walk, const Troupe__Work__Shape *reader,
	const Troupe__Work__Shape *writer, const Troupe__Work__Field *written)
{
	(void)ac_walk_fail(walk, AC_MISREAD_UNKNOWN, written != NULL ? written->name : "?");
	for (size_t i = reader->n_fields; written != NULL && i-- > 0;) {
		const Troupe__Work__Field *field = reader->fields[i];
		if (ac_shape_field(writer, field->name) == NULL &&
			(walk->why->renamed == NULL || strcmp(field->type, written->type) == 0)) {
			walk->why->renamed = field->name;
			walk->why->writer = writer;
		}
	}
	return false;
}

static bool walk_absent_fields(struct ac_walk *walk, const Troupe__Work__Shape *reader,
	const Troupe__Work__Shape *writer, const json_t *object)
{
	for (size_t i = 0; i < reader->n_fields; i++) {
		const Troupe__Work__Field *read = reader->fields[i], *written;
		if (json_object_get(object, read->name) != NULL) {
			continue;
		}
		written = ac_shape_field(writer, read->name);
		/* `partial` is set for an effect's outcome command. It may lack fields that the
		 * writing release declares, because the node adds the required ones later. */
		if (!read->optional && !(walk->partial && (writer == NULL || written != NULL))) {
			return ac_walk_fail(walk, AC_MISREAD_MISSING, read->name);
		}
		if (walk->defaults && written != NULL && ac_field_default_differs(read, written)) {
			return ac_walk_fail(walk, AC_MISREAD_DEFAULT, read->name);
		}
	}
	return true;
}

bool ac_walk_json(struct ac_walk *walk, const Troupe__Work__Shape *reader,
	const Troupe__Work__Shape *writer, json_t *object)
{
	if (!json_is_object(object)) {
		return ac_walk_fail(walk, AC_MISREAD_TYPE, NULL);
	}
	for (void *at = json_object_iter(object), *next; at != NULL; at = next) {
		const char *name = json_object_iter_key(at);
		const Troupe__Work__Field *read = ac_shape_field(reader, name),
					  *written = ac_shape_field(writer, name);
		json_t *value = json_object_iter_value(at);
		next = json_object_iter_next(object, at);
		if (read != NULL) {
			if (!walk_value(walk, ac_form_of(walk->reader, read),
				    ac_form_of(walk->writer, written), value)) {
				return ac_walk_within(walk, read->name);
			}
		} else if (written != NULL && ac_json_is(value, written->default_json)) {
			(void)json_object_del(object, written->name);
			walk->changed = true;
		} else {
			(void)walk_lacks_field(walk, reader, writer, written);
			snprintf(walk->why->undeclared, sizeof(walk->why->undeclared), "%s", name);
			return false;
		}
	}
	return walk_absent_fields(walk, reader, writer, object);
}
