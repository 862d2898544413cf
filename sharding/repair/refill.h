/*
 * refill.h - lets the other nodes refill a node whose store is damaged or is an old copy.
 *
 * The node records the loss in the file "refilling", and restarts as the same member. That start
 * gives all its replicas *amnesia*: they do not vote until they have caught up
 * (sharding/raft/raft.h). A damaged store is moved aside and replaced by an empty store, and is
 * deleted only when all replicas are complete again. The file "members.last" says which member the
 * empty store belongs to, and where its peers are.
 *
 * Threads: the thread that starts the node calls the life-cycle functions, and any thread may call
 *          the others. A dedicated thread keeps the files up to date.
 */
#ifndef SHARDING_REPAIR_REFILL_H
#define SHARDING_REPAIR_REFILL_H

#include "proto/json.h"
#include "runtime/base/err.h"
#include "sharding/cluster/cluster.pb-c.h"

#define SH_REFILLING "refilling"
#define SH_SET_ASIDE "db.damaged"

struct sh_node;

enum sh_refill_kind {
	/* the node was started from an outdated copy of its data; the store is kept */
	SH_REFILL_OLD_COPY,
	SH_REFILL_DAMAGED /* the data is damaged; the store is replaced */
};

/* ---- the life cycle, in this order ---- */
struct sh_refill *sh_refill_new(struct sh_node *node);
/* If a damaged store is to be replaced, moves it aside, sets the key and incarnation of node->self,
 * and sets *out to the membership data (a Joined message) with which to create the new store.
 * Otherwise sets *out to NULL. The caller frees *out. */
rt_err sh_refill_set_aside(
	struct sh_node *node, Troupe__Cluster__Joined **out, struct rt_errinfo *info);
/* Call it once the store is open and node->self is known. */
rt_err sh_refill_open(struct sh_node *node, struct rt_errinfo *info);
/* Call it once the regions are open. */
rt_err sh_refill_start(struct sh_node *node, struct rt_errinfo *info);
void sh_refill_stop(struct sh_node *node);
void sh_refill_free(struct sh_refill *refill);

/* Records the data loss durably, and requests a restart; blocks. Returns NULL on success, or a text
 * that says why the peers cannot refill this node. */
const char *sh_refill_request(struct sh_node *node, enum sh_refill_kind kind, const char *why);
/* Handles a start that has failed with RT_E_CORRUPT. Returns RT_E_CLOSED if the node will restart
 * for a refill. Otherwise logs what the operator can do, and returns RT_E_CORRUPT. */
rt_err sh_refill_on_damaged_start(struct sh_node *node, struct rt_errinfo *info);
void sh_refill_note_state(struct sh_node *node, const Troupe__Cluster__ClusterState *state);

/* Removes the refill's files from a directory whose store is about to start a new cluster. A store
 * that was moved aside stays, since it may hold the only copy of some records. */
rt_err sh_refill_cancel(const char *dir, struct rt_errinfo *info);

/* Returns the reason for the refill, or "" if the node is not being refilled. */
const char *sh_refill_reason(const struct sh_node *node);
/* Returns true if sh_refill_open will begin a refill. It does so by barring this node's replicas
 * from voting until they have caught up (amnesia). */
bool sh_refill_is_due(const struct sh_node *node);
bool sh_refill_has_set_aside(const struct sh_node *node);
/* Returns true if a replica's log has diverged from the cluster's, so that this store may have the
 * only copy of some records. */
bool sh_refill_has_diverged(const struct sh_node *node);
void sh_refill_add_status(const struct sh_node *node, struct pr_buffer *text);

#endif
