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
 */
#include <stdio.h>

#include "actors/system/run_rows.h"
#include "proto/runs.pb-c.h"
#include "sharding/services/sweep_job.h"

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
				job->process->answered[shard] = status->shards[i]->answered;
			}
		}
		troupe__runs__status__free_unpacked(status, NULL);
	}
	if (--job->parts_left > 0) {
		return;
	}
	job->process = answers_next(&job->start, &job->next_process);
	if (job->process != NULL) {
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

void sh_sweep_job_read_answered(struct sh_sweep_job *job)
{
	if (answers_next(&job->start, &(size_t){0}) == NULL) {
		sh_sweep_job_ask_shards(job);
		return;
	}
	job->start.n_committed = job->part_count = job->sweeps->node->shard_count;
	job->start.committed = sh_sweep_job_alloc(job, job->part_count * sizeof(uint64_t));
	job->parts = sh_sweep_job_alloc(job, job->part_count * sizeof(*job->parts));
	answers_ask(job);
}
