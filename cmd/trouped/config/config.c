/* config.c - the table of all options of trouped, and the code that parses flags and the config
 * file, prints the settings and prints --help from that table. */
#include "cmd/trouped/config/config.h"

#include <limits.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cmd/option_help.h"
#include "cmd/settings/config_file.h"
#include "cmd/settings/values.h"
#include "cmd/suggest.h"
#include "cmd/trouped/config/listen_addresses.h"
#include "cmd/trouped/config/node_roles.h"
#include "cmd/trouped/config/security_config.h"
#include "cmd/trouped/ephemeral.h"
#include "cmd/trouped/traces/traces.h"
#include "persistence/store.h"
#include "runtime/base/assert.h"
#include "runtime/base/budget.h"
#include "runtime/base/duration.h"
#include "runtime/base/memory.h"
#include "runtime/base/text.h"
#include "sharding/cluster/cluster.h"

enum kind {
	TEXT,
	LIST,
	COMMAS, /* a list; each value holds one or more comma-separated items */
	WORDS,  /* like COMMAS, but the items are words in lower case */
	NUMBER,
	BYTES,
	SECONDS, /* a duration; the field, its limits and a number without a unit are in seconds */
	MILLIS,  /* like SECONDS, but in milliseconds */
	YES_NO,
	LEVEL,
	SWITCH /* takes yes or no in the file, and needs no value on the command line */
};

enum usage {
	ANYWHERE,  /* on the command line or in the file */
	FLAG_ONLY, /* on the command line only */
	OLD_NAME   /* another name for the setting in the row above */
};

struct setting {
	const char *name;
	enum kind kind;
	enum usage usage;
	size_t at;
	uint64_t min, max;
	const char *value, *help;
};

