/*
 * json_load.h - JSON text as it comes, read into jansson's values.
 *
 * Marks of UTF-8 and UTF-16 and the last byte of DOS are no part of it.
 *
 * Limits: depth PR_DEPTH_MAX, text PR_JSON_MAX.
 */
#ifndef PROTO_JSON_LOAD_H
#define PROTO_JSON_LOAD_H

#include <jansson.h>

#include "proto/validate.h"
#include "proto/wire.h"
#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define PR_JSON_MAX ((size_t)PR_PAYLOAD_MAX * 2)

/* Empty text is "{}". RT_E_INVAL: it is no JSON, or has a number that does not fit anywhere, whose
 * field is named. */
RT_NODISCARD rt_err pr_json_load(struct rt_bytes text, json_t **out, struct rt_errinfo *info);
/* No deeper than PR_DEPTH_MAX? */
bool pr_json_is_shallow(struct rt_bytes json);
/* Text with a mark of UTF-16 as UTF-8, in PR_JSON_UTF8_CAPACITY bytes: two become three at most. */
#define PR_JSON_UTF8_CAPACITY(text) ((text).size * 2 + 4)
struct rt_bytes pr_json_from_utf16(struct rt_bytes text, char *capacity);

#endif
