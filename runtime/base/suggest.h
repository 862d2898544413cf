/*
 * suggest.h - finds the "did you mean ...?" suggestion for a mistyped word.
 */
#ifndef RUNTIME_BASE_SUGGEST_H
#define RUNTIME_BASE_SUGGEST_H

/* Returns the entry of the NULL-terminated list `words` that has the least edit distance to `word`
 * (insertions, deletions, replacements and swaps of neighbours, ignoring case). Returns NULL if
 * even that entry is too different to be a typing error. */
const char *rt_suggest(const char *word, const char *const *words);

struct rt_hint {
	char text[128];
};
/* Returns "; did you mean X?" for the end of a message, where X is `prefix` and the result of
 * rt_suggest. Returns "" if there is no suggestion. */
struct rt_hint rt_suggest_hint(const char *word, const char *const *words, const char *prefix);

#endif
