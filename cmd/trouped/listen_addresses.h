/*
 * listen_addresses.h - where a node listens, and what it tells others to call.
 *
 * Without --cluster other nodes call the host of the first tcp rpc URL at its port + 1, and without
 * --http it is served there at its port + 10; port 0 stays 0. A node that listens to all clients
 * (0.0.0.0) and says nothing about a cluster does not open other ports to everybody: then they are
 * loopback's.
 *
 * Threads: one.
 */
#ifndef CMD_TROUPED_LISTEN_ADDRESSES_H
#define CMD_TROUPED_LISTEN_ADDRESSES_H

#include "cmd/trouped/config.h"
#include "runtime/tls/ca.h"

/* Fills config->rpc, ->cluster and ->http unless they were given. RT_E_INVAL: no port follows from
 * the rpc URL. */
RT_NODISCARD rt_err td_address_derive(struct td_config *config, struct rt_errinfo *info);

/* What a program on this machine calls to reach what listens at the URL: addresses for everybody
 * become loopback's. */
void td_address_local(const char *url, char *out, size_t capacity);

/* What clients are told to call. A lenient node says tcp, which all of them still speak. */
void td_address_advertised(
	const struct td_config *config, const char *bound, char *out, size_t capacity);
/* The hosts by which it may be called, as they are now; beyond RT_HOSTNAMES_MAX some addresses of the
 * machine are left out. Any thread. */
void td_address_names(const struct td_config *config, struct rt_hostnames *out);

/* RT_E_INVAL: not a URL; one that other machines reach though it is not safe, and nobody said so; one for all addresses
 * where others must be told a single one. */
RT_NODISCARD rt_err td_address_check(struct td_config *config, struct rt_errinfo *info);

#endif
