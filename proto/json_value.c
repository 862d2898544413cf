#include "proto/json_value.h"

#include "proto/json_load.h"
#include "runtime/base/assert.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

#define WHOLE_MAX 9007199254740992.0 /* 2^53 */

static uint64_t json_value_hash_real(double real)
{
	bool whole = real > -WHOLE_MAX && real < WHOLE_MAX && (double)(int64_t)real == real;
	return whole ? rt_hash_mix((uint64_t)(int64_t)real) : rt_hash(&real, sizeof(real));
}

/* Hashes are stored with commands: what this gives for a value must never change. */
/* NOLINTNEXTLINE(misc-no-recursion): PR_DEPTH_MAX deep */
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

rt_err pr_json_take_object(
	struct rt_arena *arena, struct rt_bytes *text, uint64_t *out_hash, struct rt_errinfo *info)
{
	json_t *value = NULL;
	RT_TRY(pr_json_load(*text, &value, info));
	bool object = json_is_object(value);
	*out_hash = json_value_hash(value);
	json_decref(value);
	if (!object) {
		return rt_errinfo_set(info, RT_E_INVAL, "payload: expected a JSON object");
	}
	if (rt_text_order(*text) != RT_TEXT_BYTES) {
		*text = pr_json_from_utf16(
			*text, RT_MUST(rt_arena_alloc(arena, PR_JSON_ROOM(*text))));
	}
	*text = rt_text_trim(rt_text_body(*text));
	*text = text->size == 0 ? rt_bytes_str("{}") : *text;
	return RT_OK;
}

rt_err pr_json_make_line(struct rt_bytes *text, struct rt_errinfo *info)
{
	json_error_t why;
	if (!pr_json_is_shallow(*text)) {
		return rt_errinfo_set(info, RT_E_INVAL, "nested deeper than %u", PR_DEPTH_MAX);
	}
	json_t *value = json_loadb(text->size == 0 ? "" : (const char *)text->data, text->size,
		JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, &why);
	if (value == NULL) {
		/* jansson's own text would quote a payload in the log. */
		return rt_errinfo_set(info, RT_E_INVAL, "not JSON at byte %d", why.position);
	}
	json_decref(value);
	*text = rt_text_trim(*text);
	uint8_t *bytes = (uint8_t *)(uintptr_t)text->data;
	for (size_t i = 0; i < text->size; i++) {
		bytes[i] = bytes[i] < ' ' ? ' ' : bytes[i];
	}
	return RT_OK;
}
