/*
 * json_load.c - parses JSON with jansson, after handling byte order marks and checking the depth.
 * Flat objects take the fast path of json_flat.h instead.
 */
#include "proto/json_load.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/json_flat.h"
#include "proto/utf8.h"
#include "runtime/base/text.h"

#define PATH_BYTES 192u

/* Checks the depth before jansson parses the text, because jansson recurses up to 2,048 levels,
 * which is too deep for a thread's stack. */
bool pr_json_is_shallow(struct rt_bytes json)
{
	uint32_t depth = 0;
	bool quoted = false;
	for (size_t i = 0; i < json.size; i++) {
		uint8_t byte = json.data[i];
		if (quoted) {
			i += byte == '\\';
			quoted = byte != '"';
		} else if (byte == '"') {
			quoted = true;
		} else if (byte == '{' || byte == '[') {
			if (++depth > PR_DEPTH_MAX) {
				return false;
			}
		} else if (byte == '}' || byte == ']') {
			depth -= depth > 0;
		}
	}
	return true;
}

/* ---- errors that name a field -------------------------------------------------------------- */

/* A location in JSON text, as the names of the enclosing members. */
struct place {
	struct rt_bytes names[PR_DEPTH_MAX + 1]; /* empty for an array level */
	uint32_t depth;
	size_t value; /* the offset at which the last value began */
};

/* Finds the location of offset `end`. The text before `end` must be a prefix of valid JSON. */
static void find_place(struct rt_bytes json, size_t end, struct place *out)
{
	struct rt_bytes text = {0};
	*out = (struct place){0};
	for (size_t i = 0; i < end; i++) {
		uint8_t byte = json.data[i];
		if (byte == '"') {
			size_t begin = ++i;
			for (; i < end && json.data[i] != '"'; i++) {
				i += json.data[i] == '\\';
			}
			text = rt_bytes_of(json.data + begin, i < end ? i - begin : 0);
		} else if (byte == '{' || byte == '[') {
			out->names[++out->depth] = (struct rt_bytes){0};
			out->value = i + 1;
		} else if (byte == '}' || byte == ']') {
			out->depth -= out->depth > 0;
		} else if (byte == ':') {
			out->names[out->depth] = text;
			out->value = i + 1;
		} else if (byte == ',' && i + 1 < end) {
			out->value = i + 1;
		}
	}
}

static size_t run_of(struct rt_bytes json, size_t at, const char *bytes)
{
	size_t end = at;
	while (end < json.size && json.data[end] != 0 && strchr(bytes, json.data[end]) != NULL) {
		end++;
	}
	return end - at;
}

/* Writes the outermost `levels` field names and `problem` to `info`, and returns RT_E_INVAL. */
static rt_err refuse_at(
	const struct place *place, uint32_t levels, const char *problem, struct rt_errinfo *info)
{
	char path[PATH_BYTES] = "";
	size_t size = 0;
	for (uint32_t i = 1; i <= levels && size < sizeof(path); i++) {
		struct rt_bytes name = place->names[i];
		if (name.size > 0) {
			size += (size_t)snprintf(path + size, sizeof(path) - size, "%s%.*s",
				size > 0 ? "." : "", (int)(name.size < 60 ? name.size : 60),
				(const char *)name.data);
		}
	}
	pr_utf8_sanitize(path, strlen(path));
	return rt_errinfo_set(info, RT_E_INVAL, "%s%s%s%s", size > 0 ? "field " : "", path,
		size > 0 ? ": " : "", problem);
}

static rt_err refuse_number(struct rt_bytes json, size_t end, struct rt_errinfo *info)
{
	struct place place;
	char problem[200];
	find_place(json, end, &place);
	size_t begin = place.value + run_of(json, place.value, " \t\r\n");
	size_t digits = run_of(json, begin, "+-.0123456789eE");
	bool whole = run_of(json, begin, "0123456789") == digits;
	snprintf(problem, sizeof(problem), "expected a number in range, found %.*s%s",
		(int)(digits < 60 ? digits : 60), (const char *)json.data + begin,
		whole ? "; write an unsigned integer of 2^63 or more as a string, and a float with "
			"an exponent"
		      : "");
	return refuse_at(&place, place.depth, problem, info);
}

