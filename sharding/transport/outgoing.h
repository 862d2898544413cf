/*
 * outgoing.h - batches what one shard thread sends to other nodes in a loop turn into one frame per
 * node and kind.
 *
 * Threads: the shard thread that owns the struct.
 * Memory:  the caller encodes directly into the frame (sh_outgoing_alloc), which saves a copy.
 * Limits:  a frame holds SH_FRAME_MAX bytes; a full frame is sent before the turn ends. Responses
 *          that the transport does not accept are kept, up to SH_ANSWERS_KEPT bytes per node, and
 *          are sent with the next responses.
 */
#ifndef SHARDING_TRANSPORT_OUTGOING_H
#define SHARDING_TRANSPORT_OUTGOING_H

#include <stddef.h>

#include "sharding/transport/wire.h"

enum sh_outgoing_kind {
	SH_OUTGOING_RAFT,
	SH_OUTGOING_BULK,
	SH_OUTGOING_CALLS,   /* forwarded calls: the byte SH_FRAME_CALLS, then a troupe.Batch */
	SH_OUTGOING_ANSWERS, /* their responses: the byte SH_FRAME_ANSWERS, then troupe.Answers */
	SH_OUTGOING_SNAPSHOTS,
	SH_OUTGOING_KINDS
};

/* The first byte of a frame on the CALL lane, which says what the rest of the frame holds. On any
 * lane, 0 begins a relayed frame (relay.h). */
enum sh_frame_kind {
	SH_FRAME_CALLS = 1,
	SH_FRAME_ANSWERS,
	SH_FRAME_TABLE,     /* the coordinator's troupe.cluster.ClusterTable */
	SH_FRAME_REPORT,    /* a troupe.cluster.NodeReport for the coordinator */
	SH_FRAME_SNAPSHOTS, /* troupe.cluster.EntitySnapshots, from a leader to its followers */
	SH_FRAME_FEED,      /* a troupe.Batch of feed reads, for shards that the receiver holds */
	SH_FRAME_PAGES,     /* troupe.Answers with the pages for SH_FRAME_FEED */
	SH_FRAME_CRASHES,   /* the sender's list of crash notes (crash_log.h) */
	SH_FRAME_HEALTH,    /* the sender's health report (health_gossip.h) */
	SH_FRAME_CLOCK,     /* the sender's wall clock (region_time.c) */
	/* A troupe.cluster.ClusterTable of which only the members are used (member_gossip.c). */
	SH_FRAME_MEMBERS,
	SH_FRAME_SCRUB, /* a request for a hash, or its response (scrub_compare.c) */
	/* how far the sender's store has advanced, for detecting old copies of it (copies.h) */
	SH_FRAME_STAMP,
	SH_FRAME_STOPPING,   /* ends the workers' sessions that the sender forwards; no body */
	SH_FRAME_REPAIR = 20 /* a request for records of a log, or its response (repair.c) */
};

#define SH_ANSWERS_KEPT 65536u

struct sh_outgoing_peer;
struct sh_outgoing {
	const struct sh_wire *wire;
	struct sh_outgoing_peer *peers;
	uint32_t count, cap;
	bool dirty;
	/* Called when the transport did not accept a frame, so that its content will not arrive. */
	void (*lost)(void *arg, uint64_t node, enum sh_outgoing_kind kind);
	void *arg;
};

/* Extends the pending frame for this node and kind by `size` bytes, and returns them for the caller
 * to fill. Returns NULL if memory is short or size exceeds a frame. */
uint8_t *sh_outgoing_alloc(
	struct sh_outgoing *out, uint64_t node, enum sh_outgoing_kind kind, size_t size);
/* Like sh_outgoing_alloc, but compresses the frame; for the old records of a lagging replica. */
uint8_t *sh_outgoing_alloc_compressed(
	struct sh_outgoing *out, uint64_t node, enum sh_outgoing_kind kind, size_t size);
/* Like sh_outgoing_alloc, for a Raft message that does not justify a frame of its own. The message
 * leaves with the next Raft frame to the node, or after sh_outgoing_mark_due. */
uint8_t *sh_outgoing_piggyback(
	struct sh_outgoing *out, uint64_t node, size_t size, uint64_t now_ms);
/* Returns the time at which the oldest message from sh_outgoing_piggyback was added, or UINT64_MAX
 * if no such message waits. */
uint64_t sh_outgoing_waits_since(const struct sh_outgoing *out);
/* Makes the next flush also send the messages that wait to be piggybacked, and the responses that
 * the transport did not accept earlier. */
void sh_outgoing_mark_due(struct sh_outgoing *out);
/* Sends all frames that are due. */
void sh_outgoing_flush(struct sh_outgoing *out);
void sh_outgoing_done(struct sh_outgoing *out);

#endif
