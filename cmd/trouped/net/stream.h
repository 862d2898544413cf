/*
 * stream.h - reads and buffered writes on a client's socket, in plaintext or with TLS. The servers
 * need not know which is used.
 *
 * Memory:   the caller provides the struct, zeroed except for `fd` and `offer`. An idle stream has
 *           no buffer.
 * Blocking: never.
 */
#ifndef CMD_TROUPED_NET_STREAM_H
#define CMD_TROUPED_NET_STREAM_H

#include "runtime/tls/tls.h"

struct td_stream {
	int fd;
	/* The TLS context that the client may use. This field stays non-NULL, and nothing is
	 * written, until the client's first byte shows whether the client speaks TLS. */
	struct rt_tls *offer;
	struct rt_tls_stream *tls; /* NULL if plaintext, or not known yet */
	uint8_t *output;
	size_t output_sent, output_size, output_cap;
	bool blocked; /* The kernel did not accept all the pending output. */
};

/* Both return the number of bytes transferred, 0 if the socket is not ready, or a negative number
 * if the connection has ended. */
ssize_t td_stream_read(struct td_stream *stream, uint8_t *into, size_t capacity);
ssize_t td_stream_flush(struct td_stream *stream);
/* Reserves `size` bytes of output for the next flush, and returns their address. Returns NULL if
 * memory runs out. */
uint8_t *td_stream_append(struct td_stream *stream, size_t size);
/* Ends TLS and shuts down the sending side. Later reads return the bytes undecrypted. Returns false
 * if the connection has ended. */
bool td_stream_shutdown(struct td_stream *stream);
/* Closes the socket. If output is blocked because the client does not read, aborts the connection
 * with a TCP reset. */
void td_stream_close(struct td_stream *stream);

static inline size_t td_stream_unsent(const struct td_stream *stream)
{
	return stream->output_size - stream->output_sent;
}

/* Returns true if TLS has buffered input, so that a read would return data although the socket is
 * not readable. */
static inline bool td_stream_has_input(const struct td_stream *stream)
{
	return stream->tls != NULL && rt_tls_has_input(stream->tls);
}

static inline bool td_stream_in_handshake(const struct td_stream *stream)
{
	return stream->tls != NULL && !rt_tls_established(stream->tls);
}

/* Returns the bytes that are buffered because the client has stalled in sending or in reading. */
static inline size_t td_stream_held(const struct td_stream *stream)
{
	return (stream->blocked ? stream->output_size : 0) +
	       (stream->tls != NULL ? rt_tls_buffered(stream->tls) : 0);
}

#endif
