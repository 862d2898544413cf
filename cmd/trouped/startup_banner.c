/* startup_banner.c - formats the startup summary, with commands to try next, and the advice for a
 * node that would be insecure. */
#include "cmd/trouped/startup_banner.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "actors/catalog/example_names.h"
#include "cmd/settings/values.h"
#include "cmd/text.h"
#include "runtime/base/memory.h"
#include "runtime/base/shell.h"
#include "runtime/base/version.h"

#define DEFAULT_URL  "tcp://127.0.0.1:7470"
#define DEFAULT_DATA "./troupe-data"
#define LABEL        15u /* width of the banner's label column */

/* Prints a list of names after a label, wrapped to fit a terminal. */
struct names {
	FILE *to;
	size_t column;
};

static void names_add(struct names *names, const char *word)
{
	size_t size = strlen(word) + 1;
	if (names->column + size > 88) {
		fprintf(names->to, "\n%*s", (int)LABEL, "");
		names->column = LABEL;
	}
	fprintf(names->to, " %s", word);
	names->column += size;
}

static void banner_print_types(const struct td_daemon *server, FILE *to)
{
	struct names names = {.to = to, .column = LABEL};
	fprintf(to, "  aggregates   ");
	for (uint32_t i = 0; i < ac_registry_count(server->registry); i++) {
		names_add(&names, ac_type_aggregate(ac_registry_at(server->registry, i))->name);
	}
	fputc('\n', to);
}

static void print_store(const struct td_daemon *server, FILE *to)
{
	struct pr_buffer text = {0};
	sh_node_status(server->node, &text);
	json_t *status = cmd_json_take(&text);
	const json_t *store = json_object_get(status, PR_FIELD(store));
	const char *id = json_string_value(json_object_get(store, PR_FIELD(id)));
	char *path = realpath(server->config.data, NULL);
	fprintf(to, "  data          %s\n", path != NULL ? path : server->config.data);
	fprintf(to, "  store         %s\n", id != NULL ? id : "?");
	fprintf(to, "  shards        %zu\n",
		json_array_size(json_object_get(status, PR_FIELD(shards))));
	free(path);
	json_decref(status);
}

static void print_memory(const struct td_daemon *server, FILE *to)
{
	fprintf(to, "  memory        budgets of %" PRIu64 " MiB in all, of %" PRIu64 " MiB",
		td_memory_budget_sum(&server->budget) >> 20, rt_memory_limit() >> 20);
	if (server->node != NULL) {
		uint32_t workers = rt_system_thread_count(sh_node_threads(server->node));
		fprintf(to, "; %u shard thread%s", workers, workers == 1 ? "" : "s");
	}
	fputc('\n', to);
}

static void print_projections(const struct td_daemon *server, FILE *to)
{
	uint32_t count = ac_registry_projection_count(server->registry);
	struct names names = {.to = to, .column = LABEL};
	fprintf(to, "  projections  ");
	for (uint32_t i = 0; server->projections[i] != NULL; i++) {
		names_add(&names, server->projections[i]);
	}
	bool all = server->config.projections.count == 0;
	for (uint32_t i = 0; all && i < count; i++) {
		names_add(&names, ac_registry_projection_at(server->registry, i)->name);
	}
	fprintf(to, "%s\n", names.column == LABEL ? " none" : "");
}

/* Prints the views' database URL, without its password, and the projections. */
static void print_view(const struct td_daemon *server, FILE *to)
{
	char view[500];
	cmd_value_redact_view_url(server->config.view, view, sizeof(view));
	fprintf(to, "  views         %s\n", view);
	if (server->node == NULL) {
		fprintf(to, "  events from   %s\n", server->feed);
	}
	print_projections(server, to);
}

static void print_effects(const struct td_daemon *server, FILE *to)
{
	const struct td_config_effects *effects = &server->config.effects;
	struct names names = {.to = to, .column = LABEL};
	fprintf(to, "  effects to   ");
	for (size_t i = 0; i < effects->allow.count; i++) {
		names_add(&names, effects->allow.items[i]);
	}
	fputc('\n', to);
	if (server->node == NULL) {
		fprintf(to, "  effects from  %s\n", server->feed);
	}
}

