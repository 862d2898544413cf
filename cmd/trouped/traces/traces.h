/*
 * traces.h - spans of requests and calls, for a collector of OpenTelemetry (docs/traces.md).
 *
 * A span takes the place of its parent in the trace that is passed on. What is not sampled has no
 * span, and its trace is passed on as it came.
 *
 * Threads:  any. One of its own talks to the collector.
 * Limits:   spans wait in TD_TRACES_BYTES; more are dropped, and counted.
 * Blocking: never, but for close: a second at most.
 */
#ifndef CMD_TROUPED_TRACES_TRACES_H
#define CMD_TROUPED_TRACES_TRACES_H

#include "actors/contract/call.h"
#include "proto/json.h"

#define TD_TRACES_BYTES (1024u * 1024u) /* and as many that are being sent */

struct td_traces;

struct td_traces_options {
	const char *url;      /* of the collector; /v1/traces is added unless it ends so */
	const char *instance; /* what this node is called */
	uint32_t sample;      /* one in so many without a trace begins one; 0: none */
};

/* RT_E_INVAL: not a URL that spans could be sent to. */
RT_NODISCARD rt_err td_traces_check(const char *url, struct rt_errinfo *info);
/* Reads OTEL_* of the environment. RT_E_INVAL names the variable. */
RT_NODISCARD rt_err td_traces_open(
	const struct td_traces_options *options, struct td_traces **out, struct rt_errinfo *info);
/* After the last span has ended. NULL is a no-op. */
void td_traces_close(struct td_traces *traces);
/* Appends "traces":{...} and a comma. NULL: nothing. */
void td_traces_status(struct td_traces *traces, struct pr_buffer *fields);

struct td_span {
	struct pr_trace trace; /* as it came, or began here */
	uint8_t id[8];
	uint64_t unix_ns, began_ns;
};

/* The span of a request, which then stands in *trace as the parent. False: there is none. */
bool td_traces_begin(struct td_traces *traces, struct pr_trace *trace, struct td_span *out);

struct td_http_span {
	const char *method, *scheme, *path;
	const char *route; /* NULL: none */
	int status;        /* 0: the client left before there was one */
};
void td_traces_served(
	struct td_traces *traces, const struct td_span *span, const struct td_http_span *served);

/* Before a call is carried out: its span ends when it is done. Who gets it back finds it as it was. */
void td_traces_follow(struct td_traces *traces, struct ac_call *call);

#endif
