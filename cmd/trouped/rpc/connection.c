/* A connection over tcp or ipc, on the loop of its hall. All that has come is read at once, and all
 * answers of a turn are written at once. An idle one has no buffer. */
#include "cmd/trouped/rpc/connection.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

#define OUTPUT_EAGER_BYTES ((size_t)256 << 10) /* are written without waiting for more answers */
#define OUTPUT_DEAF_BYTES  ((size_t)1 << 20)   /* unsent: no more is read until the client reads */
#define PROGRESS_BYTES     ((size_t)16 << 10)  /* less, in or out, is as good as nothing */
#define YIELD_BYTES        ((size_t)256 << 10)
#define READ_COST_BYTES    1024u /* a read counts as much more */

/* ---- output ---- */

static struct td_hall *connection_hall(const struct td_connection *connection)
{
	return atomic_load_explicit(&connection->peer.hall, memory_order_relaxed);
}

static uint8_t *connection_append_answer(
	struct td_connection *connection, const struct td_route *route, size_t size)
{
	uint8_t *at = td_channel_append(
		&connection->channel, td_frames_head_size(&connection->frames, route) + size);
	return at == NULL ? NULL : td_frames_head_put(&connection->frames, at, route, size);
}

bool td_connection_flush(struct td_connection *connection)
{
	ssize_t size = td_channel_flush(&connection->channel);
	connection->progress_bytes += size > 0 ? (size_t)size : 0;
	return size >= 0;
}

/* ---- leaving a hall, for good or for another ---- */

static void connection_hold(struct td_connection *connection, size_t bytes)
{
	size_t more = bytes - connection->held_bytes; /* wraps if it is less */
	if (more != 0) {
		connection->held_bytes = bytes;
		connection_hall(connection)->held_bytes += more;
		atomic_fetch_add_explicit(
			&connection->peer.listener->held_bytes, more, memory_order_relaxed);
	}
}

static void connection_unstall(struct td_connection *connection)
{
	if (connection->stalled) {
		connection->stalled = false;
		TAILQ_REMOVE(&connection_hall(connection)->stalled, connection, in_stalled);
	}
}

static void connection_unanswer(struct td_connection *connection)
{
	if (connection->answered) {
		connection->answered = false;
		TAILQ_REMOVE(&connection_hall(connection)->answered, connection, in_answered);
	}
}

static void connection_unguest(struct td_connection *connection)
{
	struct td_entrance *entrance = &connection->peer.listener->entrance;
	TAILQ_REMOVE(&entrance->guests, connection, in_guests);
	entrance->guest_count--;
}

static void connection_leave(
	struct td_connection *connection, enum connection_state state, uv_close_cb then)
{
	struct td_hall *hall = connection_hall(connection);
	RT_ASSERT(connection->state == CONNECTION_SERVED);
	connection->state = state;
	connection->rests = false;
	rt_timer_stop(hall->worker, &connection->rest);
	connection_unstall(connection);
	connection_unanswer(connection);
	TAILQ_REMOVE(&hall->all, connection, in_all);
	connection_hold(connection, 0);
	uv_close((uv_handle_t *)&connection->poll, then);
}

static void connection_free_if_unused(struct td_connection *connection)
{
	if (connection->state == CONNECTION_CLOSED && connection->peer.messages == 0) {
		free(connection);
	}
}

/* From the loop, so that nobody who closes a connection loses it under his hands. */
static void connection_on_closed(uv_handle_t *handle)
{
	struct td_connection *connection = RT_CONTAINER(handle, struct td_connection, poll);
	struct td_hall *hall = connection_hall(connection);
	td_frames_done(&connection->frames);
	td_door_hung_up(&connection->peer);
	connection->state = CONNECTION_CLOSED;
	connection_free_if_unused(connection);
	atomic_fetch_sub(&hall->count, 1);
}

