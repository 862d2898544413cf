/*
 * job.h - a job: one event that a process manager (saga) handles, the commands that it sends for
 * the event, and their outcomes. The public API calls these commands "orders" (troupe_order).
 *
 * This file sends nothing: it puts new commands on a list for its owner. A command's id is derived
 * from the event's position in the log, the number of times that the log forked before the event
 * (`troupe cluster recover`), and the command's number within the job. Outcomes are delivered in
 * the order of these numbers, whichever response arrives first, so every run numbers its commands
 * alike.
 *
 * Threads: a struct ac_jobs and its jobs are not thread-safe.
 * Memory:  a job owns a copy of its event, and its commands. An event that causes no command needs
 *          no job.
 */
#ifndef ACTORS_CONSUMER_PROCESS_JOB_H
#define ACTORS_CONSUMER_PROCESS_JOB_H

#include <sys/queue.h>
#include <troupe/process.h>

#include "actors/call/call.h"
#include "actors/consumer/feed/event.h"
#include "actors/consumer/process/processes.h"
#include "actors/system/progress.h"
#include "actors/system/stored_run.h"

/* Most commands for one event; equal to the limit on the events of one command. */
#define AC_JOB_COMMANDS_MAX     1000u
#define AC_JOB_COMMAND_ID_BYTES 16u
#define AC_JOB_HISTORIES        64u
#define AC_JOB_CAUSE_CHARS      28u /* buffer size for the "SHARD:OFFSET" of the causing event */

struct ac_job_command {
	struct ac_call call; /* must be first */
	struct ac_jobs *home;
	struct ac_job *job;
	struct ac_job_command *next; /* the job's command with the next number */
	uint32_t tag;
	bool over; /* true once the response in `call` is final */
	uint8_t id[AC_JOB_COMMAND_ID_BYTES];
	char cause[AC_JOB_CAUSE_CHARS];

	/* The owner uses these fields while the command waits for a retry. */
	uint32_t tries;
	uint64_t due_ms;
	struct ac_job_command *next_retry;
	uint8_t bytes[];
};

struct ac_job {
	struct ac_projection_event event;
	/* The commands whose outcomes have not been delivered yet. */
	struct ac_job_command *orders, **orders_end;
	struct pr_trace trace; /* the event's trace context, which its commands inherit */
	uint32_t count;        /* number of commands so far */
	/* number of commands whose outcome was passed to the process manager */
	uint32_t told;

	/* The owner of the job uses the fields from here on. */
	void *owner;
	TAILQ_ENTRY(ac_job) place; /* link in the job queue of the event's shard */
	/* `bucket` is a hash chain; `after` is the entity's next job, which waits for this one. */
	struct ac_job *bucket, *after;
	uint64_t hash;      /* hash of the entity's type and id */
	uint32_t in_flight; /* number of commands that are queued, sent, or waiting for a retry */
	/* number of the job's commands whose response the owner has passed in */
	uint32_t outcomes;
	bool dropped;       /* the job was cancelled, and is freed when in_flight reaches 0 */
	bool abandoned;     /* the event was skipped, so no more outcomes are delivered */
	const char *tags[]; /* the event's tags, followed by the event's other bytes */
};

/* The state that all jobs of one process manager share. */
struct ac_jobs {
	const struct troupe_process *process;
	struct ac_codec codec;
	uint32_t key; /* hash of the process manager's name, which goes into command ids */
	void (*answered)(struct ac_call *call); /* the `done` callback of every command */
	struct ac_calls fresh;                  /* commands that the owner must send */
	uint32_t open;                          /* number of commands that are not freed yet */
	/* Optional callback, called before each call of the process manager's function `react` or
	 * `outcome`. It returns NULL to allow that call, or an error text to fail it. */
	const char *(*forbid)(const struct ac_process_step *step);
	/* The last loaded checkpoint. It supplies the events to skip, and the offsets at which a
	 * recovery forked the log. NULL until the owner has loaded one. ac_jobs_done frees it. */
	Troupe__Process__Progress *progress;
};

void ac_jobs_init(struct ac_jobs *jobs, const struct troupe_process *process,
	const struct ac_registry *registry, void (*answered)(struct ac_call *call));
void ac_jobs_done(struct ac_jobs *jobs);

struct ac_job *ac_job_new(const struct ac_projection_event *event); /* copies the event */
/* Also frees the job's commands, none of which may be in flight. */
void ac_job_free(struct ac_job *job);

/* Builds the id of a process manager's command, which is the same in every replay. It packs the
 * hash of the process manager's name, the event's shard, offset and index, ten bits of the
 * command's `number`, and six bits of `history`: the number of recoveries that forked the log
 * before the event. */
void ac_job_command_id(const struct ac_process_step *event, uint32_t number, uint32_t history,
	uint8_t out[AC_JOB_COMMAND_ID_BYTES]);
/* Returns true if a command with this id and `depends_on` was sent by a process manager. *out then
 * identifies the process manager, and the event that it was handling. */
bool ac_job_command_parse_id(
	struct rt_bytes command_id, struct rt_bytes depends_on, struct ac_process_step *out);
/* Returns the command's number within its job. */
uint32_t ac_job_command_number(struct rt_bytes command_id);
/* Returns the event that triggered a run, given one of the rows in which `shard` stores that
 * run. */
struct ac_process_step ac_stored_row_trigger(const struct ac_stored_row *row, uint32_t shard);
/* These extract two things from a command id: the triggering event, and how often a recovery had
 * forked the log before that event, modulo AC_JOB_HISTORIES. */
struct ac_process_step ac_job_command_trigger(struct rt_bytes command_id);
uint32_t ac_job_command_history(struct rt_bytes command_id);
/* Returns true if the command's target is invalid under any release: an entity id is malformed, or
 * the parts of a "$Together" are not 2 to 8 different entities. */
bool ac_job_command_has_bad_target(const struct pr_call *cmd);
/* Returns true if a response with this code is final: a retry would get the same code from any
 * release. */
bool ac_job_command_is_decided(const struct pr_call *cmd, uint32_t code);

/* Runs the process manager's react function for an event. *job is NULL or a job that was created
 * earlier; if it is NULL and react sends a command, a job is created. Returns an error, and queues
 * no command, if the event cannot be decoded or react breaks a rule. */
rt_err ac_job_react(struct ac_jobs *jobs, const struct ac_projection_event *event,
	struct ac_job **job, struct rt_errinfo *info);
/* Calls the process manager's outcome function for the finished commands, in order of their
 * numbers, up to the first unfinished one. The job is complete when it has no commands left.
 * Returns errors as ac_job_react does. */
rt_err ac_job_deliver_outcomes(struct ac_jobs *jobs, struct ac_job *job, struct rt_errinfo *info);

#endif
