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
#include "actors/access/rights.h"
#include "cmd/trouped/auth/auth.h"
#include "cmd/trouped/auth/fair_share.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/annot.h"

#define TD_GUESSERS  4096u
#define TD_WHAT_TEXT 320u

enum td_standing {
	TD_VALID,
	TD_EXPIRED,
	TD_REVOKED
};

/* A token. Blocks by writer: set at creation, the guard's thread, all that call. */
struct td_holder {
	struct td_guard *guard;
	struct td_holder *older;      /* all that there ever were */
	Troupe__Access__Token *token; /* owned; rights are views of it */
	struct rt_bytes name;
	struct ac_right *rights;
	uint32_t right_count;
	struct rt_bytes feed_rights; /* owned; one a line; empty if they cover every event */
	uint32_t some, all;   /* a bit for each verb: it has a right with it; about everything */
	uint32_t permissions; /* a hash of the rights in any order; never 0 */
	uint32_t rate, calls_max, readers_max;

	_Atomic int standing; /* enum td_standing; it never becomes valid again */
	uint64_t told_ms;     /* of its last use, to the cluster */

	_Alignas(RT_CACHELINE) _Atomic bool used;
	_Atomic uint64_t due_ns; /* when its calls so far would have been made, at its rate */
	_Atomic uint32_t calls, readers;
	_Atomic uint64_t shares[TD_SHARES];
};

/* A call of the guard's own. */
struct td_errand {
	struct ac_call call; /* first */
	struct td_guard *guard;
	enum {
		TD_ERRAND_IDLE,
		TD_ERRAND_AWAY,
		TD_ERRAND_BACK
	} state;
	struct rt_bytes payload; /* owned; kept until it has had its effect */
	uint8_t id[16];
	uint64_t next_ms; /* not before */
};

/* Who waits to be identified. */
struct td_doubt {
	SLIST_ENTRY(td_doubt) next;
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
struct td_entries {
	Troupe__Access__Entry **all;
	size_t count, cap;
	uint32_t spent, left_out;
};

enum {
	TD_OF_STRANGERS,
	TD_OF_HOLDERS,
	TD_DONE,
	TD_SORTS
};

struct td_escort;

struct td_guard {
	struct td_guard_options options;
	struct troupe_client *elsewhere; /* NULL: options.ask */
	struct td_holder *local;
	uint64_t salt;
	uv_thread_t thread;
	_Atomic uint64_t version; /* counts changes of the copy, from 1 */

	uv_mutex_t lock; /* of all that follows */
	uv_cond_t news;
	bool active; /* somebody has needed the tokens */
	bool stopping, stopped;
	struct {
		struct td_holder **by_hash, *newest;
		size_t count;
		uint64_t version;              /* the cluster's; 0: it has none */
		bool loaded;                   /* once at least */
		bool sure;                     /* the last read was answered */
		uint64_t begun, ended, wanted; /* numbers of reads */
		uint64_t begun_ms;
		bool warned;
	} tokens;
	struct td_errand reading, telling, noting;
	SLIST_HEAD(td_doubts, td_doubt) doubts;
	LIST_HEAD(, td_escort) readers; /* calls that may wait long */
	struct td_entries entries[TD_SORTS];
	uint64_t refusals_ms; /* when they were last written */
	struct td_guesser guessers[TD_GUESSERS];

	_Atomic uint64_t shares[TD_SHARES]; /* of all tokens together; without the lock */
};

static inline bool td_holder_has(uint32_t verbs, enum ac_verb verb)
{
	return (verbs >> verb & 1) != 0;
}

/* ---- internal_call.c; the guard's thread, under the lock, which `send` leaves for a moment ---- */
/* Keeps the message, with a new command id. */
void td_errand_load(struct td_errand *errand, const ProtobufCMessage *message);
void td_errand_send(struct td_errand *errand, uint32_t kind, const char *type, const char *id,
	const char *name);
/* A command that is back is forgotten, or waits to be sent again. True: it is to be sent now. */
bool td_errand_is_due(struct td_errand *errand, uint64_t now_ms);
void td_errand_drop(struct td_errand *errand);

/* ---- principals.c; under the lock ---- */
struct td_holder *td_holder_new(struct td_guard *guard, const Troupe__Access__Token *token);
struct td_holder *td_holders_find(const struct td_guard *guard, const uint8_t *hash);
struct td_holder *td_holders_named(const struct td_guard *guard, struct rt_bytes name);
/* The cluster's tokens; those that it has no more are revoked. */
void td_holders_set(struct td_guard *guard, const Troupe__Access__Tokens *tokens);
void td_holder_expire(struct td_holder *holder, uint64_t wall_ms);
/* Looks at the clock for all, and tells the cluster which were used. */
void td_holders_tend(struct td_guard *guard, uint64_t now_ms);
void td_holders_free(struct td_guard *guard);
/* The refusal of one that is not valid, or of NULL. Any thread, without the lock. */
struct pr_answer td_holder_refusal(const struct td_holder *holder);

/* ---- authenticate.c ---- */
/* Calls call->done when a read of the tokens that begins after now is over. */
void td_doubts_add(struct td_guard *guard, struct ac_call *call, uint64_t due_ms);
/* Under the lock, which it leaves for a moment. Returns when the next one is due. */
uint64_t td_doubts_release(struct td_guard *guard, uint64_t now_ms);
void td_caller_address(const struct td_caller *caller, char *out, size_t room);

/* ---- authorize.c ---- */
/* lacks: NULL, or gets what it would take. */
bool td_need_met(
	const struct td_holder *holder, const struct pr_call *in, char lacks[AC_RIGHT_TEXT]);
bool td_need_none(const struct pr_call *in); /* not even a token */
bool td_need_is_audited(const struct pr_call *in);
/* The first `count` parts are compared. */
bool td_holder_covers(const struct td_holder *holder, enum ac_verb verb,
	const struct rt_bytes *parts, uint32_t count);

/* ---- admit_call.c ---- */
/* Under the lock, which it leaves for a moment: answers waiting reads of tokens that have ended. */
void td_readers_end(struct td_guard *guard);

/* ---- feed_filter.c ---- */
#define TD_SIEVE_BYTES (16u * (2u + PR_TYPE_MAX))
/* False: it asks for a type or entity of which the holder may see nothing. */
bool td_sieve_allows(
	const struct td_holder *holder, struct rt_bytes request, char lacks[AC_RIGHT_TEXT]);
/* Writes fields to be put behind the request, so that it is not woken for events of other types.
 * Returns their size. */
size_t td_sieve_narrow(
	const struct td_holder *holder, struct rt_bytes request, uint8_t out[TD_SIEVE_BYTES]);
/* Takes what the holder may not see out of the call's answer. */
void td_sieve_page(const struct td_holder *holder, struct ac_call *call);

/* ---- redact.c ---- */
/* Does the answer to this call need td_redact_answer? */
bool td_redact_applies(const struct td_holder *holder, const struct pr_call *in);
void td_redact_answer(const struct td_holder *holder, struct ac_call *call);

/* ---- audit.c ---- */
/* What a caller wrote, fit to be kept and shown: UTF-8 without control characters and tokens, cut. */
void td_notes_text(struct rt_bytes text, char *out, size_t room);
/* An operator's call has its answer. */
void td_notes_done(
	struct td_guard *guard, const struct td_caller *caller, const struct ac_call *call);
/* Under the lock. True: some are not written yet. */
bool td_notes_tend(struct td_guard *guard, uint64_t now_ms);
void td_notes_free(struct td_guard *guard);

#endif
