#include "proto/client/requests.h"

#include <stdlib.h>

#include "proto/client/monotonic.h"
#include "proto/field.h"
#include "proto/validate.h"
#include "proto/wire.h"
#include "runtime/base/random.h"

#define MESSAGE_SOFT   ((size_t)PR_FRAME_MAX / 2) /* no further call once a message is larger */
#define SPREAD_AT      8u                         /* fewer calls than this go out together */
#define BATCH_TOKEN    2u                         /* the number of that field */
#define BACKOFF_MIN_MS 10u
#define BACKOFF_MAX_MS 1000u
#define GRACE_MS       100u /* an aio outlives the deadlines of its calls, which the wheel keeps */

/* A node that passed the call on waits 0.5 s longer for the other one, and then says so. */
#define PATIENCE_GRACE_MS 1000u
#define BUSY_TRIES        4u /* "busy" is mostly about load, which other nodes pass on as well */

/* Callbacks that submit only queue: their flight, free again afterwards, takes them all at once. */
static _Thread_local const struct troupe_client *delivering;

bool pr_client_delivers(const struct troupe_client *client)
{
	return delivering == client;
}

/* ---- taking flights ------------------------------------------------------------------------ */

/* Encodes flight->calls into a message of its own. False: no memory. */
static bool flights_build(struct pr_flight *flight, size_t room, uint64_t now)
{
	uint64_t last = now;
	uint32_t longest = 0;
	const struct rt_bytes token = rt_bytes_str(flight->client->token);
	room += pr_bytes_size(token);
	if (nng_msg_alloc(&flight->message, room) != 0) {
		return false;
	}
	uint8_t *start = nng_msg_body(flight->message);
	uint8_t *at = pr_bytes_put(start, BATCH_TOKEN, token);
	for (uint32_t i = 0; i < flight->count; i++) {
		struct pr_pending *pending = flight->calls[i];
		uint32_t most = flight->slow ? UINT32_MAX
					     : pr_nodes_patience_ms(
						       &flight->client->nodes, pending->attempts);
		longest = most > longest ? most : longest;
		at = pr_pending_put(at, pending, i, now, most);
		pending->attempts++;
		last = pending->deadline_ms > last ? pending->deadline_ms : last;
	}
	nng_msg_chop(flight->message, room - (size_t)(at - start));
	flight->last_deadline_ms = last;
	flight->ticks_left = longest / PR_WHEEL_TICK_MS + PATIENCE_GRACE_MS / PR_WHEEL_TICK_MS;
	nng_aio_set_timeout(flight->aio, (nng_duration)(last - now + GRACE_MS));
	return true;
}

/* Fills an idle flight from the queue. Lock held. */
static bool flights_load(struct pr_flight *flight, struct pr_node *node, struct pr_queue *queue,
	uint32_t most, uint64_t now)
{
	size_t room = 0;
	uint32_t count = 0;
	while (queue->head != NULL && count < most && room < MESSAGE_SOFT) {
		struct pr_pending *pending = queue->head;
		pr_queue_remove(queue, pending);
		pending->flight = flight;
		pending->flight_index = count;
		flight->calls[count++] = pending;
		room += pending->body_size + PR_PENDING_OVERHEAD;
	}
	flight->count = flight->live = count;
	if (count > 0 && flights_build(flight, room, now)) {
		flight->state = PR_FLIGHT_SENDING;
		flight->node = node;
		flight->client->in_flight += count;
		pr_node_owes(node, !flight->slow);
		return true;
	}
	flight->count = flight->live = 0;
	for (uint32_t i = 0; i < count; i++) { /* out of memory: the next tick tries again */
		flight->calls[i]->flight = NULL;
		pr_queue_push(queue, flight->calls[i]);
	}
	return false;
}

static bool flights_open_flight(struct pr_flight *flight, const struct pr_node *node)
{
	bool *opened = &flight->opened[node->index];
	if (!*opened && node->line == NULL) {
		*opened = nng_ctx_open(&flight->contexts[node->index], node->socket) == 0;
	}
	return *opened || node->line != NULL;
}

/* Gives waiting calls to idle flights, in even shares so that both sides always have work. Messages
 * with the calls of one shard each, or more and smaller ones, made commands no faster. */
