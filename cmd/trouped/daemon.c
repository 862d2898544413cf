/* daemon.c - creates, wires, starts and stops the parts of one node. */
#include "cmd/trouped/daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "actors/call/operations.h"
#include "actors/catalog/first_worker.h"
#include "actors/catalog/personal.h"
#include "actors/system/progress.h"
#include "cmd/trouped/consumers/consumers.h"
#include "cmd/trouped/shutdown.h"
#include "persistence/files.h"
#include "persistence/standby.h"
#include "persistence/store.h"
#include "proto/token.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/budget.h"
#include "runtime/base/clock.h"
#include "runtime/base/random.h"
#include "runtime/base/suggest.h"
#include "runtime/base/text.h"
#include "sharding/cluster/cluster.h"

#define LOCAL_CONNECTIONS 1024u

static rt_err fill_registry(struct td_daemon *server, struct rt_errinfo *info)
{
	bool examples = server->config.examples;
	server->registry = ac_registry_new();
	if (server->config.ephemeral && rt_text_getenv("TROUPE_DEV_NODE")[0] != '\0') {
		ac_first_worker_await(server->registry);
	}
	ac_registry_set_sender_kinds(server->registry, td_issuers_names(server->issuers));
	RT_TRY(cmd_applications_add(server->registry, examples, info));
	RT_TRY(ac_registry_add(server->registry, &sh_cluster_aggregate, info));
	for (size_t i = 0; i < server->config.modules.count; i++) {
		RT_TRY(cmd_applications_load(
			server->registry, server->config.modules.items[i], examples, info));
	}
	/* The built-in type "process" stores the progress of workers' process managers. It is added
	 * last, and only if no module has defined an aggregate with that name. */
	if (ac_registry_find(server->registry, rt_bytes_str(AC_PROGRESS_TYPE)) == NULL) {
		RT_TRY(ac_registry_add(server->registry, &ac_progress_aggregate, info));
	}
	return RT_OK;
}

static rt_err daemon_with_commas(const struct cmd_list *urls, const char *name,
	char out[TD_URLS_BYTES], struct rt_errinfo *info)
{
	size_t at = 0;
	for (size_t i = 0; i < urls->count; i++) {
		size_t space = TD_URLS_BYTES - at;
		int size = snprintf(out + at, space, "%s%s", i == 0 ? "" : ",", urls->items[i]);
		if (size < 0 || (size_t)size >= space) {
			return rt_errinfo_set(
				info, RT_E_TOOLARGE, "%s: the URLs are too long in total", name);
		}
		at += (size_t)size;
	}
	return RT_OK;
}

/* Creates the node without starting it. The ports are opened before the node starts, so that a
 * supervisor sees that the process is alive, and a port in use is noticed before the node joins a
 * cluster. */
static rt_err make_node(struct td_daemon *server, struct rt_errinfo *info)
{
	const struct td_config *config = &server->config;
	RT_TRY(daemon_with_commas(&config->join, "join", server->join, info));
	const struct sh_node_options options = {
		.dir = config->data,
		.create = config->create,
		.shard_count = (uint32_t)config->node.shards,
		.threads = (uint32_t)config->node.threads,
		.entity_memory_bytes = config->node.memory_bytes,
		.passivate_after_ms = (uint32_t)(config->node.passivate_s * 1000),
		.snapshot_every = (uint32_t)config->node.snapshot_every,
		.skips_state_checks = !config->check_states,
		.journal_bytes = config->node.journal_bytes,
		.reserve_bytes = config->node.reserve_bytes,
		.scrub_every_ms = config->node.scrub_s * 1000,
		.cluster = {.listen = config->cluster,
			.advertise = config->advertise_cluster,
			.name = config->name,
			.zone = config->zone,
			.join = config->join.count > 0 ? server->join : NULL,
			.replication = (uint32_t)config->node.replication,
			.dead_after_ms = (uint32_t)(config->node.dead_after_s * 1000),
			.election_ms = (uint32_t)config->node.election_ms,
			.heartbeat_ms = (uint32_t)config->node.heartbeat_ms,
			.stopped = td_shutdown_requested,
			.left = td_shutdown_on_left,
			.refused = td_shutdown_on_refused},
		.keys = td_certs_for_node(server->certs),
		.hooks = td_node_hooks_table(server),
		.crash_log = true,
		.failed = td_shutdown_on_storage_failure,
		.restart = td_shutdown_on_restart,
	};
	return sh_node_new(&options, server->registry, &server->node, info);
}

