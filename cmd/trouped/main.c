/* trouped: one node. Its parts are wired, started and stopped here. */
#include <inttypes.h>
#include <malloc.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "actors/contract/progress.h"
#include "cmd/applications.h"
#include "cmd/flight/loads.h"
#include "cmd/path.h"
#include "cmd/suggest.h"
#include "cmd/troupe/terminal.h"
#include "cmd/trouped/certs/certs.h"
#include "cmd/trouped/config.h"
#include "cmd/trouped/consumers/consumers.h"
#include "cmd/trouped/effects/effects.h"
#include "cmd/trouped/http/gateway.h"
#include "cmd/trouped/listen_addresses.h"
#include "cmd/trouped/local_socket.h"
#include "cmd/trouped/memory_budget.h"
#include "cmd/trouped/node_hooks.h"
#include "cmd/trouped/rpc/listener.h"
#include "cmd/trouped/security_config.h"
#include "cmd/trouped/shutdown.h"
#include "cmd/trouped/startup_banner.h"
#include "cmd/trouped/traces/traces.h"
#include "cmd/trouped/views/views.h"
#include "persistence/store.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/budget.h"
#include "runtime/base/clock.h"
#include "runtime/base/crash.h"
#include "runtime/base/log.h"
#include "runtime/base/random.h"
#include "sharding/cluster/cluster.h"
#include "sharding/cluster/version.h"

#define EXIT_USAGE      2
#define READY_WITHIN_MS 30000u
#define READY_STEP_MS   100u
#define KEYS_WITHIN_MS  5000u
#define KEYS_STEP_MS    20u
#define URLS_MAX        2048u
#define SEEK_MS         1000u
#define MAPPED_BYTES    (1 << 20) /* of a block of a memtable */
#define KEPT_BYTES      (8 << 20) /* free at the end of each of the allocator's heaps */

struct house {
	struct td_config config;
	struct td_room room;
	struct td_porter porter;
	struct ac_registry *registry;
	struct sh_node *node;       /* NULL: without the write role */
	struct td_views *views;     /* NULL: without the view role */
	struct td_effects *effects; /* NULL: without that role */
	struct td_keys *keys;       /* NULL: nothing is encrypted */
	struct td_traces *traces;   /* NULL: no spans are made */
	struct td_consumers *consumers;
	struct td_guard *guard;
	struct td_troubles *troubles;
	struct rt_names own_names; /* the hosts in its addresses */
	struct td_listener *listener;
	struct td_local *local;              /* NULL: an open node */
	struct td_gateway *gateway;          /* NULL: no HTTP */
	struct td_loads *loads;              /* likewise */
	char join[URLS_MAX], feed[URLS_MAX]; /* with commas */
	char instance[160];
	const char *projections[TD_LIST_MAX + 1], *routes[TD_LIST_MAX + 1];
};

static rt_err fill_registry(struct house *house, struct rt_errinfo *info)
{
	bool examples = house->config.examples;
	house->registry = ac_registry_new();
	RT_TRY(cmd_applications_add(house->registry, examples, info));
	RT_TRY(ac_registry_add(house->registry, &sh_cluster_aggregate, info));
	for (size_t i = 0; i < house->config.modules.count; i++) {
		RT_TRY(cmd_applications_load(
			house->registry, house->config.modules.items[i], examples, info));
	}
	/* For the process managers of workers; last, since a module may use the name. */
	if (ac_registry_find(house->registry, rt_bytes_str(AC_PROGRESS_TYPE)) == NULL) {
		RT_TRY(ac_registry_add(house->registry, &ac_progress_aggregate, info));
	}
	return RT_OK;
}

static rt_err daemon_with_commas(
	const struct td_list *urls, const char *name, char out[URLS_MAX], struct rt_errinfo *info)
{
	size_t at = 0;
	for (size_t i = 0; i < urls->count; i++) {
		size_t room = URLS_MAX - at;
		int size = snprintf(out + at, room, "%s%s", i == 0 ? "" : ",", urls->items[i]);
		if (size < 0 || (size_t)size >= room) {
			return rt_errinfo_set(info, RT_E_TOOLARGE, "%s: too many URLs", name);
		}
		at += (size_t)size;
	}
	return RT_OK;
}

/* The node opens its ports first. So a supervisor sees that it lives, and a port that is taken is
 * noticed before the node joins a cluster. */
