/*
 * metrics.h - the numbers of a node for scrapers, and their last hour for people.
 *
 * They are made of the node's STATUS, of what the doors have counted (counters.h), and of what the
 * system says of the process. A node is read every ten seconds and when somebody asks.
 *
 * Threads:  their own. open, stop and free from one thread; ask from any.
 * Blocking: ask never. An answer waits for the workers for half a second at most; then it has what
 *           they said last, and all that is known without them. free waits for the node's answer to
 *           the last question.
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
	struct sh_node *node; /* NULL: a node of the view role alone */
	struct td_alerts *alerts;
	/* On their thread, and none of them blocks. */
	void (*status)(void *arg, struct ac_call *call); /* answers a STATUS, on any thread */
	void (*views)(void *arg, struct pr_buffer *out); /* appends a JSON array */
	void (*server_stats)(void *arg, struct td_server_stats *out);
	void *arg;
	const struct td_counters *all_counters[2]; /* the second may be NULL */
};

/* RT_E_NOMEM: no thread. */
RT_NODISCARD rt_err td_metrics_open(
	const struct td_metrics_options *options, struct td_metrics **out, struct rt_errinfo *info);
/* The node is not read any more; later questions are answered UNAVAILABLE. NULL is a no-op. */
void td_metrics_stop(struct td_metrics *metrics);
void td_metrics_free(struct td_metrics *metrics); /* stops; NULL is a no-op */

enum td_metrics_form {
	TD_METRICS_OPEN, /* OpenMetrics 1.0 */
	TD_METRICS_TEXT, /* the text 0.0.4 of Prometheus */
	TD_METRICS_HOUR, /* JSON of /v1/history */
	TD_METRICS_FORMS
};
/* The call gets that as its payload, and is done on any thread. */
void td_metrics_ask(struct td_metrics *metrics, enum td_metrics_form form, struct ac_call *call);
/* Which of the first two an Accept header prefers; NULL: there is none. */
enum td_metrics_form td_metrics_form_of(const char *accept);

#endif