/* Dispatches a call about a view or projection, or a webhook. The call fails while the node is unavailable,
 * because the views are built from that node's events. */
static void dispatch_view_call(void *arg, struct ac_call *call)
{
	struct td_daemon *server = arg;
	char why[1024];
	if (server->traces != NULL) {
		td_traces_follow(server->traces, call);
	}
	call->out.call_id = call->in.call_id;
	if (server->node != NULL && sh_node_unavailable(server->node, why, sizeof(why))) {
		ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, TD_SEEK_MS, "%s", why);
		call->done(call);
	} else if (call->operation == AC_OP_INLETS_RECEIVE) {
		td_inlets_receive(server->inlets, call);
	} else if (call->in.kind == TROUPE__KIND__KIND_PROJECTION &&
		   (server->node != NULL || server->views != NULL)) {
		td_consumers_submit(server->consumers, call);
	} else if (server->node == NULL) {
		td_node_hooks_dispatch(server, call);
	} else if (server->views != NULL) {
		td_views_submit(server->views, call);
	} else {
		td_consumers_fail_without_views(call);
		call->done(call);
	}
}

static void views_status(void *arg, struct pr_buffer *out)
{
	const struct td_daemon *server = arg;
	if (server->views != NULL) {
		td_views_status(server->views, out);
	} else {
		pr_buffer_str(out, "[]");
	}
}

/* Returns the callbacks through which calls reach the views. On a node without the write role, all
 * calls go through these callbacks. */
static struct td_view_hooks view_hooks(struct td_daemon *server)
{
	return (struct td_view_hooks){.take = dispatch_view_call,
		.status = server->views != NULL || server->node == NULL ? views_status : NULL,
		.arg = server};
}

static bool have_views_settled(void *arg)
{
	uint64_t behind = 0;
	return td_views_caught_up(((struct td_daemon *)arg)->views, &behind);
}

static void memory_status(void *arg, struct pr_buffer *fields)
{
	td_memory_budget_status(&((struct td_daemon *)arg)->budget, fields);
}

static uint64_t count_busy(void *arg)
{
	const struct td_daemon *server = arg;
	return td_counters_busy(td_rpc_server_counters(server->rpc_server)) +
	       (server->gateway != NULL ? td_http_server_busy(server->gateway) : 0);
}

static void submit_to_node(void *arg, struct ac_call *call)
{
	call->in.trace.maker = PR_TRACE_NODE;
	sh_node_submit(((struct td_daemon *)arg)->node, call);
}

static struct td_client client_of(struct td_daemon *server)
{
	return (struct td_client){.local = server->config.writes ? submit_to_node : NULL,
		.arg = server,
		.urls = server->feed};
}

static rt_err open_consumers(struct td_daemon *server, struct rt_errinfo *info)
{
	const struct td_consumers_options options = {
		.registry = server->registry, .views = server->views, .client = client_of(server)};
	return td_consumers_open(&options, &server->consumers, info);
}

static rt_err open_auth(struct td_daemon *server, struct rt_errinfo *info)
{
	const struct td_config *config = &server->config;
	const struct td_auth_options options = {.required = config->security.required,
		.node = config->name != NULL            ? config->name
			: config->advertise_rpc != NULL ? config->advertise_rpc
							: config->rpc.items[0],
		.registry = server->registry,
		.issuers = server->issuers,
		.bootstraps = config->security.bootstrap != NULL,
		.client = client_of(server)};
	return td_auth_open(&options, &server->auth, info);
}

void td_daemon_own_url(const struct td_daemon *server, char out[TD_URLS_BYTES])
{
	td_address_local(
		td_rpc_server_url(server->local != NULL ? server->local : server->rpc_server, 0),
		out, TD_URLS_BYTES);
}

static struct td_origins origins_of(const struct td_daemon *server)
{
	const struct td_config *config = &server->config;
	return (struct td_origins){.hosts = config->allowed_hosts.items,
		.host_count = config->allowed_hosts.count,
		.origins = config->allowed_origins.items,
		.origin_count = config->allowed_origins.count,
		.own = &server->own_names};
}

/* Opens the Unix socket in the data directory, on which no token is needed: only a user who can
 * read the node's data anyway can connect. Operators create the first token there, or replace a
 * lost one, and the node's own projections read events there. The socket has its own RPC server, so
 * that it stays usable when the other listeners are full. */
