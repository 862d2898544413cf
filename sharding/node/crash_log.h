/*
 * crash_log.h - keeps the notes of crashes (crashes.h) in DIR/crashes, and passes them on.
 *
 * A process that an application ends writes its note to the file, and waits a moment until the other
 * nodes have it. A node sends its whole list to all others when the list changes or one of them
 * connects; so a note also reaches those that were away, and comes back to the dying node as a
 * receipt. Nodes of earlier releases ignore the frame.
 *
 * Threads: one of its own sends and saves, since neither a signal handler nor the transport's thread
 *          may. One node of a process opens it; for others all the rest does nothing.
 * Failure: a note that is lost costs one more crash, and nothing else.
 */
#ifndef SHARDING_NODE_CRASH_LOG_H
#define SHARDING_NODE_CRASH_LOG_H

#include "sharding/node/peers.h"

/* Reads the file. When the modules are loaded and the store is open, before the peers are. */
void sh_crash_log_open(const char *dir, uint64_t instance);
/* Before workers run. peers NULL: a node alone. */
RT_NODISCARD rt_err sh_crash_log_start(struct sh_peers *peers, struct rt_errinfo *info);
void sh_crash_log_stop(void); /* before the peers are closed */

/* From the transport: the body of a frame SH_FRAME_CRASHES has come; a node is connected. */
void sh_crash_log_heard(struct rt_bytes notes);
void sh_crash_log_connected(void);

#endif
