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
#ifndef PROTO_QUEUE_SEQUENCE_H
#define PROTO_QUEUE_SEQUENCE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "runtime/base/bytes.h"

#define PR_STASH_EVENTS  1024u
#define PR_FETCH_EVENTS  1000u /* asked for at a time */
#define PR_FETCH_GIVE_UP 4u    /* fetches in a row that were answered and brought nothing */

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
	uint64_t current; /* handed on up to here */
	uint64_t head;    /* known to exist up to here; >= current */
	uint64_t touched_ms;
	struct pr_stashed *stash, *stash_last; /* ascending, all beyond current + 1 between calls */
	uint32_t stashed;
	uint32_t empty_fetches;
	enum pr_fetching fetching;
	const char *id;
	char type[]; /* and the id, each with a zero byte */
};

struct pr_sequence_counts {
	uint64_t duplicates;
	uint64_t gaps, tails; /* revealed by an event, by a head */
	uint64_t overflows;   /* events that found no room in the stash */
	uint64_t stash_peak;  /* bytes */
	uint64_t evicted;     /* entities */
	uint64_t given_up;    /* gaps of which the node has nothing */
};

struct pr_sequence {
	struct pr_entity **slots;
	uint64_t slot_mask;
	uint32_t entities, entities_max;
	size_t stash_bytes, stash_bytes_max;
	TAILQ_HEAD(, pr_entity) ages;  /* all, the one that was longest quiet first */
	TAILQ_HEAD(, pr_entity) wants; /* those with gaps, in the order of waiting */
	uint32_t wanted, in_flight;
	struct pr_sequence_counts counts;
};

/* False: out of memory. */
bool pr_sequence_init(struct pr_sequence *s, uint32_t entities_max, size_t stash_bytes_max);
void pr_sequence_done(struct pr_sequence *s);

/* NULL: not in the table; find out where the consumer stands and add it. */
struct pr_entity *pr_sequence_find(struct pr_sequence *s, struct rt_bytes type, struct rt_bytes id);
/* Must not be there yet. NULL: out of memory, or full of entities with gaps. */
struct pr_entity *pr_sequence_add(
	struct pr_sequence *s, struct rt_bytes type, struct rt_bytes id, uint64_t current);
/* The consumer says that it stands elsewhere. What is missing then is wanted. */
void pr_sequence_set(struct pr_sequence *s, struct pr_entity *e, uint64_t current);
/* Drops entities that are complete and were last touched before that time. */
void pr_sequence_expire(struct pr_sequence *s, uint64_t before_ms);

/* PR_NEXT has moved current on. The body is copied if it is stashed. */
enum pr_verdict pr_sequence_event(struct pr_sequence *s, struct pr_entity *e, uint64_t seq,
	struct rt_bytes body, uint64_t now_ms);
void pr_sequence_head(struct pr_sequence *s, struct pr_entity *e, uint64_t seq, uint64_t now_ms);
/* The event at current + 1 if it is stashed; current moves on. The caller frees it. */
struct pr_stashed *pr_sequence_unstash(struct pr_sequence *s, struct pr_entity *e);

/* The entity whose gap has waited longest, and which events to ask for; it counts as under way
 * until pr_sequence_fetched. NULL: none. */
struct pr_entity *pr_sequence_fetch(struct pr_sequence *s, uint64_t *from, uint32_t *limit);
/* The events of the answer went through pr_sequence_event before. answered: by the node, with these
 * events or with none; false: nobody knows, try again. What is still missing is wanted again. */
void pr_sequence_fetched(
	struct pr_sequence *s, struct pr_entity *e, bool answered, uint32_t brought);

#endif
