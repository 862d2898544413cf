/*
 * import_hold.h - keeps commands and queries from an entity while `troupe import --replace` removes
 * its history and writes it again. A command would otherwise begin a new history in between.
 *
 * A hold is a timer row of an inactive queue, so it survives a change of leader and a restore, and
 * lasts until an import releases it. The row's `what` is the entity's persistence id, and its due
 * time is when it was written. A leader has all holds of its shard in shard->replaced.
 *
 * Threads: the thread that owns the shard.
 */
#ifndef ACTORS_ENTITY_IMPORT_HOLD_H
#define ACTORS_ENTITY_IMPORT_HOLD_H

#include "actors/call/copy_command.h"
#include "actors/entity/shard.h"
#include "persistence/timer.h"

/* Returns true, and responds later, if the call holds or releases its entity. The response has
 * `repeated` if that has changed nothing. */
bool ac_import_hold_take(struct ac_shard *shard, struct ac_call *call);
/* Adds a stored hold. Call it for each one before a new leader handles calls. */
void ac_import_hold_adopt(struct ac_shard *shard, const struct ps_timer *row);
/* Returns true, with the command or query failed, if an import holds its entity. */
bool ac_import_holds_back(struct ac_shard *shard, struct ac_call *call);
/* Returns a held entity if no import has worked on the shard for ten minutes, or else nothing. */
struct rt_bytes ac_import_hold_find_abandoned(const struct ac_shard *shard);

#endif
