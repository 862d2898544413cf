/* client.c - opens and closes a client, accepts calls, and runs the clock thread. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <troupe/client.h>

#include "proto/client/monotonic.h"
#include "proto/client/relay.h"
#include "proto/client/requests.h"
#include "proto/client/thread.h"
#include "proto/metadata.h"
#include "proto/shard_offsets.h"
#include "proto/utf8.h"
#include "runtime/base/random.h"

#define DRAIN_MS 250u

/* ---- the clock thread ---- */

/* Runs the clock thread, which sleeps while no call is outstanding. nng's timers are not used: nng
 * 1.5.2 spins for the rest of the millisecond after each sleep, which costs a third of the client's
 * CPU time. */
static void *keep_time(void *arg)
{
	struct troupe_client *client = arg;
	pthread_mutex_lock(&client->lock);
	while (!client->clock_stop) {
		client->ticking = client->wheel.count > 0;
		if (!client->ticking) {
			pthread_cond_wait(&client->clock_wake, &client->lock);
			continue;
		}
		pr_wait_ms(&client->clock_wake, &client->lock, PR_WHEEL_TICK_MS);
		pr_client_tick(client);
	}
	pthread_mutex_unlock(&client->lock);
	return NULL;
}

static void client_pump(void *arg)
{
	struct troupe_client *client = arg;
	struct pr_deferred deferred = {0};
	pthread_mutex_lock(&client->lock);
	pr_client_pump(client, &deferred);
	pr_client_unlock(client, &deferred);
}

static void client_kicked(void *arg)
{
	struct troupe_client *client = arg;
	atomic_store(&client->kicked, false);
	client_pump(client);
}

/* Schedules client_pump on an aio. This function runs inside nng, so it must take no lock. */
static void wake_up(void *arg)
{
	struct troupe_client *client = arg;
	if (!atomic_exchange(&client->kicked, true)) {
		nng_sleep_aio(0, client->kick);
	}
}

/* ---- life cycle ---- */

static int client_open(struct troupe_client *client, const struct troupe_client_options *options)
{
	uint64_t seeds[3];
	if (getrandom(seeds, sizeof(seeds), 0) != (ssize_t)sizeof(seeds)) {
		return NNG_ENOENT;
	}
	client->id_salt[0] = seeds[0];
	client->id_salt[1] = seeds[1];
	client->random = seeds[2];
	client->request_count = options->in_flight == 0 ? 2 : options->in_flight;
	client->request_count =
		client->request_count < PR_REQUESTS_MAX ? client->request_count : PR_REQUESTS_MAX;
	client->batch = options->batch == 0 ? 128 : options->batch;
	client->batch = client->batch < PR_CALLS_MAX ? client->batch : PR_CALLS_MAX;
	client->queue_max = options->queue == 0 ? 65536 : options->queue;
	client->timeout_ms = options->timeout_ms == 0 ? 10000 : options->timeout_ms;
	client->wheel.tick = pr_now_ms() / PR_WHEEL_TICK_MS;
	client->nodes.lock = &client->lock;
	client->nodes.wake = wake_up;
	client->nodes.pump = client_pump;
	client->nodes.arg = client;
	client->clock_started = pr_thread_start(&client->clock, "troupe:clock", keep_time, client);
	int result = client->clock_started ? nng_aio_alloc(&client->kick, client_kicked, client)
					   : NNG_ENOMEM;
	if (result != 0) {
		return result;
	}
	return pr_client_open_requests(client);
}

static bool client_connect(struct troupe_client *client, const char *urls,
	const struct troupe_credentials *given, struct rt_errinfo *info)
{
	const struct troupe_credentials read = {
		.token = client->token.text, .ca = given != NULL ? given->ca : NULL};
	if (pr_token_source_init(&client->token, given != NULL ? given->token : NULL, info) !=
		RT_OK) {
		return false;
	}
	pr_routes_init(&client->routes, &client->nodes, read.token, read.ca);
	return pr_nodes_open(&client->nodes, urls, &read, client->random, info) == RT_OK;
}

