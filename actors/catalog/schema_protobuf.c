/* schema_protobuf.c - checks a protobuf payload against the schemas of both the release that reads
 * it and the release that wrote it. Protobuf omits fields with default values, so any field in the
 * payload that the reader's schema lacks holds data that would be lost. */
#include "actors/catalog/schema_core.h"
#include "proto/field.h"
#include "proto/validate.h"

static uint32_t walk_wire_of(struct ac_form form)
{
	if (form.kind != AC_FORM_SCALAR) {
		return form.kind == AC_FORM_ENUM ? PR_WIRE_VARINT : PR_WIRE_BYTES;
	}
	return pr_wire_type_of((ProtobufCType)form.index);
}

static const char *walk_value_name(struct ac_form form, uint64_t number)
{
	const Troupe__Work__Enum *known = form.field != NULL ? form.type->enums[form.index] : NULL;
	for (size_t i = 0; known != NULL && i < known->n_numbers; i++) {
		if (known->numbers[i] == (int32_t)number) {
			return known->values[i];
		}
	}
	return NULL;
}

/* Returns true if the reader knows each enum value in `varints`: one value, or a packed list. */
static bool walk_knows_values(
	struct ac_walk *walk, struct ac_form reader, struct ac_form writer, struct rt_bytes varints)
{
	for (const uint8_t *at = varints.data, *end = at + varints.size; at < end;) {
		uint64_t number = 0;
		at = pr_varint_get(at, end, &number);
		if (at == NULL || walk_value_name(reader, number) == NULL) {
			(void)ac_walk_fail(walk, AC_MISREAD_VALUE, NULL);
			walk->why->value = walk_value_name(writer, number);
			return false;
		}
	}
	return true;
}

/* Returns true for the four integer types that encode small numbers identically. */
static bool walk_is_plain_integer(struct ac_form form)
{
	return form.kind == AC_FORM_SCALAR && !form.field->repeated &&
	       (form.index == PROTOBUF_C_TYPE_INT32 || form.index == PROTOBUF_C_TYPE_INT64 ||
		       form.index == PROTOBUF_C_TYPE_UINT32 ||
		       form.index == PROTOBUF_C_TYPE_UINT64);
}

static bool walk_field(struct ac_walk *walk, const Troupe__Work__Shape *shape,
	struct ac_form reader, struct ac_form writer, const struct pr_field *field)
{
	bool packed = reader.field->repeated && field->wire == PR_WIRE_BYTES;
	if (walk_is_plain_integer(reader) && walk_is_plain_integer(writer) &&
		field->value <= INT32_MAX) {
		writer.index = reader.index;
	}
	if ((field->wire != walk_wire_of(reader) && !packed) ||
		(writer.field != NULL && !ac_field_is_alike(reader, shape, writer))) {
		return ac_walk_fail(walk, AC_MISREAD_TYPE, NULL);
	}
	if (reader.kind == AC_FORM_ENUM) {
		return walk_knows_values(walk, reader, writer, field->bytes);
	}
	return reader.kind != AC_FORM_SHAPE ||
	       ac_walk_protobuf(walk, reader.type->messages[reader.index],
		       writer.field != NULL ? writer.type->messages[writer.index] : NULL,
		       field->bytes);
}

bool ac_walk_protobuf(struct ac_walk *walk, const Troupe__Work__Shape *reader,
	const Troupe__Work__Shape *writer, struct rt_bytes packed)
{
	struct pr_field field;
	int got = 0;
	bool good = ++walk->steps <= PR_DEPTH_MAX || ac_walk_fail(walk, AC_MISREAD_TYPE, NULL);
	while (good && (got = pr_field_next(&packed, &field)) == 1) {
		const Troupe__Work__Field *read = ac_shape_field_at(reader, field.number),
					  *written = ac_shape_field_at(writer, field.number);
		if (read == NULL) {
			good = ac_walk_fail(
				walk, AC_MISREAD_UNKNOWN, written != NULL ? written->name : "?");
		} else if (!walk_field(walk, reader, ac_form_of(walk->reader, read),
				   ac_form_of(walk->writer, written), &field)) {
			good = ac_walk_within(walk, written != NULL ? written->name : read->name);
		}
	}
	walk->steps--; /* For protobuf, `steps` counts the depth of nesting. */
	return good && (got == 0 || ac_walk_fail(walk, AC_MISREAD_TYPE, NULL));
}
