/*
 * out.h - collects, as packed bytes, what an aggregate's function outputs in one call. It
 * implements troupe_emit, troupe_reply, troupe_refuse and troupe_tag.
 *
 * Threads: each shard thread has its own struct troupe_out and reuses it; ac_out_begin resets it.
 * Memory:  all output goes into one buffer, which grows and never shrinks. The buffer may move
 *          until the call is over, so pieces are stored as offsets, not as pointers.
 * Failure: an aggregate that emits a message that is not in its tables has a bug, which `defect`
 *          describes.
 */
#ifndef ACTORS_MODULE_OUT_H
#define ACTORS_MODULE_OUT_H

#include <troupe/aggregate.h>

#include "actors/catalog/registry.h"
#include "runtime/base/bytes.h"

#define AC_EMIT_MAX     1000u          /* most events that one command may emit */
#define AC_EMIT_BYTES   (256u * 1024u) /* size limit of one event */
#define AC_OUT_BYTES    (900u * 1024u) /* size limit of all output of one command */
/* Size limit of a snapshot, which has to fit in the shard thread's arena. */
#define AC_STATE_BYTES  (12u * 1024u * 1024u)
#define AC_REFUSAL_TEXT 240u
#define AC_TAGS_MAX     16u
#define AC_TAG_MAX      64u

struct ac_piece {
	uint32_t pos, size;
	uint32_t index; /* for an event: its index in the aggregate's event table */
};

struct troupe_out {
	const struct troupe_aggregate *aggregate;
	/* While an upcaster runs, this is the only message type that it may emit. NULL
	 * otherwise. */
	const ProtobufCMessageDescriptor *only;
	uint8_t *bytes;
	size_t size, cap;
	size_t message_limit, limit; /* size limits in bytes: of one message, and of all output */
	struct ac_piece *events;
	uint32_t event_count, event_cap;
	struct ac_piece reply;
	const ProtobufCMessageDescriptor *reply_type;
	bool has_reply, refused, deletes;
	struct ac_piece tags[AC_TAGS_MAX];
	uint32_t tag_count;
	/* Requested timers and effects, packed as fields of an Outcome message (plans.h). */
	uint8_t *plans;
	size_t plans_size, plans_cap;
	char refusal[AC_REFUSAL_TEXT];
	char defect[AC_REFUSAL_TEXT]; /* describes the aggregate's bug; empty if there is none */
};

void ac_out_begin(struct troupe_out *out, const struct troupe_aggregate *aggregate);
/* Like ac_out_begin, for a call of the aggregate's `save` function. It sets higher size limits,
 * because a state may be larger than the output of one command. */
void ac_out_begin_state(struct troupe_out *out, const struct troupe_aggregate *aggregate);
void ac_out_done(struct troupe_out *out);
/* Records a bug of the aggregate as "what: name". Only the first bug of a call is kept. */
void ac_out_defect(struct troupe_out *out, const char *what, const char *name);
struct rt_bytes ac_out_piece(const struct troupe_out *out, const struct ac_piece *piece);

/* Makes troupe_alloc and troupe_free on this thread update the counter *bytes from now on. NULL
 * turns counting off. Returns the previous counter. */
size_t *ac_memory_account(size_t *bytes);

/* For tests. Once installed by ac_memory_watch, these callbacks see each block that is counted on
 * this thread. Install NULL to remove them. */
struct ac_memory_watcher {
	/* `took` sees each allocated block, and `gives` each freed block. `kept` is the number of
	 * bytes that realloc carried over from the old block. */
	void (*took)(size_t *account, void *block, size_t kept);
	void (*gives)(size_t *account, void *block);
};
void ac_memory_watch(const struct ac_memory_watcher *watcher);

#endif
