/*
 * url.h - parses node addresses as people type, paste and export them.
 *
 * Surrounding whitespace, line ends and quotes are ignored, the scheme is case-insensitive, and a
 * bare HOST:PORT means tcp. An invalid address is rejected with advice on how to write it.
 *
 * Threads: any thread may call these functions.
 */
#ifndef PROTO_CLIENT_URL_H
#define PROTO_CLIENT_URL_H

#include <stddef.h>
#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define PR_URL_MAX       512u
#define PR_HOST_MAX      256u
#define PR_ADDRESSES_MAX 4u

/* Parses one URL, and writes its normalized form to `out`. Returns false if it is invalid; `why`
 * then says what is wrong and how to write it. */
[[nodiscard]] bool pr_url_read(
	struct rt_bytes text, char out[PR_URL_MAX], char *why, size_t why_size);

/* Inspect a URL that pr_url_read has normalized. pr_url_host returns the host without IPv6
 * brackets. A URL is local if its traffic does not leave this machine. */
bool pr_url_is_tls(const char *url);
void pr_url_host(const char *url, char out[PR_HOST_MAX]);
bool pr_url_is_local(const char *url);

/* Changes a tcp URL to tls+tcp. A TLS client uses this when it is told a node's URL from before TLS
 * was enabled; such a node accepts both on one port. */
void pr_url_add_tls(char url[PR_URL_MAX]);

/* Returns the loopback host: "127.0.0.1", or "[::1]" on a machine without IPv4. */
const char *pr_url_loopback(void);

/* Resolves the host name of a tcp or tls+tcp URL into one URL for each address, because nng would
 * use only the first address. Returns their number. Returns 0 if the host has only one address, is
 * numeric, or is not resolved within a second. */
uint32_t pr_url_addresses(const char *url, char out[PR_ADDRESSES_MAX][PR_URL_MAX]);

#endif