#define AT(field) offsetof(struct td_config, field)
/* All settings, in the order in which --help lists them. */
static const struct setting settings[] = {
	{"module", LIST, ANYWHERE, AT(modules), 0, 0, "FILE",
		"load a shared object with aggregates and projections at startup; repeatable"},
	{"examples", YES_NO, ANYWHERE, AT(examples), 0, 0, "yes|no",
		"run the built-in example applications (default: yes)"},
	{"roles", WORDS, ANYWHERE, AT(roles), 0, 0, "ROLE,...",
		"what this node does: write (serve commands), view (run projections), effects "
		"(send HTTP requests) (default: write; also view if --view, --projection or "
		"--feed is set; also effects if --effects-allow is set)"},

	{"data", TEXT, ANYWHERE, AT(data), 0, 0, "DIR", "data directory (default: ./troupe-data)"},
	{"create", YES_NO, ANYWHERE, AT(create), 0, 0, "yes|no",
		"create the store if it does not exist (default: yes)"},
	{"snapshot-every", NUMBER, ANYWHERE, AT(node.snapshot_every), 1, 1000000, "N",
		"snapshot an entity every N events (default: 50)"},
	{"check-states", YES_NO, ANYWHERE, AT(check_states), 0, 0, "yes|no",
		"compare samples of the workers' states with replays (default: yes; no with "
		"--ephemeral)"},
	{"journal", BYTES, ANYWHERE, AT(node.journal_bytes), 64u << 10, UINT64_C(4) << 30, "BYTES",
		"journal bytes that one checkpoint moves into the store (default: 256M)"},
	{"disk-reserve", BYTES, ANYWHERE, AT(node.reserve_bytes), 16u << 20, UINT64_C(1) << 44,
		"BYTES",
		"with less free disk space, accept only operators' commands (default: 256M plus "
		"the size of the largest index)"},
	{"scrub-every", SECONDS, ANYWHERE, AT(node.scrub_s), 0, 400000000, "DURATION",
		"verify all stored data in the background this often; 0 for never (default: 7d)"},

	{"threads", NUMBER, ANYWHERE, AT(node.threads), 0, 256, "N",
		"threads that run the shards (default: 0, meaning cores - 1)"},
	{"workers", NUMBER, OLD_NAME, AT(node.threads), 0, 256, "N", "old name of --threads"},
	{"memory", BYTES, ANYWHERE, AT(node.memory_bytes), 1, UINT64_MAX, "BYTES",
		"memory budget for loaded entities, with K, M or G (default: an eighth of the "
		"available memory)"},
	{"passivate", SECONDS, ANYWHERE, AT(node.passivate_s), 1, 4000000, "DURATION",
		"unload an entity after it has been idle this long (default: 120s)"},

	{"rpc", LIST, ANYWHERE, AT(rpc), 0, 0, "URL",
		"listen for RPC clients on this tcp, tls+tcp, ws or ipc URL; repeatable "
		"(default: tcp://127.0.0.1:7470)"},
	{"http", TEXT, ANYWHERE, AT(http), 0, 0, "HOST:PORT",
		"listen for HTTP on this address, or none (default: the host of --rpc and its "
		"port + 10)"},
	{"advertise-rpc", TEXT, ANYWHERE, AT(advertise_rpc), 0, 0, "URL",
		"RPC address that clients are told to connect to, if it differs from the listen "
		"address (default: the address of --rpc)"},
	{"connections", NUMBER, ANYWHERE, AT(connections), 0, 10000000, "N",
		"maximum number of RPC connections; further clients get BUSY (default: 0, "
		"meaning as many as memory and ulimit -n allow)"},
	{"http-connections", NUMBER, ANYWHERE, AT(http_connections), 0, 10000000, "N",
		"maximum number of HTTP connections; further clients get 503 (default: 0, "
		"meaning 10000 if memory allows)"},
	{"routes", WORDS, ANYWHERE, AT(routes), 0, 0, "GROUP,...",
		"serve only these groups of HTTP routes: application, v1, operations, pages, "
		"examples (default: all)"},
	{"general-routes", YES_NO, ANYWHERE, AT(general_routes), 0, 0, "yes|no",
		"serve the generic HTTP API and the web UI; with no, serve only the "
		"applications' routes, /health and /openapi.json (default: yes)"},

	{"join", COMMAS, ANYWHERE, AT(join), 0, 0, "URL,...",
		"join the cluster of the nodes at these RPC URLs; repeatable"},
	{"name", TEXT, ANYWHERE, AT(name), 0, 0, "NAME",
		"name of this node in commands and messages (default: n and the node's number)"},
	{"zone", TEXT, ANYWHERE, AT(zone), 0, 0, "NAME",
		"availability zone or rack of this node; each shard is spread over the zones"},
	{"cluster", TEXT, ANYWHERE, AT(cluster), 0, 0, "URL",
		"listen for other nodes on this tcp or ipc URL (default: the host of --rpc and "
		"its port + 1)"},
	{"advertise-cluster", TEXT, ANYWHERE, AT(advertise_cluster), 0, 0, "URL",
		"address that other nodes are told to connect to, if it differs from the listen "
		"address (default: the address of --cluster)"},
	{"shards", NUMBER, ANYWHERE, AT(node.shards), 0, 4096, "N",
		"number of shards of a new cluster; it cannot be changed later (default: 0, "
		"meaning 64)"},
	{"replication", NUMBER, ANYWHERE, AT(node.replication), 1, 5, "N",
		"replicas of each shard in a new cluster (default: 3)"},
	{"dead-after", SECONDS, ANYWHERE, AT(node.dead_after_s), 1, 86400, "DURATION",
		"in a new cluster, move a node's replicas to other nodes once it has been "
		"unreachable this long (default: 60s)"},
	{"election-ms", MILLIS, ANYWHERE, AT(node.election_ms), 10, 60000, "DURATION",
		"Raft election timeout; use the same on all nodes (default: 1s)"},
	{"heartbeat-ms", MILLIS, ANYWHERE, AT(node.heartbeat_ms), 1, 30000, "DURATION",
		"Raft heartbeat interval (default: a fifth of --election-ms)"},

	{"tls", TEXT, ANYWHERE, AT(security.tls), 0, 0, "auto",
		"enable TLS with certificates that the cluster's own CA issues and renews "
		"(default: no TLS)"},
	{"tls-name", WORDS, ANYWHERE, AT(security.names), 0, 0, "HOST,...",
		"additional host names for the certificate of --tls auto, such as that of a load "
		"balancer"},
	{"tls-lifetime", SECONDS, ANYWHERE, AT(security.lifetime_s), 3, 398u * 86400, "DURATION",
		"lifetime of the certificate of --tls auto, which is renewed after two thirds of "
		"it (default: 90d)"},
	{"tls-cert", TEXT, ANYWHERE, AT(security.certificate), 0, 0, "FILE",
		"enable TLS with this PEM certificate and its chain"},
	{"tls-key", TEXT, ANYWHERE, AT(security.key), 0, 0, "FILE",
		"PEM private key for --tls-cert (default: in the same file)"},
	{"tls-ca", TEXT, ANYWHERE, AT(security.authorities), 0, 0, "FILE",
		"PEM file of the CAs that verify other nodes' certificates (default: the top of "
		"the chain in --tls-cert)"},
	{"invite", TEXT, ANYWHERE, AT(security.invite), 0, 0, "INVITATION",
		"invitation that lets this node join, as printed by troupe cluster invite "
		"(default: $TROUPE_INVITE)"},
	{"tokens", TEXT, ANYWHERE, AT(security.tokens), 0, 0, "required|optional",
		"whether clients must send an access token (default: required with TLS, "
		"otherwise optional)"},
	{"allowed-hosts", WORDS, ANYWHERE, AT(allowed_hosts), 0, 0, "HOST,...",
		"Host headers to accept over HTTP and ws besides localhost, IP addresses and the "
		"node's own names; *.DOMAIN and * are wildcards (default: any if tokens are "
		"required)"},
	{"allowed-origins", WORDS, ANYWHERE, AT(allowed_origins), 0, 0, "ORIGIN,...",
		"web origins that may call this node (CORS), such as http://localhost:5173 "
		"(default: none)"},
	{"insecure-listen-anywhere", SWITCH, ANYWHERE, AT(listen_anywhere), 0, 0, NULL,
		"let other machines connect without TLS or a token"},

	{"view", TEXT, ANYWHERE, AT(view), 0, 0, "URL",
		"database for views: sqlite:DIR or postgresql://... (default: sqlite:DATA/views)"},
	{"projection", WORDS, ANYWHERE, AT(projections), 0, 0, "NAME",
		"run only this projection, or none; repeatable (default: all)"},
	{"feed", COMMAS, ANYWHERE, AT(feed), 0, 0, "URL,...",
		"RPC URLs of the nodes that projections read events from; a node without the "
		"write role also leases effects there (default: this node)"},

	{"effects-allow", LIST, ANYWHERE, AT(effects.allow), 0, 0, "HOST[:PORT],...",
		"hosts that effects and outlets may connect to: names, *.DOMAIN, IP addresses or "
		"networks; ports 80 and 443 unless a port is given (default: none)"},
	{"effects-secrets", TEXT, ANYWHERE, AT(effects.secrets), 0, 0, "FILE",
		"file with secret headers and signing keys for each destination"},
	{"effects-ca", TEXT, ANYWHERE, AT(effects.authorities), 0, 0, "FILE",
		"PEM file of the CAs that verify destinations (default: the system's)"},
	{"effects-limit", NUMBER, ANYWHERE, AT(effects.limit), 1, 256, "N",
		"maximum requests in flight from this node to one destination (default: 16)"},

	{"log-level", LEVEL, ANYWHERE, AT(log_level), 0, 0, "LEVEL",
		"debug, info, warn, error or off (default: info)"},
	{"otlp", TEXT, ANYWHERE, AT(otlp), 0, 0, "URL",
		"export trace spans to this OTLP/HTTP collector, such as http://HOST:4318 "
		"(default: no export)"},
	{"otlp-sample", NUMBER, ANYWHERE, AT(otlp_sample), 0, 1000000000, "N",
		"start a trace for one in N requests that have no traceparent (default: 0, "
		"meaning never)"},

	{"config", TEXT, FLAG_ONLY, AT(file), 0, 0, "FILE",
		"read settings from a file; options on the command line override it"},
	{"ephemeral", SWITCH, FLAG_ONLY, AT(ephemeral), 0, 0, NULL,
		"run a throw-away node for tests, on temporary data and free ports, until standard "
		"input ends"},
	{"print-config", SWITCH, FLAG_ONLY, AT(print_config), 0, 0, NULL,
		"print the effective settings in the file's format, and exit"},
	{"help", SWITCH, FLAG_ONLY, AT(help), 0, 0, NULL, "print this help and exit"},
	{"version", SWITCH, FLAG_ONLY, AT(version), 0, 0, NULL, "print the version and exit"},
};
#undef AT
#define SETTING_COUNT (sizeof(settings) / sizeof(settings[0]))

