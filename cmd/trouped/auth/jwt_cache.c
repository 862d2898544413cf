/*
 * jwt_cache.c - the principals of JWTs, so that a signature is verified only once.
 *
 * There may be any number of JWTs, so a principal is freed once nothing refers to it and it is idle
 * or invalid. Only the auth thread frees, under the lock, and a count rises from 0 only under the
 * lock.
 */
#include <stdio.h>

#include "cmd/trouped/auth/auth_core.h"
#include "proto/metadata.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"
#include "runtime/base/text.h"

#define IDLE_MS         60000u
#define IDLE_MAX        32768u /* only the newest so many idle JWTs are kept */
#define NAME_HASH_BYTES 8u
#define RETRY_MS        1000u

struct jwts_entry {
	struct rt_bytes key;
	struct td_principal *principal;
};

/* ---- references ---- */

static struct td_principal *jwts_retain(struct td_principal *principal)
{
	if (principal != NULL && principal->jwt != NULL) {
		atomic_fetch_add_explicit(&principal->refs, 1, memory_order_relaxed);
	}
	return principal;
}

static void jwts_release(struct td_principal **held)
{
	if (*held != NULL && (*held)->jwt != NULL) {
		atomic_fetch_sub_explicit(&(*held)->refs, 1, memory_order_release);
	}
	*held = NULL;
}

struct td_caller td_caller_copy(const struct td_caller *caller)
{
	(void)jwts_retain(caller->principal);
	return *caller;
}

void td_caller_done(struct td_caller *caller)
{
	jwts_release(&caller->principal);
}

void td_auth_state_close(struct td_auth_state *auth_state)
{
	jwts_release(&auth_state->jwt);
	auth_state->closed = true;
}

const char *td_caller_subject(const struct td_caller *caller)
{
	const struct td_principal *principal = caller->principal;
	return principal != NULL && principal->jwt != NULL ? principal->jwt->subject : NULL;
}

/* ---- the table; under the lock ---- */

static struct td_principal *jwts_find(const struct td_auth *auth, const uint8_t *hash)
{
	const struct jwts_entry *entry = auth->jwts.by_key.count > 0
						 ? ps_pid_table_find(&auth->jwts.by_key,
							   rt_bytes_of(hash, PR_TOKEN_HASH_BYTES))
						 : NULL;
	return entry != NULL ? entry->principal : NULL;
}

static struct td_principal *jwts_put(struct td_auth *auth, const Troupe__Access__Token *token)
{
	auth->jwts.by_key.entry_size = sizeof(struct jwts_entry);
	struct jwts_entry *entry = ps_pid_table_put(
		&auth->jwts.by_key, rt_bytes_of(token->hash.data, token->hash.len));
	entry->principal = td_principal_new(auth, token, &auth->jwts.newest);
	return entry->principal;
}

/* The principal's name is stored where no erasure reaches, such as in the field `by` of events. So
 * it has only a hash of the subject. No name of a token has a '#'. */
static struct td_principal *jwts_add(
	struct td_auth *auth, struct rt_bytes text, struct td_grant *grant)
{
	uint8_t hash[PR_TOKEN_HASH_BYTES];
	char name[PR_BY_MAX];
	Troupe__Access__Token token = TROUPE__ACCESS__TOKEN__INIT;
	pr_sha256(rt_bytes_str(grant->subject), hash);
	const int size = snprintf(
		name, sizeof(name), "%.*s#", (int)strcspn(grant->subject, "/"), grant->subject);
	*rt_put_hex(name + size, rt_bytes_of(hash, NAME_HASH_BYTES)) = '\0';
	token.name = name;
	token.hash = (ProtobufCBinaryData){sizeof(hash), hash};
	struct td_principal *account = jwts_find(auth, hash);
	account = account != NULL ? account : jwts_put(auth, &token);
	account->refs++;

	pr_sha256(text, hash);
	token.rights = grant->permissions;
	token.n_rights = grant->permission_count;
	token.expires_ms = grant->expires_ms;
	struct td_principal *principal = jwts_put(auth, &token);
	principal->account = account;
	principal->rate = grant->rate;
	principal->calls_max = grant->calls;
	principal->readers_max = grant->readers;
	principal->jwt = RT_MUST(malloc(sizeof(struct td_jwt) + text.size));
	*principal->jwt = (struct td_jwt){.issuer = grant->issuer,
		.key = grant->key,
		.used_ms = rt_clock_now_ms(),
		.metadata = rt_bytes_str(RT_MUST(
			rt_text_format("{\"" PR_METADATA_SUBJECT "\":\"%s\"}", grant->subject))),
		.size = text.size};
	memcpy(principal->jwt->subject, grant->subject, sizeof(grant->subject));
	rt_bytes_put(principal->jwt->text, text);
	return principal;
}

/* A connection stays charged to an account after its JWT is gone. */
static bool jwts_is_held(const struct td_principal *principal)
{
	bool held = principal->refs > 0;
	for (enum td_share share = 0; !held && share < TD_SHARES; share++) {
		held = principal->shares[share] > 0;
	}
	return held;
}

