/*
 * lost_data_probe.h - detects that a node without data is being dialled by the nodes of an existing
 * cluster.
 *
 * Such a node has most likely lost its data. Nodes keep dialling a member's address as long as it
 * belongs to their cluster, about every SH_RETRY_MS * SH_RETRY_TIMES while it refuses connections.
 * The probe tells each caller that this node is new, and closes the connection.
 *
 * Threads: one.
 */
#ifndef SHARDING_NODE_LOST_DATA_PROBE_H
#define SHARDING_NODE_LOST_DATA_PROBE_H

#include <stdint.h>

#include "sharding/transport/handshake.h"

/* Accepts connections on the socket for up to for_ms. Returns true, with the caller's hello in
 * *out, as soon as a node of another cluster has dialled in. */
bool sh_probe_wait(int socket, uint32_t for_ms, struct sh_handshake *out);
/* Returns how long to listen until any nodes that know this address will have dialled it. The time
 * is shorter for a local address. Returns 0 if known_port is false: no node can know a port that
 * was just chosen. */
uint32_t sh_probe_duration_ms(int socket, bool known_port);

#endif
