/* ipc_server.c - accepts a worker's ipc connections, and frames its messages. */
#include "cmd/troupe/rehearse/ipc_server.h"

#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define GREETING_BYTES 8u
#define HEAD_BYTES     9u /* the byte 0x01 and the 64-bit length */
#define MESSAGE_MAX    (2u << 20)
#define UNSENT_MAX     (16u << 20) /* output limit for a peer that does not read */
#define READ_BYTES     (256u << 10)

static const uint8_t greeting[GREETING_BYTES] = {0, 'S', 'P', 0, 0, 0x31, 0, 0};

rt_err tr_ipc_server_open(struct tr_ipc_server *server, const char *path, struct rt_errinfo *info)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
	for (uint32_t i = 0; i < TR_PEERS_MAX; i++) {
		server->peers[i] = (struct tr_peer){.fd = -1};
	}
	server->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (server->listener < 0) {
		return rt_errinfo_set(info, RT_E_IO, "cannot create a socket for the program: %m");
	}
	if (bind(server->listener, (struct sockaddr *)&address, sizeof(address)) != 0 ||
		listen(server->listener, TR_PEERS_MAX) != 0) {
		(void)rt_errinfo_set(info, RT_E_IO, "cannot listen at %s: %m", path);
		close(server->listener);
		return RT_E_IO;
	}
	return RT_OK;
}

static void peer_close(struct tr_peer *peer)
{
	if (peer->fd >= 0) {
		close(peer->fd);
	}
	free(peer->in.data);
	free(peer->out.data);
	*peer = (struct tr_peer){.fd = -1};
}

void tr_ipc_server_disconnect(struct tr_ipc_server *server)
{
	for (uint32_t i = 0; i < TR_PEERS_MAX; i++) {
		peer_close(&server->peers[i]);
	}
}

void tr_ipc_server_close(struct tr_ipc_server *server)
{
	tr_ipc_server_disconnect(server);
	close(server->listener);
}

/* Sends as much output as the socket takes. Errors are ignored; the next read detects them. */
static void peer_flush(struct tr_peer *peer)
{
	if (peer->sent < peer->out.size) {
		ssize_t size = send(peer->fd, peer->out.data + peer->sent,
			peer->out.size - peer->sent, MSG_NOSIGNAL);
		peer->sent += size > 0 ? (size_t)size : 0;
	}
	if (peer->sent > peer->out.size / 2) {
		peer->out.size -= peer->sent;
		memmove(peer->out.data, peer->out.data + peer->sent, peer->out.size);
		peer->sent = 0;
	}
}

void tr_ipc_server_answer(
	struct tr_peer *peer, uint32_t request, const struct pr_answer *answers, size_t count)
{
	size_t size = sizeof(request);
	for (size_t i = 0; i < count; i++) {
		size += pr_answer_size(&answers[i]);
	}
	const uint64_t length = htobe64(size);
	uint8_t *at = tr_buffer_reserve(&peer->out, HEAD_BYTES + size);
	at[0] = 1;
	memcpy(at + 1, &length, sizeof(length));
	memcpy(at + HEAD_BYTES, &request, sizeof(request));
	at += HEAD_BYTES + sizeof(request);
	for (size_t i = 0; i < count; i++) {
		at = pr_answer_put(at, &answers[i]);
	}
	peer->out.size += HEAD_BYTES + size;
	peer_flush(peer);
}

/* Passes each complete message to the callback. Returns false if the peer violates the protocol or
 * has too much unsent output. */
static bool peer_deliver(struct tr_ipc_server *server, struct tr_peer *peer)
{
	size_t taken = 0;
	if (!peer->greeted && peer->in.size >= GREETING_BYTES) {
		if (memcmp(peer->in.data, greeting, 4) != 0) {
			return false;
		}
		peer->greeted = true;
		taken = GREETING_BYTES;
	}
	while (peer->greeted && peer->in.size - taken >= HEAD_BYTES) {
		const uint8_t *at = peer->in.data + taken;
		uint64_t size;
		uint32_t request;
		memcpy(&size, at + 1, sizeof(size));
		size = be64toh(size);
		if (at[0] != 1 || size < sizeof(request) || size > MESSAGE_MAX) {
			return false;
		}
		if (peer->in.size - taken - HEAD_BYTES < size) {
			break;
		}
		memcpy(&request, at + HEAD_BYTES, sizeof(request));
		server->received(server, peer, request,
			rt_bytes_of(at + HEAD_BYTES + sizeof(request), size - sizeof(request)));
		taken += HEAD_BYTES + size;
	}
	peer->in.size -= taken;
	memmove(peer->in.data, peer->in.data + taken, peer->in.size);
	return peer->out.size < UNSENT_MAX;
}

/* Reads from the peer. Returns false if the connection has ended or must be closed. */
static bool peer_read(struct tr_ipc_server *server, struct tr_peer *peer)
{
	ssize_t size = read(peer->fd, tr_buffer_reserve(&peer->in, READ_BYTES), READ_BYTES);
	if (size <= 0) {
		return size < 0 && (errno == EAGAIN || errno == EINTR);
	}
	peer->in.size += (size_t)size;
	return peer_deliver(server, peer);
}

static void server_accept(struct tr_ipc_server *server)
{
	int fd = accept4(server->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
	for (uint32_t i = 0; fd >= 0 && i < TR_PEERS_MAX; i++) {
		struct tr_peer *peer = &server->peers[i];
		if (peer->fd < 0) {
			peer->fd = fd;
			tr_buffer_add(&peer->out, rt_bytes_of(greeting, GREETING_BYTES));
			return;
		}
	}
	if (fd >= 0) {
		close(fd);
	}
}

void tr_ipc_server_watch(const struct tr_ipc_server *server, struct pollfd out[TR_IPC_SERVER_FDS])
{
	for (uint32_t i = 0; i < TR_PEERS_MAX; i++) {
		const struct tr_peer *peer = &server->peers[i];
		out[i] = (struct pollfd){.fd = peer->fd,
			.events = peer->sent < peer->out.size ? POLLIN | POLLOUT : POLLIN};
	}
	out[TR_PEERS_MAX] = (struct pollfd){.fd = server->listener, .events = POLLIN};
}

void tr_ipc_server_step(struct tr_ipc_server *server, const struct pollfd polled[TR_IPC_SERVER_FDS])
{
	for (uint32_t i = 0; i < TR_PEERS_MAX; i++) {
		struct tr_peer *peer = &server->peers[i];
		if ((polled[i].revents & POLLOUT) != 0) {
			peer_flush(peer);
		}
		if ((polled[i].revents & ~POLLOUT) != 0 && !peer_read(server, peer)) {
			server->closed(server, peer);
			peer_close(peer);
		}
	}
	if (polled[TR_PEERS_MAX].revents != 0) {
		server_accept(server);
	}
}
