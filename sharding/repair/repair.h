/*
 * repair.h - chooses and runs the repair of each damage that the store has noted (persistence/repair/health.h),
 * and sends pieces of the logs to the nodes that repair theirs.
 *
 * Pieces travel beside Raft, so nodes can repair each other before any of them is able to start.
 *
 * Threads: the thread that starts the node calls the functions of the life cycle, and any thread the
 *          others. The repairs have a thread of their own.
 */
#ifndef SHARDING_REPAIR_REPAIR_H
#define SHARDING_REPAIR_REPAIR_H

#include "persistence/store.h"
#include "proto/json.h"

struct sh_node;

/* ---- the life cycle, in this order ---- */
struct sh_repair *sh_repair_new(struct sh_node *node);
/* Call it once the store and the peers are open. Returns RT_E_CORRUPT if the store is open for repairs
 * alone. */
RT_NODISCARD rt_err sh_repair_start(struct sh_node *node, struct rt_errinfo *info);
/* For a start that has failed with RT_E_CORRUPT. Waits for the repair, and returns like
 * sh_refill_on_damaged_start. */
RT_NODISCARD rt_err sh_repair_on_damaged_start(struct sh_node *node, struct rt_errinfo *info);
/* Call it before the peers are closed. */
void sh_repair_stop(struct sh_node *node);
void sh_repair_free(struct sh_repair *repair);

/* If damage has failed the store, asks for a restart that repairs it; blocks. */
void sh_repair_on_failure(struct sh_node *node, const struct ps_store_stats *stats);
/* Takes a copy of a frame of the kind SH_FRAME_REPAIR. */
void sh_repair_on_frame(void *node, uint64_t from, struct rt_bytes frame);
void sh_repair_add_status(const struct sh_node *node, struct pr_buffer *text);

#endif
