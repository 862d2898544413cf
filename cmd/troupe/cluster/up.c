/* up.c - troupe cluster up: runs a whole cluster on this machine, for experiments and tests. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cmd/text.h"
#include "cmd/troupe/cluster/child.h"
#include "cmd/troupe/cluster/ports.h"
#include "cmd/troupe/cluster/request.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define READY_WITHIN_MS 60000u
#define EVEN_WITHIN_MS  60000u
#define STOP_WITHIN_MS  10000u
#define LOOK_EVERY_MS   250u
#define LOOK_WITHIN_MS  1000u
#define ARGS_MAX        64u
#define URL_ROOM        40u
/* The election timeout is short, because nodes on one machine have no network delay. */
#define ELECTION_MS     "300"

struct up_node {
	struct tr_child child;
	struct tr_ports ports;
	char data[512], rpc[URL_ROOM], peer[URL_ROOM];
	bool old; /* the node's directory has data from an earlier run */
	bool started;
};

struct up {
	const struct tr_options *options;
	const char *dir;
	char trouped[PATH_MAX];
	struct up_node nodes[TR_NODES_MAX];
	size_t count;
	char urls[TR_NODES_MAX * URL_ROOM];
	int lock;        /* the locked file in `dir`, or -1 */
	int signals;     /* signalfd */
	unsigned stops;  /* how many stop signals have arrived */
	bool killed;     /* a node needed SIGKILL */
	sigset_t before; /* the signal mask to restore at the end */
};

/* ---- directories and ports ---- */

static bool is_filled(const char *path)
{
	DIR *dir = opendir(path);
	bool filled = false;
	for (struct dirent *entry = dir != NULL ? readdir(dir) : NULL; /* NOLINT: one thread */
		entry != NULL; entry = readdir(dir)) {                 /* NOLINT: one thread */
		filled = filled || entry->d_name[0] != '.';
	}
	if (dir != NULL) {
		closedir(dir);
	}
	return filled;
}

/* Returns the index of the node that new nodes join: the first node with data from an earlier run,
 * or else the first node, which founds the cluster. */
static size_t founder_of(const struct up *up)
{
	for (size_t i = 0; i < up->count; i++) {
		if (up->nodes[i].old) {
			return i;
		}
	}
	return 0;
}

static rt_err name_node(
	const struct up *up, uint8_t number, struct up_node *out, struct rt_errinfo *info)
{
	char name[TR_CHILD_NAME];
	out->child.out = -1;
	snprintf(name, sizeof(name), "n%u", number);
	int data = snprintf(out->data, sizeof(out->data), "%s/%s", up->dir, name);
	int log = snprintf(
		out->child.log_path, sizeof(out->child.log_path), "%s/%s.log", up->dir, name);
	if (data >= (int)sizeof(out->data) || log >= (int)sizeof(out->child.log_path)) {
		return rt_errinfo_set(info, RT_E_INVAL, "--dir: the path is too long");
	}
	memcpy(out->child.name, name, sizeof(name));
	out->old = is_filled(out->data);
	return RT_OK;
}

static void warn_of_others(const struct up *up)
{
	char path[600];
	snprintf(path, sizeof(path), "%s/n%zu", up->dir, up->count + 1);
	if (is_filled(path)) {
		tr_terminal_error("%s holds another node of this cluster, which is not started; "
				  "shards that need it for a majority will be unavailable",
			path);
	}
}

static rt_err up_assign_ports(struct up *up, struct rt_errinfo *info)
{
	struct tr_ports ports[TR_NODES_MAX];
	char file[600];
	snprintf(file, sizeof(file), "%s/ports", up->dir);
	RT_TRY(tr_ports_assign(file, up->count, up->options->up.base_port, ports, info));
	for (size_t i = 0; i < up->count; i++) {
		struct up_node *node = &up->nodes[i];
		size_t used = strlen(up->urls);
		node->ports = ports[i];
		snprintf(node->rpc, sizeof(node->rpc), "tcp://127.0.0.1:%u", ports[i].rpc);
		snprintf(node->peer, sizeof(node->peer), "tcp://127.0.0.1:%u", ports[i].peer);
		snprintf(up->urls + used, sizeof(up->urls) - used, "%s%s", i > 0 ? "," : "",
			node->rpc);
	}
	return RT_OK;
}