static rt_err make_node(struct house *house, struct rt_errinfo *info)
{
	const struct td_config *config = &house->config;
	RT_TRY(daemon_with_commas(&config->join, "join", house->join, info));
	const struct sh_node_options options = {
		.dir = config->data,
		.create = config->create,
		.shard_count = (uint32_t)config->node.shards,
		.workers = (uint32_t)config->node.workers,
		.entity_memory_bytes = config->node.memory_bytes,
		.passivate_after_ms = (uint32_t)(config->node.passivate_s * 1000),
		.snapshot_every = (uint32_t)config->node.snapshot_every,
		.journal_bytes = config->node.journal_bytes,
		.reserve_bytes = config->node.reserve_bytes,
		.cluster = {.listen = config->cluster,
			.advertise = config->advertise_cluster,
			.name = config->name,
			.join = config->join.count > 0 ? house->join : NULL,
			.replication = (uint32_t)config->node.replication,
			.dead_after_ms = (uint32_t)(config->node.dead_after_s * 1000),
			.election_ms = (uint32_t)config->node.election_ms,
			.heartbeat_ms = (uint32_t)config->node.heartbeat_ms,
			.stopped = td_ending_has_come,
			.left = td_ending_left,
			.refused = td_ending_refused},
		.keys = td_keys_of_node(house->keys),
		.desk = td_porter_desk(&house->porter),
		.last_words = true,
		.failed = td_ending_failed,
	};
	return sh_node_new(&options, house->registry, &house->node, info);
}

/* Views answer only while the node serves, because they show its events. */
static void take_for_views(void *arg, struct ac_call *call)
{
	struct house *house = arg;
	char why[1024];
	if (house->traces != NULL) {
		td_traces_follow(house->traces, call);
	}
	call->out.call_id = call->in.call_id;
	if (house->node != NULL && sh_node_shut(house->node, why, sizeof(why))) {
		call->out.retry_after_ms = SEEK_MS;
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "%s", why);
		call->done(call);
	} else if (call->in.kind == TROUPE__KIND__KIND_PROJECTION &&
		   (house->node != NULL || house->views != NULL)) {
		td_consumers_take(house->consumers, call);
	} else if (house->node == NULL) {
		td_porter_take(&house->porter, call);
	} else if (house->views != NULL) {
		td_views_take(house->views, call);
	} else {
		td_consumers_fail_without_views(call);
		call->done(call);
	}
}

static void views_status(void *arg, struct pr_text *out)
{
	const struct house *house = arg;
	if (house->views != NULL) {
		td_views_status(house->views, out);
	} else {
		pr_text_str(out, "[]");
	}
}

/* Without a node all calls go that way. */
static struct td_listener_views views_door(struct house *house)
{
	return (struct td_listener_views){.take = take_for_views,
		.status = house->views != NULL || house->node == NULL ? views_status : NULL,
		.arg = house};
}

static bool have_views_settled(void *arg)
{
	uint64_t behind = 0;
	return td_views_settled(((struct house *)arg)->views, &behind);
}

static void memory_status(void *arg, struct pr_text *fields)
{
	td_room_status(&((struct house *)arg)->room, fields);
}

static uint64_t count_busy(void *arg)
{
	const struct house *house = arg;
	return td_tally_busy(td_listener_tally(house->listener)) +
	       (house->gateway != NULL ? td_gateway_busy(house->gateway) : 0);
}

static void ask_node(void *node, struct ac_call *call)
{
	call->in.trace.maker = PR_TRACE_NODE;
	sh_node_submit(node, call);
}

static rt_err open_consumers(struct house *house, struct rt_errinfo *info)
{
	const struct td_consumers_options options = {.registry = house->registry,
		.views = house->views,
		.submit = house->node != NULL ? ask_node : NULL,
		.node = house->node,
		.elsewhere = house->feed};
	return td_consumers_open(&options, &house->consumers, info);
}

static rt_err open_guard(struct house *house, struct rt_errinfo *info)
{
	const struct td_config *config = &house->config;
	const struct td_guard_options options = {.required = config->safety.required,
		.node = config->name != NULL            ? config->name
			: config->advertise_rpc != NULL ? config->advertise_rpc
							: config->rpc.items[0],
		.registry = house->registry,
		.ask = house->node != NULL ? ask_node : NULL,
		.arg = house->node,
		.elsewhere = house->feed};
	return td_guard_open(&options, &house->guard, info);
}

