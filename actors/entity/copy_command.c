/* copy_command.c - the built-in command "$Copy", which appends events copied from another entity
 * (actors/call/copy_command.h). */
#include "actors/call/copy_command.h"

#include <stdio.h>

#include "actors/entity/entity.h"
#include "persistence/events.h"
#include "proto/metadata.h"
#include "proto/troupe.pb-c.h"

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

void ac_copy_command_handle(struct ac_entity *entity, struct ac_call *call)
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
	entity->reload = entity->reload || evolves; /* The state may be ahead of the log. */
	ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", info.text);
	ac_answer(entity->shard->host, call);
	if (evolves) {
		ac_entity_update(entity);
	}
}