struct troupe_client *troupe_client_open_with(const struct troupe_client_options *options,
	const struct troupe_credentials *credentials, char *error, size_t error_size)
{
	struct rt_errinfo info = {.text = "open: no URL is given in the options"};
	struct troupe_client *client = NULL;
	if (options != NULL && options->url != NULL) {
		(void)rt_errinfo_set(&info, RT_E_NOMEM, "open: out of memory");
		client = calloc(1, sizeof(*client));
	}
	if (client != NULL) {
		pr_wait_init(&client->lock, &client->clock_wake);
		int result = client_open(client, options);
		if (result != 0) {
			(void)rt_errinfo_set(&info, RT_E_NOMEM, "open: %s", nng_strerror(result));
		} else if (client_connect(client, options->url, credentials, &info)) {
			return client;
		}
		troupe_client_close(client);
	}
	if (error != NULL && error_size > 0) {
		snprintf(error, error_size, "%s", info.text);
	}
	return NULL;
}

struct troupe_client *troupe_client_open(
	const struct troupe_client_options *options, char *error, size_t error_size)
{
	return troupe_client_open_with(options, NULL, error, error_size);
}

/* Returns true if a response is still expected on a live connection. If `lingers` is true, only
 * requests on nng sockets count, because such a socket must not be closed while a response arrives.
 * Otherwise all requests count except long polls. The caller holds the client's lock. */
static bool is_owed(const struct troupe_client *client, bool lingers)
{
	bool owed = false;
	for (const struct pr_request *request = client->all_requests; request != NULL;
		request = request->next) {
		owed = owed ||
		       (request->state != PR_REQUEST_IDLE &&
			       (lingers ? request->node->connection == NULL : !request->slow) &&
			       pr_node_connected(request->node));
	}
	return owed;
}

/* Waits briefly for the responses to requests that are in flight. */
static void client_drain(struct troupe_client *client)
{
	for (uint32_t waited_ms = 0; waited_ms < DRAIN_MS; waited_ms += 2) {
		pthread_mutex_lock(&client->lock);
		bool busy = is_owed(client, false);
		pthread_mutex_unlock(&client->lock);
		if (!busy) {
			break;
		}
		nng_msleep(2);
	}
}

/* Returns true if a thread is delivering responses, and so may still requeue calls for a retry.
 * Needs the lock. */
static bool is_delivering(const struct troupe_client *client)
{
	bool any = false;
	for (const struct pr_request *request = client->all_requests; request != NULL;
		request = request->next) {
		any = any || request->state == PR_REQUEST_DELIVERING;
	}
	return any;
}

/* Ends all remaining calls with TROUPE_E_CLOSED, and waits for running callbacks. No callback runs
 * afterwards. The clock thread must have stopped. */
static void client_answer_all(struct troupe_client *client)
{
	pthread_mutex_lock(&client->lock);
	while (client->wheel.count > 0 || is_delivering(client)) {
		struct pr_pending *pending = pr_wheel_any(&client->wheel);
		if (pending == NULL) {
			pthread_cond_wait(&client->clock_wake, &client->lock);
			continue;
		}
		pr_client_withdraw(client, pending);
		pthread_mutex_unlock(&client->lock);
		pr_pending_finish_own(pending, TROUPE_E_CLOSED, "the client was closed");
		pthread_mutex_lock(&client->lock);
	}
	pthread_mutex_unlock(&client->lock);
}

