/* search.h - looks for a text in a list of strings. */
#ifndef RUNTIME_BASE_SEARCH_H
#define RUNTIME_BASE_SEARCH_H

#include "runtime/base/bytes.h"

/* Returns true if `text` is one of the `count` strings of a protobuf-c repeated field. */
static inline bool rt_search_strings(char *const *strings, size_t count, struct rt_bytes text)
{
	for (size_t i = 0; i < count; i++) {
		if (rt_bytes_is(text, strings[i])) {
			return true;
		}
	}
	return false;
}

/* Returns true if `text` is in the NULL-terminated list. */
static inline bool rt_search_list(const char *const *list, const char *text)
{
	while (*list != NULL && strcmp(*list, text) != 0) {
		list++;
	}
	return *list != NULL;
}

#endif
