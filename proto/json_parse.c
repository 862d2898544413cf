/* json_parse.c - converts JSON to serialized protobuf, guided by the message's descriptor. */
#include <stdio.h>
#include <stdlib.h>

#include "proto/field.h"
#include "proto/json.h"
#include "proto/json_errors.h"
#include "proto/json_load.h"
#include "proto/json_scalar.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"

#define PATH_MAX_BYTES 192
#define NAME_BYTES     128

/* The state of one parse; `packed` collects the serialized protobuf. */
struct parse {
	struct pr_buffer packed;
	struct rt_errinfo *info;
	char path[PATH_MAX_BYTES];
	size_t path_size;
	rt_err err;
	pr_json_error_fn *report; /* if NULL, the first error ends the parse */
	void *arg;
	bool reported;
};

static bool put_message(struct parse *parse, const ProtobufCMessageDescriptor *descriptor,
	json_t *object, bool top);

/* ---- the field path for error messages ---- */

static size_t path_push(struct parse *parse, const char *name)
{
	size_t before = parse->path_size;
	size_t at = before;
	if (at > 0 && at + 1 < sizeof(parse->path)) {
		parse->path[at++] = '.';
	}
	size_t size = strnlen(name, sizeof(parse->path) - 1 - at);
	memcpy(parse->path + at, name, size);
	parse->path_size = at + size;
	parse->path[parse->path_size] = '\0';
	return before;
}

static size_t path_push_index(struct parse *parse, size_t index)
{
	size_t before = parse->path_size;
	size_t room = sizeof(parse->path) - before;
	int wrote = snprintf(parse->path + before, room, "[%zu]", index);
	parse->path_size += wrote < 0 ? 0 : (size_t)wrote < room ? (size_t)wrote : room - 1;
	return before;
}

static void path_pop(struct parse *parse, size_t before)
{
	parse->path_size = before;
	parse->path[before] = '\0';
}

static bool parse_fail(struct parse *parse, const char *why)
{
	parse->err = rt_errinfo_set(parse->info, RT_E_INVAL, "%s%s%s%s",
		parse->path_size > 0 ? "field " : "", parse->path, parse->path_size > 0 ? ": " : "",
		why);
	return false;
}

/* Reports the error of a top-level field. Returns true if the parse goes on with the next field. */
static bool parse_recover(struct parse *parse)
{
	if (parse->report == NULL) {
		return false;
	}
	parse->reported = true;
	if (!parse->report(parse->arg, parse->info->text)) {
		return false;
	}
	parse->err = RT_OK;
	path_pop(parse, 0);
	return true;
}

static bool fail_type(struct parse *parse, const char *expected, const json_t *found)
{
	char why[PR_JSON_MISMATCH_MAX];
	return pr_json_mismatch(expected, found, why) || parse_fail(parse, why);
}

/* ---- packing ------------------------------------------------------------------------------- */

static void put_varint(struct parse *parse, uint64_t value)
{
	uint8_t bytes[10];
	size_t size = (size_t)(pr_varint_put(bytes, value) - bytes);
	pr_buffer_add(&parse->packed, (const char *)bytes, size);
}

static void put_fixed(struct parse *parse, uint64_t value, unsigned size)
{
	uint8_t bytes[8];
	rt_put_le(bytes, value, size);
	pr_buffer_add(&parse->packed, (const char *)bytes, size);
}

static void put_tag(struct parse *parse, const ProtobufCFieldDescriptor *field, enum pr_wire wire)
{
	put_varint(parse, (uint64_t)field->id << 3 | (uint64_t)wire);
}

/* Inserts a varint length in front of the bytes that were packed since `start`. */
static void put_length_before(struct parse *parse, size_t start)
{
	struct pr_buffer *packed = &parse->packed;
	size_t size = packed->size - start;
	size_t shift = pr_varint_size(size);
	put_fixed(parse, 0, 8); /* only reserves capacity; the size is restored below */
	if (packed->failed) {
		return;
	}
	packed->size -= 8;
	memmove(packed->data + start + shift, packed->data + start, size);
	pr_varint_put((uint8_t *)packed->data + start, size);
	packed->size += shift;
}

