/*
 * collector_client.h - the HTTP client for the OpenTelemetry collector: its URL, the OTEL_*
 * environment variables, and one POST at a time.
 *
 * Threads:  one, except for td_collector_wake.
 * Blocking: td_collector_post and td_collector_wait block.
 */
#ifndef CMD_TROUPED_TRACES_COLLECTOR_CLIENT_H
#define CMD_TROUPED_TRACES_COLLECTOR_CLIENT_H

#include <curl/curl.h>
#include <stdatomic.h>

#include "cmd/trouped/traces/traces.h"

struct td_collector {
	CURLM *multi;
	CURL *easy;
	struct curl_slist *headers;
	char *shown; /* the URL without its query, for the log */
	struct pr_buffer resource, request, response;
	uint64_t rejected;         /* spans that the last POST's success response rejected */
	char why[CURL_ERROR_SIZE]; /* why the last POST failed, or spans were rejected */
	uint32_t retry_after_ms;   /* the Retry-After of the last response */
	bool grpc_port;            /* the URL has port 4317, on which collectors expect gRPC */
	bool starved;              /* the last POST could not get a file descriptor */
	/* The shutdown deadline, on the clock of rt_clock_now_ms; 0 until the shutdown begins. */
	_Atomic uint64_t give_up_ms;
};

/* Sets up the client from the options and the environment. Call td_collector_done whatever the
 * result. */
rt_err td_collector_init(struct td_collector *collector, const struct td_traces_options *options,
	struct rt_errinfo *info);
void td_collector_done(struct td_collector *collector);

/* Sends spans that td_otlp_span has encoded. Returns RT_E_AGAIN if they may be retried later,
 * RT_E_TOOLARGE if a smaller batch may succeed, and RT_E_PROTO if the collector rejected them. */
rt_err td_collector_post(struct td_collector *collector, struct rt_bytes spans);
/* Waits for `ms` milliseconds, or until td_collector_wake is called. */
void td_collector_wait(struct td_collector *collector, uint32_t ms);
void td_collector_wake(struct td_collector *collector);

#endif
