/*
 * work.h - the state that the processes of `troupe work` share.
 *
 *   command.c             the parent: loads the modules, runs none of their code, restarts children
 *     sessions.c          a single-threaded child that runs the aggregates
 *     process_managers.c  a child that runs the process managers
 *
 * The children are forked, so they have the modules as they were when the parent started. With
 * --workers or --health, supervisor.c runs one such parent for each worker.
 */
#ifndef CMD_TROUPE_WORK_WORK_H
#define CMD_TROUPE_WORK_WORK_H

#include <signal.h>

#include "actors/consumer/process/processes.h"
#include "cmd/troupe/work/addresses.h"
#include "cmd/troupe/work/buffer.h"
#include "cmd/troupe/work/fault.h"
#include "proto/client/credentials.h"

#define TR_BLAMES_MAX    2048u
#define TR_PROCESSES_MAX 256u
#define TR_STEP_MS       1000u   /* the longest wait of the loop that runs the aggregates */
#define TR_DRAIN_MS      300000u /* how long a stopping worker may wait for entities to move */

/* The state that outlives a child. It is in memory shared between the parent and its children. */
struct tr_shared {
	struct tr_fault_counts faults;
	/* The nodes' addresses. A child that changes them must then send SIGUSR1 to the parent,
	 * which restarts the child that runs the process managers, so that its clients get the new
	 * addresses. */
	struct tr_addresses addresses;
	_Atomic bool welcomed; /* true once a node has accepted the aggregates */
	/* For heartbeats: whether the aggregates have a session, when their loop last ran, and when
	 * a node last answered each process manager's poll. A time is 0 until then. */
	_Atomic bool serving;
	_Atomic uint64_t stepped_ms, polled_ms[TR_PROCESSES_MAX];
	/* for each process manager, the id of its last session with the cluster */
	uint64_t sessions[TR_PROCESSES_MAX];
	/* How often a child process has crashed while a process manager was handling an event.
	 * `blames` holds the events of the newest TR_BLAMES_MAX such crashes. */
	_Atomic uint64_t blame_count;
	struct tr_blame {
		/* the process manager and event whose handling crashed a child process; it is not
		 * run again */
		struct ac_process_step step;
		char text[RT_CRASH_TEXT];
	} blames[TR_BLAMES_MAX];
};

struct tr_work {
	struct ac_registry *registry;
	char name[129]; /* the worker's name */
	struct tr_buffer hello;
	uint32_t type_count; /* number of aggregate types in `hello` */
	const struct troupe_process **processes;
	uint32_t process_count, process_cap;
	/* A digest of the modules as they were loaded; a deploy may replace the files later. */
	uint64_t code;
	uint64_t memory_bytes;
	uint32_t turn_timeout_ms;
	struct pr_token_source token;
	struct rt_tls *tls;
	struct pr_trust_file ca_file;
	const char *label; /* the release's label, from TROUPE_RELEASE */
	/* True under `troupe rehearse`: the worker has no credentials, and runs no process
	 * managers. */
	bool rehearsal;
	struct tr_shared *shared;
	pid_t parent;
	uint64_t instance; /* Join.instance in consumers.proto */
	sigset_t stops;    /* SIGTERM and SIGINT */
	bool restarted; /* true if a child process has exited before, so this start is a restart */
};

/* The main functions of the two children. Each starts with the signals in `stops` blocked, runs
 * until one of them arrives, and returns its exit code. TR_USAGE and TR_DENIED mean that a restart
 * would not help. */
int tr_sessions_run(const struct tr_work *work);
int tr_process_managers_run(const struct tr_work *work);

#endif
