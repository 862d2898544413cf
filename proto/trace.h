/*
 * trace.h - the place of a call in a trace: traceparent of W3C Trace Context, read and written.
 *
 * Memory: none is taken, nothing is borrowed.
 */
#ifndef PROTO_TRACE_H
#define PROTO_TRACE_H

#include <stdbool.h>
#include <stdint.h>

#include "runtime/base/bytes.h"

#define PR_TRACE_CHARS   55u /* 00-TRACE-PARENT-FLAGS */
#define PR_TRACE_SAMPLED 1u

/* Who has made the call. It does not travel: what comes over the wire is a client's. */
enum pr_trace_maker {
	PR_TRACE_CLIENT,
	PR_TRACE_REQUEST, /* over HTTP */
	PR_TRACE_PROCESS,
	PR_TRACE_NODE
};

/* All zero: a client's call without a trace. */
struct pr_trace {
	uint8_t id[16], parent[8], flags;
	bool given;
	uint8_t maker;
};

/* Sets all but maker. Blanks around the text are passed over; of a later version counts what version
 * 00 has. False: it is not valid, which is as if there were none. */
bool pr_trace_read(struct rt_bytes text, struct pr_trace *out);
void pr_trace_write(const struct pr_trace *trace, uint8_t text[PR_TRACE_CHARS]);
/* In version 00, without a NUL. Empty if none is given. */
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
