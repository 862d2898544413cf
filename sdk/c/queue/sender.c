/*
 * sender.c - the sender's thread. It nearly always has a feed read in flight, and packs the events
 * into messages (push.h). The threads of nng and of the client only record results and wake it.
 * During the replay after a restart nothing is sent; afterwards the heads of all replayed entities
 * are announced.
 */
#include "sdk/c/queue/sender.h"

#include <nng/nng.h>
#include <nng/supplemental/util/platform.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <troupe/client.h>

#include "proto/client/monotonic.h"
#include "proto/client/relay.h"
#include "proto/client/thread.h"
#include "proto/field.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "sdk/c/queue/cursor.h"
#include "sdk/c/queue/delivery.h"
#include "sdk/c/queue/heads.h"
#include "sdk/c/queue/push.h"

/* once a message has reached this size, no further event is added */
#define MESSAGE_SOFT ((size_t)256 * 1024)
#define WAIT_MS      10000u /* how long a long poll waits */
#define READ_MS      20000u
#define DRAIN_MS     250u
#define ENTITIES     65536u /* maximum entities whose heads are tracked */
#define TURN_MS      1000u

/* What other threads have reported since the sender's thread last checked. */
struct news {
	bool closing;
	bool sent;      /* a send to the receiver has completed, with or without success */
	bool connected; /* a receiver has newly connected */
	bool answered;
	int code;
	uint8_t *answer; /* the page of events that the node returned, or the text of an error */
	size_t size;
};

struct pr_sender {
	/* Set at creation. */
	struct troupe_client *client;
	pthread_t thread;
	bool thread_started;
	char *type, *tag;
	uint32_t page;

	/* These fields are shared between threads, and protected by `lock`. */
	pthread_mutex_t lock;
	pthread_cond_t wake;
	struct news news;
	uint32_t pipes;
	struct pr_sender_stats shown;

	/* Only the sender's thread uses these fields. */
	struct pr_cursor cursor;
	struct pr_heads heads;
	struct pr_push push;
	bool reading;
	uint64_t next_read_ms, pause_ms;
	struct pr_sender_stats stats;
};

/* ---- callbacks on the threads of nng and of the client ------------------------------------- */

static void send_done(void *arg)
{
	struct pr_sender *s = arg;
	if (nng_aio_result(s->push.aio) != 0) {
		nng_msg_free(nng_aio_get_msg(s->push.aio));
	}
	pthread_mutex_lock(&s->lock);
	s->news.sent = true;
	pthread_cond_signal(&s->wake);
	pthread_mutex_unlock(&s->lock);
}

static void pipe_event(nng_pipe pipe, nng_pipe_ev event, void *arg)
{
	struct pr_sender *s = arg;
	(void)pipe;
	pthread_mutex_lock(&s->lock);
	if (event == NNG_PIPE_EV_ADD_POST) {
		s->pipes++;
		s->news.connected = true;
		pthread_cond_signal(&s->wake);
	} else if (s->pipes > 0) {
		s->pipes--;
	}
	pthread_mutex_unlock(&s->lock);
}

static void read_done(void *arg, const struct troupe_answer *answer)
{
	struct pr_sender *s = arg;
	const void *from = answer->code == TROUPE_OK ? answer->payload : answer->error;
	size_t size = answer->code == TROUPE_OK ? answer->payload_size : strlen(answer->error);
	uint8_t *copy = malloc(size + 1);
	if (copy != NULL && size > 0) {
		memcpy(copy, from, size);
	}
	pthread_mutex_lock(&s->lock);
	s->news.code = copy != NULL ? answer->code : TROUPE_BUSY;
	s->news.answer = copy;
	s->news.size = copy != NULL ? size : 0;
	s->news.answered = true;
	pthread_cond_signal(&s->wake);
	pthread_mutex_unlock(&s->lock);
}

/* ---- events -------------------------------------------------------------------------------- */

static bool append_event(nng_msg *msg, struct rt_bytes body)
{
	uint8_t front[PR_ITEM_OVERHEAD];
	uint8_t *end = pr_item_begin(front, PR_DELIVERY_EVENT, body.size);
	return nng_msg_append(msg, front, (size_t)(end - front)) == 0 &&
	       nng_msg_append(msg, body.data, body.size) == 0;
}

/* Fills the message with the next events at *cursor. Returns false if out of memory. */
static bool sender_fill(nng_msg *msg, struct rt_bytes *cursor, uint64_t *count)
{
	struct rt_bytes body;
	while (nng_msg_len(msg) < MESSAGE_SOFT && pr_item_next(cursor, PR_PAGE_EVENT, &body) > 0) {
		++*count;
		if (!append_event(msg, body)) {
			return false;
		}
	}
	return true;
}

