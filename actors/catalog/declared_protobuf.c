/* declared_protobuf.c - builds, at run time, the descriptors that protoc-c would generate for the
 * messages of a declaration. They have no message_init, so protobuf_c_message_unpack sets the
 * defaults of the fields itself. */
#include "actors/catalog/declared_core.h"
#include "proto/field.h"
#include "proto/validate.h"

const char *const ac_declared_scalars[PROTOBUF_C_TYPE_MESSAGE + 1] = {
	[PROTOBUF_C_TYPE_INT32] = "int32",
	[PROTOBUF_C_TYPE_SINT32] = "sint32",
	[PROTOBUF_C_TYPE_SFIXED32] = "sfixed32",
	[PROTOBUF_C_TYPE_INT64] = "int64",
	[PROTOBUF_C_TYPE_SINT64] = "sint64",
	[PROTOBUF_C_TYPE_SFIXED64] = "sfixed64",
	[PROTOBUF_C_TYPE_UINT32] = "uint32",
	[PROTOBUF_C_TYPE_FIXED32] = "fixed32",
	[PROTOBUF_C_TYPE_UINT64] = "uint64",
	[PROTOBUF_C_TYPE_FIXED64] = "fixed64",
	[PROTOBUF_C_TYPE_FLOAT] = "float",
	[PROTOBUF_C_TYPE_DOUBLE] = "double",
	[PROTOBUF_C_TYPE_BOOL] = "bool",
	[PROTOBUF_C_TYPE_STRING] = "string",
	[PROTOBUF_C_TYPE_BYTES] = "bytes"};

int ac_declared_scalar(const char *name)
{
	for (int i = 0; i < PROTOBUF_C_TYPE_MESSAGE; i++) {
		if (ac_declared_scalars[i] != NULL && strcmp(ac_declared_scalars[i], name) == 0) {
			return i;
		}
	}
	return -1;
}

struct descriptors {
	struct rt_arena *arena;
	const Troupe__Work__Type *type;
	ProtobufCMessageDescriptor *messages;
	ProtobufCEnumDescriptor *enums;
};

/* The name and number of a field or an enum value, for sorting. */
struct numbered {
	const char *name;
	int number;
	unsigned index;
};

static int descriptors_by_number(const void *left, const void *right)
{
	const struct numbered *a = left, *b = right;
	if (a->number != b->number) {
		return a->number < b->number ? -1 : 1;
	}
	return (int)a->index - (int)b->index;
}

static int descriptors_by_name(const void *a, const void *b)
{
	return strcmp(((const struct numbered *)a)->name, ((const struct numbered *)b)->name);
}

static const char *descriptors_short_name(const char *name)
{
	const char *dot = strrchr(name, '.');
	return dot == NULL ? name : dot + 1;
}

/* Numbers must be added in ascending order. The entry after the last range holds their total
 * count. */
static void descriptors_range_add(ProtobufCIntRange *ranges, unsigned *count, int number)
{
	unsigned index = ranges[*count].orig_index;
	const ProtobufCIntRange *last = *count == 0 ? NULL : &ranges[*count - 1];
	if (last == NULL || (int64_t)last->start_value + (index - last->orig_index) != number) {
		ranges[(*count)++].start_value = number;
	}
	ranges[*count].orig_index = index + 1;
}

static void descriptors_enum(
	struct rt_arena *arena, const Troupe__Work__Enum *declared, ProtobufCEnumDescriptor *out)
{
	unsigned count = (unsigned)declared->n_values;
	struct numbered *order = ac_declared_table(arena, count, sizeof(*order));
	ProtobufCEnumValue *values = ac_declared_table(arena, count, sizeof(*values));
	ProtobufCEnumValueIndex *names = ac_declared_table(arena, count, sizeof(*names));
	ProtobufCIntRange *ranges = ac_declared_table(arena, count, sizeof(*ranges));
	*out = (ProtobufCEnumDescriptor){.magic = PROTOBUF_C__ENUM_DESCRIPTOR_MAGIC,
		.name = declared->name,
		.short_name = descriptors_short_name(declared->name),
		.c_name = "",
		.package_name = "",
		.values = values,
		.n_value_names = count,
		.values_by_name = names,
		.value_ranges = ranges};
	for (unsigned i = 0; i < count; i++) {
		order[i] = (struct numbered){declared->values[i], declared->numbers[i], i};
	}
	qsort(order, count, sizeof(*order), descriptors_by_number);
	for (unsigned i = 0; i < count; i++) {
		if (i == 0 || order[i].number != order[i - 1].number) {
			/* Only the first name for a number gets an entry; later names are
			 * aliases. */
			values[out->n_values++] =
				(ProtobufCEnumValue){order[i].name, "", order[i].number};
			descriptors_range_add(ranges, &out->n_value_ranges, order[i].number);
		}
		order[i].index = out->n_values - 1;
	}
	qsort(order, count, sizeof(*order), descriptors_by_name);
	for (unsigned i = 0; i < count; i++) {
		names[i] = (ProtobufCEnumValueIndex){order[i].name, order[i].index};
	}
}

