/*
 * host_addresses.h - the names and addresses of this machine.
 *
 * Threads: any.
 */
#ifndef CMD_TROUPED_HOST_ADDRESSES_H
#define CMD_TROUPED_HOST_ADDRESSES_H

#include "runtime/tls/ca.h"

#define TD_HOST_ADDRESS_BYTES 64u

/* Adds its name and its addresses, as many as fit. */
void td_host_names(struct rt_hostnames *out);
/* The address from which it would call that host, as it stands in a URL; empty: it knows no way.
 * Looks the name up, and sends nothing to the host. */
void td_host_source_address(struct rt_bytes host, char out[TD_HOST_ADDRESS_BYTES]);

#endif
