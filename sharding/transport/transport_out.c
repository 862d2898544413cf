#include <errno.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include "runtime/base/assert.h"
#include "sharding/transport/socket.h"
#include "sharding/transport/transport_parts.h"

#define CHUNK_BYTES (64u * 1024u)
#define PIECES      8u /* written at once */
#define PONG_BYTES  64u

/* ---- frames that wait ---- */

static struct sh_chunk *chunk_new(size_t room)
{
	struct sh_chunk *chunk = malloc(sizeof(*chunk) + room);
	if (chunk != NULL) {
		*chunk = (struct sh_chunk){.room = room};
	}
	return chunk;
}

static void chunk_put(struct sh_chunk *chunk, struct rt_bytes frame)
{
	uint8_t *at = chunk->data + chunk->used;
	RT_ASSERT(SH_LENGTH + frame.size <= chunk->room - chunk->used);
	memcpy(rt_put_le(at, frame.size, SH_LENGTH), frame.data, frame.size);
	chunk->used += SH_LENGTH + frame.size;
}

static void queue_link(struct sh_outlet *outlet, struct sh_chunk *chunk)
{
	*(outlet->last == NULL ? &outlet->queue : &outlet->last->next) = chunk;
	outlet->last = chunk;
}

/* own: a chunk that the frame is in already, because it is large. */
static rt_err queue_put(struct sh_outlet *outlet, struct rt_bytes frame, struct sh_chunk *own)
{
	const struct sh_transport *transport = outlet->remote->transport;
	size_t need = SH_LENGTH + frame.size;
	/* One frame always fits, whatever the limit. */
	if (outlet->queued != 0 && outlet->queued + need > transport->options.queue_bytes) {
		return RT_E_FULL;
	}
	if (own != NULL) {
		queue_link(outlet, own);
		outlet->queued += need;
		return RT_OK;
	}
	struct sh_chunk *last = outlet->last;
	if (last == NULL || last->room - last->used < need) {
		last = outlet->spare != NULL ? outlet->spare : chunk_new(CHUNK_BYTES);
		if (last == NULL) {
			return RT_E_NOMEM;
		}
		outlet->spare = NULL;
		queue_link(outlet, last);
	}
	chunk_put(last, frame);
	outlet->queued += need;
	return RT_OK;
}

/* Frames end where chunks end, so that a ping may stand between two. */
static void flight_ping(struct sh_outlet *outlet)
{
	struct sh_chunk *ping = chunk_new(SH_LENGTH);
	if (ping == NULL) {
		return;
	}
	memset(ping->data, 0, SH_LENGTH);
	ping->used = SH_LENGTH;
	struct sh_chunk **at = outlet->flown == 0 ? &outlet->flight : &outlet->flight->next;
	ping->next = *at;
	*at = ping;
	outlet->queued += SH_LENGTH;
	outlet->ping = false;
}

/* Called by the thread that sends, under the lock. False: nothing is left to send. */
static bool flight_load(struct sh_outlet *outlet)
{
	if (outlet->flight == NULL) {
		outlet->flight = outlet->queue;
		outlet->flown = 0;
		outlet->queue = NULL;
		outlet->last = NULL;
	}
	if (outlet->ping) {
		flight_ping(outlet);
	}
	outlet->sending = outlet->flight != NULL;
	return outlet->sending;
}

/* Called by the thread that sends, without the lock. 0: the socket takes no more, or is broken: see
 * errno. */