static ProtobufCFieldDescriptor descriptors_field(
	const struct descriptors *all, const Troupe__Work__Field *declared)
{
	ProtobufCFieldDescriptor field = {.name = declared->name,
		.id = declared->number,
		.label = declared->optional ? PROTOBUF_C_LABEL_OPTIONAL : PROTOBUF_C_LABEL_NONE};
	int scalar = ac_declared_scalar(declared->type);
	int shape = ac_declared_shape(all->type, declared->type);
	if (scalar >= 0) {
		field.type = (ProtobufCType)scalar;
	} else if (shape >= 0) {
		field.type = PROTOBUF_C_TYPE_MESSAGE;
		field.descriptor = &all->messages[shape];
	} else {
		field.type = PROTOBUF_C_TYPE_ENUM;
		field.descriptor = &all->enums[ac_declared_enum(all->type, declared->type)];
	}
	if (declared->repeated) {
		field.label = PROTOBUF_C_LABEL_REPEATED;
		field.flags = pr_wire_type_of(field.type) != PR_WIRE_BYTES
				      ? PROTOBUF_C_FIELD_FLAG_PACKED
				      : 0;
	} else if (declared->oneof != 0) {
		field.flags = PROTOBUF_C_FIELD_FLAG_ONEOF;
	} else if (field.type == PROTOBUF_C_TYPE_STRING && !declared->optional) {
		field.default_value = protobuf_c_empty_string;
	}
	return field;
}

/* Assigns the field an offset at the end of the message's struct, and increases *size. */
static void descriptors_place(ProtobufCFieldDescriptor *field, size_t *size)
{
	bool oneof = (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
	bool pointer =
		field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_MESSAGE;
	if (oneof || field->label == PROTOBUF_C_LABEL_REPEATED ||
		(field->label == PROTOBUF_C_LABEL_OPTIONAL && !pointer)) {
		field->quantifier_offset = (unsigned)*size;
		*size += sizeof(uint64_t);
	}
	field->offset = (unsigned)*size;
	*size += oneof || field->type == PROTOBUF_C_TYPE_BYTES ? sizeof(ProtobufCBinaryData)
							       : sizeof(uint64_t);
}

static void descriptors_message(const struct descriptors *all, const Troupe__Work__Shape *declared,
	ProtobufCMessageDescriptor *out)
{
	unsigned count = (unsigned)declared->n_fields;
	struct numbered *order = ac_declared_table(all->arena, count, sizeof(*order));
	ProtobufCFieldDescriptor *fields = ac_declared_table(all->arena, count, sizeof(*fields));
	unsigned *names = ac_declared_table(all->arena, count, sizeof(*names));
	uint32_t *oneofs = ac_declared_table(all->arena, count, sizeof(*oneofs));
	ProtobufCIntRange *ranges = ac_declared_table(all->arena, count, sizeof(*ranges));
	*out = (ProtobufCMessageDescriptor){.magic = PROTOBUF_C__MESSAGE_DESCRIPTOR_MAGIC,
		.name = declared->name,
		.short_name = descriptors_short_name(declared->name),
		.c_name = "",
		.package_name = "",
		.sizeof_message = sizeof(ProtobufCMessage),
		.n_fields = count,
		.fields = fields,
		.fields_sorted_by_name = names,
		.field_ranges = ranges};
	for (unsigned i = 0; i < count; i++) {
		order[i] = (struct numbered){
			declared->fields[i]->name, (int)declared->fields[i]->number, i};
	}
	qsort(order, count, sizeof(*order), descriptors_by_number);
	for (unsigned i = 0; i < count; i++) {
		fields[i] = descriptors_field(all, declared->fields[order[i].index]);
		oneofs[i] = declared->fields[order[i].index]->oneof;
		unsigned first = oneofs[i] == 0 ? i : 0;
		while (oneofs[first] != oneofs[i]) {
			first++;
		}
		if (first == i) {
			descriptors_place(&fields[i], &out->sizeof_message);
		} else { /* protobuf-c expects the members of a oneof to share a union. */
			fields[i].quantifier_offset = fields[first].quantifier_offset;
			fields[i].offset = fields[first].offset;
		}
		descriptors_range_add(ranges, &out->n_field_ranges, order[i].number);
		order[i].index = i;
	}
	qsort(order, count, sizeof(*order), descriptors_by_name);
	for (unsigned i = 0; i < count; i++) {
		names[i] = order[i].index;
	}
}

const ProtobufCMessageDescriptor *ac_declared_descriptors(
	struct rt_arena *arena, const Troupe__Work__Type *type)
{
	struct descriptors all = {.arena = arena, .type = type};
	all.messages = ac_declared_table(arena, type->n_messages, sizeof(*all.messages));
	all.enums = ac_declared_table(arena, type->n_enums, sizeof(*all.enums));
	for (size_t i = 0; i < type->n_enums; i++) {
		descriptors_enum(arena, type->enums[i], &all.enums[i]);
	}
	for (size_t i = 0; i < type->n_messages; i++) {
		descriptors_message(&all, type->messages[i], &all.messages[i]);
	}
	return all.messages;
}
