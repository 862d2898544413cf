/*
 * state_heap.h - memory for an aggregate's state that is a protobuf message. It is a bump allocator
 * with a copying garbage collector: a collection copies what the message still references, and
 * frees the rest.
 *
 * Threads: not thread-safe.
 * Memory:  blocks come from troupe_alloc, so they count toward the entity's memory. A zeroed struct
 *          is an empty heap.
 */
#ifndef ACTORS_MODULE_STATE_HEAP_H
#define ACTORS_MODULE_STATE_HEAP_H

#include <troupe/aggregate.h>

struct ac_heap {
	struct ac_heap_block *block; /* list of blocks, the newest first */
	/* Capacities of the repeated fields that have spare space, or NULL. */
	struct ac_heap_lists *lists;
	size_t used_bytes;
	size_t live_bytes; /* used_bytes right after the last collection */
};

void ac_heap_done(struct ac_heap *heap);
void *ac_heap_alloc(struct ac_heap *heap, size_t size);
void *ac_heap_copy(struct ac_heap *heap, const void *data, size_t size);
/* Returns a deep copy of the message in the heap, without its unknown fields. */
ProtobufCMessage *ac_heap_message(struct ac_heap *heap, const ProtobufCMessage *message);
/* Makes space for one more item in the array that *field points to. The array may move. */
void ac_heap_grow(struct ac_heap *heap, void *field, size_t count, size_t item_size);

/* Collects garbage. Afterwards the heap holds a copy of everything that `root` references, wherever
 * it was stored before, and nothing else. */
void ac_heap_collect(struct ac_heap *heap, ProtobufCMessage *root);
/* Returns true if enough has been allocated since the last collection to make another
 * worthwhile. */
bool ac_heap_is_due(const struct ac_heap *heap);

/* For tests. Returns a field, at any depth of the message, that points to the caller's stack, or to
 * a message or array outside the heap. Returns NULL if there is none. */
const ProtobufCFieldDescriptor *ac_heap_stray(
	const struct ac_heap *heap, ProtobufCMessage *message);

#endif