/* Frees the client, which may be only partly opened. nng_aio_stop waits for a running callback. */
static void client_end(struct troupe_client *client)
{
	nng_aio_stop(client->kick); /* nng accepts NULL here, and in nng_aio_free */
	pr_nodes_stop(&client->nodes);
	for (const struct pr_request *request = client->all_requests; request != NULL;
		request = request->next) {
		nng_aio_stop(request->aio);
		nng_aio_free(request->aio);
	}
	/* Close the sockets only after the aios are freed. Otherwise nng 1.5.2 may free a socket
	 * that is still used by a thread leaving nng_ctx_send, or by nng's own thread that expires
	 * an aio. Only nng_aio_free waits for the latter. */
	pr_nodes_close(&client->nodes);
	/* Free `kick` after the sockets, because closing a socket may still schedule that aio. */
	nng_aio_free(client->kick);
	for (const struct pr_request *request = client->all_requests; request != NULL;
		request = request->next) {
		free(request->calls);
	}
	for (uint32_t i = 0; i < client->routes.count; i++) {
		free(client->routes.all[i]->requests);
		free(client->routes.all[i]);
	}
	pthread_cond_destroy(&client->clock_wake);
	pthread_mutex_destroy(&client->lock);
	explicit_bzero(&client->token, sizeof(client->token));
	explicit_bzero(client->routes.ping, sizeof(client->routes.ping));
	free(client);
}

static void *client_linger(void *arg)
{
	struct troupe_client *client = arg;
	pthread_mutex_lock(&client->lock);
	while (is_owed(client, true)) {
		pthread_cond_wait(&client->clock_wake, &client->lock);
	}
	for (uint64_t now_ms; (now_ms = pr_now_ms()) < client->late_until_ms;) {
		pr_wait_ms(&client->clock_wake, &client->lock, client->late_until_ms - now_ms);
	}
	pthread_mutex_unlock(&client->lock);
	client_end(client);
	return NULL;
}

/* If libnng 1.5.2 closes a connection while a message is arriving, it may wait forever for the rest
 * of the message: it starts the next read on an aio that rejects the read (tcptran_pipe_recv_cb and
 * ipc_pipe_recv_cb). So if a response is still expected, a detached thread closes the connection
 * once the response has arrived or is overdue. That includes pings, and calls that have timed out,
 * because the node responds at about the moment when the client gives up. */
void troupe_client_close(struct troupe_client *client)
{
	if (client == NULL) {
		return;
	}
	pthread_mutex_lock(&client->lock);
	client->closing = true;
	pthread_mutex_unlock(&client->lock);
	client_drain(client);
	/* Wait for the threads that have released the lock in pr_client_unlock and are still inside
	 * an nng call. After this loop no thread starts an asynchronous nng operation. */
	while (atomic_load_explicit(&client->launching, memory_order_acquire) != 0) {
		nng_msleep(1);
	}
	if (client->clock_started) {
		pr_thread_stop(
			client->clock, &client->lock, &client->clock_wake, &client->clock_stop);
	}
	client_answer_all(client);
	pthread_mutex_lock(&client->lock);
	if (pr_nodes_owe_ping(&client->nodes)) {
		pr_client_expect_late(client, pr_now_ms());
	}
	bool owed = is_owed(client, true) || pr_now_ms() < client->late_until_ms;
	pthread_mutex_unlock(&client->lock);
	pthread_t thread;
	if (!owed || !pr_thread_start(&thread, "troupe:end", client_linger, client)) {
		client_end(client);
	} else {
		pthread_detach(thread);
	}
}

static void client_make_id(struct troupe_client *client, uint64_t id[2])
{
	uint64_t count = atomic_fetch_add_explicit(&client->ids, 1, memory_order_relaxed);
	uint64_t seed = client->id_salt[1] + count;
	id[0] = client->id_salt[0];
	id[1] = rt_random_splitmix(&seed); /* a bijection, so ids never repeat */
}

static int client_accept(struct troupe_client *client, struct pr_pending *pending,
	uint32_t timeout_ms, troupe_answer_fn *done, void *arg)
{
	if (pending == NULL) {
		return TROUPE_BUSY;
	}
	pending->done = done;
	pending->arg = arg;
	pending->deadline_ms = pr_now_ms() + (timeout_ms != 0 ? timeout_ms : client->timeout_ms);

	struct pr_deferred deferred = {0};
	pthread_mutex_lock(&client->lock);
	if (client->closing || client->wheel.count - client->in_flight >= client->queue_max) {
		int code = client->closing ? TROUPE_E_CLOSED : TROUPE_BUSY;
		pthread_mutex_unlock(&client->lock);
		free(pending);
		return code;
	}
	pr_routes_choose(&client->routes, pending);
	pr_client_enqueue(client, pending);
	if (!pr_client_in_callback(client)) {
		pr_client_pump(client, &deferred);
	}
	pr_client_unlock(client, &deferred);
	return TROUPE_OK;
}

