/* shutdown.c - signal handlers, the recorded cause of a shutdown, the timer that bounds its
 * duration, and the restart that may follow it. */
#include "cmd/trouped/shutdown.h"

#include <limits.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include "cmd/trouped/assert_handler.h"
#include "proto/client/monotonic.h"
#include "runtime/base/assert.h"
#include "runtime/base/log.h"

#define STOP_WITHIN_USEC 4700000 /* just under the 5 s that a shutdown may take */
/* how long a shutdown may take if the signal arrives during startup */
#define STOP_WITHIN_S    4u
#define OWN_PROGRAM      "/proc/self/exe"

struct reason {
	_Atomic int state; /* 0: unset; 1: `text` is being written; 2: `text` is ready */
	char text[512];
};

static sem_t something_happened;
static volatile sig_atomic_t stop_signal;
static volatile sig_atomic_t late_exit_code;
static volatile sig_atomic_t starting;
static struct reason failure, refusal, restart;
static _Atomic bool has_left;           /* true if the node has left its cluster on purpose */
static char **arguments, **environment; /* copies, for a restart */

static void on_stop_signal(int number)
{
	if (stop_signal != 0) {
		_Exit(128 + number);
	}
	stop_signal = number;
	if (starting) {
		/* Opening the store may take long, and exiting before it is open loses nothing. */
		alarm(STOP_WITHIN_S);
	}
	sem_post(&something_happened);
}

/* Exits when the shutdown deadline expires. All acknowledged commands are on disk already; only the
 * final flush, which speeds up the next start, is skipped. */
static void on_late(int number)
{
	(void)number;
	td_shutdown_restart_if_asked();
	_Exit(late_exit_code);
}

static void catch_signal(int number, void (*handler)(int))
{
	struct sigaction action = {.sa_handler = handler, .sa_flags = SA_RESTART};
	sigemptyset(&action.sa_mask);
	sigaction(number, &action, NULL);
}

void td_shutdown_catch_signals(void)
{
	sem_init(&something_happened, 0, 0);
	catch_signal(SIGTERM, on_stop_signal);
	catch_signal(SIGINT, on_stop_signal);
	catch_signal(SIGALRM, on_late);
	starting = 1;
}

void td_shutdown_end_startup(void)
{
	starting = 0;
}

static void reason_set(struct reason *reason, const char *why)
{
	int none = 0;
	if (atomic_compare_exchange_strong(&reason->state, &none, 1)) {
		strncpy(reason->text, why, sizeof(reason->text) - 1);
		atomic_store(&reason->state, 2);
		sem_post(&something_happened);
	}
}

static bool reason_is_set(struct reason *reason)
{
	return atomic_load(&reason->state) == 2;
}

void td_shutdown_on_storage_failure(void *arg, const char *why)
{
	(void)arg;
	reason_set(&failure, why);
}

void td_shutdown_on_refused(void *arg, const char *why)
{
	(void)arg;
	reason_set(&refusal, why);
}

void td_shutdown_on_restart(void *arg, const char *why)
{
	(void)arg;
	reason_set(&restart, why);
}

void td_shutdown_on_left(void *arg)
{
	(void)arg;
	if (!atomic_exchange(&has_left, true)) {
		sem_post(&something_happened);
	}
}

bool td_shutdown_has_left(void)
{
	return atomic_load(&has_left);
}

bool td_shutdown_requested(void *arg)
{
	(void)arg;
	return stop_signal != 0 || reason_is_set(&failure) || reason_is_set(&refusal) ||
	       reason_is_set(&restart) || td_shutdown_has_left();
}

/* Uses the monotonic clock, so that a change of the system time has no effect. */
bool td_shutdown_sleep(uint32_t ms)
{
	const struct timespec until = pr_wait_until(ms);
	if (!td_shutdown_requested(NULL)) {
		(void)sem_clockwait(&something_happened, CLOCK_MONOTONIC, &until);
	}
	return !td_shutdown_requested(NULL);
}

