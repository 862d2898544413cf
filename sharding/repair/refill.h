/*
 * refill.h - lets the other nodes refill a node whose store is damaged or is an old copy.
 *
 * The node notes the loss in the file "refilling", and restarts as the same member. That start gives
 * all replicas amnesia (sharding/raft/raft.h). A damaged store is set aside
 * for an empty one, and is deleted only when all replicas are whole again. The file "members.last"
 * says which member the empty store belongs to, and where its peers are.
 *
 * Threads: the thread that starts the node calls the functions of the life cycle, and any thread the
 *          others. The files are kept up to date by a thread of their own.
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
	SH_REFILL_OLD_COPY, /* the store is kept */
	SH_REFILL_DAMAGED   /* the store is replaced */
};

/* ---- the life cycle, in this order ---- */
struct sh_refill *sh_refill_new(struct sh_node *node);
/* If a damaged store is to be replaced, moves it away, sets the key and incarnation of node->self, and
 * returns the member to create a store for. Otherwise *out is NULL. The caller frees *out. */
RT_NODISCARD rt_err sh_refill_set_aside(
	struct sh_node *node, Troupe__Cluster__Joined **out, struct rt_errinfo *info);
/* Call it once the store is open and node->self is known. */
RT_NODISCARD rt_err sh_refill_open(struct sh_node *node, struct rt_errinfo *info);
/* Call it once the regions are open. */
RT_NODISCARD rt_err sh_refill_start(struct sh_node *node, struct rt_errinfo *info);
void sh_refill_stop(struct sh_node *node);
void sh_refill_free(struct sh_refill *refill);

/* Notes the loss durably, and asks for a restart; blocks. Returns NULL, or a clause that says why the
 * peers cannot refill this node. */
const char *sh_refill_request(struct sh_node *node, enum sh_refill_kind kind, const char *why);
/* For a start that has failed with RT_E_CORRUPT. Returns RT_E_CLOSED if the node will restart for a
 * refill. Otherwise it adds the remedy to `info`. */
RT_NODISCARD rt_err sh_refill_on_damaged_start(struct sh_node *node, struct rt_errinfo *info);
void sh_refill_note_state(struct sh_node *node, const Troupe__Cluster__ClusterState *state);

/* Forgets which member the directory was, because its store becomes that of a new cluster. A store that was
 * set aside stays, since it may be the only one with some records. */
RT_NODISCARD rt_err sh_refill_cancel(const char *dir, struct rt_errinfo *info);

/* Returns what the node has lost, or "" if it is not being refilled. */
const char *sh_refill_reason(const struct sh_node *node);
/* Returns true if sh_refill_open is going to give the replicas amnesia. */
bool sh_refill_is_due(const struct sh_node *node);
bool sh_refill_has_set_aside(const struct sh_node *node);
/* Returns true if a replica has diverged, so that the store may have the only copy of a history. */
bool sh_refill_has_diverged(const struct sh_node *node);
void sh_refill_add_status(const struct sh_node *node, struct pr_buffer *text);

#endif