/* The headings of --help, each with the first setting under it. */
static const struct {
	const char *title, *first;
} groups[] = {
	{"Applications", "module"},
	{"Storage", "data"},
	{"Resources", "threads"},
	{"Network", "rpc"},
	{"Cluster", "join"},
	{"Security and TLS", "tls"},
	{"Views", "view"},
	{"Effects", "effects-allow"},
	{"Observability", "log-level"},
	{"General", "config"},
};

static const struct setting *config_find(const char *name, size_t size)
{
	for (size_t i = 0; i < SETTING_COUNT; i++) {
		if (strlen(settings[i].name) == size &&
			strncasecmp(settings[i].name, name, size) == 0) {
			return &settings[i];
		}
	}
	return NULL;
}

static struct cmd_hint config_suggest(const char *name, bool in_file)
{
	const char *names[SETTING_COUNT + 1];
	size_t count = 0;
	for (size_t i = 0; i < SETTING_COUNT; i++) {
		if (!in_file || settings[i].usage != FLAG_ONLY) {
			names[count++] = settings[i].name;
		}
	}
	names[count] = NULL;
	return cmd_suggest_hint(name, names, in_file ? "" : "--");
}

static rt_err config_set_duration(
	const struct setting *setting, uint64_t *field, const char *value, struct rt_errinfo *info)
{
	const uint64_t unit = setting->kind == SECONDS ? RT_UNIT_S : RT_UNIT_MS;
	const struct rt_duration_limits limits = {
		.unit = unit, .bare = unit, .min = setting->min, .max = setting->max};
	return rt_duration_parse(rt_bytes_str(value), &limits, field, info);
}

