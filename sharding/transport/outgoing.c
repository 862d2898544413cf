/* outgoing.c - collects a shard thread's messages into one frame per node and kind, and sends the
 * frames. */
#include "sharding/transport/outgoing.h"

#include <stdlib.h>

#include "runtime/base/array.h"
#include "sharding/transport/transport.h"

#define ROOM_MIN  4096u
#define ROOM_KEPT (256u * 1024u)

struct sh_outgoing_peer {
	uint64_t node;
	struct gathered {
		uint8_t *bytes;
		size_t size, cap;
		bool due; /* the next flush sends this frame */
		bool compress;
		/* For a frame whose messages only wait to be sent along with others: when the first
		 * was added. */
		uint64_t since_ms;
	} frame[SH_OUTGOING_KINDS];
};

static const enum sh_lane lane_of[SH_OUTGOING_KINDS] = {
	[SH_OUTGOING_RAFT] = SH_LANE_RAFT,
	[SH_OUTGOING_BULK] = SH_LANE_BULK,
	[SH_OUTGOING_CALLS] = SH_LANE_CALL,
	[SH_OUTGOING_ANSWERS] = SH_LANE_CALL,
	[SH_OUTGOING_SNAPSHOTS] = SH_LANE_CALL,
};
static const uint8_t first_byte[SH_OUTGOING_KINDS] = {
	[SH_OUTGOING_CALLS] = SH_FRAME_CALLS,
	[SH_OUTGOING_ANSWERS] = SH_FRAME_ANSWERS,
	[SH_OUTGOING_SNAPSHOTS] = SH_FRAME_SNAPSHOTS,
};

static struct sh_outgoing_peer *outgoing_find(struct sh_outgoing *out, uint64_t node)
{
	for (uint32_t i = 0; i < out->count; i++) {
		if (out->peers[i].node == node) {
			return &out->peers[i];
		}
	}
	if (!RT_ARRAY_RESERVE(out->peers, out->cap, out->count + 1)) {
		return NULL;
	}
	out->peers[out->count] = (struct sh_outgoing_peer){.node = node};
	return &out->peers[out->count++];
}

/* Returns true if an unsent frame is kept for a retry. Only responses are: the caller's node may
 * have connected to this node before the connection in the other direction is open. */
static bool outgoing_may_wait(enum sh_outgoing_kind kind, const struct gathered *frame)
{
	return kind == SH_OUTGOING_ANSWERS && frame->size <= SH_ANSWERS_KEPT;
}

static void outgoing_send(
	struct sh_outgoing *out, uint64_t node, enum sh_outgoing_kind kind, struct gathered *frame)
{
	if (frame->size == 0) {
		return;
	}
	struct rt_bytes bytes = rt_bytes_of(frame->bytes, frame->size);
	const struct sh_wire *wire = out->wire;
	const bool compress = frame->compress && wire->send_compressed != NULL;
	if ((compress ? wire->send_compressed : wire->send)(
		    wire->arg, node, lane_of[kind], bytes) != RT_OK) {
		if (outgoing_may_wait(kind, frame)) {
			return;
		}
		out->lost(out->arg, node, kind);
	}
	frame->size = 0;
	frame->due = frame->compress = false;
	if (frame->cap > ROOM_KEPT) { /* Free a buffer that a burst has made large. */
		free(frame->bytes);
		*frame = (struct gathered){0};
	}
}

/* Returns the pending frame, with capacity for `size` more bytes. Returns NULL if memory is short
 * or `size` exceeds a frame. */
static struct gathered *outgoing_reserve(
	struct sh_outgoing *out, uint64_t node, enum sh_outgoing_kind kind, size_t size)
{
	struct sh_outgoing_peer *peer = out->wire == NULL ? NULL : outgoing_find(out, node);
	if (peer == NULL || size + 1 > SH_FRAME_MAX) {
		return NULL;
	}
	struct gathered *frame = &peer->frame[kind];
	if (frame->size + size > SH_FRAME_MAX) {
		outgoing_send(out, node, kind, frame);
	}
	size_t need = frame->size + size + 1;
	return RT_ARRAY_RESERVE(frame->bytes, frame->cap, need < ROOM_MIN ? ROOM_MIN : need) ? frame
											     : NULL;
}

static uint8_t *outgoing_extend(struct gathered *frame, size_t size)
{
	frame->size += size;
	return frame->bytes + frame->size - size;
}

uint8_t *sh_outgoing_alloc(
	struct sh_outgoing *out, uint64_t node, enum sh_outgoing_kind kind, size_t size)
{
	struct gathered *frame = outgoing_reserve(out, node, kind, size);
	if (frame == NULL) {
		return NULL;
	}
	if (frame->size == 0 && first_byte[kind] != 0) {
		frame->bytes[frame->size++] = first_byte[kind];
	}
	frame->due = true;
	out->dirty = true;
	return outgoing_extend(frame, size);
}

uint8_t *sh_outgoing_alloc_compressed(
	struct sh_outgoing *out, uint64_t node, enum sh_outgoing_kind kind, size_t size)
{
	uint8_t *at = sh_outgoing_alloc(out, node, kind, size);
	if (at != NULL) {
		outgoing_find(out, node)->frame[kind].compress = true;
	}
	return at;
}

uint8_t *sh_outgoing_piggyback(struct sh_outgoing *out, uint64_t node, size_t size, uint64_t now_ms)
{
	struct gathered *frame = outgoing_reserve(out, node, SH_OUTGOING_RAFT, size);
	if (frame == NULL) {
		return NULL;
	}
	if (frame->size == 0) {
		frame->since_ms = now_ms;
	}
	return outgoing_extend(frame, size);
}

uint64_t sh_outgoing_waits_since(const struct sh_outgoing *out)
{
	uint64_t since_ms = UINT64_MAX;
	for (uint32_t i = 0; i < out->count; i++) {
		const struct gathered *frame = &out->peers[i].frame[SH_OUTGOING_RAFT];
		if (frame->size > 0 && !frame->due && frame->since_ms < since_ms) {
			since_ms = frame->since_ms;
		}
	}
	return since_ms;
}

void sh_outgoing_mark_due(struct sh_outgoing *out)
{
	for (uint32_t i = 0; i < out->count; i++) {
		struct gathered *frame = &out->peers[i].frame[SH_OUTGOING_RAFT];
		frame->due = frame->size > 0;
	}
	out->dirty = true;
}

void sh_outgoing_flush(struct sh_outgoing *out)
{
	if (!out->dirty) {
		return;
	}
	out->dirty = false;
	for (uint32_t i = 0; i < out->count; i++) {
		for (uint32_t kind = 0; kind < SH_OUTGOING_KINDS; kind++) {
			struct gathered *frame = &out->peers[i].frame[kind];
			if (frame->due) {
				outgoing_send(out, out->peers[i].node, (enum sh_outgoing_kind)kind,
					frame);
			}
		}
	}
}

void sh_outgoing_done(struct sh_outgoing *out)
{
	for (uint32_t i = 0; i < out->count; i++) {
		for (uint32_t kind = 0; kind < SH_OUTGOING_KINDS; kind++) {
			free(out->peers[i].frame[kind].bytes);
		}
	}
	free(out->peers);
	out->peers = NULL;
	out->count = out->cap = 0;
}
