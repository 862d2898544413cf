/*
 * config.h - the settings of trouped, read from command-line flags, a config file and defaults.
 *
 * The file has `key = value` lines (cmd/settings/config_file.h) whose keys are the names of the
 * flags. List settings (rpc, join, module and others) may be repeated. A flag replaces everything
 * that the file sets under the same name.
 *
 * Memory:   strings are copied; td_config_done frees them.
 * Threads:  one.
 */
#ifndef CMD_TROUPED_CONFIG_CONFIG_H
#define CMD_TROUPED_CONFIG_CONFIG_H

#include <stdint.h>
#include <stdio.h>

#include "cmd/settings/values.h"
#include "proto/token.h"
#include "runtime/base/err.h"
#include "runtime/base/log.h"
#include "runtime/tls/tls.h"

/* Numeric settings that are passed on to the node (struct sh_node_options). */
struct td_config_node {
	uint64_t threads, shards; /* 0 lets the node choose its default */
	uint64_t memory_bytes, passivate_s, snapshot_every, journal_bytes, reserve_bytes;
	uint64_t replication, election_ms, heartbeat_ms, dead_after_s, scrub_s;
};

/* The TLS and token settings as given, followed by the flags that td_security_derive computes from
 * them (security_config.h). */
struct td_config_security {
	/* Each is NULL if its option was not given. */
	char *tls, *certificate, *key, *authorities, *invite, *tokens, *issuers, *bootstrap;
	struct cmd_list names; /* extra host names for the node's certificate (--tls-name) */
	uint64_t lifetime_s;
	/* The two parts of the invitation; empty if none was given. */
	char token[PR_TOKEN_CHARS + 1], fingerprint[RT_TLS_FINGERPRINT];
	/* td_config_read failed because other machines could connect without TLS or a token. */
	bool exposed;
	/* `encrypts` is set if TLS is on, `automatic` if the cluster's own CA issues the
	 * certificates. */
	bool encrypts, automatic;
	bool lenient;  /* TLS ports also accept plaintext connections */
	bool required; /* callers must send a token */
};

struct td_config {
	char *data;
	struct cmd_list rpc, modules;
	struct td_config_node node;
	/* Connection limits for RPC and HTTP; 0 selects the default limit. */
	uint64_t connections, http_connections;
	bool create;
	bool check_states;
	bool examples;       /* run the built-in example applications */
	bool general_routes; /* serve the generic HTTP API, the operators' routes and the web UI */
	struct cmd_list routes; /* the groups of HTTP routes to serve; empty means all */
	/* The accepted Host and Origin headers; see rpc/origins.h. */
	struct cmd_list allowed_hosts, allowed_origins;
	bool listen_anywhere;
	struct td_config_security security;
	enum rt_log_level log_level;
	char *otlp; /* URL of the trace collector; NULL turns tracing off */
	uint64_t otlp_sample;

	/* The URL on which the node listens for other nodes; it defaults to the host of the first
	 * tcp rpc URL and that port + 1 (port 0 stays 0). */
	char *cluster;
	/* The HTTP listen address, HOST:PORT or "none"; it defaults to the rpc host and the
	 * rpc port + 10. */
	char *http;
	/* Set if --http was not given, so that any free port may replace one that is in use. */
	bool http_any_port;
	char *advertise_rpc, *advertise_cluster, *name, *zone; /* NULL if not given */
	struct cmd_list join; /* RPC URLs of members of the cluster to join */

	/* --roles as given; td_role_derive sets `writes`, `views` and `effects.on` from it. */
	struct cmd_list roles;
	/* `writes` is set if the node serves commands, `views` if it runs projections and serves
	 * queries to views. */
	bool writes, views;
	char *view; /* URL of the views' database; defaults to SQLite files below `data` */
	/* Names of the projections to run; empty means all registered projections. */
	struct cmd_list projections;
	bool no_projections; /* --projection none was given */
	/* URLs of the nodes to read events and lease effects from; empty means this node. */
	struct cmd_list feed;

	struct td_config_effects {
		bool on; /* the node has the effects role */
		/* The values of --effects-allow, each a comma-separated list. */
		struct cmd_list allow;
		char *secrets, *authorities; /* file paths; NULL if not given */
		uint64_t limit;
	} effects;
	char *inlet_secrets; /* a file path; NULL if not given */

	/* The following fields can be set only on the command line. */
	char *file;
	bool ephemeral, print_config, help, version;
};

/* Reads the command line and the config file into *out, fills in defaults and validates the result.
 * Returns RT_E_INVAL for an invalid setting; info->text then has a message for the user that names
 * the flag or the line of the file. Returns RT_E_IO if the file cannot be read. Call td_config_done
 * whatever the result. */
rt_err td_config_read(
	int argc, const char *const *argv, struct td_config *out, struct rt_errinfo *info);
void td_config_done(struct td_config *config);

/* Prints all settings in the format of the config file. Reading the output back gives the same
 * settings, except for the invitation, which is left out. */
void td_config_print(const struct td_config *config, FILE *to);
void td_config_help(FILE *to);

#endif
