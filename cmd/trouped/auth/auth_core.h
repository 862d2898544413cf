/*
 * auth_core.h - the state that the sources of auth.h share. Private to this directory.
 *
 *   auth.c                life cycle, and the thread that reloads the tokens four times a second
 *   token_audit_client.c  that thread's calls to the cluster
 *   token_cache.c         the token cache, and when each token was last used
 *   jwt_cache.c           the principals of JWTs
 *   subject_metadata.c    names a JWT's subject in the metadata of commands
 *   authenticate.c        turns a token into a caller, and delays clients that guess tokens
 *   authorize.c           checks the permission that a call needs
 *   admit_call.c          rate and concurrency limits, and ending the reads of revoked tokens
 *   admit_runs.c          tells the engine of runs what a token may do
 *   fair_share.c          keeps one token from taking all connections, streams or buffers
 *   feed_filter.c         removes the events that a feed's reader may not see
 *   redact_status.c       removes the user data that a status's reader may not see
 *   audit.c               queues entries for the audit log
 *
 * A command on a connection that has sent the same token before takes no lock and reads no clock,
 * unless the token has limits.
 */
#ifndef CMD_TROUPED_AUTH_AUTH_CORE_H
#define CMD_TROUPED_AUTH_AUTH_CORE_H

#include <stdatomic.h>
#include <sys/queue.h>

#include "actors/access/access.h"
#include "actors/access/access.pb-c.h"
#include "actors/access/permissions.h"
#include "actors/call/operations.h"
#include "actors/system/run_rows.h"
#include "cmd/trouped/auth/auth.h"
#include "cmd/trouped/auth/fair_share.h"
#include "persistence/pid_table.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/annot.h"
#include "runtime/base/background.h"

#define TD_GUESSERS  4096u
#define TD_WHAT_TEXT 320u

enum td_token_validity {
	TD_VALID,
	TD_EXPIRED,
	TD_REVOKED
};

struct td_jwt {
	struct td_issuer *issuer;
	uint64_t key;     /* as in td_grant */
	uint64_t used_ms; /* when a connection last looked it up */
	char subject[TD_SUBJECT_TEXT];
	struct rt_bytes metadata; /* owned; an object with only the subject */
	size_t size;
	uint8_t text[];
};

/* A cached token with its parsed permissions. The three blocks of fields are written at creation,
 * by the auth thread, and by all calling threads. */
struct td_principal {
	struct td_auth *auth;
	struct td_principal *older;   /* links the principals of one cache, newest first */
	Troupe__Access__Token *token; /* owned; `rights` point into it */
	struct rt_bytes name;
	struct ac_permission *rights;
	uint32_t right_count;
	/* The feed permissions as text, one a line; owned; empty if they cover every event. */
	struct rt_bytes feed_rights;
	struct rt_bytes entity_rights; /* command and event permissions as text; owned */
	/* Bit sets indexed by a permission's verb, such as `command`: `some` if the token has any
	 * permission with that verb, `all` if one of them has no restriction. */
	uint32_t some, all;
	uint32_t permissions; /* an order-independent hash of the permissions; never 0 */
	uint32_t rate, calls_max, readers_max;
	/* The principal whose counters hold this one's limits and shares: itself, or for a JWT one
	 * that all JWTs of the subject have in common. */
	struct td_principal *account;
	struct td_jwt *jwt; /* owned; NULL unless the token is a JWT */

	/* An enum td_token_validity; an invalid token never becomes valid again. */
	_Atomic int validity;
	uint64_t use_reported_ms; /* when the token's use was last reported to the cluster */

	_Alignas(RT_CACHELINE) _Atomic bool used;
	/* Rate limiter state: each admitted call moves this time ahead by 1/rate seconds, starting
	 * from now if it lies in the past. A call is rejected if that would put it too far into the
	 * future. */
	_Atomic uint64_t due_ns;
	_Atomic uint32_t calls, readers;
	_Atomic uint32_t refs; /* counted only for JWTs and their accounts */
	_Atomic uint64_t shares[TD_SHARES];
};

/* A call that the auth thread itself makes to the cluster. */
struct td_internal_call {
	struct ac_call call; /* must be the first member */
	struct td_auth *auth;
	enum {
		TD_INTERNAL_IDLE,
		TD_INTERNAL_IN_FLIGHT,
		TD_INTERNAL_DONE
	} state;
	struct rt_bytes payload; /* owned; kept for retries until the command has taken effect */
	uint8_t id[16];
	uint64_t next_ms; /* earliest time for a retry */
};

