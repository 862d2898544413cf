/*
 * listen_addresses.h - derives and validates the addresses that a node listens on and advertises.
 *
 * Without --cluster, the node listens for other nodes on the host of the first tcp rpc URL, at that
 * port + 1. Without --http, it serves HTTP on the same host at that port + 10. Port 0 stays 0. If
 * the rpc host is a wildcard (0.0.0.0) and no cluster address is configured, these two ports listen
 * on loopback only.
 *
 * Threads:  one.
 */
#ifndef CMD_TROUPED_CONFIG_LISTEN_ADDRESSES_H
#define CMD_TROUPED_CONFIG_LISTEN_ADDRESSES_H

#include "cmd/trouped/config/config.h"
#include "runtime/tls/ca.h"

/* Fills in the defaults for config->rpc, ->cluster and ->http where they were not given. Returns
 * RT_E_INVAL if a URL is malformed or no port can be derived from the rpc URL. */
rt_err td_address_derive(struct td_config *config, struct rt_errinfo *info);

/* Writes the URL at which a program on this machine reaches a server that listens on `url`. A
 * wildcard host is replaced by the loopback address. */
void td_address_local(const char *url, char *out, size_t capacity);

/* Writes the URL that clients are told to connect to: --advertise-rpc, or else the listen URL
 * `bound`. A node that accepts both TLS and plaintext advertises tcp, which all of its clients
 * still support. */
void td_address_advertised(
	const struct td_config *config, const char *bound, char *out, size_t capacity);
/* Adds the host names and IP addresses under which clients may currently reach this node to *out.
 * If there are more than fit, some of the machine's addresses are left out. Any thread may call
 * it. */
void td_address_names(const struct td_config *config, struct rt_hostnames *out);

/* Validates all listen, join and advertised addresses. Returns RT_E_INVAL if one is not a URL, if
 * other machines could reach one without TLS and tokens and --insecure-listen-anywhere is not set,
 * or if a wildcard address would have to be advertised. */
rt_err td_address_check(struct td_config *config, struct rt_errinfo *info);

#endif
