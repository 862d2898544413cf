/*
 * processes.h - the built-in process managers (sagas) of one shard thread. They store no operations
 * of their runs, and so work whether the feature `runs` is on or off.
 *
 * They run on the leader's shard thread and not from the feed, so their commands leave in the loop
 * iteration of the commit.
 *
 * Threads: call ac_processes_open and ac_processes_free while the shard thread is not running, and
 *          everything else on that thread.
 */
#ifndef ACTORS_CONSUMER_PROCESS_PROCESSES_H
#define ACTORS_CONSUMER_PROCESS_PROCESSES_H

#include "actors/call/call.h"
#include "actors/catalog/registry.h"
#include "persistence/record.h"
#include "proto/json.h"

struct ac_processes;

/* Identifies one run of a process manager's react or outcome function. */
struct ac_process_step {
	uint64_t offset;
	uint32_t shard, index; /* the event's shard, and its index within its record */
	uint32_t key;          /* hash of the process manager's name (ac_process_key) */
	/* 0 for the call of `react`; otherwise which call of the `outcome` function for this event,
	 * from 1 */
	uint32_t outcome;
};

struct ac_processes_options {
	const struct ac_registry *registry;
	struct rt_thread *thread;
	uint32_t shard_count;
	/* Submits a chain of calls. The `done` of each runs exactly once, on any thread. */
	void (*submit)(void *arg, struct ac_call *chain);
	void *arg;
};

/* Returns the node's process manager with this index, or NULL past the last. */
const struct troupe_process *ac_process_at(const struct ac_registry *registry, uint32_t index);
/* Returns true if the run engines (actors/consumer/runs/) drive this C process manager. They do if
 * it comes from a loaded module, and the feature `runs` is on. */
bool ac_process_has_runs(const struct ac_registry *registry, const struct troupe_process *process);

struct ac_processes *ac_processes_open(const struct ac_processes_options *options);
void ac_processes_free(struct ac_processes *processes); /* does nothing if `processes` is NULL */
/* Report that this thread starts or stops leading a shard. `upto` is the shard's last committed
 * offset. */
void ac_processes_lead(struct ac_processes *processes, uint32_t shard, uint64_t upto);
void ac_processes_leave(struct ac_processes *processes, uint32_t shard);
/* Report commits of a shard that this thread leads. ac_processes_record passes one committed
 * record; call it in log order. ac_processes_committed then reports that all records up to `upto`
 * are committed, including any that were not passed. Neither function sends a command before it
 * returns. */
void ac_processes_record(struct ac_processes *processes, uint32_t shard, uint64_t offset,
	const struct ps_record *record);
void ac_processes_committed(struct ac_processes *processes, uint32_t shard, uint64_t upto);
/* Stops starting new work. Calls in flight run to their end. */
void ac_processes_stop(struct ac_processes *processes);
/* Appends the status of each process manager, as the first items of a JSON array. Returns true if
 * nothing was appended. */
bool ac_processes_status(struct ac_processes *processes, struct pr_buffer *out);
/* Appends alerts, as items of a JSON array of strings. Each alert names a problem and the command
 * that fixes it. `first` says that the array is empty so far. Returns true if it is still empty. */
bool ac_processes_add_alerts(
	const struct ac_processes *processes, bool first, struct pr_buffer *out);

#endif
