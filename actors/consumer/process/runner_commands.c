/* runner_commands.c - runs the jobs of each entity one after the other, sends their commands, and
 * retries commands with backoff. */
#include "actors/catalog/example_names.h"
#include "actors/consumer/process/runner_core.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/backoff.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define COMMAND_TIMEOUT_MS 10000u
#define AGAIN_MS           20u /* first retry delay; doubles with each attempt */
#define AGAIN_MAX_MS       1000u
#define TRIES_LOGGED       8u /* warn after this many attempts, about 3 s */

void ac_process_add_job(struct ac_process_runner *runner, struct ac_job *job)
{
	job->owner = runner;
	ac_job_queue_add(&runner->job_queue, job);
}

/* Frees a job that is finished, and starts the entity's next job. A job that sends no command is
 * finished at once. */
static void process_end_job(struct ac_process_runner *runner, struct ac_job *job)
{
	ac_process_moved(runner);
	do {
		struct rt_errinfo info = {0};
		struct ac_job *after = job->after;
		ac_job_queue_remove(&runner->job_queue, job);
		ac_job_free(job);
		if (after == NULL) {
			return;
		}
		job = after;
		runner->events++;
		if (ac_job_react(&runner->jobs, &job->event, &job, &info) != RT_OK &&
			!ac_process_is_skipped(runner, &job->event, &info)) {
			ac_process_halt(runner, &job->event, &info);
			return;
		}
	} while (job->orders == NULL);
}

/* ---- commands ---- */
void ac_process_release_job(struct ac_job *job)
{
	if (--job->in_flight == 0 && job->dropped) {
		ac_job_free(job);
	}
}

/* Returns true if retries of the command should stop: it has failed TRIES_LOGGED times, and an
 * operator has skipped the event that caused it. Call it for a command whose response would
 * otherwise lead to a retry. */
static bool process_gives_up(struct ac_process_runner *runner, const struct ac_job_command *cmd)
{
	struct rt_errinfo info = {0};
	if (cmd->tries < TRIES_LOGGED) {
		return false;
	}
	runner->stalled = true;
	ac_process_describe(cmd, info.text, sizeof(info.text));
	return ac_process_is_skipped(runner, &cmd->job->event, &info);
}

static void process_retry_command(struct ac_process_runner *runner, struct ac_job_command *cmd)
{
	uint32_t wait = rt_backoff_ms(cmd->tries, AGAIN_MS, AGAIN_MAX_MS);
	wait = wait > cmd->call.out.retry_after_ms ? wait : cmd->call.out.retry_after_ms;
	cmd->due_ms = ac_process_now_ms(runner) + wait;
	cmd->next_retry = runner->retries;
	runner->retry_ms = cmd->due_ms < runner->retry_ms ? cmd->due_ms : runner->retry_ms;
	runner->retries = cmd;
	if (++cmd->tries == TRIES_LOGGED) {
		char text[600];
		ac_process_describe(cmd, text, sizeof(text));
		rt_log(RT_LOG_WARN, "process", "%s keeps retrying a command: %s",
			runner->jobs.process->name, text);
	}
}

static void process_command_done(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_job_command *cmd =
		(struct ac_job_command *)RT_CONTAINER(post, struct ac_call, post);
	struct ac_job *job = cmd->job;
	struct ac_process_runner *runner = job->owner;
	uint32_t code = cmd->call.out.code;
	struct rt_errinfo info = {0};
	(void)thread;
	if (job->dropped || runner->stopped) {
		ac_process_release_job(job);
		return;
	}
	if (!ac_job_command_is_decided(&cmd->call.in, code)) {
		if (!process_gives_up(runner, cmd)) {
			process_retry_command(runner, cmd);
			ac_process_wake(runner);
			return;
		}
		job->abandoned = true;
	}
	job->in_flight--;
	cmd->over = true;
	runner->orders++;
	runner->refused += code != TROUPE__CODE__CODE_OK;
	if (!job->abandoned && ac_job_deliver_outcomes(&runner->jobs, job, &info) != RT_OK) {
		job->abandoned = ac_process_is_skipped(runner, &job->event, &info);
		if (!job->abandoned) {
			ac_process_halt(runner, &job->event, &info);
		}
	}
	if (job->abandoned ? job->in_flight == 0 : job->orders == NULL) {
		process_end_job(runner, job);
	}
	ac_process_wake(runner);
}

void ac_process_command_answered(struct ac_call *call)
{
	const struct ac_process_runner *runner = ((struct ac_job_command *)call)->job->owner;
	call->post = (struct rt_post){.run = process_command_done};
	rt_thread_post(runner->options.thread, &call->post);
}

void ac_process_take_due_retries(struct ac_process_runner *runner)
{
	struct ac_job_command **slot = &runner->retries;
	uint64_t now = ac_process_now_ms(runner);
	runner->retry_ms = UINT64_MAX;
	while (*slot != NULL) {
		struct ac_job_command *cmd = *slot;
		if (cmd->due_ms > now && !cmd->job->dropped) {
			runner->retry_ms =
				cmd->due_ms < runner->retry_ms ? cmd->due_ms : runner->retry_ms;
			slot = &cmd->next_retry;
			continue;
		}
		*slot = cmd->next_retry;
		ac_call_clear(&cmd->call);
		ac_calls_add(&runner->jobs.fresh, &cmd->call);
	}
}

void ac_process_send_out(struct ac_process_runner *runner)
{
	struct ac_calls due = {0};
	struct ac_call *call;
	uint64_t deadline = ac_process_now_ms(runner) + COMMAND_TIMEOUT_MS;
	while ((call = ac_calls_take(&runner->jobs.fresh)) != NULL) {
		if (((struct ac_job_command *)call)->job->dropped) {
			ac_process_release_job(((struct ac_job_command *)call)->job);
			continue;
		}
		/* All built-in process managers belong to the examples, so their commands must not
		 * reach a user's type that has taken over an example's type name. */
		call->in.after = AC_EXAMPLE_ONLY;
		call->deadline_ms = deadline;
		ac_calls_add(&due, call);
	}
	if (due.count > 0) {
		runner->options.submit(runner->options.arg, due.first);
	}
}

void ac_process_drop_all(struct ac_process_runner *runner, struct ac_shard_cursor *cursor)
{
	while (!TAILQ_EMPTY(&cursor->jobs->list)) {
		struct ac_job *job = TAILQ_FIRST(&cursor->jobs->list);
		ac_job_queue_remove(&runner->job_queue, job);
		job->dropped = true;
		if (job->in_flight == 0) {
			ac_job_free(job);
		}
	}
}
