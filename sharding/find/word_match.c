/* word_match.c - parses the words of a search, and matches them against an event's stored bytes and
 * its JSON. */
#include "sharding/find/word_match.h"

#include <errno.h>
#include <locale.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>
#include <wctype.h>

#include "actors/catalog/catalog.h"
#include "actors/entity/page.h"
#include "proto/wire.h"
#include "runtime/base/array.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

#define KINDS          64u
#define KIND_FIELDS    256u /* maximum fields examined in an event type, including nested fields */
#define EXCERPT_BYTES  240u
#define EXCERPT_BEFORE 60u
#define NUMBER_CHARS   40u

/* One word of the search. A set of words is a bit mask, with one bit for each word. */
struct word {
	struct rt_bytes text; /* case-folded */
	bool whole, fraction; /* the word is an integer, or a decimal fraction */
	double value;
	uint8_t packed[3][10]; /* the integer's protobuf encodings: varint, zigzag, fixed */
	size_t packed_size[3];
};

/* Caches, for one event type, which search words can match regardless of an event's stored
 * bytes. */
struct kind {
	uint64_t hash;
	uint32_t named; /* one bit for each search word that occurs in the event's name */
	/* Bits of the search words that may occur in the event's JSON although they do not occur in
	 * its stored bytes. */
	uint32_t hidden;
};

struct buffer {
	uint8_t *data;
	size_t cap;
};

struct sh_words {
	struct word at[SH_WORDS_MAX];
	uint32_t count, all, numbers, fractions;
	uint8_t texts[SH_WORDS_BYTES];
	struct kind kinds[KINDS];
	struct buffer folded, plain;
	struct pr_buffer json;
};

static uint8_t *words_room(struct buffer *buffer, size_t size)
{
	RT_ARRAY_GROW(buffer->data, buffer->cap, size + 1);
	return buffer->data;
}

/* ---- letter case ---- */
static locale_t words_locale; /* 0 if the system lacks C.UTF-8; then only ASCII is folded */

static void words_find_locale(void)
{
	words_locale = newlocale(LC_CTYPE_MASK, "C.UTF-8", (locale_t)0);
}

/* Converts a UTF-8 letter of two or three bytes to lower case, unless that changes its length. */
static void words_fold_char(uint8_t *at, size_t left)
{
	size_t size = at[0] < 0xe0 ? 2 : 3;
	uint32_t code = at[0] & (size == 2 ? 0x1fu : 0x0fu);
	uint8_t small[4];
	for (size_t i = 1; i < size; i++) {
		if (i >= left || (at[i] & 0xc0) != 0x80) {
			return;
		}
		code = code << 6 | (at[i] & 0x3fu);
	}
	if (rt_text_put_utf8(small, towlower_l(towupper_l(code, words_locale), words_locale)) ==
		size) {
		memcpy(at, small, size);
	}
}

/* Writes the case-folded text to `out`. Bytes that are not valid UTF-8 stay unchanged. */
static struct rt_bytes words_fold(struct rt_bytes text, uint8_t *out)
{
	uint8_t leads = 0;
	for (size_t i = 0; i < text.size; i++) {
		uint8_t byte = text.data[i];
		out[i] = (uint8_t)(byte - 'A') < 26 ? byte | 0x20 : byte;
		leads |= byte >= 0xc2;
	}
	for (size_t i = 0; leads != 0 && words_locale != (locale_t)0 && i < text.size; i++) {
		if (out[i] >= 0xc2 && out[i] < 0xf0) {
			words_fold_char(out + i, text.size - i);
		}
	}
	return rt_bytes_of(out, text.size);
}

/* Returns which of the search words in `wanted` occur in the text. In `wanted` and in the result,
 * bit i stands for words->at[i]. *out_at becomes the byte offset of one match. */
static uint32_t words_in(
	struct sh_words *words, uint32_t wanted, struct rt_bytes text, size_t *out_at)
{
	uint32_t found = 0;
	text = words_fold(text, words_room(&words->folded, text.size));
	for (uint32_t i = 0; i < words->count; i++) {
		const struct rt_bytes *word = &words->at[i].text;
		const uint8_t *at = (wanted >> i & 1) == 0 || word->size > text.size
					    ? NULL
					    : memmem(text.data, text.size, word->data, word->size);
		if (at != NULL) {
			found |= 1u << i;
			*out_at = (size_t)(at - text.data);
		}
	}
	return found;
}

static uint32_t words_in_name(struct sh_words *words, struct rt_bytes name)
{
	size_t at;
	return words_in(words, words->all, name, &at);
}

