/*
 * word_match.h - whether an event says some words.
 *
 * Blanks part the words, quotes keep them together, and letter case does not count. An event says a
 * word if that is a part of its name or of a text in its data, or is a whole number or boolean there.
 * The data are the JSON that readers get. Names of fields count only where JSON is stored, since
 * they may be keys of a map there.
 *
 * Most events are ruled out by their stored bytes, without being decoded.
 *
 * Threads: one at a time.
 * Limits:  SH_WORDS_MAX words of SH_WORDS_BYTES together.
 */
#ifndef SHARDING_FIND_WORD_MATCH_H
#define SHARDING_FIND_WORD_MATCH_H

#include "actors/contract/codec.h"

#define SH_WORDS_MAX   8u
#define SH_WORDS_BYTES 200u

struct sh_words;

/* RT_E_INVAL: there is no word, or too much. */
RT_NODISCARD rt_err sh_words_new(const char *text, struct sh_words **out, struct rt_errinfo *info);
void sh_words_free(struct sh_words *words); /* NULL is a no-op */

/* Whether it says all of them. Then the excerpt is the JSON around the first that was found,
 * borrowed until the next call. Resets the codec's arena. */
bool sh_words_match(struct sh_words *words, struct ac_codec *codec, struct rt_bytes type,
	const struct ps_event *event, struct rt_bytes *out_excerpt);

#endif
