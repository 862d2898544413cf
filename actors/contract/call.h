/*
 * call.h - one request on its way through a node: from a listener to an entity and back.
 *
 * Threads: made by a listener, then owned by the worker of its shard until `done`, which runs there
 *          exactly once, never from inside the submit.
 * Memory:  the views (type ... command_id) are borrowed until done. The answer's bytes belong to
 *          the call: read them in done or later, then ac_call_clear.
 */
#ifndef ACTORS_CONTRACT_CALL_H
#define ACTORS_CONTRACT_CALL_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/wire.h"
#include "runtime/base/bytes.h"
#include "runtime/sched/mailbox.h"

#define AC_ANSWER_INLINE 48u

struct ac_call;
/* Calls in order, linked by `next`. All zero is an empty list. */
struct ac_calls {
	struct ac_call *first, *last;
	uint32_t count;
};

/* Of a command that a timer sends. It never leaves the shard's leader. */
struct ac_firing {
	struct rt_bytes name;
	uint64_t due_ms;
	bool over; /* the timer was cleared or replaced since, or another node leads */
};

struct ac_call {
	struct ac_call *next; /* a chain at submit, then that of struct ac_calls */
	struct rt_post post;  /* the runtime's */

	/* Set by the listener. */
	struct pr_call in;
	uint64_t deadline_ms; /* on the clock of rt_thread_now_ms; 0: none */
	void (*done)(struct ac_call *call);
	void *owner;

	/* Set by the runtime before done; out.call_id is copied from in.call_id. */
	struct pr_answer out;

	/* The guard's, while a token's limit counts the call. */
	struct {
		void *principal;
		void (*done)(struct ac_call *call);
		bool limited; /* for the door: BUSY is that of such a limit */
	} auth;

	void *span; /* the daemon's, while the call has one */

	/* Private to actors/ and sharding/. */
	struct rt_message mailbox_link; /* links the call into its entity's mailbox */
	uint64_t hash;
	struct ac_firing *firing; /* NULL: of no timer */
	uint64_t held_until_ms;   /* waits for a leader until then; 0: has not waited yet */
	bool forwarded;           /* by another node: goes no further */
	uint8_t moves;            /* how often the node it was forwarded to named another one */
	uint32_t shard;
	uint32_t feed_reads; /* of a feed read: how many its message has; they share a limit */
	uint32_t content;    /* of a command, once its payload was checked: content_hash.h */
	uint8_t *heap;       /* answer bytes that do not fit the inline space */
	uint8_t inline_[AC_ANSWER_INLINE];
	uint8_t made_id[16]; /* command id made by the node */
};

static inline void ac_calls_add(struct ac_calls *calls, struct ac_call *call)
{
	call->next = NULL;
	*(calls->first == NULL ? &calls->first : &calls->last->next) = call;
	calls->last = call;
	calls->count++;
}

static inline void ac_calls_add_first(struct ac_calls *calls, struct ac_call *call)
{
	call->next = calls->first;
	calls->last = calls->first == NULL ? call : calls->last;
	calls->first = call;
	calls->count++;
}

/* The first one leaves the list. NULL: it is empty. */
static inline struct ac_call *ac_calls_take(struct ac_calls *calls)
{
	struct ac_call *call = calls->first;
	if (call != NULL) {
		calls->first = call->next;
		calls->count--;
		call->next = NULL;
	}
	return call;
}

/* The time of a command that is decided now. That of a timer is not before its own, although the
 * clock may have gone back a little since it fired. */
static inline uint64_t ac_call_time_ms(const struct ac_call *call, uint64_t now_ms)
{
	return call->firing != NULL && call->firing->due_ms > now_ms ? call->firing->due_ms
								     : now_ms;
}

/* Is it a command of a process manager? Such a caller takes BAD_REQUEST for a refusal. */
static inline bool ac_call_is_of_process(const struct ac_call *call)
{
	const struct pr_call *in = &call->in;
	return in->permissions == 0 && in->settled && in->content == 1 &&
	       in->command_id.size == 16 && in->depends_on.size > 0;
}

/* The persistence id "type|id" of whom the call is for, in `at`: PS_PID_MAX bytes. */
struct rt_bytes ac_call_pid(const struct ac_call *call, void *at);
/* Can an entity have this id? The text takes PR_ID_MAX. */
bool ac_id_is_good(struct rt_bytes id);
#define AC_ID_NEEDS "field id: needs 1 to %u bytes without blanks, control characters or '|'"
/* Takes a persistence id apart. Without a '|', which nobody writes, all of it is the type. */
void ac_pid_split(struct rt_bytes pid, struct rt_bytes *type, struct rt_bytes *id);
/* Frees what the answer needed; the call may be used again afterwards. */
void ac_call_clear(struct ac_call *call);
/* Forgets what was answered, so that it can be handled again from the beginning; the command id
 * that the node made for it stays. */
void ac_call_rewind(struct ac_call *call);

/* Moves the answer into a call that has none. */
void ac_call_move_answer(struct ac_call *to, struct ac_call *from);

/* Sets the answer's code and error text (formatted, kept by the call). */
void ac_call_fail(struct ac_call *call, uint32_t code, const char *format, ...) RT_PRINTF(3, 4);
/* A refusal with its reason and, perhaps, a reply payload; both copied. */
void ac_call_refuse(
	struct ac_call *call, uint32_t code, const char *reason, struct rt_bytes payload);
/* Copies the payload into the call. */
void ac_call_payload(struct ac_call *call, struct rt_bytes payload);
/* Takes malloc'd memory as the payload. */
void ac_call_payload_take(struct ac_call *call, uint8_t *data, size_t size);

#endif
