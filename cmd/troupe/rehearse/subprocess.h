/*
 * subprocess.h - a process that a rehearsal starts, and the end of what it has written.
 *
 * It has a process group of its own, which ends with it.
 *
 * Threads:  the main one.
 * Blocking: only tr_subprocess_stop. The owner polls child.out and calls tr_child_read.
 */
#ifndef CMD_TROUPE_REHEARSE_SUBPROCESS_H
#define CMD_TROUPE_REHEARSE_SUBPROCESS_H

#include <stdint.h>

#include "cmd/troupe/cluster/child.h"

#define TR_TAIL_BYTES 2048u

struct tr_subprocess {
	struct tr_child child;
	bool verbose; /* its output goes to standard error as it comes */
	pid_t group;  /* 0: none */
	char tail[TR_TAIL_BYTES];
	size_t tail_size;
};

/* `name` stands before each line of its output. */
void tr_subprocess_init(struct tr_subprocess *process, const char *name, bool verbose);
RT_NODISCARD rt_err tr_subprocess_start(
	struct tr_subprocess *process, const char *const *argv, struct rt_errinfo *info);
/* Sends the signal (0: none) and kills the group after grace_ms. False: it had to be killed. */
bool tr_subprocess_stop(struct tr_subprocess *process, int signal, uint32_t grace_ms);
/* Prints its last lines to standard error, unless they are there already. */
void tr_subprocess_print_tail(const struct tr_subprocess *process);
void tr_subprocess_done(struct tr_subprocess *process); /* stops it */

#endif
