/*
 * log.h - writes log lines for operators to standard error, in logfmt.
 *
 *     ts=2026-01-31T12:00:00.123Z level=info module=store msg="opened /var/lib/troupe"
 *
 * A message may contain untrusted text. Control characters, quotes and invalid UTF-8 are escaped,
 * so that such text cannot forge a line.
 *
 * Threads:  any; lines are never interleaved.
 * Limits:   a message longer than 1,000 bytes is truncated and ends in "...".
 * Blocking: a write blocks if standard error is a full pipe, so never log on a command's path.
 */
#ifndef RUNTIME_BASE_LOG_H
#define RUNTIME_BASE_LOG_H

#include "runtime/base/annot.h"

enum rt_log_level {
	RT_LOG_DEBUG,
	RT_LOG_INFO,
	RT_LOG_WARN,
	RT_LOG_ERROR,
	RT_LOG_OFF
};

/* Writes one line, if `level` is enabled. `module` is one word, such as "store". `fmt` is the
 * printf format of a sentence without a newline. */
void rt_log(enum rt_log_level level, const char *module, const char *fmt, ...) RT_PRINTF(3, 4);

/* Sets the lowest level that is logged. The default is RT_LOG_INFO. */
void rt_log_set_level(enum rt_log_level level);
/* Parses "debug", "info", "warn", "error" or "off". Returns false, and leaves *out untouched, for
 * any other name. */
bool rt_log_level_parse(const char *name, enum rt_log_level *out);

/* Passes each line, with its newline, to `sink` instead of writing it to standard error. NULL
 * restores standard error. Call this function before other threads start. */
void rt_log_set_sink(void (*sink)(void *arg, const char *line), void *arg);

#endif