/* ---- parsing the search text ---- */
static bool words_copy_number(struct rt_bytes text, char out[NUMBER_CHARS])
{
	if (text.size == 0 || text.size >= NUMBER_CHARS) {
		return false;
	}
	memcpy(out, text.data, text.size);
	out[text.size] = '\0';
	return out[out[0] == '-'] >= '0' && out[out[0] == '-'] <= '9';
}

static void words_read_number(struct word *word)
{
	char text[NUMBER_CHARS];
	char *end = NULL;
	if (!words_copy_number(word->text, text)) {
		return;
	}
	errno = 0;
	uint64_t value = strtoull(text, &end, 10); /* a negative number becomes two's complement */
	word->whole = *end == '\0' && errno == 0;
	word->value = strtod(text, &end);
	word->fraction = !word->whole && *end == '\0' && strchr(text, '.') != NULL;
	const uint64_t forms[] = {value, value << 1 ^ (0 - (value >> 63))};
	for (size_t i = 0; i < 2; i++) {
		word->packed_size[i] =
			(size_t)(pr_varint_put(word->packed[i], forms[i]) - word->packed[i]);
	}
	for (; word->packed_size[2] < 4; value >>= 8) {
		word->packed[2][word->packed_size[2]++] = (uint8_t)value;
	}
}

/* Returns the size of the quotation mark (or, with `blanks`, the white space) that begins `text`,
 * or 0. Curly quotes count too, because phones type them. */
static size_t words_mark(const char *text, bool blanks)
{
	static const char *const marks[] = {
		"\"", "\u201c", "\u201d", "\u201e", " ", "\t", "\r", "\n", "\u00a0", "\ufeff"};
	for (size_t i = 0; i < (blanks ? sizeof(marks) / sizeof(marks[0]) : 4); i++) {
		if (strncmp(text, marks[i], strlen(marks[i])) == 0) {
			return strlen(marks[i]);
		}
	}
	return 0;
}

static void words_add(struct sh_words *words, struct rt_bytes text, uint8_t *room)
{
	if (words->count < SH_WORDS_MAX) {
		struct word *word = &words->at[words->count];
		word->text = words_fold(text, room);
		words_read_number(word);
		words->all |= 1u << words->count;
		words->numbers |= (uint32_t)(word->whole || word->fraction) << words->count;
		words->fractions |= (uint32_t)word->fraction << words->count;
	}
	words->count++;
}

rt_err sh_words_new(const char *text, struct sh_words **out, struct rt_errinfo *info)
{
	static uv_once_t once = UV_ONCE_INIT;
	if (strlen(text) > SH_WORDS_BYTES) {
		return rt_errinfo_set(info, RT_E_INVAL, "has %zu bytes, but may have at most %u",
			strlen(text), SH_WORDS_BYTES);
	}
	uv_once(&once, words_find_locale);
	struct sh_words *words = RT_MUST(calloc(1, sizeof(*words)));
	bool quoted = false;
	for (const char *at = text; *at != '\0';) {
		size_t size = 0;
		while (at[size] != '\0' && words_mark(at + size, !quoted) == 0) {
			size++;
		}
		if (size > 0) {
			words_add(words, rt_bytes_of(at, size), words->texts + (at - text));
		}
		quoted = quoted != (words_mark(at + size, false) > 0);
		at += size + words_mark(at + size, true);
	}
	uint32_t count = words->count;
	if (count == 0 || count > SH_WORDS_MAX) {
		free(words);
		return rt_errinfo_set(info, RT_E_INVAL, "has %u words, but must have 1 to %u",
			count, SH_WORDS_MAX);
	}
	*out = words;
	return RT_OK;
}

void sh_words_free(struct sh_words *words)
{
	if (words != NULL) {
		free(words->folded.data);
		free(words->plain.data);
		pr_buffer_clear(&words->json);
		free(words);
	}
}

/* ---- the stored bytes ---- */
static uint32_t words_hidden_by_field(struct sh_words *words, const ProtobufCFieldDescriptor *field)
{
	const ProtobufCEnumDescriptor *values = field->descriptor;
	uint32_t hidden = 0;
	switch (field->type) {
	case PROTOBUF_C_TYPE_STRING:
		return field->default_value == NULL
			       ? 0
			       : words_in_name(words, rt_bytes_str(field->default_value));
	case PROTOBUF_C_TYPE_BYTES: /* shown as base64, which may contain any word */
		return words->all;
	case PROTOBUF_C_TYPE_BOOL:
		return words_in_name(words, rt_bytes_str("true false"));
	case PROTOBUF_C_TYPE_FLOAT:
	case PROTOBUF_C_TYPE_DOUBLE:
		return words->numbers;
	case PROTOBUF_C_TYPE_ENUM:
		for (unsigned i = 0; i < values->n_values; i++) {
			hidden |= words_in_name(words, rt_bytes_str(values->values[i].name));
		}
		return hidden;
	case PROTOBUF_C_TYPE_MESSAGE:
		return 0;
	/* An integer field that is absent from the stored bytes still appears in the JSON, with its
	 * default value. */
	default:
		return field->default_value != NULL ? words->numbers
						    : words_in_name(words, rt_bytes_str("0"));
	}
}

