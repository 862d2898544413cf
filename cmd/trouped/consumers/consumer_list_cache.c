/* consumer_list_cache.c - sends calls to $consumers, and caches its list of consumers. */
#include <stdlib.h>
#include <string.h>

#include "actors/system/consumer_table.h"
#include "cmd/text.h"
#include "cmd/trouped/consumers/consumers_core.h"
#include "proto/client/monotonic.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define VERB_THREADS 3u
#define REFRESH_MS   1000u  /* the timeout of a refresh */
#define STALE_MS     10000u /* longer than an election, so an election leaves the cache valid */
#define RETRY_MS     100u

/* A call that owns its strings, because it may outlive the thread that waits for it. */
struct request {
	struct ac_call call; /* must be the first member */
	struct td_consumers *consumers;
	uint64_t asked_ms;
	char *id, *name, *json;
	bool refreshes, awaited, answered; /* guarded by consumers->lock */
};

static void request_free(struct request *request)
{
	ac_call_clear(&request->call);
	free(request->id);
	free(request->name);
	free(request->json);
	free(request);
}

/* Returns true if some consumer's state is unknown, because the shard that manages it has not
 * responded. A plain text search of the JSON is safe: it cannot match inside a string value, where
 * the quotes would be escaped. */
static bool cache_has_unknown(struct rt_bytes listing)
{
	static const char unknown[] = "\"state\":\"unknown\"";
	return listing.size > 0 &&
	       memmem(listing.data, listing.size, unknown, sizeof(unknown) - 1) != NULL;
}

/* Caches the response if it lists all consumers. The caller holds the lock. NOT_FOUND counts as an
 * empty list: it comes from a leader of an earlier release, which has no consumer service. */
static void request_keep_listing(const struct request *request)
{
	struct td_consumers *consumers = request->consumers;
	const struct pr_answer *out = &request->call.out;
	if (strcmp(request->name, "List") != 0 || strcmp(request->id, "all") != 0 ||
		request->asked_ms < consumers->asked_ms ||
		(out->code != TROUPE__CODE__CODE_OK && out->code != TROUPE__CODE__CODE_NOT_FOUND)) {
		return;
	}
	if (!cache_has_unknown(out->payload)) {
		rt_bytes_free(consumers->complete);
		consumers->complete = (struct rt_bytes){0};
	} else if (consumers->complete.size == 0 && !cache_has_unknown(consumers->listing)) {
		rt_bytes_free(consumers->complete);
		consumers->complete = rt_bytes_dup(consumers->listing);
		consumers->complete_ms = consumers->asked_ms;
	}
	rt_bytes_free(consumers->listing);
	consumers->listing = rt_bytes_dup(out->payload);
	consumers->asked_ms = request->asked_ms;
	consumers->fed_by = out->node;
}

/* May run on any thread, including a shard thread, so it only copies and does not parse. */
static void consumers_request_done(struct ac_call *call)
{
	struct request *request = (struct request *)call;
	struct td_consumers *consumers = request->consumers;
	pthread_mutex_lock(&consumers->lock);
	request_keep_listing(request);
	consumers->refreshing = consumers->refreshing && !request->refreshes;
	request->answered = true;
	bool awaited = request->awaited;
	if (awaited) {
		pthread_cond_broadcast(&consumers->answered);
	}
	pthread_mutex_unlock(&consumers->lock);
	if (!awaited) {
		request_free(request);
	}
}

static struct request *consumers_request_new(struct td_consumers *consumers, const char *id,
	const char *name, const char *json, uint64_t deadline_ms)
{
	struct request *request = RT_MUST(calloc(1, sizeof(*request)));
	request->consumers = consumers;
	request->asked_ms = rt_clock_now_ms();
	request->id = RT_MUST(strdup(id));
	request->name = RT_MUST(strdup(name));
	request->json = RT_MUST(strdup(json));
	request->call.in =
		(struct pr_call){.kind = strcmp(name, "List") == 0 ? TROUPE__KIND__KIND_QUERY
								   : TROUPE__KIND__KIND_COMMAND,
			.type = rt_bytes_str(AC_CONSUMERS_TYPE),
			.id = rt_bytes_str(request->id),
			.name = rt_bytes_str(request->name),
			.payload = rt_bytes_str(request->json),
			.json = true};
	request->call.deadline_ms = deadline_ms;
	request->call.done = consumers_request_done;
	return request;
}

/* Waits for the response, and moves it into `out`. After a timeout, the request frees itself when
 * its response arrives. */
static void request_await(struct request *request, uint64_t deadline_ms, struct ac_call *out)
{
	struct td_consumers *consumers = request->consumers;
	uint64_t now_ms = 0, call_id = out->out.call_id;
	pthread_mutex_lock(&consumers->lock);
	while (!request->answered && !consumers->stopping &&
		(now_ms = rt_clock_now_ms()) < deadline_ms) {
		pr_wait_ms(
			&consumers->answered, &consumers->lock, (uint32_t)(deadline_ms - now_ms));
	}
	bool answered = request->answered;
	bool changes = request->call.in.kind == TROUPE__KIND__KIND_COMMAND;
	request->awaited = answered;
	pthread_mutex_unlock(&consumers->lock);
	if (answered) {
		request->call.out.command_id = (struct rt_bytes){0};
		ac_call_move_answer(out, &request->call);
		out->out.call_id = call_id;
		request_free(request);
	} else {
		ac_call_fail(out, TROUPE__CODE__CODE_TIMEOUT,
			"the cluster did not respond in time%s",
			changes ? "; troupe projection list shows whether it took effect" : "");
	}
}

