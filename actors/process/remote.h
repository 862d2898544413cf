/*
 * remote.h - one process manager outside of the nodes: the runner of runner.h, for all shards, over
 * a client. Its command ids and its progress are those that it has in a node.
 *
 * Of several programs that run it one is active. It saves its progress with an expected sequence
 * number and steps back at a conflict. Two that are active for a moment send the same commands.
 *
 *   start --> active --conflict--> waits for an event beyond the progress --> waits 3 s --+
 *               ^                         ^                                               |
 *               |                         +------------ the progress has moved -----------+
 *               +-------------------------------------- it has not -----------------------+
 *
 * Threads: start on any; all else happens on options->worker.
 * Memory:  it runs, and borrows what it is given, until the process ends.
 */
#ifndef ACTORS_PROCESS_REMOTE_H
#define ACTORS_PROCESS_REMOTE_H

#include <troupe/client.h>

#include "actors/process/processes.h"

/* options: without submit. lost: the store has another past than it had, so nothing that is under
 * way may go on; it ends the process. */
void ac_process_remote_start(const struct ac_processes_options *options,
	const struct troupe_process *process, struct troupe_client *client,
	void (*lost)(const char *why));

#endif