static void pump_queue(
	struct troupe_client *client, struct pr_queue *queue, bool slow, struct pr_chores *chores)
{
	struct pr_node *node =
		queue->count > 0 ? pr_nodes_pick(&client->nodes, &chores->errands) : NULL;
	if (node == NULL) {
		return;
	}
	uint32_t from = slow ? client->flight_count : 0;
	uint32_t to = slow ? from + PR_FLIGHTS_SLOW : client->flight_count;
	uint32_t idle = 0;
	for (uint32_t i = from; i < to && queue->count > 0; i++) {
		idle += client->flights[i].state == PR_FLIGHT_IDLE;
	}
	if (idle == 0) {
		return;
	}
	uint64_t now = pr_now_ms();
	uint32_t share = (queue->count + idle - 1) / idle;
	share = share < SPREAD_AT ? SPREAD_AT : share;
	for (uint32_t i = from; i < to && queue->count > 0; i++) {
		struct pr_flight *flight = &client->flights[i];
		uint32_t most = share < flight->limit ? share : flight->limit;
		if (flight->state == PR_FLIGHT_IDLE && flights_open_flight(flight, node) &&
			flights_load(flight, node, queue, most, now)) {
			flight->go_next = chores->go;
			chores->go = flight;
		}
	}
}

void pr_client_pump(struct troupe_client *client, struct pr_chores *chores)
{
	if (client->closing) {
		return;
	}
	if (client->wheel.count > 0 && !client->ticking) {
		client->ticking = chores->tick = true;
	}
	pump_queue(client, &client->fast, false, chores);
	pump_queue(client, &client->slow, true, chores);
}

static struct rt_bytes flights_body(nng_msg *message)
{
	return rt_bytes_of(nng_msg_body(message), nng_msg_len(message));
}

static void flights_send(struct pr_flight *flight)
{
	const struct pr_node *node = flight->node;
	if (node->line != NULL) {
		node->nodes->carrier->send(
			node->line, &flight->ride, flights_body(flight->message));
	} else {
		nng_aio_set_msg(flight->aio, flight->message);
		nng_ctx_send(flight->contexts[node->index], flight->aio);
	}
}

static void flights_cancel(struct pr_flight *flight)
{
	const struct pr_node *node = flight->node;
	if (node->line != NULL) {
		node->nodes->carrier->cancel(node->line, &flight->ride);
	} else {
		nng_aio_cancel(flight->aio);
	}
}

/* The count keeps close from freeing what this
 * thread still uses; its pair is the acquiring load there. */
void pr_client_leave(struct troupe_client *client, struct pr_chores *chores)
{
	if (chores->go == NULL && !chores->tick && chores->errands.dial == NULL &&
		chores->errands.ping == NULL) {
		pthread_mutex_unlock(&client->lock);
		return;
	}
	atomic_fetch_add_explicit(&client->launching, 1, memory_order_relaxed);
	pthread_mutex_unlock(&client->lock);
	while (chores->go != NULL) {
		struct pr_flight *flight = chores->go;
		chores->go = flight->go_next; /* before the send: its callback may use it again */
		flights_send(flight);
	}
	pr_errands_run(&chores->errands);
	if (chores->tick) {
		pthread_cond_signal(&client->clock_wake);
	}
	atomic_fetch_sub_explicit(&client->launching, 1, memory_order_release);
}

/* ---- answers ------------------------------------------------------------------------------- */

/* Lock held. The flight is free, and troupe_client_close may wait for that. */
static void flights_rest(struct pr_flight *flight)
{
	flight->state = PR_FLIGHT_IDLE;
	flight->count = 0;
	if (flight->client->closing) {
		pthread_cond_broadcast(&flight->client->clock_wake);
	}
}

/* Lock held. Twice as long with each try, and a random half of it, so that clients spread. */
static void back_off(struct troupe_client *client, struct pr_pending *pending, uint32_t at_least_ms)
{
	uint32_t shift = pending->attempts < 8 ? pending->attempts : 8;
	uint64_t span = (uint64_t)BACKOFF_MIN_MS << (shift > 0 ? shift - 1 : 0);
	span = span > BACKOFF_MAX_MS ? BACKOFF_MAX_MS : span;
	uint64_t wait = span / 2 + rt_random_splitmix(&client->random) % (span / 2 + 1);
	uint64_t due = pr_now_ms() + (wait > at_least_ms ? wait : at_least_ms);
	pending->flight = NULL;
	pr_wheel_add(
		&client->wheel, pending, due < pending->deadline_ms ? due : pending->deadline_ms);
}

