/*
 * copies.h - detects that this node runs on an old copy of its data directory, or is a clone.
 *
 * A node sends its peers a *stamp*, which says how far its store has come (timelines.h), with its
 * address. The peers store that text, and return it in each handshake. If the node's directory is
 * behind the stamp, the node stops all peer traffic. If the address is unchanged, the node restarts
 * to be refilled by its peers (refill.h). Otherwise the original may still exist, so the node
 * exits. The module also stores which replicas have diverged (sharding/replica/divergence.h).
 *
 * Threads: the thread that starts the node opens and frees the module. sh_copies_start and
 *          sh_copies_stop run on shard thread 0. Any thread may call the other functions.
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

/* Creates node->copies, which detects that a node runs on an old copy of its data. Call it just
 * before sh_refill_open. `progress` is what ps_progress_synced returned before the starting node
 * wrote anything. */
rt_err sh_copies_open(struct sh_node *node, uint64_t progress, struct rt_errinfo *info);
void sh_copies_start(struct sh_copies *copies);
/* Stops the timer, stores any unsaved changes, and sends the peers a final stamp, which says how
 * far this node's store has come (timelines.h). */
void sh_copies_stop(struct sh_copies *copies);
/* Call it after the transport has closed. NULL is a no-op. */
void sh_copies_free(struct sh_copies *copies);

/* Remembers a peer's stamp, which says how far the peer's store has come (timelines.h). `stamp` is
 * the body of the peer's SH_FRAME_STAMP. */
void sh_copies_note(struct sh_copies *copies, uint64_t node, struct rt_bytes stamp);
/* Writes to `out` the newest stamp (how far its store has come) received from `node`, or "" if
 * there is none. */
void sh_copies_recall(struct sh_copies *copies, uint64_t node, char out[SH_STAMP_MAX + 1]);
/* Writes the peers' stamps, which say how far each peer's store has come, to a file beside the
 * store; blocks. With that file, a node whose damaged store was replaced still detects a peer that
 * runs on an old copy of its data directory, and does not adopt that peer's history. Only one
 * thread may call this function. */
void sh_copies_export(struct sh_copies *copies);
/* Detects whether this node runs on an old copy of its data directory. An authenticated peer's
 * handshake has the last stamp (a measure of the store's progress, timelines.h) that it got from
 * this node, and this node's store must have reached that stamp. Returns false if the two nodes
 * must not connect. */
bool sh_copies_check(struct sh_copies *copies, const struct sh_identity *peer, const char *own_url);
/* Returns true once the node knows that it runs on an old copy of its data directory. It must not
 * send or receive anything then. */
bool sh_copies_is_cut_off(const struct sh_copies *copies);

/* Returns the divergence state of all Raft groups, as an array indexed by group. */
struct sh_divergence *sh_copies_divergences(struct sh_copies *copies);
void sh_copies_add_status(const struct sh_copies *copies, struct pr_buffer *text);

#endif
