/*
 * carry.h - checks the outcome of a carry: the command that a sweep sends to restate an entity's
 * state before its old events expire (docs/removing.md). An operator names that command, and may
 * name the wrong one. A carry may only emit events, and these must leave the state unchanged, apart
 * from fields that describe the last event.
 *
 * Threads: the thread that owns the shard.
 */
#ifndef ACTORS_ENTITY_CARRY_H
#define ACTORS_ENTITY_CARRY_H

#include "actors/entity/entity.h"

bool ac_carry_is_command(const struct ac_call *call);

/* The next two functions check the decision of a carry command, which must only restate the
 * entity's state in events. They return true, with the call failed, if the decision does more than
 * that and so must not be stored. */
bool ac_carry_has_more_than_events(struct ac_call *call, bool deletes, bool has_plans);
struct ac_carry_event { /* the last event that the carry command emitted */
	struct rt_bytes name;
	uint64_t seq, time_ms;
};
/* `before` and `after` are the entity's state as JSON, before and after the carry command. If
 * either is empty, that state could not be read, and nothing is compared. */
bool ac_carry_changes_state(struct ac_call *call, struct rt_bytes before, struct rt_bytes after,
	struct ac_carry_event last);

/* Returns the state of an entity that runs in the node, as JSON in the host's arena, for checking
 * that a carry command leaves the state unchanged. The result is empty if that check is to be
 * skipped. */
struct rt_bytes ac_carry_save(struct ac_entity *entity, const struct ac_call *call);

#endif
