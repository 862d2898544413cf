/*
 * metrics.h - the gateway's part of the metrics: what it counts, /metrics and /v1/history.
 *
 * Threads: the gateway's; open, stop and close that of td_http_server_open.
 */
#ifndef CMD_TROUPED_HTTP_METRICS_H
#define CMD_TROUPED_HTTP_METRICS_H

#include <stdatomic.h>

#include "cmd/trouped/metrics/metrics.h"

struct td_http_server;
struct td_request;

struct td_http_metrics {
	struct td_counters *counters;
	struct td_thread_counters *thread_counters;
	struct td_metrics *metrics; /* NULL: its routes are not served */
	/* For other threads. */
	_Atomic uint64_t connections, streams; /* at the end of the last turn */
	_Atomic uint64_t refused_connections;
	_Atomic uint64_t unrouted; /* requests for which there was no room */
};

/* When the routes and the seats are there. */
RT_NODISCARD rt_err td_http_metrics_open(struct td_http_server *server, struct rt_errinfo *info);
void td_http_metrics_stop(struct td_http_server *server); /* the node is not read any more */
void td_http_metrics_close(struct td_http_server *server);

void td_http_metrics_publish(struct td_http_server *server); /* at its end */
void td_http_metrics_count_call(struct td_request *request);
/* Only the first time counts. */
void td_http_metrics_count_response(struct td_request *request, int status);

/* Handles. */
void td_http_metrics_serve(struct td_request *request);
void td_http_metrics_serve_history(struct td_request *request);

#endif
