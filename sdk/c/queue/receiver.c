/*
 * receiver.c - implements <troupe/queue.h>.
 *
 * One thread runs a loop: it takes pushed messages and fetch results from the inbox, orders their
 * events with sequence.h, delivers them, and starts fetches for missing events. The threads of nng
 * and of the client only add to the inbox and wake that thread.
 */
#include <nng/nng.h>
#include <nng/protocol/pipeline0/pull.h>
#include <nng/supplemental/util/platform.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <troupe/queue.h>

#include "proto/client/attach.h"
#include "proto/client/monotonic.h"
#include "proto/client/thread.h"
#include "proto/wire.h"
#include "sdk/c/queue/copy.h"
#include "sdk/c/queue/delivery.h"
#include "sdk/c/queue/fetch.h"
#include "sdk/c/queue/loss_counter.h"
#include "sdk/c/queue/sequence.h"

#define BATCH_BYTES      ((size_t)1024 * 1024)
#define TURN_MS          100u
#define FETCHES_MAX      64u
#define RECONNECT_MS     20
#define RECONNECT_MAX_MS 500
/* How long to wait for the connections to become idle before closing them (see let_rest). It is not
 * a multiple of the interval at which senders announce heads. */
#define REST_MS          130

struct troupe_queue {
	/* Set at creation. */
	struct troupe_queue_options options;
	struct troupe_client *client;
	nng_socket socket;
	nng_aio *aio;
	pthread_t thread;
	bool thread_started;

	/* These fields are shared between threads, and protected by `lock`. */
	pthread_mutex_t lock;
	pthread_cond_t wake;
	bool closing;
	nng_msg *message;
	struct pr_fetch *answers;
	struct troupe_queue_stats shown;
	char last_error[sizeof(((struct pr_fetch *)0)->error)];

	/* Only the receiver's thread uses these fields. */
	struct pr_sequence sequence;
	struct rt_arena arena; /* holds the data of the events in `batch` */
	struct troupe_queue_event *batch;
	uint32_t batch_count;
	struct pr_loss_counter lost;
	uint64_t hold_ms, backoff_ms; /* no fetch starts before hold_ms */
	struct troupe_queue_stats stats;
};

/* ---- callbacks on the threads of nng and of the client ------------------------------------- */

static void receiver_received(void *arg)
{
	struct troupe_queue *q = arg;
	int result = nng_aio_result(q->aio);
	pthread_mutex_lock(&q->lock);
	if (result == 0) {
		q->message = nng_aio_get_msg(q->aio);
	}
	pthread_cond_signal(&q->wake);
	pthread_mutex_unlock(&q->lock);
}

static void receiver_fetched(struct pr_fetch *fetch)
{
	struct troupe_queue *q = fetch->owner;
	pthread_mutex_lock(&q->lock);
	memcpy(q->last_error, fetch->error, sizeof(q->last_error));
	fetch->next = q->answers;
	q->answers = fetch;
	pthread_cond_signal(&q->wake);
	pthread_mutex_unlock(&q->lock);
}

/* ---- waiting ------------------------------------------------------------------------------- */

static bool receiver_is_closing(struct troupe_queue *q)
{
	pthread_mutex_lock(&q->lock);
	bool closing = q->closing;
	pthread_mutex_unlock(&q->lock);
	return closing;
}

/* Sleeps for `ms`. Returns false, at once, if the queue is closing. */
static bool receiver_pause_ms(struct troupe_queue *q, uint64_t ms)
{
	const struct timespec until = pr_wait_until(ms);
	pthread_mutex_lock(&q->lock);
	while (!q->closing && pthread_cond_timedwait(&q->wake, &q->lock, &until) == 0) {
	}
	bool closing = q->closing;
	pthread_mutex_unlock(&q->lock);
	return !closing;
}

/* Waits up to `ms` for input. Takes the finished fetches and, unless `message` is NULL, the
 * received message. Returns false if the queue is closing. */
static bool wait_inbox(
	struct troupe_queue *q, uint64_t ms, struct pr_fetch **answers, nng_msg **message)
{
	const struct timespec until = pr_wait_until(ms);
	pthread_mutex_lock(&q->lock);
	while (!q->closing && q->answers == NULL && (message == NULL || q->message == NULL)) {
		if (pthread_cond_timedwait(&q->wake, &q->lock, &until) != 0) {
			break;
		}
	}
	*answers = q->answers;
	q->answers = NULL;
	if (message != NULL) {
		*message = q->message;
		q->message = NULL;
	}
	bool closing = q->closing;
	pthread_mutex_unlock(&q->lock);
	return !closing;
}

