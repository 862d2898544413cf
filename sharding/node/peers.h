/*
 * peers.h - tracks the other nodes of the cluster: which of them may connect and where they are.
 * Delivers their frames to the shard threads.
 *
 * Threads: sh_peers_open and sh_peers_close must not run concurrently with other calls. Any thread
 *          may call the other functions.
 */
#ifndef SHARDING_NODE_PEERS_H
#define SHARDING_NODE_PEERS_H

#include "proto/json.h"
#include "runtime/sched/thread.h"
#include "sharding/cluster/cluster.pb-c.h"
#include "sharding/node/health_gossip.h"
#include "sharding/region/self.h"
#include "sharding/repair/copies.h"
#include "sharding/transport/transport.h"

struct sh_node;
struct sh_peers;

/* Opens the transport on the node's listening socket, and sets node->membership.peers. Call it
 * before the shard threads run; received frames reach the regions once the threads do. */
rt_err sh_peers_open(struct sh_node *node, struct rt_errinfo *info);
/* Closes the transport, so that no more frames reach the regions. Call it after the shard threads
 * have stopped and before the regions are freed. NULL is a no-op. */
void sh_peers_close(struct sh_peers *peers);
/* Call it after the rt_system is freed; NULL is a no-op. */
void sh_peers_free(struct sh_peers *peers);

/* Updates the list of members from the cluster's state. Dials new nodes, and disconnects nodes that
 * have left or that lack the cluster's features. */
void sh_peers_nodes(struct sh_peers *peers, const Troupe__Cluster__ClusterState *state);
/* Returns true if the cluster has, or has had, other members. peers may be NULL. */
bool sh_peers_has_others(struct sh_peers *peers);
/* Appends a JSON array of the members that are known to run another version than this node. Appends
 * [] if peers is NULL. */
void sh_peers_add_versions(struct sh_peers *peers, struct pr_buffer *text);
/* Appends the status fields about frames whose checksum was wrong. peers may be NULL. */
void sh_peers_add_damaged_frames(const struct sh_peers *peers, struct pr_buffer *text);
/* Records that a node reports this URL as its address, and dials it there unless it is already
 * connected. */
void sh_peers_moved(struct sh_peers *peers, uint64_t node, const char *url);
/* Delivers the Raft frames that are queued for this shard thread to its region now. Call it on that
 * thread. */
void sh_peers_drain(struct sh_peers *peers, struct rt_thread *thread);
/* Makes the transport's own thread read the peers' sockets from now on, because the shard thread
 * that did so may never run again. NULL is a no-op. */
void sh_peers_recall(struct sh_peers *peers);
/* Discards all further frames for the shard threads, because those threads will not start. */
void sh_peers_mute(struct sh_peers *peers);
/* Sends the frame on the CALL lane to every connected node. Returns the number of those nodes, or 0
 * if peers is NULL. */
uint32_t sh_peers_send_all(struct sh_peers *peers, struct rt_bytes frame);
/* Notes a shard's present or planned members. If this node is among them, the others count as its
 * neighbours (fanout.h) for some seconds. Does nothing if peers is NULL. */
void sh_peers_note_neighbours(struct sh_peers *peers, const uint64_t *nodes, size_t count);
/* Like sh_peers_send_all, but only to the nodes whose turn it is (fanout.h). With 1 for `rounds`,
 * that is all of them. */
void sh_peers_gossip(
	struct sh_peers *peers, struct rt_bytes frame, uint32_t round, uint32_t rounds);
/* Fills out with up to `capacity` other members that are not dead, and returns their number. */
uint32_t sh_peers_living(struct sh_peers *peers, uint64_t *out, uint32_t capacity);
/* Implements sh_health_take: fills out with the health of up to `capacity` nodes, and returns their
 * number. */
uint32_t sh_peers_health(struct sh_peers *peers, struct sh_health *out, uint32_t capacity);
/* Return the interface for sending frames, and the random id of this process. If peers is NULL,
 * they return NULL and 0. */
const struct sh_wire *sh_peers_wire(const struct sh_peers *peers);
uint64_t sh_peers_instance(const struct sh_peers *peers);
/* Returns the URL at which other nodes reach this node. */
const char *sh_peers_url(const struct sh_peers *peers);

#endif
