/*
 * dev.c - `troupe dev`: runs an ephemeral node and the user's worker, and restarts the worker when
 * a source file changes.
 *
 * The worker shares this program's terminal and process group, so that a debugger can read from the
 * keyboard. Neither child outlives this process: the node stops when its input ends, and the kernel
 * signals the worker.
 */
#include <arpa/inet.h>
#include <fcntl.h>
#include <jansson.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/troupe/access/context.h"
#include "cmd/troupe/cluster/child.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/dev/sources.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/text.h"

#define DEFAULT_PORT 7470
#define DEFAULT_URL  "tcp://127.0.0.1:7470"
#define POLL_MS      200
#define GRACE_MS     5000u
#define URL_MAX      256u

static const char tr_dev_jvm[] = {
#embed "jvm.sh" suffix(, 0)
};

struct dev {
	const struct tr_options *options;
	const char *file;
	const char *argv[5]; /* the worker's command line */
	pid_t node, worker;  /* 0 if the process is not running */
	int node_input;
	char url[URL_MAX], http[URL_MAX];
	bool input_ended;
};

static volatile sig_atomic_t stop_signal;

static void dev_on_signal(int number)
{
	stop_signal = number;
}

/* Starts a child. `input` and `output` are pipes for the node, and NULL for the worker. Returns the
 * child's pid, or 0 on failure. */
static pid_t dev_spawn(const char *const *argv, const int *input, const int *output)
{
	(void)fflush(NULL);
	const pid_t parent = getpid(), pid = fork();
	if (pid != 0) {
		return pid > 0 ? pid : 0;
	}
	(void)signal(SIGPIPE, SIG_DFL);
	if (input != NULL) {
		(void)setsid(); /* Keep Ctrl-C from the node: the worker must stop first. */
		/* NOLINTNEXTLINE(concurrency-mt-unsafe): the child has one thread. */
		(void)setenv("TROUPE_DEV_NODE", "1", 1); /* see cmd/trouped/ephemeral.h */
		(void)dup2(input[0], STDIN_FILENO);
		(void)dup2(output[1], STDOUT_FILENO);
	} else if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent) {
		_exit(EXIT_FAILURE);
	}
	(void)execvp(argv[0], (char *const *)(uintptr_t)argv);
	(void)dprintf(STDERR_FILENO, "troupe: cannot run %s: %m\n", argv[0]);
	_exit(127);
}

/* ---- the node ---- */

