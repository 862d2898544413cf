/*
 * replay.h - takes the entities of one type through the programs, many at a time.
 *
 * The history of an entity goes page by page to the new program, and to the old one if there is one.
 * Then its two states are compared. If something is wrong and the entity is to be listed, its history
 * is replayed again in smaller steps to find the event.
 *
 * Threads: the main one.
 * Memory:  at most TR_REPLAYS entities, each with one page of events, and about 8 MiB of pages in
 *          all. At most 4 entities with more than one page have states in the programs.
 */
#ifndef CMD_TROUPE_REHEARSE_REPLAY_H
#define CMD_TROUPE_REHEARSE_REPLAY_H

#include "cmd/troupe/rehearse/rehearsal.h"

#define TR_REPLAYS 512u

/* Where the old states come from. */
enum tr_reference {
	TR_REFERENCE_NONE,
	TR_REFERENCE_CLUSTER,
	TR_REFERENCE_PROGRAM
};

struct tr_type_plan {
	const char *name;
	const struct ac_type *types[TR_SIDES]; /* the old one is NULL if it is not known */
	enum tr_reference reference;
	struct tr_sample sample;
};

struct tr_replayer;

struct tr_replayer *tr_replayer_new(struct tr_rehearsal *rehearsal);
/* After the source is closed and the programs are stopped, which may still hold its requests. */
void tr_replayer_free(struct tr_replayer *replayer);
/* Returns when all entities are done, or the rehearsal has failed. */
void tr_replayer_run(struct tr_replayer *replayer, const struct tr_type_plan *plan);

#endif
