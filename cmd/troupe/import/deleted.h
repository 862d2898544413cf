/*
 * deleted.h - the entities that were deleted so long ago that their ids are free again. A repeated
 * import must not bring these entities back.
 *
 * Memory: about 50 bytes for each entity.
 */
#ifndef CMD_TROUPE_IMPORT_DELETED_H
#define CMD_TROUPE_IMPORT_DELETED_H

#include "cmd/troupe/client.h"
#include "persistence/pid_table.h"
#include "proto/event_page.h"

/* Fills a zeroed table with the deleted entities whose ids are free again, from each shard's log of
 * removals. With an older cluster the table stays empty. */
enum tr_exit tr_deleted_fetch(
	const struct tr_options *options, struct troupe_client *client, struct ps_pid_table *out);
/* Returns true if the event belongs to a deleted entity: the event is older than the time at which
 * that entity's id became free for reuse. */
bool tr_deleted_has(const struct ps_pid_table *deleted, const struct pr_event *event);

#endif