void pr_client_enqueue(struct troupe_client *client, struct pr_pending *pending)
{
	pending->flight = NULL;
	pr_queue_push(pending->slow ? &client->slow : &client->fast, pending);
	pr_wheel_add(&client->wheel, pending, pending->deadline_ms);
}

/* Finishes the call, or puts it on the list of those to try again, with due_ms as the wait that the
 * node asked for. What no node will ever do ends when each had its turn. */
static void flights_settle(const struct pr_flight *flight, struct pr_pending *pending,
	const struct pr_answer *view, struct pr_pending **again)
{
	bool never = view->lasting && pending->attempts >= flight->client->nodes.count;
	if (!pr_may_retry(view->code) || never ||
		(pending->views && view->code == TROUPE_TIMEOUT)) {
		pr_pending_finish_answered(pending, view);
		return;
	}
	pr_pending_refused(pending, view);
	pending->due_ms = view->retry_after_ms;
	pending->queue_next = *again;
	*again = pending;
}

static struct pr_pending *take_call(struct pr_flight *flight, uint64_t call_id)
{
	if (call_id == 0 || call_id > flight->count) {
		return NULL;
	}
	struct pr_pending *pending = flight->calls[call_id - 1];
	flight->calls[call_id - 1] = NULL;
	return pending;
}

/* The flight's calls are this thread's alone. Returns those to try again. */
static struct pr_pending *deliver_message(struct pr_flight *flight, struct rt_bytes cursor)
{
	struct pr_pending *again = NULL;
	struct pr_answer view;
	struct pr_answer for_all = {.code = TROUPE_E_PROTOCOL,
		.error = rt_bytes_str("the node's message has no answer for this call")};
	int got;
	while ((got = pr_answers_next(&cursor, &view)) > 0) {
		struct pr_pending *pending = take_call(flight, view.call_id);
		if (pending != NULL) {
			flights_settle(flight, pending, &view, &again);
		} else if (view.call_id == 0 && view.code != TROUPE_OK) {
			for_all = view;
		}
	}
	if (got < 0) {
		for_all = (struct pr_answer){.code = TROUPE_E_PROTOCOL,
			.error = rt_bytes_str("the node's message could not be read")};
	}
	for (uint32_t i = 1; i <= flight->count; i++) {
		struct pr_pending *pending = take_call(flight, i);
		if (pending != NULL) {
			flights_settle(flight, pending, &for_all, &again);
		}
	}
	return again;
}

/* Lock held: takes what is left of the flight out of the wheel, for the caller to deal with. */
static void flights_unhook(struct pr_flight *flight)
{
	pr_node_settled(flight->node, !flight->slow);
	for (uint32_t i = 0; i < flight->count; i++) {
		if (flight->calls[i] != NULL) {
			pr_wheel_remove(&flight->client->wheel, flight->calls[i]);
		}
	}
	flight->client->in_flight -= flight->live;
	flight->live = 0;
}

/* Lock held. A node that served nothing of a message may be cut off from the others or about to
 * stop, and one that turns a call away again may be so too: the next is asked then, at once when
 * this one said that it serves nobody. */
static void flights_try_again(struct pr_flight *flight, struct pr_pending *again, uint32_t asked,
	struct pr_errands *errands)
{
	struct troupe_client *client = flight->client;
	bool insists = false;
	uint32_t count = 0;
	for (const struct pr_pending *at = again; at != NULL; at = at->queue_next) {
		insists = insists || at->attempts > (at->last_code == TROUPE_BUSY ? BUSY_TRIES : 1);
		count++;
	}
	if (count > 0 && (insists || count == asked)) {
		pr_nodes_leave(&client->nodes, flight->node, errands);
	}
	bool others = client->nodes.count > 1 && count == asked;
	while (again != NULL) {
		struct pr_pending *pending = again;
		again = pending->queue_next;
		if (others && pending->last_code == TROUPE_UNAVAILABLE && pending->attempts <= 1) {
			pr_client_enqueue(client, pending);
		} else {
			back_off(client, pending, (uint32_t)pending->due_ms);
		}
	}
}

