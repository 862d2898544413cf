/*
 * trace.h - parses and prints the W3C Trace Context traceparent, which places a call in a
 * distributed trace.
 *
 * Memory: nothing is allocated or borrowed.
 */
#ifndef PROTO_TRACE_H
#define PROTO_TRACE_H

#include <stdint.h>

#include "runtime/base/bytes.h"

#define PR_TRACE_CHARS   55u /* length of "00-TRACE-PARENT-FLAGS" */
#define PR_TRACE_SAMPLED 1u

/* The origin of a call. It is not sent over the wire, so a received call is always
 * PR_TRACE_CLIENT. */
enum pr_trace_maker {
	PR_TRACE_CLIENT,
	PR_TRACE_REQUEST, /* an HTTP request */
	PR_TRACE_PROCESS,
	PR_TRACE_NODE
};

/* A call's trace context. All zero means a client's call that is not traced. */
struct pr_trace {
	uint8_t id[16], parent[8], flags;
	bool given;
	uint8_t maker;
};

/* Parses a W3C traceparent header into all fields of *out except `maker`. Surrounding whitespace is
 * ignored. If the header's version is above 00, only the fields that version 00 defines are read.
 * Returns false if the text is invalid, which is treated as no trace. */
bool pr_trace_read(struct rt_bytes text, struct pr_trace *out);
void pr_trace_write(const struct pr_trace *trace, uint8_t text[PR_TRACE_CHARS]);
/* Formats the trace as a version 00 traceparent in `text`, without a NUL. Returns an empty slice if
 * the call has no trace. */
static inline struct rt_bytes pr_trace_print(
	const struct pr_trace *trace, uint8_t text[PR_TRACE_CHARS])
{
	if (!trace->given) {
		return (struct rt_bytes){0};
	}
	pr_trace_write(trace, text);
	return rt_bytes_of(text, PR_TRACE_CHARS);
}

#endif
