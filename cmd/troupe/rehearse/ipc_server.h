/*
 * ipc_server.h - the node's side of an ipc socket (docs/protocol.md, "The carrier"), for one program.
 *
 * Threads:  one.
 * Blocking: never; the owner polls.
 * Limits:   TR_PEERS_MAX connections, further ones are closed; messages of 2 MiB.
 */
#ifndef CMD_TROUPE_REHEARSE_IPC_SERVER_H
#define CMD_TROUPE_REHEARSE_IPC_SERVER_H

#include <poll.h>

#include "cmd/troupe/work/buffer.h"

#define TR_PEERS_MAX   32u
#define TR_CARRIER_FDS (TR_PEERS_MAX + 1u)

struct tr_peer {
	int fd; /* -1: none */
	bool greeted;
	struct tr_buffer in, out;
	size_t sent; /* of `out` */
};

struct tr_carrier {
	int listener;
	struct tr_peer peers[TR_PEERS_MAX];
	/* The Batch is borrowed. `request` is for tr_carrier_answer, now or later. */
	void (*received)(struct tr_carrier *carrier, struct tr_peer *peer, uint32_t request,
		struct rt_bytes batch);
	void (*closed)(struct tr_carrier *carrier, struct tr_peer *peer);
};

/* The callbacks are set already. After a failure there is nothing to close. */
RT_NODISCARD rt_err tr_carrier_open(
	struct tr_carrier *carrier, const char *path, struct rt_errinfo *info);
/* Closes all connections, without calling `closed`. */
void tr_carrier_disconnect(struct tr_carrier *carrier);
void tr_carrier_close(struct tr_carrier *carrier);

void tr_carrier_watch(const struct tr_carrier *carrier, struct pollfd out[TR_CARRIER_FDS]);
/* Accepts, reads and writes as far as poll has allowed it. */
void tr_carrier_step(struct tr_carrier *carrier, const struct pollfd polled[TR_CARRIER_FDS]);
void tr_carrier_answer(
	struct tr_peer *peer, uint32_t request, const struct pr_answer *answers, size_t count);

#endif
