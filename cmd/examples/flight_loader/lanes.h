/*
 * lanes.h - sends many sequences of commands (lanes) to the cluster concurrently, each in order.
 *
 * A lane sends its next command when the previous command has got its response. Thousands of lanes
 * together fill the client's batches.
 *
 * Threads: ld_lanes_run blocks its caller while the client's threads do the work. `next` and
 *          `progress` run one at a time, so their shared data needs no lock of its own.
 */
#ifndef CMD_EXAMPLES_FLIGHT_LOADER_LANES_H
#define CMD_EXAMPLES_FLIGHT_LOADER_LANES_H

#include <protobuf-c/protobuf-c.h>
#include <stdatomic.h>
#include <stdint.h>
#include <troupe/client.h>

#define LD_LANES_MAX     8192u
#define LD_MESSAGE_BYTES 512u
#define LD_TEXT_BYTES    160u

/* One command, together with the buffers that its `call` points to. */
struct ld_message {
	struct troupe_call call;
	char id[128];
	uint8_t command_id[24], payload[LD_MESSAGE_BYTES];
};

struct ld_lanes {
	struct troupe_client *client;
	uint32_t count;
	/* Writes the lane's next command to *out, or returns false if the lane has ended. `answer`
	 * is the response to the lane's previous command, always a success or a refusal, or NULL
	 * before the first. */
	bool (*next)(void *arg, uint32_t lane, const struct troupe_answer *answer,
		struct ld_message *out);
	/* Called five times a second and at the end; may be NULL. */
	void (*progress)(void *arg);
	void *arg;
	const atomic_bool *stop;
};

/* Runs all lanes, and returns TROUPE_OK when they have ended. If a command gets neither a success
 * nor a refusal, returns the code of the first such command, with its message in `error`. Returns
 * TROUPE_E_CLOSED if *stop was set. */
int ld_lanes_run(const struct ld_lanes *lanes, char error[LD_TEXT_BYTES]);

/* Unpacks the payload of a response. Returns NULL if it is not a message of that type. Free the
 * result with protobuf_c_message_free_unpacked. */
void *ld_answer_unpack(
	const struct troupe_answer *answer, const ProtobufCMessageDescriptor *descriptor);

#endif
