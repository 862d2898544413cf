/* normalize.c - cleans up the whitespace, dashes, quotes, comments and filler words of a rule. */
#include "runtime/calendar/normalize.h"

#include <ctype.h>
#include <strings.h>

#include "runtime/base/text.h"

#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

/* Returns the size in bytes of a leading Unicode hyphen, dash or minus sign, or 0 if there is
 * none. */
static size_t normalize_dash(struct rt_bytes text)
{
	const uint8_t *at = text.data;
	return text.size >= 3 && at[0] == 0xe2 &&
			       ((at[1] == 0x80 && at[2] >= 0x90 && at[2] <= 0x95) ||
				       (at[1] == 0x88 && at[2] == 0x92))
		       ? 3
		       : 0;
}

static struct rt_bytes normalize_unquote(struct rt_bytes text)
{
	static const char *const pairs[][2] = {{"'", "'"}, {"\"", "\""},
		{"\xe2\x80\x98", "\xe2\x80\x99"}, {"\xe2\x80\x9c", "\xe2\x80\x9d"}};
	for (size_t i = 0; i < COUNT(pairs); i++) {
		const size_t size = strlen(pairs[i][0]);
		if (text.size >= 2 * size && memcmp(text.data, pairs[i][0], size) == 0 &&
			memcmp(text.data + text.size - size, pairs[i][1], size) == 0) {
			return rt_text_trim(rt_bytes_of(text.data + size, text.size - 2 * size));
		}
	}
	return text;
}

/* Removes a trailing "# comment". "mon #2" is not a comment, because other cron dialects write the
 * second Monday as mon#2. A comment that is followed by another line is not removed either. */
static struct rt_bytes normalize_uncomment(struct rt_bytes text)
{
	for (size_t i = 0; i < text.size; i++) {
		const struct rt_bytes rest = rt_bytes_of(text.data + i, text.size - i);
		const size_t blank = rt_text_space_size(rest);
		if (blank > 0 && blank < rest.size && rest.data[blank] == '#' &&
			(blank + 1 == rest.size || !isdigit(rest.data[blank + 1])) &&
			memchr(rest.data + blank, '\n', rest.size - blank) == NULL &&
			memchr(rest.data + blank, '\r', rest.size - blank) == NULL) {
			return rt_text_trim(rt_bytes_of(text.data, i));
		}
	}
	return text;
}

rt_err rt_normalize_rule(const char *text, char out[RT_RULE_MAX + 1], struct rt_errinfo *info)
{
	struct rt_bytes rest = normalize_unquote(
		normalize_uncomment(rt_text_trim(rt_text_strip_bom(rt_bytes_str(text)))));
	if (rest.size > RT_RULE_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"a rule may have at most %u bytes, but has %zu", RT_RULE_MAX, rest.size);
	}
	memset(out, 0, RT_RULE_MAX + 1);
	bool joins = true; /* true if no space may follow the last character written */
	for (size_t size = 0; rest.size > 0;) {
		const bool apart = rt_text_space_size(rest) > 0;
		rest = rt_text_trim(rest);
		const size_t dash = normalize_dash(rest);
		const uint8_t c = dash > 0 ? '-' : rest.size > 0 ? rest.data[0] : 0;
		if (c < ' ' || c > '~') {
			return rt_errinfo_set(info, RT_E_INVAL,
				"after \"%s\": expected ASCII letters, digits and punctuation, "
				"found the byte 0x%02x",
				out, c);
		}
		const size_t taken = dash > 0 ? dash : 1;
		rest = rt_bytes_of(rest.data + taken, rest.size - taken);
		const bool joined = c == ',' || (c == '-' && apart && rt_text_space_size(rest) > 0);
		if (apart && !joins && !joined) {
			out[size++] = ' ';
		}
		out[size++] = (char)c;
		joins = joined;
	}
	return RT_OK;
}

/* Returns the replacement for a filler word, or NULL if the word is to be kept. */
static const char *normalize_replacement(const char *word, size_t size)
{
	static const char *const table[][2] = {{"at", ""}, {"on", ""}, {"the", ""}, {"in", ""},
		{"and", ","}, {"&", ","}, {"to", "-"}, {"through", "-"}, {"am", "am"}, {"pm", "pm"},
		{"a.m.", "am"}, {"p.m.", "pm"}};
	for (size_t i = 0; i < COUNT(table); i++) {
		if (strlen(table[i][0]) == size && strncasecmp(word, table[i][0], size) == 0) {
			return table[i][1];
		}
	}
	return NULL;
}

static bool normalize_is_ordinal(const char *at)
{
	return (strncasecmp(at, "st", 2) == 0 || strncasecmp(at, "nd", 2) == 0 ||
		       strncasecmp(at, "rd", 2) == 0 || strncasecmp(at, "th", 2) == 0) &&
	       !isalnum((uint8_t)at[2]);
}

void rt_normalize_drop_fillers(char *words, bool ordinals)
{
	char copy[RT_RULE_MAX + 1];
	size_t size = 0;
	memcpy(copy, words, strlen(words) + 1);
	for (const char *at = copy; *at != '\0'; at += *at == ' ') {
		const char *end = at + strcspn(at, " ");
		const char *other = normalize_replacement(at, (size_t)(end - at));
		/* A filler word's replacement ("-" for "to") gets no space before it. */
		if (other != NULL) {
			memcpy(words + size, other, strlen(other));
			size += strlen(other);
			at = end;
			continue;
		}
		if (size > 0 && words[size - 1] != ',' && words[size - 1] != '-') {
			words[size++] = ' ';
		}
		while (at < end) {
			words[size++] = *at++;
			at += ordinals && isdigit((uint8_t)at[-1]) && normalize_is_ordinal(at) ? 2
											       : 0;
		}
	}
	words[size] = '\0';
}
