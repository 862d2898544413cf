/*
 * copies.h - recognises that this node runs on an old copy of its directory, or is a clone.
 *
 * A node tells its peers its newest stamp (timelines.h) and its address. They store that text, and give it
 * back in each handshake. If the directory lacks the stamp, the node cuts itself off. At the same address
 * it restarts for a refill (refill.h). At another one the original may still exist, so it exits.
 * The module also stores which replicas have diverged (sharding/replica/divergence.h).
 *
 * Threads: the thread that starts the node opens and frees. sh_copies_start and sh_copies_stop run on shard
 *          thread 0. Any thread may call the other functions.
 */
#ifndef SHARDING_REPAIR_COPIES_H
#define SHARDING_REPAIR_COPIES_H

#include "proto/json.h"
#include "sharding/replica/replica.h"
#include "sharding/transport/transport.h"

#define SH_CLONE_REMEDY \
	"Leave the original running. To add a node, start it with --join and an empty directory"

struct sh_node;
struct sh_copies;

/* Sets node->copies. Call it just before sh_refill_open. `progress` is what
 * ps_progress_synced returned before this start wrote anything. */
RT_NODISCARD rt_err sh_copies_open(
	struct sh_node *node, uint64_t progress, struct rt_errinfo *info);
void sh_copies_start(struct sh_copies *copies);
/* Tells and stores what is new, for the last time. */
void sh_copies_stop(struct sh_copies *copies);
/* Call it after the transport has closed. NULL is a no-op. */
void sh_copies_free(struct sh_copies *copies);

/* Keeps the stamp in the body of a peer's SH_FRAME_STAMP. */
void sh_copies_note(struct sh_copies *copies, uint64_t node, struct rt_bytes stamp);
/* Writes the newest stamp that the node has told, or "". */
void sh_copies_recall(struct sh_copies *copies, uint64_t node, char out[SH_STAMP_MAX + 1]);
/* Copies the stamps into a file beside the store; blocks. A node that is refilled after damage thus still
 * recognises an old copy, whose history it would otherwise take. One thread may call it. */
void sh_copies_export(struct sh_copies *copies);
/* Compares the directory with what an authenticated peer remembers of it. Returns false if the two must not
 * connect. */
bool sh_copies_check(struct sh_copies *copies, const struct sh_identity *peer, const char *own_url);
/* Returns true once the node knows that it is a copy. It must not send or receive anything then. */
bool sh_copies_is_cut_off(const struct sh_copies *copies);

/* Returns an array with an element for each group. */
struct sh_divergence *sh_copies_divergences(struct sh_copies *copies);
void sh_copies_add_status(const struct sh_copies *copies, struct pr_buffer *text);

#endif
