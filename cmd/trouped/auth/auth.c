/* auth.c - the life cycle of the auth module, and its thread. The thread polls the cluster for the
 * tokens instead of holding a long poll: the current leader responds to each poll, in a few bytes
 * if nothing has changed, whereas a long poll would hang at a stalled leader. A node on which no
 * caller sends a token never polls. */
#include <pthread.h>

#include "actors/catalog/registry.h"
#include "cmd/trouped/auth/auth_core.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define READ_EVERY_MS 250u
#define READ_GAP_MS   10u /* the shortest time between reloads, however many are requested */
#define STOP_MS       1000u

/* ---- reading the tokens ---- */

static void auth_warn(struct td_auth *auth, const struct pr_answer *answer)
{
	if (!auth->tokens.warned) {
		rt_log(RT_LOG_WARN, "auth", "the cluster's tokens cannot be read, so %s: %.*s",
			auth->tokens.loaded ? "this node keeps using its cached tokens"
					    : "this node accepts no token",
			RT_BYTES_ARG(answer->error));
	}
	auth->tokens.warned = true;
}

/* Updates the token cache from a response. Returns false if it does not list the tokens. */
static bool auth_take_tokens(struct td_auth *auth, const struct pr_answer *answer)
{
	const Troupe__Access__Tokens none = TROUPE__ACCESS__TOKENS__INIT;
	if (answer->code == TROUPE__CODE__CODE_NOT_FOUND) {
		/* AC_NO_TYPE means that the meta group's leader runs a Troupe version without
		 * tokens. No token can be added or revoked then, so the cache is kept. */
		if (!rt_bytes_has_prefix(answer->error, AC_NO_TYPE)) {
			td_principals_set(auth, &none);
		}
		return true;
	}
	if (answer->code == TROUPE__CODE__CODE_UNAUTHENTICATED ||
		answer->code == TROUPE__CODE__CODE_FORBIDDEN) {
		/* The cluster refuses to send this node the tokens, so it would miss revocations.
		 * Drop them all. */
		td_principals_set(auth, &none);
		auth->tokens.loaded = false;
		auth_warn(auth, answer);
		return false;
	}
	Troupe__Access__Tokens *tokens =
		answer->code == TROUPE__CODE__CODE_OK
			? pr_validate_unpack_large(
				  &troupe__access__tokens__descriptor, NULL, answer->payload)
			: NULL;
	if (tokens == NULL) {
		if (auth->tokens.loaded) {
			auth_warn(auth, answer);
		}
		return false;
	}
	td_principals_set(auth, tokens);
	troupe__access__tokens__free_unpacked(tokens, NULL);
	return true;
}

/* Advances the polling of the tokens. Returns the time of its next step. */
static uint64_t auth_read(struct td_auth *auth, uint64_t now_ms)
{
	struct td_internal_call *internal = &auth->token_read;
	if (internal->state == TD_INTERNAL_DONE) {
		auth->tokens.sure = auth_take_tokens(auth, &internal->call.out);
		auth->tokens.loaded |= auth->tokens.sure;
		auth->tokens.warned &= !auth->tokens.sure;
		auth->tokens.ended = auth->tokens.begun;
		td_internal_call_drop(internal);
	}
	bool wanted = auth->tokens.wanted > auth->tokens.begun;
	uint64_t due_ms = auth->tokens.begun_ms + (wanted ? READ_GAP_MS : READ_EVERY_MS);
	if (internal->state == TD_INTERNAL_IN_FLIGHT || now_ms < due_ms) {
		return internal->state == TD_INTERNAL_IN_FLIGHT ? UINT64_MAX : due_ms;
	}
	Troupe__Access__Table table = TROUPE__ACCESS__TABLE__INIT;
	table.version = auth->tokens.version;
	auth->tokens.begun++;
	auth->tokens.begun_ms = now_ms;
	td_internal_call_load(internal, &table.base);
	td_internal_call_send(
		internal, TROUPE__KIND__KIND_QUERY, AC_TOKENS_TYPE, AC_TOKENS_ID, "Table");
	return UINT64_MAX;
}

/* ---- the thread ---- */

