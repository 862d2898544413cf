/* metadata.c - parses and encodes the metadata of a command. */
#include "proto/metadata.h"

#include <stdio.h>
#include <troupe/metadata.h>

#include "proto/utf8.h"
#include "runtime/base/text.h"

_Static_assert(TROUPE_METADATA_SIZE >= PR_METADATA_MAX, "a value is shorter than its object");

#define KEY_CHARS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_.-"

struct scan {
	struct rt_bytes text;
	size_t at;
};

/* Returns the byte at the cursor, or 0 at the end. */
static uint8_t scan_peek(const struct scan *scan)
{
	return scan->at < scan->text.size ? scan->text.data[scan->at] : 0;
}

static bool scan_take(struct scan *scan, char wanted)
{
	bool found = scan_peek(scan) == (uint8_t)wanted;
	scan->at += found;
	return found;
}

static void scan_skip(struct scan *scan, const char *chars)
{
	while (scan_peek(scan) != 0 && strchr(chars, scan_peek(scan)) != NULL) {
		scan->at++;
	}
}

/* Like scan_take, after any whitespace. */
static bool scan_token(struct scan *scan, char wanted)
{
	scan_skip(scan, " \t\r\n");
	return scan_take(scan, wanted);
}

/* Reads the four digits of a \u escape. Returns 0 if they are malformed. */
static uint32_t scan_hex(struct scan *scan)
{
	uint32_t code = 0;
	for (int i = 0; i < 4; i++, scan->at++) {
		uint32_t digit = (uint32_t)scan_peek(scan) - '0';
		uint32_t letter = ((uint32_t)scan_peek(scan) | 0x20u) - 'a';
		if (digit > 9 && letter > 5) {
			return 0;
		}
		code = code << 4 | (digit <= 9 ? digit : letter + 10);
	}
	return code;
}

/* Reads an escape after its backslash, and returns the code point. Returns 0 for NUL, for half of a
 * surrogate pair, and if the escape is malformed. */
static uint32_t scan_escape(struct scan *scan)
{
	static const char names[] = "\"\\/bfnrt", codes[] = "\"\\/\b\f\n\r\t";
	for (size_t i = 0; i < sizeof(names) - 1; i++) {
		if (scan_take(scan, names[i])) {
			return (uint32_t)codes[i];
		}
	}
	uint32_t code = scan_take(scan, 'u') ? scan_hex(scan) : 0;
	if (code < 0xd800 || code > 0xdfff) {
		return code;
	}
	uint32_t low = scan_take(scan, '\\') && scan_take(scan, 'u') ? scan_hex(scan) : 0;
	return code < 0xdc00 && low >= 0xdc00 && low <= 0xdfff
		       ? 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00)
		       : 0;
}

/* Reads a string after its opening quote. Returns NULL, or what is wrong with the string. */
static const char *scan_value(struct scan *scan, struct rt_bytes *out)
{
	size_t start = scan->at;
	while (!scan_take(scan, '"')) {
		if (scan->at == scan->text.size) {
			return "has no closing quote";
		}
		if (scan_peek(scan) < ' ') {
			return "has a control character that is not escaped";
		}
		if (!scan_take(scan, '\\')) {
			scan->at++;
		} else if (scan_escape(scan) == 0) {
			return "has \\u0000, half of a surrogate pair, or a malformed escape";
		}
	}
	*out = rt_bytes_of(scan->text.data + start, scan->at - 1 - start);
	return pr_utf8_valid(*out) ? NULL : "is not UTF-8";
}

static rt_err scan_expected(const struct scan *scan, const char *what, struct rt_errinfo *info)
{
	return rt_errinfo_set(info, RT_E_INVAL,
		"must be a JSON object of strings, such as {\"user\":\"ann\"}: expected %s at byte "
		"%zu",
		what, scan->at + 1);
}

