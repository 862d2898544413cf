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
	uint64_t meta_offset;     /* the meta group's commit offset when the last query was sent */
	uint64_t due_ms;
};

/* Queries the time again if the meta group's log has grown, the last query failed, or 30 s have
 * passed. Call it every second. meta_offset is the meta group's commit offset at this node. */
void td_last_backup_refresh(
	struct td_last_backup *last, struct sh_node *node, uint64_t meta_offset);
/* Appends the status field "backup":{"lastMs":...}, followed by a comma. Appends nothing while the
 * time is unknown. */
void td_last_backup_print(const struct td_last_backup *last, struct pr_buffer *fields);

#endif