/* Keeps the data out of a git repository that contains the directory. A failure does no harm. */
static void up_write_gitignore(const struct up *up)
{
	char path[PATH_MAX];
	snprintf(path, sizeof(path), "%s/.gitignore", up->dir);
	FILE *file = fopen(path, "wxe");
	if (file != NULL) {
		(void)fputs("*\n", file);
		(void)fclose(file);
	}
}

/* Locks the directory until up->lock is closed. Unlike flock, a POSIX record lock tells which
 * process holds it. Goes on without the lock if the file system has none. */
static rt_err up_lock(struct up *up, struct rt_errinfo *info)
{
	char path[PATH_MAX];
	struct flock lock = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
	snprintf(path, sizeof(path), "%s/.lock", up->dir);
	up->lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0666);
	if (up->lock < 0) {
		return rt_errinfo_set(info, RT_E_IO, "cannot create %s: %m", path);
	}
	if (fcntl(up->lock, F_SETLK, &lock) == 0 || fcntl(up->lock, F_GETLK, &lock) != 0 ||
		lock.l_type == F_UNLCK) {
		return RT_OK;
	}
	if (lock.l_pid <= 0) { /* The process is in another PID namespace, or on another machine. */
		return rt_errinfo_set(
			info, RT_E_EXISTS, "the cluster in %s is already running", up->dir);
	}
	return rt_errinfo_set(info, RT_E_EXISTS,
		"the cluster in %s is already running; use it, or stop it with: kill %d", up->dir,
		(int)lock.l_pid);
}

static rt_err up_prepare(struct up *up, struct rt_errinfo *info)
{
	tr_child_find_trouped(up->options->up.trouped, up->trouped, sizeof(up->trouped));
	if (mkdir(up->dir, 0777) == 0) {
		up_write_gitignore(up); /* An existing directory may have files of the user. */
	} else if (errno != EEXIST) {
		return rt_errinfo_set(info, RT_E_IO, "cannot create %s: %m", up->dir);
	}
	for (size_t i = 0; i < up->count; i++) {
		RT_TRY(name_node(up, (uint8_t)(i + 1), &up->nodes[i], info));
	}
	RT_TRY(up_lock(up, info));
	warn_of_others(up);
	return up_assign_ports(up, info);
}

/* ---- events ---- */

static void take_signals(struct up *up)
{
	struct signalfd_siginfo signal;
	while (read(up->signals, &signal, sizeof(signal)) == (ssize_t)sizeof(signal)) {
		if (signal.ssi_signo != SIGCHLD) {
			up->stops++;
		}
	}
}

static void say_ended(const struct up *up, const struct up_node *node)
{
	const struct tr_child *child = &node->child;
	char ending[64];
	tr_child_describe_exit(child, ending, sizeof(ending));
	if (up->stops == 0) {
		tr_terminal_error("%s %s; see %s%s%s", child->name, ending, child->log_path,
			child->last[0] != '\0' ? "; last line: " : "", child->last);
	} else if (child->status != 0) {
		tr_terminal_error("%s %s", child->name, ending);
	}
}

/* Waits up to wait_ms for signals and for the nodes' output, and handles them. */
static void up_pump(struct up *up, uint64_t wait_ms)
{
	struct pollfd polls[TR_NODES_MAX + 1] = {{.fd = up->signals, .events = POLLIN}};
	for (size_t i = 0; i < up->count; i++) {
		polls[i + 1] = (struct pollfd){.fd = up->nodes[i].child.out, .events = POLLIN};
	}
	if (poll(polls, up->count + 1, (int)wait_ms) < 0 && errno != EINTR) {
		up->stops++; /* This cannot happen, but stopping is better than spinning. */
	}
	take_signals(up);
	for (size_t i = 0; i < up->count; i++) {
		struct up_node *node = &up->nodes[i];
		bool was_ready = node->child.ready;
		if (node->child.out >= 0) {
			tr_child_read(&node->child);
		}
		if (tr_child_reap(&node->child)) {
			say_ended(up, node);
		} else if (node->child.ready && !was_ready) {
			tr_terminal_error("%s serves at %s", node->child.name, node->rpc);
		}
	}
}

