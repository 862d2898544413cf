/* supervisor.c - starts, restarts and stops the workers of `troupe work` (supervisor.h). */
#include "cmd/troupe/work/supervisor.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cmd/text.h"
#include "cmd/troupe/terminal.h"
#include "cmd/troupe/work/probes.h"
#include "runtime/base/assert.h"
#include "runtime/base/backoff.h"
#include "runtime/base/clock.h"
#include "runtime/base/cores.h"
#include "runtime/base/log.h"
#include "runtime/base/text.h"

#define WORKERS_MAX  128u /* as many as a node accepts from one token */
#define TICK_MS      100
#define SILENT_MS    5000u /* a worker that is silent for longer is not ready */
#define STUCK_MS     30000u
#define PAUSE_MS     100u
#define PAUSE_MAX_MS 10000u /* a worker that has run for longer begins a new backoff */

/* The polled descriptors that follow those of the probes. */
enum {
	FD_SIGNALS = TR_PROBES_MAX + 1,
	FD_HEARTBEATS,
	FD_COUNT
};

struct supervised {
	/* 0 if the worker is not running. Negative for the process group of a launcher that has
	 * ended during a stop. */
	pid_t pid;
	uint64_t key;
	uint64_t start_ms; /* when the worker was started, or is to be restarted */
	uint64_t heard_ms; /* the time of the last heartbeat, or else of the start */
	uint32_t pause_ms;
	bool started, ready, is_stuck;
	bool is_heard;  /* this process has sent a heartbeat */
	bool was_ready; /* this process, or one that it has replaced, has been ready */
};

struct supervisor {
	const struct tr_options *options;
	enum tr_exit (*run)(const struct tr_options *options);
	struct supervised workers[WORKERS_MAX];
	uint64_t count, stuck_ms;
	struct pollfd fds[FD_COUNT];
	struct tr_probes probes;
	uint16_t port; /* for heartbeats */
	bool stopping;
	enum tr_exit code;
};

