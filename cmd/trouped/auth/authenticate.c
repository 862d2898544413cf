/* authenticate.c - turns a token into a caller. A token that is not in the cache may have been
 * added a moment ago, so the cache is reloaded before the token is rejected. An unknown token also
 * counts as a guess by the client's address, and after a few guesses each further one is delayed
 * longer. Valid tokens are never delayed, because many clients may share one address. */
#include <arpa/inet.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/trouped/auth/auth_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/backoff.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"

#define FREE_GUESSES 8u
#define FIRST_MS     10u
#define DOUBLINGS    8u
#define LONGEST_MS   2000u
/* the count of wrong tokens (guesses) falls by one in each such interval */
#define FORGET_MS    10000u
#define UNSURE_MS    250u

static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};

/* ---- the client's address ---- */

/* Returns true if the peer is root or this process's user. The socket's file mode enforces the
 * same, but is set only a moment after the socket is created. */
static bool authenticate_is_own_user(int fd)
{
	struct ucred peer;
	socklen_t size = sizeof(peer);
	return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
	       (peer.uid == 0 || peer.uid == geteuid());
}

void td_auth_state_init(struct td_auth_state *auth_state, int fd, bool local)
{
	union {
		struct sockaddr any;
		struct sockaddr_in four;
		struct sockaddr_in6 six;
	} peer = {0};
	socklen_t size = sizeof(peer);
	*auth_state = (struct td_auth_state){.caller.local = local && authenticate_is_own_user(fd)};
	if (fd < 0 || getpeername(fd, &peer.any, &size) != 0) {
		return;
	}
	if (peer.any.sa_family == AF_INET6) {
		memcpy(auth_state->caller.address, &peer.six.sin6_addr, 16);
	} else if (peer.any.sa_family == AF_INET) {
		memcpy(auth_state->caller.address, mapped, sizeof(mapped));
		memcpy(auth_state->caller.address + sizeof(mapped), &peer.four.sin_addr, 4);
	}
}

static bool authenticate_is_ipv4(const struct td_caller *caller)
{
	return memcmp(caller->address, mapped, sizeof(mapped)) == 0;
}

bool td_caller_is_loopback(const struct td_caller *caller)
{
	return authenticate_is_ipv4(caller) ? caller->address[sizeof(mapped)] == 127
					    : memcmp(caller->address, &in6addr_loopback, 16) == 0;
}

void td_caller_address(const struct td_caller *caller, char *out, size_t capacity)
{
	static const uint8_t none[16];
	bool four = authenticate_is_ipv4(caller);
	if (memcmp(caller->address, none, sizeof(none)) == 0 ||
		inet_ntop(four ? AF_INET : AF_INET6, caller->address + (four ? sizeof(mapped) : 0),
			out, (socklen_t)capacity) == NULL) {
		(void)snprintf(out, capacity, "%s", caller->local ? AC_TOKEN_LOCAL : "");
	}
}

/* ---- guesses ---- */

/* Counts a failed authentication as a guess at a token, and returns for how many milliseconds the
 * caller is blocked. IPv6 clients are counted by their /64 network, since one client usually has
 * the whole network. */
static uint32_t authenticate_count_guess(
	struct td_auth *auth, const struct td_caller *caller, uint64_t now_ms)
{
	uint64_t hash = rt_hash(caller->address, authenticate_is_ipv4(caller) ? 16 : 8);
	struct td_guesser *guesser = &auth->guessers[rt_hash_mix(hash ^ auth->salt) % TD_GUESSERS];
	uint64_t forgotten =
		now_ms > guesser->counted_ms ? (now_ms - guesser->counted_ms) / FORGET_MS : 0;
	guesser->counted_ms += forgotten * FORGET_MS;
	guesser->guesses -= (uint32_t)(forgotten < guesser->guesses ? forgotten : guesser->guesses);
	guesser->guesses += guesser->guesses <= FREE_GUESSES + DOUBLINGS;
	if (guesser->guesses <= FREE_GUESSES) {
		return 0;
	}
	return rt_backoff_ms(guesser->guesses - FREE_GUESSES - 1, FIRST_MS, LONGEST_MS);
}

