/* config_table.c - the name, kind, limits and help of each setting. After a change, `make docs`
 * rewrites the man page and docs/settings.md. */
#include "cmd/trouped/config/config_table.h"

#include "cmd/trouped/config/config.h"

#define AT(field) offsetof(struct td_config, field)
#define HEADING   .name = "", .kind = TD_SWITCH, .usage = TD_HEADING
const struct td_setting td_settings[] = {
	{HEADING, .help = "Applications"},
	{"module", TD_LIST, TD_ANYWHERE, AT(modules), 0, 0, "FILE",
		"load a shared object with aggregates and projections at startup; repeatable"},
	{"examples", TD_YES_NO, TD_ANYWHERE, AT(examples), 0, 0, "yes|no",
		"run the built-in example applications (default: yes)"},
	{"roles", TD_WORDS, TD_ANYWHERE, AT(roles), 0, 0, "ROLE,...",
		"what this node does: write (serve commands), view (run projections), effects "
		"(send HTTP requests) (default: write; also view if --view, --projection or "
		"--feed is set; also effects if --effects-allow is set)"},
	{HEADING, .help = "Storage"},
	{"data", TD_TEXT, TD_ANYWHERE, AT(data), 0, 0, "DIR",
		"data directory (default: ./troupe-data)"},
	{"create", TD_YES_NO, TD_ANYWHERE, AT(create), 0, 0, "yes|no",
		"create the store if it does not exist (default: yes)"},
	{"snapshot-every", TD_NUMBER, TD_ANYWHERE, AT(node.snapshot_every), 1, 1000000, "N",
		"snapshot an entity every N events (default: 50)"},
	{"check-states", TD_YES_NO, TD_ANYWHERE, AT(check_states), 0, 0, "yes|no",
		"compare samples of the workers' states with replays (default: yes; no with "
		"--ephemeral)"},
	{"journal", TD_BYTES, TD_ANYWHERE, AT(node.journal_bytes), 64u << 10, UINT64_C(4) << 30,
		"BYTES", "journal bytes that one checkpoint moves into the store (default: 256M)"},
	{"disk-reserve", TD_BYTES, TD_ANYWHERE, AT(node.reserve_bytes), 16u << 20,
		UINT64_C(1) << 44, "BYTES",
		"with less free disk space, accept only operators' commands (default: 256M plus "
		"the size of the largest index)"},
	{"scrub-every", TD_SECONDS, TD_ANYWHERE, AT(node.scrub_s), 0, 400000000, "DURATION",
		"verify all stored data in the background this often; 0 for never (default: 7d)"},
	{HEADING, .help = "Resources"},
	{"threads", TD_NUMBER, TD_ANYWHERE, AT(node.threads), 0, 256, "N",
		"threads that run the shards (default: 0, meaning cores - 1)"},
	{"workers", TD_NUMBER, TD_OLD_NAME, AT(node.threads), 0, 256, "N", "old name of --threads"},
	{"memory", TD_BYTES, TD_ANYWHERE, AT(node.memory_bytes), 1, UINT64_MAX, "BYTES",
		"memory budget for loaded entities, with K, M or G (default: an eighth of the "
		"available memory)"},
	{"passivate", TD_SECONDS, TD_ANYWHERE, AT(node.passivate_s), 1, 4000000, "DURATION",
		"unload an entity after it has been idle this long (default: 120s)"},
	{HEADING, .help = "Network"},
	{"rpc", TD_LIST, TD_ANYWHERE, AT(rpc), 0, 0, "URL",
		"listen for RPC clients on this tcp, tls+tcp, ws or ipc URL; repeatable "
		"(default: tcp://127.0.0.1:7470)"},
	{"http", TD_TEXT, TD_ANYWHERE, AT(http), 0, 0, "HOST:PORT",
		"listen for HTTP on this address, or none (default: the host of --rpc and its "
		"port + 10)"},
	{"advertise-rpc", TD_TEXT, TD_ANYWHERE, AT(advertise_rpc), 0, 0, "URL",
		"RPC address that clients are told to connect to, if it differs from the listen "
		"address (default: the address of --rpc)"},
	{"connections", TD_NUMBER, TD_ANYWHERE, AT(connections), 0, 10000000, "N",
		"maximum number of RPC connections; further clients get BUSY (default: 0, "
		"meaning as many as memory and ulimit -n allow)"},
	{"http-connections", TD_NUMBER, TD_ANYWHERE, AT(http_connections), 0, 10000000, "N",
		"maximum number of HTTP connections; further clients get 503 (default: 0, "
		"meaning 10000 if memory allows)"},
	{"routes", TD_WORDS, TD_ANYWHERE, AT(routes), 0, 0, "GROUP,...",
		"serve only these groups of HTTP routes: application, v1, operations, pages, "
		"examples (default: all)"},
	{"general-routes", TD_YES_NO, TD_ANYWHERE, AT(general_routes), 0, 0, "yes|no",
		"serve the generic HTTP API and the web UI; with no, serve only the "
		"applications' routes, /health and /openapi.json (default: yes)"},
	{HEADING, .help = "Cluster"},
	{"join", TD_COMMAS, TD_ANYWHERE, AT(join), 0, 0, "URL,...",
		"join the cluster of the nodes at these RPC URLs; repeatable"},
	{"name", TD_TEXT, TD_ANYWHERE, AT(name), 0, 0, "NAME",
		"name of this node in commands and messages (default: n and the node's number)"},
	{"zone", TD_TEXT, TD_ANYWHERE, AT(zone), 0, 0, "NAME",
		"availability zone or rack of this node; each shard is spread over the zones"},
	{"cluster", TD_TEXT, TD_ANYWHERE, AT(cluster), 0, 0, "URL",
		"listen for other nodes on this tcp or ipc URL (default: the host of --rpc and "
		"its port + 1)"},
	{"advertise-cluster", TD_TEXT, TD_ANYWHERE, AT(advertise_cluster), 0, 0, "URL",
		"address that other nodes are told to connect to, if it differs from the listen "
		"address (default: the address of --cluster)"},
	{"shards", TD_NUMBER, TD_ANYWHERE, AT(node.shards), 0, 4096, "N",
		"number of shards of a new cluster; it cannot be changed later (default: 0, "
		"meaning 64)"},
	{"replication", TD_NUMBER, TD_ANYWHERE, AT(node.replication), 1, 5, "N",
		"replicas of each shard in a new cluster (default: 3)"},
	{"dead-after", TD_SECONDS, TD_ANYWHERE, AT(node.dead_after_s), 1, 86400, "DURATION",
		"in a new cluster, move a node's replicas to other nodes once it has been "
		"unreachable this long (default: 60s)"},
	{"election-ms", TD_MILLIS, TD_ANYWHERE, AT(node.election_ms), 10, 60000, "DURATION",
		"Raft election timeout; use the same on all nodes (default: 1s)"},
	{"heartbeat-ms", TD_MILLIS, TD_ANYWHERE, AT(node.heartbeat_ms), 1, 30000, "DURATION",
		"Raft heartbeat interval (default: a fifth of --election-ms)"},
	{HEADING, .help = "Security and TLS"},
	{"tls", TD_TEXT, TD_ANYWHERE, AT(security.tls), 0, 0, "auto",
		"enable TLS with certificates that the cluster's own CA issues and renews "
		"(default: no TLS)"},
	{"tls-name", TD_WORDS, TD_ANYWHERE, AT(security.names), 0, 0, "HOST,...",
		"additional host names for the certificate of --tls auto, such as that of a load "
		"balancer"},
	{"tls-lifetime", TD_SECONDS, TD_ANYWHERE, AT(security.lifetime_s), 3, 398u * 86400,
		"DURATION",
		"lifetime of the certificate of --tls auto, which is renewed after two thirds of "
		"it (default: 90d)"},
	{"tls-cert", TD_TEXT, TD_ANYWHERE, AT(security.certificate), 0, 0, "FILE",
		"enable TLS with this PEM certificate and its chain"},
	{"tls-key", TD_TEXT, TD_ANYWHERE, AT(security.key), 0, 0, "FILE",
		"PEM private key for --tls-cert (default: in the same file)"},
	{"tls-ca", TD_TEXT, TD_ANYWHERE, AT(security.authorities), 0, 0, "FILE",
		"PEM file of the CAs that verify other nodes' certificates (default: the top of "
		"the chain in --tls-cert)"},
	{"invite", TD_TEXT, TD_ANYWHERE, AT(security.invite), 0, 0, "INVITATION",
		"invitation that lets this node join, as printed by troupe cluster invite "
		"(default: $TROUPE_INVITE)"},
	{"bootstrap", TD_TEXT, TD_ANYWHERE, AT(security.bootstrap), 0, 0, "DIR",
		"directory with a CA, an invitation and tokens, with which the nodes of --join "
		"form a cluster by themselves"},
	{"tokens", TD_TEXT, TD_ANYWHERE, AT(security.tokens), 0, 0, "required|optional",
		"whether clients must send an access token (default: required with TLS, "
		"otherwise optional)"},
	{"issuers", TD_TEXT, TD_ANYWHERE, AT(security.issuers), 0, 0, "FILE",
		"file of the OpenID providers whose JWTs count as tokens, with their permissions"},
	{"allowed-hosts", TD_WORDS, TD_ANYWHERE, AT(allowed_hosts), 0, 0, "HOST,...",
		"Host headers to accept over HTTP and ws besides localhost, IP addresses and the "
		"node's own names; *.DOMAIN and * are wildcards (default: any if tokens are "
		"required)"},
	{"allowed-origins", TD_WORDS, TD_ANYWHERE, AT(allowed_origins), 0, 0, "ORIGIN,...",
		"web origins that may call this node (CORS), such as http://localhost:5173 "
		"(default: none)"},
	{"insecure-listen-anywhere", TD_SWITCH, TD_ANYWHERE, AT(listen_anywhere), 0, 0, NULL,
		"let other machines connect without TLS or a token"},
	{HEADING, .help = "Views"},
	{"view", TD_TEXT, TD_ANYWHERE, AT(view), 0, 0, "URL",
		"database for views: sqlite:DIR or postgresql://... (default: sqlite:DATA/views)"},
	{"projection", TD_WORDS, TD_ANYWHERE, AT(projections), 0, 0, "NAME",
		"run only this projection, or none; repeatable (default: all)"},
	{"feed", TD_COMMAS, TD_ANYWHERE, AT(feed), 0, 0, "URL,...",
		"RPC URLs of the nodes that projections read events from; a node without the "
		"write role also leases effects there (default: this node)"},
	{HEADING, .help = "Effects"},
	{"effects-allow", TD_LIST, TD_ANYWHERE, AT(effects.allow), 0, 0, "HOST[:PORT],...",
		"hosts that effects, outlets and inlets may connect to: names, *.DOMAIN, IP "
		"addresses or "
		"networks; ports 80 and 443 unless a port is given (default: none)"},
	{"effects-secrets", TD_TEXT, TD_ANYWHERE, AT(effects.secrets), 0, 0, "FILE",
		"file with secret headers and signing keys for each destination"},
	{"effects-ca", TD_TEXT, TD_ANYWHERE, AT(effects.authorities), 0, 0, "FILE",
		"PEM file of the CAs that verify destinations (default: the system's)"},
	{"effects-limit", TD_NUMBER, TD_ANYWHERE, AT(effects.limit), 1, 256, "N",
		"maximum requests in flight from this node to one destination (default: 16)"},
	{"inlet-secrets", TD_TEXT, TD_ANYWHERE, AT(inlet_secrets), 0, 0, "FILE",
		"file with the signing secrets of the webhooks that inlets receive"},
	{HEADING, .help = "Observability"},
	{"log-level", TD_LEVEL, TD_ANYWHERE, AT(log_level), 0, 0, "LEVEL",
		"debug, info, warn, error or off (default: info)"},
	{"otlp", TD_TEXT, TD_ANYWHERE, AT(otlp), 0, 0, "URL",
		"export trace spans to this OTLP/HTTP collector, such as http://HOST:4318 "
		"(default: no export)"},
	{"otlp-sample", TD_NUMBER, TD_ANYWHERE, AT(otlp_sample), 0, 1000000000, "N",
		"start a trace for one in N requests that have no traceparent (default: 0, "
		"meaning never)"},
	{HEADING, .help = "General"},
	{"config", TD_TEXT, TD_FLAG_ONLY, AT(file), 0, 0, "FILE",
		"read settings from a file; options on the command line override it"},
	{"ephemeral", TD_SWITCH, TD_FLAG_ONLY, AT(ephemeral), 0, 0, NULL,
		"run a throw-away node for tests, on temporary data and free ports, until standard "
		"input ends"},
	{"print-config", TD_SWITCH, TD_FLAG_ONLY, AT(print_config), 0, 0, NULL,
		"print the effective settings in the file's format, and exit"},
	{"help", TD_SWITCH, TD_FLAG_ONLY, AT(help), 0, 0, NULL, "print this help and exit"},
	{"version", TD_SWITCH, TD_FLAG_ONLY, AT(version), 0, 0, NULL, "print the version and exit"},
};
const size_t td_setting_count = sizeof(td_settings) / sizeof(td_settings[0]);
_Static_assert(sizeof(td_settings) / sizeof(td_settings[0]) <= TD_SETTINGS_MAX, "raise the limit");