static rt_err open_local_socket(struct td_daemon *server, struct rt_errinfo *info)
{
	const char *data = server->config.data;
	if (server->config.create) {
		RT_TRY(ps_dir_make(data, info));
	}
	int dir_fd = open(data, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (dir_fd < 0) {
		return rt_errinfo_set(info, RT_E_IO, "data: %s: %s", data, strerrordesc_np(errno));
	}
	/* A socket address can hold only a short path, so the URL goes through dir_fd. It is
	 * therefore valid only within this process. */
	char url[64];
	(void)snprintf(url, sizeof(url), "ipc:///proc/self/fd/%d/" PR_LOCAL_SOCKET, dir_fd);
	const struct td_rpc_server_options options = {.urls = (const char *const[]){url},
		.url_count = 1,
		.node = server->node,
		.views = view_hooks(server),
		.auth = server->auth,
		.beside = server->rpc_server,
		.connections_max = LOCAL_CONNECTIONS};
	rt_err err = td_rpc_server_open(&options, &server->local, info);
	if (err != RT_OK) {
		close(dir_fd);
		return rt_errinfo_wrap(info, err,
			"%s/" PR_LOCAL_SOCKET
			": cannot listen; does another node use this data directory?",
			data);
	}
	server->local_dir_fd = dir_fd;
	return fchmodat(dir_fd, PR_LOCAL_SOCKET, S_IRUSR | S_IWUSR, 0) == 0
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_IO, "%s/" PR_LOCAL_SOCKET ": %s", data,
				 strerrordesc_np(errno));
}

static rt_err open_listener(struct td_daemon *server, struct rt_errinfo *info)
{
	td_address_names(&server->config, &server->own_names);
	const struct td_rpc_server_options options = {
		.urls = (const char *const *)server->config.rpc.items,
		.url_count = server->config.rpc.count,
		.node = server->node,
		.registry = server->registry,
		.views = view_hooks(server),
		.auth = server->auth,
		.alerts = server->alerts,
		.tls = td_certs_tls(server->certs),
		.lenient = server->config.security.lenient,
		.origins = origins_of(server),
		.connections_max = (uint32_t)server->config.connections,
		.calls_max = (uint32_t)(rt_budget(RT_BUDGET_CALLS) / RT_BUDGET_CALL_BYTES),
		.descriptors_wanted = td_memory_budget_http_connections(&server->config),
	};
	struct td_rpc_server_stats stats;
	RT_TRY(td_rpc_server_open(&options, &server->rpc_server, info));
	td_rpc_server_stats(server->rpc_server, &stats);
	atomic_store(&server->budget.connections, stats.connections_max);
	return server->config.security.encrypts || server->config.security.required
		       ? open_local_socket(server, info)
		       : RT_OK;
}

static rt_err open_gateway(struct td_daemon *server, struct rt_errinfo *info)
{
	char url[TD_URLS_BYTES];
	if (strcmp(server->config.http, "none") == 0) {
		return RT_OK;
	}
	td_daemon_own_url(server, url);
	for (size_t i = 0; i < server->config.routes.count; i++) {
		server->routes[i] = server->config.routes.items[i];
	}
	if (server->config.examples) {
		RT_TRY(td_loads_open(server->config.data, server->node != NULL ? url : server->feed,
			&server->loads, info));
	}
	const struct td_http_server_options options = {
		.address = server->config.http,
		.any_port = server->config.http_any_port,
		.registry = server->registry,
		.node = server->node,
		.rpc_server = server->rpc_server,
		.views = {.take = dispatch_view_call,
			.status = server->views != NULL ? views_status : NULL,
			.arg = server},
		.auth = server->auth,
		.alerts = server->alerts,
		.tls = td_certs_tls(server->certs),
		.lenient = server->config.security.lenient,
		.origins = origins_of(server),
		.routes = server->config.routes.count > 0 ? server->routes : NULL,
		.caught_up = server->views != NULL ? have_views_settled : NULL,
		.spool_dir = server->config.data,
		.client = client_of(server),
		.uploads = server->loads != NULL ? td_loads_routes(server->loads) : NULL,
		.traces = server->traces,
		.applications_only = !server->config.general_routes,
		.connections_max = td_memory_budget_http_connections(&server->config),
	};
	return td_http_server_open(&options, &server->gateway, info);
}

/* ---- projections ---- */

/* Generates a unique instance name for this start of the process. Instances that share a view each
 * write the events of their own shards, and a process that was suspended for long must notice that
 * another instance has taken its shards. */