void td_token_waiters_add(struct td_auth *auth, struct ac_call *call, uint64_t due_ms)
{
	uv_mutex_lock(&auth->thread.lock);
	bool waits = !auth->stopped;
	if (waits) {
		struct td_token_waiter *waiter = RT_MUST(malloc(sizeof(*waiter)));
		*waiter = (struct td_token_waiter){.call = call,
			.read = auth->tokens.begun + 1,
			.version = auth->version,
			.due_ms = due_ms};
		SLIST_INSERT_HEAD(&auth->waiters, waiter, next);
		if (auth->tokens.wanted != waiter->read) {
			auth->tokens.wanted = waiter->read;
			auth->active = true;
			uv_cond_signal(&auth->thread.wake);
		}
	}
	uv_mutex_unlock(&auth->thread.lock);
	if (!waits) {
		call->done(call);
	}
}

void td_auth_await(
	struct td_auth *auth, const struct td_auth_state *auth_state, struct ac_call *call)
{
	if (auth_state->awaited != NULL) {
		td_issuer_await(auth_state->awaited, call);
	} else {
		td_token_waiters_add(auth, call, auth_state->blocked_until_ms);
	}
}

uint64_t td_token_waiters_release(struct td_auth *auth, uint64_t now_ms)
{
	struct td_token_waiters over = SLIST_HEAD_INITIALIZER(over);
	uint64_t next_ms = UINT64_MAX;
	struct td_token_waiter *waiter;
	for (struct td_token_waiter **at = &SLIST_FIRST(&auth->waiters); (waiter = *at) != NULL;) {
		bool read = auth->tokens.ended >= waiter->read;
		if (auth->thread.stopping ||
			(read && (now_ms >= waiter->due_ms || waiter->version != auth->version))) {
			*at = SLIST_NEXT(waiter, next);
			SLIST_INSERT_HEAD(&over, waiter, next);
		} else {
			next_ms = read && waiter->due_ms < next_ms ? waiter->due_ms : next_ms;
			at = &SLIST_NEXT(waiter, next);
		}
	}
	uv_mutex_unlock(&auth->thread.lock);
	while ((waiter = SLIST_FIRST(&over)) != NULL) {
		SLIST_REMOVE_HEAD(&over, next);
		waiter->call->done(waiter->call);
		free(waiter);
	}
	uv_mutex_lock(&auth->thread.lock);
	return next_ms;
}

/* ---- identifying the caller ---- */

/* Returns true if `token` is the last token that the connection sent. Compares in constant time,
 * because a proxy sends many callers' tokens over one connection, and timing must not reveal one
 * caller's token to another. */
static bool authenticate_is_cached(const struct td_auth_state *auth_state, const void *token)
{
	const char *text = token;
	uint8_t differs = 0;
	for (size_t i = 0; i < PR_TOKEN_CHARS; i++) {
		differs |= (uint8_t)(auth_state->token[i] ^ text[i]);
	}
	return differs == 0;
}

static enum td_auth_result authenticate_refuse(
	struct pr_answer *refusal, uint32_t code, uint64_t retry_after_ms, const char *why)
{
	*refusal = (struct pr_answer){.code = code,
		.retry_after_ms = (uint32_t)retry_after_ms,
		.error = rt_bytes_str(why)};
	return TD_AUTH_DENIED;
}

static enum td_auth_result authenticate_refuse_unknown(struct pr_answer *refusal)
{
	return authenticate_refuse(refusal, TROUPE__CODE__CODE_UNAUTHENTICATED, 0,
		"the token is not known to this cluster");
}

static enum td_auth_result authenticate_accept(
	struct td_principal *principal, struct td_caller *out, struct pr_answer *refusal)
{
	out->principal = principal;
	if (atomic_load_explicit(&principal->validity, memory_order_relaxed) != TD_VALID) {
		*refusal = td_principal_denial(principal);
		return TD_AUTH_DENIED;
	}
	if (!atomic_load_explicit(&principal->used, memory_order_relaxed)) {
		atomic_store_explicit(&principal->used, true, memory_order_relaxed);
	}
	return TD_AUTH_OK;
}

