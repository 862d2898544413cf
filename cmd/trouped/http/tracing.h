/*
 * tracing.h - the trace that a request belongs to, and its span.
 *
 * Threads: the gateway's.
 */
#ifndef CMD_TROUPED_HTTP_TRACING_H
#define CMD_TROUPED_HTTP_TRACING_H

#include "cmd/trouped/traces/traces.h"

struct td_request;

struct td_request_trace {
	struct pr_trace trace; /* for its calls */
	struct td_span span;
	bool spans, tls;
};

/* When its header is read. */
void td_tracing_begin(struct td_request *request);
void td_tracing_end(struct td_request *request);

#endif