static void connection_close_socket(struct td_connection *connection)
{
	struct td_listener *listener = connection->peer.listener;
	if (connection->channel.blocked) {
		atomic_fetch_add_explicit(&listener->send_failures, 1, memory_order_relaxed);
	}
	if (connection->peer.admitted) {
		atomic_fetch_sub(&listener->connections, 1);
	} else {
		connection_unguest(connection);
	}
	rt_handshake_queue_leave(&listener->entrance.crowd, &connection->stranger);
	td_channel_close(&connection->channel);
}

void td_connection_close(struct td_connection *connection)
{
	connection_leave(connection, CONNECTION_CLOSING, connection_on_closed);
	connection_close_socket(connection);
}

/* ---- clients that stall ---- */

/* Closes; a client that is in the middle of a message, and would read, is told why. */
static void connection_cut_off(struct td_connection *connection, const char *why)
{
	const struct pr_answer busy = {.code = TROUPE__CODE__CODE_BUSY,
		.error = rt_bytes_str(why),
		.retry_after_ms = TD_BUSY_RETRY_MS};
	struct td_route route;
	if (!connection->channel.blocked && td_frames_route(&connection->frames, &route)) {
		uint8_t *at = connection_append_answer(connection, &route, pr_answer_size(&busy));
		if (at != NULL) {
			pr_answer_put(at, &busy);
			(void)td_connection_flush(connection);
		}
	}
	td_connection_close(connection);
}

/* A hall may have more than its share while the others leave theirs unused. */
static bool hall_holds_too_much(const struct td_hall *hall)
{
	const struct td_listener *listener = hall->listener;
	size_t most = listener->options.held_bytes_max;
	return hall->held_bytes > most / (listener->hall_count + 1) &&
	       atomic_load_explicit(&listener->held_bytes, memory_order_relaxed) > most;
}

/* Those that have stalled longest make room, so that they cannot keep the others out. */
static void hall_make_room(struct td_hall *hall)
{
	for (struct td_connection *connection = TAILQ_FIRST(&hall->stalled), *next;
		connection != NULL && hall_holds_too_much(hall); connection = next) {
		next = TAILQ_NEXT(connection, in_stalled);
		if (connection->held_bytes > 0) {
			connection_cut_off(connection,
				"the memory for unfinished messages is used up, and this one is "
				"the slowest");
		}
	}
}

static void connection_stall(struct td_connection *connection)
{
	struct td_hall *hall = connection_hall(connection);
	connection->stalled = true;
	connection->stalled_ms = rt_thread_now_ms(hall->worker);
	connection->progress_bytes = 0;
	TAILQ_INSERT_TAIL(&hall->stalled, connection, in_stalled);
	if (!hall->patience_runs) {
		hall->patience_runs = true;
		rt_timer_start(hall->worker, &hall->patience, hall->listener->options.patience_ms);
	}
}

static void connection_on_poll(uv_poll_t *poll, int status, int events);

static bool connection_reads(const struct td_connection *connection)
{
	return !connection->stranger.queued && !connection->rests &&
	       !(connection->channel.blocked &&
		       td_channel_unsent(&connection->channel) > OUTPUT_DEAF_BYTES);
}

/* After anything has happened to it: what it waits for, since when, and with how much memory. */
static void connection_settle(struct td_connection *connection)
{
	struct td_hall *hall = connection_hall(connection);
	const struct td_channel *channel = &connection->channel;
	bool reads = connection_reads(connection);
	/* Input that TLS has taken from the socket makes that not readable, but it is writable. */
	int events =
		(channel->blocked || (reads && td_channel_has_input(channel)) ? UV_WRITABLE : 0) |
		(reads ? UV_READABLE : 0);
	if (events != connection->events) {
		connection->events = events;
		(void)uv_poll_start(&connection->poll, events, connection_on_poll);
	}
	size_t held = td_channel_held(channel);
	bool stalls = held > 0 || td_frames_waits(&connection->frames);
	if (!stalls || connection->progress_bytes >= PROGRESS_BYTES) {
		connection_unstall(connection);
	}
	if (stalls && !connection->stalled) {
		connection_stall(connection);
	}
	connection_hold(connection, connection->frames.kept_cap + held);
	hall_make_room(hall);
}