/* ---- base64 -------------------------------------------------------------------------------- */

static int base64_value(char letter)
{
	if (letter >= 'A' && letter <= 'Z') {
		return letter - 'A';
	}
	if (letter >= 'a' && letter <= 'z') {
		return letter - 'a' + 26;
	}
	if (letter >= '0' && letter <= '9') {
		return letter - '0' + 52;
	}
	if (letter == '+' || letter == '-') {
		return 62;
	}
	return letter == '/' || letter == '_' ? 63 : -1;
}

/* Decodes base64 into `packed`. Padding is optional, as in proto3. Unused final bits must be
 * zero. */
static bool put_base64(struct parse *parse, const json_t *value)
{
	if (!json_is_string(value)) {
		return fail_type(parse, "base64 text", value);
	}
	const char *text = json_string_value(value);
	size_t size = json_string_length(value);
	if (size % 4 == 0 && size > 0 && text[size - 1] == '=') {
		size -= text[size - 2] == '=' ? 2 : 1;
	}
	if (size % 4 == 1) {
		return parse_fail(parse, "expected base64 text, found truncated base64");
	}
	put_varint(parse, size / 4 * 3 + (size % 4 > 0 ? size % 4 - 1 : 0));
	uint32_t word = 0;
	unsigned bits = 0;
	for (size_t i = 0; i < size; i++) {
		int six = base64_value(text[i]);
		if (six < 0) {
			return parse_fail(
				parse, "expected base64 text, found an invalid character");
		}
		word = word << 6 | (uint32_t)six;
		bits += 6;
		if (bits >= 8) {
			bits -= 8;
			put_fixed(parse, word >> bits & 0xff, 1);
		}
	}
	if ((word & ((1u << bits) - 1)) != 0) {
		return parse_fail(parse, "expected base64 text, found bits after its end");
	}
	return true;
}

static bool parse_bits(struct parse *parse, const ProtobufCFieldDescriptor *field,
	const json_t *value, uint64_t *out)
{
	char why[PR_JSON_MISMATCH_MAX];
	return pr_json_scalar(field, value, out, why) || parse_fail(parse, why);
}

static void put_bits(struct parse *parse, enum pr_wire wire, uint64_t bits)
{
	if (wire == PR_WIRE_VARINT) {
		put_varint(parse, bits);
	} else {
		put_fixed(parse, bits, wire == PR_WIRE_32 ? 4 : 8);
	}
}

/* ---- fields -------------------------------------------------------------------------------- */

/* Packs a length-delimited value (a string, bytes or a message), with its field tag. */
static bool put_run(struct parse *parse, const ProtobufCFieldDescriptor *field, json_t *value)
{
	if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
		if (!json_is_object(value)) {
			return fail_type(parse, "an object", value);
		}
		put_tag(parse, field, PR_WIRE_BYTES);
		size_t start = parse->packed.size;
		if (!put_message(parse, field->descriptor, value, false)) {
			return false;
		}
		put_length_before(parse, start);
		return true;
	}
	put_tag(parse, field, PR_WIRE_BYTES);
	if (field->type == PROTOBUF_C_TYPE_BYTES) {
		return put_base64(parse, value);
	}
	if (!json_is_string(value)) {
		return fail_type(parse, "text", value);
	}
	size_t size = json_string_length(value);
	const char *text = json_string_value(value);
	if (memchr(text, '\0', size) != NULL) {
		return parse_fail(parse, "text has a NUL character");
	}
	put_varint(parse, size);
	pr_buffer_add(&parse->packed, text, size);
	return true;
}

