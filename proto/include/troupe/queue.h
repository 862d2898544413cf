/*
 * queue.h - the receiver of Troupe's queue feed. Senders (`troupe queue`) push events over nng
 * PUSH/PULL, and the receiver delivers them to a callback in order and without gaps for each
 * entity.
 *
 * The transport may lose, duplicate or delay messages, which the events' sequence numbers reveal.
 * The receiver fetches missing events from a node by persistence id, and buffers later events until
 * the gap is filled. Senders also announce each entity's latest sequence number, so that the loss
 * of the last event is noticed too.
 *
 * Processing is exactly-once if the consumer stores each entity's last sequence number in the same
 * transaction as its own changes, and returns that number from `load`. The receiver itself persists
 * nothing.
 *
 * Threads:  one thread of the library calls load and deliver, one call at a time. They may block,
 *           but must not close the queue.
 * Order:    the events of one entity arrive by sequence number, without gaps or duplicates. There
 *           is no order between entities.
 * Memory:   a callback's arguments are borrowed for the call. The options `entities` and
 *           `stash_bytes` bound memory: idle entities are evicted and loaded again when needed, and
 *           events that do not fit are fetched again later.
 * Blocking: nothing is received while deliver runs. Senders may then drop messages, whose events
 *           are fetched later.
 *
 * This header includes no other Troupe header. It is installed as <troupe/queue.h>, and its
 * functions are part of libtroupe.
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
struct troupe_credentials; /* defined in <troupe/client.h> */

struct troupe_queue_event {
	const char *type, *id;
	/* The event's sequence number in its entity: one more than the last one delivered, or than
	 * the number that `load` returned. */
	uint64_t seq;
	const char *manifest; /* name of the event type */
	/* The stored version of the event type. The consumer does any upcasting itself. */
	uint32_t version;
	uint32_t shard;
	uint64_t offset;     /* offset of the event's record in the shard's log */
	uint64_t time_ms;    /* when the event was written, in Unix milliseconds */
	const void *payload; /* the event as stored, in protobuf */
	size_t payload_size;
	const void *command_id;
	size_t command_id_size;
	const char *const *tags;
	size_t tag_count;
	/* True if the event was fetched from a node, because its push was lost or late. */
	bool fetched;
};

/* What the deliver callback reports about a batch of events. */
enum troupe_queue_taken {
	TROUPE_QUEUE_TAKEN = 0, /* all events of the batch are processed for good */
	/* No event was processed. The same batch is offered again, with backoff. */
	TROUPE_QUEUE_AGAIN = 1,
	/* No event was processed, because another consumer has advanced these entities. The
	 * receiver calls `load` for them again. */
	TROUPE_QUEUE_RELOAD = 2
};

/* Sets *seq to the sequence number of the entity's last event that the consumer has processed, or
 * to 0 if there is none. Returns false if that is not known now; it is then called again after a
 * pause. */
typedef bool troupe_queue_load_fn(void *arg, const char *type, const char *id, uint64_t *seq);
typedef enum troupe_queue_taken troupe_queue_deliver_fn(
	void *arg, const struct troupe_queue_event *events, size_t count);

struct troupe_queue_options {
	/* Lists of nng URLs, separated by commas without spaces. `listen` is where senders connect
	 * to this receiver, and `dial` names senders that listen. One of the two may be NULL. */
	const char *listen, *dial;
	/* The nodes that missing events are fetched from, written like `url` in client.h. */
	const char *node;
	troupe_queue_load_fn *load;
	troupe_queue_deliver_fn *deliver;
	void *arg;
	uint32_t batch;    /* maximum events in one call of deliver; 0 means 512 */
	uint32_t entities; /* maximum entities tracked at a time; 0 means 65,536 */
	/* Maximum fetches in flight; 0 means 8, which is also the most that run at the same
	 * time. */
	uint32_t fetches;
	uint32_t forget_ms; /* an entity that is idle for this long is evicted; 0 means 600,000 */
	/* Size of the buffer for events that arrive out of order; 0 means 16 MiB. */
	size_t stash_bytes;
};

struct troupe_queue_stats {
	uint64_t messages;  /* messages received */
	uint64_t malformed; /* received messages that were dropped as malformed */
	/* Messages that never arrived, counted from gaps in the senders' message numbers. */
	uint64_t messages_lost;
	uint64_t delivered;  /* events that deliver has accepted */
	uint64_t duplicates; /* events skipped as duplicates */
	/* How often the receiver noticed missing events: because a later event of the entity
	 * arrived (gaps), or because a sender announced a higher sequence number for the entity
	 * (tails). */
	uint64_t gaps, tails;
	uint64_t fetched;                 /* delivered events that had to be fetched from a node */
	uint64_t fetches, fetches_failed; /* fetches from a node, and how many failed */
	/* Gaps in an entity's sequence numbers that the receiver stopped trying to fill, because
	 * the node does not have the events that a sender announced either. */
	uint64_t given_up;
	uint64_t overflows; /* out-of-order events that did not fit the buffer */
	uint64_t stashed_bytes, stashed_peak;
	uint64_t entities, loads, forgotten;
	/* batches that the `deliver` callback rejected, and that were passed to it again */
	uint64_t refused;
};

/* Opens a receiver and starts its thread. Returns NULL for an invalid URL, an address in use or
 * lack of memory, and then writes the reason into `error` unless that is NULL. */
struct troupe_queue *troupe_queue_open(
	const struct troupe_queue_options *options, char *error, size_t error_size);
/* Like troupe_queue_open, with credentials for `node`; NULL takes them from the environment.
 * Fetches need the permission `events`. Denied fetches are counted in fetches_failed and retried.
 * Pushed messages are neither encrypted nor authenticated, so listen only on an address that nobody
 * but the senders can reach. */
struct troupe_queue *troupe_queue_open_with(const struct troupe_queue_options *options,
	const struct troupe_credentials *credentials, char *error, size_t error_size);
/* Closes the receiver, after waiting for a running callback. Events that were not processed are
 * delivered again later, starting after the sequence number that `load` returns. */
void troupe_queue_close(struct troupe_queue *queue);
void troupe_queue_stats(struct troupe_queue *queue, struct troupe_queue_stats *out);
/* Copies the reason why the last fetch from the node failed, for example an untrusted certificate,
 * or "" if it did not fail. Log it when fetches_failed grows. */
void troupe_queue_last_error(struct troupe_queue *queue, char *out, size_t size);

#ifdef __cplusplus
}
#endif

#endif