static rt_err config_set(struct td_config *config, const struct setting *setting, const char *value,
	struct rt_errinfo *info)
{
	void *field = (char *)config + setting->at;
	const struct cmd_value_range range = {setting->kind == BYTES, setting->min, setting->max};
	switch (setting->kind) {
	case TEXT:
		cmd_value_text(field, value);
		return RT_OK;
	case LIST:
		return cmd_list_add(field, value, info);
	case COMMAS:
		return cmd_list_add_all(field, value, info);
	case WORDS:
		return cmd_list_add_words(field, value, info);
	case NUMBER:
	case BYTES:
		return cmd_value_number(&range, field, value, info);
	case SECONDS:
	case MILLIS:
		return config_set_duration(setting, field, value, info);
	case YES_NO:
	case SWITCH:
		return cmd_value_yes_no(field, value, info);
	case LEVEL:
		break;
	}
	return cmd_value_level(field, value, info);
}

static bool is_path(const struct setting *setting)
{
	const char *takes = setting->value == NULL ? "" : setting->value;
	return strcmp(takes, "DIR") == 0 || strcmp(takes, "FILE") == 0 ||
	       strcmp(setting->name, "view") == 0;
}

/* Validates and stores a setting. `raw` is as typed; `value` is without quotes, comment or
 * padding. */
static rt_err config_apply(struct td_config *config, const struct setting *setting, const char *raw,
	const char *value, struct rt_errinfo *info)
{
	if (value[0] == '\0') {
		return rt_errinfo_set(info, RT_E_INVAL, "a value is missing");
	}
	for (const char *at = value; *at != '\0'; at++) {
		if ((unsigned char)*at < ' ' || *at == 0x7f) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"the value has the control character 0x%02x at position %zu", *at,
				(size_t)(at - value) + 1);
		}
	}
	char path[PATH_MAX];
	if (is_path(setting)) {
		RT_TRY(cmd_value_path(value, path, sizeof(path), info));
		value = path;
	}
	if (strcmp(setting->name, "data") == 0) {
		RT_TRY(cmd_value_check_data(value, info));
	} else if (strcmp(setting->name, "view") == 0) {
		RT_TRY(cmd_value_check_view(value, info));
	}
	if (setting->kind == TEXT || setting->kind == LIST) {
		RT_TRY(cmd_value_check_ambiguous(raw, value, info));
	}
	return config_set(config, setting, value, info);
}

/* ---- flags ---- */

struct flag {
	const struct setting *setting;
	const char *value;
};

