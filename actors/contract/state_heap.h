/*
 * state_heap.h - the memory of a state that is a protobuf message: taken in pieces, and given back by
 * copying what the message still reaches.
 *
 * Threads: one at a time.
 * Memory:  from troupe_alloc, so it counts for the entity. All zero is an empty heap.
 */
#ifndef ACTORS_CONTRACT_STATE_HEAP_H
#define ACTORS_CONTRACT_STATE_HEAP_H

#include <troupe/aggregate.h>

struct ac_heap {
	struct ac_heap_block *block; /* the newest first */
	struct ac_heap_lists *lists; /* those with room for more items; NULL: none */
	size_t used_bytes;
	size_t live_bytes; /* used after the last collection */
};

void ac_heap_done(struct ac_heap *heap);
void *ac_heap_alloc(struct ac_heap *heap, size_t size);
void *ac_heap_copy(struct ac_heap *heap, const void *data, size_t size);
/* With all that it points to, but without unknown fields. */
ProtobufCMessage *ac_heap_message(struct ac_heap *heap, const ProtobufCMessage *message);
/* Room for one more item in the list that *field points to, which may move. */
void ac_heap_grow(struct ac_heap *heap, void *field, size_t count, size_t item_size);

/* Afterwards the heap holds copies of all that root points to, wherever that was, and no more. */
void ac_heap_collect(struct ac_heap *heap, ProtobufCMessage *root);
/* Was enough taken since the last collection to pay for another? */
bool ac_heap_is_due(const struct ac_heap *heap);

/* For tests: a field below the message that points to the caller's stack, or to a message or list
 * outside of the heap. NULL: none. */
const ProtobufCFieldDescriptor *ac_heap_stray(
	const struct ac_heap *heap, ProtobufCMessage *message);

#endif
