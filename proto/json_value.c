/* json_value.c - validates, hashes and normalizes JSON that has no descriptor. */
#include "proto/json_value.h"

#include "proto/json_flat.h"
#include "proto/json_load.h"
#include "proto/utf8.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

#define WHOLE_MAX    9007199254740992.0 /* 2^53 */
#define PLAIN_KEYS   32u
/* the longest number, including sign and point, that the scanner for plain JSON (see below)
 * accepts */
#define PLAIN_DIGITS 18

static uint64_t json_value_hash_real(double real)
{
	bool whole = real > -WHOLE_MAX && real < WHOLE_MAX && (double)(int64_t)real == real;
	return whole ? rt_hash_mix((uint64_t)(int64_t)real) : rt_hash(&real, sizeof(real));
}

/* These hashes are stored with commands, so the hash of a value must never change. */
static uint64_t json_value_hash(json_t *value)
{
	uint64_t hash = json_is_object(value) ? '{' : '[';
	switch (json_typeof(value)) {
	case JSON_OBJECT:
		for (void *at = json_object_iter(value); at != NULL;
			at = json_object_iter_next(value, at)) {
			const char *key = json_object_iter_key(at);
			hash += rt_hash_mix(rt_hash(key, strlen(key)) * 31 +
					    json_value_hash(json_object_iter_value(at)));
		}
		return hash;
	case JSON_ARRAY:
		for (size_t i = 0; i < json_array_size(value); i++) {
			hash = rt_hash_mix(hash * 31 + json_value_hash(json_array_get(value, i)));
		}
		return hash;
	case JSON_STRING:
		return rt_hash(json_string_value(value), json_string_length(value)) + '"';
	case JSON_INTEGER:
		return rt_hash_mix((uint64_t)json_integer_value(value));
	case JSON_REAL:
		return json_value_hash_real(json_real_value(value));
	case JSON_NULL:
		return 'n';
	default:
		return json_is_true(value) ? 't' : 'f';
	}
}

/* ---- plain JSON ----
 * Building jansson trees for the command, event and reply would cost more than the rest of a
 * command. Most JSON is plain: it has no escapes, exponents or objects with many keys. These
 * functions validate and hash it in place. If they return false, jansson decides and reports
 * errors. */
struct plain {
	const uint8_t *at, *end;
};

static bool plain_take(struct plain *scan, const char *word)
{
	while (scan->at < scan->end && *scan->at == ' ') {
		scan->at++;
	}
	const uint8_t *at = scan->at;
	for (; *word != '\0'; word++, at++) {
		if (at == scan->end || *at != (uint8_t)*word) {
			return false;
		}
	}
	scan->at = at;
	return true;
}

/* Reads and hashes a string, starting after its opening quote. */
static bool plain_text(struct plain *scan, uint64_t *hash)
{
	const uint8_t *begin = scan->at, *at = begin;
	unsigned bits = 0;
	while (scan->end - at >= 8 && pr_json_word_is_plain(at)) {
		at += 8;
	}
	while (at < scan->end && *at != '"' && *at != '\\' && *at >= ' ') {
		bits |= *at++;
	}
	struct rt_bytes text = rt_bytes_of(begin, (size_t)(at - begin));
	*hash = rt_hash(text.data, text.size);
	scan->at = at;
	return plain_take(scan, "\"") && (bits < 0x80 || pr_utf8_valid(text));
}

static size_t plain_digits(struct plain *scan, uint64_t *value)
{
	const uint8_t *begin = scan->at;
	for (; scan->at < scan->end && *scan->at >= '0' && *scan->at <= '9'; scan->at++) {
		*value = *value * 10 + (uint64_t)(*scan->at - '0');
	}
	return (size_t)(scan->at - begin);
}

static bool plain_number(struct plain *scan, uint64_t *hash)
{
	const uint8_t *begin = scan->at;
	bool negative = plain_take(scan, "-");
	uint64_t value = 0;
	size_t digits = plain_digits(scan, &value);
	bool real = scan->at < scan->end && *scan->at == '.';
	scan->at += real;
	if (digits == 0 || (digits > 1 && begin[negative] == '0') ||
		(real && plain_digits(scan, &value) == 0) || scan->at - begin > PLAIN_DIGITS) {
		return false;
	}
	char text[PLAIN_DIGITS + 1] = "";
	memcpy(text, begin, (size_t)(scan->at - begin));
	*hash = real ? json_value_hash_real(strtod(text, NULL))
		     : rt_hash_mix(negative ? -value : value);
	return true;
}