bool troupe_client_trace(struct troupe_client *client, const char *traceparent)
{
	return pr_trace_read(rt_bytes_str(traceparent != NULL ? traceparent : ""), &client->trace);
}

int troupe_client_submit(struct troupe_client *client, const struct troupe_call *call,
	troupe_answer_fn *done, void *arg)
{
	return troupe_client_submit_traced(client, call, NULL, done, arg);
}

int troupe_client_submit_traced(struct troupe_client *client, const struct troupe_call *call,
	const char *traceparent, troupe_answer_fn *done, void *arg)
{
	return troupe_client_submit_with(
		client, call, &(struct troupe_context){.traceparent = traceparent}, done, arg);
}

int troupe_client_submit_with(struct troupe_client *client, const struct troupe_call *call,
	const struct troupe_context *context, troupe_answer_fn *done, void *arg)
{
	const char *traceparent = context != NULL ? context->traceparent : NULL;
	uint8_t room[PR_METADATA_BYTES];
	struct rt_bytes metadata = {0};
	struct pr_trace own = {0};
	bool named = traceparent != NULL && pr_trace_read(rt_bytes_str(traceparent), &own);
	uint64_t id[2];
	int code = pr_pending_check(call);
	if (code == TROUPE_OK && context != NULL && context->metadata != NULL) {
		metadata = pr_metadata_encode(context->metadata, room);
		code = pr_pending_check_metadata(call, metadata, NULL);
	}
	if (code != TROUPE_OK) {
		return code;
	}
	client_make_id(client, id);
	struct pr_pending *pending =
		pr_pending_new(call, named ? &own : &client->trace, metadata, id);
	if (pending != NULL) {
		pending->hash = pr_routes_hash(call);
	}
	return client_accept(client, pending, call->timeout_ms, done, arg);
}

static void client_relay(struct troupe_client *client, const struct pr_call *call, bool may_wait,
	uint32_t timeout_ms, troupe_answer_fn *done, void *arg)
{
	uint64_t id[2];
	struct troupe_answer own = {.error = "the client's queue is full, or the client is closed"};
	/* Reject an invalid call here, because the node would reject the whole batch that contains
	 * it. */
	if (!pr_utf8_valid(call->type) || !pr_utf8_valid(call->id) || !pr_utf8_valid(call->name)) {
		own.code = TROUPE_BAD_REQUEST;
		own.error = "type, id and name must be UTF-8";
	} else if (pr_call_size(call) - call->metadata.size >
		   PR_PAYLOAD_MAX + PR_SHARD_OFFSETS_BYTES) {
		own.code = TROUPE_TOO_LARGE;
		own.error = "the call is over the limit of 256 KiB";
	} else {
		client_make_id(client, id);
		struct pr_pending *pending = pr_pending_of(*call, id);
		if (pending != NULL && !may_wait) {
			pending->slow = false;
		}
		own.code = client_accept(client, pending, timeout_ms, done, arg);
	}
	if (own.code != TROUPE_OK) {
		done(arg, &own);
	}
}

void pr_client_relay(struct troupe_client *client, const struct pr_call *call, uint32_t timeout_ms,
	troupe_answer_fn *done, void *arg)
{
	client_relay(client, call, true, timeout_ms, done, arg);
}

void pr_client_relay_batched(
	struct troupe_client *client, const struct pr_call *call, troupe_answer_fn *done, void *arg)
{
	client_relay(client, call, false, 0, done, arg);
}

void pr_client_trust_error(struct troupe_client *client, char *out, size_t size)
{
	pthread_mutex_lock(&client->lock);
	if (!pr_nodes_error(&client->nodes, out, size)) {
		out[0] = '\0';
	}
	pthread_mutex_unlock(&client->lock);
}
