/* template.c - parses and fills the placeholders in the payloads of a load test. */
#include "cmd/troupe/bench/template.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>

#include "cmd/troupe/bench/number.h"
#include "proto/wire.h"
#include "runtime/base/assert.h"
#include "runtime/base/text.h"

#define NUMBER_BYTES 21u
#define UUID_BYTES   36u
#define PIECES_MAX   1024u
#define CHOICES_MAX  256u

enum piece_kind {
	PIECE_AS_IS,
	PIECE_ID,
	PIECE_KEY,
	PIECE_OTHER,
	PIECE_NUMBER,
	PIECE_UUID,
	PIECE_RANGE,
	PIECE_LETTERS,
	PIECE_CHOICE
};

struct tr_piece {
	enum piece_kind kind;
	struct rt_bytes text;
	int64_t least;  /* the lower bound of a range */
	uint64_t count; /* how many numbers (0 means all 2^64), letters or choices there are */
};

/* ---- filling ---- */

static char *template_id(char *at, const struct tr_filling *filling, uint32_t key)
{
	return rt_put_decimal(mempcpy(at, filling->prefix.data, filling->prefix.size), key);
}

/* Draws another entity from the same distribution. If the draw is the call's own entity, returns
 * the next entity. */
static uint32_t template_other(struct tr_filling *filling)
{
	uint32_t key = tr_keys_draw(filling->keys, filling->key, &filling->random);
	return key != filling->key ? key : (key + 1) % filling->keys->count;
}

static char *template_range(char *at, const struct tr_piece *piece, uint64_t random)
{
	uint64_t number =
		(uint64_t)piece->least + (piece->count > 0 ? random % piece->count : random);
	if (number > INT64_MAX) {
		*at++ = '-';
		number = -number;
	}
	return rt_put_decimal(at, number);
}

static char *template_letters(char *at, uint64_t count, struct rt_random *random)
{
	static const char letters[] =
		"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
	for (uint64_t i = 0, bits = 0; i < count; i++, bits >>= 6) {
		bits = i % 10 == 0 ? rt_random_next(random) : bits;
		*at++ = letters[bits & 63];
	}
	return at;
}

static char *template_uuid(char *at, struct rt_random *random)
{
	for (const char *form = "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx"; *form != '\0'; form++) {
		uint32_t digit = rt_random_below(random, 16);
		digit = *form == 'y' ? 8 + digit % 4 : digit;
		*at++ = *form == 'x' || *form == 'y' ? "0123456789abcdef"[digit] : *form;
	}
	return at;
}

static char *template_choice(char *at, struct rt_bytes text, uint64_t which)
{
	const uint8_t *bar = memchr(text.data, '|', text.size);
	for (; which > 0 && bar != NULL; which--) {
		text = rt_bytes_of(bar + 1, text.size - (size_t)(bar + 1 - text.data));
		bar = memchr(text.data, '|', text.size);
	}
	text = rt_text_trim(
		rt_bytes_of(text.data, bar != NULL ? (size_t)(bar - text.data) : text.size));
	return mempcpy(at, text.data, text.size);
}

static char *template_put(char *at, const struct tr_piece *piece, struct tr_filling *filling)
{
	switch (piece->kind) {
	case PIECE_ID:
		return template_id(at, filling, filling->key);
	case PIECE_KEY:
		return rt_put_decimal(at, filling->key);
	case PIECE_OTHER:
		return template_id(at, filling, template_other(filling));
	case PIECE_NUMBER:
		return rt_put_decimal(at, filling->number + 1);
	case PIECE_UUID:
		return template_uuid(at, &filling->random);
	case PIECE_RANGE:
		return template_range(at, piece, rt_random_next(&filling->random));
	case PIECE_LETTERS:
		return template_letters(at, piece->count, &filling->random);
	case PIECE_CHOICE:
		return template_choice(
			at, piece->text, rt_random_below(&filling->random, (uint32_t)piece->count));
	default:
		return mempcpy(at, piece->text.data, piece->text.size);
	}
}

struct rt_bytes tr_template_fill(
	const struct tr_template *template, struct tr_filling *filling, char *buffer)
{
	if (template->pieces == NULL) {
		return template->text;
	}
	char *at = buffer;
	for (size_t i = 0; i < template->count; i++) {
		at = template_put(at, &template->pieces[i], filling);
	}
	RT_ASSERT((size_t)(at - buffer) <= template->size_max);
	return rt_bytes_of(buffer, (size_t)(at - buffer));
}

/* ---- reading ---- */

static bool template_integer(struct rt_bytes *text, int64_t *out)
{
	char copy[NUMBER_BYTES + 3], *end = NULL;
	size_t size = text->size < sizeof(copy) ? text->size : sizeof(copy) - 1;
	*(char *)mempcpy(copy, text->data, size) = '\0';
	errno = 0;
	*out = strtoll(copy, &end, 10);
	bool good = end > copy && errno == 0 && (size_t)(end - copy) <= NUMBER_BYTES;
	*text = rt_scan_advance(*text, (size_t)(end - copy));
	return good;
}

static bool template_is_named(struct rt_bytes text, struct tr_piece *out)
{
	static const char *const names[] = {[PIECE_ID] = "id",
		[PIECE_KEY] = "key",
		[PIECE_OTHER] = "other",
		[PIECE_NUMBER] = "n",
		[PIECE_UUID] = "uuid"};
	for (out->kind = PIECE_ID; out->kind <= PIECE_UUID; out->kind++) {
		if (rt_scan_word(&text, names[out->kind])) {
			return text.size == 0;
		}
	}
	return false;
}

