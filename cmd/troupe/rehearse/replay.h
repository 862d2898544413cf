/*
 * replay.h - replays the entities of one type, many at a time, through the worker programs of a
 * rehearsal: the new code and, optionally, the old code.
 *
 * An entity's history is sent page by page to the new program, and to the old program if there is
 * one. Then the two states are compared. If a failure or a difference will be reported for an
 * entity, its history is replayed again in smaller steps to find the event that causes it.
 *
 * Threads: the main thread.
 * Memory:  at most TR_REPLAYS entities, each with one page of events, and about 8 MiB of pages in
 *          all. At most 4 entities with more than one page have states in the programs at a time.
 */
#ifndef CMD_TROUPE_REHEARSE_REPLAY_H
#define CMD_TROUPE_REHEARSE_REPLAY_H

#include "cmd/troupe/rehearse/rehearsal.h"

#define TR_REPLAYS 512u

/* The source of the old states that the new program's states are compared with. */
enum tr_reference {
	TR_REFERENCE_NONE,
	TR_REFERENCE_CLUSTER,
	TR_REFERENCE_PROGRAM
};

struct tr_type_plan {
	const char *name;
	const struct ac_type *types[TR_SIDES]; /* types[TR_OLD] is NULL if it is unknown */
	enum tr_reference reference;
	struct tr_sample sample;
};

struct tr_replayer;

struct tr_replayer *tr_replayer_new(struct tr_rehearsal *rehearsal);
/* Frees the replayer. First close the source and stop the programs, which may still hold its
 * requests. */
void tr_replayer_free(struct tr_replayer *replayer);
/* Replays one type. Returns when all its entities are done, or the rehearsal has failed. */
void tr_replayer_run(struct tr_replayer *replayer, const struct tr_type_plan *plan);

#endif