static uint32_t words_hidden_by(struct sh_words *words, const ProtobufCMessageDescriptor *message)
{
	const ProtobufCMessageDescriptor *left[KIND_FIELDS + 1] = {message};
	uint32_t hidden = 0;
	size_t fields = 0;
	for (size_t count = 1; count > 0;) {
		message = left[--count];
		fields += message == NULL ? KIND_FIELDS + 1 : message->n_fields;
		if (fields > KIND_FIELDS) {
			return words->all;
		}
		for (unsigned i = 0; i < message->n_fields; i++) {
			hidden |= words_hidden_by_field(words, &message->fields[i]);
			if (message->fields[i].type == PROTOBUF_C_TYPE_MESSAGE) {
				left[count++] = message->fields[i].descriptor;
			}
		}
	}
	return hidden;
}

/* Returns the message type of the stored event. Returns NULL if the type is unknown, or if readers
 * see different data than is stored, as after an upcast. */
static const ProtobufCMessageDescriptor *words_message_of(
	const struct ac_registry *registry, struct rt_bytes name, const struct ps_event *event)
{
	const struct ac_type *type = ac_registry_known(registry, name);
	struct rt_errinfo info = {0};
	int index;
	if (type != NULL && ac_type_declaration(type) != NULL) {
		return ac_catalog_message(registry, name, event->manifest, event->version);
	}
	if (type == NULL ||
		ac_type_reads(type, event->manifest, event->version, &index, &info) != RT_OK) {
		return NULL;
	}
	const struct troupe_event_type *known = &ac_type_aggregate(type)->events[index];
	return known->version == event->version ? known->message : NULL;
}

static const struct kind *words_kind_of(struct sh_words *words, const struct ac_registry *registry,
	struct rt_bytes type, const struct ps_event *event)
{
	uint64_t hash = rt_hash_mix(rt_hash(type.data, type.size) + event->version) ^
			rt_hash(event->manifest.data, event->manifest.size);
	struct kind *kind = &words->kinds[hash % KINDS];
	if (kind->hash != hash) {
		*kind = (struct kind){hash, words_in_name(words, event->manifest),
			words_hidden_by(words, words_message_of(registry, type, event))};
	}
	return kind;
}

static bool words_is_packed_in(const struct word *word, struct rt_bytes payload)
{
	bool is = false;
	for (size_t i = 0; word->whole && i < 3 && !is && payload.size > 0; i++) {
		is = memmem(payload.data, payload.size, word->packed[i], word->packed_size[i]) !=
		     NULL;
	}
	return is;
}

/* Returns false if one of the `wanted` words (bit i for word i) is certainly absent from the
 * payload. The words in `hidden` cannot be ruled out by searching the raw bytes. */
static bool words_may_be_in(
	struct sh_words *words, uint32_t wanted, uint32_t hidden, struct rt_bytes payload)
{
	size_t at;
	bool json = ac_codec_is_json(payload);
	if (json) {
		hidden = memchr(payload.data, '\\', payload.size) != NULL ? words->all
									  : words->fractions;
	}
	wanted &= ~hidden;
	wanted &= wanted == 0 ? 0 : ~words_in(words, wanted, payload, &at);
	for (uint32_t i = 0; i < words->count; i++) {
		if ((wanted >> i & 1) != 0 &&
			(json || !words_is_packed_in(&words->at[i], payload))) {
			return false;
		}
	}
	return true;
}

/* ---- the JSON ---- */
/* Returns the code unit of the \uXXXX escape at `at`, or 0 if there is none. */
static uint32_t words_escaped_char(struct rt_bytes json, size_t at)
{
	char digits[5] = "";
	if (at + 6 <= json.size && json.data[at] == '\\' && json.data[at + 1] == 'u') {
		memcpy(digits, json.data + at + 2, 4);
	}
	return (uint32_t)strtoul(digits, NULL, 16) & 0xffff;
}

/* Decodes the escape at *at into `out`, and returns the bytes written. *at must point to a
 * backslash that is not the last byte, and is advanced past the escape. */