static void connection_send_now(struct td_connection *connection)
{
	connection_unanswer(connection);
	if (td_connection_flush(connection)) {
		connection_settle(connection);
	} else {
		td_connection_close(connection);
	}
}

static bool connection_is_overdue(const struct td_connection *connection, uint64_t now_ms)
{
	return connection->stalled &&
	       connection->stalled_ms + connection->peer.listener->options.patience_ms <= now_ms;
}

static void hall_on_patience(struct rt_thread *worker, struct rt_timer *timer)
{
	struct td_hall *hall = RT_CONTAINER(timer, struct td_hall, patience);
	uint64_t now_ms = rt_thread_now_ms(worker);
	struct td_connection *first;
	while ((first = TAILQ_FIRST(&hall->stalled)) != NULL &&
		connection_is_overdue(first, now_ms)) {
		/* It may be this thread that stood still. */
		connection_on_poll(&first->poll, 0, first->events);
		if (connection_is_overdue(first, now_ms)) {
			connection_cut_off(first, "the rest of the message did not come in time");
		}
	}
	hall->patience_runs = first != NULL;
	if (first != NULL) {
		rt_timer_start(worker, timer,
			first->stalled_ms + hall->listener->options.patience_ms - now_ms);
	}
}

/* ---- answers ---- */

static void hall_on_flush(struct rt_thread *worker, struct rt_post *post)
{
	struct td_hall *hall = RT_CONTAINER(post, struct td_hall, flush);
	(void)worker;
	hall->flush_posted = false;
	while (!TAILQ_EMPTY(&hall->answered)) {
		connection_send_now(TAILQ_FIRST(&hall->answered));
	}
}

static uint8_t *connection_room(struct td_peer *peer, const struct td_route *route, size_t size)
{
	struct td_connection *connection = RT_CONTAINER(peer, struct td_connection, peer);
	if (connection->state >= CONNECTION_CLOSING) {
		return NULL;
	}
	uint8_t *at = connection_append_answer(connection, route, size);
	if (at == NULL) { /* So that the client asks again. */
		(void)shutdown(connection->channel.fd, SHUT_RDWR);
	}
	return at;
}

/* Who has shown a good token leaves the crowd; one that queues there does after its turn. */
static void connection_recognize(struct td_connection *connection)
{
	if (connection->peer.trusted && !connection->stranger.queued) {
		rt_handshake_queue_leave(
			&connection->peer.listener->entrance.crowd, &connection->stranger);
	}
}

static void connection_send(struct td_peer *peer, const struct td_route *route)
{
	struct td_connection *connection = RT_CONTAINER(peer, struct td_connection, peer);
	struct td_hall *hall = connection_hall(connection);
	(void)route;
	connection_recognize(connection);
	if (connection->state != CONNECTION_SERVED) {
		connection_free_if_unused(
			connection); /* One that moves is written to on arrival. */
	} else if (connection->channel.blocked) {
		connection_settle(connection);
	} else if (td_channel_unsent(&connection->channel) >= OUTPUT_EAGER_BYTES) {
		connection_send_now(connection);
	} else if (!connection->answered) {
		connection->answered = true;
		TAILQ_INSERT_TAIL(&hall->answered, connection, in_answered);
		if (!hall->flush_posted) {
			hall->flush_posted = true;
			rt_thread_post(hall->worker, &hall->flush);
		}
	}
}

static void connection_on_rested(struct rt_thread *worker, struct rt_timer *timer)
{
	struct td_connection *connection = RT_CONTAINER(timer, struct td_connection, rest);
	(void)worker;
	connection->rests = false;
	connection_settle(connection);
}

/* It stops polling when it is settled next, or is readable. */
static void connection_rest(struct td_peer *peer, uint32_t ms)
{
	struct td_connection *connection = RT_CONTAINER(peer, struct td_connection, peer);
	if (connection->state == CONNECTION_SERVED && !connection->rests) {
		connection->rests = true;
		rt_timer_start(connection_hall(connection)->worker, &connection->rest, ms);
	}
}

/* ---- moving ---- */

