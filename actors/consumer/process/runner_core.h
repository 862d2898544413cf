/*
 * runner_core.h - private declarations of the files that implement runner.h.
 *
 *   runner.c           follows the events, and loads and saves the checkpoint
 *   runner_commands.c  runs the jobs, and sends and retries their commands
 *   runner_halt.c      halts at an event that fails, and skips events
 *   runner_status.c    prints the status and the alerts
 */
#ifndef ACTORS_CONSUMER_PROCESS_RUNNER_CORE_H
#define ACTORS_CONSUMER_PROCESS_RUNNER_CORE_H

#include "actors/consumer/feed/request.h"
#include "actors/consumer/process/committed_events.h"
#include "actors/consumer/process/job_queue.h"
#include "actors/consumer/process/runner.h"

enum ac_cursor_state {
	AC_CURSOR_NOT_LEADING,
	AC_CURSOR_LOADING, /* this thread leads the shard, and the checkpoint is not loaded yet */
	AC_CURSOR_RUNNING,
	AC_CURSOR_HALTED /* this thread leads the shard, and an event cannot be handled */
};

struct ac_poll;

struct ac_shard_cursor { /* the runner's position in one shard */
	enum ac_cursor_state state;
	uint64_t read; /* events up to this offset have been read and dispatched */
	uint64_t head; /* the shard's last committed offset */
	/* No record after `matched`, up to `seen`, has an event for the process manager. Under load
	 * a read of the feed always ends behind `head`, and these let the cursor catch up
	 * anyway. */
	uint64_t matched, seen;
	uint64_t saved; /* the offset in the saved checkpoint */
	/* the offset in the checkpoint that is being saved; 0 if that checkpoint omits this
	 * shard */
	uint64_t saving;
	uint64_t halted;      /* offset of the event at which the shard has halted */
	char *why;            /* malloc'd reason for the halt, or NULL */
	struct ac_poll *poll; /* the feed read in flight for this shard, or NULL */
	const struct ac_job_queue_shard *jobs;
};

/* A read of the feed that is in flight. */
struct ac_poll {
	struct ac_process_runner *runner;
	struct ac_request *request;
	/* For each shard, the offset at which the read starts; UINT64_MAX if the response is to be
	 * ignored for that shard. */
	uint64_t from[];
};

struct ac_process_runner {
	struct rt_post post; /* must be first */
	struct ac_processes_options options;
	struct ac_jobs jobs;
	struct ac_shard_cursor *cursors;
	struct ac_job_queue job_queue;
	bool posted, stopped;
	struct ac_request_port port;
	struct ac_request *loading, *saving; /* the checkpoint's load and save in flight */
	/* Earliest times for the next load of the checkpoint and the next feed read. */
	uint64_t ask_ms, poll_ms;
	struct rt_timer beat;
	uint64_t beat_ms;
	struct ac_job_command *retries; /* commands that wait for a retry */
	uint64_t retry_ms;              /* when the earliest retry is due */
	bool moved;                     /* true if the runner is ahead of the saved checkpoint */
	uint64_t save_ms;
	struct ac_committed committed;
	uint64_t events, orders, refused;
	uint32_t halted; /* number of halted shards */
	/* A command keeps failing, so jobs.progress must be loaded again. Cleared by that load. */
	bool stalled;
	uint64_t reload_ms;
};

/* ---- runner.c ---- */
uint64_t ac_process_now_ms(const struct ac_process_runner *runner);
/* Schedules the runner's work after the posts that now wait for this thread, so that commands are
 * sent in batches. */
void ac_process_wake(struct ac_process_runner *runner);
void ac_process_moved(struct ac_process_runner *runner);

/* ---- runner_commands.c ---- */
void ac_process_add_job(struct ac_process_runner *runner, struct ac_job *job);
void ac_process_command_answered(struct ac_call *call);
/* Moves the commands whose retry is due to the list of commands to send. */
void ac_process_take_due_retries(struct ac_process_runner *runner);
void ac_process_send_out(struct ac_process_runner *runner);
void ac_process_release_job(struct ac_job *job);
/* Drops all jobs of the shard. Responses to their commands in flight are ignored. */
void ac_process_drop_all(struct ac_process_runner *runner, struct ac_shard_cursor *cursor);

/* ---- runner_halt.c ---- */
/* Returns true if an operator has told the process manager to skip this event, which has failed. */
bool ac_process_is_skipped(struct ac_process_runner *runner,
	const struct ac_projection_event *event, const struct rt_errinfo *info);
void ac_process_halt(struct ac_process_runner *runner, const struct ac_projection_event *event,
	const struct rt_errinfo *info);
/* Restarts each shard that has halted at an event which jobs.progress says to skip. */
void ac_process_restart_skipped(struct ac_process_runner *runner);

/* ---- runner_status.c ---- */
void ac_process_describe(const struct ac_job_command *cmd, char *out, size_t size);

#endif