static bool plain_value(struct plain *scan, uint32_t depth, uint64_t *hash);

static bool plain_object(struct plain *scan, uint32_t depth, uint64_t *hash)
{
	uint64_t keys[PLAIN_KEYS], value;
	*hash = '{';
	for (uint32_t count = 0; !plain_take(scan, "}"); count++) {
		if (count == PLAIN_KEYS || (count > 0 && !plain_take(scan, ",")) ||
			!plain_take(scan, "\"") || !plain_text(scan, &keys[count]) ||
			!plain_take(scan, ":") || !plain_value(scan, depth, &value)) {
			return false;
		}
		for (uint32_t i = 0; i < count; i++) {
			if (keys[i] == keys[count]) {
				return false;
			}
		}
		*hash += rt_hash_mix(keys[count] * 31 + value);
	}
	return true;
}

static bool plain_list(struct plain *scan, uint32_t depth, uint64_t *hash)
{
	uint64_t value;
	*hash = '[';
	for (bool first = true; !plain_take(scan, "]"); first = false) {
		if ((!first && !plain_take(scan, ",")) || !plain_value(scan, depth, &value)) {
			return false;
		}
		*hash = rt_hash_mix(*hash * 31 + value);
	}
	return true;
}

static bool plain_value(struct plain *scan, uint32_t depth, uint64_t *hash)
{
	if (plain_take(scan, "\"")) {
		bool good = plain_text(scan, hash);
		*hash += '"';
		return good;
	}
	if (depth < PR_DEPTH_MAX && plain_take(scan, "{")) {
		return plain_object(scan, depth + 1, hash);
	}
	if (depth < PR_DEPTH_MAX && plain_take(scan, "[")) {
		return plain_list(scan, depth + 1, hash);
	}
	*hash = scan->at < scan->end ? *scan->at : 0;
	return plain_take(scan, "true") || plain_take(scan, "false") || plain_take(scan, "null") ||
	       plain_number(scan, hash);
}

/* Returns true if the fast path can validate and hash the text: JSON without escapes, exponents,
 * objects with many keys, or whitespace around it. */
static bool json_value_is_plain(struct rt_bytes text, uint64_t *hash)
{
	if (text.size == 0 || text.data[0] == ' ') {
		return false;
	}
	struct plain scan = {text.data, text.data + text.size};
	return plain_value(&scan, 0, hash) && scan.at == scan.end;
}

/* ---- any JSON ---- */
rt_err pr_json_take_object(
	struct rt_arena *arena, struct rt_bytes *text, uint64_t *out_hash, struct rt_errinfo *info)
{
	json_t *value = NULL;
	if (json_value_is_plain(*text, out_hash) && text->data[0] == '{') {
		return RT_OK;
	}
	RT_TRY(pr_json_load_wide(*text, &value, info));
	bool object = json_is_object(value);
	*out_hash = json_value_hash(value);
	json_decref(value);
	if (!object) {
		return rt_errinfo_set(info, RT_E_INVAL, "payload: expected a JSON object");
	}
	if (rt_text_encoding(*text) != RT_TEXT_NOT_UTF16) {
		*text = pr_json_from_utf16(
			*text, RT_MUST(rt_arena_alloc(arena, PR_JSON_UTF8_CAPACITY(*text))));
	}
	*text = rt_text_trim(rt_text_strip_bom(*text));
	*text = text->size == 0 ? rt_bytes_str("{}") : *text;
	return RT_OK;
}

rt_err pr_json_make_line(struct rt_bytes *text, struct rt_errinfo *info)
{
	json_error_t why;
	uint64_t hash;
	if (json_value_is_plain(*text, &hash)) {
		return RT_OK;
	}
	if (!pr_json_is_shallow(*text)) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "JSON is nested deeper than %u levels", PR_DEPTH_MAX);
	}
	json_t *value = json_loadb(text->size == 0 ? "" : (const char *)text->data, text->size,
		JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, &why);
	if (value == NULL) {
		/* jansson's error text is not used, since it would quote the payload in the log. */
		return rt_errinfo_set(info, RT_E_INVAL, "%s at byte %d",
			json_error_code(&why) == json_error_null_byte_in_key
				? "a key has a NUL (\\u0000)"
				: "not JSON",
			why.position);
	}
	json_decref(value);
	*text = rt_text_trim(*text);
	uint8_t *bytes = (uint8_t *)(uintptr_t)text->data;
	for (size_t i = 0; i < text->size; i++) {
		bytes[i] = bytes[i] < ' ' ? ' ' : bytes[i];
	}
	return RT_OK;
}
