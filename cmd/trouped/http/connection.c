#include "cmd/trouped/http/connection.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/trouped/http/http_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

#define SILENT_MS      60000u
#define BODY_MS        10000u /* and more for what has come, */
#define BODY_RATE      16u    /* a millisecond for so many bytes of it */
#define RETRY_MS       1000u  /* the least that Retry-After can say */
#define STRANGER_BYTES 4096u  /* of one read */
#define LINGER_MS      10000u /* at most, for a client that sends its whole body before it reads */
#define ENDING_MS      1000u  /* of each step, once the gateway closes */

/* The same for all of a state, so its list is in the order in which their time is up. */
static const uint32_t limits_ms[TD_CLIENT_STATES] = {
	[TD_CLIENT_IDLE] = SILENT_MS,
	[TD_CLIENT_HEADER] = 5000, /* from its first byte to its last */
	[TD_CLIENT_BODY] = 1000,   /* until it is looked at again */
	[TD_CLIENT_READING] = 60000,
	[TD_CLIENT_LINGERING] = 2000,
	[TD_CLIENT_RESTING] = 200,
	[TD_CLIENT_SHAKING] = 5000,
};

void td_client_enter(struct td_client *client, enum td_client_state state)
{
	struct td_gateway *gateway = client->gateway;
	if (client->state != TD_CLIENT_CLOSED) {
		TAILQ_REMOVE(&gateway->clients[client->state], client, link);
		TAILQ_INSERT_TAIL(&gateway->clients[state], client, link);
		client->state = state;
		client->since_ms = gateway->now_ms;
	}
}

bool td_client_open(struct td_gateway *gateway, int fd, struct td_client **out)
{
	struct td_client *client = RT_MUST(malloc(sizeof(*client)));
	struct epoll_event event = {.events = EPOLLIN, .data.ptr = client};
	if (epoll_ctl(gateway->epoll, EPOLL_CTL_ADD, fd, &event) != 0) {
		free(client);
		return false;
	}
	*client = (struct td_client){.gateway = gateway,
		.fd = fd,
		.events = EPOLLIN,
		.since_ms = gateway->now_ms,
		.came_ms = gateway->now_ms,
		.silent = gateway->options.tls != NULL,
		.out.limit = SIZE_MAX / 2};
	td_auth_state_init(&client->auth_state, fd, false);
	TAILQ_INSERT_TAIL(&gateway->clients[TD_CLIENT_IDLE], client, link);
	*out = client;
	return true;
}

static void client_forget_out(struct td_client *client)
{
	client->gateway->unsent_bytes -= client->out.size;
	pr_text_clear(&client->out);
	client->sent = 0;
}

void td_client_close(struct td_client *client)
{
	if (client->state != TD_CLIENT_CLOSED) {
		/* A child that is being started has the socket too, and would keep it in epoll. */
		(void)epoll_ctl(client->gateway->epoll, EPOLL_CTL_DEL, client->fd, NULL);
		rt_tls_close(client->tls);
		client->tls = NULL;
		close(client->fd);
		client_forget_out(client);
		td_seats_know(client, true);
		td_seats_leave(client);
		td_client_enter(client, TD_CLIENT_CLOSED);
	}
}

static bool client_listens(const struct td_client *client)
{
	return (client->state <= TD_CLIENT_BODY && !client->stranger.queued) ||
	       client->state == TD_CLIENT_LINGERING;
}

static void client_ask_for(struct td_client *client, uint32_t events)
{
	struct epoll_event event = {.events = events, .data.ptr = client};
	if (events != client->events && client->state != TD_CLIENT_CLOSED) {
		client->events = events;
		if (epoll_ctl(client->gateway->epoll, EPOLL_CTL_MOD, client->fd, &event) != 0) {
			td_client_close(client);
		}
	}
}

/* It stays asked for input while it waits, until some comes: mostly none does. No poll tells of what
 * TLS has taken from the socket already; that the socket has room does, in the next turn. */
static void client_watch(struct td_client *client, bool input)
{
	bool output = client->out.size > 0 || (client->unread && client_listens(client));
	client_ask_for(client, (input ? EPOLLIN : 0) | (output ? EPOLLOUT : 0));
}

/* ---- out ---- */

