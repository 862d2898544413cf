/* position.c - parses and prints feed positions. */
#include "proto/position.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "runtime/base/bytes.h"

#define MARK_DIGITS 6

void pr_position_print_marked(
	const uint64_t *offsets, const uint32_t *marks, uint32_t shard_count, char *out)
{
	char *at = out + sprintf(out, marks == NULL ? "f1." : "f2.");
	char *end = at;
	for (uint32_t i = 0; i < shard_count; i++) {
		if (i > 0) {
			*at++ = '.';
		}
		if (offsets[i] != 0) {
			at += sprintf(at, "%" PRIx64, offsets[i]);
			if (marks != NULL && marks[i] != 0) {
				at += sprintf(at, "-%06" PRIx32, marks[i] & PR_MARK_MAX);
			}
			end = at;
		}
	}
	*end = '\0';
}

void pr_position_print(const uint64_t *offsets, uint32_t shard_count, char *out)
{
	pr_position_print_marked(offsets, NULL, shard_count, out);
}

/* Reads a hexadecimal number. Returns false if it has no digits, or more than `most`. */
static bool position_take_number(const char **at, int most, uint64_t *out)
{
	int count = 0;
	*out = 0;
	for (; rt_hex_digit(**at) >= 0 && ++count <= most; (*at)++) {
		*out = *out << 4 | (uint64_t)rt_hex_digit(**at);
	}
	return count > 0 && count <= most;
}

/* Parses one shard's offset and history mark, up to the next dot or the end of the text. */
static bool position_take_place(const char **at, bool marked, uint64_t *offset, uint32_t *mark)
{
	uint64_t digits = 0;
	*offset = 0;
	*mark = 0;
	if (**at == '.' || **at == '\0') {
		return true;
	}
	if (!position_take_number(at, 16, offset)) {
		return false;
	}
	if (marked && **at == '-') {
		(*at)++;
		const char *from = *at;
		if (!position_take_number(at, MARK_DIGITS, &digits) || *at - from != MARK_DIGITS) {
			return false;
		}
		*mark = (uint32_t)digits;
	}
	return **at == '.' || **at == '\0';
}

bool pr_position_parse_marked(
	const char *token, uint64_t *offsets, uint32_t *marks, uint32_t shard_count)
{
	bool marked = strncmp(token, "f2.", 3) == 0;
	memset(offsets, 0, shard_count * sizeof(*offsets));
	if (marks != NULL) {
		memset(marks, 0, shard_count * sizeof(*marks));
	}
	if (!marked && strncmp(token, "f1.", 3) != 0) {
		return false;
	}
	const char *at = token + 3;
	for (uint32_t shard = 0; shard < shard_count; shard++) {
		uint32_t mark;
		if (!position_take_place(&at, marked, &offsets[shard], &mark)) {
			return false;
		}
		if (marks != NULL) {
			marks[shard] = mark;
		}
		if (*at == '\0') {
			return true;
		}
		at++;
	}
	return false;
}

bool pr_position_parse(const char *token, uint64_t *offsets, uint32_t shard_count)
{
	return pr_position_parse_marked(token, offsets, NULL, shard_count);
}

bool pr_position_unmark(char *token)
{
	if (strncmp(token, "f2.", 3) != 0) {
		return false;
	}
	char *to = token + 3;
	token[1] = '1';
	for (const char *at = to; *at != '\0'; at++) {
		if (*at == '-') {
			at += strcspn(at, ".") - 1;
		} else {
			*to++ = *at;
		}
	}
	*to = '\0';
	return true;
}
