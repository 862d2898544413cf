/* json_flat.c - parses a flat JSON object whose strings are ASCII without escapes. */
#include "proto/json_flat.h"

#include <string.h>

#define NAME_BYTES 64u
#define DIGITS_MAX 18 /* this many digits always fit into a json_int_t */

struct flat_cursor {
	const uint8_t *at, *end;
};

static void flat_skip_space(struct flat_cursor *in)
{
	while (in->at < in->end &&
		(*in->at == ' ' || *in->at == '\n' || *in->at == '\r' || *in->at == '\t')) {
		in->at++;
	}
}

/* Skips white space, and then the token if it comes next. */
static bool flat_take(struct flat_cursor *in, const char *token)
{
	const size_t size = strlen(token);
	flat_skip_space(in);
	const bool found = (size_t)(in->end - in->at) >= size && memcmp(in->at, token, size) == 0;
	in->at += found ? size : 0;
	return found;
}

/* Reads the rest of a string, after its opening quote. */
static bool flat_string(struct flat_cursor *in, struct rt_bytes *out)
{
	const uint8_t *quote = memchr(in->at, '"', (size_t)(in->end - in->at));
	if (quote == NULL) {
		return false;
	}
	bool plain = true;
	const uint8_t *at = in->at;
	while (quote - at >= 8 && pr_json_word_is_plain(at)) {
		at += 8;
	}
	for (; at < quote; at++) {
		plain &= (*at >= ' ') & (*at < 0x80) & (*at != '\\');
	}
	*out = rt_bytes_of(in->at, (size_t)(quote - in->at));
	in->at = quote + 1;
	return plain;
}

/* Reads an integer. A fraction, an exponent or digits beyond DIGITS_MAX stay unread, which makes
 * this fast parser give up on the text. */
static json_t *flat_integer(struct flat_cursor *in)
{
	const bool negative = flat_take(in, "-");
	const uint8_t *first = in->at;
	json_int_t value = 0;
	while (in->at < in->end && in->at - first < DIGITS_MAX && *in->at >= '0' &&
		*in->at <= '9') {
		value = 10 * value + (*in->at++ - '0');
	}
	if (in->at == first || (*first == '0' && in->at - first > 1)) {
		return NULL;
	}
	return json_integer(negative ? -value : value);
}

static json_t *flat_value(struct flat_cursor *in)
{
	struct rt_bytes string;
	if (flat_take(in, "\"")) {
		return flat_string(in, &string)
			       ? json_stringn_nocheck((const char *)string.data, string.size)
			       : NULL;
	}
	if (flat_take(in, "true")) {
		return json_true();
	}
	if (flat_take(in, "false")) {
		return json_false();
	}
	return flat_take(in, "null") ? json_null() : flat_integer(in);
}

static bool flat_member(struct flat_cursor *in, json_t *object)
{
	struct rt_bytes name;
	char key[NAME_BYTES];
	if (!flat_take(in, "\"") || !flat_string(in, &name) || name.size >= sizeof(key) ||
		!flat_take(in, ":")) {
		return false;
	}
	memcpy(key, name.data, name.size);
	key[name.size] = '\0';
	/* jansson rejects a NULL value. A duplicate key is detected because it adds no member. */
	const size_t members = json_object_size(object);
	return json_object_set_new_nocheck(object, key, flat_value(in)) == 0 &&
	       json_object_size(object) > members;
}

json_t *pr_json_flat_load(struct rt_bytes text)
{
	if (text.size == 0) {
		return NULL;
	}
	struct flat_cursor in = {text.data, text.data + text.size};
	json_t *object = flat_take(&in, "{") ? json_object() : NULL;
	bool good = object != NULL && flat_member(&in, object);
	while (good && flat_take(&in, ",")) {
		good = flat_member(&in, object);
	}
	good = good && flat_take(&in, "}");
	flat_skip_space(&in);
	if (!good || in.at != in.end) {
		json_decref(object);
		return NULL;
	}
	return object;
}
