/* lost_data_probe.c - listens for hellos from another cluster's nodes before a node without data
 * founds a cluster. */
#include "sharding/node/lost_data_probe.h"

#include <netinet/in.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "runtime/base/clock.h"
#include "sharding/transport/transport.h"

/* read timeout; a peer sends its hello, the first handshake message, right after connecting */
#define HELLO_MS 200u
#define NEAR_MS  (2u * SH_RETRY_MS * SH_RETRY_TIMES)
/* How long to listen for peers if this node's address is not local. This machine may have been
 * down, so a peer's earlier attempt to connect may first have to time out. */
#define FAR_MS   (SH_CONNECT_MS + NEAR_MS)

static bool probe_readable(int fd, uint32_t for_ms)
{
	struct pollfd poller = {.fd = fd, .events = POLLIN};
	return poll(&poller, 1, (int)for_ms) > 0;
}

static bool probe_hear(int fd, struct sh_handshake *out)
{
	uint8_t buffer[SH_HANDSHAKE_MAX];
	size_t have = 0;
	size_t size = SH_HANDSHAKE_HEAD;
	while (have < size && probe_readable(fd, HELLO_MS)) {
		ssize_t got = recv(fd, buffer + have, size - have, 0);
		if (got <= 0) {
			return false;
		}
		have += (size_t)got;
		if (have == SH_HANDSHAKE_HEAD && sh_handshake_size(buffer, &size) != RT_OK) {
			return false;
		}
	}
	rt_err err =
		have == size ? sh_handshake_decode(rt_bytes_of(buffer, size), out) : RT_E_PROTO;
	/* A hello of another protocol version counts too, if it names its cluster. */
	return (err == RT_OK && out->kind == SH_HELLO) ||
	       (err == RT_E_VERSION && out->who.cluster[0] != '\0');
}

/* Sends the refusal, and waits until the peer closes the connection, since closing first could
 * discard the refusal. */
static void probe_refuse(int fd)
{
	static const struct sh_handshake words = {.kind = SH_REFUSAL,
		.version_min = SH_VERSION_MIN,
		.version_max = SH_VERSION_MAX,
		.text = SH_REFUSAL_NEW " and belongs to no cluster yet"};
	uint8_t buffer[SH_HANDSHAKE_MAX];
	size_t size = sh_handshake_encode(&words, buffer);
	if (send(fd, buffer, size, MSG_NOSIGNAL) == (ssize_t)size) {
		(void)probe_readable(fd, HELLO_MS);
	}
}

bool sh_probe_wait(int socket, uint32_t for_ms, struct sh_handshake *out)
{
	uint64_t end = rt_clock_now_ms() + for_ms;
	bool called = false;
	for (uint64_t now = end - for_ms; !called && now <= end; now = rt_clock_now_ms()) {
		int fd = probe_readable(socket, (uint32_t)(end - now))
				 ? accept4(socket, NULL, NULL, SOCK_CLOEXEC)
				 : -1;
		if (fd < 0) {
			continue;
		}
		called = probe_hear(fd, out);
		if (called) {
			probe_refuse(fd);
		}
		(void)close(fd);
	}
	return called;
}

uint32_t sh_probe_duration_ms(int socket, bool known_port)
{
	struct sockaddr_storage address = {0};
	struct sockaddr_in inet;
	struct sockaddr_in6 inet6;
	socklen_t size = sizeof(address);
	if (!known_port || getsockname(socket, (struct sockaddr *)&address, &size) != 0) {
		return 0;
	}
	memcpy(&inet, &address, sizeof(inet));
	memcpy(&inet6, &address, sizeof(inet6));
	bool near = address.ss_family == AF_UNIX ||
		    (address.ss_family == AF_INET && ntohl(inet.sin_addr.s_addr) >> 24 == 127) ||
		    (address.ss_family == AF_INET6 && IN6_IS_ADDR_LOOPBACK(&inet6.sin6_addr));
	return near ? NEAR_MS : FAR_MS;
}
