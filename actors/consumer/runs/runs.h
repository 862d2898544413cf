/*
 * runs.h - drives the runs of process managers, in workers and in the node's C modules, for the
 * shards that one thread leads. docs/processes.md has the guarantees, proto/runs.proto the
 * protocol, and tests/spin/ its models.
 *
 * A run is one process manager handling one event. Its operations, and the order of their outcomes,
 * are stored in the log of the event's shard (actors/system/run_rows.h). No operation starts until
 * it and every earlier outcome are committed. So the next leader needs nothing from this one, and a
 * replay takes the same path wherever that path had an effect.
 *
 * Runs are timer rows and not entities, so they scale with the shards, load no entity, and get an
 * index by due time, replication, backups and sweeps. The node orders the outcomes, so races are
 * decided alike in all languages, and a command is retried without a worker.
 *
 * Threads: call ac_runs_new and ac_runs_free while the shard thread is not running, and everything
 *          else on that thread.
 * Memory:  runs that wait, are queued or have ended exist only on disk. The others are limited for
 *          each process manager, which reads no further events at the limit.
 * Cost:    one read for each shard that the thread begins to lead. Without a module, nothing else
 *          before the first call.
 */
#ifndef ACTORS_CONSUMER_RUNS_RUNS_H
#define ACTORS_CONSUMER_RUNS_RUNS_H

#include "actors/entity/shard.h"
#include "actors/system/run_rows.h"

struct ac_runs;

struct ac_runs_options {
	const struct ac_registry *registry;
	struct rt_thread *thread;
	uint32_t shard_count;
	uint64_t seed; /* random seed for the ids of the engine and its sessions */
	/* Submits a chain of calls. The `done` of each runs exactly once, on any thread. */
	void (*submit)(void *arg, struct ac_call *chain);
	void *arg;
};

struct ac_runs_port {
	/* Returns false if leadership is about to move, so that no record may be written. */
	bool (*is_open)(const struct ac_shard *shard);
	uint32_t (*shard_of)(uint64_t hash, uint32_t shard_count);
};

struct ac_runs *ac_runs_new(const struct ac_runs_options *options);
void ac_runs_free(struct ac_runs *runs); /* accepts NULL */

/* Call ac_runs_lead after ac_timers_lead, and ac_runs_leave before ac_shard_drop. ac_runs_leave
 * does nothing for a shard that the thread does not lead. */
void ac_runs_lead(struct ac_runs *runs, struct ac_shard *shard, const struct ac_runs_port *port);
void ac_runs_leave(struct ac_runs *runs, struct ac_shard *shard);
/* Report the commits of a shard that the thread leads. Call ac_runs_record for each record, in log
 * order, and ac_runs_committed after ac_shard_commit. */
void ac_runs_record(
	struct ac_runs *runs, uint32_t shard, uint64_t offset, const struct ps_record *record);
void ac_runs_committed(struct ac_runs *runs, uint32_t shard);
/* Writes the runs' unsaved state, stops driving runs in all shards, and ends all calls. Later calls
 * get UNAVAILABLE. */
void ac_runs_stop(struct ac_runs *runs);

/* Appends the status of each module's process manager, as items of a JSON array. `first` says that
 * the array is empty so far. */
void ac_runs_add_modules(const struct ac_runs *runs, bool first, struct pr_buffer *out);
/* Appends an alert for each shard in which a module's run has halted, as items of a JSON array.
 * `first` says that the array is empty so far. Returns true if it is still empty. */
bool ac_runs_add_alerts(const struct ac_runs *runs, bool first, struct pr_buffer *out);

/* Handles a call of type AC_RUNS_TYPE for a shard that the thread leads. Access control must have
 * set `by` to the name of the caller's token, and `position` to lines of text:
 *
 *   Open, Poll        the token's feed permissions; no lines allow all events
 *   Send              "N PERMISSION" for each message N, from 0, that lacks this permission;
 *                     "N+" stands for all messages from N on
 *   calls with an Ask the token's permissions, if it may see only the runs of some entities
 *
 * The call always gets a response. */
void ac_runs_call(struct ac_runs *runs, struct ac_shard *shard, struct ac_call *call);
/* Drops each process manager's last error, which may quote a value that a sweep removes. */
void ac_runs_forget_errors(struct ac_runs *runs);

#endif