static uint64_t auth_earlier(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* Returns true if a call completed or a reload was requested while the lock was released. */
static bool auth_has_news(const struct td_auth *auth, uint64_t wanted)
{
	return auth->token_read.state == TD_INTERNAL_DONE ||
	       auth->audit_write.state == TD_INTERNAL_DONE || auth->tokens.wanted != wanted;
}

static void auth_run(void *arg)
{
	struct td_auth *auth = arg;
	uint64_t end_ms = UINT64_MAX;
	uint64_t tended_ms = 0;
	uint64_t version = 0;
	pthread_setname_np(pthread_self(), "auth");
	uv_mutex_lock(&auth->thread.lock);
	while (!auth->active && !auth->thread.stopping) {
		uv_cond_wait(&auth->thread.wake, &auth->thread.lock);
	}
	while (auth->active) {
		uint64_t now_ms = rt_clock_now_ms();
		uint64_t wanted = auth->tokens.wanted;
		end_ms = auth->thread.stopping ? auth_earlier(end_ms, now_ms + STOP_MS) : end_ms;
		uint64_t next_ms = auth->thread.stopping ? end_ms : auth_read(auth, now_ms);
		if (version != auth->version || now_ms >= tended_ms + READ_EVERY_MS ||
			auth->thread.stopping) {
			version = auth->version;
			tended_ms = now_ms;
			td_principals_tick(auth, now_ms);
			td_jwts_tick(auth, now_ms);
			td_readers_end(auth);
		}
		next_ms = auth_earlier(next_ms, td_token_waiters_release(auth, now_ms));
		next_ms = auth_earlier(next_ms, tended_ms + READ_EVERY_MS);
		bool unwritten = td_audit_tick(auth, now_ms);
		if (auth->thread.stopping &&
			((!unwritten && auth->use_report.payload.data == NULL) ||
				now_ms >= end_ms)) {
			break;
		}
		if (next_ms > now_ms && (auth->thread.stopping || !auth_has_news(auth, wanted))) {
			(void)uv_cond_timedwait(&auth->thread.wake, &auth->thread.lock,
				(next_ms - now_ms) * RT_NS_PER_MS);
		}
	}
	auth->stopped = true;
	(void)td_token_waiters_release(auth, 0);
	uv_mutex_unlock(&auth->thread.lock);
}

/* ---- life cycle ---- */

static struct td_principal *auth_local(struct td_auth *auth)
{
	char name[] = AC_TOKEN_LOCAL;
	char role[] = "admin";
	char *rights[] = {role};
	Troupe__Access__Token token = TROUPE__ACCESS__TOKEN__INIT;
	token.name = name;
	token.rights = rights;
	token.n_rights = 1;
	return td_principal_new(auth, &token, &auth->tokens.newest);
}

rt_err td_auth_open(
	const struct td_auth_options *options, struct td_auth **out, struct rt_errinfo *info)
{
	struct td_client client = options->client;
	RT_TRY(td_client_open(&client, info));
	struct td_auth *auth = RT_MUST(calloc(1, sizeof(*auth)));
	auth->options = *options;
	auth->options.node = RT_MUST(strdup(options->node));
	auth->options.client = client;
	auth->local = auth_local(auth);
	auth->active = options->required || options->issuers != NULL;
	auth->version = 1;
	auth->token_read.auth = auth->use_report.auth = auth->audit_write.auth = auth;
	rt_background_init(&auth->thread);
	bool made = uv_random(NULL, NULL, &auth->salt, sizeof(auth->salt), 0, NULL) == 0 &&
		    rt_background_start(&auth->thread, auth_run, auth);
	RT_ASSERT(made);
	td_issuers_start(options->issuers);
	*out = auth;
	return RT_OK;
}

void td_auth_stop(struct td_auth *auth)
{
	if (auth != NULL) {
		td_issuers_stop(auth->options.issuers);
		rt_background_stop(&auth->thread);
	}
}

void td_auth_free(struct td_auth *auth)
{
	if (auth == NULL) {
		return;
	}
	td_auth_stop(auth);
	td_client_close(&auth->options.client);
	td_audit_free(auth);
	td_internal_call_drop(&auth->token_read);
	td_internal_call_drop(&auth->use_report);
	td_internal_call_drop(&auth->audit_write);
	td_principals_free(auth);
	rt_background_done(&auth->thread);
	free((void *)(uintptr_t)auth->options.node);
	free(auth);
}

struct td_issuers *td_auth_issuers(const struct td_auth *auth)
{
	return auth != NULL ? auth->options.issuers : NULL;
}

bool td_auth_required(const struct td_auth *auth)
{
	return auth != NULL && auth->options.required;
}

bool td_auth_ready(struct td_auth *auth)
{
	if (!td_auth_required(auth)) {
		return true;
	}
	uv_mutex_lock(&auth->thread.lock);
	bool loaded = auth->tokens.loaded && !auth->options.bootstraps;
	uv_mutex_unlock(&auth->thread.lock);
	return loaded;
}

void td_auth_end_bootstrap(struct td_auth *auth)
{
	uv_mutex_lock(&auth->thread.lock);
	auth->options.bootstraps = false;
	uv_mutex_unlock(&auth->thread.lock);
}
