/* child.c - forks a child process, logs its output, and reaps it. */
#include "cmd/troupe/cluster/child.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define EXIT_NO_PROGRAM 127

void tr_child_find_trouped(const char *given, char *out, size_t capacity)
{
	static const char *const places[] = {"trouped", "../trouped/trouped"};
	char self[PATH_MAX];
	snprintf(out, capacity, "%s", given != NULL ? given : "trouped");
	ssize_t size = readlink("/proc/self/exe", self, sizeof(self) - 1);
	if (given != NULL || size <= 0) {
		return;
	}
	self[size] = '\0';
	char *slash = strrchr(self, '/');
	for (size_t i = 0; slash != NULL && i < sizeof(places) / sizeof(places[0]); i++) {
		char path[PATH_MAX + 32];
		snprintf(path, sizeof(path), "%.*s/%s", (int)(slash - self), self, places[i]);
		if (access(path, X_OK) == 0 && strlen(path) < capacity) {
			snprintf(out, capacity, "%s", path);
			return;
		}
	}
}

/* Runs in the child between fork and exec, so it may make only system calls. */
static void child_become(const char *const *argv, int out, pid_t parent)
{
	sigset_t none;
	sigemptyset(&none);
	pthread_sigmask(SIG_SETMASK, &none, NULL);
	signal(SIGPIPE, SIG_DFL);
	setpgid(0, 0);
	prctl(PR_SET_PDEATHSIG, SIGTERM);
	if (getppid() != parent) {
		_exit(EXIT_NO_PROGRAM);
	}
	int in = open("/dev/null", O_RDONLY | O_CLOEXEC);
	if (in < 0 || dup2(in, STDIN_FILENO) < 0 || dup2(out, STDOUT_FILENO) < 0 ||
		dup2(out, STDERR_FILENO) < 0) {
		_exit(EXIT_NO_PROGRAM);
	}
	execvp(argv[0], (char *const *)(uintptr_t)argv);
	static const char why[] = "the program cannot be run; check its path and permissions\n";
	if (write(STDERR_FILENO, why, sizeof(why) - 1) < 0) {
		_exit(EXIT_NO_PROGRAM);
	}
	_exit(EXIT_NO_PROGRAM);
}

rt_err tr_child_start(struct tr_child *child, const char *const *argv, struct rt_errinfo *info)
{
	int ends[2] = {-1, -1};
	child->ready = false;
	child->line_size = 0;
	child->last[0] = '\0';
	if (child->log == NULL) {
		child->log = fopen(child->log_path, "ae");
	}
	if (child->log == NULL) {
		return rt_errinfo_set(info, RT_E_IO, "cannot open the log %s: %m", child->log_path);
	}
	if (pipe2(ends, O_CLOEXEC) != 0 || fcntl(ends[0], F_SETFL, O_NONBLOCK) != 0) {
		return rt_errinfo_set(info, RT_E_IO,
			"cannot create a pipe for the output of %s: %m", child->name);
	}
	pid_t parent = getpid();
	pid_t pid = fork();
	if (pid == 0) {
		child_become(argv, ends[1], parent);
	}
	close(ends[1]);
	if (pid < 0) {
		close(ends[0]);
		return rt_errinfo_set(info, RT_E_IO, "%s: cannot be started: %m", child->name);
	}
	child->pid = pid;
	child->out = ends[0];
	return RT_OK;
}

static void child_take_line(struct tr_child *child)
{
	child->line[child->line_size] = '\0';
	fprintf(child->log, "%s | %s\n", child->name, child->line);
	if (strncmp(child->line, "ready ", 6) == 0) {
		child->ready = true;
	}
	if (child->line_size > 0) {
		snprintf(child->last, sizeof(child->last), "%.*s", (int)sizeof(child->last) - 1,
			child->line);
	}
	child->line_size = 0;
}

static void child_take(struct tr_child *child, const char *data, size_t size)
{
	for (size_t i = 0; i < size; i++) {
		if (data[i] == '\n' || child->line_size == sizeof(child->line) - 1) {
			child_take_line(child);
		}
		if (data[i] != '\n') {
			child->line[child->line_size++] = data[i];
		}
	}
}

static void child_close_output(struct tr_child *child)
{
	if (child->out >= 0) {
		close(child->out);
		child->out = -1;
	}
}

void tr_child_read(struct tr_child *child)
{
	char data[4096];
	while (child->out >= 0) {
		ssize_t size = read(child->out, data, sizeof(data));
		if (size > 0) {
			child_take(child, data, (size_t)size);
		} else if (size == 0 || (errno != EAGAIN && errno != EINTR)) {
			child_close_output(child);
		} else if (errno == EAGAIN) {
			break;
		}
	}
	fflush(child->log);
}

bool tr_child_reap(struct tr_child *child)
{
	if (child->pid == 0 || waitpid(child->pid, &child->status, WNOHANG) != child->pid) {
		return false;
	}
	tr_child_read(child);
	if (child->line_size > 0) {
		child_take_line(child);
	}
	child_close_output(child);
	child->pid = 0;
	return true;
}

void tr_child_signal(const struct tr_child *child, int number)
{
	if (child->pid != 0) {
		kill(child->pid, number);
	}
}

void tr_child_describe_exit(const struct tr_child *child, char *out, size_t capacity)
{
	if (WIFSIGNALED(child->status)) {
		snprintf(out, capacity, "was killed by signal %d", WTERMSIG(child->status));
	} else {
		snprintf(out, capacity, "ended with exit code %d", WEXITSTATUS(child->status));
	}
}

void tr_child_done(struct tr_child *child)
{
	child_close_output(child);
	if (child->log != NULL) {
		fclose(child->log);
		child->log = NULL;
	}
}
