/*
 * span.h - lengths of time as people type them.
 */
#ifndef RUNTIME_BASE_SPAN_H
#define RUNTIME_BASE_SPAN_H

#include <stdint.h>

#include "runtime/base/err.h"

/* 90d, 12 hours, 1h30m, 2w, 6 months (of 30 days), 1.5y (of 365); from a second to 100 years.
 * RT_E_INVAL: info says what was expected and what was found. */
RT_NODISCARD rt_err rt_span_read(const char *text, uint64_t *out_ms, struct rt_errinfo *info);

#endif
