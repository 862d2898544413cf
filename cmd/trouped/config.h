/*
 * config.h - the settings of trouped: from flags, then a file, then defaults.
 *
 * The file holds `key = value` lines (connections.h) with the names of the flags; lists (rpc, join,
 * module and others) may stand more than once. A flag given at all replaces what the file says
 * under that name.
 *
 * Memory:  strings are copied; td_config_done frees them.
 * Threads: one.
 */
#ifndef CMD_TROUPED_CONFIG_H
#define CMD_TROUPED_CONFIG_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "cmd/settings/values.h"
#include "proto/token.h"
#include "runtime/base/err.h"
#include "runtime/base/log.h"
#include "runtime/tls/tls.h"

/* Numbers that the node is given as they are. */
struct td_config_node {
	uint64_t threads, shards; /* 0: the node's own */
	uint64_t memory_bytes, passivate_s, snapshot_every, journal_bytes, reserve_bytes;
	uint64_t replication, election_ms, heartbeat_ms, dead_after_s;
};

/* Encryption and tokens: as they were said, then what follows (security_config.h). */
struct td_config_security {
	char *tls, *certificate, *key, *authorities, *invite, *tokens; /* NULL: not given */
	struct cmd_list names; /* hosts that its certificate is for, beside those it knows */
	uint64_t lifetime_s;
	char token[PR_TOKEN_CHARS + 1],
		fingerprint[RT_TLS_FINGERPRINT]; /* of the invitation, or empty */
	bool exposed; /* reading failed since other machines could call, and it is not safe */
	bool encrypts, automatic; /* it speaks TLS; with certificates of the cluster's authority */
	bool lenient;             /* it takes plain connections beside those */
	bool required;            /* it asks for tokens */
};

struct td_config {
	char *data;
	struct cmd_list rpc, modules;
	struct td_config_node node;
	uint64_t connections, http_connections; /* at most; 0: the door's own */
	bool create;
	bool examples;          /* the applications that are built in run */
	bool general_routes;    /* over HTTP: of every aggregate and view, for operators, pages */
	struct cmd_list routes; /* groups of them; none: all */
	struct cmd_list allowed_hosts, allowed_origins; /* rpc/origins.h */
	bool listen_anywhere;
	struct td_config_security security;
	enum rt_log_level log_level;
	char *otlp; /* where spans go; NULL: none are made */
	uint64_t otlp_sample;

	char *cluster; /* where other nodes call: given, or the host of the first tcp rpc URL and
			  its port + 1 (0 stays 0) */
	char *http;    /* HOST:PORT or "none": given, or rpc's host and its port + 10 */
	bool http_any_port;                             /* it was not given: another port will do */
	char *advertise_rpc, *advertise_cluster, *name; /* NULL: not given */
	struct cmd_list join;                           /* rpc URLs of members */

	struct cmd_list roles; /* as written; what follows from them stands below */
	bool writes, views;    /* serves commands; runs projections and answers queries of views */
	char *view;            /* where views are kept: given, or files below data */
	struct cmd_list projections; /* by name; none: all that are registered */
	bool no_projections;         /* "none" was said */
	struct cmd_list feed;        /* URLs to read events or take effects from; none: this node */

	struct td_config_effects {
		bool on;                     /* it has the role */
		struct cmd_list allow;       /* each with commas, as it was given */
		char *secrets, *authorities; /* files; NULL: not given */
		uint64_t limit;
	} effects;

	/* From flags only. */
	char *file;
	bool print_config, help, version;
};

/* RT_E_INVAL: info->text is for the user, with the line of the file or the flag in it. RT_E_IO: the
 * file cannot be read. Call td_config_done in any case. */
RT_NODISCARD rt_err td_config_read(
	int argc, const char *const *argv, struct td_config *out, struct rt_errinfo *info);
void td_config_done(struct td_config *config);

/* All settings in the format of the file: reading them back gives the same, but for the invitation. */
void td_config_print(const struct td_config *config, FILE *to);
void td_config_help(FILE *to);

#endif
