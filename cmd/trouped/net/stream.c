/* socket_io.c - non-blocking reads and buffered writes on a connection's socket. Detects TLS by the
 * client's first byte. */
#include "cmd/trouped/rpc/socket_io.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#define OUTPUT_FIRST_BYTES 1000u

static ssize_t socket_io_receive(int fd, uint8_t *into, size_t capacity, int flags)
{
	ssize_t size = recv(fd, into, capacity, flags);
	return size > 0 ? size : size < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -1;
}

/* 1: it is known now what the client speaks. While there is no certificate TLS is the end. */
static ssize_t socket_io_choose(struct td_socket_io *sock)
{
	uint8_t first = 0;
	ssize_t size = socket_io_receive(sock->fd, &first, 1, MSG_PEEK);
	if (size <= 0) {
		return size;
	}
	if (first == RT_TLS_FIRST_BYTE) {
		sock->tls = rt_tls_accept(sock->offer, sock->fd, false);
		if (sock->tls == NULL) {
			return -1;
		}
	}
	sock->offer = NULL;
	return 1;
}

ssize_t td_socket_io_read(struct td_socket_io *sock, uint8_t *into, size_t capacity)
{
	ssize_t known = sock->offer != NULL ? socket_io_choose(sock) : 1;
	if (known <= 0) {
		return known;
	}
	if (sock->tls == NULL) {
		return socket_io_receive(sock->fd, into, capacity, 0);
	}
	const bool shook = td_socket_io_in_handshake(sock);
	ssize_t size = rt_tls_read(sock->tls, into, capacity);
	if (shook) {
		sock->blocked = rt_tls_wants_write(sock->tls);
	}
	return size;
}

static void socket_io_drop_output(struct td_socket_io *sock)
{
	free(sock->output);
	sock->output = NULL;
	sock->output_sent = sock->output_size = sock->output_cap = 0;
}

uint8_t *td_socket_io_append(struct td_socket_io *sock, size_t size)
{
	size_t unsent = td_socket_io_unsent(sock);
	if (size > sock->output_cap - sock->output_size) {
		size_t cap = 2 * unsent + size + OUTPUT_FIRST_BYTES;
		uint8_t *larger = malloc(cap);
		if (larger == NULL) {
			return NULL;
		}
		if (unsent > 0) {
			memcpy(larger, sock->output + sock->output_sent, unsent);
		}
		socket_io_drop_output(sock);
		sock->output = larger;
		sock->output_size = unsent;
		sock->output_cap = cap;
	}
	sock->output_size += size;
	return sock->output + sock->output_size - size;
}

static ssize_t socket_io_write(const struct td_socket_io *sock, struct rt_bytes bytes)
{
	if (sock->tls != NULL) {
		return rt_tls_write(sock->tls, bytes);
	}
	ssize_t size = send(sock->fd, bytes.data, bytes.size, MSG_NOSIGNAL);
	return size < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : size;
}

ssize_t td_socket_io_flush(struct td_socket_io *sock)
{
	size_t unsent = td_socket_io_unsent(sock);
	/* A handshake advances on reads, which wait in the handshake queue, unless it is blocked on
	 * a write. */
	if (unsent == 0 || sock->offer != NULL ||
		(td_socket_io_in_handshake(sock) && !sock->blocked)) {
		return 0;
	}
	ssize_t size = socket_io_write(sock, rt_bytes_of(sock->output + sock->output_sent, unsent));
	if (size < 0) {
		return -1;
	}
	sock->output_sent += (size_t)size;
	sock->blocked = td_socket_io_in_handshake(sock) ? rt_tls_wants_write(sock->tls)
							: (size_t)size < unsent;
	if ((size_t)size == unsent) {
		socket_io_drop_output(sock);
	}
	return size;
}

void td_socket_io_close(struct td_socket_io *sock)
{
	if (sock->blocked) {
		/* Else the kernel goes on offering what it has. */
		const struct linger at_once = {.l_onoff = 1, .l_linger = 0};
		(void)setsockopt(sock->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
	}
	rt_tls_close(sock->tls);
	sock->tls = NULL;
	close(sock->fd);
	socket_io_drop_output(sock);
}