static size_t flight_write(const struct sh_outlet *outlet)
{
	struct iovec iov[PIECES];
	struct msghdr message = {.msg_iov = iov};
	size_t flown = outlet->flown;
	for (struct sh_chunk *at = outlet->flight; at != NULL && message.msg_iovlen < PIECES;
		at = at->next) {
		iov[message.msg_iovlen++] = (struct iovec){at->data + flown, at->used - flown};
		flown = 0;
	}
	RT_ASSERT(message.msg_iovlen > 0);
	ssize_t size = sendmsg(outlet->watch.fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
	return size < 0 ? 0 : (size_t)size;
}

/* Returns chunks that left whole; the caller frees them. */
static struct sh_chunk *flight_land(struct sh_outlet *outlet, size_t size)
{
	struct sh_chunk *landed = NULL;
	while (size > 0) {
		struct sh_chunk *chunk = outlet->flight;
		RT_ASSERT(chunk != NULL);
		size_t left = chunk->used - outlet->flown;
		if (size < left) {
			outlet->flown += size;
			break;
		}
		size -= left;
		outlet->flown = 0;
		outlet->flight = chunk->next;
		chunk->next = landed;
		landed = chunk;
	}
	return landed;
}

static void chunks_free(struct sh_chunk *chunk)
{
	while (chunk != NULL) {
		struct sh_chunk *next = chunk->next;
		free(chunk);
		chunk = next;
	}
}

/* Under the lock: one of the usual size stays for the next frame. */
static struct sh_chunk *spare_keep(struct sh_outlet *outlet, struct sh_chunk *landed)
{
	if (landed == NULL || outlet->spare != NULL || landed->room != CHUNK_BYTES) {
		return landed;
	}
	struct sh_chunk *rest = landed->next;
	*landed = (struct sh_chunk){.room = CHUNK_BYTES};
	outlet->spare = landed;
	return rest;
}

/* Called by the thread that set `sending`, until nothing waits. False: the socket takes no more:
 * see errno. */
static bool outlet_fly(struct sh_outlet *outlet)
{
	bool more = true;
	while (more) {
		size_t size = flight_write(outlet);
		if (size == 0) {
			return false;
		}
		struct sh_chunk *landed = flight_land(outlet, size);
		uv_mutex_lock(&outlet->lock);
		RT_ASSERT(outlet->queued >= size);
		outlet->queued -= size;
		landed = spare_keep(outlet, landed);
		more = flight_load(outlet);
		uv_mutex_unlock(&outlet->lock);
		chunks_free(landed);
	}
	return true;
}

/* Any thread. What the socket does not take is left to the keeper, which also finds out whether the
 * connection broke. */
static void outlet_launch(struct sh_outlet *outlet)
{
	if (outlet_fly(outlet)) {
		return;
	}
	uv_mutex_lock(&outlet->lock);
	outlet->left = true;
	uv_mutex_unlock(&outlet->lock);
	(void)sh_watch_want(outlet->remote->transport, &outlet->watch, EPOLLIN | EPOLLOUT);
}

rt_err sh_outlet_send(struct sh_outlet *outlet, struct rt_bytes frame)
{
	struct sh_chunk *own = NULL;
	if (SH_LENGTH + frame.size > CHUNK_BYTES) {
		own = chunk_new(SH_LENGTH + frame.size);
		if (own == NULL) {
			return RT_E_NOMEM;
		}
		chunk_put(own, frame);
	}
	uv_mutex_lock(&outlet->lock);
	rt_err err = outlet->standing ? queue_put(outlet, frame, own) : RT_E_CLOSED;
	bool start = err == RT_OK && !outlet->sending && flight_load(outlet);
	if (start) {
		atomic_fetch_add(&outlet->launching, 1);
	}
	uv_mutex_unlock(&outlet->lock);
	if (start) {
		outlet_launch(outlet);
		atomic_fetch_sub(&outlet->launching, 1);
	}
	if (err != RT_OK) {
		free(own);
	}
	return err;
}

/* ---- a try ---- */

/* Frees what was not sent. No thread sends any more. */
static void queue_drop(struct sh_outlet *outlet)
{
	chunks_free(outlet->flight);
	chunks_free(outlet->queue);
	outlet->flight = NULL;
	outlet->queue = NULL;
	outlet->last = NULL;
	outlet->queued = 0;
	outlet->flown = 0;
	outlet->sending = false;
	outlet->left = false;
	outlet->ping = false;
}

void sh_outlet_hang_up(struct sh_outlet *outlet)
{
	if (outlet->state == SH_LINE_NONE) {
		return;
	}
	uv_mutex_lock(&outlet->lock);
	outlet->standing = false;
	uv_mutex_unlock(&outlet->lock);
	while (atomic_load(&outlet->launching) != 0) {
		(void)sched_yield();
	}
	outlet->state = SH_LINE_NONE;
	sh_watch_close(&outlet->watch);
	uv_mutex_lock(&outlet->lock);
	queue_drop(outlet);
	uv_mutex_unlock(&outlet->lock);
}

static uint64_t retry_ms(const struct sh_outlet *outlet)
{
	return outlet->remote->transport->options.retry_ms;
}

void sh_outlet_retry_now(struct sh_outlet *outlet)
{
	outlet->next_at = 0;
	outlet->backoff = retry_ms(outlet);
}

/* since: when the try began; one that ran into its time limit has waited already. */
static void outlet_later(struct sh_outlet *outlet, uint64_t since)
{
	uint64_t most = SH_RETRY_TIMES * retry_ms(outlet);
	outlet->next_at = since + outlet->backoff;
	outlet->backoff = outlet->backoff * 2 < most ? outlet->backoff * 2 : most;
}

/* Ends a try or a connection. Only the RAFT lane shows whether a node lives, so the others close
 * with it. */
static void outlet_fall(struct sh_outlet *outlet, const char *why, uint64_t now)
{
	struct sh_remote *remote = outlet->remote;
	bool stood = outlet->state == SH_LINE_STANDS;
	if (stood && now - outlet->stood > SH_STABLE_MS) {
		outlet->backoff = retry_ms(outlet);
	}
	outlet_later(outlet, stood ? now : outlet->began);
	remote->transport->changed = true;
	if (outlet->lane == SH_LANE_RAFT && stood) {
		for (uint32_t i = SH_LANE_RAFT + 1; i < SH_LANES; i++) {
			sh_outlet_hang_up(&remote->outlet[i]);
			sh_outlet_retry_now(&remote->outlet[i]);
		}
	}
	sh_outlet_hang_up(outlet);
	sh_remote_update(remote, why);
}

static void fall_dialling(struct sh_outlet *outlet, const char *why, uint64_t now)
{
	struct sh_remote *remote = outlet->remote;
	sh_transport_log(remote->transport, remote->node, SH_NOTE_DOWN_MS, "cannot reach %s: %s",
		remote->dialled, why);
	outlet_fall(outlet, why, now);
}

static void fall_refused(struct sh_outlet *outlet, bool theirs, const char *why, uint64_t now)
{
	struct sh_remote *remote = outlet->remote;
	struct sh_transport *transport = remote->transport;
	sh_transport_log(transport, remote->node, SH_NOTE_MS, "%s %s: %s",
		theirs ? "was refused by" : "refused", remote->dialled, why);
	if (theirs) {
		transport->options.port->refused(transport->options.arg, remote->node, why);
	}
	outlet_fall(outlet, why, now);
}

/* The socket of the next step of the try. */
static bool outlet_wait_for(struct sh_outlet *outlet, int fd, enum sh_line_state state,
	uint32_t events, uint64_t deadline)
{
	struct sh_transport *transport = outlet->remote->transport;
	sh_watch_close(&outlet->watch);
	outlet->state = state;
	outlet->deadline = deadline;
	transport->changed = true;
	return fd >= 0 && sh_watch_open(transport, &outlet->watch, fd, events);
}

static void outlet_connect_to(
	struct sh_outlet *outlet, const struct sh_address *place, uint64_t now)
{
	int fd = place->why == NULL ? sh_socket_dial(place) : -1;
	if (!outlet_wait_for(outlet, fd, SH_LINE_DIALLING, EPOLLOUT, now + SH_CONNECT_MS)) {
		fall_dialling(
			outlet, place->why != NULL ? place->why : sh_socket_error(errno), now);
	}
}

static void outlet_dial(struct sh_outlet *outlet, uint64_t now)
{
	struct sh_address place;
	outlet->began = now;
	outlet->have = 0;
	if (sh_place_find(outlet->remote->dialled, &place)) {
		outlet_connect_to(outlet, &place, now);
		return;
	}
	int fd = sh_place_ask(outlet->remote->dialled, outlet->turn++ % 8);
	if (!outlet_wait_for(outlet, fd, SH_LINE_LOOKING, EPOLLIN, now + SH_LOOK_UP_MS)) {
		fall_dialling(outlet, sh_socket_error(errno), now);
	}
}

static void outlet_looked_up(struct sh_outlet *outlet, uint64_t now)
{
	struct sh_address place = {.why = "its name could not be looked up"};
	(void)recv(outlet->watch.fd, &place, sizeof(place), 0);
	outlet_connect_to(outlet, &place, now);
}

static void outlet_greet(struct sh_outlet *outlet, uint64_t now)
{
	struct sh_remote *remote = outlet->remote;
	struct sh_transport *transport = remote->transport;
	int code = 0;
	socklen_t code_size = sizeof(code);
	(void)getsockopt(outlet->watch.fd, SOL_SOCKET, SO_ERROR, &code, &code_size);
	if (code != 0) {
		fall_dialling(outlet, sh_socket_error(code), now);
		return;
	}
	struct sh_handshake hello = {.kind = SH_HELLO,
		.version_min = SH_VERSION_MIN,
		.version_max = SH_VERSION_MAX,
		.lane = outlet->lane,
		.target = remote->node,
		.who = transport->options.self};
	size_t size = sh_handshake_encode(&hello, outlet->buffer);
	/* A fresh connection takes 4 KiB at once; one that does not is of no use. */
	if (send(outlet->watch.fd, outlet->buffer, size, MSG_NOSIGNAL) != (ssize_t)size) {
		fall_dialling(outlet, "it did not take the hello", now);
		return;
	}
	outlet->state = SH_LINE_ASKING;
	/* The other side may take a while to see that an earlier process of this node is gone. */
	outlet->deadline = now + SH_HANDSHAKE_MS + transport->silence;
	transport->changed = true;
	(void)sh_watch_want(transport, &outlet->watch, EPOLLIN);
}

static void outlet_stand(struct sh_outlet *outlet, const struct sh_identity *who, uint64_t now)
{
	struct sh_remote *remote = outlet->remote;
	if (outlet->lane == SH_LANE_RAFT) {
		remote->instance = who->instance;
	}
	if (who->incarnation > remote->incarnation) {
		remote->incarnation = who->incarnation;
	}
	outlet->state = SH_LINE_STANDS;
	remote->transport->changed = true; /* for the other lanes */
	outlet->stood = outlet->pinged = outlet->heard = now;
	uv_mutex_lock(&outlet->lock);
	RT_ASSERT(!outlet->standing && outlet->queue == NULL && !outlet->sending);
	outlet->standing = true;
	uv_mutex_unlock(&outlet->lock);
	sh_remote_update(remote, NULL);
}

static void outlet_welcomed(
	struct sh_outlet *outlet, const struct sh_handshake *answer, uint64_t now)
{
	struct sh_remote *remote = outlet->remote;
	char why[SH_REFUSAL_MAX + 1];
	if (!sh_gate_welcome(remote, answer, why)) {
		fall_refused(outlet, false, why, now);
	} else if (outlet->lane != SH_LANE_RAFT && answer->who.instance != remote->instance) {
		outlet_fall(&remote->outlet[SH_LANE_RAFT], "another process took its place", now);
	} else {
		outlet_stand(outlet, &answer->who, now);
	}
}

static void outlet_answered(struct sh_outlet *outlet, uint64_t now)
{
	struct sh_handshake answer;
	const char *why = "what it answered is no welcome";
	rt_err err = sh_gate_recv(outlet->watch.fd, outlet->buffer, &outlet->have, &answer, &why);
	if (err == RT_E_AGAIN) {
		return;
	}
	if (err != RT_OK || answer.kind == SH_HELLO) {
		fall_dialling(outlet, why, now);
	} else if (answer.kind == SH_REFUSAL) {
		fall_refused(outlet, true, answer.text, now);
	} else {
		outlet_welcomed(outlet, &answer, now);
	}
}

/* ---- a connection that stands ---- */

static void outlet_ping(struct sh_outlet *outlet, uint64_t now)
{
	outlet->pinged = now;
	uv_mutex_lock(&outlet->lock);
	outlet->ping = true;
	bool start = !outlet->sending && flight_load(outlet);
	uv_mutex_unlock(&outlet->lock);
	if (start) {
		outlet_launch(outlet);
	}
}

static void outlet_watch(struct sh_outlet *outlet, uint64_t now)
{
	struct sh_transport *transport = outlet->remote->transport;
	if (outlet->lane != SH_LANE_RAFT) {
		return;
	}
	if (now >= outlet->heard + transport->silence) {
		outlet_fall(outlet, "it is silent", now);
		return;
	}
	uint64_t spoke = outlet->heard > outlet->pinged ? outlet->heard : outlet->pinged;
	if (now >= spoke + transport->silence / 4) {
		outlet_ping(outlet, now);
		spoke = now;
	}
	sh_transport_note_due(transport, outlet->heard + transport->silence);
	sh_transport_note_due(transport, spoke + transport->silence / 4);
}

static void outlet_hear(struct sh_outlet *outlet, uint64_t now)
{
	static const uint8_t pongs[PONG_BYTES];
	ssize_t got = recv(outlet->watch.fd, outlet->buffer, PONG_BYTES, 0);
	if (got > 0 && memcmp(outlet->buffer, pongs, (size_t)got) == 0) {
		outlet->heard = now;
	} else if (got > 0) {
		outlet_fall(outlet, "it sent what is no pong", now);
	} else if (got == 0) {
		outlet_fall(outlet, "it hung up", now);
	} else if (errno != EAGAIN && errno != EINTR) {
		outlet_fall(outlet, sh_socket_error(errno), now);
	}
}

/* It stops waiting for room before it writes: afterwards another thread may have begun to send. */
static void outlet_go_on(struct sh_outlet *outlet)
{
	uv_mutex_lock(&outlet->lock);
	bool left = outlet->left;
	outlet->left = false;
	uv_mutex_unlock(&outlet->lock);
	(void)sh_watch_want(outlet->remote->transport, &outlet->watch, EPOLLIN);
	if (left) {
		outlet_launch(outlet);
	}
}

static void outlet_on_ready(struct sh_watch *watch, uint32_t events, uint64_t now)
{
	struct sh_outlet *outlet = (struct sh_outlet *)(void *)watch;
	switch (outlet->state) {
	case SH_LINE_LOOKING:
		outlet_looked_up(outlet, now);
		return;
	case SH_LINE_DIALLING:
		outlet_greet(outlet, now);
		return;
	case SH_LINE_ASKING:
		outlet_answered(outlet, now);
		return;
	case SH_LINE_STANDS:
		if ((events & EPOLLOUT) != 0) {
			outlet_go_on(outlet);
		}
		if ((events & ~(uint32_t)EPOLLOUT) != 0) {
			outlet_hear(outlet, now);
		}
		return;
	case SH_LINE_NONE:
		return;
	}
}

static bool outlet_wanted(const struct sh_outlet *outlet)
{
	return outlet->remote->dialled[0] != '\0' &&
	       (outlet->lane == SH_LANE_RAFT ||
		       outlet->remote->outlet[SH_LANE_RAFT].state == SH_LINE_STANDS);
}

void sh_outlet_step(struct sh_outlet *outlet, uint64_t now)
{
	struct sh_transport *transport = outlet->remote->transport;
	if (outlet->state == SH_LINE_NONE && outlet_wanted(outlet) && now >= outlet->next_at) {
		outlet_dial(outlet, now);
	}
	if (outlet->state == SH_LINE_STANDS) {
		outlet_watch(outlet, now);
	} else if (outlet->state != SH_LINE_NONE && now >= outlet->deadline) {
		fall_dialling(outlet, "no answer in time", now);
	}
	if (outlet->state == SH_LINE_NONE && outlet_wanted(outlet)) {
		sh_transport_note_due(transport, outlet->next_at);
	} else if (outlet->state != SH_LINE_NONE && outlet->state != SH_LINE_STANDS) {
		sh_transport_note_due(transport, outlet->deadline);
	}
}

void sh_outlet_init(struct sh_outlet *outlet, struct sh_remote *remote, enum sh_lane lane)
{
	*outlet = (struct sh_outlet){.watch = {.ready = outlet_on_ready, .fd = -1},
		.remote = remote,
		.lane = lane,
		.backoff = remote->transport->options.retry_ms};
	uv_mutex_init(&outlet->lock);
}

void sh_outlet_done(struct sh_outlet *outlet)
{
	RT_ASSERT(outlet->state == SH_LINE_NONE);
	free(outlet->spare);
	uv_mutex_destroy(&outlet->lock);
}
