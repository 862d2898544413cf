/*
 * auth.h - who calls, and whether they may. Every door asks here, and nothing behind it asks again.
 *
 * A door identifies the token of each message or request, and has each call admitted before it goes
 * to the node or the views. The guard keeps a copy of the cluster's tokens, counts their limits,
 * ends the reads of those that are revoked, and writes the audit trail.
 *
 * Threads:  open, stop and free from one; a pass from one at a time; the rest from any.
 * Memory:   a holder lives as long as the guard, so a caller may be copied and kept.
 * Blocking: only stop.
 */
#ifndef CMD_TROUPED_AUTH_AUTH_H
#define CMD_TROUPED_AUTH_AUTH_H

#include "actors/contract/call.h"
#include "proto/json.h"
#include "proto/token.h"

struct td_auth; /* NULL is one that lets everybody do everything */
struct td_principal;
struct ac_registry;

struct td_auth_options {
	bool required;                      /* false: who shows no token may do everything */
	const char *node;                   /* its name in the trail; copied */
	const struct ac_registry *registry; /* for the names of process managers; may be NULL */
	/* Takes a call to the cluster, as sh_node_submit does. */
	void (*ask)(void *arg, struct ac_call *call);
	void *arg;
	const char *elsewhere; /* without `ask`: URLs of nodes, with commas */
};

/* RT_E_INVAL: what is wrong with `elsewhere`, or with the token for it. */
RT_NODISCARD rt_err td_auth_open(
	const struct td_auth_options *options, struct td_auth **out, struct rt_errinfo *info);
/* Writes what is left of the trail and asks no more. Before the node stops. */
void td_auth_stop(struct td_auth *auth);
void td_auth_free(struct td_auth *auth); /* after all calls were answered */
bool td_auth_required(const struct td_auth *auth);
/* False: it needs the cluster's tokens and has not got them yet. */
bool td_auth_ready(struct td_auth *auth);

/* ---- who ---- */
struct td_caller {
	struct td_principal *principal; /* NULL: has shown no token */
	uint8_t address[16]; /* IPv6, or IPv4 mapped into it; zeros: a socket of this machine */
	bool local;          /* came by the node's own socket */
	bool prepaid;        /* its next call is already counted against the rate */
};

/* What the guard knows of one connection, so that the same token is not hashed again. */
struct td_auth_state {
	struct td_caller caller;
	char token[PR_TOKEN_CHARS]; /* the last one */
	uint64_t version;           /* of the tokens when that was found missing; 0: it was not */
	uint64_t blocked_until_ms;  /* it has guessed: no other token is looked at before */
};
/* fd: its socket; below 0: none that says where it comes from. */
void td_auth_state_init(struct td_auth_state *auth_state, int fd, bool local);

enum td_auth_result {
	TD_AUTH_OK,     /* *out is who calls */
	TD_AUTH_DENIED, /* UNAUTHENTICATED, BUSY or UNAVAILABLE in *refusal; its text is static */
	TD_AUTH_PENDING /* td_auth_await, then once more with `waited` */
};
/* token: as it came; empty: none. Who shows none is GOOD here, and is refused call by call, since
 * some need no token. A door that has no room to wait says `waited` at once. */
enum td_auth_result td_auth_identify(struct td_auth *auth, struct td_auth_state *auth_state,
	struct rt_bytes token, bool waited, struct td_caller *out, struct pr_answer *refusal);
/* Calls call->done, on any thread and maybe from inside, when the cluster has been asked for new
 * tokens and a caller who guesses has waited for that. Only call->done and ->owner are looked at. */
void td_auth_await(
	struct td_auth *auth, const struct td_auth_state *auth_state, struct ac_call *call);

bool td_caller_is_loopback(const struct td_caller *caller);
/* The name of the caller's token; NULL: has none. */
const char *td_caller_name(const struct td_caller *caller);
/* Appends {"name":...,"required":...,"rights":[...],"may":[...],"expiresMs":...}: `may` has roles
 * spelled out. */
void td_auth_describe(struct td_auth *auth, const struct td_caller *caller, struct pr_buffer *out);

/* ---- what ---- */
/* `in`, `done`, `owner` and `deadline_ms` of the call are set. Returns what is to be submitted in
 * its place, often itself; neither may be changed from here on. NULL: nothing, the guard answers it,
 * maybe from inside. Either way call->done runs once. */
RT_NODISCARD struct ac_call *td_auth_admit(
	struct td_auth *auth, const struct td_caller *caller, struct ac_call *call);
#define TD_RATE_TEXT 160u
/* Counts one call against the token's rate before the work that leads to the call, and sets
 * caller->prepaid, which the caller clears after that call. Returns 0; or, over the rate, the
 * milliseconds to wait, with the reason in `why`. */
uint32_t td_auth_prepay(struct td_caller *caller, char why[TD_RATE_TEXT]);
/* Counts one call against the token's rate even if that is exceeded. */
void td_auth_charge(const struct td_caller *caller);
/* Fails a call that td_auth_may has rejected, as td_auth_admit would, but does not call `done`. */
void td_auth_deny(struct td_auth *auth, const struct td_caller *caller, struct ac_call *call);
/* Would it be admitted, limits aside? For what is offered, and what is served without a call. */
bool td_auth_may(struct td_auth *auth, const struct td_caller *caller, const struct pr_call *in);
/* Replaces the users' text in a node's whole STATUS that the caller has no permission for. Calls that
 * were admitted are redacted by the guard; a STATUS is not, since its listener adds to it. */
void td_auth_redact_status(const struct td_caller *caller, struct pr_buffer *status);
/* May the caller be told why this process manager has stopped? */
bool td_auth_may_see_process(const struct td_caller *caller, const char *name);
/* Appends "tokens":{"expiresMs":...,"expiringSoon":[...]} and a comma; nothing while this node has no
 * copy of the tokens. */
void td_auth_status(struct td_auth *auth, struct pr_buffer *fields);
/* A refusal that admit has not seen goes into the trail. Texts are copied, and cut. */
void td_auth_audit_denial(struct td_auth *auth, const struct td_caller *caller, const char *what,
	const struct pr_answer *refusal);
void td_auth_audit_denied_call(struct td_auth *auth, const struct td_caller *caller,
	const struct pr_call *in, const struct pr_answer *refusal);

#endif