static size_t up_running(const struct up *up)
{
	size_t count = 0;
	for (size_t i = 0; i < up->count; i++) {
		count += up->nodes[i].child.pid != 0 ? 1 : 0;
	}
	return count;
}

/* ---- start ---- */

static size_t add_words(const char **argv, size_t at, const char *const *words)
{
	for (; *words != NULL; words++) {
		argv[at++] = *words;
	}
	return at;
}

/* Returns true if the node's default HTTP port, ten above its RPC port, is a port of another
 * node. */
static bool is_called_there(const struct up *up, const struct up_node *node)
{
	int http = node->ports.rpc + 10;
	for (size_t i = 0; i < up->count; i++) {
		if (up->nodes[i].ports.rpc == http || up->nodes[i].ports.peer == http) {
			return true;
		}
	}
	return false;
}

static bool start_node(struct up *up, struct up_node *node)
{
	const struct up_node *founder = &up->nodes[founder_of(up)];
	struct rt_errinfo info = {0};
	const char *argv[ARGS_MAX];
	const char *const own[] = {up->trouped, "--data", node->data, "--rpc", node->rpc,
		"--cluster", node->peer, "--name", node->child.name, "--election-ms", ELECTION_MS,
		NULL};
	const char *const join[] = {"--join", founder->rpc, NULL};
	static const char *const any_http[] = {"--http", "127.0.0.1:0", NULL};
	size_t at = add_words(argv, 0, own);
	if (is_called_there(up, node)) {
		at = add_words(argv, at, any_http);
	}
	if (node != founder) {
		at = add_words(argv, at, join);
	}
	for (size_t i = 0; i < up->options->up.rest_count; i++) {
		argv[at++] = up->options->up.rest[i];
	}
	argv[at] = NULL;
	node->started = true;
	if (tr_child_start(&node->child, argv, &info) != RT_OK) {
		return TR_FAIL(false, "%s", info.text);
	}
	return true;
}

/* Waits until all started nodes are ready. Returns false if a node exits or takes too long, or on a
 * signal to stop. */
static bool wait_ready(struct up *up)
{
	uint64_t deadline = rt_clock_now_ms() + READY_WITHIN_MS;
	for (;;) {
		const struct up_node *missing = NULL;
		for (size_t i = 0; i < up->count; i++) {
			const struct up_node *node = &up->nodes[i];
			if (node->started && node->child.pid == 0) {
				return false; /* say_ended has reported the exit. */
			}
			if (node->started && !node->child.ready) {
				missing = node;
			}
		}
		uint64_t now = rt_clock_now_ms();
		if (missing == NULL || up->stops > 0) {
			return up->stops == 0;
		}
		if (now >= deadline) {
			return TR_FAIL(false, "%s is not ready after %u s; see %s",
				missing->child.name, READY_WITHIN_MS / 1000,
				missing->child.log_path);
		}
		up_pump(up, deadline - now);
	}
}

/* Starts the nodes that have data first and all at once, since a single node may have no quorum.
 * New nodes then start one by one, so that their numbers follow the order of their names. */
static bool start_all(struct up *up)
{
	size_t founder = founder_of(up);
	for (size_t i = 0; i < up->count; i++) {
		struct up_node *node = &up->nodes[i];
		if ((node->old || i == founder) && !start_node(up, node)) {
			return false;
		}
	}
	bool good = wait_ready(up);
	for (size_t i = 0; good && i < up->count; i++) {
		struct up_node *node = &up->nodes[i];
		good = node->started || (start_node(up, node) && wait_ready(up));
	}
	return good;
}

/* ---- waiting until the shards are balanced ---- */

static void say_progress(
	const struct tr_topology *topology, size_t nodes, char *text, size_t capacity)
{
	size_t reachable = 0, placed = 0, led = 0;
	for (size_t i = 0; i < topology->member_count; i++) {
		reachable += topology->members[i].reachable ? 1 : 0;
	}
	for (size_t i = 0; i < topology->group_count; i++) {
		const struct tr_group *group = &topology->groups[i];
		bool whole = group->target_count >= tr_topology_replicas(topology, nodes);
		placed += whole && tr_group_is_placed(group) ? 1 : 0;
		led += group->leader != 0 && group->leader == group->preferred ? 1 : 0;
	}
	snprintf(text, capacity,
		"%zu of %zu nodes are reachable; of %zu groups %zu have all replicas, %zu have "
		"their preferred leader",
		reachable, nodes, topology->group_count, placed, led);
}

