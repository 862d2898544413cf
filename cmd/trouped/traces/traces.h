/*
 * traces.h - records spans for HTTP requests and calls, and exports them to an OpenTelemetry
 * collector (docs/traces.md).
 *
 * A new span replaces the parent in the trace context that is passed on. A request that is not
 * sampled gets no span, and its trace context is passed on unchanged.
 *
 * Threads:  any. A thread of this module sends to the collector.
 * Limits:   spans are queued in TD_TRACES_BYTES; further spans are dropped and counted.
 * Blocking: only td_traces_close blocks, for at most a second.
 */
#ifndef CMD_TROUPED_TRACES_TRACES_H
#define CMD_TROUPED_TRACES_TRACES_H

#include "actors/call/call.h"
#include "proto/json.h"

/* The size of the span queue; a second buffer of this size holds the spans that are being sent. */
#define TD_TRACES_BYTES (1024u * 1024u)

struct td_traces;

struct td_traces_options {
	const char *url;      /* the collector's URL; /v1/traces is appended if it is missing */
	const char *instance; /* this node's name, exported as service.instance.id */
	/* Start a trace for one in `sample` requests that have none; 0 means never. */
	uint32_t sample;
};

/* Validates a collector's URL. Returns RT_E_INVAL unless it is an http or https URL without a user
 * name or password. */
rt_err td_traces_check(const char *url, struct rt_errinfo *info);
/* Starts the exporter, which also reads the OTEL_* environment variables. Returns RT_E_INVAL, and
 * names the variable, if one of them is invalid. */
rt_err td_traces_open(
	const struct td_traces_options *options, struct td_traces **out, struct rt_errinfo *info);
/* Tries to send the queued spans, and frees the exporter. Call it after the last span has ended.
 * Accepts NULL. */
void td_traces_close(struct td_traces *traces);
/* Appends the status field "traces":{...}, followed by a comma. Appends nothing if `traces` is
 * NULL. */
void td_traces_status(struct td_traces *traces, struct pr_buffer *fields);

struct td_span {
	struct pr_trace trace; /* the trace context as received, or as started here */
	uint8_t id[8];
	uint64_t unix_ns, began_ns;
};

/* Begins the span of a request, and makes that span the parent in *trace. Returns false, and begins
 * no span, if the request is not sampled. */
bool td_traces_begin(struct td_traces *traces, struct pr_trace *trace, struct td_span *out);

struct td_http_span {
	const char *method, *scheme, *path;
	const char *route; /* the route's pattern; NULL if no route matched */
	int status;        /* the HTTP status; 0 if the client disconnected before the response */
};
/* Ends the span of an HTTP request, and queues it for export. */
void td_traces_served(
	struct td_traces *traces, const struct td_span *span, const struct td_http_span *served);

/* Begins a span for a sampled call; use it before the call is executed. The span ends when the call
 * completes, and the call's trace context and `done` are restored before `done` runs. */
void td_traces_follow(struct td_traces *traces, struct ac_call *call);

#endif
