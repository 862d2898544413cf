/*
 * child.h - starts a child process, such as a node, collects its output, and stops it.
 *
 * The child's output goes to a log file with its name before each line, so that several logs can be
 * read as one. The child has its own process group, so that Ctrl-C reaches only the parent, which
 * passes it on. The child gets SIGTERM if the parent dies.
 *
 * Threads:  one. Start children before the process has other threads.
 * Blocking: never; the owner polls `out`.
 */
#ifndef CMD_TROUPE_CLUSTER_CHILD_H
#define CMD_TROUPE_CLUSTER_CHILD_H

#include <stdio.h>
#include <sys/types.h>

#include "runtime/base/err.h"

#define TR_CHILD_NAME 16u
#define TR_CHILD_LINE 2048u

struct tr_child {
	char name[TR_CHILD_NAME];
	char log_path[512];
	pid_t pid;  /* 0 if the child is not running */
	int out;    /* pipe from the child's standard output and error; -1 if closed */
	int status; /* the status from waitpid, once the child has ended */
	bool ready; /* true once the child has printed its "ready" line */
	FILE *log;
	char line[TR_CHILD_LINE]; /* the current, incomplete line of output */
	size_t line_size;
	char last[256]; /* the last non-empty line of output */
};

/* Writes the path of trouped to `out`: `given` if it is not NULL, else the trouped beside this
 * program (installed or in a build tree), else the bare name, to be found in PATH. */
void tr_child_find_trouped(const char *given, char *out, size_t capacity);
/* Starts the child. argv[0] is a path, or a name to look up in PATH. Returns RT_E_IO, with the
 * reason in info, on failure. */
rt_err tr_child_start(struct tr_child *child, const char *const *argv, struct rt_errinfo *info);
/* Copies the output that is available now to the log. */
void tr_child_read(struct tr_child *child);
/* Returns true, once, when the child has ended. `status` is then set, and all output is in the
 * log. */
bool tr_child_reap(struct tr_child *child);
/* Sends a signal to the child. Does nothing if it is not running. */
void tr_child_signal(const struct tr_child *child, int number);
/* Describes how the child ended: "ended with exit code 1" or "was killed by signal 9". */
void tr_child_describe_exit(const struct tr_child *child, char *out, size_t capacity);
void tr_child_done(struct tr_child *child);

#endif