static void print_cluster(const struct td_daemon *server, FILE *to)
{
	const char *name = server->config.name, *cluster, *peer;
	uint64_t number;
	sh_node_identity(server->node, &cluster, &number, &peer);
	if (number == 0) {
		return;
	}
	fprintf(to, "  node          %" PRIu64 "%s%s%s of cluster %s\n", number,
		name != NULL ? " (" : "", name != NULL ? name : "", name != NULL ? ")" : "",
		cluster);
	fprintf(to, "  nodes call    %s\n", peer);
}

/* Returns the first aggregate that belongs to an application, or NULL. */
static const struct troupe_aggregate *first_type(const struct ac_registry *registry)
{
	for (uint32_t i = 0; i < ac_registry_count(registry); i++) {
		const struct ac_type *type = ac_registry_at(registry, i);
		if (ac_type_application(type) != NULL &&
			!ac_example_is_taken(registry, ac_type_aggregate(type)->name)) {
			return ac_type_aggregate(type);
		}
	}
	return NULL;
}

/* Prints a troupe command that uses the node's local socket. */
static void print_local(const struct td_config *config, const char *words, FILE *to)
{
	fprintf(to, "  troupe %s", words);
	if (strcmp(config->data, DEFAULT_DATA) != 0) {
		fprintf(to, " --data %s", RT_SHELL_QUOTE(config->data));
	}
	fputc('\n', to);
}

static void print_security(const struct td_daemon *server, FILE *to)
{
	const struct td_config_security *security = &server->config.security;
	char fingerprint[RT_TLS_FINGERPRINT];
	if (server->certs != NULL) {
		fprintf(to, "  authority     %s\n",
			td_certs_fingerprint(server->certs, fingerprint)
				? fingerprint
				: "none yet; the log will show its fingerprint");
	}
	if (security->encrypts || security->required) {
		fprintf(to, "  tokens        %s%s\n", security->required ? "required" : "optional",
			security->lenient ? "; connections without TLS are accepted too" : "");
	}
}

static void print_next(const struct td_daemon *server, FILE *to)
{
	const struct td_config *config = &server->config;
	if (server->gateway != NULL && config->general_routes) {
		char http[300];
		td_address_local(td_http_server_url(server->gateway), http, sizeof(http));
		fprintf(to, "Open %s/ in a browser; it asks for a token.\n", http);
	}
	if (server->node == NULL) {
		return;
	}
	fprintf(to, "In another terminal on this machine, no token is needed:\n");
	print_local(config,
		config->join.count == 0 ? "token add admin --preset admin" : "cluster status", to);
	if (config->security.encrypts) {
		print_local(config, "cluster invite", to);
	}
}

static void print_try(const struct td_daemon *server, FILE *to)
{
	const char *url = td_rpc_server_url(server->rpc_server, 0);
	url += server->config.security.lenient && strncmp(url, "tls+", 4) == 0 ? 4 : 0;
	const struct troupe_aggregate *first = first_type(server->registry);
	char option[600] = "";
	if (strcmp(url, DEFAULT_URL) != 0) {
		char local[500];
		td_address_local(url, local, sizeof(local));
		snprintf(option, sizeof(option), "--url %s ", local);
	}
	if (server->gateway != NULL && server->config.general_routes) {
		char http[300];
		td_address_local(td_http_server_url(server->gateway), http, sizeof(http));
		fprintf(to, "Open %s/ in a browser, or try it in another terminal:\n", http);
	} else {
		fprintf(to, "Try it in another terminal:\n");
	}
	if (server->node == NULL) {
		fprintf(to, "  troupe %s%s\n", option,
			server->config.views ? "projection list" : "status");
		return;
	}
	if (first != NULL) {
		fprintf(to,
			"  troupe %sdescribe %s\n"
			"  troupe %ssend %s/alice %s\n"
			"  troupe %sevents %s/alice\n",
			option, first->name, option, first->name,
			first->commands->name != NULL ? first->commands->name : "COMMAND", option,
			first->name);
	}
	const char *cluster, *peer;
	uint64_t number;
	sh_node_identity(server->node, &cluster, &number, &peer);
	if (number != 0) {
		fprintf(to, "  troupe %scluster status\n", option);
	}
}

