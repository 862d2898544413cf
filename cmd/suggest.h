/*
 * suggest.h - what somebody may have meant by a word that is unknown.
 */
#ifndef CMD_SUGGEST_H
#define CMD_SUGGEST_H

/* The word of a NULL-terminated list with the least edit distance (insert, delete, replace, swap of
 * neighbours), when that is small enough to be a slip; else NULL. Letter case does not count. */
const char *cmd_suggest(const char *word, const char *const *words);

#endif
