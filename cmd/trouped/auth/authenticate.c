/* A token that is not in the copy may have been added a moment ago, so the cluster is asked before it
 * is refused. It also counts as a guess of its address, and after a few of them each waits longer.
 * Good tokens never wait for that: many callers may stand behind one address. */
#include <arpa/inet.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/trouped/auth/auth_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"

#define FREE_GUESSES 8u
#define FIRST_MS     10u
#define DOUBLINGS    8u
#define LONGEST_MS   2000u
#define FORGET_MS    10000u /* one guess */
#define UNSURE_MS    250u

static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};

/* ---- where it comes from ---- */

/* The mode of the socket's file says the same, but only from a moment after it was made. */
static bool pass_is_own_user(int fd)
{
	struct ucred peer;
	socklen_t size = sizeof(peer);
	return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
	       (peer.uid == 0 || peer.uid == geteuid());
}

void td_pass_init(struct td_pass *pass, int fd, bool local)
{
	union {
		struct sockaddr any;
		struct sockaddr_in four;
		struct sockaddr_in6 six;
	} peer = {0};
	socklen_t size = sizeof(peer);
	*pass = (struct td_pass){.caller.local = local && pass_is_own_user(fd)};
	if (fd < 0 || getpeername(fd, &peer.any, &size) != 0) {
		return;
	}
	if (peer.any.sa_family == AF_INET6) {
		memcpy(pass->caller.address, &peer.six.sin6_addr, 16);
	} else if (peer.any.sa_family == AF_INET) {
		memcpy(pass->caller.address, mapped, sizeof(mapped));
		memcpy(pass->caller.address + sizeof(mapped), &peer.four.sin_addr, 4);
	}
}

static bool pass_is_ipv4(const struct td_caller *caller)
{
	return memcmp(caller->address, mapped, sizeof(mapped)) == 0;
}

bool td_caller_is_loopback(const struct td_caller *caller)
{
	return pass_is_ipv4(caller) ? caller->address[sizeof(mapped)] == 127
				    : memcmp(caller->address, &in6addr_loopback, 16) == 0;
}

void td_caller_address(const struct td_caller *caller, char *out, size_t room)
{
	static const uint8_t none[16];
	bool four = pass_is_ipv4(caller);
	if (memcmp(caller->address, none, sizeof(none)) == 0 ||
		inet_ntop(four ? AF_INET : AF_INET6, caller->address + (four ? sizeof(mapped) : 0),
			out, (socklen_t)room) == NULL) {
		(void)snprintf(out, room, "%s", caller->local ? AC_TOKEN_LOCAL : "");
	}
}

/* ---- guesses ---- */

/* How long this one waits. Who has one address of IPv6 has the whole network of 64 bits. */
static uint32_t pass_count_guess(
	struct td_guard *guard, const struct td_caller *caller, uint64_t now_ms)
{
	uint64_t hash = rt_hash(caller->address, pass_is_ipv4(caller) ? 16 : 8);
	struct td_guesser *guesser =
		&guard->guessers[rt_hash_mix(hash ^ guard->salt) % TD_GUESSERS];
	uint64_t forgotten =
		now_ms > guesser->counted_ms ? (now_ms - guesser->counted_ms) / FORGET_MS : 0;
	guesser->counted_ms += forgotten * FORGET_MS;
	guesser->guesses -= (uint32_t)(forgotten < guesser->guesses ? forgotten : guesser->guesses);
	guesser->guesses += guesser->guesses <= FREE_GUESSES + DOUBLINGS;
	if (guesser->guesses <= FREE_GUESSES) {
		return 0;
	}
	uint32_t wait_ms = FIRST_MS << (guesser->guesses - FREE_GUESSES - 1);
	return wait_ms < LONGEST_MS ? wait_ms : LONGEST_MS;
}