rt_err pr_json_check_nul(struct rt_bytes json, enum pr_json_nul where, struct rt_errinfo *info)
{
	if (json.size == 0 || memchr(json.data, '\\', json.size) == NULL) {
		return RT_OK;
	}
	for (size_t i = 0; i < json.size; i++) {
		if (json.data[i] != '"') {
			continue;
		}
		const size_t begin = i;
		bool has_nul = false;
		for (i++; i < json.size && json.data[i] != '"'; i++) {
			has_nul |= json.size - i >= 6 && memcmp(json.data + i, "\\u0000", 6) == 0;
			i += json.data[i] == '\\';
		}
		const bool is_key =
			has_nul && run_of(json, i + 1 + run_of(json, i + 1, " \t\r\n"), ":") > 0;
		if ((where == PR_NUL_IN_KEYS ? is_key : has_nul) && pr_json_is_shallow(json)) {
			struct place place;
			find_place(json, begin, &place);
			const uint32_t levels = place.depth - (is_key && place.depth > 0);
			return refuse_at(&place, where == PR_NUL_IN_KEYS && levels > 1 ? 1 : levels,
				is_key ? "a key has a NUL (\\u0000)" : "text has a NUL (\\u0000)",
				info);
		}
	}
	return RT_OK;
}

/* ---- the text ------------------------------------------------------------------------------ */

static rt_err load_json(struct rt_bytes text, bool is_wide, json_t **out, struct rt_errinfo *info)
{
	json_error_t why;
	text = rt_text_strip_bom(text);
	*out = pr_json_flat_load(text);
	if (*out != NULL) {
		return RT_OK;
	}
	if (!pr_json_is_shallow(text)) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "JSON is nested deeper than %u levels", PR_DEPTH_MAX);
	}
	bool empty = text.size == 0;
	const size_t flags = JSON_REJECT_DUPLICATES | JSON_DECODE_ANY | JSON_ALLOW_NUL;
	*out = json_loadb(
		empty ? "{}" : (const char *)text.data, empty ? 2 : text.size, flags, &why);
	if (*out == NULL && is_wide && json_error_code(&why) == json_error_numeric_overflow) {
		*out = json_loadb(
			rt_bytes_chars(text), text.size, flags | JSON_DECODE_INT_AS_REAL, &why);
	}
	if (*out != NULL) {
		return RT_OK;
	}
	if (json_error_code(&why) == json_error_numeric_overflow) {
		return refuse_number(text, (size_t)why.position, info);
	}
	if (json_error_code(&why) == json_error_null_byte_in_key) {
		RT_TRY(pr_json_check_nul(text, PR_NUL_IN_KEYS, info));
	}
	return rt_errinfo_set(info, RT_E_INVAL, "not JSON: %s at byte %d", why.text, why.position);
}

struct rt_bytes pr_json_from_utf16(struct rt_bytes text, char *capacity)
{
	enum rt_text_encoding order = rt_text_encoding(text);
	return rt_bytes_of(capacity, rt_text_utf16_decode(&text, order, capacity));
}

static rt_err load_encoded(
	struct rt_bytes text, bool is_wide, json_t **out, struct rt_errinfo *info)
{
	enum rt_text_encoding order = rt_text_encoding(text);
	if (text.size > PR_JSON_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the JSON text has %zu bytes, but may have at most %zu", text.size,
			PR_JSON_MAX);
	}
	if (order == RT_TEXT_NOT_UTF16) {
		return load_json(text, is_wide, out, info);
	}
	char *copy = malloc(PR_JSON_UTF8_CAPACITY(text));
	if (copy == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "out of memory");
	}
	rt_err err = load_json(pr_json_from_utf16(text, copy), is_wide, out, info);
	free(copy);
	return err;
}

rt_err pr_json_load(struct rt_bytes text, json_t **out, struct rt_errinfo *info)
{
	return load_encoded(text, false, out, info);
}

rt_err pr_json_load_wide(struct rt_bytes text, json_t **out, struct rt_errinfo *info)
{
	return load_encoded(text, true, out, info);
}