/* Fetches the status, and describes the progress in `text`. Returns true if the cluster is
 * balanced. */
static bool up_look(struct troupe_client *client, size_t nodes, struct tr_topology *topology,
	char *text, size_t capacity)
{
	struct troupe_call call = tr_cluster_call("status", "");
	struct rt_errinfo info = {0};
	struct troupe_answer answer;
	call.timeout_ms = LOOK_WITHIN_MS;
	bool even = false;
	tr_topology_done(topology);
	if (troupe_client_call(client, &call, &answer) != TROUPE_OK) {
		snprintf(text, capacity, "cannot fetch the cluster's status yet: %s",
			answer.error[0] != '\0' ? answer.error : troupe_code_name(answer.code));
	} else if (tr_topology_read(tr_payload(&answer), topology, &info) != RT_OK) {
		snprintf(text, capacity, "%.200s", info.text);
	} else {
		say_progress(topology, nodes, text, capacity);
		even = tr_topology_is_balanced(topology, nodes);
	}
	troupe_answer_free(&answer);
	return even;
}

static bool up_wait_balanced(
	struct up *up, struct troupe_client *client, struct tr_topology *topology)
{
	uint64_t deadline = rt_clock_now_ms() + EVEN_WITHIN_MS;
	char text[300] = "", last[300] = "";
	while (up->stops == 0 && up_running(up) > 0) {
		if (up_look(client, up->count, topology, text, sizeof(text))) {
			return true;
		}
		if (strcmp(text, last) != 0) {
			tr_terminal_error("%s", text);
			snprintf(last, sizeof(last), "%s", text);
		}
		if (rt_clock_now_ms() >= deadline) {
			tr_terminal_error("the shards are not spread evenly after %u s",
				EVEN_WITHIN_MS / 1000);
			return topology->root != NULL;
		}
		up_pump(up, LOOK_EVERY_MS);
	}
	return false;
}

/* ---- output ---- */

static void print_nodes(const struct up *up, const struct tr_topology *topology)
{
	printf("%-5s  %-22s  %8s  %8s  %7s  %s\n", "NODE", "RPC", "PID", "REPLICAS", "LEADERS",
		"LOG");
	for (size_t i = 0; i < up->count; i++) {
		const struct up_node *node = &up->nodes[i];
		const struct tr_member *member = tr_topology_find(topology, node->child.name, NULL);
		printf("%-5s  %-22s  %8d  %8" PRIu64 "  %7" PRIu64 "  %s\n", node->child.name,
			node->rpc, (int)node->child.pid, member != NULL ? member->replicas : 0,
			member != NULL ? member->leaders : 0, node->child.log_path);
	}
}

static void up_print_banner(const struct up *up, const struct tr_topology *topology)
{
	printf("A cluster of %zu: %" PRIu64 " shards, %" PRIu64 " replicas of each, data in %s\n",
		up->count, topology->shards, tr_topology_replicas(topology, up->count), up->dir);
	print_nodes(up, topology);
	printf("Try it in another terminal:\n"
	       "  export TROUPE_URL=%s\n"
	       "  troupe send account/alice Open\n"
	       "  troupe bench --table\n"
	       "  troupe cluster status --watch\n"
	       "  kill -9 %d            and see who leads instead\n"
	       "  troupe cluster check\n"
	       "Stop all with Ctrl-C.\n"
	       "ready %s\n",
		up->urls, (int)up->nodes[up->count - 1].child.pid, up->urls);
	fflush(stdout);
}

/* ---- shutdown ---- */

static void signal_all(const struct up *up, int number)
{
	for (size_t i = 0; i < up->count; i++) {
		tr_child_signal(&up->nodes[i].child, number);
	}
}

