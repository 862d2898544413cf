/*
 * requests.c - batches waiting calls into requests, delivers the responses, and retries failed
 * calls with backoff.
 */
#include "proto/client/requests.h"

#include <stdlib.h>

#include "proto/client/monotonic.h"
#include "proto/field.h"
#include "proto/validate.h"
#include "proto/wire.h"
#include "runtime/base/backoff.h"
#include "runtime/base/queue.h"
#include "runtime/base/random.h"

#define MESSAGE_SOFT   ((size_t)PR_FRAME_MAX / 2) /* a larger message takes no more calls */
/* Waiting calls are divided among the idle requests (each sends one message at a time) in batches
 * of at least this many calls, unless a request's own limit is lower. */
#define SPREAD_AT      8u
#define BACKOFF_MIN_MS 10u
#define BACKOFF_MAX_MS 1000u
/* nng's timeout of a request is this much longer than its calls' deadlines, so that the client's
 * own timer wheel expires the calls first. */
#define GRACE_MS       100u

/* Extra wait after an attempt's timeout. A node that has forwarded the call waits 0.5 s longer for
 * the other node before it reports the timeout. */
#define ATTEMPT_GRACE_MS 1000u
/* Attempts before BUSY causes a failover. BUSY mostly means load, and other nodes would only
 * forward the same load. */
#define BUSY_TRIES       4u
#define LATE_MS          5000u /* how long after its deadline a response may still arrive */
#define HINTS_MAX        64u

/* The client whose callback this thread is running, or NULL. Calls that a callback submits are only
 * queued. They are sent as one batch once the struct pr_request that delivered the response is idle
 * again. */
static _Thread_local const struct troupe_client *delivering;

bool pr_client_in_callback(const struct troupe_client *client)
{
	return delivering == client;
}

/* ---- sending requests ---- */

/* Encodes request->calls into a new message. Returns false if memory runs out. */
static bool requests_build(
	struct pr_request *request, const struct pr_node *node, size_t capacity, uint64_t now)
{
	uint64_t last = now;
	uint32_t longest = 0;
	const struct rt_bytes token =
		rt_bytes_str(pr_token_source_get(&request->client->token, now));
	capacity += pr_bytes_size(token);
	if (nng_msg_alloc(&request->message, capacity) != 0) {
		return false;
	}
	uint8_t *start = nng_msg_body(request->message);
	uint8_t *at = pr_bytes_put(start, PR_BATCH_TOKEN, token);
	for (uint32_t i = 0; i < request->count; i++) {
		struct pr_pending *pending = request->calls[i];
		uint32_t most = request->slow ? UINT32_MAX
					      : pr_node_attempt_timeout_ms(node, pending->attempts);
		longest = most > longest ? most : longest;
		at = pr_pending_put(at, pending, i, now, most);
		pending->attempts++;
		last = pending->deadline_ms > last ? pending->deadline_ms : last;
	}
	nng_msg_chop(request->message, capacity - (size_t)(at - start));
	request->last_deadline_ms = last;
	request->ticks_left = longest / PR_WHEEL_TICK_MS + ATTEMPT_GRACE_MS / PR_WHEEL_TICK_MS;
	nng_aio_set_timeout(request->aio, (nng_duration)(last - now + GRACE_MS));
	return true;
}

/* Fills an idle request from the queue. Lock held. */
static bool requests_load(struct pr_request *request, struct pr_node *node, struct pr_queue *queue,
	uint32_t most, uint64_t now)
{
	size_t capacity = 0;
	uint32_t count = 0;
	while (queue->count > 0 && count < most && capacity < MESSAGE_SOFT) {
		struct pr_pending *pending = TAILQ_FIRST(&queue->calls);
		pr_queue_remove(queue, pending);
		pending->request = request;
		pending->request_index = count;
		request->calls[count++] = pending;
		capacity += pending->body_size + PR_PENDING_OVERHEAD;
	}
	request->count = request->live = count;
	if (count > 0 && requests_build(request, node, capacity, now)) {
		request->state = PR_REQUEST_SENDING;
		request->node = node;
		request->client->in_flight += count;
		pr_node_request_sent(node, !request->slow);
		return true;
	}
	request->count = request->live = 0;
	for (uint32_t i = 0; i < count; i++) { /* out of memory: the next tick retries */
		request->calls[i]->request = NULL;
		pr_queue_push(queue, request->calls[i]);
	}
	return false;
}

