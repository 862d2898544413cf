/* json_print.c - prints protobuf messages as JSON, guided by their descriptors. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "proto/json.h"
#include "proto/validate.h"

#define EXACT_IN_DOUBLE ((uint64_t)1 << 53)

static void print_u64(struct pr_buffer *out, uint64_t value, bool negative)
{
	const char *quote = value > EXACT_IN_DOUBLE ? "\"" : "";
	pr_buffer_str(out, quote);
	pr_buffer_str(out, negative ? "-" : "");
	pr_buffer_number(out, value);
	pr_buffer_str(out, quote);
}

static void print_i64(struct pr_buffer *out, int64_t value)
{
	print_u64(out, value < 0 ? 0 - (uint64_t)value : (uint64_t)value, value < 0);
}

/* Prints the shortest text, of `from` to `to` digits, that parses back to the same number. */
static void print_double(struct pr_buffer *out, double value, int from, int to)
{
	if (!isfinite(value)) {
		pr_buffer_str(out, isnan(value) ? "\"NaN\""
				   : value > 0  ? "\"Infinity\""
						: "\"-Infinity\"");
		return;
	}
	char text[40];
	for (int digits = from; digits <= to; digits++) {
		snprintf(text, sizeof(text), "%.*g", digits, value);
		double back = strtod(text, NULL);
		if (from < 10 ? (float)back == (float)value : back == value) {
			break;
		}
	}
	for (char *at = text; *at != '\0'; at++) {
		if (*at == ',') { /* The process's locale may use a decimal comma. */
			*at = '.';
		}
	}
	pr_buffer_str(out, text);
}

void pr_buffer_json_base64(struct pr_buffer *out, struct rt_bytes bytes)
{
	static const char letters[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
	pr_buffer_add(out, "\"", 1);
	for (size_t i = 0; i < bytes.size; i += 3) {
		size_t left = bytes.size - i;
		uint32_t word = (uint32_t)bytes.data[i] << 16;
		word |= left > 1 ? (uint32_t)bytes.data[i + 1] << 8 : 0;
		word |= left > 2 ? (uint32_t)bytes.data[i + 2] : 0;
		char quad[4] = {letters[word >> 18], letters[word >> 12 & 63],
			left > 1 ? letters[word >> 6 & 63] : '=',
			left > 2 ? letters[word & 63] : '='};
		pr_buffer_add(out, quad, 4);
	}
	pr_buffer_add(out, "\"", 1);
}

static void print_enum(
	struct pr_buffer *out, const ProtobufCEnumDescriptor *descriptor, int32_t value)
{
	const ProtobufCEnumValue *known = protobuf_c_enum_descriptor_get_value(descriptor, value);
	if (known == NULL) {
		print_i64(out, value);
		return;
	}
	pr_buffer_json_string(out, rt_bytes_str(known->name));
}

/* Prints one value of the field. `at` points to the value in protobuf-c's struct. */
static void print_json_value(
	struct pr_buffer *out, const ProtobufCFieldDescriptor *field, const void *at)
{
	switch (field->type) {
	case PROTOBUF_C_TYPE_INT32:
	case PROTOBUF_C_TYPE_SINT32:
	case PROTOBUF_C_TYPE_SFIXED32:
		print_i64(out, *(const int32_t *)at);
		break;
	case PROTOBUF_C_TYPE_UINT32:
	case PROTOBUF_C_TYPE_FIXED32:
		print_u64(out, *(const uint32_t *)at, false);
		break;
	case PROTOBUF_C_TYPE_INT64:
	case PROTOBUF_C_TYPE_SINT64:
	case PROTOBUF_C_TYPE_SFIXED64:
		print_i64(out, *(const int64_t *)at);
		break;
	case PROTOBUF_C_TYPE_UINT64:
	case PROTOBUF_C_TYPE_FIXED64:
		print_u64(out, *(const uint64_t *)at, false);
		break;
	case PROTOBUF_C_TYPE_FLOAT:
		print_double(out, (double)*(const float *)at, 6, 9);
		break;
	case PROTOBUF_C_TYPE_DOUBLE:
		print_double(out, *(const double *)at, 15, 17);
		break;
	case PROTOBUF_C_TYPE_BOOL:
		pr_buffer_str(out, *(const protobuf_c_boolean *)at ? "true" : "false");
		break;
	case PROTOBUF_C_TYPE_ENUM:
		print_enum(out, field->descriptor, *(const int32_t *)at);
		break;
	case PROTOBUF_C_TYPE_STRING: {
		const char *text = *(const char *const *)at;
		pr_buffer_json_string(out, rt_bytes_str(text != NULL ? text : ""));
		break;
	}
	case PROTOBUF_C_TYPE_BYTES: {
		const ProtobufCBinaryData *bytes = at;
		pr_buffer_json_base64(out, rt_bytes_of(bytes->data, bytes->len));
		break;
	}
	case PROTOBUF_C_TYPE_MESSAGE:
		pr_json_print_message(*(const ProtobufCMessage *const *)at, out);
		break;
	}
}

size_t pr_value_size(ProtobufCType type)
{
	switch (type) {
	case PROTOBUF_C_TYPE_INT64:
	case PROTOBUF_C_TYPE_SINT64:
	case PROTOBUF_C_TYPE_SFIXED64:
	case PROTOBUF_C_TYPE_UINT64:
	case PROTOBUF_C_TYPE_FIXED64:
	case PROTOBUF_C_TYPE_DOUBLE:
		return 8;
	case PROTOBUF_C_TYPE_STRING:
	case PROTOBUF_C_TYPE_MESSAGE:
		return sizeof(void *);
	case PROTOBUF_C_TYPE_BYTES:
		return sizeof(ProtobufCBinaryData);
	case PROTOBUF_C_TYPE_BOOL:
		return sizeof(protobuf_c_boolean);
	default:
		return 4;
	}
}

static void print_array(
	struct pr_buffer *out, const ProtobufCFieldDescriptor *field, const char *message)
{
	size_t count = *(const size_t *)(const void *)(message + field->quantifier_offset);
	const char *items = *(const char *const *)(const void *)(message + field->offset);
	pr_buffer_add(out, "[", 1);
	for (size_t i = 0; i < count; i++) {
		if (i > 0) {
			pr_buffer_add(out, ",", 1);
		}
		print_json_value(out, field, items + i * pr_value_size(field->type));
	}
	pr_buffer_add(out, "]", 1);
}

/* Returns true if a non-repeated field has a value to print. */
static bool is_present(const ProtobufCFieldDescriptor *field, const char *message)
{
	const char *at = message + field->offset;
	const void *quantifier = message + field->quantifier_offset;
	if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
		return *(const uint32_t *)quantifier == field->id;
	}
	if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
		return *(const void *const *)(const void *)at != NULL;
	}
	if (field->label != PROTOBUF_C_LABEL_OPTIONAL) {
		return true;
	}
	if (field->type == PROTOBUF_C_TYPE_STRING) {
		const void *string = *(const void *const *)(const void *)at;
		return string != NULL && string != field->default_value;
	}
	return *(const protobuf_c_boolean *)quantifier != 0;
}

