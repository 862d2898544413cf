/* shapes.c - resolves a declaration's type names once, so that shapes_check.c needs no lookups. */
#include <math.h>

#include "actors/catalog/declared_core.h"
#include "actors/catalog/shapes_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

struct preparation {
	struct rt_arena *arena;
	const Troupe__Work__Type *type;
	struct ac_member **members;     /* indexed like type->messages */
	struct ac_constant **constants; /* indexed like type->enums */
};

/* Allocates exactly `count` zeroed items. ac_declared_table adds one item as a terminator, which is
 * not needed here, so one fewer is requested. */
static void *shapes_table(const struct preparation *all, size_t count, size_t size)
{
	return count == 0 ? NULL : ac_declared_table(all->arena, count - 1, size);
}

const struct ac_member *ac_shape_member(const struct ac_shape *shape, struct rt_bytes name)
{
	for (uint32_t i = 0; shape->kind == AC_FORM_SHAPE && i < shape->count; i++) {
		if (rt_bytes_equal(shape->members[i].name, name)) {
			return &shape->members[i];
		}
	}
	return NULL;
}

/* Parses the field's constants. Sets the shape to AC_FORM_ANY if one is not a JSON scalar. */
static void shapes_prepare_constants(
	const struct preparation *all, const Troupe__Work__Field *field, struct ac_shape *out)
{
	struct ac_constant *constants = shapes_table(all, field->n_constants, sizeof(*constants));
	out->constants = constants;
	out->count = (uint32_t)field->n_constants;
	for (size_t i = 0; i < field->n_constants; i++) {
		json_t *value = json_loads(field->constants[i],
			JSON_DECODE_ANY | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
		struct rt_bytes bytes = rt_text_trim(rt_bytes_str(field->constants[i]));
		if (json_is_string(value)) {
			bytes.size = json_string_length(value);
			bytes.data = RT_MUST(
				rt_arena_copy(all->arena, json_string_value(value), bytes.size));
		} else if (value == NULL || json_is_object(value) || json_is_array(value)) {
			out->kind = AC_FORM_ANY;
		}
		constants[i] = (struct ac_constant){json_is_string(value), bytes,
			json_is_number(value) ? json_number_value(value) : (double)NAN};
		json_decref(value);
	}
}

static struct ac_shape shapes_object(const struct preparation *all, int index)
{
	return (struct ac_shape){.kind = AC_FORM_SHAPE,
		.count = (uint32_t)all->type->messages[index]->n_fields,
		.members = all->members[index]};
}

static struct ac_shape shapes_prepare(const struct preparation *all, struct ac_form form);

static void shapes_prepare_parts(
	const struct preparation *all, struct ac_form form, struct ac_shape *out)
{
	const Troupe__Work__Field *field = form.field;
	out->is_tuple = form.kind == AC_FORM_LIST && field->n_tuple > 0;
	Troupe__Work__Field **each = out->is_tuple ? field->tuple : field->choices;
	const bool has_item = !out->is_tuple && form.kind != AC_FORM_UNION;
	out->count = (uint32_t)(has_item        ? 1u + (form.kind == AC_FORM_MAP)
				: out->is_tuple ? field->n_tuple
						: field->n_choices);
	struct ac_shape *parts = shapes_table(all, out->count, sizeof(*parts));
	for (uint32_t i = 0; i < out->count; i++) {
		parts[i] = shapes_prepare(
			all, has_item && i == 0
				     ? ac_form_item(form)
				     : ac_form_of(all->type, has_item ? field->key : each[i]));
	}
	out->parts = parts;
}

static struct ac_shape shapes_prepare(const struct preparation *all, struct ac_form form)
{
	struct ac_shape shape = {.kind = (uint8_t)form.kind};
	switch (form.kind) {
	case AC_FORM_ANY:
		break;
	case AC_FORM_SCALAR:
		shape.scalar = (uint8_t)form.index;
		shape.format = form.field->format;
		break;
	case AC_FORM_SHAPE:
		shape = shapes_object(all, form.index);
		break;
	case AC_FORM_ENUM:
		shape.kind = AC_FORM_CONSTANTS;
		shape.count = (uint32_t)all->type->enums[form.index]->n_values;
		shape.constants = all->constants[form.index];
		break;
	case AC_FORM_CONSTANTS:
		shapes_prepare_constants(all, form.field, &shape);
		break;
	default:
		shapes_prepare_parts(all, form, &shape);
	}
	shape.nullable = form.nullable;
	return shape;
}

/* ---- finding the tag (discriminator field) of a union ---- */
/* Returns true if the field `tag` can tell the union's alternatives apart. Every alternative that
 * is an object must require a field of that name with constant values, and no other alternative's
 * first constant may equal that of `tag`. */
static bool shapes_is_tag(const struct ac_shape *choices, const struct ac_member *tag)
{
	for (uint32_t i = 0; i < choices->count; i++) {
		const struct ac_member *same = ac_shape_member(&choices->parts[i], tag->name);
		if (choices->parts[i].kind == AC_FORM_SHAPE &&
			(same == NULL || same->optional || same->shape.kind != AC_FORM_CONSTANTS ||
				(same != tag && rt_bytes_equal(same->shape.constants[0].bytes,
							tag->shape.constants[0].bytes)))) {
			return false;
		}
	}
	return true;
}

/* Finds each union's discriminator (`tag`): a required member whose constant value tells the
 * alternatives apart. Call it once the members of all messages are prepared, because a union may
 * refer to any message. */
static void shapes_find_tags(struct ac_shape *shape)
{
	if (shape->kind != AC_FORM_LIST && shape->kind != AC_FORM_MAP &&
		shape->kind != AC_FORM_UNION) {
		return;
	}
	const struct ac_shape *first = NULL;
	for (uint32_t i = shape->count; i-- > 0;) {
		shapes_find_tags((struct ac_shape *)(uintptr_t)&shape->parts[i]);
		first = shape->parts[i].kind == AC_FORM_SHAPE ? &shape->parts[i] : first;
	}
	/* Try at most four candidates, to bound the work for a union with very many choices. */
	uint32_t candidates = shape->kind == AC_FORM_UNION && first != NULL ? 4 : 0;
	for (uint32_t i = 0; candidates > 0 && i < first->count && shape->tag == NULL; i++) {
		const struct ac_member *member = &first->members[i];
		if (member->shape.kind == AC_FORM_CONSTANTS && !member->optional) {
			shape->tag = shapes_is_tag(shape, member) ? member : NULL;
			candidates--;
		}
	}
}

/* ---- preparing a whole type ---- */
static void shapes_prepare_members(struct preparation *all)
{
	const Troupe__Work__Type *type = all->type;
	for (size_t i = 0; i < type->n_enums; i++) {
		const Troupe__Work__Enum *one = type->enums[i];
		all->constants[i] = shapes_table(all, one->n_values, sizeof(struct ac_constant));
		for (size_t k = 0; k < one->n_values; k++) {
			all->constants[i][k] = (struct ac_constant){
				true, rt_bytes_str(one->values[k]), (double)NAN};
		}
	}
	for (size_t i = 0; i < type->n_messages; i++) {
		all->members[i] =
			shapes_table(all, type->messages[i]->n_fields, sizeof(struct ac_member));
	}
	for (size_t i = 0; i < type->n_messages; i++) {
		for (size_t k = 0; k < type->messages[i]->n_fields; k++) {
			const Troupe__Work__Field *field = type->messages[i]->fields[k];
			all->members[i][k] = (struct ac_member){rt_bytes_str(field->name),
				field->optional, strchr(field->name, '\\') == NULL,
				shapes_prepare(all, ac_form_of(type, field))};
		}
	}
	for (size_t i = 0; i < type->n_messages; i++) {
		for (size_t k = 0; k < type->messages[i]->n_fields; k++) {
			shapes_find_tags(&all->members[i][k].shape);
		}
	}
}

const struct ac_shapes *ac_shapes_prepare(struct rt_arena *arena, const struct ac_type *declared)
{
	const Troupe__Work__Type *type = declared->declaration;
	if (type->protobuf) {
		return NULL;
	}
	struct preparation all = {.arena = arena, .type = type};
	all.members = ac_declared_table(arena, type->n_messages, sizeof(void *));
	all.constants = ac_declared_table(arena, type->n_enums, sizeof(void *));
	shapes_prepare_members(&all);
	struct ac_shapes *shapes = shapes_table(&all, 1, sizeof(*shapes));
	for (enum ac_message_kind kind = 0; kind < AC_MESSAGE_KINDS; kind++) {
		const uint32_t count = ac_schema_count(declared, kind);
		struct ac_shape *messages = shapes_table(&all, count, sizeof(*messages));
		for (uint32_t i = 0; i < count; i++) {
			const Troupe__Work__Shape *shape = ac_schema_shape(type, kind, (int)i,
				kind == AC_MESSAGE_EVENT ? type->events[i]->version : 0);
			if (shape != NULL) {
				messages[i] =
					shapes_object(&all, ac_declared_shape(type, shape->name));
			}
		}
		shapes->messages[kind] = messages;
	}
	return shapes;
}

/* Workers of earlier releases accept more than they declare, and their callers must keep working:
 *   - In TypeScript, z.coerce.number() is declared as a number, and accepts "1.5" or true.
 *   - In Python, a class that is also stored or in a union declares some defaults as required.
 *   - A worker that is written by hand may ignore or read undeclared fields.
 *   - The first Python SDKs name no language, and declare a Decimal as text without a format.
 * For the errors that the node leaves to them, both SDKs use the node's wording. */
uint32_t ac_shapes_leniency(const char *language)
{
	if (language[0] == '\0') {
		return AC_LENIENT_UNKNOWN | AC_LENIENT_NUMBER;
	}
	return strcmp(language, "typescript") == 0 ? AC_LENIENT_SCALAR
	       : strcmp(language, "python") == 0   ? AC_LENIENT_MISSING
						   : 0;
}