static bool requests_open_context(struct pr_request *request, const struct pr_node *node)
{
	bool *opened = &request->opened[node->index];
	if (!*opened && node->connection == NULL) {
		*opened = nng_ctx_open(&request->contexts[node->index], node->socket) == 0;
	}
	return *opened || node->connection != NULL;
}

/* Spreads waiting calls evenly over the idle requests, so that client and node always have work.
 * Batching by shard, or sending more and smaller messages, was measured and is no faster. */
static void pump_queue(struct pr_queue *queue, struct pr_node *node, struct pr_request *requests,
	uint32_t count, struct pr_deferred *deferred)
{
	uint32_t idle = 0;
	for (uint32_t i = 0; node != NULL && i < count; i++) {
		idle += requests[i].state == PR_REQUEST_IDLE;
	}
	if (idle == 0) {
		return;
	}
	uint64_t now = pr_now_ms();
	uint32_t share = (queue->count + idle - 1) / idle;
	share = share < SPREAD_AT ? SPREAD_AT : share;
	for (uint32_t i = 0; i < count && queue->count > 0; i++) {
		struct pr_request *request = &requests[i];
		uint32_t most = share < request->limit ? share : request->limit;
		if (request->state == PR_REQUEST_IDLE && requests_open_context(request, node) &&
			requests_load(request, node, queue, most, now)) {
			request->go_next = deferred->go;
			deferred->go = request;
		}
	}
}

static bool requests_open_route(struct troupe_client *client, struct pr_route *route);

static void pump_route(
	struct troupe_client *client, struct pr_route *route, struct pr_deferred *deferred)
{
	if (pr_route_usable(route) && requests_open_route(client, route)) {
		pump_queue(&route->queue, &route->node, route->requests, client->request_count,
			deferred);
	} else {
		pr_routes_drop(&client->routes, route, &client->fast);
	}
}

void pr_client_pump(struct troupe_client *client, struct pr_deferred *deferred)
{
	if (client->closing) {
		return;
	}
	if (client->wheel.count > 0 && !client->ticking) {
		client->ticking = deferred->tick = true;
	}
	for (uint32_t i = 0; i < client->routes.count; i++) {
		if (client->routes.all[i]->queue.count > 0) {
			pump_route(client, client->routes.all[i], deferred);
		}
	}
	if (client->fast.count > 0) {
		pump_queue(&client->fast, pr_nodes_pick(&client->nodes, &deferred->actions),
			client->requests, client->request_count, deferred);
	}
	if (client->slow.count > 0) {
		pump_queue(&client->slow, pr_nodes_pick(&client->nodes, &deferred->actions),
			&client->requests[client->request_count], PR_REQUESTS_SLOW, deferred);
	}
}

static struct rt_bytes requests_body(nng_msg *message)
{
	return rt_bytes_of(nng_msg_body(message), nng_msg_len(message));
}

static void requests_send(struct pr_request *request)
{
	const struct pr_node *node = request->node;
	if (node->connection != NULL) {
		node->nodes->tls_ops->send(
			node->connection, &request->exchange, requests_body(request->message));
	} else {
		nng_aio_set_msg(request->aio, request->message);
		nng_ctx_send(request->contexts[node->index], request->aio);
	}
}

static void requests_cancel(struct pr_request *request)
{
	const struct pr_node *node = request->node;
	if (node->connection != NULL) {
		node->nodes->tls_ops->cancel(node->connection, &request->exchange);
	} else {
		nng_aio_cancel(request->aio);
	}
}

/* While the deferred work runs without the lock, the counter `launching` keeps troupe_client_close
 * from freeing the client. The release below pairs with the acquiring load in that function. */
