/*
 * runner_core.h - what the files of a process manager's runner share: runner.c follows the events,
 * runner_commands.c sees to what they order, runner_halt.c stops and skips, runner_status.c tells.
 */
#ifndef ACTORS_PROCESS_RUNNER_CORE_H
#define ACTORS_PROCESS_RUNNER_CORE_H

#include "actors/contract/progress.pb-c.h"
#include "actors/process/committed_events.h"
#include "actors/process/job_queue.h"
#include "actors/process/runner.h"

enum ac_cursor_state {
	AC_CURSOR_NOT_LEADING,
	AC_CURSOR_LOADING, /* leads; how far others were is not known yet */
	AC_CURSOR_RUNNING,
	AC_CURSOR_HALTED /* leads; an event cannot be seen to */
};

struct ac_poll;

struct ac_shard_cursor { /* one shard */
	enum ac_cursor_state state;
	uint64_t read;        /* events up to here were taken */
	uint64_t head;        /* what is committed */
	uint64_t saved;       /* as progress has it */
	uint64_t halted;      /* offset of the event that it stands still at */
	char *why;            /* likewise; malloc'd, else NULL */
	struct ac_poll *poll; /* that asks for more of it */
	const struct ac_job_queue_shard *jobs;
};

/* A call of the runner's own. */
struct ac_internal_call {
	struct ac_call call; /* first */
	struct ac_process_runner *runner;
	void (*done)(struct ac_process_runner *runner, struct ac_internal_call *internal);
	uint8_t *payload;
};

struct ac_poll {
	struct ac_internal_call internal; /* first */
	uint64_t from[]; /* of each shard; UINT64_MAX: its answer is of no use any more */
};

struct ac_progress_save {
	struct ac_internal_call internal; /* first */
	Troupe__Process__Reach reach;
	uint64_t offsets[]; /* and the shards behind them */
};

struct ac_process_runner {
	struct rt_post post; /* first */
	struct ac_processes_options options;
	struct ac_jobs jobs;
	struct ac_shard_cursor *cursors;
	struct ac_job_queue job_queue;
	bool posted, stopped;
	bool asking, saving;
	uint64_t ask_ms, poll_ms; /* not before */
	struct rt_timer beat;
	uint64_t beat_ms;
	struct ac_job_command *retries; /* to be sent again */
	uint64_t retry_ms;              /* the first of them */
	bool moved;                     /* further than progress has it */
	uint64_t save_ms;
	struct ac_committed committed;
	uint64_t events, orders, refused;
	Troupe__Process__Progress *progress; /* last, for its skips; NULL: none yet */
	uint32_t halted;                     /* shards */
	bool stalled;                        /* an order has failed again since `heard` came */
	uint64_t reload_ms;
};

/* ---- runner.c ---- */
uint64_t ac_process_now_ms(const struct ac_process_runner *runner);
/* Sends all that is to be sent together, after the posts that wait for this worker now. */
void ac_process_wake(struct ac_process_runner *runner);
void ac_process_post_back(struct ac_process_runner *runner, struct ac_call *call,
	void (*run)(struct rt_thread *, struct rt_post *));
void ac_process_moved(struct ac_process_runner *runner);

/* ---- runner_commands.c ---- */
void ac_process_add_job(struct ac_process_runner *runner, struct ac_job *job);
void ac_process_command_answered(struct ac_call *call);
/* Moves orders whose time has come to those that are sent next. */
void ac_process_take_due_retries(struct ac_process_runner *runner);
void ac_process_send_out(struct ac_process_runner *runner);
void ac_process_release_job(struct ac_job *job);
/* Drops all deeds of the shard; answers to orders that were sent are ignored. */
void ac_process_drop_all(struct ac_process_runner *runner, struct ac_shard_cursor *cursor);

/* ---- runner_halt.c ---- */
/* For an event that failed. True: an operator told the process manager to skip it. */
bool ac_process_is_skipped(struct ac_process_runner *runner,
	const struct ac_projection_event *event, const struct rt_errinfo *info);
void ac_process_halt(struct ac_process_runner *runner, const struct ac_projection_event *event,
	const struct rt_errinfo *info);
/* The shard is not halted any more. */
void ac_process_clear_halt(struct ac_process_runner *runner, struct ac_shard_cursor *cursor);
/* Moves the progress in, for its skips. A shard that has halted at one of them begins anew. */
void ac_process_learn_skips(struct ac_process_runner *runner, Troupe__Process__Progress *progress);

/* ---- runner_status.c ---- */
void ac_process_describe(const struct ac_job_command *cmd, char *out, size_t size);

#endif
