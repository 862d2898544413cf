#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/contract/content.h"
#include "actors/contract/declared.h"
#include "actors/entity/entity.h"
#include "actors/entity/reply.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/instant.h"

struct repeat {
	struct ps_lookup lookup; /* first */
	struct ac_entity *entity;
	struct ac_call *call;
	bool paused; /* the entity waits for the result */
};

/* Is the call the command of the record? False: its id is used twice, and the call has failed. */
static bool says_the_same(struct ac_entity *entity, struct ac_call *call,
	const struct troupe_command_type *command, const struct ps_record *record)
{
	struct ac_host *host = entity->shard->host;
	struct rt_bytes payload;
	call->content = 0;
	if (record->content != 0 && command != NULL) {
		bool good = ac_payload_check(&host->codec, call, command->message, &payload);
		rt_arena_reset(&host->codec.arena);
		if (!good) {
			return false;
		}
	}
	/* Since an upgrade there may be no command of this name, and its content cannot be worked
	 * out: then the call passes for a repeat only if it names its content itself. */
	bool known = command != NULL || record->content == 0 || call->in.content != 0;
	if (known && ac_content_may_be(record->content, call->content) &&
		rt_bytes_equal(record->pid, ac_entity_pid(entity)) &&
		rt_bytes_equal(record->command_id, call->in.command_id)) {
		return true;
	}
	char when[RT_INSTANT_CHARS];
	rt_instant_print(record->time_ms, when);
	ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
		"field commandId: the command id was used before, at %s, with other content; "
		"another command needs an id of its own",
		when);
	return false;
}

/* NULL: there is none of that name. The worker that has the entity may be older than the one that
 * decided. */
static const struct troupe_command_type *repeat_command_of(
	const struct ac_entity *entity, const struct ac_call *call)
{
	const struct ac_type *type =
		ac_registry_known(entity->shard->host->codec.registry, call->in.type);
	type = ac_type_command(type, call->in.name) < 0 ? entity->type : type;
	int index = ac_type_command(type, call->in.name);
	return index < 0 ? NULL : &ac_type_aggregate(type)->commands[index];
}

/* The record's answer, as the first caller got it. */
static void answer_from(struct repeat *repeat, const struct ps_record *record)
{
	struct ac_entity *entity = repeat->entity;
	struct ac_call *call = repeat->call;
	struct ac_host *host = entity->shard->host;
	const struct troupe_command_type *command = repeat_command_of(entity, call);
	if (!says_the_same(entity, call, command, record)) {
		return;
	}
	call->out.code = TROUPE__CODE__CODE_OK;
	call->out.repeated = true;
	call->out.offset = repeat->lookup.offset;
	call->out.events = record->event_count;
	call->out.seq = record->first_seq + record->event_count - 1;
	char why[PS_REFUSAL_MAX + 1];
	bool refused = record->refusal.size > 0;
	if (refused) {
		snprintf(why, sizeof(why), "%.*s", (int)record->refusal.size,
			(const char *)record->refusal.data);
	}
	ac_reply_put(call, command == NULL ? NULL : command->reply, record->answer,
		refused ? why : NULL);
	ac_count(&host->count.repeated, 1);
}

/* The disk does not have the id, which `repeated` tells decide.c. The call is handled before those
 * that came later. */
static void handle_new(struct ac_entity *entity, struct ac_call *call)
{
	call->out.repeated = true;
	ac_calls_add_first(&entity->waiting, call);
}

static void repeat_looked_up(struct ps_job *job)
{
	struct repeat *repeat = (struct repeat *)job;
	struct ac_entity *entity = repeat->entity;
	struct ac_call *call = repeat->call;
	struct ac_host *host = entity->shard->host;
	bool paused = repeat->paused;
	struct ps_record record;
	if (repeat->lookup.err == RT_OK && repeat->lookup.found &&
		ps_record_decode(repeat->lookup.record, &record) == RT_OK) {
		/* The record is committed, so this is the answer whichever node leads by now. */
		answer_from(repeat, &record);
		ac_answer(host, call);
	} else if (entity->leaving) {
		ac_hand_back(host, call, TROUPE__CODE__CODE_UNKNOWN,
			"the shard is no longer served here");
	} else if (repeat->lookup.err == RT_OK && !repeat->lookup.found) {
		RT_ASSERT(paused); /* A committed record stays while this node leads. */
		handle_new(entity, call);
	} else {
		ac_call_fail(call, TROUPE__CODE__CODE_UNKNOWN,
			"the first answer cannot be read: %s", repeat->lookup.info.text);
		ac_answer(host, call);
	}
	ps_lookup_clear(&repeat->lookup);
	free(repeat);
	entity->pending--;
	if (paused && !entity->leaving) {
		ac_entity_resume(entity);
	} else {
		ac_entity_settle(entity);
	}
}

static void repeat_work(struct ps_job *job, struct ps_store *store)
{
	ps_lookup_run((struct ps_lookup *)job, store);
}

void ac_repeat_lookup(struct ac_entity *entity, struct ac_call *call, uint64_t offset)
{
	struct ac_host *host = entity->shard->host;
	struct repeat *repeat = RT_MUST(calloc(1, sizeof(*repeat)));
	repeat->entity = entity;
	repeat->call = call;
	repeat->paused = offset == 0;
	repeat->lookup.shard = entity->shard->index;
	repeat->lookup.offset = offset;
	repeat->lookup.pid = ac_entity_pid(entity);
	repeat->lookup.id_size = (uint8_t)call->in.command_id.size;
	memcpy(repeat->lookup.id, call->in.command_id.data, call->in.command_id.size);
	repeat->lookup.job.work = repeat_work;
	repeat->lookup.job.done = repeat_looked_up;
	if (ac_host_read(host, &repeat->lookup.job) != RT_OK) {
		free(repeat);
		call->out.retry_after_ms = 50;
		ac_call_fail(call, TROUPE__CODE__CODE_BUSY, "too many reads wait");
		ac_answer(host, call);
		return;
	}
	entity->pending++;
	if (repeat->paused) {
		entity->status = AC_PAUSED;
	}
}
