/*
 * url.h - addresses of nodes as people type, paste and export them.
 *
 * Blanks, line ends and quotes around one are no part of it, letter case of the scheme does not
 * count, and HOST:PORT is tcp. What cannot be meant is refused with the cure.
 *
 * Threads: any.
 */
#ifndef PROTO_CLIENT_URL_H
#define PROTO_CLIENT_URL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define PR_URL_MAX       512u
#define PR_HOST_MAX      256u
#define PR_ADDRESSES_MAX 4u

/* One URL. False: why says what is wrong with it and how to write it. */
RT_NODISCARD bool pr_url_read(
	struct rt_bytes text, char out[PR_URL_MAX], char *why, size_t why_size);

/* Without the blanks and quotes around it; files of settings for containers keep those. */
struct rt_bytes pr_url_bare(struct rt_bytes text);

/* Of a URL that was read. The host comes without brackets. Local: it does not leave the machine. */
bool pr_url_is_tls(const char *url);
void pr_url_host(const char *url, char out[PR_HOST_MAX]);
bool pr_url_is_local(const char *url);

/* Makes tls+tcp of tcp. For who was given TLS and is told of a node by its URL from before it had
 * that: it takes both on one port then. */
void pr_url_add_tls(char url[PR_URL_MAX]);

/* What programs on this machine reach each other by: "127.0.0.1", or "[::1]" where IPv4 is not
 * there. */
const char *pr_url_loopback(void);

/* nng takes the first address of a name and no other. Those of the name in a tcp or tls+tcp URL,
 * as URLs; 0 when it has one only, is a number, or is not found within a second. */
uint32_t pr_url_addresses(const char *url, char out[PR_ADDRESSES_MAX][PR_URL_MAX]);

#endif
