/* shapes_check.c - checks well-formed JSON text against a shape (a declared type, prepared by
 * shapes.c), in one pass. Only the value of a union is read repeatedly: once to find its tag, and
 * then once for each alternative that the tag allows. */
#include <math.h>
#include <stdckdint.h>

#include "actors/catalog/declared_core.h"
#include "actors/catalog/shapes_core.h"

#define STEPS_PER_BYTE 256
#define STEPS_MAX      (INT64_C(1) << 24)
#define WORD_BYTES     128u /* a longer number or formatted text passes unchecked */

struct cursor {
	const uint8_t *at, *end;
	uint32_t leniency;
	bool is_event;
	uint32_t depth;
	int64_t steps; /* remaining work budget, spent on comparisons and on rereading bytes */
	struct ac_mismatch *why;
};

/* ---- scanning JSON text ----
 * In ASCII, '[' and '{' differ only in the bit 0x20 (' '), so `(c | ' ') == '{'` matches both. */
/* Skips whitespace and separators, and returns the next byte, or 0 at the end. */
static inline uint8_t cursor_peek(struct cursor *cursor)
{
	const uint8_t *at = cursor->at;
	while (at < cursor->end && (*at <= ' ' || *at == ',' || *at == ':')) {
		at++;
	}
	cursor->at = at;
	return at < cursor->end ? *at : 0;
}

/* Consumes a string, and returns the bytes between its quotes. */
static inline struct rt_bytes cursor_string(struct cursor *cursor)
{
	const uint8_t *begin = cursor->at + 1;
	const uint8_t *at = memchr(begin, '"', (size_t)(cursor->end - begin));
	if (at == NULL || at[-1] == '\\') { /* The quote may be escaped, so scan byte by byte. */
		for (at = begin; at < cursor->end && *at != '"';) {
			at += *at == '\\' && at + 1 < cursor->end ? 2 : 1;
		}
	}
	cursor->at = at + (at < cursor->end);
	return rt_bytes_of(begin, (size_t)(at - begin));
}

/* Consumes the next value, and returns its text. */
static struct rt_bytes cursor_value(struct cursor *cursor)
{
	uint8_t next = cursor_peek(cursor);
	const uint8_t *begin = cursor->at;
	for (int32_t depth = 0; next != 0; next = cursor_peek(cursor)) {
		if (next == '"') {
			(void)cursor_string(cursor);
		} else if ((next | ' ') == '{' || (next | ' ') == '}') {
			depth += (next | ' ') == '{' ? 1 : -1;
			cursor->at++;
		} else {
			const uint8_t *at = cursor->at + 1;
			while (at != cursor->end && *at > ' ' && *at != ',' && (*at | ' ') != '}') {
				at++;
			}
			cursor->at = at;
		}
		if (depth <= 0) {
			break;
		}
	}
	return rt_bytes_of(begin, (size_t)(cursor->at - begin));
}

/* Returns true if the object or list has another item. Otherwise consumes its closing bracket. */
static inline bool cursor_has_part(struct cursor *cursor)
{
	const uint8_t next = cursor_peek(cursor);
	cursor->at += (next | ' ') == '}';
	return next != 0 && (next | ' ') != '}';
}

static uint32_t cursor_hex(struct rt_bytes written, size_t *at)
{
	uint32_t code = 0;
	for (size_t end = *at + 4; *at < end && *at < written.size; ++*at) {
		code = code << 4 | ((uint32_t)rt_hex_digit(written.data[*at] | ' ') & 15);
	}
	return code;
}

