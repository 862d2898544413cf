/*
 * auth_core.h - what the sources of the guard (auth.h) share.
 *
 *   auth.c    its life, and its thread, which asks for the tokens four times a second
 *   internal_call.c   calls of that thread to the cluster
 *   principals.c  the copy of the tokens, and when each was used
 *   authenticate.c     a text becomes a caller; who guesses waits
 *   authorize.c     which right a call needs
 *   admit_call.c    the way of a call through the guard: limits, and reads that are ended
 *   fair_share.c    no token takes all connections, streams or buffers
 *   feed_filter.c    a feed shows what its reader may see
 *   redact.c   a status shows no users' text that its reader may not see
 *   audit.c    entries on their way into the audit trail
 *
 * A command of a connection that has shown its token before takes no lock and reads no clock, unless
 * the token has limits.
 */
#ifndef CMD_TROUPED_AUTH_AUTH_CORE_H
#define CMD_TROUPED_AUTH_AUTH_CORE_H

#include <stdatomic.h>
#include <sys/queue.h>

#include "actors/access/access.h"
#include "actors/access/access.pb-c.h"
#include "actors/access/permissions.h"
#include "cmd/trouped/auth/auth.h"
#include "cmd/trouped/auth/fair_share.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/annot.h"

#define TD_GUESSERS  4096u
#define TD_WHAT_TEXT 320u

enum td_token_validity {
	TD_VALID,
	TD_EXPIRED,
	TD_REVOKED
};

/* A token. Blocks by writer: set at creation, the guard's thread, all that call. */
struct td_principal {
	struct td_auth *auth;
	struct td_principal *older;   /* all that there ever were */
	Troupe__Access__Token *token; /* owned; rights are views of it */
	struct rt_bytes name;
	struct ac_permission *rights;
	uint32_t right_count;
	struct rt_bytes feed_rights; /* owned; one a line; empty if they cover every event */
	uint32_t some, all;   /* a bit for each verb: it has a right with it; about everything */
	uint32_t permissions; /* a hash of the rights in any order; never 0 */
	uint32_t rate, calls_max, readers_max;

	_Atomic int validity;     /* enum td_token_validity; it never becomes valid again */
	uint64_t use_reported_ms; /* of its last use, to the cluster */

	_Alignas(RT_CACHELINE) _Atomic bool used;
	_Atomic uint64_t due_ns; /* when its calls so far would have been made, at its rate */
	_Atomic uint32_t calls, readers;
	_Atomic uint64_t shares[TD_SHARES];
};

/* A call of the guard's own. */
struct td_internal_call {
	struct ac_call call; /* first */
	struct td_auth *auth;
	enum {
		TD_INTERNAL_IDLE,
		TD_INTERNAL_IN_FLIGHT,
		TD_INTERNAL_DONE
	} state;
	struct rt_bytes payload; /* owned; kept until it has had its effect */
	uint8_t id[16];
	uint64_t next_ms; /* not before */
};

/* Who waits to be identified. */
struct td_token_waiter {
	SLIST_ENTRY(td_token_waiter) next;
	struct ac_call *call;
	uint64_t read;    /* the number of the read of the tokens that has to be over */
	uint64_t version; /* of the tokens: when that changes it need not wait for due_ms */
	uint64_t due_ms;
};

struct td_guesser {
	uint32_t guesses;
	uint64_t counted_ms;
};

/* Entries of one sort. Beyond its budget they are counted in one. */
struct td_audit_queue {
	Troupe__Access__Entry **all;
	size_t count, cap;
	uint32_t spent, left_out;
};

enum {
	TD_AUDIT_ANONYMOUS,
	TD_AUDIT_DENIED,
	TD_AUDIT_OPERATIONS,
	TD_AUDIT_QUEUES
};

struct td_call_wrapper;

struct td_auth {
	struct td_auth_options options;
	struct troupe_client *elsewhere; /* NULL: options.ask */
	struct td_principal *local;
	uint64_t salt;
	uv_thread_t thread;
	_Atomic uint64_t version; /* counts changes of the copy, from 1 */

	uv_mutex_t lock; /* of all that follows */
	uv_cond_t wakeup;
	bool active; /* somebody has needed the tokens */
	bool stopping, stopped;
	struct {
		struct td_principal **by_hash, *newest;
		size_t count;
		uint64_t version;              /* the cluster's; 0: it has none */
		bool loaded;                   /* once at least */
		bool sure;                     /* the last read was answered */
		uint64_t begun, ended, wanted; /* numbers of reads */
		uint64_t begun_ms;
		bool warned;
	} tokens;
	struct td_internal_call token_read, use_report, audit_write;
	SLIST_HEAD(td_token_waiters, td_token_waiter) waiters;
	LIST_HEAD(, td_call_wrapper) readers; /* calls that may wait long */
	struct td_audit_queue entries[TD_AUDIT_QUEUES];
	uint64_t refusals_ms; /* when they were last written */
	struct td_guesser guessers[TD_GUESSERS];

