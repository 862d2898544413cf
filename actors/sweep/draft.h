/*
 * draft.h - computes the patch that erases or redacts values in one entity's history.
 *
 * Threads: one thread at a time.
 * Limits:  a patch must fit into a record. If it does not, it leaves out the oldest events, whose
 *          owners a later patch can still determine.
 */
#ifndef ACTORS_SWEEP_DRAFT_H
#define ACTORS_SWEEP_DRAFT_H

#include "actors/sweep/plan.h"

struct ac_draft;

/* Creates a draft: the patch that is being computed for the entity `pid`, which is borrowed.
 * `offset` is the end of the shard's log; it makes this patch's pseudonyms differ from those of all
 * other patches. */
struct ac_draft *ac_draft_new(struct ac_plan *plan, struct rt_bytes pid, uint64_t offset);
void ac_draft_free(struct ac_draft *draft); /* does nothing if `draft` is NULL */

/* Takes the entity's next record. Returns RT_E_AGAIN if the history must be passed again from its
 * start. After any other error the entity cannot be changed, and `info` says why. */
rt_err ac_draft_take(
	struct ac_draft *draft, uint64_t offset, struct rt_bytes bytes, struct rt_errinfo *info);

/* Takes an earlier record that needs no change, as it was `before` and `after` its existing
 * patches. The draft (the patch being computed) learns which people the record names, and reuses
 * the pseudonyms that those patches chose. */
void ac_draft_learn(struct ac_draft *draft, uint64_t offset, const struct ps_record *before,
	const struct ps_record *after);

struct ac_drafted {
	struct rt_bytes patch; /* a malloc'd Patch; empty if nothing has to change */
	uint64_t events;       /* number of events that the patch changes */
	uint64_t seq;          /* sequence number of the entity's last event */
	bool partial;
};
rt_err ac_draft_finish(struct ac_draft *draft, struct ac_drafted *out, struct rt_errinfo *info);

#endif