/* ---- delivering ---------------------------------------------------------------------------- */

/* Asks the consumer for the entity's sequence number, with retries. Returns false if the queue
 * closes first. */
static bool receiver_load(struct troupe_queue *q, const char *type, const char *id, uint64_t *seq)
{
	q->stats.loads++;
	for (uint64_t pause = pr_next_backoff_ms(0);
		!q->options.load(q->options.arg, type, id, seq);
		pause = pr_next_backoff_ms(pause)) {
		if (!receiver_pause_ms(q, pause)) {
			return false;
		}
	}
	return true;
}

static struct pr_entity *receiver_find(
	struct troupe_queue *q, const struct troupe_queue_event *event)
{
	return pr_sequence_find(&q->sequence, rt_bytes_str(event->type), rt_bytes_str(event->id));
}

/* Filters the batch after the consumer's sequence numbers were reloaded. Keeps the events that are
 * next in sequence. Events after a gap are dropped, and fetched from the node later. */
static void sort_again(struct troupe_queue *q)
{
	uint32_t kept = 0;
	for (uint32_t i = 0; i < q->batch_count; i++) {
		struct pr_entity *e = receiver_find(q, &q->batch[i]);
		if (e == NULL || q->batch[i].seq <= e->current) {
			continue;
		}
		if (q->batch[i].seq == e->current + 1) {
			pr_sequence_set(&q->sequence, e, q->batch[i].seq);
			q->batch[kept++] = q->batch[i];
		} else {
			pr_sequence_head(&q->sequence, e, q->batch[i].seq, pr_now_ms());
		}
	}
	q->batch_count = kept;
}

static void receiver_reload(struct troupe_queue *q)
{
	for (uint32_t i = 0; i < q->batch_count; i++) {
		struct pr_entity *e = receiver_find(q, &q->batch[i]);
		uint64_t seq = 0;
		if (e != NULL && receiver_load(q, e->type, e->id, &seq)) {
			pr_sequence_set(&q->sequence, e, seq);
		}
	}
	sort_again(q);
}

static void count_taken(struct troupe_queue *q)
{
	q->stats.delivered += q->batch_count;
	for (uint32_t i = 0; i < q->batch_count; i++) {
		q->stats.fetched += q->batch[i].fetched;
	}
}

static void receiver_flush(struct troupe_queue *q)
{
	uint64_t pause = 0;
	while (q->batch_count > 0 && !receiver_is_closing(q)) {
		enum troupe_queue_taken taken =
			q->options.deliver(q->options.arg, q->batch, q->batch_count);
		if (taken == TROUPE_QUEUE_TAKEN) {
			count_taken(q);
			break;
		}
		q->stats.refused++;
		if (taken == TROUPE_QUEUE_RELOAD) {
			receiver_reload(q);
		}
		pause = pr_next_backoff_ms(pause);
		receiver_pause_ms(q, pause);
	}
	q->batch_count = 0;
	rt_arena_reset(&q->arena);
}

/* Adds the event to the batch. The caller has already advanced e->current to this event. */
static void add_to_batch(
	struct troupe_queue *q, struct pr_entity *e, const struct pr_event *event, bool fetched)
{
	struct troupe_queue_event *out = &q->batch[q->batch_count];
	if (!pr_copy_event(
		    &q->arena, event, out)) { /* out of memory: fetch the event again later */
		pr_sequence_set(&q->sequence, e, event->seq - 1);
		pr_sequence_head(&q->sequence, e, event->seq, pr_now_ms());
		return;
	}
	out->fetched = fetched;
	if (++q->batch_count == q->options.batch || q->arena.used_bytes >= BATCH_BYTES) {
		receiver_flush(q);
	}
}

/* ---- incoming events and heads ------------------------------------------------------------- */

/* Adds the event to the batch if it is next in sequence, keeps it for later if it is early, and
 * skips a duplicate. `body` is the encoded form of `event`. */
