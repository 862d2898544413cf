/*
 * split.h - splits one row of CSV into its cells, or one JSON object into its members. The
 * functions keep no state, and change the text in place.
 */
#ifndef CMD_TROUPE_IMPORT_SPLIT_H
#define CMD_TROUPE_IMPORT_SPLIT_H

#include "runtime/base/bytes.h"

#define TR_SPLIT_MAX 256u

struct tr_split {
	uint32_t count;
	struct rt_bytes names[TR_SPLIT_MAX];  /* JSON only */
	struct rt_bytes values[TR_SPLIT_MAX]; /* without quotes and escapes, and NUL-terminated */
	bool quoted[TR_SPLIT_MAX];
	bool is_cut; /* true if tr_split_json failed because the text ends too early */
};

/* The text must be NUL-terminated, and have no other NUL. These functions return NULL on success,
 * and otherwise describe what they expected at the value with the index out->count. */
const char *tr_split_csv(char *text, char separator, struct tr_split *out);
/* Nested objects and arrays are not validated. */
const char *tr_split_json(char *text, struct tr_split *out);

/* Returns true if a CSV line ends inside a quoted cell. Pass `inside` if it begins inside one. */
bool tr_split_is_open(const char *line, char separator, bool inside);

#endif
