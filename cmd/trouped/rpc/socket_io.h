/*
 * socket_io.h - the socket of a connection, plain or with TLS, and what waits to be written to it.
 * Nothing else of the listener knows which of the two it is.
 *
 * Memory:   the caller's, zeroed but for `fd` and `offer`. An idle one has no buffer.
 * Blocking: never.
 */
#ifndef CMD_TROUPED_RPC_SOCKET_IO_H
#define CMD_TROUPED_RPC_SOCKET_IO_H

#include "runtime/tls/tls.h"

struct td_socket_io {
	int fd;
	/* Until the client's first byte has told whether it wants that, nothing is written. */
	struct rt_tls *offer;
	struct rt_tls_stream *tls; /* NULL: plain, or not known yet */
	uint8_t *output;
	size_t output_sent, output_size, output_cap;
	bool blocked; /* the kernel did not take all that could be written */
};

/* Both: how many bytes, 0 is "not now", below 0 the end. */
ssize_t td_socket_io_read(struct td_socket_io *sock, uint8_t *into, size_t capacity);
ssize_t td_socket_io_flush(struct td_socket_io *sock);
/* Where to put so many bytes for the next flush. NULL: no memory. */
uint8_t *td_socket_io_append(struct td_socket_io *sock, size_t size);
void td_socket_io_close(struct td_socket_io *sock);

static inline size_t td_socket_io_unsent(const struct td_socket_io *sock)
{
	return sock->output_size - sock->output_sent;
}

/* A read would give something although the socket is empty. */
static inline bool td_socket_io_has_input(const struct td_socket_io *sock)
{
	return sock->tls != NULL && rt_tls_has_input(sock->tls);
}

static inline bool td_socket_io_in_handshake(const struct td_socket_io *sock)
{
	return sock->tls != NULL && !rt_tls_established(sock->tls);
}

/* Memory that it keeps because the client does not go on, reading or writing. */
static inline size_t td_socket_io_held(const struct td_socket_io *sock)
{
	return (sock->blocked ? sock->output_size : 0) +
	       (sock->tls != NULL ? rt_tls_buffered(sock->tls) : 0);
}

#endif
