/* The guard's life and its thread. Tokens are asked for, not followed: a question is answered by
 * whoever leads now and says "nothing new" in a few bytes, while a long poll would wait at a leader
 * that stands still. A node where nobody shows a token never asks. */
#include <pthread.h>
#include <troupe/client.h>

#include "actors/contract/registry.h"
#include "cmd/trouped/auth/auth_core.h"
#include "proto/guard.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/log.h"

#define READ_EVERY_MS 250u
#define READ_GAP_MS   10u /* however many ask for one */
#define STOP_MS       1000u

/* ---- reading the tokens ---- */

static void guard_warn(struct td_guard *guard, const struct pr_answer *answer)
{
	if (!guard->tokens.warned) {
		rt_log(RT_LOG_WARN, "guard", "the cluster's tokens cannot be read, so %s: %.*s",
			guard->tokens.loaded ? "those that were known last count" : "none is taken",
			(int)answer->error.size,
			answer->error.size > 0 ? (const char *)answer->error.data : "");
	}
	guard->tokens.warned = true;
}

/* False: it does not say which tokens there are. */
static bool guard_take_tokens(struct td_guard *guard, const struct pr_answer *answer)
{
	const Troupe__Access__Tokens none = TROUPE__ACCESS__TOKENS__INIT;
	const size_t words = sizeof(AC_NO_TYPE) - 1;
	if (answer->code == TROUPE__CODE__CODE_NOT_FOUND) {
		/* Under a coordinator of a release without tokens none is added or revoked. */
		if (answer->error.size < words ||
			memcmp(answer->error.data, AC_NO_TYPE, words) != 0) {
			td_holders_set(guard, &none);
		}
		return true;
	}
	if (answer->code == TROUPE__CODE__CODE_UNAUTHENTICATED ||
		answer->code == TROUPE__CODE__CODE_FORBIDDEN) {
		/* This node will not hear of revocations any more. */
		td_holders_set(guard, &none);
		guard->tokens.loaded = false;
		guard_warn(guard, answer);
		return false;
	}
	Troupe__Access__Tokens *tokens =
		answer->code == TROUPE__CODE__CODE_OK
			? pr_guard_unpack_own(
				  &troupe__access__tokens__descriptor, NULL, answer->payload)
			: NULL;
	if (tokens == NULL) {
		if (guard->tokens.loaded) {
			guard_warn(guard, answer);
		}
		return false;
	}
	td_holders_set(guard, tokens);
	troupe__access__tokens__free_unpacked(tokens, NULL);
	return true;
}

/* Returns when there is more to do. */
static uint64_t guard_read(struct td_guard *guard, uint64_t now_ms)
{
	struct td_errand *errand = &guard->reading;
	if (errand->state == TD_ERRAND_BACK) {
		guard->tokens.sure = guard_take_tokens(guard, &errand->call.out);
		guard->tokens.loaded |= guard->tokens.sure;
		guard->tokens.warned &= !guard->tokens.sure;
		guard->tokens.ended = guard->tokens.begun;
		td_errand_drop(errand);
	}
	bool wanted = guard->tokens.wanted > guard->tokens.begun;
	uint64_t due_ms = guard->tokens.begun_ms + (wanted ? READ_GAP_MS : READ_EVERY_MS);
	if (errand->state == TD_ERRAND_AWAY || now_ms < due_ms) {
		return errand->state == TD_ERRAND_AWAY ? UINT64_MAX : due_ms;
	}
	Troupe__Access__Table table = TROUPE__ACCESS__TABLE__INIT;
	table.version = guard->tokens.version;
	guard->tokens.begun++;
	guard->tokens.begun_ms = now_ms;
	td_errand_load(errand, &table.base);
	td_errand_send(errand, TROUPE__KIND__KIND_QUERY, AC_TOKENS_TYPE, AC_TOKENS_ID, "Table");
	return UINT64_MAX;
}

/* ---- the thread ---- */

