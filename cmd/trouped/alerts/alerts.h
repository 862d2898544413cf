/*
 * alerts.h - what somebody has to see to, each in one sentence with the command that helps.
 *
 * Some troubles show in one STATUS (instant_rules.h). For those that show only with time (sustained_rules.h), those
 * of users' programs (worker_rules.h) and those of the other nodes (peer_rules.h), a thread looks at the node every second.
 *
 * Threads:  new, start, stop and free from one; tell from any.
 * Order:    start after the node has started; stop before it hands over; free after it is closed.
 * Blocking: only stop, for a moment.
 */
#ifndef CMD_TROUPED_ALERTS_ALERTS_H
#define CMD_TROUPED_ALERTS_ALERTS_H

#include "proto/json.h"

/* The gravest first, which is the order of the sentences. docs/operate.md has an alert for each. */
enum td_alert_kind {
	TD_MAJORITY_LOST,
	TD_DISK_FULL,
	TD_NODE_DOWN,
	TD_NODE_SLOW,
	TD_OVERLOADED,
	TD_WORKER_MISSING,
	TD_CALLS_UNSERVED,
	TD_PROCESS_STOPPED,
	TD_PROJECTION_STUCK,
	TD_QUARANTINED,
	TD_TIMERS_STUCK,
	TD_EFFECTS_UNSENT,
	TD_EFFECTS_PARKED,
	TD_CERTIFICATE_ENDING,
	TD_TOKEN_EXPIRING,
	TD_CLOCK_OFF,
	TD_VERSIONS_DIFFER,
	TD_CATALOG_FILLING,
	TD_ALERT_KINDS
};
extern const char *const td_alert_kinds[TD_ALERT_KINDS]; /* "majority_lost", ... */

struct td_consumers;
struct td_alerts;
struct sh_node;

struct td_alerts_options {
	struct sh_node *node;           /* NULL: without the write role */
	const char *data;               /* its folder; borrowed until start */
	struct td_consumers *consumers; /* refreshed at each look; NULL: none */
	/* Appends the "projections" of STATUS; NULL: without the view role. */
	void (*projections)(void *arg, struct pr_buffer *out);
	/* Without a node: appends the "memory" of STATUS and a comma. */
	void (*memory)(void *arg, struct pr_buffer *fields);
	/* Calls that were turned away as BUSY for want of room, since the start. */
	uint64_t (*busy)(void *arg);
	void *arg;
};

struct td_alerts *td_alerts_new(const struct td_alerts_options *options);
/* url: what clients call this node at; copied. RT_E_NOMEM: no thread. */
RT_NODISCARD rt_err td_alerts_start(
	struct td_alerts *alerts, const char *url, struct rt_errinfo *info);
/* on_purpose: the other nodes are told, and give this one a minute to come back. NULL is a no-op for
 * both. */
void td_alerts_stop(struct td_alerts *alerts, bool on_purpose);
void td_alerts_free(struct td_alerts *alerts);

/* Appends the STATUS of a node to `out`, and in front of its fields "attention":[sentence,...] and
 * "troubles":[{"kind":,"text":},...]; neither if all is well. Behind them, in a cluster,
 * "peers":[{"node":,"name":,"linked":,"clockOffsetMs":},...], and "consumers":[...] (consumers.h). `status` may lack "workers" and
 * "projections". troubles NULL: only what this one status shows. */
void td_alerts_add_to_status(
	struct td_alerts *alerts, struct rt_bytes status, struct pr_buffer *out);

/* How long a worker thread had been silent at the last look. troubles NULL: 0. */
uint64_t td_alerts_silent_ms(const struct td_alerts *alerts);

#define TD_SHELL_WORD_BYTES 4400u /* a path; an entity of which every byte has to be escaped */

/* A text as a shell reads it back, without control characters. */
struct td_shell_word {
	char text[TD_SHELL_WORD_BYTES];
};
void td_shell_quote(const char *text, struct td_shell_word *out);

#endif
