/* state_heap.c - the allocator and copying garbage collector for states that are protobuf
 * messages. */
#include "actors/module/state_heap.h"

#include <string.h>

#include "proto/json.h"
#include "runtime/base/hash.h"

/* minimum size of a heap block, and the least garbage that is worth a collection */
#define SLACK_BYTES 192u
#define LIST_SHORT  8u /* a shorter list has no spare capacity, and is copied to grow */
#define STACK_BYTES (1u << 20)

struct ac_heap_block {
	struct ac_heap_block *next;
	size_t size, used;
	char bytes[];
};

/* protobuf-c has no place for the capacity of a list, and evolve may have pointed the field to
 * anything. So capacities are kept here, by the address of the field. */
struct heap_list {
	const void *field;
	uintptr_t begin, end;
};
struct ac_heap_lists {
	size_t count, mask;
	struct heap_list slots[];
};

void ac_heap_done(struct ac_heap *heap)
{
	for (struct ac_heap_block *block = heap->block, *next; block != NULL; block = next) {
		next = block->next;
		troupe_free(block);
	}
	troupe_free(heap->lists);
	*heap = (struct ac_heap){0};
}

void *ac_heap_alloc(struct ac_heap *heap, size_t size)
{
	struct ac_heap_block *block = heap->block;
	size = (size + 7) & ~(size_t)7;
	if (block == NULL || block->size - block->used < size) {
		size_t capacity = size + SLACK_BYTES + heap->used_bytes / 8;
		block = troupe_realloc(NULL, sizeof(*block) + capacity);
		*block = (struct ac_heap_block){.next = heap->block, .size = capacity};
		heap->block = block;
	}
	heap->used_bytes += size;
	block->used += size;
	return block->bytes + block->used - size;
}

void *ac_heap_copy(struct ac_heap *heap, const void *data, size_t size)
{
	return size == 0 ? NULL : memcpy(ac_heap_alloc(heap, size), data, size);
}

/* ---- lists ---- */
static struct heap_list *heap_slot(struct ac_heap_lists *lists, const void *field)
{
	size_t at = rt_hash_mix((uintptr_t)field) & lists->mask;
	while (lists->slots[at].field != NULL && lists->slots[at].field != field) {
		at = (at + 1) & lists->mask;
	}
	return &lists->slots[at];
}

static void heap_put_list(struct ac_heap_lists *lists, struct heap_list list)
{
	struct heap_list *slot = heap_slot(lists, list.field);
	lists->count += slot->field == NULL;
	*slot = list;
}

static void heap_note_list(struct ac_heap *heap, struct heap_list list)
{
	struct ac_heap_lists *old = heap->lists;
	if (old == NULL || old->count * 2 > old->mask) {
		size_t slots = old == NULL ? 4 : 2 * (old->mask + 1);
		heap->lists = troupe_alloc(sizeof(*old) + slots * sizeof(list));
		heap->lists->mask = slots - 1;
		for (size_t i = 0; old != NULL && i <= old->mask; i++) {
			if (old->slots[i].field != NULL) {
				heap_put_list(heap->lists, old->slots[i]);
			}
		}
		troupe_free(old);
	}
	heap_put_list(heap->lists, list);
}

static char *heap_pointer_at(const void *field)
{
	char *pointer;
	memcpy(&pointer, field, sizeof(pointer));
	return pointer;
}

/* Copies a list to a new array with spare capacity. Garbage collection of the heap must leave spare
 * capacity too, or the next append would copy the list again and so trigger the next garbage
 * collection. */
static void heap_move_list(
	struct ac_heap *heap, void *field, size_t count, size_t wanted, size_t item_size)
{
	size_t size = (wanted < LIST_SHORT ? wanted : wanted + wanted / 2) * item_size;
	char *items = wanted == 0 ? NULL : ac_heap_alloc(heap, size);
	if (items != NULL && count > 0) {
		memcpy(items, heap_pointer_at(field), count * item_size);
	}
	memcpy(field, &items, sizeof(items));
	if (wanted >= LIST_SHORT) {
		heap_note_list(
			heap, (struct heap_list){field, (uintptr_t)items, (uintptr_t)items + size});
	}
}

void ac_heap_grow(struct ac_heap *heap, void *field, size_t count, size_t item_size)
{
	/* A list whose count is 0 gets a new array, because another field may now own its old
	 * array. */
	if (heap->lists != NULL && count > 0) {
		const struct heap_list *list = heap_slot(heap->lists, field);
		uintptr_t items = (uintptr_t)heap_pointer_at(field);
		if (items >= list->begin && items + (count + 1) * item_size <= list->end) {
			return;
		}
	}
	heap_move_list(heap, field, count, count + 1, item_size);
}

/* ---- messages ---- */
static size_t heap_value_count(
	const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
	const void *quantifier = (const char *)message + field->quantifier_offset;
	if (field->label == PROTOBUF_C_LABEL_REPEATED) {
		return *(const size_t *)quantifier;
	}
	return (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) == 0 ||
	       *(const uint32_t *)quantifier == field->id;
}