/* Decodes the escape whose letter is at *at into UTF-8, and returns the number of bytes written. */
static size_t cursor_escape(struct rt_bytes written, size_t *at, uint8_t *out)
{
	static const char letters[] = "bfnrt", meanings[] = "\b\f\n\r\t";
	const uint8_t letter = written.data[(*at)++];
	const char *known = memchr(letters, letter, sizeof(letters) - 1);
	uint32_t code = known != NULL   ? (uint32_t)meanings[known - letters]
			: letter == 'u' ? cursor_hex(written, at)
					: letter;
	if (code >> 10 == 0xd800 >> 10) {
		*at += 2;
		code = 0x10000 + ((code & 0x3ff) << 10) + (cursor_hex(written, at) & 0x3ff);
	}
	const size_t size = 1u + (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
	for (size_t i = size; --i > 0; code >>= 6) {
		out[i] = (uint8_t)(0x80 | (code & 0x3f));
	}
	out[0] = (uint8_t)(size == 1 ? code : 0xff00u >> size | code);
	return size;
}

/* Returns true if a JSON string's content, which may have escapes, equals the plain UTF-8. */
static inline bool cursor_text_is(struct rt_bytes written, struct rt_bytes plain)
{
	size_t at = 0, done = 0;
	while (at < written.size && done < plain.size) {
		if (written.data[at] != '\\' || at + 1 == written.size) {
			if (written.data[at++] != plain.data[done++]) {
				return false;
			}
			continue;
		}
		uint8_t decoded[4];
		at++;
		const size_t size = cursor_escape(written, &at, decoded);
		if (size > plain.size - done || memcmp(decoded, plain.data + done, size) != 0) {
			return false;
		}
		done += size;
	}
	return at == written.size && done == plain.size;
}

/* Copies a number or the inside of a string. Returns false if it is too long or has escapes. */
static bool cursor_copy_word(struct rt_bytes text, char *out)
{
	if (text.size >= WORD_BYTES || memchr(text.data, '\\', text.size) != NULL) {
		return false;
	}
	*rt_bytes_put(out, text) = '\0';
	return true;
}

static bool cursor_is_text(struct rt_bytes value)
{
	return value.size >= 2 && value.data[0] == '"';
}

static struct rt_bytes cursor_inside(struct rt_bytes value)
{
	return cursor_is_text(value) ? rt_bytes_of(value.data + 1, value.size - 2) : value;
}

static bool cursor_is_number(struct rt_bytes value)
{
	return value.size > 0 && (value.data[0] == '-' || (uint8_t)(value.data[0] - '0') <= 9);
}

/* ---- mismatches ---- */
static bool shape_fail(struct cursor *cursor, enum ac_mismatch_cause cause,
	const struct ac_shape *shape, struct rt_bytes found)
{
	cursor->why->cause = cause;
	cursor->why->shape = shape;
	cursor->why->found = found;
	cursor->why->depth = 0;
	return false;
}

/* Adds the enclosing field or list item to the path of the value that failed the check. Each level
 * of the recursion calls it on the way out. Always returns false. */
static bool shape_within(
	struct cursor *cursor, enum ac_form_kind in, struct rt_bytes name, uint32_t index)
{
	struct ac_mismatch *why = cursor->why;
	if (why->depth <= PR_DEPTH_MAX) {
		why->path[why->depth++] = (struct ac_path_step){(uint8_t)in, index, name};
	}
	return false;
}

static bool shape_fail_field(struct cursor *cursor, enum ac_mismatch_cause cause,
	const struct ac_shape *shape, struct rt_bytes name)
{
	return shape_fail(cursor, cause, shape, name) ||
	       shape_within(cursor, AC_FORM_SHAPE, name, 0);
}

/* ---- scalars ---- */
static bool shape_is_integer(const struct ac_shape *shape, struct rt_bytes value)
{
	size_t digits = 0;
	while (digits < value.size && (uint8_t)(value.data[digits] - '0') <= 9) {
		digits++;
	}
	if (digits == value.size && digits >= 1 && digits <= 9) {
		/* Nine digits fit every integer type. */
		return true;
	}
	const struct rt_bytes text = cursor_inside(value);
	const bool negative = text.size > 0 && text.data[0] == '-';
	const unsigned bits = pr_value_size(shape->scalar) == sizeof(uint32_t) ? 32 : 64;
	const uint64_t most = ac_scalar_is_unsigned(shape->scalar)
				      ? (negative ? 0 : UINT64_MAX >> (64 - bits))
				      : (UINT64_C(1) << (bits - 1)) - !negative;
	uint64_t number = 0;
	bool overflows = false;
	size_t at = negative;
	for (; at < text.size && (uint8_t)(text.data[at] - '0') <= 9; at++) {
		overflows |= ckd_mul(&number, number, 10);
		overflows |= ckd_add(&number, number, text.data[at] - '0');
	}
	if (at == text.size) {
		return at > negative && !overflows && number <= most;
	}
	char word[WORD_BYTES];
	if (!cursor_is_number(value)) { /* In a quoted integer, accept a digit written as \u003X. */
		return text.data[at] == '\\' && at + 4 < text.size &&
		       memcmp(text.data + at + 1, "u00", 3) == 0 && (text.data[at + 4] | 1) == '3';
	}
	if (!cursor_copy_word(text, word)) {
		return true;
	}
	const double real = fabs(strtod(word, NULL));
	return floor(real) == real && real <= (double)most;
}

static bool shape_is_scalar(const struct ac_shape *shape, struct rt_bytes value)
{
	switch (shape->scalar) {
	case PROTOBUF_C_TYPE_STRING:
	case PROTOBUF_C_TYPE_BYTES:
		return cursor_is_text(value) ||
		       (cursor_is_number(value) && strcmp(shape->format, "decimal") == 0);
	case PROTOBUF_C_TYPE_BOOL:
		return value.size > 0 && (value.data[0] == 't' || value.data[0] == 'f');
	case PROTOBUF_C_TYPE_FLOAT:
	case PROTOBUF_C_TYPE_DOUBLE:
		return cursor_is_number(value);
	default:
		return shape_is_integer(shape, value);
	}
}

/* Checks a string's format, only in events: in calls, the SDKs accept different spellings. */
static bool shape_has_format(
	const struct cursor *cursor, const struct ac_shape *shape, struct rt_bytes value)
{
	char word[WORD_BYTES];
	return shape->format[0] == '\0' || !cursor->is_event || !cursor_is_text(value) ||
	       !cursor_copy_word(cursor_inside(value), word) ||
	       ac_text_has_format(word, shape->format);
}

/* Returns true if the value is one of the shape's constants. Set `is_key` for the key of a map,
 * where numbers are written as strings. */
static bool shape_is_constant(
	struct cursor *cursor, const struct ac_shape *shape, struct rt_bytes value, bool is_key)
{
	const struct rt_bytes bare = is_key ? cursor_inside(value) : value;
	char word[WORD_BYTES];
	const double number = cursor_is_number(bare) && cursor_copy_word(bare, word)
				      ? strtod(word, NULL)
				      : (double)NAN;
	for (uint32_t i = 0; i < shape->count; i++) {
		const struct ac_constant *one = &shape->constants[i];
		cursor->steps--;
		if (one->is_text ? cursor_is_text(value) &&
					   cursor_text_is(cursor_inside(value), one->bytes)
				 : number == one->number || rt_bytes_equal(bare, one->bytes)) {
			return true;
		}
	}
	return shape->nullable && rt_bytes_is(value, "null");
}

static bool shape_check_scalar(struct cursor *cursor, const struct ac_shape *shape)
{
	const uint8_t next = cursor_peek(cursor);
	if (next == '"' && shape->scalar == PROTOBUF_C_TYPE_STRING && shape->format[0] == '\0') {
		(void)cursor_string(cursor);
		return true;
	}
	const struct rt_bytes value = cursor_value(cursor);
	if (shape_is_scalar(shape, value)) {
		return shape_has_format(cursor, shape, value) ||
		       shape_fail(cursor, AC_MISMATCH_FORMAT, shape, value);
	}
	return ((cursor->leniency & AC_LENIENT_SCALAR) != 0 && (next | ' ') != '{') ||
	       ((cursor->leniency & AC_LENIENT_NUMBER) != 0 &&
		       shape->scalar == PROTOBUF_C_TYPE_STRING && cursor_is_number(value)) ||
	       shape_fail(cursor, AC_MISMATCH_TYPE, shape, value);
}

/* ---- objects, lists, maps and unions ---- */
static bool shape_check(struct cursor *cursor, const struct ac_shape *shape);

/* Returns the index of the named member, or shape->count if there is none. The SDKs write members
 * in their declared order, so the search begins at `from`. */
static uint32_t shape_find_member(
	struct cursor *cursor, const struct ac_shape *shape, struct rt_bytes name, uint32_t from)
{
	if (from < shape->count && shape->members[from].is_plain &&
		rt_bytes_equal(name, shape->members[from].name)) {
		return from;
	}
	for (uint32_t left = shape->count, i = from; left > 0; left--, i++) {
		i = i < shape->count ? i : 0;
		cursor->steps--;
		if (cursor_text_is(name, shape->members[i].name)) {
			return i;
		}
	}
	return shape->count;
}

static bool shape_check_object(struct cursor *cursor, const struct ac_shape *shape)
{
	uint64_t seen[AC_SHAPE_FIELDS_MAX / 64] = {0};
	uint32_t found = 0;
	for (uint32_t next = 0; cursor->steps > 0 && cursor_has_part(cursor);) {
		const struct rt_bytes name = cursor_string(cursor);
		const uint32_t i = shape_find_member(cursor, shape, name, next);
		if (i == shape->count && (cursor->leniency & AC_LENIENT_UNKNOWN) == 0) {
			return shape_fail_field(cursor, AC_MISMATCH_UNKNOWN, shape, name);
		}
		if (i == shape->count) {
			(void)cursor_value(cursor);
			continue;
		}
		if ((seen[i / 64] >> i % 64 & 1) != 0) {
			return shape_fail_field(cursor, AC_MISMATCH_TWICE, shape, name);
		}
		if (!shape_check(cursor, &shape->members[i].shape)) {
			return shape_within(cursor, AC_FORM_SHAPE, shape->members[i].name, 0);
		}
		seen[i / 64] |= UINT64_C(1) << i % 64;
		found++;
		next = i + 1;
	}
	const bool may_lack = found == shape->count || (cursor->leniency & AC_LENIENT_MISSING) != 0;
	for (uint32_t i = 0; !may_lack && i < shape->count; i++, cursor->steps--) {
		if (!shape->members[i].optional && (seen[i / 64] >> i % 64 & 1) == 0) {
			return shape_fail_field(
				cursor, AC_MISMATCH_MISSING, shape, shape->members[i].name);
		}
	}
	return true;
}

static bool shape_check_list(struct cursor *cursor, const struct ac_shape *shape)
{
	uint32_t count = 0;
	for (; cursor->steps > 0 && cursor_has_part(cursor); count++) {
		if (shape->is_tuple && count >= shape->count) {
			(void)cursor_value(cursor);
		} else if (!shape_check(cursor, &shape->parts[shape->is_tuple ? count : 0])) {
			return shape_within(cursor, AC_FORM_LIST, (struct rt_bytes){0}, count);
		}
	}
	if (!shape->is_tuple || count == shape->count) {
		return true;
	}
	cursor->why->length = count;
	return shape_fail(cursor, AC_MISMATCH_LENGTH, shape, (struct rt_bytes){0});
}

static bool shape_is_key(struct cursor *cursor, const struct ac_shape *shape, struct rt_bytes key)
{
	if (shape->kind == AC_FORM_CONSTANTS) {
		return shape_is_constant(cursor, shape, key, true);
	}
	return shape->kind != AC_FORM_SCALAR ||
	       ((shape_is_scalar(shape, key) || shape_is_scalar(shape, cursor_inside(key))) &&
		       shape_has_format(cursor, shape, key));
}

static bool shape_check_map(struct cursor *cursor, const struct ac_shape *shape)
{
	while (cursor->steps > 0 && cursor_has_part(cursor)) {
		const struct rt_bytes key = cursor_value(cursor);
		if (!(shape_is_key(cursor, &shape->parts[1], key) ||
			    shape_fail(cursor, AC_MISMATCH_KEY, &shape->parts[1], key)) ||
			!shape_check(cursor, &shape->parts[0])) {
			return shape_within(cursor, AC_FORM_MAP, cursor_inside(key), 0);
		}
	}
	return true;
}

/* Returns the value of the named member of the object at `cursor`; empty if it is absent. */
static struct rt_bytes shape_find_tag(struct cursor *cursor, struct rt_bytes name)
{
	struct cursor ahead = {.at = cursor->at + 1, .end = cursor->end};
	struct rt_bytes found = {0};
	while (found.size == 0 && cursor_has_part(&ahead)) {
		const bool is_tag = cursor_text_is(cursor_string(&ahead), name);
		const struct rt_bytes value = cursor_value(&ahead);
		found = is_tag ? value : found;
	}
	cursor->steps -= ahead.at - cursor->at;
	return found;
}

/* Returns false if alternative `index` of the union `shape` cannot match a JSON value whose first
 * byte is `next` and whose discriminator field has the value `tag`. */
static bool shape_may_match(struct cursor *cursor, const struct ac_shape *shape, uint32_t index,
	uint8_t next, struct rt_bytes tag)
{
	const struct ac_shape *choice = &shape->parts[index];
	if (choice->kind == AC_FORM_SHAPE && next == '{' && shape->tag != NULL) {
		const struct ac_member *member = ac_shape_member(choice, shape->tag->name);
		cursor->steps -= member - choice->members;
		return shape_is_constant(cursor, &member->shape, tag, false);
	}
	return choice->kind == AC_FORM_ANY || choice->kind == AC_FORM_UNION ||
	       (choice->kind == AC_FORM_LIST ? next == '['
		       : choice->kind == AC_FORM_SHAPE || choice->kind == AC_FORM_MAP
			       ? next == '{'
			       : (next | ' ') != '{') ||
	       (choice->nullable && next == 'n');
}

static bool shape_check_union(struct cursor *cursor, const struct ac_shape *shape)
{
	const uint8_t next = cursor_peek(cursor), *begin = cursor->at;
	const bool has_tag = shape->tag != NULL && next == '{';
	const struct rt_bytes tag =
		has_tag ? shape_find_tag(cursor, shape->tag->name) : (struct rt_bytes){0};
	if (has_tag && tag.size == 0 && (cursor->leniency & AC_LENIENT_MISSING) != 0) {
		/* Accept the value without its tag: the worker may choose the variant by another
		 * field. */
		(void)cursor_value(cursor);
		return true;
	}
	uint32_t tried = 0;
	for (uint32_t i = 0; i < shape->count && cursor->steps-- > 0; i++) {
		if (shape_may_match(cursor, shape, i, next, tag)) {
			if (shape_check(cursor, &shape->parts[i])) {
				return true;
			}
			tried++;
			cursor->steps -= cursor->at - begin;
			cursor->at = begin;
		}
	}
	if (has_tag && tried == 0) {
		return shape_fail(cursor, tag.size > 0 ? AC_MISMATCH_TAG : AC_MISMATCH_MISSING,
			       shape, tag) ||
		       shape_within(cursor, AC_FORM_SHAPE, shape->tag->name, 0);
	}
	/* If the value was tried against only one alternative of the union, report why it does not
	 * match that alternative, instead of "no choice matches". */
	const struct rt_bytes value = cursor_value(cursor);
	return !(tried == 1 && cursor->why->depth > 0) &&
	       shape_fail(cursor, AC_MISMATCH_TYPE, shape, value);
}

static bool shape_check_parts(struct cursor *cursor, const struct ac_shape *shape)
{
	if (cursor_peek(cursor) != (shape->kind == AC_FORM_LIST ? '[' : '{') ||
		cursor->depth == PR_DEPTH_MAX) {
		return shape_fail(cursor, AC_MISMATCH_TYPE, shape, cursor_value(cursor));
	}
	cursor->at++;
	cursor->depth++;
	const bool good = shape->kind == AC_FORM_SHAPE  ? shape_check_object(cursor, shape)
			  : shape->kind == AC_FORM_LIST ? shape_check_list(cursor, shape)
							: shape_check_map(cursor, shape);
	cursor->depth--;
	return good;
}

static bool shape_check(struct cursor *cursor, const struct ac_shape *shape)
{
	if (shape->kind == AC_FORM_ANY || (shape->nullable && cursor_peek(cursor) == 'n')) {
		(void)cursor_value(cursor);
		return true;
	}
	if (shape->kind == AC_FORM_CONSTANTS) {
		const struct rt_bytes value = cursor_value(cursor);
		return shape_is_constant(cursor, shape, value, false) ||
		       shape_fail(cursor, AC_MISMATCH_TYPE, shape, value);
	}
	return shape->kind == AC_FORM_SCALAR  ? shape_check_scalar(cursor, shape)
	       : shape->kind == AC_FORM_UNION ? shape_check_union(cursor, shape)
					      : shape_check_parts(cursor, shape);
}

/* ---- messages ---- */
static rt_err shapes_check_message(struct cursor cursor, const struct ac_shape *shape,
	struct rt_bytes payload, struct rt_errinfo *info)
{
	struct ac_mismatch why;
	const int64_t steps = ((int64_t)payload.size + 64) * STEPS_PER_BYTE;
	cursor.at = payload.data;
	cursor.end = payload.data + payload.size;
	cursor.steps = steps < STEPS_MAX ? steps : STEPS_MAX;
	cursor.why = &why;
	why.depth = 0;
	return shape->kind == AC_FORM_ANY || shape_check(&cursor, shape) || cursor.steps <= 0
		       ? RT_OK
		       : ac_mismatch_describe(&why, !cursor.is_event, info);
}

rt_err ac_shapes_check_call(const struct ac_type *type, const struct ac_message *message,
	uint32_t leniency, struct rt_errinfo *info)
{
	const int index =
		type->shapes != NULL ? ac_schema_index(type, message->kind, message->name) : -1;
	return index < 0 ? RT_OK
			 : shapes_check_message((struct cursor){.leniency = leniency},
				   &type->shapes->messages[message->kind][index], message->payload,
				   info);
}

rt_err ac_shapes_check_event(const struct ac_type *type, uint32_t index, struct rt_bytes payload,
	struct rt_errinfo *info)
{
	return type->shapes == NULL
		       ? RT_OK
		       : shapes_check_message((struct cursor){.is_event = true},
				 &type->shapes->messages[AC_MESSAGE_EVENT][index], payload, info);
}
