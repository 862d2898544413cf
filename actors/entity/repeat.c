/* repeat.c - deduplicates a command whose id may have been seen before. The entity is paused while
 * the records with that id are read, the newest first, until one matches the call's sender
 * (command_sender.h) or none is left. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/call/command_sender.h"
#include "actors/call/content_hash.h"
#include "actors/call/sweep_calls.h"
#include "actors/call/timer_calls.h"
#include "actors/call/together_calls.h"
#include "actors/catalog/declared.h"
#include "actors/entity/entity.h"
#include "actors/entity/reply.h"
#include "proto/troupe.pb-c.h"
#include "proto/work.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/instant.h"

struct repeat {
	struct ps_lookup lookup; /* must be first, for casts */
	struct ac_entity *entity;
	struct ac_call *call;
};

static void repeat_read(
	struct ac_entity *entity, struct ac_call *call, uint64_t offset, uint64_t below);

/* Returns the type of the call's command, or NULL if the name is unknown. The entity's current
 * worker may run an older release than the one that decided the original command. */
static const struct troupe_command_type *repeat_command_of(
	const struct ac_entity *entity, const struct ac_call *call)
{
	const struct ac_type *type =
		ac_registry_known(entity->shard->host->codec.registry, call->in.type);
	type = ac_type_command(type, call->in.name) < 0 ? entity->type : type;
	int index = ac_type_command(type, call->in.name);
	return index < 0 ? NULL : &ac_type_aggregate(type)->commands[index];
}

/* Sets call->content, the hash of the payload that tells a retry from a reused command id. Returns
 * false, with the call failed, if the payload is malformed. */
static bool repeat_compute_content(
	struct ac_entity *entity, struct ac_call *call, const struct troupe_command_type *command)
{
	struct ac_codec *codec = &entity->shard->host->codec;
	struct rt_bytes payload;
	/* An upgrade may have removed the command type. The hash of the payload, which tells a
	 * retry from a reused id, is then known only if the caller supplied one. */
	call->content = call->in.content != 0 ? ac_content_of_hash(&call->in, 0) : 0;
	bool good = true;
	if (command != NULL && !(call->content != 0 && ps_id_is_lasting(call->in.command_id))) {
		good = ac_payload_check(codec, call, command->message, &payload);
	} else if (call->content == 0 && ac_effect_is_command(call->in.name)) {
		good = ac_payload_check(codec, call, &troupe__work__effect__descriptor, &payload);
	} else if (call->content == 0 && ac_delete_is_command(call->in.name)) {
		good = ac_payload_check(codec, call, &troupe__sweeps__delete__descriptor, &payload);
	}
	rt_arena_reset(&codec->arena);
	return good;
}

/* Rebuilds the original response from the command's stored record. */
static void answer_from(struct repeat *repeat, const struct troupe_command_type *command,
	const struct ps_record *record)
{
	struct ac_call *call = repeat->call;
	call->out.code = TROUPE__CODE__CODE_OK;
	call->out.repeated = true;
	call->out.offset = repeat->lookup.offset;
	call->out.events = record->event_count;
	call->out.seq = record->first_seq + record->event_count - 1;
	char why[PS_REFUSAL_MAX + 1];
	bool refused = record->refusal.size > 0;
	if (refused) {
		snprintf(why, sizeof(why), "%.*s", RT_BYTES_ARG(record->refusal));
	}
	ac_reply_put(call, command == NULL ? NULL : command->reply, record->answer,
		refused ? why : NULL);
	/* Fail if the stored reply was erased, since the caller would misread an empty reply. Calls
	 * with `settled`, as from process managers and schedules, still succeed, because they need
	 * the outcome to continue. */
	if (record->stripped == PS_STRIPPED_REPLY && !refused && !call->in.settled) {
		ac_call_fail(call, TROUPE__CODE__CODE_GONE,
			"the command has taken effect, but its reply was erased since");
	}
	ac_count(&repeat->entity->shard->host->count.repeated, 1);
}

/* Decides whether the call is a retry of a stored record that has the same command id. In a
 * transaction, only the first part's record is matched by command id; the records of later parts
 * match only calls of that same transaction. `stored` is the record's transaction data, or NULL for
 * a single command. */
static enum ac_sender_match repeat_compare(const struct ac_call *call,
	const struct ps_record *record, const struct ps_together *stored)
{
	const struct ac_part *part = call->part;
	if (part != NULL && part->lookup != AC_PART_BY_COMMAND_ID) {
		return stored != NULL && memcmp(stored->id, part->together.id, PR_TOGETHER_ID) == 0
			       ? AC_SENDER_REPEAT
			       : AC_SENDER_OTHER;
	}
	if (stored != NULL && stored->position > 0) {
		return AC_SENDER_OTHER;
	}
	const enum ac_sender_match match = ac_sender_compare(&call->in, call->content, record);
	const uint32_t parts = part != NULL ? part->together.parts : 0;
	return match == AC_SENDER_REPEAT && parts != (stored != NULL ? stored->parts : 0)
		       ? AC_SENDER_REUSED
		       : match;
}

/* Compares the call with a record that may be its earlier attempt. Returns true if this has set the
 * call's response, and false if the record belongs to another entity, command id or sender. */
