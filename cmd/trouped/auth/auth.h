/*
 * auth.h - authentication and authorization: who sent a call, and whether they may make it.
 *
 * The RPC and HTTP servers identify the token of each message or request here, and have each call
 * admitted before it goes to the node or the views. Nothing behind the servers checks permissions
 * again. This module caches the cluster's tokens, enforces their rate and concurrency limits, ends
 * the waiting reads of revoked tokens, and writes the audit log. A principal is a cached token with
 * its parsed permissions.
 *
 * The node that receives a call checks it, and not the leader: one place serves RPC and HTTP, and
 * nodes trust each other anyway. The audit log is written after the call, so that an operator can
 * act while the coordinator is down. Tokens pass through too many buffers to wipe them, so a node
 * with secrets writes no core dump instead.
 *
 * Threads:  call open, stop and free from one thread. Only one thread at a time may use a
 *           td_auth_state. Any thread may call the rest.
 * Memory:   the principal of a JWT is reference-counted. A td_caller that td_auth_identify has set
 *           holds a reference, and must outlive its calls.
 * Blocking: only td_auth_stop blocks.
 */
#ifndef CMD_TROUPED_AUTH_AUTH_H
#define CMD_TROUPED_AUTH_AUTH_H

#include "actors/call/call.h"
#include "cmd/trouped/internal_client.h"
#include "cmd/trouped/oidc/issuers.h"
#include "proto/json.h"
#include "proto/token.h"

struct td_auth; /* a NULL pointer turns access control off: every call is allowed */
struct td_principal;
struct ac_registry;

struct td_auth_options {
	bool required;    /* if false, a caller without a token may do everything */
	bool bootstraps;  /* tokens are still to be added, until td_auth_end_bootstrap */
	const char *node; /* this node's name in the audit log; copied */
	/* Used to look up the names of process managers; may be NULL. */
	const struct ac_registry *registry;
	struct td_issuers *issuers; /* borrowed; the module starts and stops them */
	struct td_client client;    /* not open yet */
};

/* Creates the module and starts its thread. Fails as td_client_open does. */
rt_err td_auth_open(
	const struct td_auth_options *options, struct td_auth **out, struct rt_errinfo *info);
/* Flushes the remaining audit entries and stops calling the cluster. Call it before the node
 * stops. */
void td_auth_stop(struct td_auth *auth);
void td_auth_free(struct td_auth *auth); /* call it only after all admitted calls have completed */
struct td_issuers *td_auth_issuers(const struct td_auth *auth);
bool td_auth_required(const struct td_auth *auth);
/* Returns false if tokens are required and this node has not yet loaded the cluster's tokens. */
bool td_auth_ready(struct td_auth *auth);
void td_auth_end_bootstrap(struct td_auth *auth);

/* ---- authentication ---- */
struct td_caller {
	struct td_principal *principal; /* NULL if the caller sent no token */
	/* The client's IPv6 or IPv4-mapped address; all zero for a Unix socket. */
	uint8_t address[16];
	bool local;   /* the caller is connected to the node's local socket */
	bool prepaid; /* the caller's next call is already counted against its rate limit */
};

/* The authentication state of one connection. It caches the last token, so that the same token is
 * not hashed for every call. */
struct td_auth_state {
	struct td_caller caller;
	char token[PR_TOKEN_CHARS]; /* the last token that the connection sent */
	/* If `token` was not found in the node's cache of the cluster's tokens: the cache's version
	 * at that time. Otherwise 0. */
	uint64_t version;
	/* After a wrong token, the connection may not send a different token before this time. */
	uint64_t blocked_until_ms;
	struct td_principal *jwt;  /* of the last valid JWT; holds a reference */
	struct td_issuer *awaited; /* after TD_AUTH_PENDING for a JWT: its issuer */
	bool closed;
};
/* Initializes the state for a new connection, and reads the client's address from the socket `fd`.
 * Pass a negative fd if there is no such socket. `local` is true for a connection to the node's
 * local socket. */
void td_auth_state_init(struct td_auth_state *auth_state, int fd, bool local);
/* Call it when the connection closes. A message that waits may still be identified afterwards. */
void td_auth_state_close(struct td_auth_state *auth_state);
/* Releases the caller's principal, and leaves a caller without a token. */
void td_caller_done(struct td_caller *caller);

