/*
 * lanes.h - many rows of commands to the cluster side by side, each row in its order.
 *
 * In a lane a command is sent when the one before it is answered; thousands of lanes fill the
 * client's batches.
 *
 * Threads: ld_lanes_run blocks its caller; the client's threads do the work. `next` and `progress`
 *          run one at a time, so what they share needs no lock of its own.
 */
#ifndef CMD_FLIGHT_LANES_H
#define CMD_FLIGHT_LANES_H

#include <protobuf-c/protobuf-c.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <troupe/client.h>

#define LD_LANES_MAX     8192u
#define LD_MESSAGE_BYTES 512u
#define LD_TEXT_BYTES    160u

/* A command, with room for what its call points to. */
struct ld_message {
	struct troupe_call call;
	char id[128];
	uint8_t command_id[24], payload[LD_MESSAGE_BYTES];
};

struct ld_lanes {
	struct troupe_client *client;
	uint32_t count;
	/* The next command of a lane, after the answer to its last one (NULL: the first). That is a
	 * success or a refusal. False: the lane has ended. */
	bool (*next)(void *arg, uint32_t lane, const struct troupe_answer *answer,
		struct ld_message *out);
	void (*progress)(void *arg); /* five times a second, and at the end; NULL: nobody asks */
	void *arg;
	const atomic_bool *stop;
};

/* TROUPE_OK: all lanes have ended. Else the code of the first command that got no answer of the
 * business, and why; TROUPE_E_CLOSED: stopped. */
int ld_lanes_run(const struct ld_lanes *lanes, char error[LD_TEXT_BYTES]);

/* What an answer says, to be freed with protobuf_c_message_free_unpacked; NULL: it is no such
 * message. */
void *ld_answer_unpack(
	const struct troupe_answer *answer, const ProtobufCMessageDescriptor *descriptor);

#endif
