/*
 * inlets.h - the service "$inlets" (proto/inlets.proto), which stores the inlets' settings,
 * positions and parked messages, and tells one node to run each.
 *
 * That choice only saves work. The messages' command ids make it harmless if two nodes run an inlet,
 * or if its position goes back.
 *
 * The positions are in shard 0, because a restore would contradict offsets in Kafka. Command ids
 * deduplicate the messages, since their index exists anyway. A mapper is an aggregate without
 * events, so it gets routing, batching, releases and permissions in every language.
 *
 * Threads: the thread of the shard, which must lead.
 */
#ifndef ACTORS_INLETS_INLETS_H
#define ACTORS_INLETS_INLETS_H

#include "actors/entity/shard.h"

struct ac_inlets;

/* Serves a call. The first one creates *inlets. */
void ac_inlets_call(struct ac_inlets **inlets, struct ac_shard *shard, struct ac_call *call);
/* Notes that the shard is no longer served, so that its last records may be lost. Accepts NULL. */
void ac_inlets_leave(struct ac_inlets *inlets);
/* Call it once the shard's thread has ended. Accepts NULL. */
void ac_inlets_free(struct ac_inlets *inlets);

#endif
