/*
 * permissions.h - what a token may do, as people write it and as it is looked up.
 *
 * A right is a verb and what it is about: "command order/eu-* Cancel". A `*` at the end of a part
 * stands for any rest, and a part that is left out is `*`. A role is a word for several rights.
 *
 * Threads: any. Purity: that of an aggregate.
 */
#ifndef ACTORS_ACCESS_PERMISSIONS_H
#define ACTORS_ACCESS_PERMISSIONS_H

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define AC_PERMISSION_TEXT  320u /* with its NUL */
#define AC_PERMISSION_PARTS 3u

enum ac_verb {
	AC_MAY_COMMAND,    /* type, id, name */
	AC_MAY_QUERY,      /* type, id, name */
	AC_MAY_EVENTS,     /* type, id */
	AC_MAY_FEED,       /* type, id */
	AC_MAY_VIEW,       /* projection, query */
	AC_MAY_WORK,       /* type */
	AC_MAY_PROJECTION, /* name */
	AC_MAY_PROCESS,    /* name */
	AC_MAY_STATUS,
	AC_MAY_CLUSTER,
	AC_MAY_AUDIT,
	AC_MAY_TOKENS,
	AC_MAY_GATE,
	AC_MAY_BACKUP,
	AC_MAY_TIMERS,
	AC_MAY_EFFECTS,
	AC_MAY_JOIN, /* of invitations; nobody can be given it */
	AC_VERBS
};
const char *ac_verb_name(enum ac_verb verb);

struct ac_pattern {
	struct rt_bytes text;
	bool open; /* anything may follow the text */
};

/* Its texts are views of what it was read from. */
struct ac_permission {
	enum ac_verb verb;
	struct ac_pattern parts[AC_PERMISSION_PARTS];
};

/* A role or a right as it was typed, in the one spelling that is stored. RT_E_INVAL: what is wrong
 * with it, and how it is written. */
RT_NODISCARD rt_err ac_permission_normalize(
	const char *typed, char out[AC_PERMISSION_TEXT], struct rt_errinfo *info);
/* The rights that a stored text stands for, and how many; 0: one of a later release. */
uint32_t ac_permission_expand(const char *stored, struct ac_permission out[AC_VERBS]);
void ac_permission_print(const struct ac_permission *permission, char out[AC_PERMISSION_TEXT]);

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