void pr_client_unlock(struct troupe_client *client, struct pr_deferred *deferred)
{
	if (deferred->go == NULL && !deferred->tick && deferred->actions.dial == NULL &&
		deferred->actions.ping == NULL) {
		pthread_mutex_unlock(&client->lock);
		return;
	}
	atomic_fetch_add_explicit(&client->launching, 1, memory_order_relaxed);
	pthread_mutex_unlock(&client->lock);
	while (deferred->go != NULL) {
		struct pr_request *request = deferred->go;
		deferred->go = request->go_next; /* Read it first: the callback may reuse it. */
		requests_send(request);
	}
	pr_node_actions_run(&deferred->actions);
	if (deferred->tick) {
		pthread_cond_signal(&client->clock_wake);
	}
	atomic_fetch_sub_explicit(&client->launching, 1, memory_order_release);
}

/* ---- responses ---- */

/* Lock held. Marks the request idle, and wakes troupe_client_close if that waits for it. */
static void requests_set_idle(struct pr_request *request)
{
	request->state = PR_REQUEST_IDLE;
	request->count = 0;
	if (request->client->closing) {
		pthread_cond_broadcast(&request->client->clock_wake);
	}
}

/* Lock held. Schedules a retry with exponential backoff. Half of the delay is random, so that
 * clients spread out. */
static void back_off(struct troupe_client *client, struct pr_pending *pending, uint32_t at_least_ms)
{
	const uint32_t retries = pending->attempts > 0 ? pending->attempts - 1 : 0;
	uint64_t span = rt_backoff_ms(retries, BACKOFF_MIN_MS, BACKOFF_MAX_MS);
	uint64_t wait = span / 2 + rt_random_splitmix(&client->random) % (span / 2 + 1);
	uint64_t due = pr_now_ms() + (wait > at_least_ms ? wait : at_least_ms);
	pending->request = NULL;
	pr_wheel_add(
		&client->wheel, pending, due < pending->deadline_ms ? due : pending->deadline_ms);
}

static struct pr_queue *queue_of(struct troupe_client *client, const struct pr_pending *pending)
{
	return pending->route != NULL ? &pending->route->queue
	       : pending->slow        ? &client->slow
				      : &client->fast;
}

void pr_client_enqueue(struct troupe_client *client, struct pr_pending *pending)
{
	pending->request = NULL;
	pr_queue_push(queue_of(client, pending), pending);
	pr_wheel_add(&client->wheel, pending, pending->deadline_ms);
}

/* Finishes the call, or adds it to *again for a retry, with due_ms set to the delay that the node
 * asked for. If the node says that it never serves such calls (`lasting`), the call is retried only
 * until it has had as many attempts as there are nodes. */
static void requests_finish_call(const struct pr_request *request, struct pr_pending *pending,
	const struct pr_answer *view, struct pr_pending **again)
{
	bool never = view->lasting && pending->attempts >= request->client->nodes.count;
	if (!pr_may_retry(view->code) || never ||
		(pending->views && view->code == TROUPE_TIMEOUT)) {
		pr_pending_finish_answered(pending, view);
		return;
	}
	pr_pending_refused(pending, view);
	pending->due_ms = view->retry_after_ms;
	pending->next = *again;
	*again = pending;
}

static struct pr_pending *take_call(struct pr_request *request, uint64_t call_id)
{
	if (call_id == 0 || call_id > request->count) {
		return NULL;
	}
	struct pr_pending *pending = request->calls[call_id - 1];
	request->calls[call_id - 1] = NULL;
	return pending;
}

/* The routes found in one response message. Routes beyond HINTS_MAX are dropped, because later
 * responses will name them again. */
struct hints {
	uint32_t count;
	struct {
		uint64_t hash;
		struct rt_bytes route;
	} all[HINTS_MAX];
};

/* Passes each response in the message to its call, and returns the calls to retry. No lock is
 * needed, because only this thread can reach the request's calls now. */
