/*
 * runner.h - runs one built-in process manager on one shard thread.
 *
 * The runner feeds the process manager the events of the shards that this thread leads, in order.
 * It sends the resulting commands, and saves a checkpoint.
 *
 *   lead --> load the checkpoint --> read later events from the feed ----+
 *               (progress.h)           ^                                 v
 *                                      | at a limit, or not shown   react --> commands --> outcome
 *                                      |                                 ^
 *                                   records as they are committed -------+
 *
 * While it keeps up, the runner reads nothing: it is shown each record when that is committed.
 *
 * Order:   an entity's events are handled one at a time, each after all commands of the previous
 *          one have finished. Events of different entities are handled concurrently.
 * Limits:  in progress are at most AC_PROCESS_WINDOW events or AC_PROCESS_BYTES for each shard, and
 *          AC_PROCESS_ALL events for all shards, plus one page; this leaves the node capacity for
 *          clients' calls. At most AC_PROCESS_COMMANDS commands exist, plus those of one event.
 * Failure: a command without a final response is retried forever, with the same id. If an event
 *          cannot be decoded, or the process manager breaks a rule, it halts in that shard. The log
 *          and the status report this until an operator skips the event (progress.h).
 * Threads: the shard thread. Responses arrive on any thread, and are posted to the shard thread.
 */
#ifndef ACTORS_CONSUMER_PROCESS_RUNNER_H
#define ACTORS_CONSUMER_PROCESS_RUNNER_H

#include "actors/consumer/process/processes.h"

#define AC_PROCESS_WINDOW   256u
#define AC_PROCESS_ALL      8192u
#define AC_PROCESS_BYTES    (1024u * 1024u)
/* the limit of unfinished commands; each takes about 512 bytes plus its payload */
#define AC_PROCESS_COMMANDS 8192u

struct ac_process_runner;

struct ac_process_runner *ac_process_runner_new(
	const struct ac_processes_options *options, const struct troupe_process *process);
/* Frees the runner. All calls that it has submitted must have completed. */
void ac_process_runner_free(struct ac_process_runner *runner);
/* These do for one runner what the functions of processes.h with the same verbs do for all. */
void ac_process_runner_lead(struct ac_process_runner *runner, uint32_t shard, uint64_t upto);
void ac_process_runner_record(struct ac_process_runner *runner, uint32_t shard, uint64_t offset,
	const struct ps_record *record);
void ac_process_runner_committed(struct ac_process_runner *runner, uint32_t shard, uint64_t upto);
void ac_process_runner_leave(struct ac_process_runner *runner, uint32_t shard);
void ac_process_runner_stop(struct ac_process_runner *runner);
void ac_process_runner_status(struct ac_process_runner *runner, struct pr_buffer *out);
/* Appends an alert for each shard in which the process manager has halted. `first` and the result
 * are as in ac_processes_add_alerts. */
bool ac_process_runner_add_alerts(
	const struct ac_process_runner *runner, bool first, struct pr_buffer *out);

#endif