static void connection_arrive(struct rt_thread *worker, struct rt_post *post)
{
	struct td_connection *connection = RT_CONTAINER(post, struct td_connection, arrival);
	if (uv_poll_init(rt_thread_loop(worker), &connection->poll, connection->channel.fd) != 0) {
		connection_close_socket(connection);
		connection_on_closed((uv_handle_t *)&connection->poll);
		return;
	}
	connection->state = CONNECTION_SERVED;
	connection->events = 0;
	TAILQ_INSERT_TAIL(&connection_hall(connection)->all, connection, in_all);
	connection_send_now(connection);
}

static struct td_hall *connection_next_hall(const struct td_listener *listener)
{
	if (atomic_load(&listener->stopping)) {
		return listener->lobby;
	}
	struct td_hall *best = &listener->halls[0];
	for (uint32_t i = 1; i < listener->hall_count; i++) {
		if (atomic_load(&listener->halls[i].count) < atomic_load(&best->count)) {
			best = &listener->halls[i];
		}
	}
	return best;
}

static void connection_on_left(uv_handle_t *handle)
{
	struct td_connection *connection = RT_CONTAINER(handle, struct td_connection, poll);
	struct td_hall *from = connection_hall(connection);
	struct td_hall *to = connection_next_hall(from->listener);
	atomic_fetch_add(&to->count, 1);
	connection->arrival = (struct rt_post){.run = connection_arrive};
	atomic_store(&connection->peer.hall, to); /* From here on it is the other thread's. */
	rt_thread_post(to->worker, &connection->arrival);
	atomic_fetch_sub(&from->count, 1);
}

static bool connection_may_move(const struct td_connection *connection)
{
	const struct td_listener *listener = connection->peer.listener;
	return connection_hall(connection) == listener->lobby && listener->hall_count > 0 &&
	       connection->peer.admitted && connection->stranger.origin == NULL &&
	       !atomic_load(&listener->stopping);
}

/* ---- input ---- */

/* The number of requests; below 0: the connection has to end. */
static int connection_take(struct td_connection *connection, struct rt_bytes input)
{
	struct td_route route;
	struct rt_bytes body;
	int count = 0;
	while (connection->state == CONNECTION_SERVED) {
		enum td_framed found = td_frames_next(&connection->frames, &input, &route, &body);
		if (found != TD_FRAMED_REQUEST) {
			return found == TD_FRAMED_BROKEN ? -1 : count;
		}
		count++;
		if (connection->needs_tls && connection->channel.tls == NULL) {
			td_entrance_turn_away(&connection->peer, &route, body);
			continue;
		}
		if (!connection->peer.admitted && td_entrance_admit(&connection->peer)) {
			connection_unguest(connection);
		}
		td_door_take(&connection->peer, &route, body);
	}
	return count;
}

void td_connection_receive(struct td_connection *connection)
{
	struct td_hall *hall = connection_hall(connection);
	ssize_t size = td_channel_read(&connection->channel, hall->input, sizeof(hall->input));
	hall->read_bytes += READ_COST_BYTES + (size > 0 ? (size_t)size : 0);
	int requests =
		size < 0 ? -1 : connection_take(connection, rt_bytes_of(hall->input, (size_t)size));
	if (connection->state != CONNECTION_SERVED) {
		return;
	}
	connection_recognize(connection);
	if (requests < 0) {
		(void)td_connection_flush(connection);
		td_connection_close(connection);
	} else if (requests > 0 && connection_may_move(connection)) {
		/* What the lobby has answered does not wait for a worker. */
		(void)td_connection_flush(connection);
		connection_leave(connection, CONNECTION_MOVING, connection_on_left);
	} else {
		/* Asking more does not excuse a client that takes no answers. */
		if (!connection->channel.blocked) {
			connection->progress_bytes += requests > 0 ? PROGRESS_BYTES : (size_t)size;
		}
		if (connection->answered || connection->channel.blocked) {
			connection_settle(connection);
		} else { /* the greeting, which had to wait for TLS */
			connection_send_now(connection);
		}
	}
}