/* Where parts of this process call its node. */
static void own_url(const struct house *house, char out[URLS_MAX])
{
	td_address_local(house->local != NULL ? td_local_url(house->local)
					      : td_listener_url(house->listener, 0),
		out, URLS_MAX);
}

static struct td_origins origins_of(const struct house *house)
{
	const struct td_config *config = &house->config;
	return (struct td_origins){.hosts = config->allowed_hosts.items,
		.host_count = config->allowed_hosts.count,
		.origins = config->allowed_origins.items,
		.origin_count = config->allowed_origins.count,
		.own = &house->own_names};
}

static rt_err open_listener(struct house *house, struct rt_errinfo *info)
{
	td_address_names(&house->config, &house->own_names);
	const struct td_listener_options options = {
		.urls = (const char *const *)house->config.rpc.items,
		.url_count = house->config.rpc.count,
		.node = house->node,
		.registry = house->registry,
		.views = views_door(house),
		.guard = house->guard,
		.troubles = house->troubles,
		.tls = td_keys_tls(house->keys),
		.lenient = house->config.safety.lenient,
		.origins = origins_of(house),
		.connections_max = (uint32_t)house->config.connections,
		.calls_max = (uint32_t)(rt_budget(RT_BUDGET_CALLS) / RT_BUDGET_CALL_BYTES),
		.descriptors_wanted = td_room_http_connections(&house->config),
	};
	struct td_listener_stats stats;
	RT_TRY(td_listener_open(&options, &house->listener, info));
	td_listener_stats(house->listener, &stats);
	atomic_store(&house->room.connections, stats.connections_max);
	return td_local_open(&house->config, &options, house->listener, &house->local, info);
}

static rt_err open_gateway(struct house *house, struct rt_errinfo *info)
{
	char url[URLS_MAX];
	if (strcmp(house->config.http, "none") == 0) {
		return RT_OK;
	}
	own_url(house, url);
	for (size_t i = 0; i < house->config.routes.count; i++) {
		house->routes[i] = house->config.routes.items[i];
	}
	if (house->config.examples) {
		RT_TRY(td_loads_open(house->config.data, house->node != NULL ? url : house->feed,
			&house->loads, info));
	}
	const struct td_gateway_options options = {
		.address = house->config.http,
		.any_port = house->config.http_any_port,
		.registry = house->registry,
		.node = house->node,
		.listener = house->listener,
		.views = {.take = views_door(house).take,
			.status = house->views != NULL ? views_status : NULL,
			.arg = house},
		.guard = house->guard,
		.troubles = house->troubles,
		.tls = td_keys_tls(house->keys),
		.lenient = house->config.safety.lenient,
		.origins = origins_of(house),
		.routes = house->config.routes.count > 0 ? house->routes : NULL,
		.settled = house->views != NULL ? have_views_settled : NULL,
		.spool_dir = house->config.data,
		.elsewhere = house->node == NULL ? house->feed : NULL,
		.uploads = house->loads != NULL ? td_loads_routes(house->loads) : NULL,
		.traces = house->traces,
		.applications_only = !house->config.general_routes,
		.connections_max = td_room_http_connections(&house->config),
	};
	return td_gateway_open(&options, &house->gateway, info);
}

/* A connection is a descriptor, and the store keeps its files open. */
static void allow_many_files(void)
{
	struct rlimit limit;
	if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
		limit.rlim_cur = limit.rlim_max;
		setrlimit(RLIMIT_NOFILE, &limit);
	}
}

/* ---- projections ---- */

/* Each start of a process has a name of its own. Shards of a view belong to an instance, and a
 * process that was stopped for long must notice that another one has them now. */
static void name_instance(struct house *house)
{
	char host[65] = "";
	const char *name = house->config.name;
	uint64_t seed = rt_clock_now_ns() ^ rt_clock_wall_ms() << 20 ^ (uint64_t)getpid() << 44;
	if (name == NULL && gethostname(host, sizeof(host) - 1) != 0) {
		snprintf(host, sizeof(host), "host");
	}
	snprintf(house->instance, sizeof(house->instance), "%s-%d-%08x", name != NULL ? name : host,
		(int)getpid(), (unsigned)(rt_random_splitmix(&seed) >> 32));
}