void td_doubts_add(struct td_guard *guard, struct ac_call *call, uint64_t due_ms)
{
	uv_mutex_lock(&guard->lock);
	bool waits = !guard->stopped;
	if (waits) {
		struct td_doubt *doubt = RT_MUST(malloc(sizeof(*doubt)));
		*doubt = (struct td_doubt){.call = call,
			.read = guard->tokens.begun + 1,
			.version = guard->version,
			.due_ms = due_ms};
		SLIST_INSERT_HEAD(&guard->doubts, doubt, next);
		if (guard->tokens.wanted != doubt->read) {
			guard->tokens.wanted = doubt->read;
			guard->active = true;
			uv_cond_signal(&guard->news);
		}
	}
	uv_mutex_unlock(&guard->lock);
	if (!waits) {
		call->done(call);
	}
}

void td_guard_await(struct td_guard *guard, const struct td_pass *pass, struct ac_call *call)
{
	td_doubts_add(guard, call, pass->shut_until_ms);
}

uint64_t td_doubts_release(struct td_guard *guard, uint64_t now_ms)
{
	struct td_doubts over = SLIST_HEAD_INITIALIZER(over);
	uint64_t next_ms = UINT64_MAX;
	struct td_doubt *doubt;
	for (struct td_doubt **at = &SLIST_FIRST(&guard->doubts); (doubt = *at) != NULL;) {
		bool read = guard->tokens.ended >= doubt->read;
		if (guard->stopping ||
			(read && (now_ms >= doubt->due_ms || doubt->version != guard->version))) {
			*at = SLIST_NEXT(doubt, next);
			SLIST_INSERT_HEAD(&over, doubt, next);
		} else {
			next_ms = read && doubt->due_ms < next_ms ? doubt->due_ms : next_ms;
			at = &SLIST_NEXT(doubt, next);
		}
	}
	uv_mutex_unlock(&guard->lock);
	while ((doubt = SLIST_FIRST(&over)) != NULL) {
		SLIST_REMOVE_HEAD(&over, next);
		doubt->call->done(doubt->call);
		free(doubt);
	}
	uv_mutex_lock(&guard->lock);
	return next_ms;
}

/* ---- who it is ---- */

/* In a time that does not tell how much is the same: a proxy sends many callers over one connection. */
static bool pass_has(const struct td_pass *pass, const void *token)
{
	const char *text = token;
	uint8_t differs = 0;
	for (size_t i = 0; i < PR_TOKEN_CHARS; i++) {
		differs |= (uint8_t)(pass->token[i] ^ text[i]);
	}
	return differs == 0;
}

static enum td_found pass_refuse(
	struct pr_answer *refusal, uint32_t code, uint64_t retry_after_ms, const char *why)
{
	*refusal = (struct pr_answer){.code = code,
		.retry_after_ms = (uint32_t)retry_after_ms,
		.error = rt_bytes_str(why)};
	return TD_FOUND_REFUSED;
}

static enum td_found pass_refuse_unknown(struct pr_answer *refusal)
{
	return pass_refuse(refusal, TROUPE__CODE__CODE_UNAUTHENTICATED, 0,
		"the token is not one of this cluster");
}

static enum td_found pass_hold(
	struct td_holder *holder, struct td_caller *out, struct pr_answer *refusal)
{
	out->holder = holder;
	if (atomic_load_explicit(&holder->standing, memory_order_relaxed) != TD_VALID) {
		*refusal = td_holder_refusal(holder);
		return TD_FOUND_REFUSED;
	}
	if (!atomic_load_explicit(&holder->used, memory_order_relaxed)) {
		atomic_store_explicit(&holder->used, true, memory_order_relaxed);
	}
	return TD_FOUND_GOOD;
}

