/* shard_offsets.c - parses and prints lists of SHARD:OFFSET. */
#include "proto/shard_offsets.h"

#include "runtime/base/assert.h"
#include "runtime/base/scan.h"

#define OFFSET_MAX (UINT64_C(1) << 62) /* leaves a wide margin before an increment overflows */

static const char *const malformed =
	"needs a feed's position (\"f2...\") or SHARD:OFFSET,SHARD:OFFSET,...";

static size_t decimal_size(uint64_t number)
{
	char digits[20];
	return (size_t)(rt_put_decimal(digits, number) - digits);
}

/* Returns the length of the printed list, including the commas. */
static size_t written_size(const struct pr_shard_offsets *shard_offsets)
{
	size_t size = 0;
	for (uint32_t i = 0; i < shard_offsets->count; i++) {
		size += (i > 0) + decimal_size(shard_offsets->at[i].shard) + 1 +
			decimal_size(shard_offsets->at[i].offset);
	}
	return size;
}

/* Inserts an offset, sorted by shard, and ignores an offset of 0. Returns NULL or an error text. */
static const char *shard_offsets_add(
	struct pr_shard_offsets *shard_offsets, struct pr_shard_offset place, uint32_t shard_count)
{
	if (place.shard >= shard_count) {
		return "names a shard that does not exist";
	}
	if (place.offset == 0) {
		return NULL;
	}
	uint32_t at = shard_offsets->count;
	while (at > 0 && shard_offsets->at[at - 1].shard > place.shard) {
		at--;
	}
	if (at > 0 && shard_offsets->at[at - 1].shard == place.shard) {
		return "names a shard twice";
	}
	if (shard_offsets->count == PR_SHARD_OFFSETS_MAX) {
		return "names more than 64 shards";
	}
	memmove(&shard_offsets->at[at + 1], &shard_offsets->at[at],
		(shard_offsets->count - at) * sizeof(shard_offsets->at[0]));
	shard_offsets->at[at] = place;
	shard_offsets->count++;
	return NULL;
}

/* Consumes a decimal number from *text. Returns false if there is none, or if it exceeds `most`. */
static bool shard_offsets_take_number(struct rt_bytes *text, uint64_t most, uint64_t *out)
{
	size_t size = 0;
	uint64_t number = 0;
	for (; size < text->size && text->data[size] >= '0' && text->data[size] <= '9'; size++) {
		uint64_t digit = (uint64_t)(text->data[size] - '0');
		if (number > (most - digit) / 10) {
			return false;
		}
		number = number * 10 + digit;
	}
	*text = rt_bytes_of(text->data + size, text->size - size);
	*out = number;
	return size > 0;
}

static const char *parse_list(
	struct rt_bytes text, uint32_t shard_count, struct pr_shard_offsets *out)
{
	do {
		uint64_t shard;
		uint64_t offset;
		if (!shard_offsets_take_number(&text, UINT32_MAX, &shard) ||
			!rt_scan_char(&text, ':') ||
			!shard_offsets_take_number(&text, OFFSET_MAX, &offset)) {
			return malformed;
		}
		struct pr_shard_offset place = {(uint32_t)shard, offset};
		const char *wrong = shard_offsets_add(out, place, shard_count);
		if (wrong != NULL) {
			return wrong;
		}
	} while (rt_scan_char(&text, ','));
	return text.size == 0 ? NULL : malformed;
}

/* Consumes a hexadecimal number, which is 0 if it has no digits. Returns false if it is too
 * large. */
static bool shard_offsets_take_digits(struct rt_bytes *text, uint64_t *out)
{
	size_t size = 0;
	*out = 0;
	for (; size < text->size && rt_hex_digit(text->data[size]) >= 0; size++) {
		if (*out >= OFFSET_MAX >> 4) {
			return false;
		}
		*out = *out << 4 | (uint64_t)rt_hex_digit(text->data[size]);
	}
	*text = rt_bytes_of(text->data + size, text->size - size);
	return true;
}

/* Parses a feed position after its prefix "f1." or "f2.". History marks are ignored. */
static const char *parse_token(
	struct rt_bytes text, uint32_t shard_count, struct pr_shard_offsets *out)
{
	struct pr_shard_offset place = {0};
	while (text.size > 0) {
		uint64_t mark;
		if (!shard_offsets_take_digits(&text, &place.offset) ||
			(rt_scan_char(&text, '-') && !shard_offsets_take_digits(&text, &mark))) {
			return malformed;
		}
		const char *wrong = shard_offsets_add(out, place, shard_count);
		if (wrong != NULL) {
			return wrong;
		}
		if (text.size > 0 && !rt_scan_char(&text, '.')) {
			return malformed;
		}
		place.shard++;
	}
	return NULL;
}

const char *pr_shard_offsets_parse(
	struct rt_bytes text, uint32_t shard_count, struct pr_shard_offsets *out)
{
	const char *wrong;
	out->count = 0;
	if (text.size > PR_SHARD_OFFSETS_READ_BYTES) {
		return "over 32768 bytes";
	}
	if (rt_bytes_has_prefix(text, "f1.") || rt_bytes_has_prefix(text, "f2.")) {
		wrong = parse_token(rt_bytes_of(text.data + 3, text.size - 3), shard_count, out);
	} else {
		wrong = parse_list(text, shard_count, out);
	}
	if (wrong == NULL && written_size(out) > PR_SHARD_OFFSETS_BYTES) {
		wrong = "over 1024 bytes when written as SHARD:OFFSET,...";
	}
	return wrong;
}

size_t pr_shard_offsets_print(
	const struct pr_shard_offsets *shard_offsets, char out[PR_SHARD_OFFSETS_BYTES])
{
	char *at = out;
	RT_ASSERT(written_size(shard_offsets) <= PR_SHARD_OFFSETS_BYTES);
	for (uint32_t i = 0; i < shard_offsets->count; i++) {
		if (i > 0) {
			*at++ = ',';
		}
		at = rt_put_decimal(at, shard_offsets->at[i].shard);
		*at++ = ':';
		at = rt_put_decimal(at, shard_offsets->at[i].offset);
	}
	return (size_t)(at - out);
}
