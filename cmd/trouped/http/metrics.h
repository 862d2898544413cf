/*
 * metrics.h - the HTTP server's counters, and the handlers of /metrics and /v1/history.
 *
 * Threads: init and start run on the thread that opens the server, and the rest on the thread of
 *          the request's connection.
 */
#ifndef CMD_TROUPED_HTTP_METRICS_H
#define CMD_TROUPED_HTTP_METRICS_H

#include <stdatomic.h>

#include "cmd/trouped/metrics/metrics.h"

struct td_http_server;
struct td_request;

struct td_http_metrics {
	struct td_counters *counters;
	struct td_metrics *metrics; /* NULL if /metrics is not served */
	_Atomic uint64_t refused_connections;
	/* Requests that got 503 for lack of capacity before they were routed. */
	_Atomic uint64_t unrouted;
};

/* Creates the counters. Call it after the routes are added, and before any loop is created. */
void td_http_metrics_init(struct td_http_server *server);
/* Starts the metrics, if /metrics is served. Call it after the connection limits are set. */
rt_err td_http_metrics_start(struct td_http_server *server, struct rt_errinfo *info);

void td_http_metrics_count_call(struct td_request *request);
/* Counts the request's response and its latency. Further calls for the same request do nothing. */
void td_http_metrics_count_response(struct td_request *request, int status);

/* The handlers of /metrics and /v1/history. */
void td_http_metrics_serve(struct td_request *request);
void td_http_metrics_serve_history(struct td_request *request);

#endif