/* Parses the flag at argv[*at], and advances *at past the flag and its value. */
static rt_err next_flag(
	int argc, const char *const *argv, int *at, struct flag *out, struct rt_errinfo *info)
{
	const char *word = argv[(*at)++];
	if (strncmp(word, "--", 2) != 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"unexpected argument \"%s\"; options begin with --", word);
	}
	size_t size = strcspn(word + 2, "=\r"); /* \r comes from a script with CRLF line endings */
	out->setting = config_find(word + 2, size);
	if (out->setting == NULL) {
		char name[72];
		snprintf(name, sizeof(name), "%.*s", (int)size, word + 2);
		return rt_errinfo_set(info, RT_E_INVAL, "unknown option %s%s", word,
			config_suggest(name, false).text);
	}
	if (word[2 + size] == '=') {
		out->value = word + 2 + size + 1;
	} else if (out->setting->kind == SWITCH) {
		out->value = "yes";
	} else if (*at < argc) {
		out->value = argv[(*at)++];
	} else {
		return rt_errinfo_set(info, RT_E_INVAL, "--%s: a value is missing (%s)",
			out->setting->name, out->setting->value);
	}
	return RT_OK;
}

static bool is_list(const struct setting *setting)
{
	return setting->kind == LIST || setting->kind == COMMAS || setting->kind == WORDS;
}

/* Trims the value first: a script with CRLF line endings leaves a CR after its last word. */
static rt_err apply_flag(struct td_config *config, const struct flag *flag, struct rt_errinfo *info)
{
	struct rt_bytes text = rt_text_trim(rt_bytes_str(flag->value));
	char *value = RT_MUST(strndup((const char *)text.data, text.size));
	rt_err err = config_apply(config, flag->setting, flag->value, value, info);
	free(value);
	return err;
}

static rt_err apply_flags(
	int argc, const char *const *argv, struct td_config *config, struct rt_errinfo *info)
{
	bool seen[SETTING_COUNT] = {false};
	for (int at = 1; at < argc;) {
		struct flag flag;
		RT_TRY(next_flag(argc, argv, &at, &flag, info));
		size_t index = (size_t)(flag.setting - settings);
		if (!seen[index] && is_list(flag.setting)) {
			cmd_list_clear(
				(struct cmd_list *)(void *)((char *)config + flag.setting->at));
		}
		seen[index] = true;
		rt_err err = apply_flag(config, &flag, info);
		if (err != RT_OK) {
			return rt_errinfo_wrap(info, err, "--%s", flag.setting->name);
		}
	}
	return RT_OK;
}

/* ---- the file ---- */

/* The line on which the file has set a setting, and the value, to detect conflicting lines. */
struct seen {
	unsigned line;
	const char *value;
};

/* Strips a trailing comment, but never from the name of an existing file or from a password. */
static rt_err trim_value(const struct setting *setting, struct cmd_config_file *lines,
	struct cmd_config_line *line, struct rt_errinfo *info)
{
	if (is_path(setting) && cmd_value_exists(line->value)) {
		return RT_OK;
	}
	if (strcmp(setting->name, "view") == 0) {
		line->literal = cmd_value_password_end(line->value);
	}
	if (cmd_config_file_cut_semicolon(lines, line) && is_list(setting)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"a semicolon may begin a comment or another item here: write # before a "
			"comment, and one line for each item");
	}
	return cmd_config_file_check_value(line, info);
}

static rt_err apply_line(struct td_config *config, struct cmd_config_file *lines,
	struct cmd_config_line *line, struct seen *seen, struct rt_errinfo *info)
{
	const struct setting *setting = config_find(line->name, strlen(line->name));
	if (setting == NULL || setting->usage == FLAG_ONLY) {
		return rt_errinfo_set(info, RT_E_INVAL, "unknown key \"%.60s\"%s", line->name,
			config_suggest(line->name, true).text);
	}
	if (trim_value(setting, lines, line, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "%s", setting->name);
	}
	struct seen *before = &seen[setting - settings - (setting->usage == OLD_NAME ? 1 : 0)];
	if (!is_list(setting) && before->line > 0 && strcmp(before->value, line->value) != 0) {
		char shown[64];
		cmd_value_redact_view_url(before->value, shown, sizeof(shown));
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s: line %u already sets this key to \"%s\"", setting->name, before->line,
			shown);
	}
	*before = (struct seen){line->number, line->value};
	rt_err err = config_apply(config, setting, line->raw, line->value, info);
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, "%s", setting->name);
}