static struct sockaddr_in supervisor_address(uint16_t port)
{
	return (struct sockaddr_in){.sin_family = AF_INET,
		.sin_port = htons(port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

void tr_supervisor_send_heartbeat(bool ready)
{
	char *key, text[64];
	const struct sockaddr_in to =
		supervisor_address((uint16_t)strtoul(rt_text_getenv("TROUPE_HEARTBEAT"), &key, 10));
	const int fd = key[0] == ':' ? socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0) : -1;
	if (fd >= 0) {
		snprintf(text, sizeof(text), "%s %s", key + 1, ready ? "ready" : "live");
		(void)sendto(fd, text, strlen(text), MSG_DONTWAIT, (const struct sockaddr *)&to,
			sizeof(to));
		close(fd);
	}
}

static void supervisor_read_heartbeats(struct supervisor *all)
{
	for (uint32_t count = 0; count < 8 * WORKERS_MAX; count++) {
		char text[64] = "", *state;
		if (read(all->fds[FD_HEARTBEATS].fd, text, sizeof(text) - 1) < 0) {
			return;
		}
		const uint64_t key = strtoull(text, &state, 10);
		for (struct supervised *one = all->workers; one < all->workers + all->count;
			one++) {
			if (one->pid != 0 && one->key == key) {
				one->heard_ms = rt_clock_now_ms();
				one->started = one->is_heard = true;
				one->ready = strcmp(state, " ready") == 0;
				one->was_ready = one->was_ready || one->ready;
			}
		}
	}
}

static void supervisor_close(const struct supervisor *all)
{
	for (uint32_t i = 0; i < FD_COUNT; i++) {
		if (all->fds[i].fd >= 0) {
			close(all->fds[i].fd);
		}
	}
}

static void supervisor_signal(struct supervisor *all, const struct supervised *one, int number)
{
	/* The status of a worker behind a launcher is never seen, so its kill counts here. */
	if (kill(one->pid, number) == 0 && one->pid < 0 && all->code == TR_DONE) {
		all->code = TR_UNAVAILABLE;
	}
}

/* Asks the workers to stop. A second call kills them. The first failure's code is kept. */
static void supervisor_stop(struct supervisor *all, enum tr_exit code)
{
	for (const struct supervised *one = all->workers; one < all->workers + all->count; one++) {
		if (one->pid != 0) {
			supervisor_signal(all, one, all->stopping ? SIGKILL : SIGTERM);
		}
	}
	all->stopping = true;
	all->code = all->code != TR_DONE ? all->code : code;
}

static void supervisor_start(struct supervisor *all, struct supervised *one)
{
	RT_ASSERT(getrandom(&one->key, sizeof(one->key), 0) == sizeof(one->key));
	const pid_t parent = getpid(), pid = fork();
	if (pid == 0) {
		char heartbeat[32];
		sigset_t none;
		supervisor_close(all);
		(void)setsid(); /* Ctrl-C must not reach a worker too: a second signal kills it. */
		(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
		sigemptyset(&none);
		(void)pthread_sigmask(SIG_SETMASK, &none, NULL);
		snprintf(heartbeat, sizeof(heartbeat), "%d:%" PRIu64, all->port, one->key);
		/* NOLINTBEGIN(concurrency-mt-unsafe): there is no other thread */
		RT_ASSERT(setenv("TROUPE_HEARTBEAT", heartbeat, 1) == 0);
		exit((int)(getppid() == parent ? all->run(all->options) : TR_DONE));
		/* NOLINTEND(concurrency-mt-unsafe) */
	}
	if (pid < 0) {
		rt_log(RT_LOG_ERROR, "work", "cannot start a worker: %m");
		supervisor_stop(all, TR_UNAVAILABLE);
		return;
	}
	one->pid = pid;
	one->start_ms = one->heard_ms = rt_clock_now_ms();
}

static void supervisor_ended(struct supervisor *all, struct supervised *one, int status)
{
	const struct supervised was = *one;
	const bool exited = WIFEXITED(status);
	const int number = exited ? WEXITSTATUS(status) : WTERMSIG(status);
	const char *how = exited ? "with code" : "by signal";
	const uint64_t now_ms = rt_clock_now_ms();
	/* A launcher may have left the real worker behind, in its process group. */
	(void)kill(-was.pid, !exited && number == SIGKILL ? SIGKILL : SIGTERM);
	*one = (struct supervised){.started = was.started, .was_ready = was.was_ready};
	if (all->stopping) {
		*one = was;
		one->pid = -was.pid;
		/* A launcher reports the signal that ended its child as 128 plus that signal. */
		if (all->code == TR_DONE && number != 0 && number != (exited ? 128 : 0) + SIGTERM) {
			rt_log(RT_LOG_ERROR, "work", "worker %d stopped %s %d", was.pid, how,
				number);
			all->code = TR_UNAVAILABLE;
		}
	} else if (exited && !was.was_ready) {
		rt_log(RT_LOG_ERROR, "work",
			"worker %d exited with code %d before it was ready; stopping", was.pid,
			number);
		supervisor_stop(all, number != 0 ? (enum tr_exit)number : TR_UNAVAILABLE);
	} else {
		one->pause_ms =
			rt_backoff_next_ms(now_ms - was.start_ms > PAUSE_MAX_MS ? 0 : was.pause_ms,
				PAUSE_MS, PAUSE_MAX_MS);
		one->start_ms = now_ms + one->pause_ms;
		rt_log(RT_LOG_ERROR, "work", "worker %d ended %s %d; restarting it in %u ms",
			was.pid, how, number, one->pause_ms);
	}
}

static void supervisor_read_signals(struct supervisor *all)
{
	struct signalfd_siginfo got;
	int status;
	while (read(all->fds[FD_SIGNALS].fd, &got, sizeof(got)) > 0) {
		/* A terminal that closes may send SIGHUP twice. */
		if (got.ssi_signo != SIGCHLD && (got.ssi_signo != SIGHUP || !all->stopping)) {
			supervisor_stop(all, TR_DONE);
		}
	}
	/* Wait for any child, because this process inherits the orphans of launchers. */
	for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
		supervisor_read_heartbeats(all); /* The last one may say that it was ready. */
		for (struct supervised *one = all->workers; one < all->workers + all->count;
			one++) {
			if (one->pid == pid) {
				supervisor_ended(all, one, status);
			}
		}
	}
}

/* Starts the worker if that is due, kills it if it is stuck, and adds its problems to `health`. */
static void supervisor_tend(
	struct supervisor *all, struct supervised *one, struct tr_health *health)
{
	if (one->pid == 0 && !all->stopping && one->start_ms <= rt_clock_now_ms()) {
		supervisor_start(all, one);
	}
	if (one->pid < 0 && kill(one->pid, 0) != 0) {
		one->pid = 0;
	}
	const uint64_t silent_ms = one->pid != 0 ? rt_clock_now_ms() - one->heard_ms : 0;
	const bool was_stuck = one->is_stuck;
	one->is_stuck = one->is_heard && silent_ms > all->stuck_ms;
	if (one->is_stuck && !was_stuck) {
		rt_log(RT_LOG_ERROR, "work",
			"worker %d is stuck: no heartbeat for %" PRIu64 " s (--stuck-after)",
			abs(one->pid), silent_ms / 1000);
	}
	if (!one->started) {
		health->started = "a worker has not sent its first heartbeat";
	}
	if (silent_ms > all->stuck_ms) {
		health->live = health->ready = "a worker is stuck: it sends no heartbeats";
		/* With probes, the restart is left to whoever reads them. Without --stuck-after,
		 * the worker may be at a breakpoint, or have a long turn timeout. */
		if (all->stopping || (one->is_stuck && all->options->work.health == NULL &&
					     all->options->work.stuck_ms != 0)) {
			supervisor_signal(all, one, SIGKILL);
		}
	} else if (all->stopping) {
		health->ready = "the workers are stopping";
	} else if (!one->ready || silent_ms > SILENT_MS) {
		health->ready = "a worker is not connected to the cluster";
	}
}

static rt_err supervisor_open(struct supervisor *all, struct rt_errinfo *info)
{
	const char *count = all->options->work.workers, *health = all->options->work.health;
	struct sockaddr_in address = supervisor_address(0);
	socklen_t size = sizeof(address);
	sigset_t awaited;
	if (count != NULL && strcmp(count, "auto") == 0) {
		all->count = rt_cores() < WORKERS_MAX ? rt_cores() : WORKERS_MAX;
	} else if (count != NULL && (!cmd_text_number(count, &all->count) || all->count == 0 ||
					    all->count > WORKERS_MAX)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--workers: expected auto or a number from 1 to %u, found \"%.60s\"",
			WORKERS_MAX, count);
	}
	sigemptyset(&awaited);
	sigaddset(&awaited, SIGTERM);
	sigaddset(&awaited, SIGINT);
	sigaddset(&awaited, SIGCHLD);
	struct sigaction hangup;
	if (sigaction(SIGHUP, NULL, &hangup) == 0 && hangup.sa_handler != SIG_IGN) { /* nohup */
		sigaddset(&awaited, SIGHUP);
	}
	(void)prctl(PR_SET_CHILD_SUBREAPER, 1); /* A zombie would keep its process group alive. */
	(void)pthread_sigmask(SIG_BLOCK, &awaited, NULL);
	/* This process may have inherited SIG_IGN for these signals. */
	(void)signal(SIGCHLD, SIG_DFL);
	(void)signal(SIGTERM, SIG_DFL);
	all->fds[FD_SIGNALS].fd = signalfd(-1, &awaited, SFD_NONBLOCK);
	const int fd = all->fds[FD_HEARTBEATS].fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK, 0);
	if (all->fds[FD_SIGNALS].fd < 0 || fd < 0 ||
		bind(fd, (struct sockaddr *)&address, size) != 0 ||
		getsockname(fd, (struct sockaddr *)&address, &size) != 0) {
		return rt_errinfo_set(
			info, RT_E_IO, "cannot listen for heartbeats on 127.0.0.1: %m");
	}
	all->port = ntohs(address.sin_port);
	return health != NULL ? tr_probes_listen(&all->probes, health, info) : RT_OK;
}

