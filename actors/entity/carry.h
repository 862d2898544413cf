/*
 * carry.h - checks the outcome of the command that a sweep has sent as a carry (docs/removing.md). An
 * operator names that command, and may name the wrong one. It may only emit events, and these must leave
 * the state as it is, apart from what it notes about its last event.
 *
 * Threads: the thread that owns the shard.
 */
#ifndef ACTORS_ENTITY_CARRY_H
#define ACTORS_ENTITY_CARRY_H

#include "actors/entity/entity.h"

bool ac_carry_is_command(const struct ac_call *call);

/* Each of these returns true, with the call failed, if nothing may be stored. */
bool ac_carry_has_more_than_events(struct ac_call *call, bool deletes, bool has_plans);
struct ac_carry_event { /* the last one of the command */
	struct rt_bytes name;
	uint64_t seq, time_ms;
};
/* The states are JSON. An empty one could not be read, and is not compared. */
bool ac_carry_changes_state(struct ac_call *call, struct rt_bytes before, struct rt_bytes after,
	struct ac_carry_event last);

/* Returns the state of an entity in the node as JSON in the host's arena, or nothing if it is not to be
 * compared. */
struct rt_bytes ac_carry_save(struct ac_entity *entity, const struct ac_call *call);

#endif