/* Sends one message with the next events at *cursor. Returns false if no events are left, or if out
 * of memory; the receiver then fetches the unsent events itself. */
static bool sender_send_some(struct pr_sender *s, struct rt_bytes *cursor)
{
	nng_msg *msg = pr_push_message(&s->push);
	uint64_t count = 0;
	bool good = sender_fill(msg, cursor, &count);
	if (good && count > 0) {
		bool kept = pr_push_send(&s->push, msg);
		*(kept ? &s->stats.events : &s->stats.dropped_events) += count;
		return true;
	}
	s->stats.dropped_events += count;
	if (good) {
		pr_push_unused(&s->push, msg);
	} else {
		nng_msg_free(msg);
	}
	return false;
}

static void note_all(struct pr_sender *s, struct rt_bytes page)
{
	struct rt_bytes body;
	struct pr_event event;
	uint64_t now = pr_now_ms();
	while (pr_item_next(&page, PR_PAGE_EVENT, &body) > 0) {
		if (pr_event_read(body, &event) && pr_cursor_was_sent(&s->cursor, &event)) {
			pr_heads_note(&s->heads, event.type, event.id, event.seq, now);
		}
	}
}

static void sender_stop(struct pr_sender *s, rt_err err, struct rt_bytes why)
{
	s->stats.failed = err;
	snprintf(s->stats.error, sizeof(s->stats.error), "%.*s", RT_BYTES_ARG(why));
}

/* Stops the sender after a GONE response. Only an operator can decide to start again, because that
 * resends every event. */
static void stop_gone(struct pr_sender *s, struct rt_bytes why)
{
	const char *path = s->cursor.bookmark.path;
	s->stats.failed = RT_E_INVAL;
	snprintf(s->stats.error, sizeof(s->stats.error), "%.*s%s%s", RT_BYTES_ARG(why),
		path == NULL ? "" : "; to start again, remove the state file ",
		path == NULL ? "" : path);
}

static void save_position(struct pr_sender *s)
{
	if (pr_cursor_save(&s->cursor, pr_now_ms(), rt_clock_wall_ms()) != RT_OK) {
		sender_stop(s, RT_E_IO, rt_bytes_str("the state file cannot be written"));
	}
}

static void sender_take_page(struct pr_sender *s, struct rt_bytes bytes)
{
	struct pr_page page;
	if (!pr_page_read(bytes, &page) || page.position.size > PR_CURSOR_POSITION_MAX) {
		sender_stop(s, RT_E_PROTO, rt_bytes_str("the node sent a malformed response"));
		return;
	}
	s->stats.pages++;
	note_all(s, bytes);
	struct rt_bytes cursor = bytes;
	while (!s->cursor.replays && page.events > 0 && sender_send_some(s, &cursor)) {
	}
	if (pr_cursor_move(&s->cursor, &page)) {
		pr_heads_again(&s->heads);
	}
}

/* ---- reading ------------------------------------------------------------------------------- */

/* Encodes the next ReadFeed request at `at`, and returns its size. */
static size_t sender_put_request(const struct pr_sender *s, uint8_t *at)
{
	const uint8_t *begin = at;
	at = pr_bytes_put(at, 1, rt_bytes_str(s->cursor.position));
	at = pr_bytes_put(at, 2, rt_bytes_str(s->type));
	at = pr_bytes_put(at, 3, rt_bytes_str(s->tag));
	at = pr_number_put(at, 4, s->page);
	/* A read from "end" must not long-poll. The sender needs the offsets that "end" stands for
	 * before any event arrives, because after a restart it resumes from them. */
	bool wait = !s->cursor.replays && strcmp(s->cursor.position, "end") != 0;
	at = pr_number_put(at, 5, wait ? WAIT_MS : 0);
	/* Ask for positions with history marks (proto/position.h), because the saved position may
	 * outlive the store. */
	at = pr_number_put(at, 12, 1);
	return (size_t)(at - begin);
}

static void sender_read_on(struct pr_sender *s)
{
	if (s->reading || s->stats.failed != RT_OK || pr_now_ms() < s->next_read_ms ||
		pr_heads_space(&s->heads) < s->page) {
		return;
	}
	size_t capacity = strlen(s->cursor.position) + strlen(s->type) + strlen(s->tag) + 64;
	uint8_t *request = RT_MUST(malloc(capacity));
	const struct troupe_call call = {.kind = TROUPE_FEED,
		.payload = request,
		.payload_size = sender_put_request(s, request),
		.timeout_ms = WAIT_MS + READ_MS,
		.expected = -1};
	int code = troupe_client_submit(s->client, &call, read_done, s);
	s->reading = code == TROUPE_OK;
	if (!s->reading) {
		s->next_read_ms = pr_now_ms() + TURN_MS;
	}
	free(request);
}

