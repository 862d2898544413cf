/* suggest.c - finds the closest known word to a mistyped one, by edit distance. */
#include "runtime/base/suggest.h"

#include <ctype.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#define WORD_MAX 64u

static unsigned suggest_least(unsigned a, unsigned b)
{
	return a < b ? a : b;
}

/* Returns the edit distance (optimal string alignment), keeping only three rows of the matrix. */
static unsigned suggest_distance(const char *a, size_t a_size, const char *b, size_t b_size)
{
	unsigned rows[3][WORD_MAX + 1];
	unsigned *before = rows[0], *last = rows[1], *row = rows[2];
	for (size_t j = 0; j <= b_size; j++) {
		last[j] = (unsigned)j;
		before[j] = 0;
	}
	for (size_t i = 1; i <= a_size; i++) {
		row[0] = (unsigned)i;
		for (size_t j = 1; j <= b_size; j++) {
			unsigned cost =
				tolower((uint8_t)a[i - 1]) == tolower((uint8_t)b[j - 1]) ? 0 : 1;
			row[j] = suggest_least(
				suggest_least(row[j - 1], last[j]) + 1, last[j - 1] + cost);
			if (i > 1 && j > 1 &&
				tolower((uint8_t)a[i - 1]) == tolower((uint8_t)b[j - 2]) &&
				tolower((uint8_t)a[i - 2]) == tolower((uint8_t)b[j - 1])) {
				row[j] = suggest_least(row[j], before[j - 2] + 1);
			}
		}
		unsigned *spare = before;
		before = last;
		last = row;
		row = spare;
	}
	return last[b_size];
}

const char *rt_suggest(const char *word, const char *const *words)
{
	size_t size = strlen(word);
	if (size == 0 || size > WORD_MAX) {
		return NULL;
	}
	const char *best = NULL;
	unsigned best_distance = (unsigned)(size < 4 ? 1 : size < 8 ? 2 : 3);
	for (; *words != NULL; words++) {
		size_t other = strlen(*words);
		/* The distance is at least the difference in length. */
		if (other > WORD_MAX || other > size + best_distance ||
			size > other + best_distance) {
			continue;
		}
		unsigned d = suggest_distance(word, size, *words, other);
		if (d < best_distance || (best == NULL && d == best_distance)) {
			best = *words;
			best_distance = d;
		}
	}
	return best;
}

struct rt_hint rt_suggest_hint(const char *word, const char *const *words, const char *prefix)
{
	struct rt_hint hint = {""};
	const char *near = rt_suggest(word, words);
	if (near != NULL) {
		snprintf(hint.text, sizeof(hint.text), "; did you mean %s%s?", prefix, near);
	}
	return hint;
}
