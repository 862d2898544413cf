/*
 * runner.h - one process manager on one worker.
 *
 * The events of the shards that this worker leads go to it in order, its orders go out, and how far
 * it is is kept.
 *
 *   lead --> how far was it? --> read what is behind that from the feed --+
 *              (progress.h)            ^                                  v
 *                                      | no room, or not shown        react --> orders --> outcome
 *                                      |                                  ^
 *                                   records as they are committed --------+
 *
 * While it keeps up it reads nothing: each record is shown to it when it is committed.
 *
 * Order:   events of one entity one after the other, each when all that the one before it ordered
 *          is over. Those of different entities at the same time.
 * Limits:  AC_PROCESS_WINDOW events or AC_PROCESS_BYTES of a shard under way, AC_PROCESS_ALL of all
 *          shards, and one page more: clients need the node's calls too. AC_PROCESS_COMMANDS, and
 *          those of one event more.
 * Failure: an order without an answer that decides it is sent again, for ever, with the same id.
 *          What cannot be read, or breaks the rules of the contract, stops its shard here: said in
 *          log and status, until it is told to skip that event (progress.h).
 * Threads: the worker. Answers come from any and are posted to it.
 */
#ifndef ACTORS_PROCESS_RUNNER_H
#define ACTORS_PROCESS_RUNNER_H

#include "actors/process/processes.h"

#define AC_PROCESS_WINDOW   256u
#define AC_PROCESS_ALL      8192u
#define AC_PROCESS_BYTES    (1024u * 1024u)
#define AC_PROCESS_COMMANDS 8192u /* about 512 bytes each, and what they say */

struct ac_process_runner;

struct ac_process_runner *ac_process_runner_new(
	const struct ac_processes_options *options, const struct troupe_process *process);
/* Its calls are answered. */
void ac_process_runner_free(struct ac_process_runner *runner);
/* As those of processes.h. */
void ac_process_runner_lead(struct ac_process_runner *runner, uint32_t shard, uint64_t upto);
void ac_process_runner_record(struct ac_process_runner *runner, uint32_t shard, uint64_t offset,
	const struct ps_record *record);
void ac_process_runner_committed(struct ac_process_runner *runner, uint32_t shard, uint64_t upto);
void ac_process_runner_leave(struct ac_process_runner *runner, uint32_t shard);
void ac_process_runner_stop(struct ac_process_runner *runner);
void ac_process_runner_status(struct ac_process_runner *runner, struct pr_buffer *out);
/* A sentence for each shard in which it stands still, as texts of a JSON array; first: nothing
 * stands before them. Returns whether that is still so. */
bool ac_process_runner_add_alerts(
	const struct ac_process_runner *runner, bool first, struct pr_buffer *out);

#endif
