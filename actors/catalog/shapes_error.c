/* shapes_error.c - describes how a payload violates its shape. Scalar types are worded as
 * proto/json_scalar.c words them for protobuf. */
#include "actors/catalog/shapes_core.h"
#include "proto/utf8.h"
#include "runtime/base/text.h"

#define SHOWN_BYTES  60u  /* most bytes shown of a name or a value */
#define LISTED_BYTES 160u /* a list of fields or constants is truncated after this size */
#define PATH_BYTES   180u

/* Appends at most SHOWN_BYTES of the text, cut at a UTF-8 character boundary. */
static void mismatch_add_cut(struct pr_buffer *out, struct rt_bytes text)
{
	const size_t size = rt_text_truncate(text, SHOWN_BYTES).size;
	pr_buffer_add(out, rt_bytes_chars(text), size);
	pr_buffer_str(out, size < text.size ? "..." : "");
}

static void mismatch_add_path(struct pr_buffer *out, const struct ac_mismatch *why, bool quotes)
{
	for (uint32_t i = why->depth; i-- > 0;) {
		const struct ac_path_step *step = &why->path[i];
		if (out->size > PATH_BYTES && i > 0) {
			pr_buffer_str(out, "..");
			step = &why->path[i = 0];
		}
		if (step->in == AC_FORM_SHAPE) {
			pr_buffer_str(out, out->size == 0 ? "field " : ".");
			mismatch_add_cut(out, step->name);
		} else if (step->in == AC_FORM_LIST) {
			pr_buffer_printf(out, "[%u]", step->index);
		} else if (quotes) {
			pr_buffer_str(out, "[\"");
			mismatch_add_cut(out, step->name);
			pr_buffer_str(out, "\"]");
		} else {
			pr_buffer_str(out, "[*]");
		}
	}
	pr_buffer_str(out, why->depth > 0 ? ": " : "");
}

/* Appends the separator for an item of the list at `begin`. Returns false if the list is full. */
static bool mismatch_next_item(struct pr_buffer *out, size_t begin)
{
	if (out->size > begin + LISTED_BYTES) {
		const bool is_cut = rt_bytes_has_suffix(rt_bytes_of(out->data, out->size), ", ...");
		pr_buffer_str(out, is_cut ? "" : ", ...");
		return false;
	}
	pr_buffer_str(out, out->size > begin ? ", " : "");
	return true;
}

static void mismatch_add_constants(
	struct pr_buffer *out, size_t begin, const struct ac_shape *shape)
{
	for (uint32_t i = 0; i < shape->count && mismatch_next_item(out, begin); i++) {
		const char *quote = shape->constants[i].is_text ? "\"" : "";
		pr_buffer_str(out, quote);
		mismatch_add_cut(out, shape->constants[i].bytes);
		pr_buffer_str(out, quote);
	}
}

static const char *mismatch_scalar(ProtobufCType type)
{
	switch (type) {
	case PROTOBUF_C_TYPE_STRING:
		return "text";
	case PROTOBUF_C_TYPE_BYTES:
		return "base64 text";
	case PROTOBUF_C_TYPE_BOOL:
		return "true or false";
	case PROTOBUF_C_TYPE_FLOAT:
	case PROTOBUF_C_TYPE_DOUBLE:
		return "a number";
	default:
		if (pr_value_size(type) == sizeof(uint32_t)) {
			return ac_scalar_is_unsigned(type) ? "an unsigned 32-bit integer"
							   : "a 32-bit integer";
		}
		return ac_scalar_is_unsigned(type) ? "an unsigned integer" : "an integer";
	}
}

static void mismatch_add_shape(struct pr_buffer *out, const struct ac_shape *shape)
{
	if (shape->kind == AC_FORM_SCALAR) {
		pr_buffer_str(out, mismatch_scalar(shape->scalar));
	} else if (shape->kind == AC_FORM_CONSTANTS) {
		pr_buffer_str(out, "one of ");
		mismatch_add_constants(out, out->size, shape);
	} else if (shape->is_tuple) {
		pr_buffer_printf(out, "a list of %u items", shape->count);
	} else if (shape->kind == AC_FORM_LIST) {
		pr_buffer_str(out, "a list");
	} else {
		pr_buffer_str(out,
			shape->kind == AC_FORM_UNION ? "one of the union's types" : "an object");
	}
}

