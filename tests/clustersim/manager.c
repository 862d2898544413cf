/*
 * manager.c - a process manager that gets its events from reader 0, and adds to tallies.
 *
 * It sends its commands as the product's process managers do, and repeats them at random times until its
 * checkpoint has passed their event, as one does that crashes. Until then, no sweep may make a command
 * run twice, or change its response.
 */
#include "actors/system/progress.h"
#include "cmd/examples/account/account.pb-c.h"
#include "persistence/key.h"
#include "proto/troupe.pb-c.h"
#include "tests/clustersim/sweeps.h"

static void manager_send(struct cs *cs, struct cs_event *event);

static void manager_answered(
	struct cs *cs, const struct cs_service_call *call, const struct cs_answer *answer)
{
	struct cs_job *job = &cs->sweeps->jobs[call->what];
	CS_CHECK(cs,
		answer->code == TROUPE__CODE__CODE_OK || answer->code == TROUPE__CODE__CODE_REFUSED,
		"a process manager's command gets code %u: %s", answer->code, answer->error);
	if (answer->code == TROUPE__CODE__CODE_OK) {
		Account__Standing *reply = CS_UNPACK(
			cs, account__standing, rt_bytes_of(answer->payload, answer->size));
		CS_CHECK(cs,
			reply->balance != 0 && (job->reply == 0 || job->reply == reply->balance),
			"A PROCESS MANAGER GETS ANOTHER REPLY for event %u:%" PRIu64, job->shard,
			job->offset);
		job->reply = reply->balance;
		CS_FREE(reply);
	}
	if (cs->quiet || cs_chance(cs, 30)) {
		job->is_open = false;
		cs->sweeps->asking--;
	} else {
		cs_at(cs, cs->now + 1 + cs_below(cs, CS_S(5)),
			(struct cs_event){.run = manager_send, .node = call->what});
	}
}

static void manager_send(struct cs *cs, struct cs_event *event)
{
	const struct cs_job *job = &cs->sweeps->jobs[event->node];
	Account__Deposit add = ACCOUNT__DEPOSIT__INIT;
	char id[12];
	struct cs_service_call call = {.type = CS_TALLY,
		.id = id,
		.name = "Add",
		.message = &add.base,
		.answered = manager_answered,
		.what = event->node};
	add.amount = 1;
	snprintf(id, sizeof(id), "%u", job->tally);
	snprintf(call.depends_on, sizeof(call.depends_on), "%u:%" PRIu64, job->shard, job->offset);
	ps_put_u32(call.process_id, ac_process_key(CS_MANAGER));
	ps_put_u32(call.process_id + 4, event->node);
	cs_service_call_send(cs, &call);
}

/* Few events lead to a command, so that the checkpoint is up to date in most shards. */
void cs_manager_handle(struct cs *cs, uint32_t shard, uint64_t offset)
{
	struct cs_sweeps *sweeps = cs->sweeps;
	if (!cs->quiet && sweeps->job_count < CS_JOBS && cs_chance(cs, 3)) {
		const uint32_t tally = (uint32_t)(cs->now / CS_S(1)) + cs_below(cs, 3);
		sweeps->jobs[sweeps->job_count] = (struct cs_job){.shard = shard,
			.offset = offset,
			.tally = tally % sweeps->tally_count,
			.is_open = true};
		sweeps->asking++;
		manager_send(cs, &(struct cs_event){.node = sweeps->job_count++});
	}
}

void cs_manager_checkpoint(const struct cs *cs, uint64_t out[CS_SHARDS])
{
	memcpy(out, cs->readers[0].seen, sizeof(cs->readers[0].seen));
	for (uint32_t i = 0; i < cs->sweeps->job_count; i++) {
		const struct cs_job *job = &cs->sweeps->jobs[i];
		if (job->is_open && job->offset <= out[job->shard]) {
			out[job->shard] = job->offset - 1;
		}
	}
}

void cs_manager_take(struct cs *cs, const struct ps_record *record)
{
	if (record->depends_on.size > 0 && record->event_count > 0) {
		struct cs_job *job = &cs->sweeps->jobs[ps_get_u32(record->command_id.data + 4)];
		CS_CHECK(cs, !job->has_run || !job->is_open,
			"A PROCESS MANAGER'S COMMAND RUNS TWICE for event %u:%" PRIu64, job->shard,
			job->offset);
		job->has_run = true;
		cs->stats->managed++;
	}
}

void cs_manager_check(struct cs *cs)
{
	for (uint32_t i = 0; i < cs->sweeps->job_count; i++) {
		const struct cs_job *job = &cs->sweeps->jobs[i];
		CS_CHECK(cs, job->has_run || job->reply == 0,
			"A PROCESS MANAGER'S COMMAND IS LOST for event %u:%" PRIu64, job->shard,
			job->offset);
	}
}