static void name_instance(struct td_daemon *server)
{
	char host[65] = "";
	const char *name = server->config.name;
	uint64_t seed = rt_clock_now_ns() ^ rt_clock_wall_ms() << 20 ^ (uint64_t)getpid() << 44;
	if (name == NULL && gethostname(host, sizeof(host) - 1) != 0) {
		snprintf(host, sizeof(host), "host");
	}
	snprintf(server->instance, sizeof(server->instance), "%s-%d-%08x",
		name != NULL ? name : host, (int)getpid(),
		(unsigned)(rt_random_splitmix(&seed) >> 32));
}

static rt_err no_projection(
	const struct td_daemon *server, const char *name, struct rt_errinfo *info)
{
	const char *names[AC_PROJECTIONS_MAX + 1] = {NULL};
	uint32_t count = ac_registry_projection_count(server->registry);
	for (uint32_t i = 0; i < count; i++) {
		names[i] = ac_registry_projection_at(server->registry, i)->name;
	}
	return rt_errinfo_set(info, RT_E_INVAL,
		"projection: no built-in application or module has a projection called "
		"\"%.60s\"%s",
		name, rt_suggest_hint(name, names, "").text);
}

/* Checks --projection before the store is opened, so that a mistake is reported at once. */
static rt_err name_projections(struct td_daemon *server, struct rt_errinfo *info)
{
	const struct cmd_list *names = &server->config.projections;
	for (size_t i = 0; i < names->count && !server->config.no_projections; i++) {
		if (ac_registry_projection(server->registry, names->items[i]) == NULL) {
			return no_projection(server, names->items[i], info);
		}
		server->projections[i] = names->items[i];
	}
	return daemon_with_commas(&server->config.feed, "feed", server->feed, info);
}

static rt_err make_views(struct td_daemon *server, struct rt_errinfo *info)
{
	const struct td_views_options options = {.registry = server->registry,
		.view_url = server->config.view,
		.data = server->config.data,
		.reserve_bytes = server->config.node.reserve_bytes != 0
					 ? server->config.node.reserve_bytes
					 : PS_RESERVE_BYTES,
		.names = server->config.projections.count > 0 ? server->projections : NULL,
		.instance = server->instance,
		.client = client_of(server)};
	return td_views_new(&options, &server->views, info);
}

static rt_err start_views(struct td_daemon *server, struct rt_errinfo *info)
{
	if (server->feed[0] == '\0') {
		td_daemon_own_url(server, server->feed);
	}
	return td_views_start(server->views, server->feed, info);
}

static rt_err make_effects(struct td_daemon *server, struct rt_errinfo *info)
{
	const struct td_config_effects *config = &server->config.effects;
	const struct td_effects_options options = {
		.allow = (const char *const *)config->allow.items,
		.allow_count = config->allow.count,
		.secrets = config->secrets,
		.authorities = config->authorities,
		.limit = (uint32_t)config->limit,
		.instance = server->instance,
		.client = client_of(server)};
	return config->on ? td_effects_new(&options, &server->effects, info) : RT_OK;
}

static void submit_for_inlets(void *arg, struct ac_call *chain)
{
	sh_node_submit(((struct td_daemon *)arg)->node, chain);
}

static rt_err make_inlets(struct td_daemon *server, struct rt_errinfo *info)
{
	const struct td_inlets_options options = {.attempts = td_effects_attempts(server->effects),
		.secrets = server->config.inlet_secrets,
		.instance = server->instance,
		.submit = submit_for_inlets,
		.arg = server};
	return server->config.writes ? td_inlets_new(&options, &server->inlets, info) : RT_OK;
}

static rt_err start_effects(struct td_daemon *server, struct rt_errinfo *info)
{
	uint32_t shards = server->node != NULL ? sh_node_shard_count(server->node) : 0;
	return server->effects != NULL ? td_effects_start(server->effects, shards, info) : RT_OK;
}

/* A node without the write role waits for its certificate, since clients cannot connect without
 * it. */
static rt_err wait_for_certificate(struct td_daemon *server, struct rt_errinfo *info)
{
	rt_err err = RT_E_AGAIN;
	while ((err = td_certs_ready(server->certs, info)) == RT_E_AGAIN) {
		if (!td_shutdown_sleep(TD_CERTS_STEP_MS)) {
			return RT_E_CLOSED;
		}
	}
	return err;
}

static rt_err open_traces(struct td_daemon *server, struct rt_errinfo *info)
{
	const struct td_traces_options options = {.url = server->config.otlp,
		.instance = server->instance,
		.sample = (uint32_t)server->config.otlp_sample};
	return options.url != NULL ? td_traces_open(&options, &server->traces, info) : RT_OK;
}

