/*
 * outgoing.h - what one worker says to other nodes in a turn: one frame per node and kind.
 *
 * Threads: the worker's.
 * Memory:  nothing is copied twice: the caller writes straight into the frame (sh_outgoing_alloc).
 * Limits:  SH_FRAME_MAX bytes a frame; a fuller one is sent before the turn ends. Answers that the
 *          wire does not take stay, up to SH_ANSWERS_KEPT bytes for a node, and go with the next.
 */
#ifndef SHARDING_TRANSPORT_OUTGOING_H
#define SHARDING_TRANSPORT_OUTGOING_H

#include <stddef.h>

#include "sharding/transport/wire.h"

enum sh_outgoing_kind {
	SH_OUTGOING_RAFT,
	SH_OUTGOING_BULK,
	SH_OUTGOING_CALLS,   /* troupe.Batch behind a byte SH_FRAME_CALLS */
	SH_OUTGOING_ANSWERS, /* troupe.Answers behind a byte SH_FRAME_ANSWERS */
	SH_OUTGOING_SNAPSHOTS,
	SH_OUTGOING_KINDS
};

/* First byte of a frame of the CALL lane. */
enum sh_frame_kind {
	SH_FRAME_CALLS = 1,
	SH_FRAME_ANSWERS,
	SH_FRAME_TABLE,     /* troupe.cluster.ClusterTable */
	SH_FRAME_REPORT,    /* troupe.cluster.NodeReport */
	SH_FRAME_SNAPSHOTS, /* troupe.cluster.EntitySnapshots */
	SH_FRAME_FEED,      /* troupe.Batch of ReadFeeds, for what the node has itself */
	SH_FRAME_PAGES,     /* troupe.Answers to them */
	SH_FRAME_CRASHES,   /* notes of crashes: crash_log.h */
	SH_FRAME_HEALTH,    /* how a node is: health_gossip.h */
	SH_FRAME_CLOCK,     /* its time: region_time.c */
	SH_FRAME_MEMBERS    /* troupe.cluster.ClusterTable, for its members only: member_gossip.c */
};

#define SH_ANSWERS_KEPT 65536u

struct sh_outgoing_peer;
struct sh_outgoing {
	const struct sh_wire *wire;
	struct sh_outgoing_peer *peers;
	uint32_t count, cap;
	bool dirty;
	/* A frame was not taken: what it held will not arrive. */
	void (*lost)(void *arg, uint64_t node, enum sh_outgoing_kind kind);
	void *arg;
};

/* Room for size bytes behind what is there already. NULL: no memory, or too large for a frame. */
uint8_t *sh_outgoing_alloc(
	struct sh_outgoing *out, uint64_t node, enum sh_outgoing_kind kind, size_t size);
/* The same in a frame of consensus, for a message that is no reason to send one: it leaves with the
 * next that is, or after sh_outgoing_mark_due. */
uint8_t *sh_outgoing_piggyback(
	struct sh_outgoing *out, uint64_t node, size_t size, uint64_t now_ms);
/* The time of the oldest that waits so; UINT64_MAX: none does. */
uint64_t sh_outgoing_waits_since(const struct sh_outgoing *out);
/* What waits, and answers that were kept, go with the next flush. */
void sh_outgoing_mark_due(struct sh_outgoing *out);
/* Sends what was gathered. */
void sh_outgoing_flush(struct sh_outgoing *out);
void sh_outgoing_done(struct sh_outgoing *out);

#endif