static rt_err apply_file(struct td_config *config, const char *path, struct rt_errinfo *info)
{
	struct cmd_config_file lines;
	struct cmd_config_line line = {.name = ""};
	struct seen seen[SETTING_COUNT] = {{0}};
	rt_err err = cmd_config_file_open(path, &lines, info);
	while (err == RT_OK && line.name != NULL) {
		err = cmd_config_file_next(&lines, &line, info);
		if (err == RT_OK && line.name != NULL) {
			err = apply_line(config, &lines, &line, seen, info);
		}
		if (err != RT_OK) {
			err = rt_errinfo_wrap(info, err, "%s:%u", path, line.number);
		}
	}
	cmd_config_file_done(&lines);
	return err;
}

/* ---- defaults, validation and output ---- */

static rt_err apply_defaults(struct td_config *config, struct rt_errinfo *info)
{
	if (config->node.heartbeat_ms == 0) {
		config->node.heartbeat_ms = (config->node.election_ms + 4) / 5;
	}
	if (config->data == NULL) {
		cmd_value_text(&config->data, "./troupe-data");
	}
	RT_TRY(td_role_derive(config, info));
	RT_TRY(td_security_derive(config, info));
	return td_address_derive(config, info);
}

/* Followers must be able to get two heartbeats within the election timeout. */
static rt_err check_timing(const struct td_config *config, struct rt_errinfo *info)
{
	if (config->node.heartbeat_ms * 2 >= config->node.election_ms) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"heartbeat-ms: %llu must be less than half of election-ms, which is %llu",
			(unsigned long long)config->node.heartbeat_ms,
			(unsigned long long)config->node.election_ms);
	}
	return RT_OK;
}

static rt_err config_check_traces(const struct td_config *config, struct rt_errinfo *info)
{
	if (config->otlp == NULL && config->otlp_sample != 0) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "otlp-sample: requires --otlp, the URL of the collector");
	}
	return config->otlp != NULL ? td_traces_check(config->otlp, info) : RT_OK;
}

static rt_err config_check(struct td_config *config, struct rt_errinfo *info)
{
	RT_TRY(check_timing(config, info));
	RT_TRY(config_check_traces(config, info));
	RT_TRY(cmd_value_check_name(config->name, info));
	if (config->zone != NULL && !sh_cluster_zone_valid(config->zone)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"zone: must have at most %u letters, digits, dots, dashes and underscores, "
			"found \"%.80s\"",
			SH_CLUSTER_ZONE_MAX, config->zone);
	}
	RT_TRY(td_security_check_origins(config, info));
	RT_TRY(td_role_check(config, info));
	return td_address_check(config, info);
}

/* Applies --config and --ephemeral first, since the other flags override their settings. */
static rt_err apply_first_flags(
	int argc, const char *const *argv, struct td_config *config, struct rt_errinfo *info)
{
	for (int at = 1; at < argc;) {
		struct flag flag;
		RT_TRY(next_flag(argc, argv, &at, &flag, info));
		if (strcmp(flag.setting->name, "config") == 0 ||
			strcmp(flag.setting->name, "ephemeral") == 0) {
			RT_TRY(apply_flag(config, &flag, info));
		}
	}
	return RT_OK;
}

static rt_err config_read(
	int argc, const char *const *argv, struct td_config *out, struct rt_errinfo *info)
{
	*out = (struct td_config){.create = true,
		.check_states = true,
		.examples = true,
		.general_routes = true,
		.log_level = RT_LOG_INFO};
	out->node = (struct td_config_node){.memory_bytes = rt_budget(RT_BUDGET_ENTITIES),
		.passivate_s = 120,
		.snapshot_every = 50,
		.scrub_s = UINT64_C(7) * 86400,
		.journal_bytes = rt_memory_share(PS_CHECKPOINT_BYTES),
		.replication = 3,
		.election_ms = 1000,
		.dead_after_s = 60};
	out->effects.limit = 16;
	out->security.lifetime_s = UINT64_C(90) * 86400;
	RT_TRY(apply_first_flags(argc, argv, out, info));
	if (out->file != NULL) {
		RT_TRY(apply_file(out, out->file, info));
	}
	if (out->ephemeral) {
		td_ephemeral_defaults(out);
	}
	RT_TRY(apply_flags(argc, argv, out, info));
	RT_TRY(out->ephemeral ? td_ephemeral_derive(out, info) : RT_OK);
	RT_TRY(apply_defaults(out, info));
	return config_check(out, info);
}

