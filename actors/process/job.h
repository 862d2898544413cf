/*
 * job.h - an event that a process manager sees to, the commands it orders, and their outcomes.
 *
 * Nothing is sent from here: new orders are put into a chain for the owner. An order's command id
 * follows from the event's place in the log, from how often that log went on otherwise before it
 * (`troupe cluster recover`), and from the order's number. Outcomes are told by number, whichever
 * answer comes first, so the numbers are the same each time.
 *
 * Threads: one at a time for each struct ac_jobs.
 * Memory:  a deed owns a copy of its event, and its orders. An event that orders nothing becomes no
 *          deed.
 */
#ifndef ACTORS_PROCESS_JOB_H
#define ACTORS_PROCESS_JOB_H

#include <sys/queue.h>
#include <troupe/process.h>

#include "actors/contract/call.h"
#include "actors/process/processes.h"
#include "actors/projection/event.h"

#define AC_JOB_COMMANDS_MAX     1000u /* as many as a command may have events */
#define AC_JOB_COMMAND_ID_BYTES 16u
#define AC_JOB_CAUSE_CHARS      28u /* "SHARD:OFFSET" */

struct ac_job_command {
	struct ac_call call; /* first */
	struct ac_jobs *home;
	struct ac_job *job;
	struct ac_job_command *next; /* by number */
	uint32_t tag;
	bool over; /* the answer in call is final */
	uint8_t id[AC_JOB_COMMAND_ID_BYTES];
	char cause[AC_JOB_CAUSE_CHARS];

	/* The owner's, while it waits to be sent again. */
	uint32_t tries;
	uint64_t due_ms;
	struct ac_job_command *next_retry;
	uint8_t bytes[];
};

struct ac_job {
	struct ac_projection_event event;
	struct ac_job_command *orders, **orders_end; /* whose outcome was not told yet */
	struct pr_trace trace;                       /* of the event, for its orders */
	uint32_t count;                              /* of all so far */
	uint32_t told;                               /* outcomes */

	/* The owner's. */
	void *owner;
	TAILQ_ENTRY(ac_job) place;     /* in its shard */
	struct ac_job *bucket, *after; /* the next of its entity waits for this one */
	uint64_t hash;                 /* of the entity */
	uint32_t in_flight;            /* orders to be sent, sent, or to be sent again */
	bool dropped;                  /* it goes when none of them is away */
	bool abandoned;                /* its outcomes are told no more */
	const char *tags[];            /* of the event; behind them its bytes */
};

/* What the deeds of one process manager share. */
struct ac_jobs {
	const struct troupe_process *process;
	struct ac_codec codec;
	uint32_t key;                           /* of the name, in command ids */
	bool is_built_in;                       /* of this program, not of a module: no journal */
	void (*answered)(struct ac_call *call); /* done of every order */
	struct ac_calls fresh;                  /* orders to be sent */
	uint32_t open;                          /* orders that are not freed yet */
	/* Before each step: why it must not run, which is an error, or NULL. May be NULL. */
	const char *(*forbid)(const struct ac_process_step *step);
	/* Of each time that logs went on otherwise (progress.proto): behind which offset of each
	 * shard. */
	uint64_t *fork_points;
	uint32_t fork_count, shard_count;
};

void ac_jobs_init(struct ac_jobs *jobs, const struct troupe_process *process,
	const struct ac_registry *registry, void (*answered)(struct ac_call *call));
void ac_jobs_done(struct ac_jobs *jobs);

struct ac_job *ac_job_new(const struct ac_projection_event *event); /* copies */
void ac_job_free(struct ac_job *job); /* with orders; none of them is away */

/* The command id, the same for the same order for ever: key, shard, offset, index, ten bits of
 * number and six of history. */
void ac_job_command_id(const struct ac_process_step *event, uint32_t number, uint32_t history,
	uint8_t out[AC_JOB_COMMAND_ID_BYTES]);
/* Are these of an order? out: of which process manager, and for which event. */
bool ac_job_command_parse_id(
	struct rt_bytes command_id, struct rt_bytes depends_on, struct ac_process_step *out);
uint32_t ac_job_command_number(struct rt_bytes command_id); /* of an order */
/* Would the order get an answer with that code again, from any release? */
bool ac_job_command_is_decided(const struct pr_call *cmd, uint32_t code);

/* Runs react. *deed: NULL, or made before; made now when something was ordered. An error: the event
 * cannot be read, or react did what it must not; nothing is ordered then. */
RT_NODISCARD rt_err ac_job_react(struct ac_jobs *jobs, const struct ac_projection_event *event,
	struct ac_job **job, struct rt_errinfo *info);
/* Tells outcomes, as far as they are known by number. The deed is done when it has no orders left.
 * An error: as above. */
RT_NODISCARD rt_err ac_job_deliver_outcomes(
	struct ac_jobs *jobs, struct ac_job *job, struct rt_errinfo *info);

#endif