static void receiver_take_event(struct troupe_queue *q, struct pr_entity *e,
	const struct pr_event *event, struct rt_bytes body, bool fetched)
{
	enum pr_verdict verdict = pr_sequence_event(&q->sequence, e, event->seq, body, pr_now_ms());
	if (verdict == PR_NEXT) {
		add_to_batch(q, e, event, fetched);
	}
	if (e->stash == NULL) {
		return;
	}
	struct pr_stashed *item;
	while ((item = pr_sequence_unstash(&q->sequence, e)) != NULL) {
		struct pr_event stashed;
		if (pr_event_read(rt_bytes_of(item->body, item->size), &stashed)) {
			add_to_batch(q, e, &stashed, false);
		}
		free(item);
	}
}

static uint32_t receiver_take_page(
	struct troupe_queue *q, struct pr_entity *e, struct rt_bytes page)
{
	struct pr_page read;
	struct pr_event event;
	struct rt_bytes body;
	if (!pr_page_read(page, &read)) {
		return 0;
	}
	while (pr_item_next(&page, PR_PAGE_EVENT, &body) > 0) {
		if (pr_event_read(body, &event)) {
			receiver_take_event(q, e, &event, body, true);
		}
	}
	return read.events;
}

/* Returns true if a retry would get the same response. */
static bool is_final(int code)
{
	return code == TROUPE_OK || code == TROUPE_NOT_FOUND || code == TROUPE_BAD_REQUEST ||
	       code == TROUPE_TOO_LARGE;
}

static void hold_fetches(struct troupe_queue *q)
{
	q->stats.fetches_failed++;
	q->backoff_ms = pr_next_backoff_ms(q->backoff_ms);
	q->hold_ms = pr_now_ms() + q->backoff_ms;
}

static void take_answers(struct troupe_queue *q, struct pr_fetch *fetch)
{
	while (fetch != NULL) {
		struct pr_fetch *next = fetch->next;
		uint32_t brought = receiver_take_page(q, fetch->entity, fetch->page);
		if (is_final(fetch->code)) {
			q->backoff_ms = 0;
		} else {
			hold_fetches(q);
		}
		pr_sequence_fetched(&q->sequence, fetch->entity, is_final(fetch->code), brought);
		pr_fetch_free(fetch);
		fetch = next;
	}
}

static void start_fetches(struct troupe_queue *q)
{
	uint64_t from;
	uint32_t limit;
	while (q->sequence.in_flight < q->options.fetches && pr_now_ms() >= q->hold_ms) {
		struct pr_entity *e = pr_sequence_fetch(&q->sequence, &from, &limit);
		if (e == NULL) {
			break;
		}
		q->stats.fetches++;
		int code = pr_fetch_start(q->client, e, from, limit, receiver_fetched, q);
		if (code != TROUPE_OK) {
			hold_fetches(q);
			pr_sequence_fetched(&q->sequence, e, code == TROUPE_BAD_REQUEST, 0);
		}
	}
}

/* Starts to track an entity. An entity with missing events cannot be evicted, so while the table is
 * full, this fetches such events. Returns NULL if the queue is closing. */
static struct pr_entity *add_entity(
	struct troupe_queue *q, struct rt_bytes type, struct rt_bytes id, uint64_t current)
{
	struct pr_entity *e;
	while ((e = pr_sequence_add(&q->sequence, type, id, current)) == NULL) {
		struct pr_fetch *answers;
		receiver_flush(q);
		start_fetches(q);
		bool open = wait_inbox(q, TURN_MS, &answers, NULL);
		take_answers(q, answers);
		if (!open) {
			return NULL;
		}
	}
	return e;
}

static struct pr_entity *entity_of(struct troupe_queue *q, struct rt_bytes type, struct rt_bytes id)
{
	struct pr_entity *e = pr_sequence_find(&q->sequence, type, id);
	if (e != NULL) {
		return e;
	}
	char type_text[PR_TYPE_MAX + 1], id_text[PR_ID_MAX + 1];
	uint64_t current = 0;
	snprintf(type_text, sizeof(type_text), "%.*s", RT_BYTES_ARG(type));
	snprintf(id_text, sizeof(id_text), "%.*s", RT_BYTES_ARG(id));
	return receiver_load(q, type_text, id_text, &current) ? add_entity(q, type, id, current)
							      : NULL;
}

static void take_events(struct troupe_queue *q, struct rt_bytes message)
{
	struct rt_bytes body;
	struct pr_event event;
	while (pr_item_next(&message, PR_DELIVERY_EVENT, &body) > 0) {
		struct pr_entity *e =
			pr_event_read(body, &event) ? entity_of(q, event.type, event.id) : NULL;
		if (e != NULL) {
			receiver_take_event(q, e, &event, body, false);
		}
	}
}