/* The directory alone counts too, or a standby that never began would become an empty cluster. */
static bool is_standby(const char *data)
{
	char *path = ps_path(data, sh_node_has_data(data) ? PS_STANDBY_STATE : PS_STANDBY_DIR);
	const bool is = ps_exists(path);
	free(path);
	return is;
}

rt_err td_daemon_start(struct td_daemon *server, struct rt_errinfo *info)
{
	const struct td_config *config = &server->config;
	server->budget.config = config;
	RT_TRY(fill_registry(server, info));
	RT_TRY(name_projections(server, info));
	name_instance(server);
	if (is_standby(config->data)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s is a standby; troupe standby promote makes it a node's data directory",
			config->data);
	}
	RT_TRY(open_traces(server, info));
	RT_TRY(make_effects(server, info));
	RT_TRY(make_inlets(server, info));
	RT_TRY(td_certs_open(config, server->feed, &server->certs, info));
	if (config->views) {
		RT_TRY(make_views(server, info));
	}
	if (config->writes) {
		RT_TRY(make_node(server, info));
	}
	RT_TRY(open_consumers(server, info));
	server->alerts = td_alerts_new(&(struct td_alerts_options){.node = server->node,
		.data = config->data,
		.consumers = server->consumers,
		.projections = config->views ? views_status : NULL,
		.memory = memory_status,
		.busy = count_busy,
		.arg = server});
	RT_TRY(open_auth(server, info));
	RT_TRY(open_listener(server, info));
	RT_TRY(open_gateway(server, info));
	char url[TD_URLS_BYTES];
	td_address_advertised(config, td_rpc_server_url(server->rpc_server, 0), url, sizeof(url));
	if (config->writes) {
		sh_node_advertise(server->node, url);
		RT_TRY(sh_node_start(server->node, info));
		atomic_store(&server->budget.shards, sh_node_shard_count(server->node));
		td_rpc_server_use_threads(server->rpc_server, sh_node_threads(server->node));
		if (server->gateway != NULL) {
			td_http_server_use_threads(server->gateway, sh_node_threads(server->node));
		}
		td_certs_attach(server->certs, server->node);
	} else if (!config->security.lenient) {
		RT_TRY(wait_for_certificate(server, info));
	}
	RT_TRY(config->views ? start_views(server, info) : RT_OK);
	RT_TRY(start_effects(server, info));
	RT_TRY(td_inlets_start(server->inlets, server->budget.shards, info));
	return td_alerts_start(server->alerts, url, info);
}

/* The local socket's server shares the main RPC server's counters, so it closes before that one. */
static void close_servers(struct td_daemon *server)
{
	td_inlets_join(server->inlets);
	td_http_server_close(server->gateway);
	if (server->local != NULL) {
		td_rpc_server_close(server->local);
		close(server->local_dir_fd);
	}
	td_rpc_server_close(server->rpc_server);
}

void td_daemon_stop(struct td_daemon *server)
{
	td_loads_stop(server->loads);
	td_inlets_stop(server->inlets);
	td_effects_stop(server->effects);
	td_certs_stop(server->certs);
	if (td_shutdown_has_left()) {
		td_certs_leave(server->certs);
	}
	if (server->node != NULL) {
		sh_node_transfer_leaders(server->node);
	}
	td_consumers_stop(server->consumers);
	if (server->views != NULL) {
		/* Stop the views before the RPC server, through which they read events. */
		td_views_stop(server->views);
	}
	if (server->rpc_server != NULL) {
		td_rpc_server_stop(server->rpc_server);
	}
	if (server->gateway != NULL) {
		td_http_server_stop(server->gateway);
	}
	if (server->local != NULL) {
		td_rpc_server_stop(server->local);
	}
	td_auth_stop(server->auth);
	/* Close the servers before the store if no call is in flight. Clients fail over to other
	 * nodes when their connections end, and the store takes longer to close. */
	bool answered = server->node == NULL || sh_node_drain(server->node);
	if (answered) {
		close_servers(server);
	}
	sh_node_close(server->node);
	if (!answered) {
		close_servers(server);
	}
	td_loads_close(server->loads);
	td_alerts_free(server->alerts);
	td_consumers_free(server->consumers);
	td_views_free(server->views);
	td_inlets_free(server->inlets);
	td_effects_free(server->effects);
	td_auth_free(server->auth);
	td_certs_free(server->certs);
	td_traces_close(server->traces);
	ac_registry_free(server->registry);
}
