/*
 * inboxes.h - delivers the frames and connection changes of other nodes to the regions (region.h),
 * each on its own shard thread.
 *
 * Threads: any, unless a function says otherwise.
 * Order:   Raft frames do not wait behind other posts: they have a queue per thread, which the
 *          region empties before it checks its timeouts.
 */
#ifndef SHARDING_NODE_INBOXES_H
#define SHARDING_NODE_INBOXES_H

#include "runtime/sched/thread.h"
#include "sharding/transport/transport.h"

struct sh_inboxes;

/* `closed` is borrowed. Once it is true, frames and changes are discarded instead of delivered. */
struct sh_inboxes *sh_inboxes_new(
	struct rt_system *system, uint32_t shard_count, const _Atomic bool *closed);
/* Call it after the rt_system is freed. */
void sh_inboxes_free(struct sh_inboxes *inboxes);

/* Queues the frame for each shard thread that it concerns. The caller keeps its own reference. */
void sh_inboxes_put_frame(struct sh_inboxes *inboxes, struct sh_frame *frame);
/* Tells every region that the node became reachable (up) or unreachable. */
void sh_inboxes_put_link(struct sh_inboxes *inboxes, uint64_t node, bool up);
/* Delivers the Raft frames that are queued for this shard thread now. Call it on that thread. */
void sh_inboxes_drain(struct sh_inboxes *inboxes, struct rt_thread *thread);

#endif