static rt_err scan_member(struct scan *scan, struct pr_metadata *out, struct rt_errinfo *info)
{
	if (!scan_token(scan, '"')) {
		return scan_expected(scan, "a key in double quotes", info);
	}
	if (out->count == PR_METADATA_KEYS_MAX) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "has more than %u keys", PR_METADATA_KEYS_MAX);
	}
	size_t start = scan->at;
	scan_skip(scan, KEY_CHARS);
	const struct rt_bytes key = rt_bytes_of(scan->text.data + start, scan->at - start);
	if (key.size == 0 || key.size > PR_METADATA_KEY_MAX || !scan_take(scan, '"')) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"key number %u must have 1 to %u of the characters A-Z a-z 0-9 _ . -",
			out->count + 1, PR_METADATA_KEY_MAX);
	}
	for (uint32_t i = 0; i < out->count; i++) {
		if (rt_bytes_equal(out->keys[i], key)) {
			return rt_errinfo_set(info, RT_E_INVAL, "the key \"%.*s\" occurs twice",
				RT_BYTES_ARG(key));
		}
	}
	if (!scan_token(scan, ':')) {
		return scan_expected(scan, "':'", info);
	}
	const char *wrong = scan_token(scan, '"') ? scan_value(scan, &out->values[out->count])
						  : "is not a string";
	if (wrong != NULL) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "the value of \"%.*s\" %s", RT_BYTES_ARG(key), wrong);
	}
	out->keys[out->count++] = key;
	return RT_OK;
}

rt_err pr_metadata_parse(struct rt_bytes text, struct pr_metadata *out, struct rt_errinfo *info)
{
	struct scan scan = {.text = text};
	out->count = 0;
	if (text.size == 0) {
		return RT_OK;
	}
	if (text.size > PR_METADATA_MAX) {
		return rt_errinfo_set(
			info, RT_E_TOOLARGE, "has more than %u bytes as JSON", PR_METADATA_MAX);
	}
	if (!scan_token(&scan, '{')) {
		return scan_expected(&scan, "'{'", info);
	}
	while (!scan_token(&scan, '}')) {
		if (out->count > 0 && !scan_take(&scan, ',')) {
			return scan_expected(&scan, "',' or '}'", info);
		}
		RT_TRY(scan_member(&scan, out, info));
	}
	scan_skip(&scan, " \t\r\n");
	return scan.at == text.size ? RT_OK : scan_expected(&scan, "the end", info);
}

/* The symbol is weak because libtroupe.a and libtroupe-given.a both contain it, and a test program
 * may link both. */
__attribute__((weak)) const char *troupe_metadata(
	const char *metadata, const char *key, char value[TROUPE_METADATA_SIZE])
{
	struct pr_metadata all;
	if (metadata == NULL || pr_metadata_parse(rt_bytes_str(metadata), &all, NULL) != RT_OK) {
		return NULL;
	}
	for (uint32_t i = 0; i < all.count; i++) {
		if (!rt_bytes_is(all.keys[i], key)) {
			continue;
		}
		char *at = value;
		for (struct scan scan = {.text = all.values[i]}; scan.at < scan.text.size;) {
			if (scan_take(&scan, '\\')) {
				at += rt_text_put_utf8(at, scan_escape(&scan));
			} else {
				*at++ = (char)scan.text.data[scan.at++];
			}
		}
		*at = '\0';
		return value;
	}
	return NULL;
}

/* Appends as much of `text` as fits, and returns the new size. */
static size_t metadata_add(uint8_t *room, size_t size, const char *text)
{
	for (; *text != '\0' && size < PR_METADATA_BYTES; text++) {
		room[size++] = (uint8_t)*text;
	}
	return size;
}

static size_t metadata_add_string(uint8_t *room, size_t size, const char *text)
{
	size = metadata_add(room, size, "\"");
	for (; *text != '\0' && size < PR_METADATA_BYTES; text++) {
		char piece[8] = {'\\', *text};
		bool control = (uint8_t)*text < ' ';
		if (control) {
			snprintf(piece, sizeof(piece), "\\u%04x", (uint8_t)*text);
		}
		size = metadata_add(
			room, size, control || *text == '"' || *text == '\\' ? piece : piece + 1);
	}
	return metadata_add(room, size, "\"");
}

struct rt_bytes pr_metadata_encode(const char *const *pairs, uint8_t room[PR_METADATA_BYTES])
{
	size_t size = 0;
	for (; pairs != NULL && pairs[0] != NULL; pairs += 2) {
		size = metadata_add(room, size, size == 0 ? "{" : ",");
		size = metadata_add(room, metadata_add_string(room, size, pairs[0]), ":");
		if (pairs[1] == NULL) {
			/* The key has no value. Write null, so that pr_metadata_parse reports the
			 * key. */
			size = metadata_add(room, size, "null");
			break;
		}
		size = metadata_add_string(room, size, pairs[1]);
	}
	return rt_bytes_of(room, size == 0 ? 0 : metadata_add(room, size, "}"));
}
