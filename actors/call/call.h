/*
 * call.h - a call: one request on its way through a node, from the RPC or HTTP server to an entity
 * and back, together with its response.
 *
 * Threads: a server creates the call. After it is submitted, the shard thread owns it until `done`,
 *          which runs on that thread exactly once, and never from inside the submit function.
 * Memory:  the byte views in `in` (type ... command_id) are borrowed until `done`. The call owns
 *          the bytes of its response: read them in `done` or later, then call ac_call_clear.
 */
#ifndef ACTORS_CALL_CALL_H
#define ACTORS_CALL_CALL_H

#include <protobuf-c/protobuf-c.h>
#include <stdint.h>

#include "proto/wire.h"
#include "runtime/base/bytes.h"
#include "runtime/sched/mailbox.h"

#define AC_ANSWER_INLINE 48u

struct ac_call;
struct ac_part;
/* A FIFO list of calls, linked by `next`. A zeroed struct is an empty list. */
struct ac_calls {
	struct ac_call *first, *last;
	uint32_t count;
};

/* Identifies the timer that sent a command. Such a command is never forwarded: it stays on the
 * shard's leader. */
struct ac_firing {
	struct rt_bytes name;
	uint64_t due_ms;
	/* True if the timer has been cleared or replaced since it fired, or this node has lost the
	 * leadership. */
	bool over;
};

struct ac_call {
	/* Links calls that are submitted together, and later the calls of a struct ac_calls. */
	struct ac_call *next;
	struct rt_post post; /* used by the runtime to pass the call between threads */

	/* The server that received the request sets these fields. */
	struct pr_call in;
	uint64_t deadline_ms; /* by the clock of rt_thread_now_ms; 0 if no deadline is set */
	void (*done)(struct ac_call *call);
	void *owner;

	/* The response, which is set before `done` runs. out.call_id is copied from in.call_id. */
	struct pr_answer out;

	/* Belongs to the daemon's access control while the call counts against a token's limits. */
	struct {
		void *principal, *stamp;
		void (*done)(struct ac_call *call);
		/* Tells the server that a BUSY response was caused by the token's limits. */
		bool limited;
		/* True if `operation` is already set, which holds from when access control admits
		 * the call until the call is submitted. */
		bool has_operation;
	} auth;

	void *span; /* the daemon's trace span, while the call is traced */

	/* The remaining fields are private to actors/ and sharding/. */
	struct rt_message mailbox_link; /* links the call into its entity's mailbox */
	uint64_t hash;
	struct ac_firing *firing; /* the timer that sent the command; NULL if no timer did */
	struct ac_part *part;     /* NULL unless the command is a part of a transaction */
	/* The call waits for a leader until this time; 0 if it has not waited yet. */
	uint64_t held_until_ms;
	uint32_t arrived_ms; /* low bits of the time when the call reached its entity */
	bool forwarded; /* true if another node forwarded the call; it is not forwarded again */
	/* How often the call was redirected: forwarded to a node which replied that another node
	 * leads. */
	uint8_t moves;
	bool id_is_new; /* true if a disk lookup has just shown that the command is not a retry */
	uint8_t operation; /* the call's row in the table of operations (operations.h) */
	uint32_t shard;
	/* For a feed read: the number of feed reads in the same message. Their responses share the
	 * size limit SH_FEED_MESSAGE_BYTES equally. */
	uint32_t feed_reads;
	/* A command's content hash (content_hash.h), set once its payload has been checked. */
	uint32_t content;
	uint8_t *heap; /* malloc'd response bytes, if they do not fit in inline_ */
	uint8_t inline_[AC_ANSWER_INLINE];
	uint8_t made_id[16]; /* storage for a command id that the node generates */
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

/* Removes the first call from the list and returns it. Returns NULL if the list is empty. */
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

/* Returns the timestamp (Unix ms) for a command that is decided now. For a timer's command it is
 * never before the timer's due time, even if the clock has gone back a little since the timer
 * fired. */
static inline uint64_t ac_call_time_ms(const struct ac_call *call, uint64_t now_ms)
{
	return call->firing != NULL && call->firing->due_ms > now_ms ? call->firing->due_ms
								     : now_ms;
}

/* Returns true if a process manager sent this command. That matters because a process manager
 * treats BAD_REQUEST as a business refusal. */
static inline bool ac_call_is_of_process(const struct ac_call *call)
{
	const struct pr_call *in = &call->in;
	return in->permissions == 0 && in->settled && in->content == 1 &&
	       in->command_id.size == 16 && in->depends_on.size > 0;
}

/* Writes the persistence id ("type|id") of the call's entity to `at`, which must hold PS_PID_MAX
 * bytes, and returns it. */
struct rt_bytes ac_call_pid(const struct ac_call *call, void *at);
/* Returns true if `id` is a valid entity id. AC_ID_NEEDS is the error message for an invalid id;
 * its argument is PR_ID_MAX. */
bool ac_id_is_good(struct rt_bytes id);
#define AC_ID_NEEDS                                                                     \
	"field id: needs 1 to %u bytes without whitespace, control characters or '|'; " \
	"encode other text, for example as base64url"
/* Splits a persistence id into type and entity id. If it has no '|', which never happens in stored
 * records, all of it is the type. */
void ac_pid_split(struct rt_bytes pid, struct rt_bytes *type, struct rt_bytes *id);
/* Frees the memory of the call's response. The call may be reused afterwards. */
void ac_call_clear(struct ac_call *call);
/* Discards the response so that the call can be handled again from the start. A command id that the
 * node generated for the call is kept. */
void ac_call_rewind(struct ac_call *call);

/* Moves the response from `from` to `to`, which must not have a response yet. */
void ac_call_move_answer(struct ac_call *to, struct ac_call *from);

/* Sets the response's code and its printf-formatted error text. The call owns the text. */
void ac_call_fail(struct ac_call *call, uint32_t code, const char *format, ...) RT_PRINTF(3, 4);
/* Like ac_call_fail, and advises the caller to retry after `after_ms`. */
void ac_call_fail_retry(struct ac_call *call, uint32_t code, uint32_t after_ms, const char *format,
	...) RT_PRINTF(4, 5);
/* Sets the response to a refusal with a reason and an optional reply payload. Copies both. */
void ac_call_refuse(
	struct ac_call *call, uint32_t code, const char *reason, struct rt_bytes payload);
/* Sets the response's payload to a copy of `payload`. */
void ac_call_payload(struct ac_call *call, struct rt_bytes payload);
/* Sets the response's payload to `data`, which must be malloc'd. The call takes ownership. */
void ac_call_payload_take(struct ac_call *call, uint8_t *data, size_t size);
/* Sets the response to OK, with the serialized message as its payload. */
void ac_call_reply(struct ac_call *call, const ProtobufCMessage *message);

#endif