static void flights_arrived(struct pr_flight *flight, struct rt_bytes message)
{
	struct troupe_client *client = flight->client;
	struct pr_chores chores = {0};
	pthread_mutex_lock(&client->lock);
	flight->state = PR_FLIGHT_DELIVERING;
	uint32_t asked = flight->live;
	flights_unhook(flight);
	pr_node_heard(flight->node);
	pthread_mutex_unlock(&client->lock);

	const struct troupe_client *before = delivering;
	delivering = client;
	struct pr_pending *again = deliver_message(flight, message);
	delivering = before;

	pthread_mutex_lock(&client->lock);
	flights_try_again(flight, again, asked, &chores.errands);
	flights_rest(flight);
	pr_client_pump(client, &chores);
	pr_client_leave(client, &chores);
}

/* The message was not sent, or its answer will not come. Another node gets the calls at once, the
 * first time. */
static void flights_failed(struct pr_flight *flight, bool sent, bool broke)
{
	struct troupe_client *client = flight->client;
	struct pr_chores chores = {0};
	pthread_mutex_lock(&client->lock);
	flights_unhook(flight);
	if (broke) {
		pr_node_broke(flight->node);
	}
	for (uint32_t i = 0; i < flight->count; i++) {
		struct pr_pending *pending = flight->calls[i];
		if (pending == NULL) {
			continue;
		}
		if (!sent) {
			pending->attempts--;
		} else {
			pending->outcome_known = false;
		}
		if (client->nodes.count > 1 && pending->attempts <= 1) {
			pr_client_enqueue(client, pending);
		} else {
			back_off(client, pending, 0);
		}
	}
	flights_rest(flight);
	pr_client_pump(client, &chores);
	pr_client_leave(client, &chores);
}

static void flights_receive(struct pr_flight *flight)
{
	struct troupe_client *client = flight->client;
	pthread_mutex_lock(&client->lock);
	flight->state = PR_FLIGHT_RECEIVING;
	uint64_t now = pr_now_ms();
	uint64_t left = flight->last_deadline_ms > now ? flight->last_deadline_ms - now : 0;
	pthread_mutex_unlock(&client->lock);
	nng_aio_set_timeout(flight->aio, (nng_duration)(left + GRACE_MS));
	nng_ctx_recv(flight->contexts[flight->node->index], flight->aio);
}

static void flight_done(void *arg)
{
	struct pr_flight *flight = arg;
	int result = nng_aio_result(flight->aio);
	bool sending =
		flight->state == PR_FLIGHT_SENDING; /* only this callback moves it on from there */
	if (result == 0 && sending) {
		flights_receive(flight);
	} else if (result == 0) {
		nng_msg *message = nng_aio_get_msg(flight->aio);
		flights_arrived(flight, flights_body(message));
		nng_msg_free(message);
	} else {
		if (sending) {
			nng_msg_free(nng_aio_get_msg(flight->aio));
		}
		flights_failed(flight, !sending, result == NNG_ECONNRESET);
	}
}

static void flight_rode(void *arg, enum pr_ride_end end, struct rt_bytes answer)
{
	struct pr_flight *flight = arg;
	nng_msg_free(flight->message);
	if (end == PR_RIDE_ANSWERED) {
		flights_arrived(flight, answer);
	} else {
		flights_failed(flight, end != PR_RIDE_UNSENT, end == PR_RIDE_BROKE);
	}
}

/* ---- time ---------------------------------------------------------------------------------- */

void pr_client_withdraw(struct troupe_client *client, struct pr_pending *pending)
{
	struct pr_flight *flight = pending->flight;
	if (pending->queued) {
		pr_queue_remove(pending->slow ? &client->slow : &client->fast, pending);
	} else if (flight != NULL) {
		flight->calls[pending->flight_index] = NULL;
		flight->live--;
		client->in_flight--;
	}
}

