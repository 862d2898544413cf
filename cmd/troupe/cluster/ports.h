/*
 * ports.h - assigns the ports of the nodes that `troupe cluster up` runs.
 *
 * Each node has two ports, one for clients and one for other nodes. They are saved in a file in the
 * cluster's directory. A restarted cluster reuses them, since its nodes remember each other's
 * addresses; only ports that another program has taken meanwhile are replaced. The search for free
 * ports starts at 7470, below the range of ephemeral ports.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPE_CLUSTER_PORTS_H
#define CMD_TROUPE_CLUSTER_PORTS_H

#include <stddef.h>
#include <stdint.h>

#include "runtime/base/err.h"

#define TR_NODES_MAX 16u

struct tr_ports {
	uint16_t rpc, peer;
};

/* Fills out[0..count). If `base` is 0, uses the ports saved in the file, or free ports; otherwise
 * uses base, base + 1, and so on. Returns RT_E_IO if the file cannot be read or written, and
 * RT_E_FULL if a requested port is in use or no port is free. */
rt_err tr_ports_assign(const char *file, size_t count, uint64_t base, struct tr_ports *out,
	struct rt_errinfo *info);

#endif
