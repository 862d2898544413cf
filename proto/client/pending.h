/*
 * pending.h - the calls that a client has accepted and not yet completed: their encoded bytes, a
 * send queue, and a timer wheel for deadlines and retries.
 *
 * Threads: use these under the client's lock. A call that is in no queue, wheel or request belongs
 *          to the thread that took it out.
 * Limits:  every operation is O(1). The wheel visits each call once per revolution, about every 5
 *          s.
 */
#ifndef PROTO_CLIENT_PENDING_H
#define PROTO_CLIENT_PENDING_H

#include <sys/queue.h>
#include <troupe/client.h>

#include "proto/wire.h"

#define PR_WHEEL_SLOTS   512u
/* The resolution of the timer wheel: how late a deadline or the end of a backoff may be noticed. */
#define PR_WHEEL_TICK_MS 10u

/* The bytes that each attempt adds to a call: field tag, length, call_id, timeout_ms and
 * `settled`. */
#define PR_PENDING_OVERHEAD 26u

struct pr_request;
struct pr_route;

struct pr_pending {
	TAILQ_ENTRY(pr_pending) in_queue;
	LIST_ENTRY(pr_pending) in_wheel;
	/* links the calls that a thread has removed from the client's timer wheel */
	struct pr_pending *next;
	struct pr_request *request; /* NULL while the call is not in flight */
	uint32_t request_index;
	/* State for routing the call directly to its shard's leader (routes.h). */
	LIST_ENTRY(pr_pending) in_bucket;
	struct pr_route *route; /* NULL if the call goes to a configured node */
	/* hash of the call's entity; 0 if never routed */
	uint64_t hash;
	bool listed;
	uint64_t due_ms;      /* when the call's timer in the wheel expires */
	uint64_t deadline_ms; /* on the clock of pr_now_ms */
	troupe_answer_fn *done;
	void *arg;
	uint32_t attempts;
	int last_code;      /* code of the last attempt that got a response; 0 if none did */
	char *last_error;   /* the node's error text for last_code; malloc'd or NULL */
	bool outcome_known; /* true if every attempt so far is known to have written nothing */
	bool queued;
	bool slow; /* true for a long poll, which is sent in a request of its own */
	/* True for a view query. A TIMEOUT response from the node is then not retried, because its
	 * error text says why the view is behind. */
	bool views;
	uint16_t command_id_size;
	uint32_t command_id_at; /* offset of the command id in `body` */
	/* size of `body`, the encoded call without call_id and timeout_ms, which each attempt
	 * adds */
	uint32_t body_size;
	uint8_t body[];
};

struct pr_queue {
	TAILQ_HEAD(, pr_pending) calls; /* needs TAILQ_INIT */
	uint32_t count;
};

struct pr_wheel {
	LIST_HEAD(, pr_pending) slots[PR_WHEEL_SLOTS];
	uint64_t tick; /* the last tick whose list in `slots` was scanned */
	uint32_t count;
};

/* Returns an encoded copy of a call that passed pr_pending_check, or NULL if out of memory. If the
 * call needs a command id, it is generated from id_number. */
struct pr_pending *pr_pending_new(const struct troupe_call *call, const struct pr_trace *trace,
	struct rt_bytes metadata, const uint64_t id_number[2]);
struct pr_pending *pr_pending_of(struct pr_call body, const uint64_t id_number[2]);

/* Validates a call. Returns TROUPE_OK, TROUPE_BAD_REQUEST or TROUPE_TOO_LARGE. */
int pr_pending_check(const struct troupe_call *call);
/* Like pr_pending_check, for the call's encoded metadata. `info` may be NULL. */
int pr_pending_check_metadata(
	const struct troupe_call *call, struct rt_bytes metadata, struct rt_errinfo *info);
/* Encodes one attempt, in at most body_size + PR_PENDING_OVERHEAD bytes. Its call_id is index + 1,
 * its place in the request. Its timeout is the time left until the deadline, but at most most_ms.
 * If an earlier attempt may still be in transit, the node is asked to remember the command even if
 * it is refused (the option `settled`). Otherwise the earlier attempt could arrive later and be
 * accepted, after the caller was told of a refusal. */
uint8_t *pr_pending_put(uint8_t *at, const struct pr_pending *pending, uint32_t index, uint64_t now,
	uint64_t most_ms);

/* Each of these runs the call's callback and frees the call. No lock may be held, and the call must
 * be in no list. */
void pr_pending_finish_answered(struct pr_pending *pending, const struct pr_answer *view);
void pr_pending_finish_own(struct pr_pending *pending, int code, const char *error);
/* Ends a call at its deadline. connect_error says why there is no connection, or is "". */
void pr_pending_finish_expired(struct pr_pending *pending, const char *connect_error);

/* Records the node's error response `view` to an attempt of a call that will be retried. */
void pr_pending_refused(struct pr_pending *pending, const struct pr_answer *view);

/* Returns true if a call that got this code may be retried with the same command id. */
bool pr_may_retry(uint32_t code);

void pr_queue_push(struct pr_queue *queue, struct pr_pending *pending);
void pr_queue_remove(struct pr_queue *queue, struct pr_pending *pending);

void pr_wheel_add(struct pr_wheel *wheel, struct pr_pending *pending, uint64_t due_ms);
void pr_wheel_remove(struct pr_wheel *wheel, struct pr_pending *pending);
/* Removes and returns the due calls, linked by `next`. Scans at most one revolution. */
struct pr_pending *pr_wheel_due(struct pr_wheel *wheel, uint64_t now_ms);
/* Removes and returns any call, or NULL if the wheel is empty. Takes O(PR_WHEEL_SLOTS), and is used
 * when closing. */
struct pr_pending *pr_wheel_any(struct pr_wheel *wheel);

#endif
