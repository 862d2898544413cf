/*
 * suggest.h - finds the "did you mean ...?" suggestion for a mistyped word.
 */
#ifndef CMD_SUGGEST_H
#define CMD_SUGGEST_H

/* Returns the entry of the NULL-terminated list `words` that has the least edit distance to `word`
 * (insertions, deletions, replacements and swaps of neighbours, ignoring case). Returns NULL if
 * even that entry is too different to be a typing error. */
const char *cmd_suggest(const char *word, const char *const *words);

struct cmd_hint {
	char text[128];
};
/* Returns "; did you mean X?" for the end of a message, where X is `prefix` and the result of
 * cmd_suggest. Returns "" if there is no suggestion. */
struct cmd_hint cmd_suggest_hint(const char *word, const char *const *words, const char *prefix);

#endif
