/* builtin_commands.c - dispatches the commands that every entity accepts, and handles three of them.
 * import_command.c and deletion.c handle the others. */
#include <stdio.h>

#include "actors/call/content_hash.h"
#include "actors/call/copy_command.h"
#include "actors/call/inlet_calls.h"
#include "actors/call/timer_calls.h"
#include "actors/entity/entity.h"
#include "actors/entity/reply.h"
#include "actors/module/plans.h"
#include "persistence/events.h"
#include "proto/field.h"
#include "proto/metadata.h"
#include "proto/troupe.pb-c.h"
#include "proto/work.pb-c.h"
#include "runtime/base/log.h"

#define ITEM_HEAD 6u /* bytes for a protobuf tag and length */

/* ---- "$Copy" appends events copied from another entity (actors/call/copy_command.h) ---- */

static rt_err copy_check(const struct ac_entity *entity, const struct ac_call *call,
	struct ps_record *record, struct rt_errinfo *info)
{
	if (call->in.json || ps_record_decode(call->in.payload, record) != RT_OK ||
		record->event_count == 0 || record->first_seq != entity->seq + 1) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"field payload: is not a record with the entity's next events, so it "
			"cannot be copied");
	}
	struct pr_metadata metadata;
	if (pr_metadata_parse(record->metadata, &metadata, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "field payload: the record's metadata");
	}
	struct rt_bytes rest = record->events;
	struct ps_event event;
	int index;
	while (ps_record_next_event(&rest, &event)) {
		RT_TRY(ac_type_reads(entity->type, event.manifest, event.version, &index, info));
	}
	return RT_OK;
}

static rt_err copy_evolve(
	struct ac_entity *entity, const struct ac_call *call, struct rt_errinfo *info)
{
	uint64_t seq = entity->seq;
	size_t *last = ac_memory_account(&entity->memory);
	rt_err err = ac_replay(&entity->shard->host->codec, entity->type, entity->state, &seq,
		UINT64_MAX, call->in.payload, info);
	ac_memory_account(last);
	return err;
}

static rt_err copy_write(struct ac_entity *entity, struct ac_call *call,
	const struct ps_record *record, struct rt_errinfo *info)
{
	struct ac_host *host = entity->shard->host;
	const struct rt_bytes token = call->in.by, metadata = call->in.metadata;
	const struct ac_key key = ac_key_of(entity->hash, call->in.command_id);
	char by[PS_BY_MAX + 1];
	uint8_t now[AC_COPY_TIME_BYTES];
	rt_put_le(now, ac_host_wall_ms(host), sizeof(now));
	snprintf(by, sizeof(by), AC_COPY_BY "%.*s", RT_BYTES_ARG(token));
	const struct ac_decision decision = {.events = ps_events_of(record, &host->codec.arena),
		.event_count = record->event_count,
		.reply = rt_bytes_of(now, sizeof(now)),
		.size = record->events.size,
		.owners = record->owners,
		.time_ms = record->time_ms};
	call->in.by = rt_bytes_str(by);
	call->in.metadata = record->metadata;
	const char *wrong = decision.events == NULL
				    ? "the record has too many events to copy"
				    : ac_decision_write(entity, call, &key, &decision);
	call->in.by = token;
	call->in.metadata = metadata;
	return wrong == NULL ? RT_OK : rt_errinfo_set(info, RT_E_TOOLARGE, "%s", wrong);
}

static void copy_handle(struct ac_entity *entity, struct ac_call *call)
{
	struct ps_record record;
	struct rt_errinfo info = {0};
	rt_err err = copy_check(entity, call, &record, &info);
	bool evolves = err == RT_OK && entity->proxy == NULL;
	err = evolves ? copy_evolve(entity, call, &info) : err;
	err = err == RT_OK ? copy_write(entity, call, &record, &info) : err;
	if (err == RT_OK) {
		if (evolves) {
			ac_snapshot_if_due(entity);
		}
		return;
	}
	/* The failed copy may have applied events to the state that are not in the log. */
	entity->reload = entity->reload || evolves;
	ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", info.text);
	ac_answer(entity->shard->host, call);
	if (evolves) {
		ac_entity_update(entity);
	}
}

/* ---- "$Effect" lets a process manager add an effect (actors/call/timer_calls.h) ---- */

static rt_err effect_command_write(struct ac_entity *entity, struct ac_call *call,
	struct rt_bytes effect, struct rt_errinfo *info)
{
	struct ac_host *host = entity->shard->host;
	const struct ac_key key = ac_key_of(entity->hash, call->in.command_id);
	struct ac_decision decision = {.time_ms = ac_host_wall_ms(host), .content = call->content};
	uint8_t *plans = rt_arena_alloc(&host->codec.arena, ITEM_HEAD + effect.size);
	if (plans == NULL) {
		return rt_errinfo_set(info, RT_E_TOOLARGE, "the payload is too large to decode");
	}
	size_t size = (size_t)(pr_item_put(plans, AC_OUTCOME_EFFECT, effect) - plans);
	RT_TRY(ac_decision_plan(entity, call, rt_bytes_of(plans, size), &decision, info));
	const char *wrong = ac_decision_write(entity, call, &key, &decision);
	return wrong == NULL ? RT_OK : rt_errinfo_set(info, RT_E_TOOLARGE, "%s", wrong);
}

static void effect_command_handle(struct ac_entity *entity, struct ac_call *call)
{
	struct ac_host *host = entity->shard->host;
	struct rt_errinfo info = {0};
	struct rt_bytes effect;
	if (ac_payload_check(&host->codec, call, &troupe__work__effect__descriptor, &effect)) {
		if (effect_command_write(entity, call, effect, &info) == RT_OK) {
			return;
		}
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", info.text);
	}
	/* Logged, because a process manager need not look at the outcome of its command. */
	rt_log(RT_LOG_WARN, "entity", "%s: cannot add an effect: %.*s", entity->pid,
		RT_BYTES_ARG(call->out.error));
	ac_answer(host, call);
}

/* ---- "$Pin" stores only its command id, content and payload (actors/call/inlet_calls.h) ---- */

static void pin_handle(struct ac_entity *entity, struct ac_call *call)
{
	struct ac_host *host = entity->shard->host;
	const struct ac_key key = ac_key_of(entity->hash, call->in.command_id);
	const struct ac_decision decision = {.time_ms = ac_host_wall_ms(host),
		.content = ac_content_of_hash(&call->in, 0),
		.reply = call->in.payload};
	const char *wrong = ac_decision_write(entity, call, &key, &decision);
	if (wrong != NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_UNAVAILABLE, "%s", wrong);
		ac_answer(host, call);
	}
}

void ac_entity_handle_builtin(struct ac_entity *entity, struct ac_call *call)
{
	if (ac_import_is_command(call->in.name)) {
		ac_import_command_handle(entity, call);
	} else if (ac_copy_is_command(call->in.name)) {
		copy_handle(entity, call);
	} else if (ac_effect_is_command(call->in.name)) {
		effect_command_handle(entity, call);
	} else if (rt_bytes_is(call->in.name, AC_PIN_COMMAND)) {
		pin_handle(entity, call);
	} else {
		ac_delete_command_handle(entity, call);
	}
}
