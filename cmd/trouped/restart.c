/* restart.c - saves the arguments and environment of the process, and executes the program
 * again. */
#include "cmd/trouped/restart.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include "runtime/base/assert.h"

#define OWN_PROGRAM "/proc/self/exe"

static char **arguments, **environment;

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

void td_restart_remember(char *const *argv)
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

void td_restart_now(const volatile sig_atomic_t *stop_signal)
{
	char path[PATH_MAX];
	sigset_t none;
	/* Timers and the signal mask would survive execve, and a stop signal that a handler caught
	 * would be lost, so all three are reset first. */
	(void)setitimer(ITIMER_REAL, &(struct itimerval){0}, NULL);
	sigemptyset(&none);
	(void)pthread_sigmask(SIG_SETMASK, &none, NULL);
	(void)signal(SIGTERM, SIG_DFL);
	(void)signal(SIGINT, SIG_DFL);
	if (*stop_signal == 0) {
		(void)execve(restart_find_program(path), arguments, environment);
	}
}