static struct pr_pending *deliver_message(
	struct pr_request *request, struct rt_bytes cursor, struct hints *hints)
{
	struct pr_pending *again = NULL;
	struct pr_answer view;
	struct pr_answer for_all = {.code = TROUPE_E_PROTOCOL,
		.error = rt_bytes_str("the node's message has no response for this call")};
	int got;
	while ((got = pr_answers_next(&cursor, &view)) > 0) {
		struct pr_pending *pending = take_call(request, view.call_id);
		if (pending != NULL && pending->hash != 0 && view.route.size > 0 &&
			!pr_may_retry(view.code) && hints->count < HINTS_MAX) {
			hints->all[hints->count].hash = pending->hash;
			hints->all[hints->count++].route = view.route;
		}
		if (pending != NULL) {
			requests_finish_call(request, pending, &view, &again);
		} else if (view.call_id == 0 && view.code != TROUPE_OK) {
			for_all = view;
		}
	}
	if (got < 0) {
		for_all = (struct pr_answer){.code = TROUPE_E_PROTOCOL,
			.error = rt_bytes_str("the node's message could not be read")};
	}
	for (uint32_t i = 1; i <= request->count; i++) {
		struct pr_pending *pending = take_call(request, i);
		if (pending != NULL) {
			requests_finish_call(request, pending, &for_all, &again);
		}
	}
	return again;
}

/* Lock held. Takes the request's unfinished calls out of the timer wheel. The caller must then
 * finish or requeue them. */
static void requests_unhook(struct pr_request *request)
{
	pr_node_request_ended(request->node, !request->slow);
	for (uint32_t i = 0; i < request->count; i++) {
		if (request->calls[i] != NULL) {
			pr_wheel_remove(&request->client->wheel, request->calls[i]);
			pr_routes_end_attempt(request->calls[i]);
		}
	}
	request->client->in_flight -= request->live;
	request->live = 0;
}

/* Lock held. Schedules the retries. A node that served no call of a message, or keeps rejecting a
 * call, may be partitioned or stopping, so the client fails over. After UNAVAILABLE the first retry
 * goes to the next node without backoff. If the message went directly to a shard leader, any error
 * but BUSY makes the client forget which shards that node leads. */
static void requests_retry(struct pr_request *request, struct pr_pending *again, uint32_t asked,
	struct pr_node_actions *actions)
{
	struct troupe_client *client = request->client;
	bool insists = false, failed = false;
	uint32_t count = 0;
	for (const struct pr_pending *at = again; at != NULL; at = at->next) {
		insists = insists || at->attempts > (at->last_code == TROUPE_BUSY ? BUSY_TRIES : 1);
		failed = failed || at->last_code != TROUPE_BUSY;
		count++;
	}
	if (count > 0 && (insists || count == asked)) {
		pr_nodes_fail_over(&client->nodes, request->node, actions);
	}
	bool others = pr_node_has_others(request->node) && count == asked;
	while (again != NULL) {
		struct pr_pending *pending = again;
		again = pending->next;
		if (others && pending->last_code == TROUPE_UNAVAILABLE && pending->attempts <= 1) {
			pr_client_enqueue(client, pending);
		} else {
			back_off(client, pending, (uint32_t)pending->due_ms);
		}
	}
	if (failed && request->route != NULL) {
		pr_routes_drop(&client->routes, request->route, &client->fast);
	}
}

static void requests_arrived(struct pr_request *request, struct rt_bytes message)
{
	struct troupe_client *client = request->client;
	struct pr_deferred deferred = {0};
	pthread_mutex_lock(&client->lock);
	request->state = PR_REQUEST_DELIVERING;
	uint32_t asked = request->live;
	requests_unhook(request);
	pr_node_heard(request->node);
	pthread_mutex_unlock(&client->lock);

	const struct troupe_client *before = delivering;
	struct hints hints;
	hints.count = 0;
	delivering = client;
	struct pr_pending *again = deliver_message(request, message, &hints);
	delivering = before;

	pthread_mutex_lock(&client->lock);
	requests_retry(request, again, asked, &deferred.actions);
	requests_set_idle(request);
	for (uint32_t i = 0; i < hints.count && !client->closing; i++) {
		pr_routes_learn(
			&client->routes, request->node, hints.all[i].hash, hints.all[i].route);
	}
	if (request->node->connection == NULL) {
		/* Send the waiting calls. A pr_connection does that itself, once it has
		 * delivered all responses that arrived together. */
		pr_client_pump(client, &deferred);
	}
	pr_client_unlock(client, &deferred);
}

void pr_client_expect_late(struct troupe_client *client, uint64_t due_ms)
{
	if (due_ms + LATE_MS > client->late_until_ms) {
		client->late_until_ms = due_ms + LATE_MS;
	}
}