static void sender_take_answer(struct pr_sender *s, int code, struct rt_bytes answer)
{
	s->reading = false;
	if (code == TROUPE_OK) {
		s->pause_ms = 0;
		s->stats.distrust[0] = '\0';
		sender_take_page(s, answer);
	} else if (code == TROUPE_GONE) {
		stop_gone(s, answer);
	} else if (code == TROUPE_BAD_REQUEST && pr_position_unmark(s->cursor.position)) {
		/* An older node rejects history marks, so retry without them. */
		s->next_read_ms = 0;
	} else if (code == TROUPE_BAD_REQUEST || code == TROUPE_NOT_FOUND) {
		sender_stop(s, RT_E_INVAL, answer);
	} else if (code == TROUPE_UNAUTHENTICATED || code == TROUPE_FORBIDDEN) {
		s->stats.denied = code;
		sender_stop(s, RT_E_INVAL, answer);
	} else {
		s->pause_ms = pr_next_backoff_ms(s->pause_ms);
		s->next_read_ms = pr_now_ms() + s->pause_ms;
	}
}

/* ---- heads --------------------------------------------------------------------------------- */

static bool sender_has_space(const struct pr_sender *s)
{
	return s->push.bytes + MESSAGE_SOFT <= s->push.bytes_max;
}

/* Sends one message with the heads (entities' latest sequence numbers) that are due; returns false
 * if none is due. They then count as announced, so the caller must ensure that the message fits the
 * send queue. */
static bool announce_some(struct pr_sender *s, uint64_t now)
{
	struct pr_head head;
	uint8_t bytes[PR_TYPE_MAX + PR_ID_MAX + 32];
	nng_msg *msg = pr_push_message(&s->push);
	uint32_t count = 0;
	bool good = true;
	while (good && nng_msg_len(msg) < MESSAGE_SOFT / 4 && pr_heads_due(&s->heads, now, &head)) {
		good = nng_msg_append(msg, bytes, (size_t)(pr_head_put(bytes, &head) - bytes)) == 0;
		count++;
	}
	if (count == 0) {
		pr_push_unused(&s->push, msg);
	} else {
		pr_push_send(&s->push, msg);
		s->stats.heads += count;
	}
	return count > 0;
}

static void sender_announce(struct pr_sender *s)
{
	uint64_t now = pr_now_ms();
	bool wanted = !s->cursor.replays || pr_heads_space(&s->heads) < s->page;
	while (wanted && pr_heads_due_ms(&s->heads) <= now && sender_has_space(s) &&
		announce_some(s, now)) {
	}
}

/* ---- the thread ---------------------------------------------------------------------------- */

static uint64_t turn_ms(const struct pr_sender *s)
{
	uint64_t now = pr_now_ms(), until = now + TURN_MS;
	uint64_t due = pr_heads_due_ms(&s->heads);
	if (!s->cursor.replays && sender_has_space(s) && due < until) {
		until = due;
	}
	if (!s->reading && s->next_read_ms > now && s->next_read_ms < until) {
		until = s->next_read_ms;
	}
	return until > now ? until - now : 1;
}

static struct news wait_news(struct pr_sender *s, uint64_t ms)
{
	const struct timespec until = pr_wait_until(ms);
	pthread_mutex_lock(&s->lock);
	while (!s->news.closing && !s->news.sent && !s->news.connected && !s->news.answered &&
		pthread_cond_timedwait(&s->wake, &s->lock, &until) == 0) {
	}
	struct news news = s->news;
	s->news = (struct news){.closing = news.closing};
	s->stats.connected = s->pipes > 0;
	s->shown = s->stats;
	pthread_mutex_unlock(&s->lock);
	return news;
}

static void sender_turn(struct pr_sender *s, const struct news *news)
{
	if (news->sent) {
		pr_push_sent(&s->push);
	}
	if (news->connected) {
		s->stats.connections++;
		pr_heads_again(&s->heads);
	}
	if (news->answered) {
		sender_take_answer(s, news->code, rt_bytes_of(news->answer, news->size));
		free(news->answer);
	}
	if (!news->answered || news->code != TROUPE_OK) {
		char why[sizeof(s->stats.distrust)];
		pr_client_trust_error(s->client, why, sizeof(why));
		/* Keep the last certificate error until a read succeeds, also during a retry. */
		if (why[0] != '\0') {
			snprintf(s->stats.distrust, sizeof(s->stats.distrust), "%s", why);
		}
	}
}

