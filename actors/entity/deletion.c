/* deletion.c - the built-in command "$Delete", and the responses of a deleted entity. */

#include "actors/call/sweep_calls.h"
#include "actors/catalog/features.h"
#include "actors/entity/entity.h"
#include "actors/entity/proxy.h"
#include "actors/entity/reply.h"
#include "proto/sweeps.pb-c.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/instant.h"

/* Each tombstone has this tag, so that a read of the feed that is filtered by another tag can ask
 * for the deletions too. */
static const struct rt_bytes deleted_tag = {
	(const uint8_t *)PS_DELETED_EVENT, sizeof(PS_DELETED_EVENT) - 1};

struct ps_event_out ac_deletion_event(void)
{
	return (struct ps_event_out){deleted_tag, 1, rt_bytes_str("{}"), &deleted_tag, 1};
}

const char *ac_deletion_check(const struct ac_entity *entity)
{
	return ac_feature_is_on(entity->shard->host->codec.registry, AC_FEATURE_SWEEPS)
		       ? NULL
		       : AC_SWEEPS_ARE_OFF;
}

/* A process manager or schedule would retry NOT_FOUND for ever, so it gets a refusal. */
void ac_deletion_fail(struct ac_call *call, const struct ac_deleted *deleted)
{
	char when[RT_INSTANT_CHARS];
	rt_instant_print(deleted->time_ms, when);
	ac_call_fail(call,
		call->in.settled ? TROUPE__CODE__CODE_REFUSED : TROUPE__CODE__CODE_NOT_FOUND,
		"the entity was deleted at %s", when);
	call->out.seq = deleted->seq;
}

void ac_deletion_note(struct ac_entity *entity, const struct ac_deleted *deleted)
{
	entity->deleted_ms = deleted->time_ms;
	entity->seq = deleted->seq;
	entity->last_offset =
		deleted->offset > entity->last_offset ? deleted->offset : entity->last_offset;
	if (entity->proxy != NULL) {
		ac_standby_free(entity->proxy);
	}
	entity->snapshots.events = 0;
	rt_bytes_free(entity->snapshots.taken.state);
	entity->snapshots.taken = (struct ps_snapshot){0};
}

/* Responds to a call for a deleted entity. A timer may outlive its entity; if such a timer sent the
 * call, this also writes a record that only clears the timer. */
void ac_deletion_answer(struct ac_entity *entity, struct ac_call *call)
{
	struct ac_host *host = entity->shard->host;
	if (call->firing != NULL && !call->firing->over) {
		const struct ac_key key = ac_key_of(entity->hash, call->in.command_id);
		const struct ac_decision nothing = {.time_ms = ac_host_wall_ms(host)};
		call->in.metadata = (struct rt_bytes){0};
		if (ac_decision_write(entity, call, &key, &nothing) == NULL) {
			return;
		}
	}
	ac_deletion_fail(
		call, &(struct ac_deleted){.time_ms = entity->deleted_ms, .seq = entity->seq});
	ac_decision_answer(entity, call);
}

void ac_delete_command_handle(struct ac_entity *entity, struct ac_call *call)
{
	struct ac_host *host = entity->shard->host;
	const struct ac_key key = ac_key_of(entity->hash, call->in.command_id);
	const struct ps_event_out event = ac_deletion_event();
	const struct ac_decision decision = {
		.events = &event, .event_count = 1, .time_ms = ac_host_wall_ms(host)};
	struct rt_bytes payload;
	const bool is_builtin =
		entity->shard->index == ps_store_shard_count(host->store) || entity->pid[0] == '$';
	const char *wrong = is_builtin ? "the cluster's own entities cannot be deleted"
				       : ac_deletion_check(entity);
	if (!ac_payload_check(&host->codec, call, &troupe__sweeps__delete__descriptor, &payload)) {
		ac_answer(host, call);
	} else if (wrong == NULL && entity->seq == 0) {
		ac_call_fail(call, TROUPE__CODE__CODE_NOT_FOUND, "the entity has no events");
		ac_decision_answer(entity, call);
	} else if (wrong != NULL ||
		   (wrong = ac_decision_write(entity, call, &key, &decision)) != NULL) {
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", wrong);
		ac_answer(host, call);
	}
}