static size_t words_unescape(struct rt_bytes json, size_t *at, uint8_t *out)
{
	static const char letters[] = "bfnrt", signs[] = "\b\f\n\r\t";
	uint8_t letter = json.data[*at + 1];
	if (letter != 'u' || *at + 6 > json.size) {
		const char *known = memchr(letters, letter, sizeof(letters) - 1);
		*out = known != NULL ? (uint8_t)signs[known - letters] : letter;
		*at += 2;
		return 1;
	}
	uint32_t code = words_escaped_char(json, *at);
	*at += 6;
	uint32_t low = words_escaped_char(json, *at);
	if ((code & 0xfc00) == 0xd800 && (low & 0xfc00) == 0xdc00) {
		code = 0x10000 + ((code & 0x3ff) << 10 | (low & 0x3ff));
		*at += 6;
	}
	return rt_text_put_utf8(out, code);
}

/* Returns the unescaped string whose opening quote is at *at. Advances *at past the closing
 * quote. */
static struct rt_bytes words_take_string(struct sh_words *words, struct rt_bytes json, size_t *at)
{
	uint8_t *out = words_room(&words->plain, json.size);
	size_t size = 0;
	for (++*at; *at < json.size && json.data[*at] != '"';) {
		if (json.data[*at] == '\\' && *at + 1 < json.size) {
			size += words_unescape(json, at, out + size);
		} else {
			out[size++] = json.data[(*at)++];
		}
	}
	++*at;
	return rt_bytes_of(out, size);
}

static uint32_t words_equal_to(const struct sh_words *words, struct rt_bytes value)
{
	char text[NUMBER_CHARS];
	uint32_t found = 0;
	bool number = words->fractions != 0 && words_copy_number(value, text);
	if (value.size > 2 && memcmp(value.data + value.size - 2, ".0", 2) == 0) {
		value.size -= 2;
	}
	for (uint32_t i = 0; i < words->count; i++) {
		const struct word *word = &words->at[i];
		double other = word->fraction && number ? strtod(text, NULL) : 0;
		bool equal = word->fraction ? number && other <= word->value && other >= word->value
					    : rt_bytes_equal(word->text, value);
		found |= (uint32_t)equal << i;
	}
	return found;
}

static bool words_is_between(uint8_t byte)
{
	return byte <= ' ' || strchr("{}[]:,", byte) != NULL;
}

/* Returns true if the JSON has all the wanted words. *out_at becomes the approximate offset of the
 * first match. */
static bool words_in_json(
	struct sh_words *words, uint32_t wanted, struct rt_bytes json, bool keys, size_t *out_at)
{
	uint32_t left = wanted;
	for (size_t at = 0; at < json.size && left != 0;) {
		size_t begin = at, within = 0;
		uint32_t found = 0;
		if (json.data[at] == '"') {
			struct rt_bytes text = words_take_string(words, json, &at);
			if (keys || at >= json.size || json.data[at] != ':') {
				found = words_in(words, left, text, &within);
			}
		} else if (words_is_between(json.data[at])) {
			at++;
		} else {
			while (at < json.size && !words_is_between(json.data[at])) {
				at++;
			}
			struct rt_bytes value = rt_bytes_of(json.data + begin, at - begin);
			found = value.data[0] == 'n' ? 0 : words_equal_to(words, value) & left;
		}
		*out_at = found != 0 && left == wanted ? begin + within : *out_at;
		left &= ~found;
	}
	return left == 0;
}

static struct rt_bytes words_excerpt(struct rt_bytes json, size_t at)
{
	size_t begin = json.size > EXCERPT_BYTES && at > EXCERPT_BEFORE ? at - EXCERPT_BEFORE : 0;
	size_t end = json.size - begin > EXCERPT_BYTES ? begin + EXCERPT_BYTES : json.size;
	while (begin > 0 && (json.data[begin] & 0xc0) == 0x80) {
		begin--;
	}
	while (end < json.size && (json.data[end] & 0xc0) == 0x80) {
		end++;
	}
	return rt_bytes_of(json.data + begin, end - begin);
}

bool sh_words_match(struct sh_words *words, struct ac_codec *codec, struct rt_bytes type,
	const struct ps_event *event, struct rt_bytes *out_excerpt)
{
	const struct kind *kind = words_kind_of(words, codec->registry, type, event);
	uint32_t wanted = words->all & ~kind->named;
	if (!words_may_be_in(words, wanted, kind->hidden, event->payload)) {
		return false;
	}
	size_t at = 0;
	words->json.size = 0;
	words->json.failed = false;
	ac_page_event_json(codec, type, event, &words->json);
	rt_arena_reset(&codec->arena);
	struct rt_bytes json = rt_bytes_of(words->json.data, words->json.size);
	if (!words_in_json(words, wanted, json, ac_codec_is_json(event->payload), &at)) {
		return false;
	}
	*out_excerpt = words_excerpt(json, at);
	return true;
}
