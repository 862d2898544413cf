/*
 * word_match.h - tests whether an event contains the words of a text search.
 *
 * Whitespace separates words, quotes group them, and case is ignored. An event matches a word if
 * the word is a substring of the event's name or of a string in its data, or equals a whole number
 * or boolean in the data. The data is the JSON that feed readers see. Field names match only in
 * events stored as JSON, where they may be the keys of a map.
 *
 * Most events are ruled out from their stored bytes, without being decoded.
 *
 * Threads: one thread at a time.
 * Limits:  SH_WORDS_MAX words, of SH_WORDS_BYTES in total.
 */
#ifndef SHARDING_FIND_WORD_MATCH_H
#define SHARDING_FIND_WORD_MATCH_H

#include "actors/module/codec.h"

#define SH_WORDS_MAX   8u
#define SH_WORDS_BYTES 200u

struct sh_words;

/* Parses a search text into words. Returns RT_E_INVAL if it has no word, or exceeds the limits. */
rt_err sh_words_new(const char *text, struct sh_words **out, struct rt_errinfo *info);
void sh_words_free(struct sh_words *words); /* NULL is a no-op */

/* Returns true if the event contains all the words. *out_excerpt is then the JSON around the first
 * match, valid until the next call. Resets the codec's arena. */
bool sh_words_match(struct sh_words *words, struct ac_codec *codec, struct rt_bytes type,
	const struct ps_event *event, struct rt_bytes *out_excerpt);

#endif