static void take_heads(struct troupe_queue *q, struct rt_bytes message)
{
	struct rt_bytes body;
	struct pr_head head;
	while (pr_item_next(&message, PR_DELIVERY_HEAD, &body) > 0) {
		struct pr_entity *e =
			pr_head_read(body, &head) ? entity_of(q, head.type, head.id) : NULL;
		if (e != NULL) {
			pr_sequence_head(&q->sequence, e, head.seq, pr_now_ms());
		}
	}
}

static void receiver_take_message(struct troupe_queue *q, nng_msg *msg)
{
	struct rt_bytes message = rt_bytes_of(nng_msg_body(msg), nng_msg_len(msg));
	struct pr_delivery delivery;
	q->stats.messages++;
	if (!pr_delivery_read(message, &delivery)) {
		q->stats.malformed++;
		return;
	}
	if (delivery.number > 0) {
		q->stats.messages_lost += pr_loss_counter_update(&q->lost, &delivery);
	}
	if (delivery.events > 0) {
		take_events(q, message);
	}
	if (delivery.heads > 0) {
		take_heads(q, message);
	}
}

static void receiver_show_stats(struct troupe_queue *q)
{
	const struct pr_sequence_counts *counts = &q->sequence.counts;
	q->stats.duplicates = counts->duplicates;
	q->stats.gaps = counts->gaps;
	q->stats.tails = counts->tails;
	q->stats.given_up = counts->given_up;
	q->stats.overflows = counts->overflows;
	q->stats.stashed_bytes = q->sequence.stash_bytes;
	q->stats.stashed_peak = counts->stash_peak;
	q->stats.entities = q->sequence.entities;
	q->stats.forgotten = counts->evicted;
	pthread_mutex_lock(&q->lock);
	q->shown = q->stats;
	pthread_mutex_unlock(&q->lock);
}

static void receiver_expire(struct troupe_queue *q)
{
	uint64_t now = pr_now_ms();
	if (now > q->options.forget_ms) {
		pr_sequence_expire(&q->sequence, now - q->options.forget_ms);
	}
}

static void *receiver_run(void *arg)
{
	struct troupe_queue *q = arg;
	struct pr_fetch *answers = NULL;
	nng_msg *message = NULL;
	bool open = true;
	nng_recv_aio(q->socket, q->aio);
	while (open) {
		open = wait_inbox(q, TURN_MS, &answers, &message);
		take_answers(q, answers);
		if (message != NULL) {
			receiver_take_message(q, message);
			nng_msg_free(message);
			nng_recv_aio(q->socket, q->aio);
		}
		receiver_flush(q);
		start_fetches(q);
		receiver_expire(q);
		receiver_show_stats(q);
	}
	return NULL;
}

/* ---- opening and closing ------------------------------------------------------------------- */

static rt_err receiver_open_socket(struct troupe_queue *q, struct rt_errinfo *info)
{
	int result = nng_pull0_open(&q->socket);
	if (result != 0 || (result = nng_aio_alloc(&q->aio, receiver_received, q)) != 0 ||
		(result = nng_socket_set_size(q->socket, NNG_OPT_RECVMAXSZ, PR_DELIVERY_MAX)) !=
			0 ||
		(result = nng_socket_set_ms(q->socket, NNG_OPT_RECONNMINT, RECONNECT_MS)) != 0 ||
		(result = nng_socket_set_ms(q->socket, NNG_OPT_RECONNMAXT, RECONNECT_MAX_MS)) !=
			0) {
		return rt_errinfo_set(info, RT_E_NOMEM, "%s", nng_strerror(result));
	}
	RT_TRY(pr_attach(q->socket, q->options.listen, true, info));
	return pr_attach(q->socket, q->options.dial, false, info);
}

static void receiver_set_defaults(struct troupe_queue_options *o)
{
	o->batch = o->batch == 0 ? 512 : o->batch;
	o->entities = o->entities == 0 ? 65536 : o->entities;
	o->fetches = o->fetches == 0 ? 8 : o->fetches < FETCHES_MAX ? o->fetches : FETCHES_MAX;
	o->forget_ms = o->forget_ms == 0 ? 600000 : o->forget_ms;
	o->stash_bytes = o->stash_bytes == 0 ? (size_t)16 * 1024 * 1024 : o->stash_bytes;
}