static void *sender_run(void *arg)
{
	struct pr_sender *s = arg;
	struct news news = {.closing = false};
	while (!news.closing) {
		sender_read_on(s);
		/* Save the position now, so that the file is written while the feed read is in
		 * flight. */
		if (pr_cursor_is_save_due(&s->cursor, pr_now_ms())) {
			save_position(s);
		}
		sender_announce(s);
		news = wait_news(s, turn_ms(s));
		sender_turn(s, &news);
	}
	if (pr_cursor_is_save_due(&s->cursor, UINT64_MAX)) {
		save_position(s);
	}
	uint64_t until = pr_now_ms() + DRAIN_MS;
	while (!pr_push_is_idle(&s->push) && pr_now_ms() < until) {
		news = wait_news(s, 5);
		sender_turn(s, &news);
		nng_msleep(1); /* wait_news returns at once while `closing` is set */
	}
	return NULL;
}

/* ---- opening and closing ------------------------------------------------------------------- */

static rt_err sender_start(
	struct pr_sender *s, const struct pr_sender_options *o, struct rt_errinfo *info)
{
	uint32_t heads_ms = o->heads_ms == 0 ? 200 : o->heads_ms;
	RT_TRY(pr_cursor_open(&s->cursor, o->state, o->from,
		(uint64_t)heads_ms * PR_HEADS_INTERVALS, rt_clock_wall_ms(), info));
	pr_heads_init(&s->heads, ENTITIES, heads_ms);
	if (strlen(s->cursor.position) > PR_CURSOR_POSITION_MAX ||
		strlen(s->push.name) > PR_DELIVERY_SENDER_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"open: the start position or the sender's name is too long");
	}
	const struct troupe_client_options client = {.url = o->node};
	s->client = troupe_client_open(&client, info->text, sizeof(info->text));
	if (s->client == NULL) {
		return RT_E_INVAL;
	}
	RT_TRY(pr_push_open(&s->push, o, send_done, pipe_event, s, info));
	s->thread_started = pthread_create(&s->thread, NULL, sender_run, s) == 0;
	return s->thread_started ? RT_OK
				 : rt_errinfo_set(info, RT_E_NOMEM, "open: cannot start a thread");
}

rt_err pr_sender_open(
	const struct pr_sender_options *options, struct pr_sender **out, struct rt_errinfo *info)
{
	struct pr_sender *s = RT_MUST(calloc(1, sizeof(*s)));
	pr_wait_init(&s->lock, &s->wake);
	s->type = RT_MUST(strdup(options->type != NULL ? options->type : ""));
	s->tag = RT_MUST(strdup(options->tag != NULL ? options->tag : ""));
	s->page = options->page == 0 ? 500 : options->page;
	STAILQ_INIT(&s->push.queue);
	s->push.name = RT_MUST(strdup(options->name != NULL ? options->name : "troupe"));
	s->push.stats = &s->stats;
	s->push.bytes_max =
		options->queue_bytes == 0 ? (size_t)8 * 1024 * 1024 : options->queue_bytes;
	if (getrandom(&s->push.incarnation, sizeof(s->push.incarnation), 0) < 0) {
		s->push.incarnation = rt_clock_wall_ms();
	}
	rt_err err = sender_start(s, options, info);
	if (err != RT_OK) {
		pr_sender_close(s);
		return err;
	}
	*out = s;
	return RT_OK;
}

void pr_sender_stats(struct pr_sender *sender, struct pr_sender_stats *out)
{
	pthread_mutex_lock(&sender->lock);
	*out = sender->shown;
	pthread_mutex_unlock(&sender->lock);
}

/* Also handles a partly opened sender. */
void pr_sender_close(struct pr_sender *s)
{
	if (s == NULL) {
		return;
	}
	if (s->thread_started) {
		pr_thread_stop(s->thread, &s->lock, &s->wake, &s->news.closing);
	}
	troupe_client_close(s->client);
	pr_push_close(&s->push);
	pr_heads_done(&s->heads);
	pr_cursor_close(&s->cursor);
	free(s->news.answer);
	free(s->type);
	free(s->tag);
	pthread_cond_destroy(&s->wake);
	pthread_mutex_destroy(&s->lock);
	free(s);
}