void td_jwts_tick(struct td_auth *auth, uint64_t now_ms)
{
	const uint64_t wall_ms = rt_clock_wall_ms();
	struct td_principal *principal;
	size_t kept = 0;
	for (struct td_principal **at = &auth->jwts.newest; (principal = *at) != NULL;) {
		const struct td_jwt *jwt = principal->jwt;
		td_principal_expire(principal, wall_ms);
		if (jwt != NULL && !td_issuer_has_key(jwt->issuer, jwt->key)) {
			principal->validity = TD_REVOKED;
		}
		if ((jwt != NULL && principal->validity == TD_VALID &&
			    now_ms < jwt->used_ms + IDLE_MS && kept++ < IDLE_MAX) ||
			jwts_is_held(principal)) {
			at = &principal->older;
			continue;
		}
		if (jwts_find(auth, principal->token->hash.data) == principal) {
			ps_pid_table_remove(&auth->jwts.by_key,
				rt_bytes_of(principal->token->hash.data, PR_TOKEN_HASH_BYTES));
		}
		principal->account->refs -= jwt != NULL;
		*at = principal->older;
		td_principal_free(principal);
	}
}

/* ---- identifying the caller ---- */

/* Compares in constant time, because a proxy sends many callers' JWTs over one connection. */
static bool jwts_is_valid_for(const struct td_principal *principal, struct rt_bytes text)
{
	if (principal == NULL || principal->jwt == NULL || principal->jwt->size != text.size ||
		atomic_load_explicit(&principal->validity, memory_order_relaxed) != TD_VALID) {
		return false;
	}
	const uint8_t *own = principal->jwt->text;
	const size_t last = text.size - sizeof(uint64_t);
	uint64_t differs = rt_hash_word(own + last) ^ rt_hash_word(text.data + last);
	for (size_t i = 0; i < last; i += sizeof(uint64_t)) {
		differs |= rt_hash_word(own + i) ^ rt_hash_word(text.data + i);
	}
	return differs == 0;
}

/* Returns the cached principal with a reference, or NULL. */
static struct td_principal *jwts_look_up(struct td_auth *auth, struct rt_bytes text)
{
	uint8_t hash[PR_TOKEN_HASH_BYTES];
	pr_sha256(text, hash);
	uv_mutex_lock(&auth->thread.lock);
	struct td_principal *principal = jwts_find(auth, hash);
	principal = jwts_is_valid_for(principal, text) ? jwts_retain(principal) : NULL;
	if (principal != NULL) {
		principal->jwt->used_ms = rt_clock_now_ms();
	}
	uv_mutex_unlock(&auth->thread.lock);
	return principal;
}

static enum td_auth_result jwts_verify(struct td_auth *auth, struct td_auth_state *auth_state,
	struct rt_bytes text, bool waited, struct td_caller *out, struct pr_answer *refusal)
{
	struct td_grant grant;
	const char *why;
	const enum td_jwt_result result = td_jwt_verify(auth->options.issuers, text, &grant, &why);
	if (result == TD_JWT_VALID) {
		uv_mutex_lock(&auth->thread.lock);
		out->principal = jwts_retain(jwts_add(auth, text, &grant));
		uv_mutex_unlock(&auth->thread.lock);
	}
	td_grant_done(&grant);
	/* Where tokens are optional, a foreign JWT may be meant for the application's routes. */
	if (result == TD_JWT_VALID || (result == TD_JWT_FOREIGN && !auth->options.required)) {
		return TD_AUTH_OK;
	}
	if (result == TD_JWT_UNVERIFIED || result == TD_JWT_UNAVAILABLE) {
		auth_state->awaited = grant.issuer;
		if (!waited) {
			return TD_AUTH_PENDING;
		}
	}
	*refusal = (struct pr_answer){.error = rt_bytes_str(why),
		.retry_after_ms = result == TD_JWT_UNAVAILABLE ? RETRY_MS : 0,
		.code = result == TD_JWT_UNAVAILABLE ? TROUPE__CODE__CODE_UNAVAILABLE
			: result == TD_JWT_NO_RULE   ? TROUPE__CODE__CODE_FORBIDDEN
						     : TROUPE__CODE__CODE_UNAUTHENTICATED};
	return TD_AUTH_DENIED;
}

enum td_auth_result td_jwts_identify(struct td_auth *auth, struct td_auth_state *auth_state,
	struct rt_bytes jwt, bool waited, struct td_caller *out, struct pr_answer *refusal)
{
	if (jwts_is_valid_for(auth_state->jwt, jwt)) {
		out->principal = jwts_retain(auth_state->jwt);
		return TD_AUTH_OK;
	}
	out->principal = jwt.size <= PR_JWT_MAX ? jwts_look_up(auth, jwt) : NULL;
	const enum td_auth_result result =
		out->principal != NULL ? TD_AUTH_OK
				       : jwts_verify(auth, auth_state, jwt, waited, out, refusal);
	jwts_release(&auth_state->jwt);
	auth_state->jwt = auth_state->closed ? NULL : jwts_retain(out->principal);
	return result;
}