/* Requeues the calls of a message that was not sent or will get no response. After its first
 * failure a call goes to another node at once, if there is one; otherwise it backs off. */
static void requests_failed(struct pr_request *request, bool sent, bool broke)
{
	struct troupe_client *client = request->client;
	struct pr_deferred deferred = {0};
	pthread_mutex_lock(&client->lock);
	requests_unhook(request);
	if (broke) {
		pr_node_broke(request->node);
	} else if (sent && request->node->connection == NULL) {
		pr_client_expect_late(client, request->last_deadline_ms);
	}
	for (uint32_t i = 0; i < request->count; i++) {
		struct pr_pending *pending = request->calls[i];
		if (pending == NULL) {
			continue;
		}
		if (!sent) {
			pending->attempts--;
		} else {
			pending->outcome_known = false;
		}
		if (pr_node_has_others(request->node) && pending->attempts <= 1) {
			pr_client_enqueue(client, pending);
		} else {
			back_off(client, pending, 0);
		}
	}
	if (request->route != NULL) {
		pr_routes_drop(&client->routes, request->route, &client->fast);
	}
	requests_set_idle(request);
	pr_client_pump(client, &deferred);
	pr_client_unlock(client, &deferred);
}

static void requests_receive(struct pr_request *request)
{
	struct troupe_client *client = request->client;
	pthread_mutex_lock(&client->lock);
	request->state = PR_REQUEST_RECEIVING;
	uint64_t now = pr_now_ms();
	uint64_t left = request->last_deadline_ms > now ? request->last_deadline_ms - now : 0;
	pthread_mutex_unlock(&client->lock);
	nng_aio_set_timeout(request->aio, (nng_duration)(left + GRACE_MS));
	nng_ctx_recv(request->contexts[request->node->index], request->aio);
}

static void request_done(void *arg)
{
	struct pr_request *request = arg;
	int result = nng_aio_result(request->aio);
	/* No lock is needed, because only this callback moves a request out of SENDING. */
	bool sending = request->state == PR_REQUEST_SENDING;
	if (result == 0 && sending) {
		requests_receive(request);
	} else if (result == 0) {
		nng_msg *message = nng_aio_get_msg(request->aio);
		requests_arrived(request, requests_body(message));
		nng_msg_free(message);
	} else {
		if (sending) {
			nng_msg_free(nng_aio_get_msg(request->aio));
		}
		requests_failed(request, !sending, result == NNG_ECONNRESET);
	}
}

static void request_exchange_done(void *arg, enum pr_exchange_end end, struct rt_bytes answer)
{
	struct pr_request *request = arg;
	nng_msg_free(request->message);
	if (end == PR_EXCHANGE_ANSWERED) {
		requests_arrived(request, answer);
	} else {
		requests_failed(request, end != PR_EXCHANGE_UNSENT, end == PR_EXCHANGE_BROKE);
	}
}

/* ---- timeouts ---- */

void pr_client_withdraw(struct troupe_client *client, struct pr_pending *pending)
{
	struct pr_request *request = pending->request;
	if (pending->queued) {
		pr_queue_remove(queue_of(client, pending), pending);
	} else if (request != NULL) {
		request->calls[pending->request_index] = NULL;
		request->live--;
		client->in_flight--;
	}
	pr_routes_end_attempt(pending);
}

/* Lock held. Returns the calls that have run out of time, linked by `next`. */
static struct pr_pending *take_expired(struct troupe_client *client, uint64_t now)
{
	struct pr_pending *expired = NULL;
	struct pr_pending *due = pr_wheel_due(&client->wheel, now);
	while (due != NULL) {
		struct pr_pending *pending = due;
		due = pending->next;
		if (now >= pending->deadline_ms) {
			pr_client_withdraw(client, pending);
			pending->next = expired;
			expired = pending;
		} else {
			pr_client_enqueue(client, pending);
		}
	}
	return expired;
}

/* Lock held. Moves the calls that were never sent from the queue to the list `over`, and returns
 * that list. Used when no node can ever be connected. */
