#include "tests/unit/proto/client/front.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#define LOOK_MS 5 /* for the flag that stops it */

struct way {
	uint8_t data[65536];
	size_t size;
};

/* False: the end. */
static bool way_took(struct way *way, ssize_t size)
{
	if (size > 0) {
		way->size -= (size_t)size;
		memmove(way->data, way->data + size, way->size);
	}
	return size >= 0;
}

static bool front_pass(
	struct front *front, struct rt_tls_stream *stream, int node, struct way ways[2])
{
	struct way *up = &ways[0], *down = &ways[1];
	ssize_t size = up->size == 0 ? rt_tls_read(stream, up->data, sizeof(up->data)) : 0;
	if (size < 0) {
		return false;
	}
	up->size += (size_t)size;
	front->bytes += (size_t)size;
	if (up->size > 0) {
		(void)way_took(up, send(node, up->data, up->size, MSG_DONTWAIT | MSG_NOSIGNAL));
	}
	size = down->size == 0 ? recv(node, down->data, sizeof(down->data), MSG_DONTWAIT) : -1;
	if (size == 0 || (size > 0 && atomic_exchange(&front->cut, false))) {
		return false;
	}
	down->size += size > 0 ? (size_t)size : 0;
	return down->size == 0 ||
	       way_took(down, rt_tls_write(stream, rt_bytes_of(down->data, down->size)));
}

static void front_serve(struct front *front, int client)
{
	const struct sockaddr_in address = {.sin_family = AF_INET,
		.sin_port = htons(front->node_port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	const int on = 1;
	int node = socket(AF_INET, SOCK_STREAM, 0);
	struct way *ways = calloc(2, sizeof(*ways));
	struct rt_tls_stream *stream = rt_tls_accept(front->tls, client, false);
	setsockopt(node, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	setsockopt(client, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	bool open = connect(node, (const struct sockaddr *)&address, sizeof(address)) == 0;
	while (open && !front->stopping && front_pass(front, stream, node, ways)) {
		struct pollfd wishes[] = {{client, POLLIN, 0}, {node, POLLIN, 0}};
		bool busy = rt_tls_has_input(stream) || ways[0].size > 0;
		poll(wishes, 2, busy ? 0 : LOOK_MS);
	}
	rt_tls_close(stream);
	free(ways);
	close(node);
	close(client);
}

static void *front_run(void *arg)
{
	struct front *front = arg;
	while (!front->stopping) {
		struct pollfd wish = {front->listener, POLLIN, 0};
		if (poll(&wish, 1, LOOK_MS) > 0) {
			front->connections++;
			front_serve(front, accept4(front->listener, NULL, NULL, SOCK_NONBLOCK));
		}
	}
	return NULL;
}

void front_start(struct front *front, const struct server *node, const struct papers *own,
	const struct papers *authority)
{
	char url[64];
	*front = (struct front){.tls = papers_tls(own, authority, NULL),
		.node_port = (uint16_t)atoi(strrchr(node->url, ':') + 1),
		.listener = listen_raw(url, sizeof(url))};
	snprintf(front->url, sizeof(front->url), "tls+%s", url);
	assert_int_equal(pthread_create(&front->thread, NULL, front_run, front), 0);
}

void front_stop(struct front *front)
{
	front->stopping = true;
	pthread_join(front->thread, NULL);
	close(front->listener);
	rt_tls_free(front->tls);
}