/* Sends SIGTERM to all nodes at once, and SIGKILL after a timeout or a second stop signal. */
static void up_stop(struct up *up)
{
	uint64_t deadline = rt_clock_now_ms() + STOP_WITHIN_MS;
	unsigned stops = up->stops;
	if (up_running(up) > 0) {
		tr_terminal_error("stopping %zu nodes", up_running(up));
	}
	up->stops += up->stops == 0 ? 1 : 0;
	signal_all(up, SIGTERM);
	while (up_running(up) > 0) {
		uint64_t now = rt_clock_now_ms();
		if (up->stops > (stops == 0 ? 1 : stops) || now >= deadline) {
			up->killed = true;
			signal_all(up, SIGKILL);
			deadline = now + STOP_WITHIN_MS;
			stops = up->stops;
		}
		up_pump(up, deadline > now ? deadline - now : 0);
	}
}

static void catch_signals(struct up *up)
{
	sigset_t signals;
	sigemptyset(&signals);
	sigaddset(&signals, SIGINT);
	sigaddset(&signals, SIGTERM);
	sigaddset(&signals, SIGHUP);
	sigaddset(&signals, SIGCHLD);
	pthread_sigmask(SIG_BLOCK, &signals, &up->before);
	up->signals = signalfd(-1, &signals, SFD_NONBLOCK | SFD_CLOEXEC);
}

static enum tr_exit up_serve(struct up *up)
{
	struct tr_options there = *up->options;
	struct tr_topology topology = {0};
	there.url = up->urls;
	struct troupe_client *client = tr_client_open(&there);
	if (client == NULL) {
		return TR_UNAVAILABLE;
	}
	bool even = up_wait_balanced(up, client, &topology);
	troupe_client_close(client);
	if (even) {
		up_print_banner(up, &topology);
	}
	tr_topology_done(&topology);
	while (even && up->stops == 0 && up_running(up) > 0) {
		up_pump(up, UINT32_MAX / 4);
	}
	return up->stops > 0 ? TR_DONE : TR_UNAVAILABLE;
}

static enum tr_exit up_run(struct up *up)
{
	enum tr_exit code = TR_UNAVAILABLE;
	catch_signals(up);
	if (start_all(up)) {
		code = up_serve(up);
	} else if (up->stops > 0) {
		code = TR_DONE;
	}
	up_stop(up);
	for (size_t i = 0; i < up->count; i++) {
		tr_child_done(&up->nodes[i].child);
	}
	close(up->signals);
	pthread_sigmask(SIG_SETMASK, &up->before, NULL);
	return up->killed ? TR_UNAVAILABLE : code;
}

/* Rejects the options for trouped that cluster up sets itself. */
static bool check_rest(const struct tr_options *options)
{
	static const char *const ours[] = {"--data", "--rpc", "--cluster", "--name", "--join"};
	if (options->up.rest_count > ARGS_MAX - 20) {
		return TR_FAIL(false, "too many options for trouped after --");
	}
	for (uint64_t i = 0; i < options->up.rest_count; i++) {
		for (size_t j = 0; j < sizeof(ours) / sizeof(ours[0]); j++) {
			size_t size = strlen(ours[j]);
			const char *word = options->up.rest[i];
			if (strncmp(word, ours[j], size) == 0 &&
				(word[size] == '\0' || word[size] == '=')) {
				return TR_FAIL(false,
					"cluster up sets %s itself for each node; remove it after "
					"--",
					ours[j]);
			}
		}
	}
	return true;
}

enum tr_exit tr_cluster_up(const struct tr_options *options)
{
	struct rt_errinfo info = {0};
	uint64_t count = 0;
	if (!cmd_text_number(options->words[0], &count) || count == 0 || count > TR_NODES_MAX) {
		return TR_FAIL(TR_USAGE, "expected a number of nodes from 1 to %u, found \"%s\"",
			TR_NODES_MAX, options->words[0]);
	}
	if (!check_rest(options)) {
		return TR_USAGE;
	}
	struct up *up = RT_MUST(calloc(1, sizeof(*up)));
	up->options = options;
	up->dir = options->up.dir != NULL ? options->up.dir : "./cluster";
	up->count = count;
	up->lock = -1;
	enum tr_exit code = TR_USAGE;
	if (up_prepare(up, &info) == RT_OK) {
		code = up_run(up);
	} else {
		tr_terminal_error("%s", info.text);
	}
	if (up->lock >= 0) {
		close(up->lock);
	}
	free(up);
	return code;
}