static bool repeat_match(struct repeat *repeat, const struct ps_record *record)
{
	struct ac_entity *entity = repeat->entity;
	struct ac_call *call = repeat->call;
	/* The dedupe table in memory has only hashes, and a caller can make them collide. */
	if (!rt_bytes_equal(record->pid, ac_entity_pid(entity)) ||
		!rt_bytes_equal(record->command_id, call->in.command_id)) {
		return false;
	}
	const struct troupe_command_type *command = repeat_command_of(entity, call);
	call->content = 0;
	if (record->content != 0 && !repeat_compute_content(entity, call, command)) {
		return true;
	}
	struct ps_together stored;
	enum ac_sender_match match = repeat_compare(
		call, record, ps_together_unpack(record->together, &stored) ? &stored : NULL);
	if (match == AC_SENDER_REPEAT && call->part != NULL) {
		call->part->together = stored;
	}
	if (match == AC_SENDER_REPEAT) {
		answer_from(repeat, command, record);
	} else if (match == AC_SENDER_REUSED) {
		char when[RT_INSTANT_CHARS];
		rt_instant_print(record->time_ms, when);
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST,
			"field commandId: the command id was used before, at %s, with other "
			"content; another command needs an id of its own",
			when);
	}
	return match != AC_SENDER_OTHER;
}

/* Handles a finished lookup. Returns true if it now reads an older record, with the entity still
 * paused. */
static bool repeat_take(struct repeat *repeat)
{
	struct ac_entity *entity = repeat->entity;
	struct ac_call *call = repeat->call;
	struct ac_host *host = entity->shard->host;
	const struct ps_lookup *lookup = &repeat->lookup;
	struct ps_record record;
	bool found = lookup->err == RT_OK && lookup->found &&
		     ps_record_decode(lookup->record, &record) == RT_OK;
	if (found && repeat_match(repeat, &record)) {
		/* The record is committed, so the response is valid even under a new leader. */
		ac_answer(host, call);
	} else if (entity->leaving || entity->status != AC_PAUSED) {
		ac_hand_back(host, call);
	} else if (found) {
		const struct ac_key key = ac_key_of(entity->hash, call->in.command_id);
		repeat_read(entity, call,
			ac_dedupe_find_older(&entity->shard->dedupe, &key, lookup->offset),
			lookup->offset);
		return true;
	} else if (lookup->err == RT_OK && !lookup->found) {
		/* Only a search by command id (offset 0) can find nothing. A read at a known offset
		 * finds its record, because a committed record stays while this node leads. */
		RT_ASSERT(lookup->offset == 0);
		/* The command id is new. Requeue the call ahead of later calls. */
		call->id_is_new = true;
		ac_calls_add_first(&entity->waiting, call);
	} else {
		ac_call_fail(call, TROUPE__CODE__CODE_UNKNOWN,
			"cannot read the stored response to the first command with this id: %s",
			lookup->info.text);
		ac_answer(host, call);
	}
	return false;
}

static void repeat_looked_up(struct ps_job *job)
{
	struct repeat *repeat = (struct repeat *)job;
	struct ac_entity *entity = repeat->entity;
	bool reading = repeat_take(repeat);
	ps_lookup_clear(&repeat->lookup);
	free(repeat);
	entity->pending--;
	if (!reading && entity->status == AC_PAUSED && !entity->leaving) {
		ac_entity_resume(entity);
	} else {
		ac_entity_update(entity);
	}
}

static void repeat_work(struct ps_job *job, struct ps_store *store)
{
	ps_lookup_run((struct ps_lookup *)job, store);
}

/* Starts reading the record that an earlier command with this call's command id wrote. Reads at
 * `offset` or, if that is 0, searches the disk for the newest such record below `below`. The caller
 * keeps the entity from being freed. */
static void repeat_read(
	struct ac_entity *entity, struct ac_call *call, uint64_t offset, uint64_t below)
{
	struct ac_host *host = entity->shard->host;
	struct repeat *repeat = RT_MUST(calloc(1, sizeof(*repeat)));
	repeat->entity = entity;
	repeat->call = call;
	repeat->lookup.shard = entity->shard->index;
	repeat->lookup.offset = offset;
	repeat->lookup.below = below;
	repeat->lookup.skips_plain = entity->shard->dedupe.complete &&
				     !ac_filters_have_plain(&entity->shard->dedupe.filters);
	repeat->lookup.pid = ac_entity_pid(entity);
	repeat->lookup.id_size = (uint8_t)call->in.command_id.size;
	memcpy(repeat->lookup.id, call->in.command_id.data, call->in.command_id.size);
	repeat->lookup.job.work = repeat_work;
	repeat->lookup.job.done = repeat_looked_up;
	if (ac_host_read(host, &repeat->lookup.job) == RT_OK) {
		entity->pending++;
		entity->status = entity->status == AC_READY ? AC_PAUSED : entity->status;
		return;
	}
	free(repeat);
	ac_call_fail_retry(call, TROUPE__CODE__CODE_BUSY, 50, "the queue of disk reads is full");
	ac_answer(host, call);
	if (entity->status == AC_PAUSED && !entity->leaving) {
		ac_entity_resume(entity);
	}
}

void ac_repeat_lookup(struct ac_entity *entity, struct ac_call *call, uint64_t offset)
{
	if (offset > entity->shard->committed) {
		entity->status = AC_PAUSED;
		ac_shard_hold(entity->shard, AC_PENDING_REPEAT, offset, entity, call);
	} else {
		repeat_read(entity, call, offset, 0);
	}
}
