/*
 * frames.h - the framing of nng's REP socket (the SP protocol over TCP and IPC, docs/protocol.md).
 * The decoder takes bytes in pieces of any size and yields whole requests.
 *
 * Memory: the caller provides struct td_frames, zeroed except for `ipc`. Only a message that
 *         arrives in pieces is copied. Its buffer grows with the bytes received, not with the
 *         announced length.
 * Limits: TD_FRAME_BYTES_MAX. As in nng, a request that has made too many hops is dropped.
 */
#ifndef CMD_TROUPED_RPC_FRAMES_H
#define CMD_TROUPED_RPC_FRAMES_H

#include <stdint.h>

#include "proto/validate.h"
#include "runtime/base/bytes.h"

#define TD_GREETING        "\0SP\0\0\x31\0\0" /* The first bytes that a REP socket sends. */
#define TD_REQ_GREETING    "\0SP\0\0\x30\0\0" /* The first bytes that a REQ socket sends. */
#define TD_GREETING_BYTES  8u
#define TD_HOPS_MAX        8u
#define TD_FRAME_BYTES_MAX (PR_FRAME_MAX + 64u) /* the largest frame, including the reply route */

/* The return address of a request, which its response must carry. */
struct td_reply_route {
	union {
		/* One 32-bit id for each nng device (proxy) on the way, then the request id. */
		uint8_t hops[4 * TD_HOPS_MAX];
		/* For WebSocket: the nng context, which remembers where to send the response
		 * (websocket.c). */
		void *exchange;
	};
	uint8_t size; /* bytes used in hops */
};

struct td_frames {
	uint8_t *kept; /* the bytes of an incomplete message */
	uint32_t kept_size, kept_cap;
	/* The length of the incomplete message; 0 until its length prefix has arrived. */
	uint32_t wanted;
	uint8_t head[9], head_size;
	bool ipc; /* IPC framing: a type byte precedes each length */
	bool greeted;
};

enum td_framed {
	TD_FRAMED_NOTHING, /* the input is used up */
	TD_FRAMED_REQUEST,
	/* The input is not nng's wire protocol (SP), a message exceeds the size limit, or memory
	 * ran out. The connection cannot continue. */
	TD_FRAMED_BROKEN
};

/* Consumes input until a request is complete. *body points into the input or into `kept`, and is
 * valid until the next call. Call it repeatedly until it returns TD_FRAMED_NOTHING. */
enum td_framed td_frames_next(struct td_frames *frames, struct rt_bytes *input,
	struct td_reply_route *route, struct rt_bytes *body);
/* Returns the name of the protocol, such as "PUSH", if `input` begins with the greeting of an SP
 * socket other than REQ. Otherwise returns NULL. */
const char *td_frames_other_protocol(struct rt_bytes input);
/* Returns true if the client's greeting or the rest of a message has yet to arrive. */
bool td_frames_incomplete(const struct td_frames *frames);
/* Gets the reply route of the incomplete message. Returns false if there is no such message or its
 * route has not arrived. */
bool td_frames_route(const struct td_frames *frames, struct td_reply_route *route);
void td_frames_done(struct td_frames *frames);

/* Returns the size of the frame header that precedes the body of a response. */
size_t td_frames_head_size(const struct td_frames *frames, const struct td_reply_route *route);
uint8_t *td_frames_head_put(const struct td_frames *frames, uint8_t *at,
	const struct td_reply_route *route, size_t body_size);

#endif
