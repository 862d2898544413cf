/* main.c - the entry point of trouped. Reads the settings, starts the daemon, announces when it is
 * ready, and waits for the shutdown. */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "cmd/path.h"
#include "cmd/troupe/terminal.h"
#include "cmd/trouped/allocator.h"
#include "cmd/trouped/bootstrap_tokens.h"
#include "cmd/trouped/config/security_config.h"
#include "cmd/trouped/daemon.h"
#include "cmd/trouped/ephemeral.h"
#include "cmd/trouped/oidc/issuers.h"
#include "cmd/trouped/shutdown.h"
#include "cmd/trouped/startup_banner.h"
#include "runtime/base/crash.h"
#include "runtime/base/log.h"
#include "sharding/cluster/version.h"

#define EXIT_USAGE      2
#define READY_WITHIN_MS 30000u
#define READY_STEP_MS   100u
#define CERTS_WITHIN_MS 5000u

/* Waits until every shard has a leader, so that "ready" is printed only when the node is usable. */
static void wait_until_led(struct td_daemon *server)
{
	uint32_t left_ms = server->config.join.count > 0 ? READY_WITHIN_MS : 0;
	bool ready = sh_node_wait_ready(server->node, 0);
	for (; !ready && left_ms > 0 && !td_shutdown_requested(NULL); left_ms -= READY_STEP_MS) {
		if (left_ms % TD_SEEK_MS == 0) {
			(void)sh_node_find_peers(server->node);
		}
		ready = sh_node_wait_ready(server->node, READY_STEP_MS);
	}
	if (!ready) {
		rt_log(RT_LOG_WARN, "trouped",
			"this node does not know the leader of every shard yet; calls to those "
			"shards wait for a leader");
	}
}

/* Waits up to 5 s until this node has its certificate and the cluster has recorded it. The banner
 * can then show the CA's fingerprint, and a rolling restart can safely go on to the next node. */
static void wait_until_certs_ready(struct td_daemon *server)
{
	struct rt_errinfo info;
	for (uint32_t ms = 0;
		ms < CERTS_WITHIN_MS && td_certs_ready(server->certs, &info) == RT_E_AGAIN &&
		td_shutdown_sleep(TD_CERTS_STEP_MS);
		ms += TD_CERTS_STEP_MS) {
	}
}

/* A node with views but no write role is ready once its views have applied all past events. */
static void wait_until_caught_up(struct td_daemon *server)
{
	uint64_t behind = 0;
	for (uint32_t step = 1;
		!td_views_caught_up(server->views, &behind) && td_shutdown_sleep(READY_STEP_MS);
		step++) {
		if (step % (1000 / READY_STEP_MS) == 0) {
			printf("catching up with %s: ", server->feed);
			printf(behind > 0 ? "%" PRIu64 " events to go\n" : "...\n", behind);
			fflush(stdout);
		}
	}
}

static int daemon_serve(struct td_daemon *server)
{
	td_memory_budget_check(&server->budget);
	if (server->node != NULL) {
		wait_until_led(server);
		wait_until_certs_ready(server);
	} else if (server->views != NULL) {
		wait_until_caught_up(server);
	}
	if (td_shutdown_requested(NULL)) {
		return td_shutdown_await();
	}
	if (server->config.ephemeral) {
		char url[TD_URLS_BYTES];
		td_daemon_own_url(server, url);
		td_ephemeral_serve(&server->config, server->registry, url,
			server->gateway != NULL ? td_http_server_url(server->gateway) : NULL);
		return td_shutdown_requested(NULL) ? td_shutdown_await() : EXIT_SUCCESS;
	}
	td_banner_print(server, stdout);
	/* The other nodes may have new addresses, so keep looking for them until this node has
	 * found its cluster. */
	while (server->node != NULL && !sh_node_find_peers(server->node) &&
		td_shutdown_sleep(TD_SEEK_MS)) {
	}
	if (server->config.security.bootstrap != NULL) {
		td_bootstrap_add_tokens(server);
	}
	td_allocator_trim_until_shutdown();
	return td_shutdown_await();
}

/* Prints an error with its control characters escaped, because the text may quote a file, a module
 * or another node. */
static void daemon_print_error(const char *text)
{
	FILE *filtered = tr_terminal_open(stderr);
	fprintf(filtered, "trouped: %s\n", text);
	(void)fclose(filtered);
}

/* Raises the limit on open files: each connection needs one, and the store keeps its files open. */
static void allow_many_files(void)
{
	struct rlimit limit;
	if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
		limit.rlim_cur = limit.rlim_max;
		setrlimit(RLIMIT_NOFILE, &limit);
	}
}

static int daemon_run(struct td_daemon *server)
{
	rt_log_set_level(server->config.log_level);
	/* Ignore the client variables TROUPE_TOKEN etc., which are meant for another cluster,
	 * unless this node calls other nodes with a token: to read their feed, or to join without
	 * TLS (invitations need TLS). */
	bool calls_others = server->config.feed.count > 0 ||
			    (server->config.security.required && !server->config.security.encrypts);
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
	if (server->config.create && cmd_path_lacks_parent(server->config.data, &warning)) {
		rt_log(RT_LOG_INFO, "trouped", "%s", warning.text);
	}
	td_shutdown_catch_signals();
	if (server->config.ephemeral && td_ephemeral_create(&server->config, &info) != RT_OK) {
		daemon_print_error(info.text);
		return EXIT_FAILURE;
	}
	rt_err err = td_daemon_start(server, &info);
	td_shutdown_end_startup();
	int code = EXIT_FAILURE;
	if (err == RT_E_CLOSED && td_shutdown_requested(NULL)) {
		code = td_shutdown_await();
	} else if (err != RT_OK) {
		daemon_print_error(rt_errinfo_text(&info, err));
	} else {
		code = daemon_serve(server);
	}
	td_shutdown_begin(code);
	td_alerts_stop(server->alerts, code == EXIT_SUCCESS);
	td_daemon_stop(server);
	if (server->config.ephemeral) {
		td_ephemeral_remove(&server->config);
	}
	td_shutdown_restart_if_asked();
	return td_shutdown_exit_code(code);
}

int main(int argc, char **argv)
{
	signal(SIGPIPE, SIG_IGN); /* a closed connection must not kill the node */
	rt_crash_install();
	td_allocator_configure();
	struct td_daemon server = {0};
	struct rt_errinfo info = {0};
	int code = EXIT_SUCCESS;
	td_shutdown_remember_start(argv);
	rt_err err = td_config_read(argc, (const char *const *)argv, &server.config, &info);
	td_security_hide_secrets(&server.config, argc, argv);
	if (err == RT_OK && server.config.security.issuers != NULL) {
		err = td_issuers_load(server.config.security.issuers, &server.issuers, &info);
	}
	if (err == RT_OK && server.config.security.bootstrap != NULL &&
		!server.config.print_config) {
		err = td_bootstrap_read(&server.config.security, &info);
	}
	if (server.config.help) {
		td_config_help(stdout);
	} else if (err != RT_OK && server.config.security.exposed) {
		td_banner_print_insecure(
			&server.config, (const char *const *)argv, info.text, stderr);
		code = EXIT_USAGE;
	} else if (err != RT_OK) {
		daemon_print_error(info.text);
		fputs("Try trouped --help.\n", stderr);
		code = EXIT_USAGE;
	} else if (server.config.version) {
		sh_version_print("trouped");
	} else if (server.config.print_config) {
		td_config_print(&server.config, stdout);
	} else {
		code = daemon_run(&server);
	}
	td_issuers_free(server.issuers);
	td_config_done(&server.config);
	return code;
}
