/*
 * last_backup_time.h - a node's copy of the time of the cluster's last completed backup.
 *
 * The time is an entity in the meta group (actors/access/access.h). The copy is refreshed in the
 * background, so that a status never waits for another node.
 *
 * Threads: refresh from one thread; print from any.
 * Memory:  a query may be in flight until the node is closed; the struct must live that long.
 */
#ifndef CMD_TROUPED_ALERTS_LAST_BACKUP_TIME_H
#define CMD_TROUPED_ALERTS_LAST_BACKUP_TIME_H

#include <stdatomic.h>

#include "sharding/node/node.h"

/* The cached time of the last backup. A zeroed struct means that nothing is known yet. */
struct td_last_backup {
	struct ac_call call; /* must be the first member */
	_Atomic bool in_flight, failed, known;
	_Atomic uint64_t time_ms; /* 0 if the cluster has never been backed up */
	/* When a continuous backup counts as stalled, by the wall clock; 0 if there is none. */
	_Atomic uint64_t stalls_ms;
	_Atomic bool stalled, maintenance_fails; /* as of the last response */
	uint64_t meta_offset; /* the meta group's commit offset when the last query was sent */
	uint64_t due_ms;
};

/* Queries the time again if the meta group's log has grown, the last query failed, a report of
 * a continuous backup is overdue, or 30 s have passed. Call it every second. meta_offset is the meta group's commit offset at this node. */
void td_last_backup_refresh(
	struct td_last_backup *last, struct sh_node *node, uint64_t meta_offset);
/* Appends the status field "backup":{"lastMs":...}, followed by a comma. Appends nothing while the
 * time is unknown. */
void td_last_backup_print(const struct td_last_backup *last, struct pr_buffer *fields);
struct td_alert_list;
/* Adds an alert if a continuous backup has stalled. Each node finds that out itself. */
void td_last_backup_check(const struct td_last_backup *last, struct td_alert_list *out);

#endif