void pr_json_print_message(const ProtobufCMessage *message, struct pr_buffer *out)
{
	const char *base = (const char *)message;
	const ProtobufCMessageDescriptor *descriptor = message->descriptor;
	bool first = true;
	pr_buffer_add(out, "{", 1);
	for (unsigned i = 0; i < descriptor->n_fields && !out->failed; i++) {
		const ProtobufCFieldDescriptor *field = &descriptor->fields[i];
		bool repeated = field->label == PROTOBUF_C_LABEL_REPEATED;
		if (!repeated && !is_present(field, base)) {
			continue;
		}
		pr_buffer_add(out, ",", first ? 0 : 1);
		first = false;
		pr_buffer_json_string(out, rt_bytes_str(field->name));
		pr_buffer_add(out, ":", 1);
		if (repeated) {
			print_array(out, field, base);
		} else {
			print_json_value(out, field, base + field->offset);
		}
	}
	pr_buffer_add(out, "}", 1);
}

rt_err pr_json_print(const ProtobufCMessageDescriptor *descriptor, struct rt_bytes packed,
	struct pr_buffer *out, struct rt_errinfo *info)
{
	RT_TRY(pr_validate_large(descriptor, packed, info));
	ProtobufCMessage *message =
		protobuf_c_message_unpack(descriptor, NULL, packed.size, packed.data);
	if (message == NULL) {
		return rt_errinfo_set(info, RT_E_PROTO, "%s cannot be unpacked", descriptor->name);
	}
	pr_json_print_message(message, out);
	protobuf_c_message_free_unpacked(message, NULL);
	return out->failed ? rt_errinfo_set(
				     info, RT_E_TOOLARGE, "the JSON output exceeds its size limit")
			   : RT_OK;
}
