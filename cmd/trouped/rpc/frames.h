/*
 * frames.h - nng's wire as a REP socket speaks it (SP over TCP and over IPC, docs/protocol.md):
 * bytes in, however they are cut; requests out.
 *
 * Memory: the caller's, zeroed but for `ipc`. Only a message that comes in pieces is copied, into a
 *         buffer that grows with what has come, not with what is announced.
 * Limits: TD_FRAME_BYTES_MAX. As in nng, a request that has made too many hops is passed over.
 */
#ifndef CMD_TROUPED_RPC_FRAMES_H
#define CMD_TROUPED_RPC_FRAMES_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/validate.h"
#include "runtime/base/bytes.h"

#define TD_GREETING        "\0SP\0\0\x31\0\0" /* what a REP socket says first */
#define TD_GREETING_BYTES  8u
#define TD_HOPS_MAX        8u
#define TD_FRAME_BYTES_MAX (PR_FRAME_MAX + 64u) /* with the route */

/* The way back to who asked. */
struct td_reply_route {
	union {
		uint8_t hops[4 * TD_HOPS_MAX]; /* a number for each device, then the request id */
		void *exchange;                /* where nng keeps these: websocket.c */
	};
	uint8_t size; /* of hops, in bytes */
};

struct td_frames {
	uint8_t *kept; /* of a message that is not whole yet */
	uint32_t kept_size, kept_cap;
	uint32_t wanted; /* its length; 0: that has not come yet */
	uint8_t head[9], head_size;
	bool ipc; /* a byte stands before each length */
	bool greeted;
};

enum td_framed {
	TD_FRAMED_NOTHING, /* the input is used up */
	TD_FRAMED_REQUEST,
	TD_FRAMED_BROKEN /* not SP, over the limit, or no memory; nothing can follow */
};

/* Takes from the input until a request is whole. Its body borrows the input or `kept`, until the
 * next call; so call until there is nothing. */
enum td_framed td_frames_next(struct td_frames *frames, struct rt_bytes *input,
	struct td_reply_route *route, struct rt_bytes *body);
/* The greeting or a part of a message is still to come. */
bool td_frames_incomplete(const struct td_frames *frames);
/* Of the message that is not whole yet. False: there is none, or its route has not come. */
bool td_frames_route(const struct td_frames *frames, struct td_reply_route *route);
void td_frames_done(struct td_frames *frames);

/* What stands before the body of an answer. */
size_t td_frames_head_size(const struct td_frames *frames, const struct td_reply_route *route);
uint8_t *td_frames_head_put(const struct td_frames *frames, uint8_t *at,
	const struct td_reply_route *route, size_t body_size);

#endif
