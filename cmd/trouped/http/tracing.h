/*
 * tracing.h - the distributed trace that an HTTP request belongs to, and the request's span.
 *
 * Threads: the thread of the request's connection.
 */
#ifndef CMD_TROUPED_HTTP_TRACING_H
#define CMD_TROUPED_HTTP_TRACING_H

#include "cmd/trouped/traces/traces.h"

struct td_request;

struct td_request_trace {
	struct pr_trace trace; /* passed on with the request's calls */
	struct td_span span;
	bool spans, tls;
};

/* Reads the traceparent header, and starts the request's span if it is traced. Call it once the
 * header is parsed. */
void td_tracing_begin(struct td_request *request);
void td_tracing_end(struct td_request *request);

#endif