static rt_err no_projection(const struct house *house, const char *name, struct rt_errinfo *info)
{
	const char *names[AC_PROJECTIONS_MAX + 1] = {NULL};
	uint32_t count = ac_registry_projection_count(house->registry);
	for (uint32_t i = 0; i < count; i++) {
		names[i] = ac_registry_projection_at(house->registry, i)->name;
	}
	const char *near = cmd_suggest(name, names);
	return rt_errinfo_set(info, RT_E_INVAL,
		"projection: there is none called \"%.60s\", compiled in or in a module%s%s%s",
		name, near != NULL ? "; did you mean " : "", near != NULL ? near : "",
		near != NULL ? "?" : "");
}

/* Before the store is opened: what is wrong is found at once. */
static rt_err name_projections(struct house *house, struct rt_errinfo *info)
{
	const struct td_list *names = &house->config.projections;
	for (size_t i = 0; i < names->count && !house->config.no_projections; i++) {
		if (ac_registry_projection(house->registry, names->items[i]) == NULL) {
			return no_projection(house, names->items[i], info);
		}
		house->projections[i] = names->items[i];
	}
	return daemon_with_commas(&house->config.feed, "feed", house->feed, info);
}

static rt_err make_views(struct house *house, struct rt_errinfo *info)
{
	const struct td_views_options options = {.registry = house->registry,
		.view_url = house->config.view,
		.data = house->config.data,
		.reserve_bytes = house->config.node.reserve_bytes != 0
					 ? house->config.node.reserve_bytes
					 : PS_RESERVE_BYTES,
		.names = house->config.projections.count > 0 ? house->projections : NULL,
		.instance = house->instance,
		.elsewhere = house->config.writes ? NULL : house->feed};
	return td_views_new(&options, &house->views, info);
}

static rt_err start_views(struct house *house, struct rt_errinfo *info)
{
	if (house->feed[0] == '\0') {
		own_url(house, house->feed);
	}
	return td_views_start(house->views, house->feed, info);
}

static void ask_for_effects(void *arg, struct ac_call *call)
{
	ask_node(((struct house *)arg)->node, call);
}

static rt_err make_effects(struct house *house, struct rt_errinfo *info)
{
	const struct td_config_effects *config = &house->config.effects;
	const struct td_effects_options options = {
		.allow = (const char *const *)config->allow.items,
		.allow_count = config->allow.count,
		.secrets = config->secrets,
		.authorities = config->authorities,
		.limit = (uint32_t)config->limit,
		.submit = house->config.writes ? ask_for_effects : NULL,
		.arg = house,
		.elsewhere = house->feed};
	return config->on ? td_effects_new(&options, &house->effects, info) : RT_OK;
}

static rt_err start_effects(struct house *house, struct rt_errinfo *info)
{
	uint32_t shards = house->node != NULL ? sh_node_shard_count(house->node) : 0;
	return house->effects != NULL ? td_effects_start(house->effects, shards, info) : RT_OK;
}

/* Without one nobody can call a node that has not the write role. */
static rt_err wait_for_certificate(struct house *house, struct rt_errinfo *info)
{
	rt_err err = RT_E_AGAIN;
	while ((err = td_keys_settled(house->keys, info)) == RT_E_AGAIN) {
		if (!td_ending_wait(KEYS_STEP_MS)) {
			return RT_E_CLOSED;
		}
	}
	return err;
}

static rt_err open_traces(struct house *house, struct rt_errinfo *info)
{
	const struct td_traces_options options = {.url = house->config.otlp,
		.instance = house->instance,
		.sample = (uint32_t)house->config.otlp_sample};
	return options.url != NULL ? td_traces_open(&options, &house->traces, info) : RT_OK;
}