static char *heap_string(
	struct ac_heap *heap, const ProtobufCFieldDescriptor *field, const char *text)
{
	/* protobuf-c treats a pointer to the default value as "not set", so keep that pointer. */
	bool is_set = field->label == PROTOBUF_C_LABEL_REPEATED;
	if (!is_set && (text == NULL || text == field->default_value)) {
		return (char *)(uintptr_t)field->default_value;
	}
	text = text == NULL ? "" : text;
	return ac_heap_copy(heap, text, strlen(text) + 1);
}

static void heap_adopt_values(
	struct ac_heap *heap, const ProtobufCFieldDescriptor *field, void *values, size_t count)
{
	char **strings = values;
	ProtobufCBinaryData *bytes = values;
	ProtobufCMessage **messages = values;
	for (size_t i = 0; i < count; i++) {
		if (field->type == PROTOBUF_C_TYPE_STRING) {
			strings[i] = heap_string(heap, field, strings[i]);
		} else if (field->type == PROTOBUF_C_TYPE_BYTES) {
			bytes[i].data = ac_heap_copy(heap, bytes[i].data, bytes[i].len);
		} else if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
			messages[i] = ac_heap_message(heap, messages[i]);
		}
	}
}

/* Deep-copies the message's fields into the heap, and drops its unknown fields. */
static void heap_adopt(struct ac_heap *heap, ProtobufCMessage *message)
{
	const ProtobufCMessageDescriptor *descriptor = message->descriptor;
	message->n_unknown_fields = 0;
	message->unknown_fields = NULL;
	/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): it misses what memcpy wrote */
	for (unsigned i = 0; i < descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *field = &descriptor->fields[i];
		size_t count = heap_value_count(message, field);
		char *values = (char *)message + field->offset;
		if (field->label == PROTOBUF_C_LABEL_REPEATED) {
			heap_move_list(heap, values, count, count, pr_value_size(field->type));
			values = heap_pointer_at(values);
		}
		heap_adopt_values(heap, field, values, count);
	}
}

ProtobufCMessage *ac_heap_message(struct ac_heap *heap, const ProtobufCMessage *message)
{
	if (message == NULL) {
		return NULL;
	}
	size_t size = message->descriptor->sizeof_message;
	ProtobufCMessage *copy = memcpy(ac_heap_alloc(heap, size), message, size);
	heap_adopt(heap, copy);
	return copy;
}

void ac_heap_collect(struct ac_heap *heap, ProtobufCMessage *root)
{
	struct ac_heap fresh = {0};
	heap_adopt(&fresh, root);
	fresh.live_bytes = fresh.used_bytes;
	ac_heap_done(heap);
	*heap = fresh;
}

bool ac_heap_is_due(const struct ac_heap *heap)
{
	return heap->used_bytes > 2 * heap->live_bytes + SLACK_BYTES;
}

/* ---- detection of pointers that will dangle ---- */
static bool heap_holds(const struct ac_heap *heap, const void *pointer)
{
	const struct ac_heap_block *block = heap->block;
	while (block != NULL && (uintptr_t)pointer - (uintptr_t)block->bytes > block->used) {
		block = block->next;
	}
	return block != NULL;
}

static const ProtobufCFieldDescriptor *heap_stray_value(
	const struct ac_heap *heap, const ProtobufCFieldDescriptor *field, const void *value)
{
	const ProtobufCBinaryData *bytes = value;
	void *pointer = NULL;
	if (field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_MESSAGE) {
		pointer = heap_pointer_at(value);
	} else if (field->type == PROTOBUF_C_TYPE_BYTES && bytes->len > 0) {
		pointer = bytes->data;
	}
	if (pointer != NULL && field->type == PROTOBUF_C_TYPE_MESSAGE) {
		return heap_holds(heap, pointer) ? ac_heap_stray(heap, pointer) : field;
	}
	uintptr_t lowest = (uintptr_t)__builtin_frame_address(0) - STACK_BYTES;
	bool is_near = (uintptr_t)pointer - lowest < 2 * STACK_BYTES;
	return is_near && !heap_holds(heap, pointer) ? field : NULL;
}

const ProtobufCFieldDescriptor *ac_heap_stray(const struct ac_heap *heap, ProtobufCMessage *message)
{
	const ProtobufCFieldDescriptor *stray = NULL;
	for (unsigned i = 0; stray == NULL && i < message->descriptor->n_fields; i++) {
		const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
		size_t count = heap_value_count(message, field);
		const char *values = (char *)message + field->offset;
		if (field->label == PROTOBUF_C_LABEL_REPEATED && count > 0) {
			values = heap_pointer_at(values);
			stray = heap_holds(heap, values) ? NULL : field;
		}
		for (size_t k = 0; stray == NULL && k < count; k++) {
			stray = heap_stray_value(
				heap, field, values + k * pr_value_size(field->type));
		}
	}
	return stray;
}