static void connection_on_poll(uv_poll_t *poll, int status, int events)
{
	struct td_connection *connection = RT_CONTAINER(poll, struct td_connection, poll);
	struct td_hall *hall = connection_hall(connection);
	if (status != 0) {
		td_connection_close(connection);
		return;
	}
	if ((events & UV_WRITABLE) != 0) {
		connection_send_now(connection);
	}
	bool readable = connection->state == CONNECTION_SERVED && connection_reads(connection) &&
			((events & UV_READABLE) != 0 || td_channel_has_input(&connection->channel));
	if (readable && connection->stranger.origin != NULL) {
		rt_handshake_queue_push(&hall->listener->entrance.crowd, &connection->stranger);
		connection_settle(connection);
	} else if (readable) {
		td_connection_receive(connection);
	} else if (connection->rests) {
		connection_settle(connection);
	}
	/* libuv goes through all that are readable first, however many; heartbeats must not wait. */
	if (hall->read_bytes >= YIELD_BYTES) {
		hall->read_bytes = 0;
		rt_thread_yield(hall->worker);
	}
}

void td_connection_open(struct td_listener *listener, int fd, const struct td_port *port)
{
	static const struct td_carrier carrier = {
		.room = connection_room, .send = connection_send, .rest = connection_rest};
	struct td_hall *lobby = listener->lobby;
	struct td_connection *connection = calloc(1, sizeof(*connection));
	uint8_t *greeting = connection == NULL
				    ? NULL
				    : td_channel_append(&connection->channel, TD_GREETING_BYTES);
	if (greeting == NULL) {
		free(connection);
		close(fd);
		return;
	}
	memcpy(greeting, TD_GREETING, TD_GREETING_BYTES);
	connection->channel.fd = fd;
	connection->frames.ipc = port->ipc;
	connection->channel.offer = port->ipc ? NULL : listener->options.tls;
	connection->needs_tls = port->tls && !listener->options.lenient;
	rt_timer_init(&connection->rest, connection_on_rested);
	connection->came_ms = rt_thread_now_ms(lobby->worker);
	connection->peer.carrier = &carrier;
	td_auth_state_init(&connection->peer.auth_state, fd, listener->options.beside != NULL);
	td_entrance_greet(listener, &connection->peer);
	if (!connection->peer.admitted) {
		TAILQ_INSERT_TAIL(&listener->entrance.guests, connection, in_guests);
		listener->entrance.guest_count++;
	}
	if (listener->entrance.wary) {
		rt_handshake_queue_join(&listener->entrance.crowd, &connection->stranger, fd);
	}
	atomic_fetch_add(&lobby->count, 1);
	connection_arrive(lobby->worker, &connection->arrival);
}

/* ---- all of a hall ---- */

void td_hall_init(struct td_hall *hall, struct td_listener *listener, struct rt_thread *worker)
{
	hall->listener = listener;
	hall->worker = worker;
	hall->thread_counters = td_counters_add_thread(listener->counters);
	hall->flush.run = hall_on_flush;
	TAILQ_INIT(&hall->all);
	TAILQ_INIT(&hall->answered);
	TAILQ_INIT(&hall->stalled);
	rt_timer_init(&hall->patience, hall_on_patience);
}

void td_hall_vacate(struct td_hall *hall)
{
	while (!TAILQ_EMPTY(&hall->all)) {
		connection_leave(TAILQ_FIRST(&hall->all), CONNECTION_MOVING, connection_on_left);
	}
	rt_timer_stop(hall->worker, &hall->patience);
}

bool td_hall_has_unsent(const struct td_hall *hall)
{
	const struct td_connection *connection;
	TAILQ_FOREACH (connection, &hall->all, in_all) {
		if (td_channel_unsent(&connection->channel) > 0) {
			return true;
		}
	}
	return false;
}

void td_hall_close_all(struct td_hall *hall)
{
	while (!TAILQ_EMPTY(&hall->all)) {
		td_connection_close(TAILQ_FIRST(&hall->all));
	}
	rt_timer_stop(hall->worker, &hall->patience);
}
