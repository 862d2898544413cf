#include "cmd/trouped/rpc/socket_io.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

#define OUTPUT_FIRST_BYTES 1000u

static ssize_t channel_receive(int fd, uint8_t *into, size_t room, int flags)
{
	ssize_t size = recv(fd, into, room, flags);
	return size > 0 ? size : size < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -1;
}

/* 1: it is known now what the client speaks. While there is no certificate TLS is the end. */
static ssize_t channel_choose(struct td_channel *channel)
{
	uint8_t first = 0;
	ssize_t size = channel_receive(channel->fd, &first, 1, MSG_PEEK);
	if (size <= 0) {
		return size;
	}
	if (first == RT_TLS_FIRST_BYTE) {
		channel->tls = rt_tls_accept(channel->offer, channel->fd, false);
		if (channel->tls == NULL) {
			return -1;
		}
	}
	channel->offer = NULL;
	return 1;
}

ssize_t td_channel_read(struct td_channel *channel, uint8_t *into, size_t room)
{
	ssize_t known = channel->offer != NULL ? channel_choose(channel) : 1;
	if (known <= 0) {
		return known;
	}
	if (channel->tls == NULL) {
		return channel_receive(channel->fd, into, room, 0);
	}
	const bool shook = td_channel_shakes_hands(channel);
	ssize_t size = rt_tls_read(channel->tls, into, room);
	if (shook) {
		channel->blocked = rt_tls_wants_write(channel->tls);
	}
	return size;
}

static void channel_drop_output(struct td_channel *channel)
{
	free(channel->output);
	channel->output = NULL;
	channel->output_sent = channel->output_size = channel->output_cap = 0;
}

uint8_t *td_channel_append(struct td_channel *channel, size_t size)
{
	size_t unsent = td_channel_unsent(channel);
	if (size > channel->output_cap - channel->output_size) {
		size_t cap = 2 * unsent + size + OUTPUT_FIRST_BYTES;
		uint8_t *larger = malloc(cap);
		if (larger == NULL) {
			return NULL;
		}
		if (unsent > 0) {
			memcpy(larger, channel->output + channel->output_sent, unsent);
		}
		channel_drop_output(channel);
		channel->output = larger;
		channel->output_size = unsent;
		channel->output_cap = cap;
	}
	channel->output_size += size;
	return channel->output + channel->output_size - size;
}

static ssize_t channel_write(const struct td_channel *channel, struct rt_bytes bytes)
{
	if (channel->tls != NULL) {
		return rt_tls_write(channel->tls, bytes);
	}
	ssize_t size = send(channel->fd, bytes.data, bytes.size, MSG_NOSIGNAL);
	return size < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : size;
}

ssize_t td_channel_flush(struct td_channel *channel)
{
	size_t unsent = td_channel_unsent(channel);
	/* A handshake goes on by reads, for which strangers queue, unless it waits to write. */
	if (unsent == 0 || channel->offer != NULL ||
		(td_channel_shakes_hands(channel) && !channel->blocked)) {
		return 0;
	}
	ssize_t size =
		channel_write(channel, rt_bytes_of(channel->output + channel->output_sent, unsent));
	if (size < 0) {
		return -1;
	}
	channel->output_sent += (size_t)size;
	channel->blocked = td_channel_shakes_hands(channel) ? rt_tls_wants_write(channel->tls)
							    : (size_t)size < unsent;
	if ((size_t)size == unsent) {
		channel_drop_output(channel);
	}
	return size;
}

void td_channel_close(struct td_channel *channel)
{
	if (channel->blocked) {
		/* Else the kernel goes on offering what it has. */
		const struct linger at_once = {.l_onoff = 1, .l_linger = 0};
		(void)setsockopt(channel->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once));
	}
	rt_tls_close(channel->tls);
	channel->tls = NULL;
	close(channel->fd);
	channel_drop_output(channel);
}
