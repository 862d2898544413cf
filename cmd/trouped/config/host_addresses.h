/*
 * host_addresses.h - finds the host name and the IP addresses of this machine.
 *
 * Threads:  any.
 */
#ifndef CMD_TROUPED_CONFIG_HOST_ADDRESSES_H
#define CMD_TROUPED_CONFIG_HOST_ADDRESSES_H

#include "runtime/tls/ca.h"

#define TD_HOST_ADDRESS_BYTES 64u

/* Adds this machine's host name and the addresses of its interfaces to *out, as many as fit. */
void td_host_names(struct rt_hostnames *out);
/* Writes the local IP address from which this machine would connect to `host`, formatted for a URL.
 * Writes an empty string if there is no route. Resolves the name, but sends nothing to the host. */
void td_host_source_address(struct rt_bytes host, char out[TD_HOST_ADDRESS_BYTES]);

#endif