enum td_auth_result {
	TD_AUTH_OK, /* *out identifies the caller */
	/* *refusal holds UNAUTHENTICATED, FORBIDDEN, BUSY or UNAVAILABLE, with a static text. */
	TD_AUTH_DENIED,
	/* The token is not cached: call td_auth_await, then identify again with `waited` set. */
	TD_AUTH_PENDING
};
/* Authenticates `token`, passed as it was received; it is empty if the caller sent none. A caller
 * without a token gets TD_AUTH_OK here and is rejected call by call, because some calls need no
 * token. A server that cannot wait for the cluster sets `waited` on the first attempt. */
enum td_auth_result td_auth_identify(struct td_auth *auth, struct td_auth_state *auth_state,
	struct rt_bytes token, bool waited, struct td_caller *out, struct pr_answer *refusal);
/* Waits for the token cache after TD_AUTH_PENDING. Calls call->done once the tokens have been
 * reloaded from the cluster and any delay for wrong tokens has passed. The callback runs on any
 * thread, possibly before this function returns. Only call->done and call->owner are used. */
void td_auth_await(
	struct td_auth *auth, const struct td_auth_state *auth_state, struct ac_call *call);

bool td_caller_is_loopback(const struct td_caller *caller);
/* Returns the name of the caller's token, or NULL if the caller has no token. */
const char *td_caller_name(const struct td_caller *caller);
/* Returns ISSUER/ID if the caller has sent a JWT, and otherwise NULL. */
const char *td_caller_subject(const struct td_caller *caller);
/* Appends a JSON description of the caller's token: {"name":...,"required":...,"rights":[...],
 * "may":[...],"expiresMs":...}. "may" lists the permissions with presets expanded. */
void td_auth_describe(struct td_auth *auth, const struct td_caller *caller, struct pr_buffer *out);

/* ---- authorization ---- */
/* Checks a call's permission and its token's limits. `in`, `done`, `owner` and `deadline_ms` of the
 * call must be set. Returns the call to submit, which is either `call` or a wrapper around it;
 * neither may be changed afterwards. Returns NULL if this module responds itself, possibly before
 * it returns. In both cases call->done runs exactly once. */
[[nodiscard]] struct ac_call *td_auth_admit(
	struct td_auth *auth, const struct td_caller *caller, struct ac_call *call);
#define TD_RATE_TEXT 160u
/* Counts one call against the token's rate limit ahead of the work that leads to the call, and sets
 * caller->prepaid, which the server must clear after that call. Returns 0 on success. If the limit
 * is exceeded, returns the milliseconds to wait and writes the reason to `why`. */
uint32_t td_auth_prepay(struct td_caller *caller, char why[TD_RATE_TEXT]);
/* Counts one call against the token's rate limit, even if the limit is already exceeded. */
void td_auth_charge(const struct td_caller *caller);
/* Fails and audits a call that td_auth_may has rejected, as td_auth_admit would, but does not run
 * call->done. */
void td_auth_deny(struct td_auth *auth, const struct td_caller *caller, struct ac_call *call);
/* Returns true if the caller has the permission for the call; rate and concurrency limits are
 * ignored. Servers use it to decide what to offer, and for requests that they serve without a
 * call. */
bool td_auth_may(struct td_auth *auth, const struct td_caller *caller, const struct pr_call *in);
/* Hides the user data in a node's complete status that the caller has no permission to see. This
 * module redacts other responses itself; the status is the exception because the server adds fields
 * to it afterwards. */
void td_auth_redact_status(const struct td_caller *caller, struct pr_buffer *status);
/* Returns true if the caller may see why the process manager `name` has stopped. */
bool td_auth_may_see_process(const struct td_caller *caller, const char *name);
/* Appends the status field "tokens":{"expiresMs":...,"expiringSoon":[...]}, followed by a comma.
 * Appends nothing until this node has loaded the tokens. */
void td_auth_status(struct td_auth *auth, struct pr_buffer *fields);
/* These record a denial (UNAUTHENTICATED or FORBIDDEN) in the audit log. Use them for requests that
 * were rejected without td_auth_admit. Texts are copied and truncated. */
void td_auth_audit_denial(struct td_auth *auth, const struct td_caller *caller, const char *what,
	const struct pr_answer *refusal);
void td_auth_audit_denied_call(struct td_auth *auth, const struct td_caller *caller,
	const struct pr_call *in, const struct pr_answer *refusal);

#endif