static bool put_items(struct parse *parse, const ProtobufCFieldDescriptor *field, json_t *array)
{
	uint32_t wire = pr_wire_type_of(field->type);
	bool packed = wire != PR_WIRE_BYTES && (field->flags & PROTOBUF_C_FIELD_FLAG_PACKED) != 0;
	if (packed && json_array_size(array) > 0) {
		put_tag(parse, field, PR_WIRE_BYTES);
	}
	size_t start = parse->packed.size;
	for (size_t i = 0; i < json_array_size(array); i++) {
		size_t before = path_push_index(parse, i);
		json_t *item = json_array_get(array, i);
		uint64_t bits;
		if (wire == PR_WIRE_BYTES) {
			if (!put_run(parse, field, item)) {
				return false;
			}
		} else {
			if (!parse_bits(parse, field, item, &bits)) {
				return false;
			}
			if (!packed) {
				put_tag(parse, field, wire);
			}
			put_bits(parse, wire, bits);
		}
		path_pop(parse, before);
	}
	if (packed && json_array_size(array) > 0) {
		put_length_before(parse, start);
	}
	return true;
}

static bool is_default(const ProtobufCFieldDescriptor *field, const json_t *value, uint64_t bits)
{
	if (field->label != PROTOBUF_C_LABEL_NONE ||
		(field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
		return false;
	}
	if (field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_BYTES) {
		return json_is_string(value) && json_string_length(value) == 0;
	}
	return field->type != PROTOBUF_C_TYPE_MESSAGE && bits == 0;
}

static bool put_field(struct parse *parse, const ProtobufCFieldDescriptor *field, json_t *value)
{
	if (field->label == PROTOBUF_C_LABEL_REPEATED) {
		return json_is_array(value) ? put_items(parse, field, value)
					    : fail_type(parse, "a list", value);
	}
	uint32_t wire = pr_wire_type_of(field->type);
	uint64_t bits = 0;
	if (wire != PR_WIRE_BYTES && !parse_bits(parse, field, value, &bits)) {
		return false;
	}
	if (is_default(field, value, bits)) {
		return true;
	}
	if (wire == PR_WIRE_BYTES) {
		return put_run(parse, field, value);
	}
	put_tag(parse, field, wire);
	put_bits(parse, wire, bits);
	return true;
}

/* Converts some_name to someName. */
static const char *parse_camel(const char *name, char *out, size_t out_size)
{
	size_t used = 0;
	bool up = false;
	for (; *name != '\0' && used + 1 < out_size; name++) {
		if (*name == '_') {
			up = true;
			continue;
		}
		bool lower = *name >= 'a' && *name <= 'z';
		out[used++] = up && lower ? (char)(*name - 'a' + 'A') : *name;
		up = false;
	}
	out[used] = '\0';
	return out;
}

/* Returns the object's member for this field, by its name or its lowerCamelCase name. Returns NULL
 * if the member is missing, or if both names occur, which also fails the parse. */
static json_t *member_of(
	struct parse *parse, const ProtobufCFieldDescriptor *field, json_t *object, size_t *used)
{
	json_t *value = json_object_get(object, field->name);
	json_t *second = NULL;
	if (strchr(field->name, '_') != NULL) {
		char other[NAME_BYTES];
		second = json_object_get(object, parse_camel(field->name, other, sizeof(other)));
	}
	if (value != NULL && second != NULL) {
		*used += 2;
		parse_fail(parse, "given twice");
		return NULL;
	}
	value = value != NULL ? value : second;
	*used += value != NULL;
	return value;
}

/* Returns true if the object also sets an earlier field of this field's oneof. */
static bool oneof_taken(struct parse *parse, const ProtobufCMessageDescriptor *descriptor,
	unsigned index, json_t *object)
{
	const ProtobufCFieldDescriptor *field = &descriptor->fields[index];
	for (unsigned i = 0; i < index; i++) {
		const ProtobufCFieldDescriptor *other = &descriptor->fields[i];
		if ((field->flags & other->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0 ||
			field->quantifier_offset != other->quantifier_offset) {
			continue;
		}
		size_t ignored = 0;
		json_t *value = member_of(parse, other, object, &ignored);
		if (value != NULL && !json_is_null(value)) {
			return true;
		}
	}
	return false;
}

/* Reports the object's members that match no field. Returns false if the parse must stop. */
static bool fail_unknown(
	struct parse *parse, const ProtobufCMessageDescriptor *descriptor, json_t *object, bool top)
{
	char why[160];
	snprintf(why, sizeof(why), "%s has no such field", descriptor->short_name);
	const char *key;
	json_t *value;
	json_object_foreach(object, key, value)
	{
		bool known =
			protobuf_c_message_descriptor_get_field_by_name(descriptor, key) != NULL;
		for (unsigned i = 0; i < descriptor->n_fields && !known; i++) {
			char other[NAME_BYTES];
			parse_camel(descriptor->fields[i].name, other, sizeof(other));
			known = strcmp(key, other) == 0;
		}
		if (!known) {
			char name[64];
			snprintf(name, sizeof(name), "%.60s", key);
			path_push(parse, name);
			parse_fail(parse, why);
			if (!top || !parse_recover(parse)) {
				return false;
			}
		}
	}
	return (top && parse->reported) || parse_fail(parse, why);
}

static bool put_member(struct parse *parse, const ProtobufCMessageDescriptor *descriptor,
	unsigned index, json_t *object, size_t *used)
{
	const ProtobufCFieldDescriptor *field = &descriptor->fields[index];
	json_t *value = member_of(parse, field, object, used);
	if (parse->err != RT_OK) {
		return false;
	}
	if (value == NULL || json_is_null(value)) {
		return field->label != PROTOBUF_C_LABEL_REQUIRED || parse_fail(parse, "missing");
	}
	return oneof_taken(parse, descriptor, index, object)
		       ? parse_fail(parse, "only one field of its oneof may be given")
		       : put_field(parse, field, value);
}

/* Packs the object's members. The recursion is bounded, since pr_json_load limits the depth. */
static bool put_message(
	struct parse *parse, const ProtobufCMessageDescriptor *descriptor, json_t *object, bool top)
{
	size_t used = 0;
	for (unsigned i = 0; i < descriptor->n_fields; i++) {
		size_t before = path_push(parse, descriptor->fields[i].name);
		if (!put_member(parse, descriptor, i, object, &used) &&
			(!top || !parse_recover(parse))) {
			return false;
		}
		path_pop(parse, before);
	}
	return used == json_object_size(object) || fail_unknown(parse, descriptor, object, top);
}

static rt_err parse_text(struct parse *parse, const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes json, struct rt_bytes *out)
{
	json_t *root = NULL;
	RT_TRY(pr_json_load(json, &root, parse->info));
	parse->packed.limit = PR_JSON_MAX;
	if (!json_is_object(root)) {
		fail_type(parse, "an object", root);
	} else if (put_message(parse, descriptor, root, true) && parse->packed.failed) {
		parse->err = rt_errinfo_set(parse->info, RT_E_NOMEM, "out of memory");
	}
	json_decref(root);
	parse->err = parse->reported ? RT_E_INVAL : parse->err;
	if (parse->err != RT_OK) {
		pr_buffer_clear(&parse->packed);
		return parse->err;
	}
	if (parse->packed.data == NULL) {
		/* Even an empty message is returned in malloc'd memory. */
		parse->packed.data = RT_MUST(malloc(1));
	}
	*out = rt_bytes_of(parse->packed.data, parse->packed.size);
	return RT_OK;
}

rt_err pr_json_parse(const ProtobufCMessageDescriptor *descriptor, struct rt_bytes json,
	struct rt_bytes *out, struct rt_errinfo *info)
{
	struct parse parse = {.info = info};
	return parse_text(&parse, descriptor, json, out);
}

rt_err pr_json_parse_reporting(const ProtobufCMessageDescriptor *descriptor, struct rt_bytes json,
	struct rt_bytes *out, pr_json_error_fn *report, void *arg)
{
	struct rt_errinfo info = {0};
	struct parse parse = {.info = &info, .report = report, .arg = arg};
	rt_err err = parse_text(&parse, descriptor, json, out);
	if (err != RT_OK && !parse.reported) {
		(void)report(arg, info.text);
	}
	return err;
}