/* How many bytes it has taken; below 0: it never will. */
static ssize_t client_put(struct td_client *client, struct iovec *parts, size_t count)
{
	if (client->tls != NULL) {
		const uint8_t *data = parts->iov_base;
		size_t at = 0;
		ssize_t sent = 1;
		while (at < parts->iov_len && sent > 0) {
			sent = rt_tls_write(
				client->tls, rt_bytes_of(data + at, parts->iov_len - at));
			at += sent > 0 ? (size_t)sent : 0;
		}
		client->unread = client->unread || rt_tls_has_input(client->tls);
		return sent < 0 ? sent : (ssize_t)at;
	}
	const struct msghdr message = {.msg_iov = parts, .msg_iovlen = count};
	ssize_t sent = count == 1 ? send(client->fd, parts->iov_base, parts->iov_len, MSG_NOSIGNAL)
				  : sendmsg(client->fd, &message, MSG_NOSIGNAL);
	return sent < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : sent;
}

/* False: it has not taken a byte. */
static bool client_flush(struct td_client *client)
{
	struct iovec rest = {client->out.data + client->sent, client->out.size - client->sent};
	ssize_t sent = client_put(client, &rest, 1);
	if (sent < 0) {
		td_client_close(client);
		return false;
	}
	client->sent += (size_t)sent;
	if (client->sent == client->out.size) {
		client_forget_out(client);
	}
	return sent > 0;
}

void td_client_send(struct td_client *client, struct iovec *parts, size_t count)
{
	struct td_gateway *gateway = client->gateway;
	if (client->state == TD_CLIENT_CLOSED) {
		return;
	}
	bool joins = client->tls != NULL && count > 1; /* or each part would be a record */
	ssize_t sent = client->out.size > 0 || joins ? 0 : client_put(client, parts, count);
	bool failed = sent < 0;
	size_t skip = sent < 0 ? 0 : (size_t)sent, before = client->out.size;
	for (size_t i = 0; i < count && !failed; i++) {
		size_t gone = skip < parts[i].iov_len ? skip : parts[i].iov_len;
		skip -= gone;
		if (gone < parts[i].iov_len) {
			pr_text_add(&client->out, (const char *)parts[i].iov_base + gone,
				parts[i].iov_len - gone);
		}
	}
	size_t newest = client->out.size - before; /* it may be over the limit by itself */
	gateway->unsent_bytes += newest;
	if (failed || client->out.failed) {
		td_client_close(client);
	} else if (joins && client->out.size > 0) {
		(void)client_flush(client);
	}
	while (gateway->unsent_bytes >
			(newest > TD_HELD_MAX ? newest + TD_HELD_MAX : TD_HELD_MAX) &&
		!TAILQ_EMPTY(&gateway->clients[TD_CLIENT_READING])) {
		td_client_close(TAILQ_FIRST(&gateway->clients[TD_CLIENT_READING]));
	}
}

/* TLS ends here: what still comes is not looked at. */
static bool client_say_no_more(struct td_client *client)
{
	rt_tls_close(client->tls);
	client->tls = NULL;
	client->unread = false;
	return shutdown(client->fd, SHUT_WR) == 0;
}

void td_client_sent(struct td_client *client)
{
	if (client->state == TD_CLIENT_CLOSED) {
		return;
	}
	if (client->out.size > 0) {
		td_client_enter(client, TD_CLIENT_READING);
	} else if (client->request != NULL) {
		td_client_enter(client, TD_CLIENT_WAITING);
		td_response_go_on(client->request);
	} else if (!client->ends) {
		td_client_enter(client, TD_CLIENT_IDLE);
	} else if (client->lingers && client_say_no_more(client)) {
		client->linger_until_ms = client->gateway->now_ms + LINGER_MS;
		td_client_enter(client, TD_CLIENT_LINGERING);
	} else {
		td_client_close(client);
	}
}

static void client_write(struct td_client *client)
{
	bool some = client_flush(client), all = client->out.size == 0;
	/* A stream's time begins anew with all that it takes. */
	if (client->state == TD_CLIENT_READING && (all || (some && client->request != NULL))) {
		td_client_sent(client);
	}
}

/* ---- in ---- */