enum tr_exit tr_supervisor_run(
	const struct tr_options *options, enum tr_exit (*run)(const struct tr_options *options))
{
	struct supervisor all = {.options = options,
		.run = run,
		.count = 1,
		.probes.fds = all.fds,
		.stuck_ms = options->work.stuck_ms != 0 ? options->work.stuck_ms : STUCK_MS};
	struct rt_errinfo info = {0};
	for (uint32_t i = 0; i < FD_COUNT; i++) {
		all.fds[i] = (struct pollfd){.fd = -1, .events = POLLIN};
	}
	const rt_err err = supervisor_open(&all, &info);
	if (err != RT_OK) {
		all.code = TR_FAIL(err == RT_E_INVAL ? TR_USAGE : TR_UNAVAILABLE, "%s", info.text);
	}
	for (bool running = err == RT_OK; running;) {
		struct tr_health health = {0};
		supervisor_read_heartbeats(&all);
		supervisor_read_signals(&all);
		running = !all.stopping;
		for (struct supervised *one = all.workers; one < all.workers + all.count; one++) {
			supervisor_tend(&all, one, &health);
			running = running || one->pid != 0;
		}
		tr_probes_serve(&all.probes, &health);
		(void)poll(all.fds, FD_COUNT, running ? TICK_MS : 0);
	}
	supervisor_close(&all);
	return all.code;
}