static uint64_t guard_earlier(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* Something has happened while the lock was left. */
static bool guard_has_news(const struct td_guard *guard, uint64_t wanted)
{
	return guard->reading.state == TD_ERRAND_BACK || guard->noting.state == TD_ERRAND_BACK ||
	       guard->tokens.wanted != wanted;
}

static void guard_run(void *arg)
{
	struct td_guard *guard = arg;
	uint64_t end_ms = UINT64_MAX;
	uint64_t tended_ms = 0;
	uint64_t version = 0;
	pthread_setname_np(pthread_self(), "guard");
	uv_mutex_lock(&guard->lock);
	while (!guard->active && !guard->stopping) {
		uv_cond_wait(&guard->news, &guard->lock);
	}
	while (guard->active) {
		uint64_t now_ms = rt_clock_now_ms();
		uint64_t wanted = guard->tokens.wanted;
		end_ms = guard->stopping ? guard_earlier(end_ms, now_ms + STOP_MS) : end_ms;
		uint64_t next_ms = guard->stopping ? end_ms : guard_read(guard, now_ms);
		if (version != guard->version || now_ms >= tended_ms + READ_EVERY_MS ||
			guard->stopping) {
			version = guard->version;
			tended_ms = now_ms;
			td_holders_tend(guard, now_ms);
			td_readers_end(guard);
		}
		next_ms = guard_earlier(next_ms, td_doubts_release(guard, now_ms));
		next_ms = guard_earlier(next_ms, tended_ms + READ_EVERY_MS);
		bool unwritten = td_notes_tend(guard, now_ms);
		if (guard->stopping &&
			((!unwritten && guard->telling.payload.data == NULL) || now_ms >= end_ms)) {
			break;
		}
		if (next_ms > now_ms && (guard->stopping || !guard_has_news(guard, wanted))) {
			(void)uv_cond_timedwait(
				&guard->news, &guard->lock, (next_ms - now_ms) * RT_NS_PER_MS);
		}
	}
	guard->stopped = true;
	(void)td_doubts_release(guard, 0);
	uv_mutex_unlock(&guard->lock);
}

/* ---- life ---- */

static struct td_holder *guard_local(struct td_guard *guard)
{
	char name[] = AC_TOKEN_LOCAL;
	char role[] = "admin";
	char *rights[] = {role};
	Troupe__Access__Token token = TROUPE__ACCESS__TOKEN__INIT;
	token.name = name;
	token.rights = rights;
	token.n_rights = 1;
	return td_holder_new(guard, &token);
}

rt_err td_guard_open(
	const struct td_guard_options *options, struct td_guard **out, struct rt_errinfo *info)
{
	struct troupe_client *elsewhere = NULL;
	char why[300] = "";
	if (options->ask == NULL) {
		const struct troupe_client_options nodes = {.url = options->elsewhere};
		elsewhere = troupe_client_open(&nodes, why, sizeof(why));
		if (elsewhere == NULL) {
			return rt_errinfo_set(info, RT_E_INVAL, "feed: %s", why);
		}
	}
	struct td_guard *guard = RT_MUST(calloc(1, sizeof(*guard)));
	guard->options = *options;
	guard->options.node = RT_MUST(strdup(options->node));
	guard->elsewhere = elsewhere;
	guard->local = guard_local(guard);
	guard->active = options->required;
	guard->version = 1;
	guard->reading.guard = guard->telling.guard = guard->noting.guard = guard;
	bool made = uv_random(NULL, NULL, &guard->salt, sizeof(guard->salt), 0, NULL) == 0 &&
		    uv_mutex_init(&guard->lock) == 0 && uv_cond_init(&guard->news) == 0 &&
		    uv_thread_create(&guard->thread, guard_run, guard) == 0;
	RT_ASSERT(made);
	*out = guard;
	return RT_OK;
}

void td_guard_stop(struct td_guard *guard)
{
	if (guard == NULL) {
		return;
	}
	uv_mutex_lock(&guard->lock);
	bool first = !guard->stopping;
	guard->stopping = true;
	uv_cond_signal(&guard->news);
	uv_mutex_unlock(&guard->lock);
	if (first) {
		uv_thread_join(&guard->thread);
	}
}

void td_guard_free(struct td_guard *guard)
{
	if (guard == NULL) {
		return;
	}
	td_guard_stop(guard);
	troupe_client_close(guard->elsewhere);
	td_notes_free(guard);
	td_errand_drop(&guard->reading);
	td_errand_drop(&guard->telling);
	td_errand_drop(&guard->noting);
	td_holders_free(guard);
	uv_cond_destroy(&guard->news);
	uv_mutex_destroy(&guard->lock);
	free((void *)(uintptr_t)guard->options.node);
	free(guard);
}

bool td_guard_required(const struct td_guard *guard)
{
	return guard != NULL && guard->options.required;
}

bool td_guard_ready(struct td_guard *guard)
{
	if (!td_guard_required(guard)) {
		return true;
	}
	uv_mutex_lock(&guard->lock);
	bool loaded = guard->tokens.loaded;
	uv_mutex_unlock(&guard->lock);
	return loaded;
}
