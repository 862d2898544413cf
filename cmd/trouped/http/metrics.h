/*
 * metrics.h - the gateway's part of the metrics: what it counts, /metrics and /v1/history.
 *
 * Threads: the gateway's; open, stop and close that of td_gateway_open.
 */
#ifndef CMD_TROUPED_HTTP_METRICS_H
#define CMD_TROUPED_HTTP_METRICS_H

#include <stdatomic.h>

#include "cmd/trouped/metrics/metrics.h"

struct td_gateway;
struct td_request;

struct td_figures {
	struct td_counters *counters;
	struct td_thread_counters *thread_counters;
	struct td_metrics *metrics; /* NULL: its routes are not served */
	/* For other threads. */
	_Atomic uint64_t connections, streams; /* at the end of the last turn */
	_Atomic uint64_t refused_connections;
	_Atomic uint64_t unrouted; /* requests for which there was no room */
};

/* When the routes and the seats are there. */
RT_NODISCARD rt_err td_figures_open(struct td_gateway *gateway, struct rt_errinfo *info);
void td_figures_stop(struct td_gateway *gateway); /* the node is not read any more */
void td_figures_close(struct td_gateway *gateway);

void td_figures_turn(struct td_gateway *gateway); /* at its end */
void td_figures_answered(struct td_request *request);
/* Only the first time counts. */
void td_figures_responded(struct td_request *request, int status);

/* Handles. */
void td_figures_metrics(struct td_request *request);
void td_figures_history(struct td_request *request);

#endif
