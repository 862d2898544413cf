/* stream.c - non-blocking reads and buffered writes on a connection's socket. Detects TLS by the
 * client's first byte. */
#include "cmd/trouped/net/stream.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#define OUTPUT_FIRST_BYTES 1000u

static ssize_t stream_receive(int fd, uint8_t *into, size_t capacity, int flags)
{
	ssize_t size = recv(fd, into, capacity, flags);
	return size > 0 ? size : size < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -1;
}

/* Chooses TLS or plaintext by the first byte. Returns 1 once decided, 0 if no byte has arrived, or
 * -1 to close the connection, as for a TLS client while the node has no certificate. */
static ssize_t stream_choose(struct td_stream *stream)
{
	uint8_t first = 0;
	ssize_t size = stream_receive(stream->fd, &first, 1, MSG_PEEK);
	if (size <= 0) {
		return size;
	}
	if (first == RT_TLS_FIRST_BYTE) {
		stream->tls = rt_tls_accept(stream->offer, stream->fd, false);
		if (stream->tls == NULL) {
			return -1;
		}
	}
	stream->offer = NULL;
	return 1;
}

ssize_t td_stream_read(struct td_stream *stream, uint8_t *into, size_t capacity)
{
	ssize_t known = stream->offer != NULL ? stream_choose(stream) : 1;
	if (known <= 0) {
		return known;
	}
	if (stream->tls == NULL) {
		return stream_receive(stream->fd, into, capacity, 0);
	}
	const bool handshaking = td_stream_in_handshake(stream);
	ssize_t size = rt_tls_read(stream->tls, into, capacity);
	if (handshaking) {
		stream->blocked = rt_tls_wants_write(stream->tls);
	}
	return size;
}

static void stream_drop_output(struct td_stream *stream)
{
	free(stream->output);
	stream->output = NULL;
	stream->output_sent = stream->output_size = stream->output_cap = 0;
}

uint8_t *td_stream_append(struct td_stream *stream, size_t size)
{
	size_t unsent = td_stream_unsent(stream);
	if (size > stream->output_cap - stream->output_size) {
		size_t cap = 2 * unsent + size + OUTPUT_FIRST_BYTES;
		uint8_t *larger = malloc(cap);
		if (larger == NULL) {
			return NULL;
		}
		if (unsent > 0) {
			memcpy(larger, stream->output + stream->output_sent, unsent);
		}
		stream_drop_output(stream);
		stream->output = larger;
		stream->output_size = unsent;
		stream->output_cap = cap;
	}
	stream->output_size += size;
	return stream->output + stream->output_size - size;
}

static ssize_t stream_write(const struct td_stream *stream, struct rt_bytes bytes)
{
	if (stream->tls != NULL) {
		return rt_tls_write(stream->tls, bytes);
	}
	ssize_t size = send(stream->fd, bytes.data, bytes.size, MSG_NOSIGNAL);
	return size < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : size;
}

ssize_t td_stream_flush(struct td_stream *stream)
{
	size_t unsent = td_stream_unsent(stream);
	/* Writes during a TLS handshake only if the handshake is blocked on a write. Otherwise only
	 * reads may advance it, because a write would bypass the fair queue that schedules
	 * handshakes. */
	if (unsent == 0 || stream->offer != NULL ||
		(td_stream_in_handshake(stream) && !stream->blocked)) {
		return 0;
	}
	ssize_t size =
		stream_write(stream, rt_bytes_of(stream->output + stream->output_sent, unsent));
	if (size < 0) {
		return -1;
	}
	stream->output_sent += (size_t)size;
	stream->blocked = td_stream_in_handshake(stream) ? rt_tls_wants_write(stream->tls)
							 : (size_t)size < unsent;
	if ((size_t)size == unsent) {
		stream_drop_output(stream);
	}
	return size;
}

bool td_stream_shutdown(struct td_stream *stream)
{
	rt_tls_close(stream->tls);
	stream->tls = NULL;
	return shutdown(stream->fd, SHUT_WR) == 0;
}

void td_stream_close(struct td_stream *stream)
{
	if (stream->blocked) {
		/* Resets the connection, or the kernel would keep retrying the unsent bytes. */
		const struct linger at_once = {.l_onoff = 1, .l_linger = 0};
		(void)setsockopt(stream->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
	}
	rt_tls_close(stream->tls);
	stream->tls = NULL;
	close(stream->fd);
	stream_drop_output(stream);
}