/* Sets *out as soon as there is a queue to close, even if a later step fails. */
static rt_err receiver_open(const struct troupe_queue_options *options,
	const struct troupe_credentials *credentials, struct troupe_queue **out,
	struct rt_errinfo *info)
{
	if (options == NULL || options->node == NULL ||
		(options->listen == NULL && options->dial == NULL)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"open: no URL is given; set `node`, and `listen` or `dial`");
	}
	if (options->load == NULL || options->deliver == NULL) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "open: the callbacks `load` and `deliver` must be set");
	}
	struct troupe_queue *q = *out = calloc(1, sizeof(*q));
	if (q == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "open: out of memory");
	}
	q->options = *options;
	receiver_set_defaults(&q->options);
	pr_wait_init(&q->lock, &q->wake);
	rt_arena_init(&q->arena, (size_t)64 * 1024, 0);
	q->batch = calloc(q->options.batch, sizeof(*q->batch));
	if (q->batch == NULL ||
		!pr_sequence_init(&q->sequence, q->options.entities, q->options.stash_bytes)) {
		return rt_errinfo_set(info, RT_E_NOMEM, "open: out of memory");
	}
	const struct troupe_client_options client = {.url = options->node};
	q->client = troupe_client_open_with(&client, credentials, info->text, sizeof(info->text));
	if (q->client == NULL) {
		return RT_E_INVAL;
	}
	if (receiver_open_socket(q, info) != RT_OK) {
		return rt_errinfo_wrap(info, RT_E_INVAL, "open");
	}
	q->thread_started = pthread_create(&q->thread, NULL, receiver_run, q) == 0;
	return q->thread_started ? RT_OK
				 : rt_errinfo_set(info, RT_E_NOMEM, "open: cannot start a thread");
}

struct troupe_queue *troupe_queue_open_with(const struct troupe_queue_options *options,
	const struct troupe_credentials *credentials, char *error, size_t error_size)
{
	struct rt_errinfo info = {0};
	struct troupe_queue *q = NULL;
	if (receiver_open(options, credentials, &q, &info) == RT_OK) {
		return q;
	}
	troupe_queue_close(q);
	if (error != NULL && error_size > 0) {
		snprintf(error, error_size, "%s", info.text);
	}
	return NULL;
}

struct troupe_queue *troupe_queue_open(
	const struct troupe_queue_options *options, char *error, size_t error_size)
{
	return troupe_queue_open_with(options, NULL, error, error_size);
}

/* Lets the connections become idle before they are closed. If libnng 1.5.2 closes a connection
 * between the length and the body of a message, its only reaper thread waits for that message
 * forever (see proto/client/client.c). Once receiving stops, each connection reads one more message
 * and no further, so busy connections soon become idle. A race remains if a message arrives on an
 * idle connection just as it closes. */
static void let_rest(struct troupe_queue *q)
{
	nng_aio_stop(q->aio);
	nng_msleep(REST_MS);
}

/* Also handles a partly opened queue. The client's callbacks all run before troupe_client_close
 * returns. */
void troupe_queue_close(struct troupe_queue *q)
{
	if (q == NULL) {
		return;
	}
	if (q->thread_started) {
		pr_thread_stop(q->thread, &q->lock, &q->wake, &q->closing);
	}
	if (q->aio != NULL) {
		let_rest(q);
	}
	troupe_client_close(q->client);
	nng_close(q->socket);
	nng_aio_free(q->aio);
	nng_msg_free(q->message);
	while (q->answers != NULL) {
		struct pr_fetch *fetch = q->answers;
		q->answers = fetch->next;
		pr_fetch_free(fetch);
	}
	pr_sequence_done(&q->sequence);
	rt_arena_done(&q->arena);
	free(q->batch);
	pthread_cond_destroy(&q->wake);
	pthread_mutex_destroy(&q->lock);
	free(q);
}

void troupe_queue_stats(struct troupe_queue *q, struct troupe_queue_stats *out)
{
	pthread_mutex_lock(&q->lock);
	*out = q->shown;
	pthread_mutex_unlock(&q->lock);
}

void troupe_queue_last_error(struct troupe_queue *q, char *out, size_t size)
{
	pthread_mutex_lock(&q->lock);
	snprintf(out, size, "%s", q->last_error);
	pthread_mutex_unlock(&q->lock);
}