/* Returns true if the JSON value is written like a whole number, with or without quotes. */
static bool mismatch_is_whole(struct rt_bytes value)
{
	static const char others[] = "\"+-eE";
	bool has_digit = false;
	for (size_t i = 0; i < value.size; i++) {
		const bool is_digit = (uint8_t)(value.data[i] - '0') <= 9;
		if (!is_digit && memchr(others, value.data[i], sizeof(others) - 1) == NULL) {
			return false;
		}
		has_digit |= is_digit;
	}
	return has_digit;
}

static void mismatch_add_expected(struct pr_buffer *out, const struct ac_mismatch *why)
{
	const struct ac_shape *shape = why->shape;
	if (why->cause == AC_MISMATCH_TAG) {
		pr_buffer_str(out, "one of ");
		const size_t begin = out->size;
		for (uint32_t i = 0; i < shape->count; i++) {
			const struct ac_member *tag =
				ac_shape_member(&shape->parts[i], shape->tag->name);
			if (tag != NULL) {
				mismatch_add_constants(out, begin, &tag->shape);
			}
		}
		return;
	}
	mismatch_add_shape(out, shape);
	if (shape->kind == AC_FORM_SCALAR && mismatch_is_whole(why->found)) {
		pr_buffer_str(out, shape->scalar == PROTOBUF_C_TYPE_INT64
					   ? " from -2^63 to 2^63 - 1"
				   : shape->scalar == PROTOBUF_C_TYPE_UINT64 ? " from 0 to 2^64 - 1"
									     : "");
	}
	if (why->cause != AC_MISMATCH_TYPE && shape->kind == AC_FORM_SCALAR &&
		shape->format[0] != '\0') {
		pr_buffer_str(out, " in the format ");
		mismatch_add_cut(out, rt_bytes_str(shape->format));
	}
	pr_buffer_str(out, why->cause == AC_MISMATCH_KEY ? " as the key" : "");
}

static void mismatch_add_found(struct pr_buffer *out, const struct ac_mismatch *why, bool quotes)
{
	const struct rt_bytes value = why->found;
	const uint8_t first = value.size > 0 ? value.data[0] : 'n';
	if (why->cause == AC_MISMATCH_LENGTH) {
		pr_buffer_printf(out, "a list of %u", why->length);
	} else if (first == '{' || first == '[') {
		pr_buffer_str(out, first == '{' ? "an object" : "a list");
	} else if (!quotes && first != 'n') {
		pr_buffer_str(out, first == '"'                   ? "text"
				   : first == 't' || first == 'f' ? "a boolean"
								  : "a number");
	} else if (first == '"' && value.size >= 2) {
		pr_buffer_str(out, "\"");
		mismatch_add_cut(out, rt_bytes_of(value.data + 1, value.size - 2));
		pr_buffer_str(out, "\"");
	} else {
		mismatch_add_cut(out, value);
	}
}

rt_err ac_mismatch_describe(const struct ac_mismatch *why, bool quotes, struct rt_errinfo *info)
{
	struct pr_buffer out = {0};
	mismatch_add_path(&out, why, quotes);
	if (why->cause == AC_MISMATCH_MISSING || why->cause == AC_MISMATCH_TWICE) {
		pr_buffer_str(&out, why->cause == AC_MISMATCH_MISSING ? "missing" : "given twice");
	} else if (why->cause == AC_MISMATCH_UNKNOWN) {
		pr_buffer_str(&out, "no such field; there are ");
		const size_t begin = out.size;
		for (uint32_t i = 0; i < why->shape->count && mismatch_next_item(&out, begin);
			i++) {
			mismatch_add_cut(&out, why->shape->members[i].name);
		}
		pr_buffer_str(&out, out.size == begin ? "none" : "");
	} else {
		pr_buffer_str(&out, "expected ");
		mismatch_add_expected(&out, why);
		pr_buffer_str(&out, ", found ");
		mismatch_add_found(&out, why, quotes);
	}
	/* Truncate to leave space for the caller's prefix, and keep the text valid UTF-8. */
	const size_t size = out.size < RT_ERRINFO_TEXT - 112 ? out.size : RT_ERRINFO_TEXT - 112;
	pr_utf8_sanitize(out.data, size);
	(void)rt_errinfo_set(info, RT_E_INVAL, "%.*s", (int)size, out.data);
	pr_buffer_clear(&out);
	return RT_E_INVAL;
}
