/*
 * repair.h - chooses and runs a repair for each damage that the store has recorded
 * (persistence/repair/health.h). Also sends *pieces* (ranges of log records) to peers that repair
 * their logs.
 *
 * Pieces are sent outside Raft, so nodes can repair each other before any of them is able to start.
 *
 * Erased data does not return: a replica sends pieces only if it has applied the asking node's
 * sweeps. If it has applied a later one, the node applies that too before it serves.
 *
 * Histories are not mixed: a node refuses a piece whose terms contradict its own. A node with a
 * diverged replica (the file "diverged") sends no pieces of that shard, takes none at all, and is
 * not refilled after damage.
 *
 * If a start cannot read the end of a log or open one of its files, the node only exchanges pieces,
 * and restarts. The same follows when a log's file has failed the store, unless other files overlap
 * it; then the node is refilled. A table file that is missing at the start counts as damage to the
 * manifest.
 *
 * Threads: the thread that starts the node calls the life-cycle functions, and any thread may call
 *          the others. The repairs run on a dedicated thread.
 */
#ifndef SHARDING_REPAIR_REPAIR_H
#define SHARDING_REPAIR_REPAIR_H

#include "persistence/store.h"
#include "proto/json.h"

struct sh_node;

/* ---- the life cycle, in this order ---- */
struct sh_repair *sh_repair_new(struct sh_node *node);
/* Starts the repair thread. Call it once the store and the peers are open. Returns RT_E_CORRUPT if
 * the store was opened only for repairs. */
rt_err sh_repair_start(struct sh_node *node, struct rt_errinfo *info);
/* Handles a start that has failed with RT_E_CORRUPT, and waits for the repair. Returns the same
 * codes as sh_refill_on_damaged_start. */
rt_err sh_repair_on_damaged_start(struct sh_node *node, struct rt_errinfo *info);
/* Call it before the peers are closed. */
void sh_repair_stop(struct sh_node *node);
void sh_repair_free(struct sh_repair *repair);

/* If the store has failed because of damage, requests a restart that repairs it; blocks. */
void sh_repair_on_failure(struct sh_node *node, const struct ps_store_stats *stats);
/* Copies a received SH_FRAME_REPAIR into the repair thread's queue. */
void sh_repair_on_frame(struct sh_repair *repair, uint64_t from, struct rt_bytes frame);
void sh_repair_add_status(const struct sh_node *node, struct pr_buffer *text);

#endif