static bool restart_is_wanted(void)
{
	return reason_is_set(&restart) && stop_signal == 0 && !has_left;
}

int td_shutdown_await(void)
{
	while (!td_shutdown_requested(NULL)) {
		(void)sem_wait(&something_happened);
	}
	if (restart_is_wanted()) {
		rt_log(RT_LOG_WARN, "trouped", "restarting for a repair: %s", restart.text);
		return TD_EXIT_STORAGE;
	}
	if (reason_is_set(&failure)) {
		rt_log(RT_LOG_ERROR, "trouped", "storage failed, stopping: %s", failure.text);
		return TD_EXIT_STORAGE;
	}
	if (reason_is_set(&refusal)) {
		rt_log(RT_LOG_ERROR, "trouped", "the cluster refuses this node: %s", refusal.text);
		return EXIT_FAILURE;
	}
	if (td_shutdown_has_left()) {
		rt_log(RT_LOG_INFO, "trouped", "this node has left its cluster; stopping");
		return EXIT_SUCCESS;
	}
	rt_log(RT_LOG_INFO, "trouped", "stopping after signal %d", (int)stop_signal);
	return EXIT_SUCCESS;
}

void td_shutdown_begin(int code)
{
	late_exit_code = code;
	struct itimerval limit = {.it_value = {.tv_sec = STOP_WITHIN_USEC / 1000000,
					  .tv_usec = STOP_WITHIN_USEC % 1000000}};
	setitimer(ITIMER_REAL, &limit, NULL);
}

int td_shutdown_exit_code(int code)
{
	if (reason_is_set(&failure) && code == EXIT_SUCCESS) {
		rt_log(RT_LOG_ERROR, "trouped", "storage failed while stopping: %s", failure.text);
		return TD_EXIT_STORAGE;
	}
	if (code == EXIT_SUCCESS) {
		rt_log(RT_LOG_INFO, "trouped", "stopped");
	}
	return code;
}

/* ---- restarting ---- */

static char **restart_copy_list(char *const *list)
{
	size_t count = 0;
	while (list != NULL && list[count] != NULL) {
		count++;
	}
	char **copy = RT_MUST(calloc(count + 1, sizeof(*copy)));
	for (size_t i = 0; i < count; i++) {
		copy[i] = RT_MUST(strdup(list[i]));
	}
	return copy;
}

void td_shutdown_remember_start(char *const *argv)
{
	arguments = restart_copy_list(argv);
	environment = restart_copy_list(environ);
}

/* Returns the program's real path, which preserves the process name. Returns /proc/self/exe instead
 * if an upgrade has replaced the file at that path. */
static const char *restart_find_program(char path[PATH_MAX])
{
	struct stat running, named;
	const ssize_t size = readlink(OWN_PROGRAM, path, PATH_MAX - 1);
	path[size > 0 ? size : 0] = '\0';
	return stat(OWN_PROGRAM, &running) == 0 && stat(path, &named) == 0 &&
			       running.st_ino == named.st_ino && running.st_dev == named.st_dev
		       ? path
		       : OWN_PROGRAM;
}

void td_shutdown_restart_if_asked(void)
{
	char path[PATH_MAX];
	sigset_t none;
	if (!restart_is_wanted()) {
		return;
	}
	/* Timers and the signal mask would survive execve, and a stop signal that a handler caught
	 * would be lost, so all three are reset first. */
	(void)setitimer(ITIMER_REAL, &(struct itimerval){0}, NULL);
	sigemptyset(&none);
	(void)pthread_sigmask(SIG_SETMASK, &none, NULL);
	(void)signal(SIGTERM, SIG_DFL);
	(void)signal(SIGINT, SIG_DFL);
	if (stop_signal == 0) {
		(void)execve(restart_find_program(path), arguments, environment);
	}
}
