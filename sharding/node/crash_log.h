/*
 * crash_log.h - saves crash notes (crashes.h) in DIR/crashes, and spreads them to the other nodes.
 *
 * When application code crashes the process, the process writes its note to the file and waits
 * briefly until the other nodes have it. A node sends its whole list to all peers whenever the list
 * changes or a peer connects. So a note also reaches nodes that were down, and returns to the dying
 * node as an acknowledgement. Nodes of earlier releases ignore the frame.
 *
 * Threads: a dedicated thread sends and saves, since neither a signal handler nor the transport's
 *          thread may do so. Only one node per process opens the log; for other nodes the remaining
 *          functions do nothing.
 * Failure: a lost note costs one more crash, and nothing else.
 */
#ifndef SHARDING_NODE_CRASH_LOG_H
#define SHARDING_NODE_CRASH_LOG_H

#include "sharding/node/peers.h"

/* Loads the crash notes from the file in dir. Call it after the modules are loaded and the store is
 * open, and before the peers are opened. */
void sh_crash_log_open(const char *dir, uint64_t instance);
/* Starts the thread that sends and saves crash notes. Call it before the shard threads run. peers
 * is NULL for a standalone node. */
rt_err sh_crash_log_start(struct sh_peers *peers, struct rt_errinfo *info);
void sh_crash_log_stop(void); /* stops the crash log's thread; call it before closing the peers */

/* Events from the transport: sh_crash_log_heard takes the body of a received SH_FRAME_CRASHES, and
 * sh_crash_log_connected reports that a node has connected. */
void sh_crash_log_heard(struct rt_bytes notes);
void sh_crash_log_connected(void);

#endif