static bool dev_default_port_is_free(void)
{
	const struct sockaddr_in address = {.sin_family = AF_INET,
		.sin_port = htons(DEFAULT_PORT),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0) {
		return false;
	}
	(void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
	const bool is_free = bind(fd, (const struct sockaddr *)&address, sizeof(address)) == 0;
	(void)close(fd);
	return is_free;
}

static bool dev_has_node_option(const struct dev *dev, const char *name)
{
	for (uint64_t i = 0; i < dev->options->up.rest_count; i++) {
		const char *word = dev->options->up.rest[i];
		if (strcspn(word, "=") == strlen(name) && strncmp(word, name, strlen(name)) == 0) {
			return true;
		}
	}
	return false;
}

/* Reads the line with the node's addresses, and closes `fd`. */
static bool dev_read_addresses(struct dev *dev, int fd)
{
	char line[3 * URL_MAX];
	const char *url = NULL;
	FILE *output = RT_MUST(fdopen(fd, "r"));
	json_t *ready =
		fgets(line, sizeof(line), output) != NULL ? json_loads(line, 0, NULL) : NULL;
	const char *http = json_string_value(json_object_get(ready, "http"));
	const bool found = json_unpack(ready, "{ss}", "url", &url) == 0;
	(void)snprintf(dev->url, URL_MAX, "%s", found ? url : "");
	(void)snprintf(dev->http, URL_MAX, "%s", http != NULL ? http : "");
	json_decref(ready);
	(void)fclose(output);
	return found;
}

static bool dev_start_node(struct dev *dev)
{
	char trouped[PATH_MAX];
	int input[2], output[2];
	const uint64_t rest_count = dev->options->up.rest_count;
	if (pipe2(input, O_CLOEXEC) != 0 || pipe2(output, O_CLOEXEC) != 0) {
		tr_terminal_error("cannot create a pipe: %m");
		return false;
	}
	const char *given = rt_text_getenv("TROUPED");
	tr_child_find_trouped(given[0] != '\0' ? given : NULL, trouped, sizeof(trouped));
	const char **argv = RT_MUST(calloc(rest_count + 7, sizeof(*argv)));
	size_t count = 0;
	argv[count++] = trouped;
	argv[count++] = "--ephemeral";
	if (!dev_has_node_option(dev, "--check-states")) {
		argv[count++] = "--check-states";
		argv[count++] = "yes";
	}
	/* A restarted node keeps the address of the previous node. */
	if (!dev_has_node_option(dev, "--rpc") &&
		(dev->url[0] != '\0' || dev_default_port_is_free())) {
		argv[count++] = "--rpc";
		argv[count++] = dev->url[0] != '\0' ? dev->url : DEFAULT_URL;
	}
	for (uint64_t i = 0; i < rest_count; i++) {
		argv[count++] = dev->options->up.rest[i];
	}
	dev->node = dev_spawn(argv, input, output);
	free((void *)argv);
	(void)close(input[0]);
	(void)close(output[1]);
	dev->node_input = input[1];
	if (!dev_read_addresses(dev, output[0])) {
		tr_terminal_error("the node has not started");
		return false;
	}
	printf("troupe dev: the node is at %s; its data is gone when you stop it\n", dev->url);
	if (dev->http[0] != '\0') {
		printf("troupe dev: the console is at %s/console\n", dev->http);
	}
	const char *usual = rt_text_getenv("TROUPE_URL");
	struct tr_context context;
	if (tr_context_current(&(struct tr_options){0}, &context, &(struct rt_errinfo){0}) !=
			RT_OK ||
		context.name[0] != '\0' ||
		strcmp(dev->url, usual[0] != '\0' ? usual : DEFAULT_URL) != 0) {
		printf("troupe dev: in other terminals, first run: export TROUPE_URL=%s\n",
			dev->url);
	}
	if (context.name[0] != '\0') {
		printf("troupe dev: without that, troupe calls the context \"%s\", not this node\n",
			context.name);
	}
	return true;
}

static void dev_stop_node(struct dev *dev)
{
	if (dev->node_input >= 0) {
		(void)close(dev->node_input);
	}
	while (dev->node != 0 && waitpid(dev->node, NULL, 0) < 0 && kill(dev->node, 0) == 0) {
	}
	dev->node = 0;
	dev->node_input = -1;
}

/* ---- the worker ---- */

/* Returns true if Node.js would find the package from the current directory. */
static bool dev_has_node_package(const char *name)
{
	char directory[PATH_MAX], path[PATH_MAX + 64];
	char *end = getcwd(directory, sizeof(directory)) != NULL ? strchr(directory, '\0') : NULL;
	for (; end != NULL; end = strrchr(directory, '/')) {
		*end = '\0';
		(void)snprintf(path, sizeof(path), "%s/node_modules/%.32s", directory, name);
		if (access(path, F_OK) == 0) {
			return true;
		}
	}
	return false;
}

static enum tr_exit dev_choose_command(struct dev *dev)
{
	const char **word = dev->argv;
	if (access(dev->file, R_OK) != 0) {
		return TR_FAIL(TR_USAGE,
			"cannot read %.200s: %m; troupe init writes a first program", dev->file);
	}
	if (tr_sources_has_extension(dev->file, ".py ")) {
		const bool active = rt_text_getenv("VIRTUAL_ENV")[0] != '\0';
		*word++ = !active && access(".venv/bin/python", X_OK) == 0 ? ".venv/bin/python"
									   : "python3";
	} else if (tr_sources_has_extension(dev->file, ".ts .mts .cts .tsx .js .mjs .cjs ")) {
		*word++ = "node";
		/* A project with tsx may use more than Node.js can strip, such as enums. */
		if (dev_has_node_package("tsx")) {
			*word++ = "--import";
			*word++ = "tsx";
		}
	} else if (tr_sources_has_extension(dev->file, TR_SOURCES_JVM)) {
		if (access("pom.xml", F_OK) != 0 && access("build.gradle", F_OK) != 0 &&
			access("build.gradle.kts", F_OK) != 0) {
			return TR_FAIL(TR_USAGE, "there is no pom.xml or build.gradle here; run "
						 "troupe dev in the project's directory");
		}
		*word++ = "sh";
		*word++ = "-c";
		*word++ = tr_dev_jvm;
	} else if (strchr(dev->file, '/') == NULL || access(dev->file, X_OK) != 0) {
		return TR_FAIL(TR_USAGE,
			"expected a Python, TypeScript, JavaScript, Java or Kotlin file, or the "
			"path of a program such as ./worker, found \"%.200s\"",
			dev->file);
	}
	*word = dev->file;
	return TR_DONE;
}

static void dev_start_worker(struct dev *dev)
{
	/* NOLINTBEGIN(concurrency-mt-unsafe): this command has one thread. */
	char *usual = RT_MUST(strdup(rt_text_getenv("TROUPE_URL")));
	(void)setenv("TROUPE_URL", dev->url, 1);
	/* A long turn timeout, so that the worker may stop at a breakpoint. */
	(void)setenv("TROUPE_PATIENCE", "1h", 0);
	/* Python's bytecode cache would miss two edits of the same size within a second. */
	(void)setenv("PYTHONDONTWRITEBYTECODE", "1", 1);
	(void)unsetenv("TROUPE_TOKEN");
	(void)unsetenv("TROUPE_TOKEN_FILE");
	(void)unsetenv("TROUPE_CA");
	dev->worker = dev_spawn(dev->argv, NULL, NULL);
	(void)setenv("TROUPE_URL", usual, 1);
	/* NOLINTEND(concurrency-mt-unsafe) */
	free(usual);
}

/* Returns true if a worker with this wait status died without ending its sessions. */
static bool dev_was_killed(int status)
{
	return WIFSIGNALED(status) && WTERMSIG(status) != SIGTERM && WTERMSIG(status) != SIGINT;
}

/* Returns true if the worker had to be killed. */
static bool dev_stop_worker(struct dev *dev)
{
	int status = 0;
	const uint64_t end_ms = rt_clock_now_ms() + GRACE_MS;
	/* Ctrl-C has signalled the worker already, and a second signal would cut its shutdown
	 * short. */
	if (dev->worker != 0 && !(stop_signal == SIGINT && isatty(STDIN_FILENO))) {
		(void)kill(dev->worker, SIGTERM);
	}
	while (dev->worker != 0 && waitpid(dev->worker, &status, WNOHANG) == 0) {
		if (rt_clock_now_ms() >= end_ms) {
			(void)kill(dev->worker, SIGKILL);
		}
		(void)poll(NULL, 0, 5);
	}
	dev->worker = 0;
	return dev_was_killed(status);
}

/* ---- the loop ---- */

/* Waits for POLL_MS. While no worker runs, returns true if the user has pressed Enter. */
static bool dev_wait(struct dev *dev)
{
	char typed[256];
	const bool in_background = isatty(STDIN_FILENO) && tcgetpgrp(STDIN_FILENO) != getpgrp();
	const bool listens = dev->worker == 0 && !dev->input_ended && !in_background;
	(void)fflush(stdout);
	if (poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, listens, POLL_MS) <= 0) {
		return false;
	}
	dev->input_ended = read(STDIN_FILENO, typed, sizeof(typed)) <= 0;
	return !dev->input_ended;
}

