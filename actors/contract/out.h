/*
 * out.h - what the functions of an aggregate produced in one call, packed: the other side of
 * troupe_emit, troupe_reply, troupe_refuse and troupe_tag.
 *
 * Threads: one per worker, reused; ac_out_begin forgets the last use.
 * Memory:  everything lies in one growing buffer that keeps its size; positions, not pointers,
 *          until the call is over.
 * Failure: an aggregate that emits what its tables do not know has a defect: `defect` says what.
 */
#ifndef ACTORS_CONTRACT_OUT_H
#define ACTORS_CONTRACT_OUT_H

#include <troupe/aggregate.h>

#include "actors/contract/registry.h"
#include "runtime/base/bytes.h"

#define AC_EMIT_MAX     1000u                 /* events of one command */
#define AC_EMIT_BYTES   (256u * 1024u)        /* one event */
#define AC_OUT_BYTES    (900u * 1024u)        /* all of one command */
#define AC_STATE_BYTES  (12u * 1024u * 1024u) /* a snapshot; it has to fit the host's arena */
#define AC_REFUSAL_TEXT 240u
#define AC_TAGS_MAX     16u
#define AC_TAG_MAX      64u

struct ac_piece {
	uint32_t pos, size;
	uint32_t index; /* event: in the aggregate's table */
};

struct troupe_out {
	const struct troupe_aggregate *aggregate;
	/* Set while an upcaster runs: the one descriptor it may emit. */
	const ProtobufCMessageDescriptor *only;
	uint8_t *bytes;
	size_t size, cap;
	size_t message_limit, limit; /* bytes of one message, and of all */
	struct ac_piece *events;
	uint32_t event_count, event_cap;
	struct ac_piece reply;
	const ProtobufCMessageDescriptor *reply_type;
	bool has_reply, refused;
	struct ac_piece tags[AC_TAGS_MAX];
	uint32_t tag_count;
	uint8_t *plans; /* timers and effects, packed as fields of an Outcome: plans.h */
	size_t plans_size, plans_cap;
	char refusal[AC_REFUSAL_TEXT];
	char defect[AC_REFUSAL_TEXT]; /* "" : none */
};

void ac_out_begin(struct troupe_out *out, const struct troupe_aggregate *aggregate);
/* The same for `save`: a state may be larger than what one command makes. */
void ac_out_begin_state(struct troupe_out *out, const struct troupe_aggregate *aggregate);
void ac_out_done(struct troupe_out *out);
/* The first one counts. */
void ac_out_defect(struct troupe_out *out, const char *what, const char *name);
struct rt_bytes ac_out_piece(const struct troupe_out *out, const struct ac_piece *piece);

/* troupe_alloc and troupe_free on this thread count in *bytes from here on; NULL: nowhere. Returns
 * where they counted until now. */
size_t *ac_memory_account(size_t *bytes);

/* For tests: told of each block that is counted on this thread, until NULL takes its place. */
struct ac_memory_watcher {
	void (*took)(
		size_t *account, void *block, size_t kept); /* bytes that realloc carried over */
	void (*gives)(size_t *account, void *block);
};
void ac_memory_watch(const struct ac_memory_watcher *watcher);

#endif
