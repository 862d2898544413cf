/*
 * json_scalar.c - converts JSON numbers, booleans and enums to protobuf values, with range checks.
 */
#include "proto/json_scalar.h"

#include <errno.h>
#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* 2^53. From here on, a double may be the rounded value of a different integer. */
#define REAL_IS_WHOLE 9007199254740992.0

bool pr_json_mismatch(const char *expected, const json_t *found, char *why)
{
	static const char *const names[] = {[JSON_OBJECT] = "an object",
		[JSON_ARRAY] = "a list",
		[JSON_TRUE] = "true",
		[JSON_FALSE] = "false",
		[JSON_NULL] = "null"};
	char text[64];
	if (json_is_string(found)) {
		snprintf(text, sizeof(text), "\"%.40s\"", json_string_value(found));
	} else if (json_is_integer(found)) {
		snprintf(text, sizeof(text), "%" JSON_INTEGER_FORMAT, json_integer_value(found));
	} else if (json_is_real(found)) {
		snprintf(text, sizeof(text), "%.16g", json_real_value(found));
	} else {
		snprintf(text, sizeof(text), "%s", names[json_typeof(found)]);
	}
	snprintf(why, PR_JSON_MISMATCH_MAX, "expected %s, found %s", expected, text);
	return false;
}

struct range {
	const char *name;
	int64_t low;
	uint64_t high;
};

static const struct range range_i32 = {"a 32-bit integer", INT32_MIN, INT32_MAX};
static const struct range range_u32 = {"an unsigned 32-bit integer", 0, UINT32_MAX};
static const struct range range_i64 = {"an integer", INT64_MIN, INT64_MAX};
static const struct range range_u64 = {"an unsigned integer", 0, UINT64_MAX};

static bool digits_only(const char *text)
{
	text += *text == '-';
	return *text != '\0' && strspn(text, "0123456789") == strlen(text);
}

/* Sets *out to the number in two's complement. Returns false unless it is an integer in range. */
static bool bits_are_whole(const json_t *value, const struct range *range, uint64_t *out)
{
	bool negative;
	uint64_t bits;
	if (json_is_integer(value)) {
		json_int_t number = json_integer_value(value);
		negative = number < 0;
		bits = (uint64_t)number;
	} else if (json_is_real(value)) {
		double number = json_real_value(value);
		if (!(fabs(number) < REAL_IS_WHOLE) || floor(number) < number) {
			return false;
		}
		negative = number < 0;
		bits = (uint64_t)(int64_t)number;
	} else if (json_is_string(value) && digits_only(json_string_value(value))) {
		const char *text = json_string_value(value);
		negative = *text == '-';
		errno = 0;
		bits = negative ? (uint64_t)strtoll(text, NULL, 10) : strtoull(text, NULL, 10);
		if (errno != 0) {
			return false;
		}
		negative = negative && bits != 0;
	} else {
		return false;
	}
	*out = bits;
	return negative ? (int64_t)bits >= range->low : bits <= range->high;
}

static bool bits_of_whole(const json_t *value, const struct range *range, uint64_t *out, char *why)
{
	if (bits_are_whole(value, range, out)) {
		return true;
	}
	if (json_is_real(value) && fabs(json_real_value(value)) >= REAL_IS_WHOLE) {
		snprintf(why, PR_JSON_MISMATCH_MAX,
			"expected an integer; write numbers of 2^53 or more without a decimal "
			"point");
		return false;
	}
	return pr_json_mismatch(range->name, value, why);
}

static bool bits_of_double(const json_t *value, bool is_float, double *out, char *why)
{
	if (!json_is_number(value)) {
		return pr_json_mismatch("a number", value, why);
	}
	*out = json_number_value(value);
	if (!isfinite(*out) || (is_float && fabs(*out) > (double)FLT_MAX)) {
		return pr_json_mismatch("a number in range", value, why);
	}
	return true;
}

static bool bits_of_enum(
	const ProtobufCEnumDescriptor *descriptor, const json_t *value, uint64_t *out, char *why)
{
	if (json_is_string(value)) {
		const ProtobufCEnumValue *known = protobuf_c_enum_descriptor_get_value_by_name(
			descriptor, json_string_value(value));
		if (known == NULL) {
			char expected[96];
			snprintf(expected, sizeof(expected), "a name of enum %s",
				descriptor->short_name);
			return pr_json_mismatch(expected, value, why);
		}
		*out = (uint64_t)(int64_t)known->value;
		return true;
	}
	return bits_of_whole(value, &range_i32, out, why);
}

bool pr_json_scalar(
	const ProtobufCFieldDescriptor *field, const json_t *value, uint64_t *out, char *why)
{
	double real = 0;
	switch (field->type) {
	case PROTOBUF_C_TYPE_INT32:
	case PROTOBUF_C_TYPE_SFIXED32:
		return bits_of_whole(value, &range_i32, out, why);
	case PROTOBUF_C_TYPE_SINT32:
	case PROTOBUF_C_TYPE_SINT64:
		if (!bits_of_whole(value,
			    field->type == PROTOBUF_C_TYPE_SINT32 ? &range_i32 : &range_i64, out,
			    why)) {
			return false;
		}
		*out = *out << 1 ^ (0 - (*out >> 63));
		return true;
	case PROTOBUF_C_TYPE_UINT32:
	case PROTOBUF_C_TYPE_FIXED32:
		return bits_of_whole(value, &range_u32, out, why);
	case PROTOBUF_C_TYPE_INT64:
	case PROTOBUF_C_TYPE_SFIXED64:
		return bits_of_whole(value, &range_i64, out, why);
	case PROTOBUF_C_TYPE_UINT64:
	case PROTOBUF_C_TYPE_FIXED64:
		return bits_of_whole(value, &range_u64, out, why);
	case PROTOBUF_C_TYPE_FLOAT: {
		if (!bits_of_double(value, true, &real, why)) {
			return false;
		}
		float narrow = (float)real;
		uint32_t bits;
		memcpy(&bits, &narrow, sizeof(bits));
		*out = bits;
		return true;
	}
	case PROTOBUF_C_TYPE_DOUBLE:
		if (!bits_of_double(value, false, &real, why)) {
			return false;
		}
		memcpy(out, &real, sizeof(real));
		return true;
	case PROTOBUF_C_TYPE_BOOL:
		*out = json_is_true(value);
		return json_is_boolean(value) || pr_json_mismatch("true or false", value, why);
	default:
		return bits_of_enum(field->descriptor, value, out, why);
	}
}
