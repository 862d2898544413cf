/* sweep_answers.c - queries all shards in parallel: one round for their committed offsets, then one
 * round for each process manager. */
#include "sharding/services/sweep_answers.h"

#include <stdio.h>

#include "actors/call/sweep_calls.h"
#include "actors/system/run_rows.h"
#include "proto/pack.h"
#include "proto/runs.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "sharding/node/node_calls.h"

struct sh_sweep_answers {
	const struct ac_request_port *port;
	Troupe__Sweeps__Start *start;
	void (*done)(void *arg);
	void *arg;
	Troupe__Sweeps__Process *process; /* this round's process manager; NULL in round one */
	size_t next;                      /* index after `process` in start->processes */
	uint64_t *committed;
	uint32_t shard_count, left;
	struct answers_shard {
		struct sh_sweep_answers *answers;
		struct ac_request *request;
		bool is_silent; /* the shard did not respond in the first round */
	} shards[];
};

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

static void answers_take_committed(
	struct sh_sweep_answers *answers, uint32_t shard, const struct ac_call *call)
{
	Troupe__Sweeps__Shard *report =
		sh_node_unpack_reply(call, &troupe__sweeps__shard__descriptor);
	answers->shards[shard].is_silent = report == NULL;
	answers->committed[shard] = report != NULL ? report->committed : 0;
	troupe__sweeps__shard__free_unpacked(report, NULL);
}

static void answers_take_status(
	struct sh_sweep_answers *answers, uint32_t shard, const struct ac_call *call)
{
	Troupe__Runs__Status *status =
		sh_node_unpack_reply(call, &troupe__runs__status__descriptor);
	for (size_t i = 0; status != NULL && i < status->n_shards; i++) {
		if (status->shards[i]->shard == shard) {
			answers->process->answered[shard] = status->shards[i]->answered;
		}
	}
	troupe__runs__status__free_unpacked(status, NULL);
}

static void answers_ask(struct sh_sweep_answers *answers);

static void answers_take(void *owner, const struct ac_call *call)
{
	const struct answers_shard *part = owner;
	struct sh_sweep_answers *answers = part->answers;
	(answers->process == NULL ? answers_take_committed : answers_take_status)(
		answers, (uint32_t)(part - answers->shards), call);
	if (--answers->left > 0) {
		return;
	}
	answers->process = answers_next(answers->start, &answers->next);
	if (answers->process != NULL) {
		answers_ask(answers);
	}
	if (answers->left == 0) {
		answers->done(answers->arg);
	}
}

static void answers_ask(struct sh_sweep_answers *answers)
{
	Troupe__Runs__Ask ask = TROUPE__RUNS__ASK__INIT;
	ask.process = answers->process != NULL ? answers->process->name : ask.process;
	struct pr_call in = {.kind = TROUPE__KIND__KIND_QUERY,
		.type = rt_bytes_str(answers->process != NULL ? AC_RUNS_TYPE : AC_SWEEPS_TYPE),
		.name = rt_bytes_str("Status"),
		.payload = pr_pack(&ask.base),
		.trace.maker = PR_TRACE_NODE};
	for (uint32_t i = 0; i < answers->shard_count; i++) {
		struct answers_shard *part = &answers->shards[i];
		char id[12];
		if (!part->is_silent) {
			snprintf(id, sizeof(id), "%u", i);
			in.id = rt_bytes_str(id);
			part->answers = answers;
			answers->left++;
			ac_request_send(answers->port, &part->request, &in, answers_take, part);
		}
	}
	rt_bytes_free(in.payload);
}

struct sh_sweep_answers *sh_sweep_answers_read(const struct ac_request_port *port,
	Troupe__Sweeps__Start *start, uint32_t shard_count, void (*done)(void *arg), void *arg)
{
	if (answers_next(start, &(size_t){0}) == NULL) {
		return NULL;
	}
	struct sh_sweep_answers *answers =
		RT_MUST(calloc(1, sizeof(*answers) + shard_count * sizeof(struct answers_shard)));
	*answers = (struct sh_sweep_answers){
		.port = port, .start = start, .done = done, .arg = arg, .shard_count = shard_count};
	start->committed = answers->committed = RT_MUST(calloc(shard_count, sizeof(uint64_t)));
	start->n_committed = shard_count;
	answers_ask(answers);
	return answers;
}

void sh_sweep_answers_free(struct sh_sweep_answers *answers)
{
	if (answers == NULL) {
		return;
	}
	for (uint32_t i = 0; i < answers->shard_count; i++) {
		ac_request_cancel(&answers->shards[i].request);
	}
	free(answers->committed);
	free(answers);
}