	_Atomic uint64_t shares[TD_SHARES]; /* of all tokens together; without the lock */
};

static inline bool td_principal_has(uint32_t verbs, enum ac_verb verb)
{
	return (verbs >> verb & 1) != 0;
}

/* ---- internal_call.c; the guard's thread, under the lock, which `send` leaves for a moment ---- */
/* Keeps the message, with a new command id. */
void td_internal_call_load(struct td_internal_call *internal, const ProtobufCMessage *message);
void td_internal_call_send(struct td_internal_call *internal, uint32_t kind, const char *type,
	const char *id, const char *name);
/* A command that is back is forgotten, or waits to be sent again. True: it is to be sent now. */
bool td_internal_call_is_due(struct td_internal_call *internal, uint64_t now_ms);
void td_internal_call_drop(struct td_internal_call *internal);

/* ---- principals.c; under the lock ---- */
struct td_principal *td_principal_new(struct td_auth *auth, const Troupe__Access__Token *token);
struct td_principal *td_principals_find(const struct td_auth *auth, const uint8_t *hash);
struct td_principal *td_principals_named(const struct td_auth *auth, struct rt_bytes name);
/* The cluster's tokens; those that it has no more are revoked. */
void td_principals_set(struct td_auth *auth, const Troupe__Access__Tokens *tokens);
void td_principal_expire(struct td_principal *principal, uint64_t wall_ms);
/* Looks at the clock for all, and tells the cluster which were used. */
void td_principals_tick(struct td_auth *auth, uint64_t now_ms);
void td_principals_free(struct td_auth *auth);
/* The refusal of one that is not valid, or of NULL. Any thread, without the lock. */
struct pr_answer td_principal_denial(const struct td_principal *principal);

/* ---- authenticate.c ---- */
/* Calls call->done when a read of the tokens that begins after now is over. */
void td_token_waiters_add(struct td_auth *auth, struct ac_call *call, uint64_t due_ms);
/* Under the lock, which it leaves for a moment. Returns when the next one is due. */
uint64_t td_token_waiters_release(struct td_auth *auth, uint64_t now_ms);
void td_caller_address(const struct td_caller *caller, char *out, size_t capacity);

/* ---- authorize.c ---- */
/* lacks: NULL, or gets what it would take. */
bool td_authorize_call(const struct td_principal *principal, const struct pr_call *in,
	char missing[AC_PERMISSION_TEXT]);
bool td_authorize_is_public(const struct pr_call *in); /* not even a token */
bool td_authorize_is_audited(const struct pr_call *in);
/* The first `count` parts are compared. */
bool td_principal_covers(const struct td_principal *principal, enum ac_verb verb,
	const struct rt_bytes *parts, uint32_t count);

/* ---- admit_call.c ---- */
/* Under the lock, which it leaves for a moment: answers waiting reads of tokens that have ended. */
void td_readers_end(struct td_auth *auth);

/* ---- feed_filter.c ---- */
#define TD_FEED_FILTER_BYTES (16u * (2u + PR_TYPE_MAX))
/* False: it asks for a type or entity of which the holder may see nothing. */
bool td_feed_filter_allows(const struct td_principal *principal, struct rt_bytes request,
	char missing[AC_PERMISSION_TEXT]);
/* Writes fields to be put behind the request, so that it is not woken for events of other types.
 * Returns their size. */
size_t td_feed_filter_narrow(const struct td_principal *principal, struct rt_bytes request,
	uint8_t out[TD_FEED_FILTER_BYTES]);
/* Takes what the holder may not see out of the call's answer. */
void td_feed_filter_page(const struct td_principal *principal, struct ac_call *call);

/* ---- redact.c ---- */
/* Does the answer to this call need td_redact_answer? */
bool td_redact_applies(const struct td_principal *principal, const struct pr_call *in);
void td_redact_answer(const struct td_principal *principal, struct ac_call *call);

/* ---- audit.c ---- */
/* What a caller wrote, fit to be kept and shown: UTF-8 without control characters and tokens, cut. */
void td_audit_sanitize(struct rt_bytes text, char *out, size_t capacity);
/* An operator's call has its answer. */
void td_audit_operation(
	struct td_auth *auth, const struct td_caller *caller, const struct ac_call *call);
/* Under the lock. True: some are not written yet. */
bool td_audit_tick(struct td_auth *auth, uint64_t now_ms);
void td_audit_free(struct td_auth *auth);

#endif
