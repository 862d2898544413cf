/*
 * work.h - what the processes of `troupe work` share.
 *
 *   command.c     loads the modules and runs none of their code; starts a child again that ends
 *     sessions.c    a child with one thread: the aggregates
 *     process_managers.c   a child: the process managers
 *
 * Children are forks, so they have the modules as they were at the start.
 */
#ifndef CMD_TROUPE_WORK_WORK_H
#define CMD_TROUPE_WORK_WORK_H

#include <signal.h>

#include "actors/process/processes.h"
#include "cmd/troupe/work/addresses.h"
#include "cmd/troupe/work/buffer.h"
#include "cmd/troupe/work/fault.h"
#include "proto/client/credentials.h"

#define TR_BLAMES_MAX    2048u
#define TR_PROCESSES_MAX 256u

/* Outlives the children, in memory that is shared with them. */
struct tr_shared {
	struct tr_fault_counts faults;
	struct tr_addresses addresses; /* Their writer sends SIGUSR1 to its parent afterwards. */
	_Atomic bool welcomed;         /* A node has accepted the aggregates. */
	uint64_t sessions[TR_PROCESSES_MAX]; /* the last one of each process manager */
	_Atomic uint64_t blame_count;        /* The newest TR_BLAMES_MAX are kept. */
	struct tr_blame {
		struct ac_process_step step; /* that ended a child, and is not run again */
		char text[RT_CRASH_TEXT];
	} blames[TR_BLAMES_MAX];
};

struct tr_work {
	struct ac_registry *registry;
	char name[129]; /* of the worker */
	struct tr_buffer hello;
	uint32_t type_count; /* in it */
	const struct troupe_process **processes;
	uint32_t process_count, process_cap;
	uint64_t code; /* a digest of the modules at their load; a deploy may replace the files */
	uint64_t memory_bytes;
	uint32_t turn_timeout_ms;
	char token[PR_SHOWN_TOKEN_MAX];
	struct rt_tls *tls;
	struct pr_trust_file ca_file;
	const char *label; /* of the release */
	bool rehearsal;    /* it has no credentials, and runs no process manager */
	struct tr_shared *shared;
	pid_t parent;
	sigset_t stops; /* SIGTERM and SIGINT */
	bool restarted; /* a child has ended before */
};

/* The children. Each begins with the stops blocked, runs until one of them comes, and
 * returns its exit code. TR_USAGE, TR_DENIED: a new start would not help. */
int tr_sessions_run(const struct tr_work *work);
int tr_process_managers_run(const struct tr_work *work);

#endif
