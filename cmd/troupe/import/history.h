/*
 * history.h - collects the events of an import, and returns them entity by entity in the order of their
 * sequence numbers.
 *
 * Sorting on disk lets an import check every entity's numbers before it writes, without a table of all
 * entities. It also lets the cluster load each entity once, however the input interleaves them.
 *
 * The events are struct pr_event. Their `offset` is the line of the input. Their `index` is 0 if the event
 * begins a command, and the `by` of such an event is AC_RETENTION_BY for a carry.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_IMPORT_HISTORY_H
#define CMD_TROUPE_IMPORT_HISTORY_H

#include "cmd/troupe/import/types.h"

#define TR_HISTORY_NO_SEQ UINT64_MAX /* as the `seq` of an event that is added without one */

struct tr_history;

/* With `renumber`, sequence numbers only give the order. `types` and `report` must outlive the result. */
struct tr_history *tr_history_new(
	bool renumber, const struct tr_types *types, struct tr_diagnostics *report);
void tr_history_free(struct tr_history *history);

/* Copies an encoded event. Events with the same `command_id`, time and metadata are of one command. All
 * errors of these functions are those of the temporary file. */
RT_NODISCARD rt_err tr_history_add(
	struct tr_history *history, const struct pr_event *event, struct rt_errinfo *info);
/* Starts a pass over the events. No event may be added afterwards. */
RT_NODISCARD rt_err tr_history_rewind(struct tr_history *history, struct rt_errinfo *info);
/* Reads the next event, which is valid until the next call. Skips repeated lines, and reports gaps and
 * contradictions as problems. Returns RT_E_NOTFOUND at the end. */
RT_NODISCARD rt_err tr_history_next(
	struct tr_history *history, struct pr_event *out, struct rt_errinfo *info);

#endif
