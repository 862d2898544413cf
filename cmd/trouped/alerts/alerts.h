/*
 * alerts.h - alerts: problems that an operator must fix, each as one sentence that ends with a
 * command that helps.
 *
 * Some alerts follow from a single status (instant_rules.h). For the others, a thread checks the
 * node once a second: conditions that must persist (sustained_rules.h), problems of users' workers
 * (worker_rules.h) and problems of other nodes (peer_rules.h).
 *
 * Threads:  call new, start, stop and free from one thread, and the rest from any.
 * Order:    start after the node has started; stop before the node hands over its shards; free
 *           after the node is closed.
 * Blocking: only td_alerts_stop blocks, for at most half a second.
 */
#ifndef CMD_TROUPED_ALERTS_ALERTS_H
#define CMD_TROUPED_ALERTS_ALERTS_H

#include "proto/json.h"

/* The kinds of alert, most severe first; alerts are reported in this order. docs/operate.md
 * describes each kind. */
enum td_alert_kind {
	TD_HISTORIES_DIVERGED,
	TD_MAJORITY_LOST,
	TD_DISK_FULL,
	TD_DATA_DAMAGED,
	TD_NODE_DOWN,
	TD_REDUNDANCY_LOW,
	TD_NODE_SLOW,
	TD_OVERLOADED,
	TD_PROCESS_STOPPED,
	TD_WORKER_MISSING, /* also raised for types that are no longer used, so there may be many */
	TD_CALLS_UNSERVED,
	TD_WORKERS_SATURATED,
	TD_PROJECTION_STUCK,
	TD_OUTLET_STUCK,
	TD_INLET_STUCK,
	TD_QUARANTINED,
	TD_STATES_DIFFER,
	TD_ENTITIES_LOCKED,
	TD_TIMERS_STUCK,
	TD_EFFECTS_UNSENT,
	TD_EFFECTS_PARKED,
	TD_SWEEP_STUCK,
	TD_SCRUB_OVERDUE,
	TD_CERTIFICATE_ENDING,
	TD_TOKEN_EXPIRING,
	TD_CLOCK_OFF,
	TD_VERSIONS_DIFFER,
	TD_CATALOG_FILLING,
	TD_BACKUP_STALLED,
	TD_ISSUER_UNREACHABLE,
	TD_ALERT_KINDS
};
/* Each kind's name in the status and the metrics, such as "majority_lost". */
extern const char *const td_alert_kinds[TD_ALERT_KINDS];

struct td_consumers;
struct td_alerts;
struct sh_node;

struct td_alerts_options {
	struct sh_node *node; /* NULL without the write role */
	const char *data;     /* the node's data directory; borrowed until td_alerts_start */
	/* The list of consumers, which each check refreshes; may be NULL. */
	struct td_consumers *consumers;
	/* Appends the value of the status field "projections". NULL without the view role. */
	void (*projections)(void *arg, struct pr_buffer *out);
	/* Appends the status field "memory" and a comma. Used only if `node` is NULL. */
	void (*memory)(void *arg, struct pr_buffer *fields);
	/* Returns how many calls the node has rejected as BUSY for lack of capacity since it
	 * started. */
	uint64_t (*busy)(void *arg);
	void *arg;
};

struct td_alerts *td_alerts_new(const struct td_alerts_options *options);
/* Starts the thread that checks the node. `url` is the node's advertised RPC URL, which the alerts'
 * commands name; it is copied. Returns RT_E_NOMEM if the thread cannot be started. */
rt_err td_alerts_start(struct td_alerts *alerts, const char *url, struct rt_errinfo *info);
/* Stops the checks. With on_purpose, the other nodes are told of the planned stop, and wait a
 * minute before they report this node as down. Stop and free both accept NULL. */
void td_alerts_stop(struct td_alerts *alerts, bool on_purpose);
void td_alerts_free(struct td_alerts *alerts);

/* Appends the node's JSON `status` to `out`, with these fields inserted at its start:
 * "attention":[sentence,...] and "troubles":[{"kind":,"text":},...] if there are alerts;
 * "peers":[{"node":,"name":,"linked":,"clockOffsetMs":},...] in a cluster; and "consumers":[...]
 * (consumers.h). `status` may lack "threads" and "projections". If `alerts` is NULL, only the
 * alerts that follow from this one status are added. */
void td_alerts_add_to_status(
	struct td_alerts *alerts, struct rt_bytes status, struct pr_buffer *out);

/* Returns how many milliseconds the most overdue shard thread had been unresponsive at the last
 * check, or 0 if `alerts` is NULL. */
uint64_t td_alerts_silent_ms(const struct td_alerts *alerts);

#endif
