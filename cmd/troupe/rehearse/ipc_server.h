/*
 * ipc_server.h - the node's side of an ipc socket (docs/protocol.md), serving one worker program.
 *
 * Threads:  one.
 * Blocking: never; the owner polls.
 * Limits:   TR_PEERS_MAX connections, beyond which new ones are closed; 2 MiB for each message.
 */
#ifndef CMD_TROUPE_REHEARSE_IPC_SERVER_H
#define CMD_TROUPE_REHEARSE_IPC_SERVER_H

#include <poll.h>

#include "cmd/troupe/work/buffer.h"

#define TR_PEERS_MAX      32u
#define TR_IPC_SERVER_FDS (TR_PEERS_MAX + 1u)

struct tr_peer {
	int fd; /* -1 if this entry has no connection */
	bool greeted;
	struct tr_buffer in, out;
	size_t sent; /* bytes of `out` that have been written */
};

struct tr_ipc_server {
	int listener;
	struct tr_peer peers[TR_PEERS_MAX];
	/* Called for each packed Batch of calls, which is borrowed. Pass `request` to
	 * tr_ipc_server_answer, during the callback or later. */
	void (*received)(struct tr_ipc_server *server, struct tr_peer *peer, uint32_t request,
		struct rt_bytes batch);
	void (*closed)(struct tr_ipc_server *server, struct tr_peer *peer);
};

/* Listens at `path`. Set the callbacks first. After a failure there is nothing to close. */
rt_err tr_ipc_server_open(struct tr_ipc_server *server, const char *path, struct rt_errinfo *info);
/* Closes all connections, without calling `closed`. */
void tr_ipc_server_disconnect(struct tr_ipc_server *server);
void tr_ipc_server_close(struct tr_ipc_server *server);

void tr_ipc_server_watch(const struct tr_ipc_server *server, struct pollfd out[TR_IPC_SERVER_FDS]);
/* Accepts, reads and writes on the descriptors that poll has reported as ready. */
void tr_ipc_server_step(
	struct tr_ipc_server *server, const struct pollfd polled[TR_IPC_SERVER_FDS]);
void tr_ipc_server_answer(
	struct tr_peer *peer, uint32_t request, const struct pr_answer *answers, size_t count);

#endif
