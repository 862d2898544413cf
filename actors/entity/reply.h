/*
 * reply.h - what goes into an aggregate's functions and what comes out of them: a call's payload as
 * a message, the host's `out` as a call's answer.
 *
 * Threads: the worker.
 * Memory:  messages lie in the codec's arena until the caller resets it; answers are the call's.
 */
#ifndef ACTORS_ENTITY_REPLY_H
#define ACTORS_ENTITY_REPLY_H

#include "actors/entity/shard.h"

/* The payload as a message, from protobuf or JSON. NULL: the call has failed with BAD_REQUEST and
 * is to be answered. */
ProtobufCMessage *ac_payload_read(
	struct ac_codec *codec, struct ac_call *call, const ProtobufCMessageDescriptor *descriptor);
/* The same check, without a message; descriptor NULL: of a type that takes JSON. Sets
 * call->content; *out is the payload as the type takes it. */
bool ac_payload_check(struct ac_codec *codec, struct ac_call *call,
	const ProtobufCMessageDescriptor *descriptor, struct rt_bytes *out);
/* The reply, as JSON when the call wants that and there is a descriptor; refusal: why, or NULL. */
void ac_reply_put(struct ac_call *call, const ProtobufCMessageDescriptor *descriptor,
	struct rt_bytes reply, const char *refusal);
/* The aggregate did what it must not: logged, and the call fails with INTERNAL. */
void ac_reply_defect(
	struct ac_call *call, const struct troupe_aggregate *aggregate, const char *what);

/* False: the call has failed with NOT_FOUND. */
bool ac_query_has_events(struct ac_call *call, uint64_t seq);
/* Answers a query from a state at seq. True: the answer rests on the state; false: it does not
 * (unknown query, bad payload, a defect) and may leave at once. Counts the query. */
bool ac_query(struct ac_host *host, const struct ac_type *type, const void *state, uint64_t seq,
	struct ac_call *call);
/* False: the call has failed, since it is a process manager's command with a field that the aggregate
 * does not know yet. For other clients protobuf's rule holds, and such a field is passed over. */
bool ac_payload_is_whole(struct ac_call *call, const ProtobufCMessage *message);

#endif
