/*
 * record.h - encodes and decodes one record of a shard's log.
 *
 * A command's record holds all its events, its command id and its reply, so these are stored
 * atomically. The format is the protobuf message troupe.Record of persistence/record.proto, which
 * explains the fields. It is coded by hand here: encoding copies once, and decoding copies nothing.
 *
 * Memory: a decoded record borrows the bytes that it was decoded from.
 * Limits: bytes from a disk or a peer are never trusted. Field order, counts and lengths are
 *         checked, and a violation gives RT_E_CORRUPT. Callers of ps_record_encode must respect the
 *         limits below.
 */
#ifndef PERSISTENCE_RECORD_H
#define PERSISTENCE_RECORD_H

#include <stdint.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

enum ps_kind {
	PS_KIND_COMMAND = 1, /* the events of one accepted command */
	PS_KIND_NOOP = 2,    /* the first entry that a new Raft leader appends */
	/* A change of the Raft group's members. The data is in `answer`, and is opaque to this
	 * module. */
	PS_KIND_MEMBERS = 3,
	PS_KIND_REMOVED = 4, /* the placeholder of a record that a sweep has removed (sweep.h) */
	/* A sweep: records that list earlier records to remove, and one that ends the list.
	 * `answer` is a message of sweep.proto. */
	PS_KIND_SWEEP_RANGE = 5,
	PS_KIND_SWEEP_END = 6,
	PS_KIND_PATCH = 7, /* changes earlier events of its entity (patch.h) */
};

/* Says that an entity loads without its earlier records, so that a sweep may remove them. */
enum ps_boundary {
	PS_BOUNDARY_NONE,
	/* A tombstone: the last event is PS_DELETED_EVENT, and the entity is deleted. */
	PS_BOUNDARY_ENDS,
	PS_BOUNDARY_BEGINS /* the record's events alone give the entity's state */
};
#define PS_DELETED_EVENT "$Deleted"
#define PS_CHANGED_EVENT "$Changed" /* the event type under which a feed shows a patch */

enum ps_stripped {
	PS_STRIPPED_NOT,
	/* A sweep has stripped the record of data that could reveal the command's content: its
	 * reply, refusal text and command hashes. PS_STRIPPED: the record had no reply.
	 * PS_STRIPPED_REPLY: it had one. */
	PS_STRIPPED,
	PS_STRIPPED_REPLY
};

#define PS_PID_MAX        200u /* maximum bytes of a persistence id, "type|id" */
#define PS_COMMAND_ID_MAX 64u
#define PS_EVENTS_MAX     1000u
#define PS_RECORD_MAX     (1024u * 1024u)
#define PS_MANIFEST_MAX   200u
/* Maximum bytes of a tag. Like a manifest or a pid, a tag is not empty and contains no NUL. */
#define PS_TAG_MAX        200u
#define PS_TAGS_MAX       64u /* maximum tags of one event */
#define PS_DEPENDS_MAX    1024u
#define PS_BY_MAX         64u
#define PS_TRACE_MAX      128u
#define PS_REFUSAL_MAX    1024u
#define PS_SEQ_MAX        (UINT64_C(1) << 62)

struct ps_event {
	struct rt_bytes manifest; /* name of the event type, such as "MoneyDeposited" */
	uint32_t version;         /* version of the event type: 1, 2, 3... */
	struct rt_bytes payload;
	/* The encoded tags (repeated field 4); iterate with ps_record_next_tag. */
	struct rt_bytes tags;
};