static rt_err daemon_start(struct house *house, struct rt_errinfo *info)
{
	const struct td_config *config = &house->config;
	house->room.config = config;
	RT_TRY(fill_registry(house, info));
	RT_TRY(name_projections(house, info));
	name_instance(house);
	RT_TRY(open_traces(house, info));
	RT_TRY(make_effects(house, info));
	RT_TRY(td_keys_open(config, house->feed, &house->keys, info));
	if (config->views) {
		RT_TRY(make_views(house, info));
	}
	house->porter = (struct td_porter){house->keys, house->traces, house->views, &house->room,
		house->effects, house->instance, house->feed, NULL};
	if (config->writes) {
		RT_TRY(make_node(house, info));
	}
	RT_TRY(open_consumers(house, info));
	house->troubles = td_troubles_new(&(struct td_troubles_options){.node = house->node,
		.data = config->data,
		.consumers = house->consumers,
		.projections = config->views ? views_status : NULL,
		.memory = memory_status,
		.busy = count_busy,
		.arg = house});
	RT_TRY(open_guard(house, info));
	house->porter.guard = house->guard;
	RT_TRY(open_listener(house, info));
	RT_TRY(open_gateway(house, info));
	char url[URLS_MAX];
	td_address_advertised(config, td_listener_url(house->listener, 0), url, sizeof(url));
	if (config->writes) {
		sh_node_advertise(house->node, url);
		RT_TRY(sh_node_start(house->node, info));
		atomic_store(&house->room.shards, sh_node_shard_count(house->node));
		td_listener_use(house->listener, sh_node_workers(house->node));
		td_keys_use(house->keys, house->node);
	} else if (!config->safety.lenient) {
		RT_TRY(wait_for_certificate(house, info));
	}
	RT_TRY(config->views ? start_views(house, info) : RT_OK);
	RT_TRY(start_effects(house, info));
	return td_troubles_start(house->troubles, url, info);
}

/* Before that the node cannot be used, so it says "ready" later. */
static void wait_until_led(struct house *house)
{
	uint32_t left_ms = house->config.join.count > 0 ? READY_WITHIN_MS : 0;
	bool ready = sh_node_wait_ready(house->node, 0);
	for (; !ready && left_ms > 0 && !td_ending_has_come(NULL); left_ms -= READY_STEP_MS) {
		if (left_ms % SEEK_MS == 0) {
			(void)sh_node_seek(house->node);
		}
		ready = sh_node_wait_ready(house->node, READY_STEP_MS);
	}
	if (!ready) {
		rt_log(RT_LOG_WARN, "trouped",
			"not every shard has a leader that is known here yet; calls wait for one");
	}
}

/* So that the screen has the fingerprint, and the next node may be restarted. */
static void wait_until_settled(struct house *house)
{
	struct rt_errinfo info;
	for (uint32_t ms = 0;
		ms < KEYS_WITHIN_MS && td_keys_settled(house->keys, &info) == RT_E_AGAIN &&
		td_ending_wait(KEYS_STEP_MS);
		ms += KEYS_STEP_MS) {
	}
}

/* A node of the view role alone is ready when its views have all past events. */
static void wait_until_caught_up(struct house *house)
{
	uint64_t behind = 0;
	for (uint32_t step = 1;
		!td_views_settled(house->views, &behind) && td_ending_wait(READY_STEP_MS); step++) {
		if (step % (1000 / READY_STEP_MS) == 0) {
			printf("catching up with %s: ", house->feed);
			printf(behind > 0 ? "%" PRIu64 " events to go\n" : "...\n", behind);
			fflush(stdout);
		}
	}
}

/* Calls under way are answered by the node, and their answers sent before the listener goes. */
static void daemon_stop(struct house *house)
{
	td_loads_stop(house->loads);
	td_effects_stop(house->effects);
	td_keys_stop(house->keys);
	if (td_ending_has_left()) {
		td_keys_leave(house->keys);
	}
	if (house->node != NULL) {
		sh_node_hand_over(house->node);
	}
	td_consumers_stop(house->consumers);
	if (house->views != NULL) {
		td_views_stop(house->views); /* they read events through the listener */
	}
	if (house->listener != NULL) {
		td_listener_stop(house->listener);
	}
	if (house->gateway != NULL) {
		td_gateway_stop(house->gateway);
	}
	td_local_stop(house->local);
	td_guard_stop(house->guard);
	/* Clients go on to other nodes when their connections end, which the store takes longer
	 * for. */
	bool answered = house->node == NULL || sh_node_drain(house->node);
	if (answered) {
		td_gateway_close(house->gateway);
		td_local_close(house->local);
		td_listener_close(house->listener);
	}
	sh_node_close(house->node);
	if (!answered) {
		td_gateway_close(house->gateway);
		td_local_close(house->local);
		td_listener_close(house->listener);
	}
	td_loads_close(house->loads);
	td_troubles_free(house->troubles);
	td_consumers_free(house->consumers);
	td_views_free(house->views);
	td_effects_free(house->effects);
	td_guard_free(house->guard);
	td_keys_free(house->keys);
	td_traces_close(house->traces);
	ac_registry_free(house->registry);
}

