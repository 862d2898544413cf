/*
 * socket_io.h - reads and buffered writes on the socket of an RPC connection, in plaintext or with
 * TLS. The rest of the RPC server need not know which is used.
 *
 * Memory:   the caller provides the struct, zeroed except for `fd` and `offer`. An idle socket has
 *           no buffer.
 * Blocking: never.
 */
#ifndef CMD_TROUPED_RPC_SOCKET_IO_H
#define CMD_TROUPED_RPC_SOCKET_IO_H

#include "runtime/tls/tls.h"

struct td_socket_io {
	int fd;
	/* The TLS context on offer. It is non-NULL, and nothing is written, until the client's
	 * first byte shows whether the client speaks TLS. */
	struct rt_tls *offer;
	struct rt_tls_stream *tls; /* NULL if plaintext, or not known yet */
	uint8_t *output;
	size_t output_sent, output_size, output_cap;
	bool blocked; /* The kernel did not accept all the pending output. */
};

/* Both return the number of bytes transferred, 0 if the socket is not ready, or a negative number
 * if the connection has ended. */
ssize_t td_socket_io_read(struct td_socket_io *sock, uint8_t *into, size_t capacity);
ssize_t td_socket_io_flush(struct td_socket_io *sock);
/* Reserves `size` bytes of output for the next flush, and returns their address. Returns NULL if
 * memory runs out. */
uint8_t *td_socket_io_append(struct td_socket_io *sock, size_t size);
void td_socket_io_close(struct td_socket_io *sock);

static inline size_t td_socket_io_unsent(const struct td_socket_io *sock)
{
	return sock->output_size - sock->output_sent;
}

/* Returns true if TLS has buffered input, so that a read would return data although the socket is
 * not readable. */
static inline bool td_socket_io_has_input(const struct td_socket_io *sock)
{
	return sock->tls != NULL && rt_tls_has_input(sock->tls);
}

static inline bool td_socket_io_in_handshake(const struct td_socket_io *sock)
{
	return sock->tls != NULL && !rt_tls_established(sock->tls);
}

/* Returns the bytes that are buffered because the client has stalled in sending or in reading. */
static inline size_t td_socket_io_held(const struct td_socket_io *sock)
{
	return (sock->blocked ? sock->output_size : 0) +
	       (sock->tls != NULL ? rt_tls_buffered(sock->tls) : 0);
}

#endif
