/*
 * collector.h - where spans go: its URL, what OTEL_* of the environment says, and one POST to it.
 *
 * Threads:  one, but for td_collector_wake.
 * Blocking: post and wait do.
 */
#ifndef CMD_TROUPED_TRACES_COLLECTOR_H
#define CMD_TROUPED_TRACES_COLLECTOR_H

#include <curl/curl.h>
#include <stdatomic.h>

#include "cmd/trouped/traces/traces.h"

struct td_collector {
	CURLM *multi;
	CURL *easy;
	struct curl_slist *headers;
	char *shown; /* the URL without its query, for the log */
	struct pr_buffer resource, request;
	char why[CURL_ERROR_SIZE];   /* the last post failed */
	uint32_t retry_after_ms;     /* as the last response asked */
	bool grpc_port;              /* the URL has the port on which collectors take gRPC */
	bool starved;                /* the last post found no descriptor */
	_Atomic uint64_t give_up_ms; /* on the clock of rt_clock_now_ms; 0: not yet known */
};

/* Call done in any case. */
RT_NODISCARD rt_err td_collector_init(struct td_collector *collector,
	const struct td_traces_options *options, struct rt_errinfo *info);
void td_collector_done(struct td_collector *collector);

/* spans: of td_otlp_span. RT_E_AGAIN: they may be sent again later. RT_E_TOOLARGE: fewer may be taken.
 * RT_E_PROTO: they are refused. */
RT_NODISCARD rt_err td_collector_post(struct td_collector *collector, struct rt_bytes spans);
/* So long, or until it is woken. */
void td_collector_wait(struct td_collector *collector, uint32_t ms);
void td_collector_wake(struct td_collector *collector);

#endif