static enum tr_exit dev_loop(struct dev *dev)
{
	uint64_t running = 0, now = 0;
	bool was_killed = false;
	if (!tr_sources_hash(dev->file, &running)) {
		printf("troupe dev: this directory has over %u files, so only %s is watched\n",
			TR_SOURCES_MAX, dev->file);
	}
	dev_start_worker(dev);
	while (stop_signal == 0) {
		int status = 0;
		const bool starts_over = dev_wait(dev);
		if (waitpid(dev->node, NULL, WNOHANG) > 0) {
			dev->node = 0;
			return TR_FAIL(TR_UNAVAILABLE, "the node has stopped");
		}
		if (stop_signal == 0 && dev->worker != 0 &&
			waitpid(dev->worker, &status, WNOHANG) > 0) {
			dev->worker = 0;
			was_killed = dev_was_killed(status);
			/* Callers need not wait any longer for this worker's types. */
			(void)dprintf(dev->node_input, "worker ended\n");
			printf("troupe dev: the worker has ended. Save a file to run it again, or "
			       "press Enter to start over with an empty node\n");
		}
		(void)tr_sources_hash(dev->file, &now);
		if (stop_signal != 0 || (now == running && !starts_over)) {
			continue;
		}
		printf("troupe dev: %s\n", starts_over
						   ? "starting over"
						   : "a file has changed; restarting the worker");
		was_killed = dev_stop_worker(dev) || was_killed;
		if (was_killed && !starts_over) {
			/* The node is restarted, since it would keep the killed worker's leases for
			 * the whole turn timeout, which is an hour in `troupe dev`. */
			printf("troupe dev: the last worker did not stop by itself, so the node "
			       "starts over empty\n");
		}
		if (was_killed || starts_over) {
			dev_stop_node(dev);
			if (!dev_start_node(dev)) {
				return TR_UNAVAILABLE;
			}
		}
		was_killed = false;
		(void)tr_sources_hash(dev->file, &running);
		dev_start_worker(dev);
	}
	return TR_DONE;
}

enum tr_exit tr_dev(const struct tr_options *options)
{
	struct dev dev = {.options = options, .file = options->words[0], .node_input = -1};
	enum tr_exit code = dev_choose_command(&dev);
	if (code != TR_DONE) {
		return code;
	}
	const struct sigaction action = {.sa_handler = dev_on_signal, .sa_flags = SA_RESTART};
	(void)sigaction(SIGINT, &action, NULL);
	(void)sigaction(SIGTERM, &action, NULL);
	(void)sigaction(SIGHUP, &action, NULL);
	code = dev_start_node(&dev) ? dev_loop(&dev) : TR_UNAVAILABLE;
	(void)dev_stop_worker(&dev);
	dev_stop_node(&dev);
	return code;
}