void td_banner_print(const struct td_daemon *server, FILE *to)
{
	fprintf(to, "Troupe %s\n", rt_version());
	if (server->node != NULL) {
		print_store(server, to);
	}
	print_memory(server, to);
	if (server->config.views) {
		print_view(server, to);
	}
	if (server->config.effects.on) {
		print_effects(server, to);
	}
	for (size_t i = 0; i < server->config.rpc.count; i++) {
		fprintf(to, "  %-12s  %s\n", i == 0 ? "serves" : "",
			td_rpc_server_url(server->rpc_server, i));
	}
	if (server->gateway != NULL) {
		fprintf(to, "  %-12s  %s\n", "", td_http_server_url(server->gateway));
	}
	print_security(server, to);
	if (server->node != NULL) {
		print_cluster(server, to);
		banner_print_types(server, to);
	}
	if (server->config.security.required) {
		print_next(server, to);
	} else {
		print_try(server, to);
	}
	fprintf(to, "Stop it with Ctrl-C or SIGTERM.\n");
	fprintf(to, "ready %s\n", td_rpc_server_url(server->rpc_server, 0));
	fflush(to);
}

/* ---- advice for an insecure node that other machines could reach ---- */

/* Returns how many arguments the option `name` occupies at words[0], or 0 if it is not there. */
static size_t exposed_option(const char *const *words, const char *name)
{
	size_t size = strlen(name);
	if (strncasecmp(words[0], name, size) != 0) {
		return 0;
	}
	return words[0][size] == '=' ? 1 : words[0][size] == '\0' && words[1] != NULL ? 2 : 0;
}

/* Prints a command line that starts the node securely. The insecure settings may come from a config
 * file, so each changed setting is printed as a flag. */
static void exposed_print_line(const struct td_config *config, const char *const *argv, FILE *to)
{
	fprintf(to, "  trouped%s", config->security.encrypts ? "" : " --tls auto");
	for (size_t i = 0; i < config->rpc.count; i++) {
		char url[600];
		bool loopback = false;
		const char *given = config->rpc.items[i];
		bool tcp = strncmp(given, "tcp", 3) == 0;
		snprintf(url, sizeof(url), "%s%s", tcp ? "tls+" : "", given);
		if (strncmp(given, "ws://", 5) == 0 &&
			td_url_check(given, &loopback, NULL) == RT_OK && !loopback) {
			snprintf(url, sizeof(url), "tls+tcp://%.*s", (int)strcspn(given + 5, "/"),
				given + 5);
		}
		fprintf(to, " --rpc %s", RT_SHELL_QUOTE(url));
	}
	for (const char *const *at = argv + 1; *at != NULL;) {
		size_t said = exposed_option(at, "--rpc") + exposed_option(at, "--tokens");
		if (said == 0) {
			fprintf(to, " %s", RT_SHELL_QUOTE(*at));
		}
		at += said == 0 ? 1 : said;
	}
	fprintf(to, "%s\n", config->security.tokens != NULL ? " --tokens required" : "");
}

void td_banner_print_insecure(
	const struct td_config *config, const char *const *argv, const char *why, FILE *to)
{
	fprintf(to,
		"trouped: %s.\n\nTwo commands secure the node. The first starts it with TLS and "
		"tokens. The second,\nin another terminal on this machine, prints the first "
		"token:\n\n",
		why);
	exposed_print_line(config, argv, to);
	print_local(config, "token add admin --preset admin", to);
	if (config->join.count > 0) {
		fprintf(to, "\nTo join a secured cluster, use the line that `troupe cluster "
			    "invite` prints on one of its nodes.");
	}
	if (config->join.count > 0 || sh_node_has_data(config->data)) {
		fprintf(to, "\nTo secure an existing open cluster one node at a time, see "
			    "docs/tls.md.\n");
	}
}