struct ps_record {
	uint64_t term;
	uint32_t kind;
	/* When the command was accepted, in Unix milliseconds; for information only. */
	uint64_t time_ms;
	struct rt_bytes pid;
	/* Sequence number of the first event; the others follow consecutively. */
	uint64_t first_seq;
	struct rt_bytes command_id;
	uint32_t event_count;
	struct rt_bytes events;  /* the encoded events; iterate with ps_record_next_event */
	struct rt_bytes answer;  /* the reply, which a retry of the command gets again */
	struct rt_bytes refusal; /* why the command was refused; empty if it was accepted */
	/* The offsets in other shards' logs that the events causally depend on, as text. */
	struct rt_bytes depends_on;
	struct rt_bytes by;          /* name of the token that sent the command; empty if none */
	struct rt_bytes traceparent; /* the W3C traceparent; empty if the command was not traced */
	struct rt_bytes metadata;    /* the caller's own metadata as JSON; empty if none */
	struct rt_bytes timers;      /* the encoded timers; see timer.h */
	/* Encodes which transaction across entities the record belongs to, and as which part
	 * (together.h); empty if the command was sent alone. */
	struct rt_bytes together;
	/* Hashes of the people that the entity's earlier events named, so that an erasure still
	 * finds them (actors/call/owners.h). Empty in nearly all records. */
	struct rt_bytes owners;
	/* Fingerprint of what the command asked for; 0 if the record has none. */
	uint32_t content;
	uint32_t permissions; /* hash of the sender's permissions; 0 if not recorded */
	/* Hash of the command's name and payload; stored only along with `permissions`. */
	uint64_t fingerprint;
	/* How many entries of the catalog of types and releases the leader knew. The value also
	 * applies to the later records of the same Raft term, which do not repeat it, so the field
	 * is 0 in nearly all records. */
	uint64_t catalog_mark;
	uint32_t boundary; /* an enum ps_boundary */
	/* A replica with this record serves the shard only after it has applied the sweep (removal
	 * of records) that ends at this offset; 0 for none. */
	uint64_t needs_sweep;
	uint32_t patches;  /* number of patches applied; ps_record_encode omits it */
	uint32_t stripped; /* whether a sweep or a restore removed data: an enum ps_stripped */
	/* Set by ps_record_decode if there are events and none has a tag, to save parsing them
	 * again. */
	bool is_untagged;
};

/* Decodes and validates a whole record, including its events and tags, so that iterating over them
 * cannot fail afterwards. */
rt_err ps_record_decode(struct rt_bytes bytes, struct ps_record *out);
/* Decodes only term, kind, time_ms, pid and first_seq, for filters. The rest is not examined. */
rt_err ps_record_peek(struct rt_bytes bytes, struct ps_record *out);

/* Decodes a record's fields up to the command id, and those later fields that the feed returns to
 * readers. It does not validate the events, so that a reader passes over them only once; iterate
 * over them with ps_record_step. */
rt_err ps_record_begin(struct rt_bytes bytes, struct ps_record *out);
/* Iterates over events that may not be validated yet. *cursor starts as record->events. Returns 1
 * for an event, 0 at the end, and -1 if the event is malformed. */
int ps_record_step(struct rt_bytes *cursor, struct ps_event *out);

/* Iterate over the events of a validated record, or over the tags of an event. *cursor starts as
 * record->events or event->tags. Both return false at the end. */
bool ps_record_next_event(struct rt_bytes *cursor, struct ps_event *out);
bool ps_record_next_tag(struct rt_bytes *cursor, struct rt_bytes *out_tag);

static inline bool ps_event_has_tag(const struct ps_event *event, struct rt_bytes wanted)
{
	for (struct rt_bytes rest = event->tags, tag; ps_record_next_tag(&rest, &tag);) {
		if (rt_bytes_equal(tag, wanted)) {
			return true;
		}
	}
	return false;
}

/* An event to be encoded into a record. Unlike struct ps_event, it has its tags as an array. */
struct ps_event_out {
	struct rt_bytes manifest;
	uint32_t version;
	struct rt_bytes payload;
	const struct rt_bytes *tags;
	uint32_t tag_count;
};
size_t ps_record_size(const struct ps_record *head, const struct ps_event_out *events);
/* Encodes a record with head->event_count events into exactly ps_record_size bytes at `at`, and
 * returns the end. */
uint8_t *ps_record_encode(
	uint8_t *at, const struct ps_record *head, const struct ps_event_out *events);

#endif
