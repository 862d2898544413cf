/*
 * ip.h - IPv4 and IPv6 addresses in one representation, and which of them are public.
 *
 * An IPv6 address that embeds an IPv4 address (mapped, NAT64, 6to4) is treated as that IPv4
 * address.
 *
 * Threads:  any.
 */
#ifndef CMD_TROUPED_EFFECTS_IP_H
#define CMD_TROUPED_EFFECTS_IP_H

#include <stdint.h>
#include <sys/socket.h>

#define TD_IP_BITS    128u
#define TD_IP_V4_BITS 96u /* length of the prefix before an IPv4-mapped address */
#define TD_IP_TEXT    48u

struct td_ip {
	uint8_t bytes[16]; /* IPv4 is stored as ::ffff:a.b.c.d */
};

/* Parses a dotted IPv4 address, or an IPv6 address without brackets or zone. Returns false if the
 * text is neither. */
bool td_ip_read(const char *text, struct td_ip *out);
bool td_ip_of_socket(const struct sockaddr *address, struct td_ip *out);
/* Formats the address for a URL, with brackets around IPv6. */
void td_ip_print(const struct td_ip *ip, char out[TD_IP_TEXT]);

bool td_ip_is_in(const struct td_ip *ip, const struct td_ip *network, uint32_t bits);
/* Returns true if no bit is set after the first `bits`, so that the address can name a network. */
bool td_ip_is_network(const struct td_ip *ip, uint32_t bits);
bool td_ip_is_loopback(const struct td_ip *ip);
/* Returns true if the address is not multicast and is in none of the ranges that IANA has
 * reserved. */
bool td_ip_is_public(const struct td_ip *ip);

#endif
