/*
 * sequence.h - the receiver's reorder buffer, which decides when an event may be delivered. For
 * each entity it tracks the current sequence number, the events that came early (the stash), and
 * the missing events. It is pure, without socket, clock or thread, so tests can feed it events in
 * every order.
 *
 *	seq <= current      DUPLICATE  skip the event
 *	seq == current + 1  NEXT       deliver it, then drain pr_sequence_unstash
 *	seq > current + 1   GAP        stash it, and fetch current + 1 .. seq - 1
 *	head > current                 the last events were lost: fetch them
 *
 * Order:   each entity gets exactly current + 1, current + 2, ... whatever arrives, and however
 *          often.
 * Memory:  at most entities_max entities, of which the oldest idle one is evicted first. The stash
 *          holds at most stash_bytes, and PR_STASH_EVENTS for one entity. An event that does not
 *          fit is dropped and fetched later.
 * Threads: one owning thread.
 */
#ifndef SDK_C_QUEUE_SEQUENCE_H
#define SDK_C_QUEUE_SEQUENCE_H

#include <stdint.h>
#include <sys/queue.h>

#include "runtime/base/bytes.h"

#define PR_STASH_EVENTS  1024u
#define PR_FETCH_EVENTS  1000u /* maximum events that one fetch asks for */
/* A gap is abandoned after this many consecutive fetches that returned no events. */
#define PR_FETCH_GIVE_UP 4u

enum pr_verdict {
	PR_DUPLICATE,
	PR_NEXT,
	PR_GAP
};

enum pr_fetching {
	PR_FETCH_NONE,
	PR_FETCH_WANTED,
	PR_FETCH_IN_FLIGHT
};

struct pr_stashed {
	struct pr_stashed *next;
	uint64_t seq;
	size_t size;
	uint8_t body[]; /* a StoredEvent */
};

struct pr_entity {
	struct pr_entity *chain;
	TAILQ_ENTRY(pr_entity) age, want;
	uint64_t hash;
	uint64_t current; /* last sequence number that was delivered */
	uint64_t head;    /* highest sequence number known to exist; >= current */
	uint64_t touched_ms;
	/* The events that arrived early, ascending. Between calls, all are beyond current + 1. */
	struct pr_stashed *stash, *stash_last;
	uint32_t stashed;
	uint32_t empty_fetches;
	enum pr_fetching fetching;
	const char *id;
	char type[]; /* the type, followed by the id; each is NUL-terminated */
};

struct pr_sequence_counts {
	uint64_t duplicates;
	uint64_t gaps, tails; /* losses revealed by an event (gaps) or by a head (tails) */
	/* events that did not fit into the stash, the buffer for events that arrive after a gap */
	uint64_t overflows;
	uint64_t stash_peak; /* bytes */
	uint64_t evicted;    /* entities */
	uint64_t given_up;   /* gaps abandoned because the node returned no events */
};

struct pr_sequence {
	struct pr_entity **slots;
	uint64_t slot_mask;
	uint32_t entities, entities_max;
	size_t stash_bytes, stash_bytes_max;
	TAILQ_HEAD(, pr_entity) ages;  /* all entities, least recently used first */
	TAILQ_HEAD(, pr_entity) wants; /* entities that need a fetch, longest waiting first */
	uint32_t wanted, in_flight;
	struct pr_sequence_counts counts;
};

/* Returns false if out of memory. */
bool pr_sequence_init(struct pr_sequence *s, uint32_t entities_max, size_t stash_bytes_max);
void pr_sequence_done(struct pr_sequence *s);

/* Returns the entity, or NULL if it is not tracked. After NULL, the caller asks the consumer up to
 * which sequence number it has the entity's events, and calls pr_sequence_add. */
struct pr_entity *pr_sequence_find(struct pr_sequence *s, struct rt_bytes type, struct rt_bytes id);
/* Adds an entity that is not tracked yet. Returns NULL if out of memory, or if the table is full of
 * entities with gaps. */
struct pr_entity *pr_sequence_add(
	struct pr_sequence *s, struct rt_bytes type, struct rt_bytes id, uint64_t current);
/* Sets the entity's sequence number to what the consumer reports, and queues any gap for
 * fetching. */
void pr_sequence_set(struct pr_sequence *s, struct pr_entity *e, uint64_t current);
/* Evicts the entities that have no missing events to fetch, and were last used before before_ms. */
void pr_sequence_expire(struct pr_sequence *s, uint64_t before_ms);

/* Classifies an incoming event by its sequence number. If the result is PR_NEXT, e->current has
 * advanced to `seq`. If the event is early and kept for later, `body` is copied. */
enum pr_verdict pr_sequence_event(struct pr_sequence *s, struct pr_entity *e, uint64_t seq,
	struct rt_bytes body, uint64_t now_ms);
void pr_sequence_head(struct pr_sequence *s, struct pr_entity *e, uint64_t seq, uint64_t now_ms);
/* Takes the event at current + 1 if it is stashed, and advances `current`. The caller frees it. */
struct pr_stashed *pr_sequence_unstash(struct pr_sequence *s, struct pr_entity *e);

/* Returns the entity whose gap has waited longest, and the range to fetch, or NULL if there is
 * none. The fetch counts as in flight until pr_sequence_fetched. */
struct pr_entity *pr_sequence_fetch(struct pr_sequence *s, uint64_t *from, uint32_t *limit);
/* Ends a fetch, after its events have gone through pr_sequence_event. `answered` is true if the
 * node responded, with or without events, and false if the fetch must be retried. Events that are
 * still missing are queued for fetching again. */
void pr_sequence_fetched(
	struct pr_sequence *s, struct pr_entity *e, bool answered, uint32_t brought);

#endif
