/*
 * sweep_answers.c - finds out, for a sweep, which commands of process managers' runs will not be
 * sent again.
 *
 * The sweep's job first asks all shards for their committed offsets (Start.committed of
 * proto/sweeps.proto). Then, for each process manager with runs, it asks each shard for the offset
 * up to which the runs that events triggered have stored their commands' outcomes
 * (Process.answered). The offsets must be read first, because a waiting run may send a new command
 * at any time after the second query. A value that a shard does not report stays 0, so that the
 * sweep keeps more records.
 *
 * A run takes a moment, and so does saving the checkpoint after it. So that an erasure or a deletion
 * can follow a write at once, a sweep with `now` asks again until no event from before the job is
 * ShardStatus.unsaved, or for PATIENCE_MS. The runs may have sent commands during that wait, so both
 * queries are then repeated once.
 */
#include <stdio.h>
#include <string.h>

#include "actors/system/run_rows.h"
#include "proto/runs.pb-c.h"
#include "runtime/base/container.h"
#include "sharding/services/sweep_job.h"

#define POLL_MS     50u
#define PATIENCE_MS 3000u /* for all process managers together */

/* Returns the next process manager with runs, from the index *at on, or NULL. */
static Troupe__Sweeps__Process *answers_next(const Troupe__Sweeps__Start *start, size_t *at)
{
	while (*at < start->n_processes) {
		Troupe__Sweeps__Process *process = start->processes[(*at)++];
		if (process->n_answered > 0) {
			return process;
		}
	}
	return NULL;
}

static void answers_ask(struct sh_sweep_job *job);

static void answers_ask_again(struct rt_thread *thread, struct rt_timer *timer)
{
	(void)thread;
	answers_ask(RT_CONTAINER(timer, struct sh_sweep_job, retry));
}

static void answers_take_status(struct sh_sweep_job *job, const Troupe__Runs__ShardStatus *status)
{
	Troupe__Sweeps__Process *process = job->process;
	uint64_t *passed = &process->offsets[status->shard];
	*passed = status->checkpoint > *passed ? status->checkpoint : *passed;
	process->answered[status->shard] = status->answered;
	job->is_unsaved =
		job->is_unsaved ||
		(status->unsaved != 0 && status->unsaved <= job->start.committed[status->shard]);
}

/* Gives the process manager an offset for every shard, which answers_take_status may raise. Forgets
 * the answers that are older than the committed offsets. */
static void answers_begin(struct sh_sweep_job *job, Troupe__Sweeps__Process *process)
{
	uint64_t *offsets = sh_sweep_job_alloc(job, job->part_count * sizeof(*offsets));
	for (size_t i = 0; i < process->n_offsets && i < job->part_count; i++) {
		offsets[i] = process->offsets[i];
	}
	memset(process->answered, 0, process->n_answered * sizeof(*process->answered));
	process->offsets = offsets;
	process->n_offsets = job->part_count;
}

static void answers_take(void *owner, const struct ac_call *call)
{
	struct sh_sweep_part *part = owner;
	struct sh_sweep_job *job = part->job;
	const size_t shard = (size_t)(part - job->parts);
	if (job->process == NULL) {
		part->report =
			sh_sweep_job_unpack_reply(job, call, &troupe__sweeps__shard__descriptor);
		job->start.committed[shard] = part->report != NULL ? part->report->committed : 0;
	} else {
		Troupe__Runs__Status *status =
			sh_node_unpack_reply(call, &troupe__runs__status__descriptor);
		for (size_t i = 0; status != NULL && i < status->n_shards; i++) {
			if (status->shards[i]->shard == shard) {
				answers_take_status(job, status->shards[i]);
			}
		}
		troupe__runs__status__free_unpacked(status, NULL);
	}
	if (--job->parts_left > 0) {
		return;
	}
	if (job->is_unsaved && rt_thread_now_ms(job->sweeps->port.thread) < job->waits_until_ms) {
		job->retries++;
		job->has_waited = true;
		rt_timer_init(&job->retry, answers_ask_again);
		rt_timer_start(job->sweeps->port.thread, &job->retry, POLL_MS);
		return;
	}
	job->process = answers_next(&job->start, &job->next_process);
	if (job->process != NULL) {
		answers_begin(job, job->process);
		answers_ask(job);
	} else if (job->has_waited) {
		job->has_waited = false;
		job->waits_until_ms = job->next_process = 0;
		answers_ask(job);
	}
	if (job->parts_left == 0) {
		sh_sweep_job_ask_shards(job);
	}
}

/* Without job->process, asks all shards for their committed offsets. With it, asks for the status
 * of that process manager's runs, in each shard that has reported its offset. */
static void answers_ask(struct sh_sweep_job *job)
{
	Troupe__Runs__Ask ask = TROUPE__RUNS__ASK__INIT;
	ask.process = job->process != NULL ? job->process->name : ask.process;
	struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.type = rt_bytes_str(job->process != NULL ? AC_RUNS_TYPE : AC_SWEEPS_TYPE),
		.name = rt_bytes_str("Status"),
		.payload = pr_pack(&ask.base),
		.trace.maker = PR_TRACE_NODE};
	job->is_unsaved = false;
	for (uint32_t i = 0; i < job->part_count; i++) {
		struct sh_sweep_part *part = &job->parts[i];
		char id[12];
		if (job->process == NULL || part->report != NULL) {
			snprintf(id, sizeof(id), "%u", i);
			in.id = rt_bytes_str(id);
			part->job = job;
			job->parts_left++;
			ac_request_send(
				&job->sweeps->port, &part->request, &in, answers_take, part);
		}
	}
	rt_bytes_free(in.payload);
}

/* Returns the time PATIENCE_MS from now, but leaves half of the caller's time for the rest of the job. */
static uint64_t answers_deadline_ms(const struct sh_sweep_job *job)
{
	const uint64_t now_ms = rt_thread_now_ms(job->sweeps->port.thread);
	const uint64_t deadline_ms = job->call != NULL ? job->call->deadline_ms : 0;
	const uint64_t halfway_ms = deadline_ms != 0 ? (now_ms + deadline_ms) / 2 : UINT64_MAX;
	return halfway_ms < now_ms + PATIENCE_MS ? halfway_ms : now_ms + PATIENCE_MS;
}

void sh_sweep_job_read_answered(struct sh_sweep_job *job)
{
	if (answers_next(&job->start, &(size_t){0}) == NULL) {
		sh_sweep_job_ask_shards(job);
		return;
	}
	job->waits_until_ms = job->start.now ? answers_deadline_ms(job) : 0;
	job->start.n_committed = job->part_count = job->sweeps->node->shard_count;
	job->start.committed = sh_sweep_job_alloc(job, job->part_count * sizeof(uint64_t));
	job->parts = sh_sweep_job_alloc(job, job->part_count * sizeof(*job->parts));
	answers_ask(job);
}
