/* out.c - implements the output functions of aggregates, and troupe_alloc with its accounting of
 * memory. */
#include "actors/module/out.h"

#include <malloc.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/base/array.h"

void ac_out_begin(struct troupe_out *out, const struct troupe_aggregate *aggregate)
{
	out->aggregate = aggregate;
	out->only = NULL;
	out->size = 0;
	out->message_limit = AC_EMIT_BYTES;
	out->limit = AC_OUT_BYTES;
	out->event_count = 0;
	out->tag_count = 0;
	out->plans_size = 0;
	out->has_reply = false;
	out->refused = false;
	out->deletes = false;
	out->refusal[0] = '\0';
	out->defect[0] = '\0';
}

void ac_out_begin_state(struct troupe_out *out, const struct troupe_aggregate *aggregate)
{
	ac_out_begin(out, aggregate);
	out->message_limit = out->limit = AC_STATE_BYTES;
}

void ac_out_done(struct troupe_out *out)
{
	free(out->bytes);
	free(out->events);
	free(out->plans);
	*out = (struct troupe_out){0};
}

struct rt_bytes ac_out_piece(const struct troupe_out *out, const struct ac_piece *piece)
{
	return rt_bytes_of(out->bytes + piece->pos, piece->size);
}

void ac_out_defect(struct troupe_out *out, const char *what, const char *name)
{
	if (out->defect[0] == '\0') {
		snprintf(out->defect, sizeof(out->defect), "%s: %s", what, name);
	}
}

/* Makes space for `size` more bytes. Returns false, and records a defect, if that exceeds the
 * limit. */
static bool out_reserve(struct troupe_out *out, size_t size, const char *name)
{
	if (out->size + size > out->limit) {
		ac_out_defect(out, "the command's output is too large for a log record", name);
		return false;
	}
	RT_ARRAY_GROW(out->bytes, out->cap, out->size + size);
	return true;
}

static bool out_pack(
	struct troupe_out *out, const ProtobufCMessage *message, struct ac_piece *piece)
{
	size_t size = protobuf_c_message_get_packed_size(message);
	const char *name = message->descriptor->name;
	if (size > out->message_limit) {
		ac_out_defect(out, "message too large", name);
		return false;
	}
	if (!out_reserve(out, size, name)) {
		return false;
	}
	protobuf_c_message_pack(message, out->bytes + out->size);
	piece->pos = (uint32_t)out->size;
	piece->size = (uint32_t)size;
	out->size += size;
	return true;
}

/* Returns the index of the event type with this descriptor, or -1. */
static int event_index(const struct troupe_aggregate *aggregate, const void *descriptor)
{
	for (int i = 0; aggregate->events[i].name != NULL; i++) {
		if (aggregate->events[i].message == descriptor) {
			return i;
		}
	}
	return -1;
}

void troupe_emit(struct troupe_out *out, const ProtobufCMessage *event)
{
	if (out->only != NULL && out->only != event->descriptor) {
		ac_out_defect(
			out, "the upcaster emits the wrong message type", event->descriptor->name);
		return;
	}
	int index = out->only != NULL ? 0 : event_index(out->aggregate, event->descriptor);
	if (index < 0) {
		ac_out_defect(out, "not an event of this aggregate", event->descriptor->name);
		return;
	}
	if (out->event_count == AC_EMIT_MAX) {
		ac_out_defect(out, "more than 1000 events are emitted at once",
			out->only != NULL ? out->only->name : out->aggregate->name);
		return;
	}
	RT_ARRAY_GROW(out->events, out->event_cap, out->event_count + 1);
	struct ac_piece *piece = &out->events[out->event_count];
	if (out_pack(out, event, piece)) {
		piece->index = (uint32_t)index;
		out->event_count++;
	}
}

void troupe_reply(struct troupe_out *out, const ProtobufCMessage *reply)
{
	out->has_reply = out_pack(out, reply, &out->reply);
	out->reply_type = reply->descriptor;
}

bool troupe_refuse(struct troupe_out *out, const char *format, ...)
{
	va_list args;
	va_start(args, format);
	vsnprintf(out->refusal, sizeof(out->refusal), format, args);
	va_end(args);
	out->refused = true;
	return false;
}

void troupe_tag(struct troupe_out *out, const char *tag)
{
	size_t size = strlen(tag);
	if (size == 0 || size > AC_TAG_MAX || out->tag_count == AC_TAGS_MAX) {
		ac_out_defect(
			out, "a tag must have 1 to 64 bytes, and at most 16 tags are allowed", tag);
		return;
	}
	if (out_reserve(out, size, "tag")) {
		memcpy(out->bytes + out->size, tag, size);
		out->tags[out->tag_count++] =
			(struct ac_piece){.pos = (uint32_t)out->size, .size = (uint32_t)size};
		out->size += size;
	}
}

/* ---- memory of states ---- */
static _Thread_local size_t *account;
static _Thread_local const struct ac_memory_watcher *watching;

size_t *ac_memory_account(size_t *bytes)
{
	size_t *last = account;
	account = bytes;
	return last;
}

void ac_memory_watch(const struct ac_memory_watcher *watcher)
{
	watching = watcher;
}

static size_t memory_uncount(void *block)
{
	if (account == NULL || block == NULL) {
		return 0;
	}
	if (watching != NULL) {
		watching->gives(account, block);
	}
	size_t size = malloc_usable_size(block);
	*account -= size;
	return size;
}

void *troupe_realloc(void *block, size_t size)
{
	size_t kept = memory_uncount(block);
	void *moved = RT_MUST(realloc(block, size == 0 ? 1 : size));
	if (account != NULL) {
		*account += malloc_usable_size(moved);
	}
	if (watching != NULL) {
		watching->took(account, moved, kept);
	}
	return moved;
}

void *troupe_alloc(size_t size)
{
	void *block = troupe_realloc(NULL, size);
	memset(block, 0, size);
	return block;
}

void troupe_free(void *block)
{
	memory_uncount(block);
	free(block);
}

char *troupe_strdup(const char *text)
{
	size_t size = strlen(text) + 1;
	char *copy = troupe_alloc(size);
	memcpy(copy, text, size);
	return copy;
}
