/*
 * supervisor.h - runs a group of identical workers in any language, and reports their health.
 *
 * Each worker sends heartbeats (docs/worker-protocol.md). They are UDP datagrams on the loopback
 * interface, because a launcher such as npx closes inherited descriptors, and a container may have
 * no writable directory. A random key for each start keeps other processes from forging them.
 *
 * Threads: the process must have only one.
 */
#ifndef CMD_TROUPE_WORK_SUPERVISOR_H
#define CMD_TROUPE_WORK_SUPERVISOR_H

#include "cmd/troupe/options.h"

/* Calls `run` in a child process for each worker. Returns the exit code once all have ended, after
 * SIGTERM or SIGINT, or because a worker exited before it was ready. */
enum tr_exit tr_supervisor_run(
	const struct tr_options *options, enum tr_exit (*run)(const struct tr_options *options));
/* Sends a worker's heartbeat. Does nothing if the process has no supervisor. */
void tr_supervisor_send_heartbeat(bool ready);

#endif
