/*
 * catalog_mark.h - keeps a shard's records from a worker until this node knows the releases that
 * wrote them.
 *
 * A node can tell that a release would misread an event only if its copy of the catalog has the
 * release that wrote the event (releases.h). That copy may be behind the shard's log. So a leader
 * writes the length of its own copy, the catalog mark, into its first record for a worker's entity,
 * and again whenever the copy has grown. Every replica remembers the last mark, also in a metadata
 * row that is written in the same batch as the record.
 *
 * Threads: the thread that owns the shard.
 */
#ifndef ACTORS_ENTITY_CATALOG_MARK_H
#define ACTORS_ENTITY_CATALOG_MARK_H

#include "actors/entity/shard.h"

/* Reads the shard's stored catalog mark (the catalog length that a leader last wrote into the log)
 * at startup. Call it after the catalog has been loaded. */
rt_err ac_catalog_mark_load(struct ac_shard *shard, struct rt_errinfo *info);
/* Returns the catalog mark (the length of this node's copy of the catalog) to write into the next
 * record of a worker's entity, or 0 if the record needs no mark. */
uint64_t ac_catalog_mark_next(const struct ac_shard *shard);
/* If the record has a catalog mark (the catalog length that its readers need), adds a metadata row
 * with that mark to the round. Can fail with RT_E_NOMEM. */
rt_err ac_catalog_mark_note(
	struct ac_shard *shard, struct ps_round *round, const struct ps_record *record);
/* Returns true if this node knows every release that has written to its replica of the shard. */
bool ac_catalog_mark_is_reached(const struct ac_shard *shard);
/* If a worker has taken over the type name of a built-in example, but the shard's log does not show
 * that, appends a record that does (a "fence", see example_names.h). A restore or a recovery may
 * have cut off the original fence. Call it when this node begins to lead. */
void ac_catalog_mark_lead(struct ac_shard *shard);
/* Serves the command AC_EXAMPLE_FENCE, which stops a built-in example from writing to this shard so
 * that a worker can take its type name (example_names.h). Responds once the fence's record is
 * committed, or with CONFLICT if this node has stored an event of the type. */
void ac_catalog_mark_fence(struct ac_shard *shard, struct ac_call *call);

#endif
