/* frames.c - decodes requests from the byte stream of nng's SP protocol, and writes the frame
 * headers of responses. */
#include "cmd/trouped/rpc/frames.h"

#include <stdlib.h>
#include <string.h>

#define NUMBER_AT    5u /* where a greeting has the low byte of its protocol's number */
#define LENGTH_BYTES 8u
#define HOP_BYTES    4u
#define IPC_MESSAGE  1u
/* Set in the first byte of the last 4-byte word (hop) of nng's routing header, the request id. */
#define LAST_HOP     0x80u

static struct rt_bytes frames_take(struct rt_bytes *input, size_t most)
{
	struct rt_bytes taken = rt_bytes_of(input->data, most < input->size ? most : input->size);
	*input = rt_bytes_of(input->data + taken.size, input->size - taken.size);
	return taken;
}

/* Moves input into frames->head. Returns true once the head has `size` bytes. */
static bool frames_fill_head(struct td_frames *frames, struct rt_bytes *input, size_t size)
{
	struct rt_bytes part = frames_take(input, size - frames->head_size);
	memcpy(frames->head + frames->head_size, part.data, part.size);
	frames->head_size = (uint8_t)(frames->head_size + part.size);
	return frames->head_size == size;
}

/* This function, frames_read_length and frames_keep return false if the connection must be
 * closed. */
static bool frames_read_greeting(struct td_frames *frames, struct rt_bytes *input)
{
	bool whole = frames_fill_head(frames, input, TD_GREETING_BYTES);
	if (memcmp(frames->head, TD_REQ_GREETING, frames->head_size) != 0) {
		return false;
	}
	if (whole) {
		frames->greeted = true;
		frames->head_size = 0;
	}
	return true;
}

static bool frames_read_length(struct td_frames *frames, struct rt_bytes *input)
{
	size_t first = frames->ipc ? 1 : 0;
	if (!frames_fill_head(frames, input, first + LENGTH_BYTES)) {
		return true;
	}
	uint64_t length = 0;
	for (size_t i = 0; i < LENGTH_BYTES; i++) {
		length = length << 8 | frames->head[first + i];
	}
	if ((frames->ipc && frames->head[0] != IPC_MESSAGE) || length < HOP_BYTES ||
		length > TD_FRAME_BYTES_MAX) {
		return false;
	}
	frames->head_size = 0;
	frames->wanted = (uint32_t)length;
	return true;
}

static bool frames_keep(struct td_frames *frames, struct rt_bytes part)
{
	uint32_t size = frames->kept_size + (uint32_t)part.size;
	if (size > frames->kept_cap) {
		uint32_t cap = 2 * size < frames->wanted ? 2 * size : frames->wanted;
		uint8_t *grown = realloc(frames->kept, cap);
		if (grown == NULL) {
			return false;
		}
		frames->kept = grown;
		frames->kept_cap = cap;
	}
	memcpy(frames->kept + frames->kept_size, part.data, part.size);
	frames->kept_size = size;
	return true;
}

/* Removes the reply route from the message's start. Returns TD_FRAMED_NOTHING for too many hops. */
static enum td_framed frames_split(struct rt_bytes *message, struct td_reply_route *route)
{
	for (route->size = 0; route->size < sizeof(route->hops);) {
		struct rt_bytes hop = frames_take(message, HOP_BYTES);
		if (hop.size < HOP_BYTES) {
			return TD_FRAMED_BROKEN;
		}
		memcpy(route->hops + route->size, hop.data, HOP_BYTES);
		route->size += HOP_BYTES;
		if ((hop.data[0] & LAST_HOP) != 0) {
			return TD_FRAMED_REQUEST;
		}
	}
	return TD_FRAMED_NOTHING;
}

static enum td_framed frames_read_message(struct td_frames *frames, struct rt_bytes *input,
	struct td_reply_route *route, struct rt_bytes *body)
{
	*body = frames_take(input, frames->wanted - frames->kept_size);
	if (body->size < frames->wanted) {
		if (!frames_keep(frames, *body)) {
			return TD_FRAMED_BROKEN;
		}
		if (frames->kept_size < frames->wanted) {
			return TD_FRAMED_NOTHING;
		}
		*body = rt_bytes_of(frames->kept, frames->kept_size);
	}
	frames->wanted = 0;
	return frames_split(body, route);
}

enum td_framed td_frames_next(struct td_frames *frames, struct rt_bytes *input,
	struct td_reply_route *route, struct rt_bytes *body)
{
	enum td_framed found = TD_FRAMED_NOTHING;
	while (found == TD_FRAMED_NOTHING) {
		if (frames->wanted == 0 && frames->kept != NULL) {
			td_frames_done(frames);
		}
		if (input->size == 0) {
			break;
		}
		if (frames->wanted > 0) {
			found = frames_read_message(frames, input, route, body);
		} else if (!(frames->greeted ? frames_read_length(frames, input)
					     : frames_read_greeting(frames, input))) {
			found = TD_FRAMED_BROKEN;
		}
	}
	return found;
}

const char *td_frames_other_protocol(struct rt_bytes input)
{
	/* A greeting is "\0SP\0", a protocol's number in two bytes, and two reserved bytes. */
	static const struct {
		uint8_t number;
		const char *name;
	} others[] = {{0x10, "PAIR"}, {0x11, "PAIR"}, {0x20, "PUB"}, {0x21, "SUB"}, {0x31, "REP"},
		{0x50, "PUSH"}, {0x51, "PULL"}, {0x62, "SURVEYOR"}, {0x63, "RESPONDENT"},
		{0x70, "BUS"}};
	if (input.size < TD_GREETING_BYTES || memcmp(input.data, TD_REQ_GREETING, NUMBER_AT) != 0) {
		return NULL;
	}
	for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
		if (others[i].number == input.data[NUMBER_AT]) {
			return others[i].name;
		}
	}
	return NULL;
}

bool td_frames_incomplete(const struct td_frames *frames)
{
	return !frames->greeted || frames->head_size > 0 || frames->wanted > 0;
}

bool td_frames_route(const struct td_frames *frames, struct td_reply_route *route)
{
	struct rt_bytes part = rt_bytes_of(frames->kept, frames->kept_size);
	return frames->wanted > 0 && part.size > 0 &&
	       frames_split(&part, route) == TD_FRAMED_REQUEST;
}

void td_frames_done(struct td_frames *frames)
{
	free(frames->kept);
	frames->kept = NULL;
	frames->kept_size = frames->kept_cap = 0;
}

size_t td_frames_head_size(const struct td_frames *frames, const struct td_reply_route *route)
{
	return (frames->ipc ? 1 : 0) + LENGTH_BYTES + route->size;
}

uint8_t *td_frames_head_put(const struct td_frames *frames, uint8_t *at,
	const struct td_reply_route *route, size_t body_size)
{
	uint64_t length = route->size + body_size;
	if (frames->ipc) {
		*at++ = IPC_MESSAGE;
	}
	for (size_t i = LENGTH_BYTES; i-- > 0;) {
		*at++ = (uint8_t)(length >> (8 * i));
	}
	memcpy(at, route->hops, route->size);
	return at + route->size;
}
