/* host_addresses.c - asks the operating system for this machine's host name, interface addresses
 * and routes. */
#include "cmd/trouped/config/host_addresses.h"

#include <ifaddrs.h>
#include <netdb.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#define DIGITS (TD_HOST_ADDRESS_BYTES - 2u)

/* Prints an IP address. Returns false for other families, and for link-local addresses (%zone). */
static bool host_print_address(const struct sockaddr *address, char out[DIGITS])
{
	return address != NULL &&
	       (address->sa_family == AF_INET || address->sa_family == AF_INET6) &&
	       getnameinfo(address,
		       address->sa_family == AF_INET ? sizeof(struct sockaddr_in)
						     : sizeof(struct sockaddr_in6),
		       out, DIGITS, NULL, 0, NI_NUMERICHOST) == 0 &&
	       strchr(out, '%') == NULL;
}

void td_host_names(struct rt_hostnames *out)
{
	char name[RT_HOSTNAME_CHARS + 1] = "";
	struct ifaddrs *all = NULL;
	if (gethostname(name, sizeof(name) - 1) == 0) {
		(void)rt_hostnames_add(out, rt_bytes_str(name));
		(void)rt_hostnames_add(out, rt_bytes_of(name, strcspn(name, ".")));
	}
	if (getifaddrs(&all) != 0) {
		return;
	}
	for (const struct ifaddrs *at = all; at != NULL; at = at->ifa_next) {
		if (host_print_address(at->ifa_addr, name)) {
			(void)rt_hostnames_add(out, rt_bytes_str(name));
		}
	}
	freeifaddrs(all);
}

/* Finds the source address for `to`. Connecting a UDP socket picks a route and sends nothing. */
static bool host_route_source(const struct addrinfo *to, char out[DIGITS])
{
	struct sockaddr_storage own = {0};
	socklen_t size = sizeof(own);
	int fd = socket(to->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0) {
		return false;
	}
	bool found = connect(fd, to->ai_addr, to->ai_addrlen) == 0 &&
		     getsockname(fd, (struct sockaddr *)&own, &size) == 0 &&
		     host_print_address((const struct sockaddr *)&own, out);
	(void)close(fd);
	return found;
}

void td_host_source_address(struct rt_bytes host, char out[TD_HOST_ADDRESS_BYTES])
{
	const struct addrinfo hints = {.ai_socktype = SOCK_DGRAM, .ai_flags = AI_NUMERICSERV};
	struct rt_hostnames clean = {0};
	struct addrinfo *all = NULL;
	char digits[DIGITS];
	out[0] = '\0';
	if (!rt_hostnames_add(&clean, host) ||
		getaddrinfo(clean.at[0], "7470", &hints, &all) != 0) {
		return;
	}
	for (const struct addrinfo *at = all; at != NULL && out[0] == '\0'; at = at->ai_next) {
		if (host_route_source(at, digits)) {
			snprintf(out, TD_HOST_ADDRESS_BYTES,
				at->ai_family == AF_INET6 ? "[%s]" : "%s", digits);
		}
	}
	freeaddrinfo(all);
}
