/*
 * permissions.h - parses, prints and matches the permissions of tokens.
 *
 * A permission is a verb and its target, for example "command order/eu-* Cancel". A `*` at the end
 * of a part matches any suffix, and a part that is left out means `*`. A preset is one word that
 * stands for several permissions. The wire protocol calls permissions "rights".
 *
 * Threads: any thread.
 * Purity:  uses no clock, randomness or I/O, so aggregates may call it.
 */
#ifndef ACTORS_ACCESS_PERMISSIONS_H
#define ACTORS_ACCESS_PERMISSIONS_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define AC_PERMISSION_TEXT  320u /* buffer size for the text of a permission, with its NUL */
#define AC_PERMISSION_PARTS 3u

enum ac_verb {
	AC_MAY_COMMAND, /* patterns for: aggregate type, entity id, command name */
	AC_MAY_QUERY,   /* patterns for: aggregate type, entity id, query name */
	AC_MAY_EVENTS,  /* patterns for: aggregate type, entity id */
	AC_MAY_FEED,    /* patterns for: aggregate type, entity id */
	AC_MAY_VIEW,    /* patterns for: projection name, query name */
	/* the permission's pattern matches: the aggregate type that a worker may serve */
	AC_MAY_WORK,
	AC_MAY_PROJECTION, /* part: projection name */
	AC_MAY_PROCESS,    /* part: process manager name */
	AC_MAY_STATUS,
	AC_MAY_CLUSTER,
	AC_MAY_AUDIT,
	AC_MAY_TOKENS,
	AC_MAY_GATE,
	AC_MAY_BACKUP,
	AC_MAY_TIMERS,
	AC_MAY_EFFECTS,
	AC_MAY_ERASE, /* patterns for: aggregate type, entity id */
	AC_MAY_INLET, /* part: inlet name */
	AC_MAY_JOIN,  /* lets a node join; only invitations have it, and it cannot be granted */
	AC_VERBS
};
const char *ac_verb_name(enum ac_verb verb);

struct ac_pattern {
	struct rt_bytes text;
	bool open; /* true if `text` is a prefix: the pattern ended in `*` */
};

/* A parsed permission. Its patterns point into the string that it was parsed from. */
struct ac_permission {
	enum ac_verb verb;
	struct ac_pattern parts[AC_PERMISSION_PARTS];
};

/* Converts a preset or permission, as a user typed it, to the canonical spelling that is stored.
 * Returns RT_E_INVAL if it is malformed; `info` then says what is wrong and shows the syntax. */
rt_err ac_permission_normalize(
	const char *typed, char out[AC_PERMISSION_TEXT], struct rt_errinfo *info);
/* Expands a stored preset or permission into the permissions that it stands for, and returns their
 * number. Returns 0 if this version does not know the text, as when a later version wrote it. */
uint32_t ac_permission_expand(const char *stored, struct ac_permission out[AC_VERBS]);
void ac_permission_print(const struct ac_permission *permission, char out[AC_PERMISSION_TEXT]);

/* Parses a word as a pattern; a trailing '*' makes it match a prefix. Borrows the word. */
static inline struct ac_pattern ac_pattern_of(struct rt_bytes word)
{
	bool open = word.size > 0 && word.data[word.size - 1] == '*';
	return (struct ac_pattern){rt_bytes_of(word.data, word.size - open), open};
}

static inline bool ac_pattern_covers(const struct ac_pattern *pattern, struct rt_bytes text)
{
	size_t size = pattern->text.size;
	return (pattern->open ? text.size >= size : text.size == size) &&
	       (size == 0 || memcmp(text.data, pattern->text.data, size) == 0);
}

static inline bool ac_pattern_is_all(const struct ac_pattern *pattern)
{
	return pattern->open && pattern->text.size == 0;
}

#endif
