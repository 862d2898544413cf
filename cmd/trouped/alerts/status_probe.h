/*
 * status_probe.h - fetches the node's status with a timeout, for the alerts and the metrics.
 *
 * A stuck shard thread never completes a STATUS call, and must not silence the monitoring. So a
 * probe has at most one call in flight, and stops waiting for that call after half a second.
 *
 * Threads: one, except that the call completes on any thread.
 */
#ifndef CMD_TROUPED_ALERTS_STATUS_PROBE_H
#define CMD_TROUPED_ALERTS_STATUS_PROBE_H

#include <jansson.h>
#include <uv.h>

#include "actors/call/call.h"

struct td_status_probe {
	struct ac_call call; /* the node owns it while it is in flight */
	uv_mutex_t lock;
	uv_cond_t completed;
	bool in_flight;
};

void td_status_probe_init(struct td_status_probe *probe);
/* Returns a new STATUS call, which the caller must submit, or NULL if the previous call is still in
 * flight. Discards a response that arrived too late. */
struct ac_call *td_status_probe_begin(struct td_status_probe *probe);
/* Waits for the call. Returns the status, which the caller owns, or NULL after a timeout or an
 * error. */
json_t *td_status_probe_wait(struct td_status_probe *probe);
/* Waits without a timeout for a call that is still in flight. */
void td_status_probe_done(struct td_status_probe *probe);

#endif
