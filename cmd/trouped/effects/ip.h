/*
 * ip.h - addresses of IPv4 and IPv6 in one form, and which of them are public.
 *
 * An IPv6 address that stands for one of IPv4 (mapped, NAT64, 6to4) counts as that.
 *
 * Threads: any.
 */
#ifndef CMD_TROUPED_EFFECTS_IP_H
#define CMD_TROUPED_EFFECTS_IP_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#define TD_IP_BITS    128u
#define TD_IP_V4_BITS 96u /* in front of an address of IPv4 */
#define TD_IP_TEXT    48u

struct td_ip {
	uint8_t bytes[16]; /* IPv4 as ::ffff:a.b.c.d */
};

/* Four decimal numbers, or IPv6 without brackets and zone. */
bool td_ip_read(const char *text, struct td_ip *out);
bool td_ip_of_socket(const struct sockaddr *address, struct td_ip *out);
/* As in a URL: IPv6 between brackets. */
void td_ip_print(const struct td_ip *ip, char out[TD_IP_TEXT]);

bool td_ip_is_in(const struct td_ip *ip, const struct td_ip *network, uint32_t bits);
/* No bit is set behind so many. */
bool td_ip_is_network(const struct td_ip *ip, uint32_t bits);
bool td_ip_is_loopback(const struct td_ip *ip);
/* It is no multicast address, and in none of the ranges that IANA has set aside. */
bool td_ip_is_public(const struct td_ip *ip);

#endif
