/*
 * json_load.h - parses JSON text from clients into jansson values.
 *
 * A UTF-8 or UTF-16 byte order mark and a trailing DOS end-of-file byte are ignored.
 *
 * Limits: the nesting depth is at most PR_DEPTH_MAX, and the text at most PR_JSON_MAX bytes.
 */
#ifndef PROTO_JSON_LOAD_H
#define PROTO_JSON_LOAD_H

#include <jansson.h>

#include "proto/validate.h"
#include "proto/wire.h"
#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define PR_JSON_MAX ((size_t)PR_PAYLOAD_MAX * 2)

/* Parses the text; empty text is read as "{}". Returns RT_E_INVAL if the text is not JSON, or has a
 * number too large for any type, in which case `info` names the field. */
rt_err pr_json_load(struct rt_bytes text, json_t **out, struct rt_errinfo *info);
/* Like pr_json_load, but also accepts integers beyond 64 bits, since JavaScript prints large floats
 * that way. All numbers in such a text are rounded to doubles, so forward the text, not *out. */
rt_err pr_json_load_wide(struct rt_bytes text, json_t **out, struct rt_errinfo *info);

enum pr_json_nul {
	PR_NUL_ANYWHERE,
	/* Checks only the keys of objects. The error names only the outermost field, so that it
	 * does not reveal a key of a user's map. */
	PR_NUL_IN_KEYS
};
/* Returns RT_E_INVAL, and names the field, if a string of the JSON text has an escaped NUL. */
rt_err pr_json_check_nul(struct rt_bytes json, enum pr_json_nul where, struct rt_errinfo *info);
/* Returns true if the JSON text is nested at most PR_DEPTH_MAX levels deep. */
bool pr_json_is_shallow(struct rt_bytes json);
/* pr_json_from_utf16 converts text that starts with a UTF-16 byte order mark to UTF-8. Its output
 * buffer needs PR_JSON_UTF8_CAPACITY bytes, since two input bytes become at most three. */
#define PR_JSON_UTF8_CAPACITY(text) ((text).size * 2 + 4)
struct rt_bytes pr_json_from_utf16(struct rt_bytes text, char *capacity);

#endif