static enum td_auth_result authenticate_look_up(struct td_auth *auth,
	struct td_auth_state *auth_state, const char *token, bool waited, struct td_caller *out,
	struct pr_answer *refusal)
{
	uint8_t hash[PR_TOKEN_HASH_BYTES];
	uint64_t now_ms = rt_clock_now_ms();
	bool again =
		auth_state->caller.principal == NULL && authenticate_is_cached(auth_state, token);
	if (again && auth_state->version == auth->version) {
		return authenticate_refuse_unknown(refusal);
	}
	if (!again && !waited && now_ms < auth_state->blocked_until_ms) {
		return authenticate_refuse(refusal, TROUPE__CODE__CODE_BUSY,
			auth_state->blocked_until_ms - now_ms,
			"this connection has sent a wrong token, and must wait before it sends "
			"another");
	}
	pr_token_hash(token, hash);
	memcpy(auth_state->token, token, PR_TOKEN_CHARS);
	uv_mutex_lock(&auth->thread.lock);
	struct td_principal *principal = td_principals_find(auth, hash);
	bool sure = auth->tokens.sure && !auth->thread.stopping && !auth->options.bootstraps;
	waited = waited || auth->options.bootstraps;
	auth_state->caller.principal = principal;
	auth_state->version = principal == NULL && waited && sure ? auth->version : 0;
	if (principal != NULL) {
		td_principal_expire(principal, rt_clock_wall_ms());
		auth_state->blocked_until_ms = 0;
	} else if (!again && !waited) {
		auth_state->blocked_until_ms =
			now_ms + authenticate_count_guess(auth, &auth_state->caller, now_ms);
	}
	uv_mutex_unlock(&auth->thread.lock);
	return principal != NULL ? authenticate_accept(principal, out, refusal)
	       : !waited         ? TD_AUTH_PENDING
	       : sure ? authenticate_refuse_unknown(refusal)
		      : authenticate_refuse(refusal, TROUPE__CODE__CODE_UNAVAILABLE, UNSURE_MS,
				"this node does not know the token, and cannot reach the cluster "
				"to look it up; retry later");
}

/* On the local socket the caller is the local admin, unless it names a token to act as
 * (PR_TOKEN_AS). An ordinary token from the caller's environment is ignored. */
static enum td_auth_result authenticate_identify_local(struct td_auth *auth, struct rt_bytes token,
	bool waited, struct td_caller *out, struct pr_answer *refusal)
{
	const size_t word = sizeof(PR_TOKEN_AS) - 1;
	if (!rt_bytes_has_prefix(token, PR_TOKEN_AS) ||
		rt_bytes_is(token, PR_TOKEN_AS AC_TOKEN_LOCAL)) {
		out->principal = auth->local;
		return TD_AUTH_OK;
	}
	if (token.size == word) {
		return TD_AUTH_OK;
	}
	uv_mutex_lock(&auth->thread.lock);
	struct td_principal *principal =
		td_principals_named(auth, rt_bytes_of(token.data + word, token.size - word));
	uv_mutex_unlock(&auth->thread.lock);
	return principal != NULL ? authenticate_accept(principal, out, refusal)
	       : !waited         ? TD_AUTH_PENDING
				 : authenticate_refuse_unknown(refusal);
}

enum td_auth_result td_auth_identify(struct td_auth *auth, struct td_auth_state *auth_state,
	struct rt_bytes token, bool waited, struct td_caller *out, struct pr_answer *refusal)
{
	char clean[PR_TOKEN_CHARS + 1];
	*out = auth_state->caller;
	out->principal = NULL;
	auth_state->awaited = NULL;
	if (auth != NULL && out->local) {
		return authenticate_identify_local(auth, token, waited, out, refusal);
	}
	if (auth == NULL || token.size == 0) {
		return TD_AUTH_OK;
	}
	struct td_principal *last = auth_state->caller.principal;
	if (last != NULL && token.size == PR_TOKEN_CHARS &&
		authenticate_is_cached(auth_state, token.data) &&
		atomic_load_explicit(&last->validity, memory_order_relaxed) == TD_VALID) {
		return authenticate_accept(last, out, refusal);
	}
	const struct rt_bytes bare = pr_token_bare(token);
	if (auth->options.issuers != NULL && pr_jwt_is_meant(bare)) {
		return td_jwts_identify(auth, auth_state, bare, waited, out, refusal);
	}
	if (!auth->options.required && !pr_token_is_meant(token)) {
		return TD_AUTH_OK;
	}
	if (pr_jwt_is_wellformed(bare)) {
		return authenticate_refuse(refusal, TROUPE__CODE__CODE_UNAUTHENTICATED, 0,
			"a token begins with " PR_TOKEN_PREFIX
			", and this does not; a node accepts JWTs only with --issuers");
	}
	const char *wrong = pr_token_read(token, clean);
	return wrong != NULL
		       ? authenticate_refuse(refusal, TROUPE__CODE__CODE_UNAUTHENTICATED, 0, wrong)
		       : authenticate_look_up(auth, auth_state, clean, waited, out, refusal);
}