static enum td_found pass_look_up(struct td_guard *guard, struct td_pass *pass, const char *token,
	bool waited, struct td_caller *out, struct pr_answer *refusal)
{
	uint8_t hash[PR_TOKEN_HASH_BYTES];
	uint64_t now_ms = rt_clock_now_ms();
	bool again = pass->caller.holder == NULL && pass_has(pass, token);
	if (again && pass->version == guard->version) {
		return pass_refuse_unknown(refusal);
	}
	if (!again && !waited && now_ms < pass->shut_until_ms) {
		return pass_refuse(refusal, TROUPE__CODE__CODE_BUSY, pass->shut_until_ms - now_ms,
			"this connection has shown a wrong token, and waits before it may show "
			"another");
	}
	pr_token_hash(token, hash);
	memcpy(pass->token, token, PR_TOKEN_CHARS);
	uv_mutex_lock(&guard->lock);
	struct td_holder *holder = td_holders_find(guard, hash);
	bool sure = guard->tokens.sure && !guard->stopping;
	pass->caller.holder = holder;
	pass->version = holder == NULL && waited && sure ? guard->version : 0;
	if (holder != NULL) {
		td_holder_expire(holder, rt_clock_wall_ms());
		pass->shut_until_ms = 0;
	} else if (!again && !waited) {
		pass->shut_until_ms = now_ms + pass_count_guess(guard, &pass->caller, now_ms);
	}
	uv_mutex_unlock(&guard->lock);
	return holder != NULL ? pass_hold(holder, out, refusal)
	       : !waited      ? TD_FOUND_LATER
	       : sure         ? pass_refuse_unknown(refusal)
			      : pass_refuse(refusal, TROUPE__CODE__CODE_UNAVAILABLE, UNSURE_MS,
					"this node does not know the token, and cannot ask the cluster "
						"now");
}

/* At the node's own socket a token of the caller's environment does not count. */
static enum td_found pass_identify_local(struct td_guard *guard, struct rt_bytes token, bool waited,
	struct td_caller *out, struct pr_answer *refusal)
{
	const size_t word = sizeof(PR_TOKEN_AS) - 1;
	if (token.size < word || memcmp(token.data, PR_TOKEN_AS, word) != 0 ||
		rt_bytes_equal(token, rt_bytes_str(PR_TOKEN_AS AC_TOKEN_LOCAL))) {
		out->holder = guard->local;
		return TD_FOUND_GOOD;
	}
	if (token.size == word) {
		return TD_FOUND_GOOD;
	}
	uv_mutex_lock(&guard->lock);
	struct td_holder *holder =
		td_holders_named(guard, rt_bytes_of(token.data + word, token.size - word));
	uv_mutex_unlock(&guard->lock);
	return holder != NULL ? pass_hold(holder, out, refusal)
	       : !waited      ? TD_FOUND_LATER
			      : pass_refuse_unknown(refusal);
}

enum td_found td_guard_identify(struct td_guard *guard, struct td_pass *pass, struct rt_bytes token,
	bool waited, struct td_caller *out, struct pr_answer *refusal)
{
	char clean[PR_TOKEN_CHARS + 1];
	*out = pass->caller;
	out->holder = NULL;
	if (guard != NULL && out->local) {
		return pass_identify_local(guard, token, waited, out, refusal);
	}
	if (guard == NULL || token.size == 0) {
		return TD_FOUND_GOOD;
	}
	struct td_holder *last = pass->caller.holder;
	if (last != NULL && token.size == PR_TOKEN_CHARS && pass_has(pass, token.data) &&
		atomic_load_explicit(&last->standing, memory_order_relaxed) == TD_VALID) {
		return pass_hold(last, out, refusal);
	}
	if (!guard->options.required && !pr_token_is_meant(token)) {
		return TD_FOUND_GOOD;
	}
	const char *wrong = pr_token_read(token, clean);
	return wrong != NULL ? pass_refuse(refusal, TROUPE__CODE__CODE_UNAUTHENTICATED, 0, wrong)
			     : pass_look_up(guard, pass, clean, waited, out, refusal);
}
