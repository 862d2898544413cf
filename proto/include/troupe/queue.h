/*
 * queue.h - the receiving end of Troupe's queue feed: events pushed by senders (`troupe queue`)
 * over nng PUSH/PULL, handed on in order and without a gap per entity.
 *
 * The queue may lose, double and delay; the numbers of the events tell. What is missing is read
 * from a node by persistence id, what came too early waits for it, and senders announce where
 * entities stand, so that a lost last event is noticed too.
 *
 * The effect is once per event if the consumer stores, in one transaction with what it does, how
 * far it got with the entity, and gives that number back from `load`. Nothing else is kept
 * anywhere.
 *
 * Threads:  one of the library's calls load and deliver, one at a time; they may block. They must
 *           not close the queue.
 * Order:    per entity by sequence number, without gap or repeat; none between entities.
 * Memory:   what a callback is given is borrowed for the call. entities and stash_bytes are bounds:
 *           entities that are quiet are forgotten and loaded again, events without room are read
 *           again later.
 * Blocking: while deliver takes its time no more is received; senders drop then, and it is made up
 *           for later.
 *
 * Installed as <troupe/queue.h>; includes nothing of Troupe. Part of libtroupe.
 */
#ifndef TROUPE_QUEUE_H
#define TROUPE_QUEUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

struct troupe_queue;
struct troupe_credentials; /* of <troupe/client.h> */

struct troupe_queue_event {
	const char *type, *id;
	uint64_t seq; /* of the entity: the one after what was delivered before, or loaded */
	const char *manifest; /* name of the event type */
	uint32_t version;     /* of the event type, as stored: upcasting is the consumer's */
	uint32_t shard;
	uint64_t offset;     /* in the shard */
	uint64_t time_ms;    /* Unix, when it was written */
	const void *payload; /* protobuf, as stored */
	size_t payload_size;
	const void *command_id;
	size_t command_id_size;
	const char *const *tags;
	size_t tag_count;
	bool fetched; /* read from the node, as it did not come, or not in time */
};

enum troupe_queue_taken {
	TROUPE_QUEUE_TAKEN = 0, /* all of them, for good */
	TROUPE_QUEUE_AGAIN = 1, /* none: the same ones are offered again, after a growing pause */
	TROUPE_QUEUE_RELOAD = 2 /* none, and somebody else moved on: load these entities again */
};

/* The number of the last event of this entity that the consumer has taken; 0: none. False: not
 * known now, asked again after a pause. */
typedef bool troupe_queue_load_fn(void *arg, const char *type, const char *id, uint64_t *seq);
typedef enum troupe_queue_taken troupe_queue_deliver_fn(
	void *arg, const struct troupe_queue_event *events, size_t count);

struct troupe_queue_options {
	/* nng URLs with commas and no blanks. Where senders connect to, and senders that listen.
	 * One of both may be NULL. */
	const char *listen, *dial;
	const char *node; /* URL or URLs of nodes to read from, as in client.h */
	troupe_queue_load_fn *load;
	troupe_queue_deliver_fn *deliver;
	void *arg;
	uint32_t batch;     /* events per deliver; 0: 512 */
	uint32_t entities;  /* known at a time; 0: 65,536 */
	uint32_t fetches;   /* reads under way; 0: 8, which is the most that run at the same time */
	uint32_t forget_ms; /* quiet for so long: forgotten; 0: 600,000 */
	size_t stash_bytes; /* events that came too early; 0: 16 MiB */
};

struct troupe_queue_stats {
	uint64_t messages;      /* received */
	uint64_t malformed;     /* of these: dropped whole */
	uint64_t messages_lost; /* numbers of messages that were skipped by their senders */
	uint64_t delivered;     /* events taken */
	uint64_t duplicates;    /* events skipped */
	uint64_t gaps, tails;   /* noticed by a later event, by an announcement */
	uint64_t fetched;       /* events delivered that were read from the node */
	uint64_t fetches, fetches_failed; /* reads */
	uint64_t given_up;                /* announced, but not even the node knows them */
	uint64_t overflows;               /* events that found no room in the stash */
	uint64_t stashed_bytes, stashed_peak;
	uint64_t entities, loads, forgotten;
	uint64_t refused; /* batches offered again */
};

/* NULL: error (may be NULL) says why: a URL, an address in use, memory. */
struct troupe_queue *troupe_queue_open(
	const struct troupe_queue_options *options, char *error, size_t error_size);
/* The same with credentials for `node`; NULL, as above: those of the environment. Its reads need the
 * right `events`; refused ones count as fetches_failed and are tried again. What senders push is
 * neither encrypted nor checked: listen where only they can reach. */
struct troupe_queue *troupe_queue_open_with(const struct troupe_queue_options *options,
	const struct troupe_credentials *credentials, char *error, size_t error_size);
/* Waits for a callback that runs. What was not taken then comes again from `load` on. */
void troupe_queue_close(struct troupe_queue *queue);
void troupe_queue_stats(struct troupe_queue *queue, struct troupe_queue_stats *out);
/* Copies why the last read from the node failed, such as that the node is not trusted; "" if it did
 * not fail. Log it when fetches_failed grows. */
void troupe_queue_last_error(struct troupe_queue *queue, char *out, size_t size);

#ifdef __cplusplus
}
#endif

#endif