/* Masks tokens in the error, which quotes the bad value, and that may be a misplaced invitation. */
rt_err td_config_read(
	int argc, const char *const *argv, struct td_config *out, struct rt_errinfo *info)
{
	rt_err err = config_read(argc, argv, out, info);
	if (err != RT_OK && info != NULL) {
		td_security_mask_tokens(info->text);
	}
	return err;
}

void td_config_done(struct td_config *config)
{
	for (size_t i = 0; i < SETTING_COUNT; i++) {
		void *field = (char *)config + settings[i].at;
		if (settings[i].kind == TEXT) {
			free(*(char **)field);
		} else if (is_list(&settings[i])) {
			cmd_list_clear(field);
		}
	}
	*config = (struct td_config){0};
}

/* Prints a text setting, in quotes if it would otherwise be read back differently. */
static void config_print_text(const struct setting *setting, const char *text, FILE *to)
{
	bool plain =
		text == NULL || (strchr("\"'#", text[0]) == NULL && strpbrk(text, "#; ") == NULL);
	const char *quote = plain ? "" : strchr(text, '"') == NULL ? "\"" : "'";
	fprintf(to, "%s%s = %s%s%s\n", text == NULL ? "# " : "", setting->name, quote,
		text == NULL ? setting->value : text, quote);
}

static void config_print_value(const struct setting *setting, const void *field, FILE *to)
{
	static const char *const levels[] = {"debug", "info", "warn", "error", "off"};
	const struct cmd_list *list = field;
	switch (setting->kind) {
	case TEXT:
		config_print_text(setting, *(char *const *)field, to);
		break;
	case LIST:
	case COMMAS:
	case WORDS:
		for (size_t i = 0; i < list->count; i++) {
			config_print_text(setting, list->items[i], to);
		}
		if (list->count == 0) {
			config_print_text(setting, NULL, to);
		}
		break;
	case NUMBER:
	case BYTES:
	case SECONDS: /* printed without a unit, so that every release can read it */
	case MILLIS:
		if (*(const uint64_t *)field < setting->min) { /* not set; the node derives it */
			config_print_text(setting, NULL, to);
			break;
		}
		fprintf(to, "%s = %llu\n", setting->name,
			(unsigned long long)*(const uint64_t *)field);
		break;
	case YES_NO:
	case SWITCH:
		fprintf(to, "%s = %s\n", setting->name, *(const bool *)field ? "yes" : "no");
		break;
	case LEVEL:
		fprintf(to, "%s = %s\n", setting->name, levels[*(const enum rt_log_level *)field]);
		break;
	}
}

/* A renamed setting is printed under its old name, which scripts and older releases know. */
void td_config_print(const struct td_config *config, FILE *to)
{
	for (size_t i = 0; i < SETTING_COUNT; i++) {
		if (settings[i].usage == ANYWHERE) {
			bool renamed = i + 1 < SETTING_COUNT && settings[i + 1].usage == OLD_NAME;
			const struct setting *shown = &settings[renamed ? i + 1 : i];
			fprintf(to, "# %s\n", settings[i].help);
			config_print_value(shown, (const char *)config + shown->at, to);
		}
	}
}

void td_config_help(FILE *to)
{
	fputs("Usage: trouped [OPTION]...\n"
	      "Runs one Troupe node, which stores event-sourced aggregates and serves their\n"
	      "commands, queries and views. It runs alone, or in a cluster with --join.\n",
		to);
	for (size_t i = 0; i < SETTING_COUNT; i++) {
		for (size_t k = 0; k < sizeof(groups) / sizeof(groups[0]); k++) {
			if (strcmp(groups[k].first, settings[i].name) == 0) {
				fprintf(to, "\n%s:\n", groups[k].title);
			}
		}
		cmd_option_help(to, 30, settings[i].name, settings[i].value, settings[i].help);
	}
	fputs("\n" CMD_DURATION_HELP
	      "The file of --config has `name = value` lines with the names of these options.\n"
	      "If all nodes run on one machine, --election-ms 300ms gives faster failover.\n"
	      "Exit status: 0 after SIGTERM or SIGINT, 2 for an invalid setting, 70 if storage\n"
	      "failed, 1 if the node cannot start for another reason.\n",
		to);
}
