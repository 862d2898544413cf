/*
 * troubles.h - what somebody has to see to, each in one sentence with the command that helps.
 *
 * Threads:  any.
 * Blocking: never.
 */
#ifndef CMD_TROUPED_TROUBLES_TROUBLES_H
#define CMD_TROUPED_TROUBLES_TROUBLES_H

#include "proto/json.h"

/* The gravest first, which is the order of the sentences. docs/operate.md has an alert for each. */
enum td_trouble_kind {
	TD_MAJORITY_LOST,
	TD_DISK_FULL,
	TD_NODE_DOWN,
	TD_NODE_SLOW,
	TD_OVERLOADED,
	TD_PROCESS_STOPPED,
	TD_PROJECTION_STUCK,
	TD_QUARANTINED,
	TD_CERTIFICATE_ENDING,
	TD_CLOCK_OFF,
	TD_TROUBLE_KINDS
};
extern const char *const td_trouble_kinds[TD_TROUBLE_KINDS]; /* "majority_lost", ... */

struct td_troubles;

/* Appends the STATUS of a node to `out`, and in front of its fields "attention":[sentence,...] and
 * "troubles":[{"kind":,"text":},...]; neither if all is well. `status` has what the door adds; it
 * may lack "workers". troubles NULL: only what this one status shows. */
void td_troubles_tell(struct td_troubles *troubles, struct rt_bytes status, struct pr_text *out);

#endif
