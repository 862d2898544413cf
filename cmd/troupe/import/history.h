/*
 * history.h - collects the events of an import, and returns them entity by entity in the order of
 * their sequence numbers.
 *
 * Sorting on disk lets an import check every entity's numbers before it writes, without a table of
 * all entities. It also lets the cluster load each entity once, however the input interleaves them.
 *
 * In each struct pr_event here, `offset` is the line number in the input, and `index` is 0 for the
 * first event of a command. That event's `by` is AC_RETENTION_BY if the command is a carry command,
 * whose events alone give the entity's state.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_IMPORT_HISTORY_H
#define CMD_TROUPE_IMPORT_HISTORY_H

#include "cmd/troupe/import/types.h"

#define TR_HISTORY_NO_SEQ UINT64_MAX /* the `seq` of an event that has no sequence number */

struct tr_history;

enum tr_numbering {
	TR_FROM_1,
	TR_FROM_0,
	TR_RENUMBERED /* the input's numbers only sort the events */
};

/* The events are returned with numbers from 1. `types` and `report` must outlive the result. */
struct tr_history *tr_history_new(
	enum tr_numbering numbering, const struct tr_types *types, struct tr_diagnostics *report);
void tr_history_free(struct tr_history *history);

/* Adds a copy of an encoded event. Events with the same `command_id`, time and metadata belong to
 * one command. This function and those below fail only if the temporary file does. */
rt_err tr_history_add(
	struct tr_history *history, const struct pr_event *event, struct rt_errinfo *info);
/* Starts a pass over the events. No event may be added afterwards. */
rt_err tr_history_rewind(struct tr_history *history, struct rt_errinfo *info);
/* Reads the next event, which is valid until the next call. Skips repeated lines, and reports gaps
 * and contradictions as problems. Returns RT_E_NOTFOUND at the end. */
rt_err tr_history_next(struct tr_history *history, struct pr_event *out, struct rt_errinfo *info);
/* Makes later passes return the events by their times, as far as each entity's order allows. */
rt_err tr_history_order_by_time(struct tr_history *history, struct rt_errinfo *info);

#endif
