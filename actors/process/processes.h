/*
 * processes.h - the process managers of one worker. docs/processes.md says what they promise.
 *
 * Threads: open and free before the worker runs or after it stopped; everything else on it.
 */
#ifndef ACTORS_PROCESS_PROCESSES_H
#define ACTORS_PROCESS_PROCESSES_H

#include "actors/contract/call.h"
#include "actors/contract/registry.h"
#include "persistence/record.h"
#include "proto/json.h"

struct ac_processes;

/* One run of react or outcome. */
struct ac_process_step {
	uint64_t offset;
	uint32_t shard, index; /* of the event */
	uint32_t key;          /* of the process manager */
	uint32_t outcome;      /* which of the event's, from 1; 0: react */
};

struct ac_processes_options {
	const struct ac_registry *registry;
	struct rt_thread *thread;
	uint32_t shard_count;
	/* A chain of calls; done of each runs exactly once, on any thread. */
	void (*submit)(void *arg, struct ac_call *chain);
	void *arg;
};

struct ac_processes *ac_processes_open(const struct ac_processes_options *options);
void ac_processes_free(struct ac_processes *processes); /* NULL is a no-op */
/* This worker leads the shard from now on, or no longer. upto: all that is committed so far. */
void ac_processes_lead(struct ac_processes *processes, uint32_t shard, uint64_t upto);
void ac_processes_leave(struct ac_processes *processes, uint32_t shard);
/* While it leads: a record was committed, in the log's order; then, that all up to there are, of
 * which some may not have been shown. Nothing is sent from inside. */
void ac_processes_record(struct ac_processes *processes, uint32_t shard, uint64_t offset,
	const struct ps_record *record);
void ac_processes_committed(struct ac_processes *processes, uint32_t shard, uint64_t upto);
/* Begins nothing any more; what is under way ends. */
void ac_processes_stop(struct ac_processes *processes);
/* A JSON array with one object for each. */
void ac_processes_status(struct ac_processes *processes, struct pr_buffer *out);
/* Adds what an operator has to see to, sentences with the command that helps, to the texts of a
 * JSON array; first: nothing stands before them. Returns whether that is still so. */
bool ac_processes_add_alerts(
	const struct ac_processes *processes, bool first, struct pr_buffer *out);

#endif