/* A caller that waits for the token cache to be reloaded. */
struct td_token_waiter {
	SLIST_ENTRY(td_token_waiter) next;
	struct ac_call *call;
	uint64_t read; /* serial number of the token cache reload that must finish first */
	/* The token cache's version when the wait began. A new version ends the wait before
	 * due_ms. */
	uint64_t version;
	uint64_t due_ms;
};

struct td_guesser {
	uint32_t guesses;
	uint64_t counted_ms;
};

/* Audit entries of one kind that wait to be written. Entries beyond the queue's budget are only
 * counted, in left_out. */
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
	struct td_principal *local;
	uint64_t salt;
	_Atomic uint64_t version; /* incremented whenever the token cache changes; starts at 1 */

	struct rt_background thread; /* its lock guards all fields below */
	bool active;                 /* set once tokens are needed; the thread is idle until then */
	bool stopped;
	struct {
		struct td_principal **by_hash, *newest;
		size_t count;
		uint64_t version; /* the cluster's version of the tokens; 0 if it has none */
		bool loaded;      /* the tokens were loaded, and not dropped since */
		bool sure;        /* the last reload succeeded */
		/* Numbers of the last reload that was started, finished and requested. */
		uint64_t begun, ended, wanted;
		uint64_t begun_ms;
		bool warned;
	} tokens;
	struct {
		struct ps_pid_table
			by_key; /* JWTs by their hash, and accounts by their subject's */
		struct td_principal *newest;
	} jwts;
	struct td_internal_call token_read, use_report, audit_write;
	SLIST_HEAD(td_token_waiters, td_token_waiter) waiters;
	/* Admitted calls that may wait long, such as long polls. */
	LIST_HEAD(, td_call_wrapper) readers;
	struct td_audit_queue entries[TD_AUDIT_QUEUES];
	uint64_t refusals_ms; /* when denials were last written to the audit log */
	struct td_guesser guessers[TD_GUESSERS];

	_Atomic uint64_t shares[TD_SHARES]; /* resource use of all tokens together; needs no lock */
};

static inline bool td_principal_has(uint32_t verbs, enum ac_verb verb)
{
	return (verbs >> verb & 1) != 0;
}

/* ---- token_audit_client.c; auth thread, under the lock, which `send` releases briefly ---- */
/* Packs the message as the call's payload, and generates a new command id. */
void td_internal_call_load(struct td_internal_call *internal, const ProtobufCMessage *message);
void td_internal_call_send(struct td_internal_call *internal, uint32_t kind, const char *type,
	const char *id, const char *name);
/* If the command has got its response, schedules a retry after a transient error, and otherwise
 * drops the command. Returns true if a command is waiting and should be sent now. */
bool td_internal_call_is_due(struct td_internal_call *internal, uint64_t now_ms);
void td_internal_call_drop(struct td_internal_call *internal);

/* ---- token_cache.c; under the lock ---- */
/* Creates a principal at the head of a list. */
struct td_principal *td_principal_new(
	struct td_auth *auth, const Troupe__Access__Token *token, struct td_principal **list);
void td_principal_free(struct td_principal *principal);
struct td_principal *td_principals_find(const struct td_auth *auth, const uint8_t *hash);
struct td_principal *td_principals_named(const struct td_auth *auth, struct rt_bytes name);
/* Replaces the cache with the cluster's tokens. Cached tokens that the cluster no longer has become
 * revoked. */
void td_principals_set(struct td_auth *auth, const Troupe__Access__Tokens *tokens);
void td_principal_expire(struct td_principal *principal, uint64_t wall_ms);
/* Marks expired tokens, and reports to the cluster which tokens were used. */
void td_principals_tick(struct td_auth *auth, uint64_t now_ms);
void td_principals_free(struct td_auth *auth);
/* Returns the UNAUTHENTICATED response for an expired or revoked principal, or for NULL (no token).
 * Any thread may call it without the lock. */
struct pr_answer td_principal_denial(const struct td_principal *principal);

/* ---- authenticate.c ---- */
/* Calls call->done once a reload of the tokens that starts after now has finished, and either
 * due_ms has passed or the tokens have changed. */
void td_token_waiters_add(struct td_auth *auth, struct ac_call *call, uint64_t due_ms);
/* Completes the waiters that are ready, and returns the time at which the next one is due. The
 * caller holds the lock, which is released briefly. */
uint64_t td_token_waiters_release(struct td_auth *auth, uint64_t now_ms);
void td_caller_address(const struct td_caller *caller, char *out, size_t capacity);