/* 0: more has to come. */
static size_t client_take_header(struct td_client *client, const char *data, size_t size)
{
	if (data[0] == '\r' || data[0] == '\n') {
		return 1; /* behind a body, of some clients */
	}
	if (client->has_had_turn && client->stranger.origin != NULL) {
		rt_handshake_queue_push(&client->gateway->seats.crowd, &client->stranger);
		return 0;
	}
	size_t taken = td_front_size(data, size, client->looked);
	client->looked = taken == 0 ? size : 0;
	if (taken > 0) {
		client->has_had_turn = true;
		td_request_begin(client, data, taken);
	} else if (client->state == TD_CLIENT_IDLE) {
		td_client_enter(client, TD_CLIENT_HEADER);
	}
	return taken;
}

static size_t client_take(struct td_client *client, const char *data, size_t size)
{
	size_t at = 0, taken = 1;
	while (at < size && taken > 0 && client->state <= TD_CLIENT_BODY) {
		taken = client->state == TD_CLIENT_BODY
				? td_request_take(client->request, data + at, size - at)
				: client_take_header(client, data + at, size - at);
		at += taken;
	}
	return at;
}

void td_client_go_on(struct td_client *client)
{
	struct pr_text *in = &client->in;
	if (in->size > 0) {
		client->taken +=
			client_take(client, in->data + client->taken, in->size - client->taken);
	}
	if (in->size > 0 && (client->taken == in->size || client->state == TD_CLIENT_LINGERING)) {
		pr_text_clear(in);
		client->taken = 0;
	}
	client_watch(client, client_listens(client) || (client->events & EPOLLIN) != 0);
}

/* 0: nothing now; below: nothing more. An end behind some bytes is found again by the next read. */
static ssize_t client_get(struct td_client *client, char *into, size_t room)
{
	if (client->tls == NULL) {
		ssize_t got = recv(client->fd, into, room, 0);
		return got > 0 ? got : got < 0 && (errno == EAGAIN || errno == EINTR) ? 0 : -1;
	}
	size_t size = 0;
	ssize_t got;
	do {
		got = rt_tls_read(client->tls, (uint8_t *)into + size, room - size);
		size += got > 0 ? (size_t)got : 0;
		client->unread = got < 0 || (got == 0 ? rt_tls_wants_write(client->tls)
						      : rt_tls_has_input(client->tls));
	} while (got > 0 && client->unread && size < room);
	return size > 0 ? (ssize_t)size : got;
}

static void client_read(struct td_client *client)
{
	struct pr_text *in = &client->in;
	char *data = client->gateway->heard;
	ssize_t got = client_get(client, data,
		client->stranger.origin != NULL ? STRANGER_BYTES : sizeof(client->gateway->heard));
	if (got < 0) {
		td_client_close(client);
	}
	if (got > 0 && client->state == TD_CLIENT_LINGERING && !client->gateway->ending &&
		client->gateway->now_ms < client->linger_until_ms) {
		td_client_enter(client, TD_CLIENT_LINGERING); /* its time begins anew */
	}
	if (got <= 0 || client->state == TD_CLIENT_LINGERING) {
		return;
	}
	client->heard_ms = client->gateway->now_ms;
	size_t taken = in->size > 0 ? 0 : client_take(client, data, (size_t)got);
	if (client->taken > 0) {
		in->size -= client->taken;
		memmove(in->data, in->data + client->taken, in->size);
		client->taken = 0;
	}
	pr_text_add(in, data + taken, (size_t)got - taken);
	if (in->failed) {
		td_client_close(client);
	}
}

/* ---- handshakes ---- */
static void client_shake(struct td_client *client)
{
	struct rt_unauth_conn *stranger = &client->stranger;
	struct rt_handshake_queue *crowd = &client->gateway->seats.crowd;
	if (client->tls == NULL) {
		struct rt_unauth_conn *other = rt_handshake_queue_set_open(crowd, stranger, true);
		if (other != NULL) {
			td_client_close(RT_CONTAINER(other, struct td_client, stranger));
		}
		client->tls = rt_tls_accept(client->gateway->options.tls, client->fd, false);
	}
	int done = client->tls == NULL ? -1 : rt_tls_handshake(client->tls);
	if (done < 0) {
		td_client_close(client);
	} else if (done == 0) {
		client_ask_for(client, rt_tls_wants_write(client->tls) ? EPOLLOUT : EPOLLIN);
	} else {
		(void)rt_handshake_queue_set_open(crowd, stranger, false);
		td_client_enter(client, TD_CLIENT_IDLE);
		td_seats_know(client, !td_auth_required(client->gateway->options.auth));
		td_client_ready(client, EPOLLIN);
	}
}

