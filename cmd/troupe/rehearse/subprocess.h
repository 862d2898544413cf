/*
 * subprocess.h - a process that a rehearsal starts, with the tail of its output.
 *
 * The process has its own process group, which is killed when the process is stopped.
 *
 * Threads:  the main thread.
 * Blocking: only while the process is being stopped. The owner polls child.out and calls
 *           tr_child_read.
 */
#ifndef CMD_TROUPE_REHEARSE_SUBPROCESS_H
#define CMD_TROUPE_REHEARSE_SUBPROCESS_H

#include <stdint.h>

#include "cmd/troupe/cluster/child.h"

#define TR_TAIL_BYTES 2048u

struct tr_subprocess {
	struct tr_child child;
	bool verbose; /* true to copy the output to standard error as it arrives */
	pid_t group;  /* the process group; 0 if there is none */
	char tail[TR_TAIL_BYTES];
	size_t tail_size;
};

/* Initializes the struct. `name` is put before each line of the process's output. */
void tr_subprocess_init(struct tr_subprocess *process, const char *name, bool verbose);
rt_err tr_subprocess_start(
	struct tr_subprocess *process, const char *const *argv, struct rt_errinfo *info);
/* Sends the signal, unless it is 0, waits up to grace_ms for the process to end, and kills its
 * group. Returns false if the process itself had to be killed. */
bool tr_subprocess_stop(struct tr_subprocess *process, int signal, uint32_t grace_ms);
/* Prints the last lines of the output on standard error, unless `verbose` has already shown
 * them. */
void tr_subprocess_print_tail(const struct tr_subprocess *process);
/* Stops the process and releases the struct. */
void tr_subprocess_done(struct tr_subprocess *process);

#endif