static struct pr_pending *take_unsent(
	struct troupe_client *client, struct pr_queue *queue, struct pr_pending *over)
{
	struct pr_pending *pending, *next;
	TAILQ_FOREACH_SAFE (pending, &queue->calls, in_queue, next) {
		if (pending->attempts == 0) {
			pr_client_withdraw(client, pending);
			pr_wheel_remove(&client->wheel, pending);
			pending->next = over;
			over = pending;
		}
	}
	return over;
}

/* Cancels requests whose calls have all ended, or whose node is not going to respond. The caller
 * holds the client's lock. Every clock tick cancels them again, because a cancellation is lost if
 * it comes between the end of a request's send and the start of its receive. */
static void requests_recall(struct troupe_client *client, struct pr_node_actions *actions)
{
	for (struct pr_request *request = client->all_requests; request != NULL;
		request = request->next) {
		if (request->state != PR_REQUEST_SENDING &&
			request->state != PR_REQUEST_RECEIVING) {
			continue;
		}
		if (request->live == 0 && (request->state == PR_REQUEST_RECEIVING ||
						  request->node->connection != NULL)) {
			requests_cancel(request);
		}
		if (!pr_node_has_others(request->node)) {
			continue;
		}
		request->ticks_left -= request->ticks_left > 0;
		if (request->ticks_left == 0) {
			pr_nodes_fail_over(&client->nodes, request->node, actions);
		}
		if (request->ticks_left == 0 || request->node->silent ||
			(request->state == PR_REQUEST_SENDING &&
				!pr_node_connected(request->node))) {
			requests_cancel(request);
		}
	}
}

void pr_client_tick(struct troupe_client *client)
{
	struct pr_deferred deferred = {0};
	struct pr_pending *expired = NULL;
	char connect_error[RT_ERRINFO_TEXT] = "";
	if (!client->closing) {
		uint64_t now = pr_now_ms();
		expired = take_expired(client, now);
		if (pr_nodes_error(&client->nodes, connect_error, sizeof(connect_error))) {
			expired = take_unsent(client, &client->fast, expired);
			expired = take_unsent(client, &client->slow, expired);
		}
		pr_nodes_tick(&client->nodes, now, &deferred.actions);
		requests_recall(client, &deferred.actions);
	}
	pr_client_pump(client, &deferred);
	pr_client_unlock(client, &deferred);
	const struct troupe_client *before = delivering;
	delivering = client;
	while (expired != NULL) {
		struct pr_pending *pending = expired;
		expired = pending->next;
		pr_pending_finish_expired(pending, connect_error);
	}
	delivering = before;
	pthread_mutex_lock(&client->lock);
}

/* ---- life cycle ---- */

static int requests_open(struct troupe_client *client, struct pr_request *request, bool slow)
{
	request->client = client;
	request->next = client->all_requests;
	client->all_requests = request;
	request->exchange = (struct pr_exchange){.done = request_exchange_done, .arg = request};
	request->slow = slow;
	request->limit = slow ? 1 : client->batch;
	request->calls = calloc(request->limit, sizeof(struct pr_pending *));
	return request->calls == NULL ? NNG_ENOMEM
				      : nng_aio_alloc(&request->aio, request_done, request);
}

/* Allocates the requests that carry calls directly to the route's leader, on first use. Returns
 * false if that has failed, now or earlier. */
static bool requests_open_route(struct troupe_client *client, struct pr_route *route)
{
	if (route->requests == NULL) {
		route->requests = calloc(client->request_count, sizeof(*route->requests));
		int result = route->requests == NULL ? NNG_ENOMEM : 0;
		for (uint32_t i = 0; result == 0 && i < client->request_count; i++) {
			route->requests[i].route = route;
			result = requests_open(client, &route->requests[i], false);
		}
	}
	return route->requests != NULL && route->requests[client->request_count - 1].aio != NULL;
}

int pr_client_open_requests(struct troupe_client *client)
{
	int result = 0;
	TAILQ_INIT(&client->fast.calls);
	TAILQ_INIT(&client->slow.calls);
	for (uint32_t i = 0; result == 0 && i < client->request_count + PR_REQUESTS_SLOW; i++) {
		result = requests_open(client, &client->requests[i], i >= client->request_count);
	}
	return result;
}
