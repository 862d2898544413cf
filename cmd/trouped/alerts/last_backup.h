/*
 * last_backup.h - a node's copy of the time of the cluster's last completed backup.
 *
 * The time is an entity in the meta group (actors/access/access.h). The copy is refreshed in the
 * background, so that a status never waits for another node.
 *
 * Threads: refresh from one thread; print from any.
 * Memory:  a query may be in flight until the node is closed; the struct must live that long.
 */
#ifndef CMD_TROUPED_ALERTS_LAST_BACKUP_H
#define CMD_TROUPED_ALERTS_LAST_BACKUP_H

#include <stdatomic.h>

#include "sharding/node/node.h"

/* All zero: nothing is known yet. */
struct td_last_backup {
	struct ac_call call; /* first */
	_Atomic bool in_flight, failed, known;
	_Atomic uint64_t time_ms; /* 0: the cluster has had no backup */
	uint64_t meta_offset;     /* when the last query was sent */
	uint64_t due_ms;
};

/* Call it every second. meta_offset: how far the meta group's log is committed at this node. */
void td_last_backup_refresh(
	struct td_last_backup *last, struct sh_node *node, uint64_t meta_offset);
/* Appends "backup":{"lastMs":...} and a comma; nothing while the time is not known. */
void td_last_backup_print(const struct td_last_backup *last, struct pr_buffer *fields);

#endif
