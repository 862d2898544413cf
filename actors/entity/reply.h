/*
 * reply.h - converts between calls and an aggregate's functions: unpacks a call's payload into a
 * message, and turns the function's output into the call's response.
 *
 * Threads: the shard's thread.
 * Memory:  messages live in the codec's arena until the caller resets it. The call owns its
 *          response.
 */
#ifndef ACTORS_ENTITY_REPLY_H
#define ACTORS_ENTITY_REPLY_H

#include "actors/entity/shard.h"

/* Unpacks the call's protobuf or JSON payload into a message. Returns NULL, with the call failed as
 * BAD_REQUEST, if it is malformed; the caller must then send the response. */
ProtobufCMessage *ac_payload_read(
	struct ac_codec *codec, struct ac_call *call, const ProtobufCMessageDescriptor *descriptor);
/* Like ac_payload_read, but returns a malloc'd message, which the caller frees with
 * protobuf_c_message_free_unpacked. Any thread may call this. */
void *ac_payload_unpack(struct ac_call *call, const ProtobufCMessageDescriptor *descriptor);
/* Validates the call's payload without returning a message, and sets call->content. Pass NULL for
 * `descriptor` if the type uses JSON. *out is the payload in the type's encoding. Returns false,
 * with the call failed, if the payload is malformed. */
bool ac_payload_check(struct ac_codec *codec, struct ac_call *call,
	const ProtobufCMessageDescriptor *descriptor, struct rt_bytes *out);
/* Sets the call's response to `reply`, converted to JSON if the call asks for JSON and `descriptor`
 * is given. `refusal` is the reason for a refusal, or NULL for success. */
void ac_reply_put(struct ac_call *call, const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes reply, const char *refusal);
/* Sets the call's response to OK with the message, as JSON if the call asks for JSON. */
void ac_reply_message(struct ac_call *call, const ProtobufCMessage *message);
/* Fails a command or query with NOT_FOUND, because `type` has none of that name. */
void ac_reply_unknown_name(struct ac_call *call, const char *type);
/* Fails a call that would write a record with UNAVAILABLE, because disk space is low. */
void ac_reply_disk_full(struct ac_call *call, const struct ac_host *host);
/* Logs a bug of the aggregate, and fails the call with INTERNAL. */
void ac_reply_defect(
	struct ac_call *call, const struct troupe_aggregate *aggregate, const char *what);

/* Returns false, with the call failed as NOT_FOUND, if the entity has no events (`seq` is 0). */
bool ac_query_has_events(struct ac_call *call, uint64_t seq);
/* Runs a query on a state with sequence number `seq`, sets the response, and counts the query.
 * Returns true if the response depends on the state. Returns false if it does not (unknown query,
 * bad payload, or a bug in the aggregate), and so may be sent at once. */
bool ac_query(struct ac_host *host, const struct ac_type *type, const void *state, uint64_t seq,
	struct ac_call *call);
/* Returns false, with the call failed, if this is a process manager's command with a field that the
 * aggregate does not know yet. For other clients the usual protobuf rule applies, and unknown
 * fields are ignored. */
bool ac_payload_is_whole(struct ac_call *call, const ProtobufCMessage *message);

#endif