/* Lock held. Returns the calls that have run out of time, linked by queue_next. */
static struct pr_pending *take_expired(struct troupe_client *client, uint64_t now)
{
	struct pr_pending *expired = NULL;
	struct pr_pending *due = pr_wheel_due(&client->wheel, now);
	while (due != NULL) {
		struct pr_pending *pending = due;
		due = pending->wheel_next;
		if (now >= pending->deadline_ms) {
			pr_client_withdraw(client, pending);
			pending->queue_next = expired;
			expired = pending;
		} else {
			pr_client_enqueue(client, pending);
		}
	}
	return expired;
}

/* Lock held. Adds the calls that were never sent, and never will be, to those that are over. */
static struct pr_pending *take_unsent(
	struct troupe_client *client, struct pr_queue *queue, struct pr_pending *over)
{
	for (struct pr_pending *pending = queue->head, *next; pending != NULL; pending = next) {
		next = pending->queue_next;
		if (pending->attempts == 0) {
			pr_queue_remove(queue, pending);
			pr_wheel_remove(&client->wheel, pending);
			pending->queue_next = over;
			over = pending;
		}
	}
	return over;
}

/* Lock held. Takes messages back that nobody waits for, or from nodes that will not answer them. Once is not always enough:
 * there is nothing to cancel between the end of the send and the begin of the receive. */
static void flights_recall(struct troupe_client *client, struct pr_errands *errands)
{
	for (uint32_t i = 0; i < client->flight_count + PR_FLIGHTS_SLOW; i++) {
		struct pr_flight *flight = &client->flights[i];
		if (flight->state != PR_FLIGHT_SENDING && flight->state != PR_FLIGHT_RECEIVING) {
			continue;
		}
		if (flight->live == 0 &&
			(flight->state == PR_FLIGHT_RECEIVING || flight->node->line != NULL)) {
			flights_cancel(flight);
		}
		if (client->nodes.count == 1) {
			continue;
		}
		flight->ticks_left -= flight->ticks_left > 0;
		if (flight->ticks_left == 0) {
			pr_nodes_leave(&client->nodes, flight->node, errands);
		}
		if (flight->ticks_left == 0 || flight->node->silent ||
			(flight->state == PR_FLIGHT_SENDING && !pr_node_connected(flight->node))) {
			flights_cancel(flight);
		}
	}
}

void pr_client_tick(struct troupe_client *client)
{
	struct pr_chores chores = {0};
	struct pr_pending *expired = NULL;
	char trouble[RT_ERRINFO_TEXT] = "";
	if (!client->closing) {
		uint64_t now = pr_now_ms();
		expired = take_expired(client, now);
		if (pr_nodes_trouble(&client->nodes, trouble, sizeof(trouble))) {
			expired = take_unsent(client, &client->fast, expired);
			expired = take_unsent(client, &client->slow, expired);
		}
		pr_nodes_tick(&client->nodes, now, &chores.errands);
		flights_recall(client, &chores.errands);
	}
	pr_client_pump(client, &chores);
	pr_client_leave(client, &chores);
	const struct troupe_client *before = delivering;
	delivering = client;
	while (expired != NULL) {
		struct pr_pending *pending = expired;
		expired = pending->queue_next;
		pr_pending_finish_expired(pending, trouble);
	}
	delivering = before;
	pthread_mutex_lock(&client->lock);
}

/* ---- life ---------------------------------------------------------------------------------- */

int pr_client_open_flights(
	struct troupe_client *client, const struct troupe_client_options *options)
{
	uint32_t batch = options->batch == 0 ? 128 : options->batch;
	for (uint32_t i = 0; i < client->flight_count + PR_FLIGHTS_SLOW; i++) {
		struct pr_flight *flight = &client->flights[i];
		flight->client = client;
		flight->ride = (struct pr_ride){.done = flight_rode, .arg = flight};
		flight->slow = i >= client->flight_count;
		flight->limit = flight->slow ? 1 : batch < PR_CALLS_MAX ? batch : PR_CALLS_MAX;
		flight->calls = calloc(flight->limit, sizeof(struct pr_pending *));
		if (flight->calls == NULL) {
			return NNG_ENOMEM;
		}
		int result = nng_aio_alloc(&flight->aio, flight_done, flight);
		if (result != 0) {
			return result;
		}
	}
	return 0;
}