static int daemon_serve(struct house *house)
{
	struct td_screen screen = {.config = &house->config,
		.registry = house->registry,
		.listener = house->listener,
		.http = house->gateway != NULL ? td_gateway_url(house->gateway) : NULL,
		.budget_bytes = td_room_sum(&house->room),
		.feed = house->feed,
		.projections = house->projections,
		.keys = house->keys,
		.node = house->node};
	td_room_check(&house->room);
	if (house->node != NULL) {
		sh_node_identity(house->node, &screen.cluster, &screen.number, &screen.peer);
		wait_until_led(house);
		wait_until_settled(house);
	} else if (house->views != NULL) {
		wait_until_caught_up(house);
	}
	td_screen_print(&screen, stdout);
	/* The other nodes may have new addresses: it asks for them until it has found its cluster. */
	while (house->node != NULL && !sh_node_seek(house->node) && td_ending_wait(SEEK_MS)) {
	}
	return td_ending_await();
}

/* The text may quote a file, a module or another node. */
static void daemon_print_error(const char *text)
{
	FILE *filtered = tr_terminal_open(stderr);
	fprintf(filtered, "trouped: %s\n", text);
	(void)fclose(filtered);
}

static int daemon_run(struct house *house)
{
	rt_log_set_level(house->config.log_level);
	/* Else they are for other clusters. Without TLS there are no invitations: it joins with a token. */
	bool calls_others = house->config.feed.count > 0 ||
			    (house->config.safety.required && !house->config.safety.encrypts);
	if (!calls_others) {
		/* NOLINTBEGIN(concurrency-mt-unsafe): there are no threads yet. */
		unsetenv("TROUPE_TOKEN");
		unsetenv("TROUPE_TOKEN_FILE");
		unsetenv("TROUPE_CA");
		/* NOLINTEND(concurrency-mt-unsafe) */
	}
	allow_many_files();
	struct rt_errinfo info = {0};
	struct rt_errinfo warning = {0};
	if (house->config.create && cmd_path_lacks_parent(house->config.data, &warning)) {
		rt_log(RT_LOG_INFO, "trouped", "%s", warning.text);
	}
	td_ending_watch();
	rt_err err = daemon_start(house, &info);
	td_ending_started();
	int code = EXIT_FAILURE;
	if (err == RT_E_CLOSED && td_ending_has_come(NULL)) {
		code = td_ending_await();
	} else if (err != RT_OK) {
		daemon_print_error(info.text[0] != '\0' ? info.text : rt_err_text(err));
	} else {
		code = daemon_serve(house);
	}
	td_ending_begin(code);
	td_troubles_stop(house->troubles, code == EXIT_SUCCESS);
	daemon_stop(house);
	return td_ending_code(code);
}

/* A memtable that was written out goes back to the system. By itself glibc begins to keep such
 * blocks as soon as the first is freed, between small ones that hold its heaps for good: three
 * times the memory after a node has caught up. */
static void give_memory_back(void)
{
	/* NOLINTBEGIN(concurrency-mt-unsafe): there are no threads yet. */
	mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES);
	mallopt(M_TRIM_THRESHOLD, KEPT_BYTES);
	/* NOLINTEND(concurrency-mt-unsafe) */
}

int main(int argc, char **argv)
{
	signal(SIGPIPE, SIG_IGN); /* a peer that leaves must not end the node */
	rt_crash_install();
	give_memory_back();
	struct house house = {0};
	struct rt_errinfo info = {0};
	int code = EXIT_SUCCESS;
	rt_err err = td_config_read(argc, (const char *const *)argv, &house.config, &info);
	td_safety_hide(&house.config, argc, argv);
	if (house.config.help) {
		td_config_help(stdout);
	} else if (err != RT_OK && house.config.safety.exposed) {
		td_screen_exposed(&house.config, (const char *const *)argv, info.text, stderr);
		code = EXIT_USAGE;
	} else if (err != RT_OK) {
		daemon_print_error(info.text);
		fputs("Try trouped --help.\n", stderr);
		code = EXIT_USAGE;
	} else if (house.config.version) {
		sh_version_print("trouped");
	} else if (house.config.print_config) {
		td_config_print(&house.config, stdout);
	} else {
		code = daemon_run(&house);
	}
	td_config_done(&house.config);
	return code;
}
