/*
 * import_trial.h - the events that an import has an aggregate replay before it writes them.
 *
 * A trial is a read of the entity's state with the name "$Import", and an EventPage like that of
 * the command (actors/call/copy_command.h). The response is QUARANTINED if the replay fails. A long
 * history comes in several calls: all have the same `position`, the history's first sequence number
 * in `next_seq`, and all but the last have `more`. The response is CONFLICT if an earlier one is lost.
 *
 * Without a payload, the call asks whether the entity may be replaced. The response is OK with its
 * sequence number, REFUSED with the reason, or CONFLICT while it has the tombstone of "$Retract".
 *
 * Threads: the thread that owns the shard.
 */
#ifndef ACTORS_ENTITY_IMPORT_TRIAL_H
#define ACTORS_ENTITY_IMPORT_TRIAL_H

#include "actors/entity/shard.h"

struct ac_import_trial {
	LIST_ENTRY(ac_import_trial) in_shard; /* while more calls are to come */
	struct rt_timer expiry;
	uint64_t key, first_seq;
	bool is_whole;            /* the events alone give the state, so the store is not read */
	struct rt_bytes *records; /* one for each event */
	size_t count, cap, bytes;
	struct rt_arena arena;
};

/* Takes the call's events. Returns the trial, which the caller then owns, if it is complete.
 * Otherwise returns NULL, and the caller sends the response that is set. */
struct ac_import_trial *ac_import_trial_take(struct ac_shard *shard, struct ac_call *call);
void ac_import_trial_free(struct ac_import_trial *trial); /* accepts NULL */
/* Frees the shard's incomplete trials. */
void ac_import_trials_drop(struct ac_shard *shard);
/* Returns why an entity with this stored record may not be replaced, or NULL. */
const char *ac_import_forbids_replacing(const struct ps_record *record);

#endif