void td_consumers_call(struct td_consumers *consumers, const char *id, const char *name,
	const char *json, uint64_t deadline_ms, struct ac_call *out)
{
	struct request *request = consumers_request_new(consumers, id, name, json, deadline_ms);
	request->awaited = true;
	td_client_forward(&consumers->options.client, &request->call);
	request_await(request, deadline_ms, out);
}

void td_consumers_call_views(
	struct td_consumers *consumers, uint64_t deadline_ms, struct ac_call *out)
{
	struct request *request = consumers_request_new(consumers, "", "list", "{}", deadline_ms);
	request->awaited = true;
	request->call.in.kind = TROUPE__KIND__KIND_PROJECTION;
	td_views_submit(consumers->options.views, &request->call);
	request_await(request, deadline_ms, out);
}

/* ---- the cache ---- */

void td_consumers_refresh(struct td_consumers *consumers)
{
	pthread_mutex_lock(&consumers->lock);
	bool asks = !consumers->refreshing && !consumers->stopping;
	consumers->refreshing = consumers->refreshing || asks;
	pthread_mutex_unlock(&consumers->lock);
	if (asks) {
		struct request *request = consumers_request_new(consumers, "all", "List",
			"{\"verb\":\"recent\"}", rt_clock_now_ms() + REFRESH_MS);
		request->refreshes = true;
		td_client_forward(&consumers->options.client, &request->call);
	}
}

static bool cache_is_same_consumer(const json_t *a, const json_t *b)
{
	static const char *const key[] = {
		PR_FIELD(name), PR_FIELD(kind), PR_FIELD(database), PR_FIELD(generation)};
	bool same = true;
	for (size_t i = 0; same && i < sizeof(key) / sizeof(key[0]); i++) {
		same = json_equal(json_object_get(a, key[i]), json_object_get(b, key[i]));
	}
	return same;
}

/* A consumer's state is unknown while the shard that manages it elects a leader. Shows such
 * consumers as the `earlier` list had them. */
static void cache_fill_unknown(json_t *list, const json_t *earlier)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		for (size_t k = 0; k < json_array_size(earlier) &&
				   cmd_text_is(json_array_get(list, i), PR_FIELD(state), "unknown");
			k++) {
			if (cache_is_same_consumer(
				    json_array_get(list, i), json_array_get(earlier, k))) {
				(void)json_array_set(list, i, json_array_get(earlier, k));
			}
		}
	}
}

json_t *td_consumers_of_workers(struct td_consumers *consumers)
{
	pthread_mutex_lock(&consumers->lock);
	const uint64_t now_ms = rt_clock_now_ms(), fed_by = consumers->fed_by;
	const bool stale = now_ms - consumers->asked_ms > STALE_MS;
	const struct rt_bytes listing = rt_bytes_dup(consumers->listing);
	const struct rt_bytes none = {0};
	const struct rt_bytes complete = rt_bytes_dup(
		now_ms - consumers->complete_ms > STALE_MS ? none : consumers->complete);
	pthread_mutex_unlock(&consumers->lock);
	json_t *list = td_consumers_read(listing, fed_by, stale);
	json_t *earlier = td_consumers_read(complete, fed_by, stale);
	cache_fill_unknown(list, earlier);
	json_decref(earlier);
	rt_bytes_free(complete);
	rt_bytes_free(listing);
	return list;
}

json_t *td_consumers_list(struct td_consumers *consumers, const json_t *status)
{
	json_t *list = td_consumers_of_workers(consumers);
	td_consumers_add_own(consumers->options.registry, status, list);
	return list;
}

/* ---- verbs ---- */

void td_consumers_submit(struct td_consumers *consumers, struct ac_call *call)
{
	td_call_pool_submit(consumers->pool, call);
}

void td_consumers_fail_without_views(struct ac_call *call)
{
	ac_call_fail_retry(call, TROUPE__CODE__CODE_UNAVAILABLE, RETRY_MS,
		"this node has the write role only; use a node with the view role "
		"(--roles write,view)");
	call->out.lasting = true;
}

/* ---- life cycle ---- */

rt_err td_consumers_open(const struct td_consumers_options *options, struct td_consumers **out,
	struct rt_errinfo *info)
{
	struct td_consumers *consumers = RT_MUST(calloc(1, sizeof(*consumers)));
	consumers->options = *options;
	pr_wait_init(&consumers->lock, &consumers->answered);
	const struct td_call_pool_options pool = {
		.threads = VERB_THREADS, .serve = td_consumers_serve, .arg = consumers};
	rt_err err = td_call_pool_open(&pool, &consumers->pool, info);
	if (err == RT_OK) {
		err = td_client_open(&consumers->options.client, info);
	}
	if (err != RT_OK) {
		td_consumers_free(consumers);
		return err;
	}
	*out = consumers;
	return RT_OK;
}

void td_consumers_stop(struct td_consumers *consumers)
{
	if (consumers == NULL || consumers->pool == NULL) {
		return;
	}
	pthread_mutex_lock(&consumers->lock);
	consumers->stopping = true;
	pthread_cond_broadcast(&consumers->answered);
	pthread_mutex_unlock(&consumers->lock);
	td_call_pool_stop(consumers->pool);
}

void td_consumers_free(struct td_consumers *consumers)
{
	if (consumers == NULL) {
		return;
	}
	td_consumers_stop(consumers);
	td_call_pool_close(consumers->pool);
	td_client_close(&consumers->options.client);
	rt_bytes_free(consumers->listing);
	rt_bytes_free(consumers->complete);
	pthread_cond_destroy(&consumers->answered);
	pthread_mutex_destroy(&consumers->lock);
	free(consumers);
}