/* ---- jwt_cache.c ---- */
/* Does for a JWT what td_auth_identify does. */
enum td_auth_result td_jwts_identify(struct td_auth *auth, struct td_auth_state *auth_state,
	struct rt_bytes jwt, bool waited, struct td_caller *out, struct pr_answer *refusal);
/* Returns a copy of the caller with a reference of its own. */
struct td_caller td_caller_copy(const struct td_caller *caller);
/* Invalidates JWTs, and frees those that are idle. The caller holds the lock. */
void td_jwts_tick(struct td_auth *auth, uint64_t now_ms);

/* ---- subject_metadata.c ---- */
/* Makes the command's PR_METADATA_SUBJECT that of the principal, until the call is done. */
void td_subject_stamp(const struct td_principal *principal, struct ac_call *call);

/* ---- authorize.c ---- */
/* Returns true if the principal may make the call. Otherwise writes the missing permission to
 * `missing`, unless that is NULL. */
bool td_authorize_call(const struct td_principal *principal, enum ac_operation_id operation,
	const struct pr_call *in, char missing[AC_PERMISSION_TEXT]);
bool td_authorize_is_public(enum ac_operation_id operation); /* true if it needs no token at all */
/* Returns true if the principal may see or change every run of the process manager that the call's
 * payload names. `missing` is as for td_authorize_call. */
bool td_authorize_all_runs(const struct td_principal *principal, const struct pr_call *in,
	char missing[AC_PERMISSION_TEXT]);
/* If the call is a Join with which a projection's worker opens a session, returns a hash of the
 * principal's permissions, whose low bits are the AC_RUNNER_ flags
 * (actors/system/consumer_table.h). Returns 0 for any other Join. */
uint32_t td_authorize_runner(const struct td_principal *principal, const struct pr_call *in);
/* Returns true if the principal has a permission with this verb, such as `command`, whose patterns
 * match the first `count` of `parts`, such as a type, an id and a name. */
bool td_principal_covers(const struct td_principal *principal, enum ac_verb verb,
	const struct rt_bytes *parts, uint32_t count);

/* ---- admit_call.c ---- */
/* Fails the read calls that are still waiting, if their tokens have expired or were revoked. The
 * caller holds the lock, which is released briefly. */
void td_readers_end(struct td_auth *auth);

/* ---- admit_runs.c ---- */
/* Prepares a call about sagas' runs: stores the token's name in the call's field `by`, and the
 * token's permissions in its field `position`, in the format that actors/consumer/runs/runs.h
 * describes. `principal` may be NULL. */
void td_runs_name_caller(const struct td_principal *principal, struct ac_call *call);
/* Checks the saga commands in a worker's Send call, and counts them against the token's rate limit.
 * Adds a line to `denials` for each command that the token may not send. */
void td_runs_check_send(
	const struct td_caller *caller, const struct pr_call *in, struct pr_buffer *denials);

/* ---- feed_filter.c ---- */
#define TD_FEED_FILTER_BYTES (16u * (2u + PR_TYPE_MAX))
/* Returns false if the feed request names a type or entity of which the principal may see no
 * event. */
bool td_feed_filter_allows(const struct td_principal *principal, struct rt_bytes request,
	char missing[AC_PERMISSION_TEXT]);
/* Writes protobuf fields to append to a feed request, which limit it to the permitted types so that
 * other events do not wake it. Returns their size in bytes. */
size_t td_feed_filter_narrow(const struct td_principal *principal, struct rt_bytes request,
	uint8_t out[TD_FEED_FILTER_BYTES]);
/* Removes the events that the principal may not see from the call's response. */
void td_feed_filter_page(const struct td_principal *principal, struct ac_call *call);

/* ---- redact_status.c ---- */
/* Returns true if the response to this call must go through td_redact_answer. */
bool td_redact_applies(const struct td_principal *principal, const struct ac_call *call);
void td_redact_answer(const struct td_principal *principal, struct ac_call *call);

/* ---- audit.c ---- */
/* Copies a caller's text in a form that is safe to store and display: valid UTF-8, without control
 * characters or tokens, and truncated to `capacity`. */
void td_audit_sanitize(struct rt_bytes text, char *out, size_t capacity);
/* Returns true if the call gets an entry in the audit log. */
bool td_audit_applies(const struct ac_call *call);
/* Records an operator's completed call, with its outcome, in the node's log and the audit log. */
void td_audit_operation(
	struct td_auth *auth, const struct td_caller *caller, const struct ac_call *call);
/* Sends queued audit entries to the cluster. Returns true if some are not written yet. The caller
 * holds the lock. */
bool td_audit_tick(struct td_auth *auth, uint64_t now_ms);
void td_audit_free(struct td_auth *auth);

#endif
