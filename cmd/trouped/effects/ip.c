/* ip.c - parses and compares IP addresses, and lists the ranges that are not public. */
#include "cmd/trouped/effects/ip.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

struct range {
	struct td_ip first;
	uint32_t bits;
};

#define V4(a, b, c, bits) {{[10] = 0xff, 0xff, (a), (b), (c)}}, TD_IP_V4_BITS + (bits)

static const struct range all_v4 = {V4(0, 0, 0, 0)};
static const struct range loopback_v4 = {V4(127, 0, 0, 8)};
static const struct range loopback_v6 = {{{[15] = 1}}, TD_IP_BITS};
static const struct range nat64 = {{{0, 0x64, 0xff, 0x9b}}, 96};
static const struct range six_to_four = {{{0x20, 0x02}}, 16};
static const struct range global_v6 = {{{0x20}}, 3};

static const struct range set_aside[] = {
	{V4(0, 0, 0, 8)}, /* Linux treats it as the local host */
	{V4(10, 0, 0, 8)},
	{V4(100, 64, 0, 10)}, /* carrier-grade NAT */
	{V4(127, 0, 0, 8)},
	{V4(169, 254, 0, 16)}, /* link-local, where cloud metadata services hold credentials */
	{V4(172, 16, 0, 12)},
	{V4(192, 0, 0, 24)},
	{V4(192, 0, 2, 24)},
	{V4(192, 88, 99, 24)},
	{V4(192, 168, 0, 16)},
	{V4(198, 18, 0, 15)},
	{V4(198, 51, 100, 24)},
	{V4(203, 0, 113, 24)},
	{V4(224, 0, 0, 3)},   /* multicast, reserved, broadcast */
	{{{0x20, 0x01}}, 23}, /* Teredo and other protocols */
	{{{0x20, 0x01, 0x0d, 0xb8}}, 32},
	{{{0x3f, 0xff}}, 20},
};

static bool ip_bit(const struct td_ip *ip, uint32_t index)
{
	return (ip->bytes[index / 8] & 0x80u >> index % 8) != 0;
}

static bool ip_begins(const struct td_ip *ip, const struct range *range)
{
	for (uint32_t i = 0; i < range->bits; i++) {
		if (ip_bit(ip, i) != ip_bit(&range->first, i)) {
			return false;
		}
	}
	return true;
}

static struct td_ip ip_of_v4(const void *bytes)
{
	struct td_ip ip = all_v4.first;
	memcpy(ip.bytes + 12, bytes, 4);
	return ip;
}

/* Returns the IPv4 address that a NAT64 or 6to4 address embeds, or else the address itself. */
static struct td_ip ip_meant(const struct td_ip *ip)
{
	return ip_begins(ip, &nat64)         ? ip_of_v4(ip->bytes + 12)
	       : ip_begins(ip, &six_to_four) ? ip_of_v4(ip->bytes + 2)
					     : *ip;
}

bool td_ip_read(const char *text, struct td_ip *out)
{
	*out = all_v4.first;
	return inet_pton(AF_INET, text, out->bytes + 12) == 1 ||
	       inet_pton(AF_INET6, text, out->bytes) == 1;
}

bool td_ip_of_socket(const struct sockaddr *address, struct td_ip *out)
{
	const void *any = address;
	if (address->sa_family == AF_INET) {
		*out = ip_of_v4(&((const struct sockaddr_in *)any)->sin_addr);
	} else if (address->sa_family == AF_INET6) {
		memcpy(out->bytes, &((const struct sockaddr_in6 *)any)->sin6_addr, 16);
	}
	return address->sa_family == AF_INET || address->sa_family == AF_INET6;
}

void td_ip_print(const struct td_ip *ip, char out[TD_IP_TEXT])
{
	char text[INET6_ADDRSTRLEN] = "";
	bool v4 = ip_begins(ip, &all_v4);
	(void)inet_ntop(v4 ? AF_INET : AF_INET6, ip->bytes + (v4 ? 12 : 0), text, sizeof(text));
	snprintf(out, TD_IP_TEXT, v4 ? "%s" : "[%s]", text);
}

bool td_ip_is_in(const struct td_ip *ip, const struct td_ip *network, uint32_t bits)
{
	const struct range range = {*network, bits};
	const struct td_ip meant = ip_meant(ip);
	if (bits < TD_IP_V4_BITS && ip_begins(&meant, &all_v4)) {
		/* An IPv6 network such as ::/0 must not match IPv4 addresses, which are held as
		 * mapped IPv6. */
		return false;
	}
	return ip_begins(ip, &range) || ip_begins(&meant, &range);
}

bool td_ip_is_network(const struct td_ip *ip, uint32_t bits)
{
	while (bits < TD_IP_BITS && !ip_bit(ip, bits)) {
		bits++;
	}
	return bits == TD_IP_BITS;
}

bool td_ip_is_loopback(const struct td_ip *ip)
{
	return ip_begins(ip, &loopback_v4) || ip_begins(ip, &loopback_v6);
}

bool td_ip_is_public(const struct td_ip *ip)
{
	const struct td_ip meant = ip_meant(ip);
	for (size_t i = 0; i < sizeof(set_aside) / sizeof(set_aside[0]); i++) {
		if (ip_begins(&meant, &set_aside[i])) {
			return false;
		}
	}
	return ip_begins(&meant, &all_v4) || ip_begins(&meant, &global_v6);
}