static rt_err template_placeholder(
	struct rt_bytes text, struct tr_piece *out, struct rt_errinfo *info)
{
	*out = (struct tr_piece){.kind = PIECE_CHOICE, .text = text, .count = 1};
	for (size_t i = 0; i < text.size; i++) {
		out->count += text.data[i] == '|' ? 1 : 0;
	}
	if (out->count > CHOICES_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"a placeholder has %zu choices, but at most %u are allowed",
			(size_t)out->count, CHOICES_MAX);
	}
	if (out->count > 1 || template_is_named(text, out)) {
		return RT_OK;
	}
	int64_t most = 0;
	bool good = false;
	if (rt_scan_word(&text, "text")) {
		good = template_integer(&text, &most) && most > 0 && most <= INT32_MAX;
		out->kind = PIECE_LETTERS;
		out->count = (uint64_t)most;
	} else {
		good = template_integer(&text, &out->least) && rt_scan_word(&text, "..") &&
		       template_integer(&text, &most) && out->least <= most;
		out->kind = PIECE_RANGE;
		out->count = (uint64_t)most - (uint64_t)out->least + 1;
	}
	if (good && text.size == 0) {
		return RT_OK;
	}
	return rt_scan_expected(
		"a placeholder in {{ }}: id, key, other, n, uuid, LEAST..MOST, text LENGTH or A|B",
		out->text, info);
}

static size_t template_size_max(const struct tr_piece *piece)
{
	switch (piece->kind) {
	case PIECE_AS_IS:
	case PIECE_CHOICE:
		return piece->text.size;
	case PIECE_LETTERS:
		return (size_t)piece->count;
	case PIECE_ID:
	case PIECE_OTHER:
		return PR_ID_MAX + NUMBER_BYTES;
	default:
		return piece->kind == PIECE_UUID ? UUID_BYTES : NUMBER_BYTES;
	}
}

/* Consumes the first piece of *text, which is literal text or one placeholder. */
static rt_err template_take(struct rt_bytes *text, struct tr_piece *out, struct rt_errinfo *info)
{
	const uint8_t *open = memmem(text->data, text->size, "{{", 2);
	size_t size = open != NULL ? (size_t)(open - text->data) : text->size;
	*out = (struct tr_piece){.text = rt_bytes_of(text->data, size)};
	if (size == 0) {
		const uint8_t *close = memmem(text->data, text->size, "}}", 2);
		if (close == NULL) {
			return rt_scan_expected("}} after a placeholder", *text, info);
		}
		size = (size_t)(close - text->data);
		RT_TRY(template_placeholder(
			rt_scan_advance(rt_bytes_of(text->data, size), 2), out, info));
		size += 2;
	}
	*text = rt_bytes_of(text->data + size, text->size - size);
	return RT_OK;
}

/* Returns true if the text that the JSON parser's error quotes begins with a non-ASCII space, which
 * the user could not see in the message. */
static bool template_names_blank(const char *complaint)
{
	const char *quote = strstr(complaint, "near '");
	return quote != NULL && rt_text_space_size(rt_bytes_str(quote + strlen("near '"))) > 1;
}

/* Checks that the filled template is JSON, filling it often enough to try every choice once. */
static rt_err template_check(
	const struct tr_template *template, char *buffer, struct rt_errinfo *info)
{
	const struct tr_keys keys = {.count = 2};
	struct tr_filling filling = {.prefix = rt_bytes_str("id-"), .keys = &keys};
	rt_random_seed(&filling.random, 1);
	for (uint64_t turn = 0, turns = 1; turn < turns; turn++) {
		char *at = buffer;
		for (size_t i = 0; i < template->count; i++) {
			const struct tr_piece *piece = &template->pieces[i];
			bool chooses = piece->kind == PIECE_CHOICE;
			turns = chooses && piece->count > turns ? piece->count : turns;
			at = chooses ? template_choice(at, piece->text, turn)
				     : template_put(at, piece, &filling);
		}
		json_error_t error;
		json_t *value = json_loadb(buffer, (size_t)(at - buffer),
			JSON_DECODE_INT_AS_REAL | JSON_DECODE_ANY, &error);
		json_decref(value);
		if (value == NULL) {
			char what[sizeof(error.text) + 16];
			snprintf(what, sizeof(what), "JSON (%s)",
				template_names_blank(error.text)
					? "with plain spaces, not no-break spaces"
					: error.text);
			return rt_scan_expected(
				what, rt_bytes_of(buffer, (size_t)(at - buffer)), info);
		}
	}
	return RT_OK;
}

rt_err tr_template_read(struct rt_bytes text, struct tr_template *out, struct rt_errinfo *info)
{
	text = text.size > 0 ? text : rt_bytes_str("{}");
	*out = (struct tr_template){
		.text = text, .pieces = RT_MUST(calloc(PIECES_MAX, sizeof(*out->pieces)))};
	for (; text.size > 0; out->count++) {
		if (out->count == PIECES_MAX) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"at most %u placeholders are allowed", PIECES_MAX / 2 - 1);
		}
		RT_TRY(template_take(&text, &out->pieces[out->count], info));
		out->size_max += template_size_max(&out->pieces[out->count]);
	}
	if (out->size_max > PR_PAYLOAD_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the filled payload can reach %zu bytes, but a call may have at most %u",
			out->size_max, PR_PAYLOAD_MAX);
	}
	char *buffer = RT_MUST(malloc(out->size_max + 1));
	rt_err err = template_check(out, buffer, info);
	free(buffer);
	if (out->count == 1 && out->pieces[0].kind == PIECE_AS_IS) {
		tr_template_done(out);
	}
	return err;
}

void tr_template_done(struct tr_template *template)
{
	free(template->pieces);
	template->pieces = NULL;
}
