/*
 * err.h - the error code of all operational failures, and an optional message that goes with it.
 *
 * A function that can fail returns an rt_err; RT_OK is 0. Results are returned through pointers
 * named `out` or `out_*`, which stay untouched on failure. Cold paths (open, recover, configure,
 * administer) also take a struct rt_errinfo * as their last parameter, which may be NULL. Hot paths
 * never take one.
 *
 * Two things are not an rt_err: a command that a business rule refuses, which is a normal response
 * (see <troupe/aggregate.h>), and a broken invariant, for which RT_ASSERT aborts the process.
 */
#ifndef RUNTIME_BASE_ERR_H
#define RUNTIME_BASE_ERR_H

#include "runtime/base/annot.h"

/* The list of all error codes, as an X macro with the parameters (name, description). */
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

/* The compiler warns wherever a call drops an rt_err. A cast to void says that this is meant. */
typedef enum [[nodiscard]] rt_err {
#define X(name, text) RT_##name,
	RT_ERR_LIST(X)
#undef X
	RT_ERR_COUNT
} rt_err;

/* Evaluates `call`, and returns its error from the enclosing function if it fails. Use the macro
 * only where that function holds nothing that it must release. The `if` has no braces because
 * clang-tidy counts each block of a macro as nesting in the function. */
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
	/* The message, with the outermost context first: "open store: shard 12: short record". */
	char text[RT_ERRINFO_TEXT];
};

/* Returns the name of the constant, such as "RT_E_FULL". */
const char *rt_err_name(rt_err err);
/* Returns a short description of the error, such as "queue or buffer is full". */
const char *rt_err_text(rt_err err);

/* Stores the code and a formatted message in *info, unless info is NULL. Returns `code`, so that a
 * caller can write `return rt_errinfo_set(...)`. */
rt_err rt_errinfo_set(struct rt_errinfo *info, rt_err code, const char *fmt, ...) RT_PRINTF(3, 4);
/* Adds context to the message that a deeper call left in *info, by prepending the formatted text
 * and a colon. Stores and returns `code`. info may be NULL. */
rt_err rt_errinfo_wrap(struct rt_errinfo *info, rt_err code, const char *fmt, ...) RT_PRINTF(3, 4);

/* Returns the message in *info, or the description of `err` if there is no message. */
static inline const char *rt_errinfo_text(const struct rt_errinfo *info, rt_err err)
{
	return info->text[0] != '\0' ? info->text : rt_err_text(err);
}

#ifdef __clang_analyzer__
/* Clang's static analyzer sees one file at a time. Without the macros below it would assume that
 * rt_errinfo_set and rt_errinfo_wrap can return RT_OK whatever `code` they are given. */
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
