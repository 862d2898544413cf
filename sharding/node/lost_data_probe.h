/*
 * lost_data_probe.h - hears whether nodes of another cluster call a node that has no data.
 *
 * If they do, it most likely lost its data: they dial the address of a node of theirs as long as it
 * belongs to their cluster, about every SH_RETRY_MS * SH_RETRY_TIMES when it refuses connections.
 * Each caller is told that this node is new, and the connection is closed.
 *
 * Threads: one.
 */
#ifndef SHARDING_NODE_LOST_DATA_PROBE_H
#define SHARDING_NODE_LOST_DATA_PROBE_H

#include <stdbool.h>
#include <stdint.h>

#include "sharding/transport/handshake.h"

/* Listens at the socket for so long. True: a node of another cluster called; out is its hello. */
bool sh_probe_wait(int socket, uint32_t for_ms, struct sh_handshake *out);
/* How long it takes until such nodes have called, if there are any. 0 if the port was just chosen:
 * nobody can know it. Nodes on the same machine need less time than others. */
uint32_t sh_probe_duration_ms(int socket, bool known_port);

#endif
