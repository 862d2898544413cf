/*
 * network.c - connects network namespaces, and delays each packet between them.
 *
 *   network HOSTS DELAY_US
 *
 * Host 0 is the caller's namespace, and each other host gets a new one. Each has the TUN device
 * "link", and receives the IPv4 packets whose destination ends in its number plus 1. The program
 * prints a path to each namespace, and runs until its input ends. It needs no netem in the kernel.
 */
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "runtime/base/clock.h"

#define HOSTS_MAX     64u
#define PACKETS       1024u
#define PACKET_BYTES  9000u
#define IP_HEAD_BYTES 20

static struct packet {
	uint64_t due_ns;
	size_t size;
	uint8_t bytes[PACKET_BYTES];
} packets[PACKETS];
static uint64_t received, delivered;
static struct pollfd links[HOSTS_MAX + 1];

static bool open_host(uint32_t host)
{
	struct ifreq device = {.ifr_name = "link", .ifr_flags = IFF_TUN | IFF_NO_PI};
	if (host > 0 && unshare(CLONE_NEWNET) != 0) {
		return false;
	}
	links[host] = (struct pollfd){open("/dev/net/tun", O_RDWR | O_NONBLOCK), POLLIN, 0};
	printf("/proc/%d/fd/%d\n", getpid(), open("/proc/self/ns/net", O_RDONLY));
	return ioctl(links[host].fd, TUNSETIFF, &device) == 0;
}

static void receive(int fd, uint64_t due_ns)
{
	while (received - delivered < PACKETS) {
		struct packet *packet = &packets[received % PACKETS];
		const ssize_t size = read(fd, packet->bytes, sizeof(packet->bytes));
		if (size < IP_HEAD_BYTES) {
			return;
		}
		packet->size = (size_t)size;
		packet->due_ns = due_ns;
		received += packet->bytes[0] >> 4 == 4;
	}
}

/* Returns the nanoseconds until the next packet is due, or 0 if none waits. */
static uint64_t deliver(uint32_t hosts)
{
	for (; delivered < received; delivered++) {
		const struct packet *packet = &packets[delivered % PACKETS];
		const uint32_t host = packet->bytes[IP_HEAD_BYTES - 1] - 1u;
		const uint64_t now_ns = rt_clock_now_ns();
		if (packet->due_ns > now_ns) {
			return packet->due_ns - now_ns;
		}
		if (host < hosts && write(links[host].fd, packet->bytes, packet->size) < 0) {
			perror("network: a packet is lost");
		}
	}
	return 0;
}

int main(int argc, char **argv)
{
	const uint32_t hosts = argc == 3 ? (uint32_t)strtoul(argv[1], NULL, 10) : 0;
	if (hosts == 0 || hosts > HOSTS_MAX) {
		fprintf(stderr, "usage: network HOSTS DELAY_US, with 1 to %u hosts\n", HOSTS_MAX);
		return 2;
	}
	const uint64_t delay_ns = strtoull(argv[2], NULL, 10) * 1000;
	for (uint32_t host = 0; host < hosts; host++) {
		if (!open_host(host)) {
			perror("network: cannot create a namespace with a TUN device");
			return 1;
		}
	}
	fflush(stdout);
	links[hosts] = (struct pollfd){STDIN_FILENO, POLLIN, 0};
	while (links[hosts].revents == 0) {
		const uint64_t wait_ns = deliver(hosts);
		const struct timespec wait = {
			(time_t)(wait_ns / 1000000000), (long)(wait_ns % 1000000000)};
		(void)ppoll(links, hosts + 1, wait_ns > 0 ? &wait : NULL, NULL);
		for (uint32_t host = 0; host < hosts; host++) {
			if (links[host].revents != 0) {
				receive(links[host].fd, rt_clock_now_ns() + delay_ns);
			}
		}
	}
	return 0;
}
