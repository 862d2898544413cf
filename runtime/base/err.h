/*
 * err.h - the one error type, and the optional detail that travels with it.
 *
 * A function that can fail returns rt_err; RT_OK is 0. Results go out through pointers named
 * `out` or `out_*`, untouched on failure. Cold paths (open, recover, configure, admin) also take a
 * struct rt_errinfo * last, which may be NULL; hot paths never do.
 *
 * Not errors: a command that a business rule refuses (an answer, see <troupe/aggregate.h>) and a
 * broken invariant (RT_ASSERT, which stops the process).
 */
#ifndef RUNTIME_BASE_ERR_H
#define RUNTIME_BASE_ERR_H

#include <stdbool.h>

#include "runtime/base/annot.h"

/* X(name, text) */
#define RT_ERR_LIST(X)                                                   \
	X(OK, "success")                                                 \
	X(E_NOMEM, "out of memory or over a configured limit")           \
	X(E_INVAL, "argument out of range")                              \
	X(E_FULL, "queue or buffer is full")                             \
	X(E_AGAIN, "not ready")                                          \
	X(E_TIMEOUT, "no answer in time")                                \
	X(E_CLOSED, "object is shutting down")                           \
	X(E_NOTFOUND, "no such object")                                  \
	X(E_EXISTS, "object exists already")                             \
	X(E_FENCED, "a newer owner exists")                              \
	X(E_CORRUPT, "stored bytes fail their checksum or schema")       \
	X(E_PROTO, "bytes from a peer break the protocol")               \
	X(E_TOOLARGE, "over a size limit")                               \
	X(E_NOSPACE, "no space left on device")                          \
	X(E_UNAVAILABLE, "not served now; nothing was written")          \
	X(E_UNKNOWN, "outcome unknown; repeat with the same command id") \
	X(E_VERSION, "format or interface version is not supported")     \
	X(E_IO, "system call or storage failed; see the detail")

typedef enum rt_err {
#define X(name, text) RT_##name,
	RT_ERR_LIST(X)
#undef X
	RT_ERR_COUNT
} rt_err;

/* Returns the error of `call` from the function that it stands in. Only where that function holds
 * nothing that it has to release. It has one block, like the `if` that it replaces: clang-tidy
 * counts blocks of a macro as nesting of the function. */
/* NOLINTBEGIN(readability-braces-around-statements) */
#define RT_TRY(call)                            \
	do {                                    \
		const rt_err rt_tried = (call); \
		if (rt_tried != RT_OK)          \
			return rt_tried;        \
	} while (0)
/* NOLINTEND(readability-braces-around-statements) */

#define RT_ERRINFO_TEXT 512

struct rt_errinfo {
	rt_err code;
	char text[RT_ERRINFO_TEXT]; /* Outermost first: "open store: shard 12: short record". */
};

const char *rt_err_name(rt_err err);
const char *rt_err_text(rt_err err);

/* Sets code and text, if there is an info; returns code, for `return rt_errinfo_set(...)`. */
rt_err rt_errinfo_set(struct rt_errinfo *info, rt_err code, const char *fmt, ...) RT_PRINTF(3, 4);
/* Puts "what: " in front of the text that a deeper call left. */
rt_err rt_errinfo_wrap(struct rt_errinfo *info, rt_err code, const char *fmt, ...) RT_PRINTF(3, 4);

#ifdef __clang_analyzer__
/* It looks at one file at a time and would consider that these return RT_OK. */
static inline rt_err rt_errinfo_returns(rt_err code, rt_err same)
{
	(void)same;
	return code;
}
#define rt_errinfo_set(info, code, ...) \
	rt_errinfo_returns((code), rt_errinfo_set((info), (code), __VA_ARGS__))
#define rt_errinfo_wrap(info, code, ...) \
	rt_errinfo_returns((code), rt_errinfo_wrap((info), (code), __VA_ARGS__))
#endif

#endif
