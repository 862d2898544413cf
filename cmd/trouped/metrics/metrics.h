/*
 * metrics.h - serves a node's metrics for Prometheus, and their last hour for the web UI.
 *
 * The metrics come from the node's status, from the servers' request counters (counters.h) and from
 * the operating system. The node is sampled every ten seconds and for each request.
 *
 * Threads:  sampling has its own thread. Call open, stop and free from one thread, and
 *           td_metrics_ask from any.
 * Blocking: td_metrics_ask never blocks. A response waits at most half a second for the shard
 *           threads, and then uses their last known numbers with everything that is known without
 *           them. td_metrics_free waits for a status call that is still in flight.
 */
#ifndef CMD_TROUPED_METRICS_METRICS_H
#define CMD_TROUPED_METRICS_METRICS_H

#include "cmd/trouped/alerts/alerts.h"
#include "cmd/trouped/metrics/counters.h"
#include "sharding/node/node.h"

struct td_metrics;

struct td_server_stats {
	struct td_connection_counts {
		uint64_t connections, connections_max, refused_connections;
	} rpc, http;
	uint64_t streams, malformed;
};

struct td_metrics_options {
	struct sh_node *node; /* NULL if this node lacks the write role */
	struct td_alerts *alerts;
	/* These callbacks run on the metrics thread, and must not block. */
	/* Serves a STATUS call, which may complete on any thread. */
	void (*status)(void *arg, struct ac_call *call);
	/* Appends the status of the projections as a JSON array. */
	void (*views)(void *arg, struct pr_buffer *out);
	void (*server_stats)(void *arg, struct td_server_stats *out);
	void *arg;
	/* The counters of up to two servers; the second may be NULL. */
	const struct td_counters *all_counters[2];
};

/* Starts the metrics thread. Returns RT_E_NOMEM if the thread cannot be started. */
rt_err td_metrics_open(
	const struct td_metrics_options *options, struct td_metrics **out, struct rt_errinfo *info);
/* Stops sampling the node. Later requests fail with UNAVAILABLE. Accepts NULL. */
void td_metrics_stop(struct td_metrics *metrics);
/* Stops the thread if it still runs; accepts NULL. */
void td_metrics_free(struct td_metrics *metrics);

enum td_metrics_form {
	TD_METRICS_OPEN, /* OpenMetrics 1.0 */
	TD_METRICS_TEXT, /* Prometheus text format 0.0.4 */
	TD_METRICS_HOUR, /* the last hour as JSON, for /v1/history */
	TD_METRICS_FORMS
};
/* Requests the metrics in the given format. The call completes later, on any thread, with the text
 * as its payload. */
void td_metrics_ask(struct td_metrics *metrics, enum td_metrics_form form, struct ac_call *call);
/* Returns TD_METRICS_OPEN or TD_METRICS_TEXT, whichever an HTTP Accept header prefers. `accept` is
 * NULL if the request has no such header. */
enum td_metrics_form td_metrics_form_of(const char *accept);

#endif