void td_client_take_turn(struct rt_unauth_conn *stranger)
{
	struct td_client *client = RT_CONTAINER(stranger, struct td_client, stranger);
	client->has_had_turn = false;
	if (client->state == TD_CLIENT_SHAKING) {
		client_shake(client);
	} else {
		td_client_go_on(client);
	}
}

/* False: nothing has come after all. */
static bool client_hear_first(struct td_client *client)
{
	uint8_t first = 0;
	ssize_t got = recv(client->fd, &first, 1, MSG_PEEK);
	client->silent = got < 0 && (errno == EAGAIN || errno == EINTR);
	if (first == RT_TLS_FIRST_BYTE) {
		td_client_enter(client, TD_CLIENT_SHAKING);
	}
	return !client->silent;
}

static void client_stand_in_line(struct td_client *client, uint32_t events)
{
	if ((events & (EPOLLERR | EPOLLHUP)) != 0) {
		td_client_close(client);
	} else {
		rt_handshake_queue_push(&client->gateway->seats.crowd, &client->stranger);
		client_ask_for(client, 0);
	}
}

void td_client_ready(struct td_client *client, uint32_t events)
{
	if (client->state == TD_CLIENT_CLOSED || (client->silent && !client_hear_first(client))) {
		return;
	}
	if (client->state == TD_CLIENT_SHAKING) {
		client_stand_in_line(client, events);
		return;
	}
	if (client_listens(client) && ((events & ~(uint32_t)EPOLLOUT) != 0 || client->unread)) {
		client_read(client);
	} else if ((events & (EPOLLERR | EPOLLHUP)) != 0) {
		td_client_close(client);
	} else if ((events & EPOLLIN) != 0) {
		client_watch(client, false);
	}
	if ((events & EPOLLOUT) != 0 && client->out.size > 0) {
		client_write(client);
	}
	td_client_go_on(client);
}

/* ---- time ---- */
bool td_client_rests(struct td_client *client)
{
	uint64_t now = client->gateway->now_ms;
	bool rests = client->state != TD_CLIENT_RESTING && client->limited_ms != 0 &&
		     now - client->limited_ms < RETRY_MS;
	client->limited_ms = now;
	if (rests) {
		td_client_enter(client, TD_CLIENT_RESTING);
	}
	return rests;
}

static bool client_may_go_on(const struct td_client *client)
{
	uint64_t now = client->gateway->now_ms;
	return client->state == TD_CLIENT_BODY && !client->gateway->ending &&
	       now - client->came_ms <= BODY_MS + client->body_bytes / BODY_RATE &&
	       now - client->heard_ms <= SILENT_MS;
}

static uint64_t client_sweep_state(struct td_gateway *gateway, enum td_client_state state)
{
	uint64_t limit = gateway->ending ? ENDING_MS : limits_ms[state];
	struct td_client *client;
	while ((client = TAILQ_FIRST(&gateway->clients[state])) != NULL) {
		if (client->since_ms + limit > gateway->now_ms) {
			return client->since_ms + limit;
		}
		if (client_may_go_on(client)) {
			td_client_enter(client, state);
		} else if (state == TD_CLIENT_RESTING) {
			td_response_send(client->request);
			td_client_go_on(client);
		} else {
			td_client_close(client);
		}
	}
	return UINT64_MAX;
}

uint64_t td_client_sweep(struct td_gateway *gateway)
{
	/* First, since they go on to other states. */
	uint64_t next = client_sweep_state(gateway, TD_CLIENT_RESTING);
	for (enum td_client_state state = 0; state < TD_CLIENT_STATES; state++) {
		uint64_t due = limits_ms[state] == 0 ? next : client_sweep_state(gateway, state);
		next = due < next ? due : next;
	}
	struct td_client *client = TAILQ_FIRST(&gateway->clients[TD_CLIENT_CLOSED]);
	TAILQ_INIT(&gateway->clients[TD_CLIENT_CLOSED]);
	while (client != NULL) {
		struct td_client *after = TAILQ_NEXT(client, link);
		if (client->request != NULL) {
			td_request_left(client->request);
		}
		td_share_release(client->owner, TD_SHARE_HTTP_CONNECTIONS, 1);
		pr_text_clear(&client->in);
		free(client);
		client = after;
	}
	return next;
}
