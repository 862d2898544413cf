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

struct td_channel {
	int fd;
	/* Until the client's first byte has told whether it wants that, nothing is written. */
	struct rt_tls *offer;
	struct rt_tls_stream *tls; /* NULL: plain, or not known yet */
	uint8_t *output;
	size_t output_sent, output_size, output_cap;
	bool blocked; /* the kernel did not take all that could be written */
};

/* Both: how many bytes, 0 is "not now", below 0 the end. */
ssize_t td_channel_read(struct td_channel *channel, uint8_t *into, size_t room);
ssize_t td_channel_flush(struct td_channel *channel);
/* Where to put so many bytes for the next flush. NULL: no memory. */
uint8_t *td_channel_append(struct td_channel *channel, size_t size);
void td_channel_close(struct td_channel *channel);

static inline size_t td_channel_unsent(const struct td_channel *channel)
{
	return channel->output_size - channel->output_sent;
}

/* A read would give something although the socket is empty. */
static inline bool td_channel_has_input(const struct td_channel *channel)
{
	return channel->tls != NULL && rt_tls_has_input(channel->tls);
}

static inline bool td_channel_shakes_hands(const struct td_channel *channel)
{
	return channel->tls != NULL && !rt_tls_established(channel->tls);
}

/* Memory that it keeps because the client does not go on, reading or writing. */
static inline size_t td_channel_held(const struct td_channel *channel)
{
	return (channel->blocked ? channel->output_size : 0) +
	       (channel->tls != NULL ? rt_tls_buffered(channel->tls) : 0);
}

#endif
