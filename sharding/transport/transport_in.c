#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "sharding/transport/socket.h"
#include "sharding/transport/transport_parts.h"

#define READ_BYTES  (128u * 1024u)
#define LARGE_BYTES 4096u /* the rest of such a frame is read into its own memory */

struct sh_box {
	struct sh_inlet *inlet;
	size_t size; /* of the whole box */
	struct sh_frame frame;
	uint8_t data[];
};

/* ---- frames ---- */

static struct sh_box *box_new(struct sh_inlet *inlet, size_t size)
{
	struct sh_box *box = malloc(sizeof(*box) + size);
	if (box == NULL) {
		return NULL;
	}
	box->inlet = inlet;
	box->size = sizeof(*box) + size;
	box->frame.from = inlet->hello->who.node;
	box->frame.lane = inlet->hello->lane;
	box->frame.bytes.data = box->data;
	box->frame.bytes.size = size;
	atomic_init(&box->frame.references, 1);
	return box;
}

static void inlet_deliver(struct sh_box *box)
{
	struct sh_inlet *inlet = box->inlet;
	struct sh_transport *transport = inlet->transport;
	atomic_fetch_add(&inlet->references, 1);
	atomic_fetch_add(&inlet->unreleased, box->size);
	transport->options.port->receive(transport->options.arg, &box->frame);
}

void sh_frame_hold(struct sh_frame *frame, uint32_t count)
{
	uint32_t before = atomic_fetch_add(&frame->references, count);
	RT_ASSERT(before > 0 && before + count > before);
}

/* Reading goes on when half of the limit is free, so that it does not stutter. */
static void give_back(struct sh_inlet *inlet, size_t size)
{
	uint64_t before = atomic_fetch_sub(&inlet->unreleased, size);
	RT_ASSERT(before >= size);
	/* The transport and its options may be gone, so both are looked at under the lock only. A
	 * pause is decided under it too, after one more look at `unreleased`: either this thread
	 * sees the pause, or the keeper sees what this thread gave back and does not pause. */
	uv_mutex_lock(&inlet->lock);
	if (inlet->paused && !inlet->closed) {
		uint64_t half = inlet->transport->options.unreleased_bytes / 2;
		if (before > half && before - size <= half) {
			atomic_store(&inlet->resume, true);
			sh_transport_wake(inlet->transport);
		}
	}
	uv_mutex_unlock(&inlet->lock);
}

void sh_frame_release(struct sh_frame *frame)
{
	uint32_t before = atomic_fetch_sub(&frame->references, 1);
	RT_ASSERT(before > 0);
	if (before > 1) {
		return;
	}
	struct sh_box *box = RT_CONTAINER(frame, struct sh_box, frame);
	struct sh_inlet *inlet = box->inlet;
	give_back(inlet, box->size);
	free(box);
	sh_inlet_release(inlet);
}

/* ---- a connection that stands ---- */

static void inlet_broken(struct sh_inlet *inlet, const char *why)
{
	sh_transport_log(inlet->transport, inlet->hello->who.node, SH_NOTE_MS,
		"its connection ended: %s", why);
	sh_inlet_close(inlet);
}

/* A peer that does not read its pongs gets no more of them: the socket is full. */
static void inlet_pong(struct sh_inlet *inlet, uint64_t now)
{
	static const uint8_t word[SH_LENGTH];
	inlet->ponged = now;
	(void)send(inlet->watch.fd, word, sizeof(word), MSG_NOSIGNAL);
}

static size_t big_fill(struct sh_inlet *inlet, size_t size)
{
	struct sh_box *big = inlet->big;
	if (big == NULL) {
		return size;
	}
	size_t left = big->frame.bytes.size - inlet->big_have;
	size_t taken = size < left ? size : left;
	inlet->big_have += taken;
	if (taken == left) {
		inlet->big = NULL;
		inlet_deliver(big);
	}
	return size - taken;
}

/* Takes one frame, or a ping, off the front. 0: what is there is not enough for one. */
static size_t inlet_take(
	struct sh_inlet *inlet, struct rt_bytes rest, bool *pinged, const char **why)
{
	if (rest.size < SH_LENGTH) {
		return 0;
	}
	size_t size = rt_get_le(rest.data, SH_LENGTH);
	rest = rt_bytes_of(rest.data + SH_LENGTH, rest.size - SH_LENGTH);
	if (size == 0) {
		*pinged = true;
		return SH_LENGTH;
	}
	if (size > SH_FRAME_MAX) {
		*why = "a frame is too large, or it is none";
		return 0;
	}
	if (size > rest.size && size < LARGE_BYTES) {
		return 0;
	}
	struct sh_box *box = box_new(inlet, size);
	if (box == NULL) {
		*why = "no memory for a frame";
		return 0;
	}
	if (size > rest.size) { /* The rest of the frame is read straight into the box. */
		memcpy(box->data, rest.data, rest.size);
		inlet->big = box;
		inlet->big_have = rest.size;
		return SH_LENGTH + rest.size;
	}
	memcpy(box->data, rest.data, size);
	inlet_deliver(box);
	return SH_LENGTH + size;
}

/* NULL: all is well. */
static const char *take_all(struct sh_inlet *inlet, bool *pinged)
{
	const char *why = NULL;
	size_t at = 0;
	size_t taken;
	do {
		struct rt_bytes rest = rt_bytes_of(inlet->buffer + at, inlet->have - at);
		taken = inlet_take(inlet, rest, pinged, &why);
		at += taken;
	} while (taken > 0 && why == NULL);
	inlet->have -= at;
	memmove(inlet->buffer, inlet->buffer + at, inlet->have);
	return why;
}

static bool pause_full(struct sh_inlet *inlet)
{
	uint64_t limit = inlet->transport->options.unreleased_bytes;
	if (atomic_load(&inlet->unreleased) <= limit) {
		return false;
	}
	uv_mutex_lock(&inlet->lock);
	bool paused = atomic_load(&inlet->unreleased) > limit;
	inlet->paused = paused;
	uv_mutex_unlock(&inlet->lock);
	return paused;
}

/* *more: it filled all its room. */
static ssize_t read_some(struct sh_inlet *inlet, bool *more)
{
	struct iovec iov[2];
	struct msghdr message = {.msg_iov = iov};
	size_t left = inlet->big == NULL ? 0 : inlet->big->frame.bytes.size - inlet->big_have;
	size_t room = READ_BYTES - inlet->have;
	if (left > 0) {
		iov[message.msg_iovlen++] =
			(struct iovec){inlet->big->data + inlet->big_have, left};
	}
	iov[message.msg_iovlen++] = (struct iovec){inlet->buffer + inlet->have, room};
	ssize_t got = recvmsg(inlet->watch.fd, &message, 0);
	*more = got == (ssize_t)(left + room);
	return got;
}

/* NULL: all is well; else why the connection is over. */
static const char *inlet_read(struct sh_inlet *inlet, uint64_t now, bool *more)
{
	bool pinged = false;
	ssize_t got = read_some(inlet, more);
	if (got < 0 && (errno == EAGAIN || errno == EINTR)) {
		return NULL;
	}
	if (got <= 0) {
		return got == 0 ? "it hung up" : sh_socket_error(errno);
	}
	inlet->heard = now;
	inlet->have += big_fill(inlet, (size_t)got);
	const char *why = take_all(inlet, &pinged);
	if (why != NULL) {
		return why;
	}
	/* A ping may be stuck behind a large frame on a slow line, so any bytes count as a sign of
	 * life. */
	if (pinged || now >= inlet->ponged + inlet->transport->silence / 4) {
		inlet_pong(inlet, now);
	}
	if (pause_full(inlet)) {
		(void)sh_watch_want(inlet->transport, &inlet->watch, 0);
		inlet->transport->changed = true;
	}
	return NULL;
}

static void inlet_receive(struct sh_inlet *inlet, uint64_t now)
{
	bool more;
	const char *why = inlet_read(inlet, now, &more);
	if (why == NULL) {
		inlet->transport->intake.more |= more;
		return;
	}
	/* The CALL lane closes with the RAFT lane: what the node answered before is read first. */
	struct sh_inlet *calls = inlet->remote->inlet[SH_LANE_CALL];
	more = inlet->hello->lane == SH_LANE_RAFT && calls != NULL;
	while (more && calls->watch.on) {
		more = inlet_read(calls, now, &more) == NULL && more;
	}
	inlet_broken(inlet, why);
}

/* ---- life ---- */

void sh_inlet_release(struct sh_inlet *inlet)
{
	if (atomic_fetch_sub(&inlet->references, 1) == 1) {
		uv_mutex_destroy(&inlet->lock);
		free(inlet);
	}
}

/* What only an open connection needs. */
static void inlet_strip(struct sh_inlet *inlet)
{
	sh_watch_close(&inlet->watch);
	free(inlet->buffer);
	free(inlet->hello);
	free(inlet->big);
	inlet->buffer = NULL;
	inlet->hello = NULL;
	inlet->big = NULL;
}

static bool inlet_build(struct sh_inlet *inlet)
{
	inlet->buffer = malloc(SH_HANDSHAKE_MAX);
	inlet->hello = calloc(1, sizeof(*inlet->hello));
	return inlet->buffer != NULL && inlet->hello != NULL;
}

static bool inlet_unfinished(const struct sh_inlet *inlet)
{
	return inlet->state == SH_INLET_HELLO || inlet->state == SH_INLET_HELD ||
	       inlet->state == SH_INLET_REFUSING;
}

static void inlet_make_room(struct sh_transport *transport)
{
	struct sh_inlet *at = transport->inlets;
	while (at != NULL && !inlet_unfinished(at)) {
		at = at->next;
	}
	RT_ASSERT(at != NULL);
	sh_inlet_close(at);
}

static void inlet_on_ready(struct sh_watch *watch, uint32_t events, uint64_t now);

void sh_inlet_accept(struct sh_transport *transport, int fd, uint64_t now)
{
	struct sh_inlet *inlet = calloc(1, sizeof(*inlet));
	if (inlet == NULL || uv_mutex_init(&inlet->lock) != 0) {
		(void)close(fd);
		free(inlet);
		return;
	}
	inlet->watch = (struct sh_watch){.ready = inlet_on_ready, .fd = -1};
	inlet->transport = transport;
	atomic_init(&inlet->references, 1);
	if (!sh_watch_open(transport, &inlet->watch, fd, EPOLLIN) || !inlet_build(inlet)) {
		inlet_strip(inlet);
		sh_inlet_release(inlet);
		return;
	}
	/* The oldest connection that has not finished its handshake makes room: honest nodes need
	 * an instant for it. */
	if (transport->unfinished == SH_UNFINISHED_MAX) {
		inlet_make_room(transport);
	}
	transport->unfinished++;
	*transport->inlets_tail = inlet;
	transport->inlets_tail = &inlet->next;
	sh_socket_peer(fd, inlet->address, sizeof(inlet->address));
	inlet->deadline = now + SH_HANDSHAKE_MS;
}

/* Only the RAFT lane shows whether the node lives, so the others close with it. */
static void inlet_part(struct sh_inlet *inlet)
{
	struct sh_remote *remote = inlet->remote;
	enum sh_lane lane = SH_LANE_RAFT;
	inlet->remote = NULL;
	while (remote->inlet[lane] != inlet) {
		lane++;
		RT_ASSERT(lane < SH_LANES);
	}
	remote->inlet[lane] = NULL;
	for (uint32_t i = 0; lane == SH_LANE_RAFT && i < SH_LANES; i++) {
		if (remote->inlet[i] != NULL) {
			sh_inlet_close(remote->inlet[i]);
		}
	}
}

/* Frames that are not released yet keep the memory of the inlet, not its connection. */
void sh_inlet_close(struct sh_inlet *inlet)
{
	if (inlet->state == SH_INLET_DEAD) {
		return;
	}
	if (inlet_unfinished(inlet)) {
		inlet->transport->unfinished--;
	}
	inlet->state = SH_INLET_DEAD;
	uv_mutex_lock(&inlet->lock);
	inlet->closed = true;
	uv_mutex_unlock(&inlet->lock);
	inlet->transport->changed = true;
	inlet_strip(inlet);
	if (inlet->remote != NULL) {
		inlet_part(inlet);
	}
}

/* A fresh connection takes 4 KiB at once. */
static bool inlet_say(struct sh_inlet *inlet, const struct sh_handshake *words)
{
	size_t size = sh_handshake_encode(words, inlet->buffer);
	return send(inlet->watch.fd, inlet->buffer, size, MSG_NOSIGNAL) == (ssize_t)size;
}

/* The socket stays open until the other side closes it: closing it first could discard the refusal
 * before it was read. */
static void inlet_refuse(struct sh_inlet *inlet, const char *why)
{
	struct sh_transport *transport = inlet->transport;
	struct sh_handshake words = {
		.kind = SH_REFUSAL, .version_min = SH_VERSION_MIN, .version_max = SH_VERSION_MAX};
	sh_transport_log(transport, inlet->hello->who.node, SH_NOTE_MS, "refused %s: %s",
		inlet->address, why);
	(void)snprintf(words.text, sizeof(words.text), "%s", why);
	inlet->state = SH_INLET_REFUSING;
	if (!inlet_say(inlet, &words) || !sh_watch_want(transport, &inlet->watch, EPOLLIN)) {
		sh_inlet_close(inlet);
	}
}

static void inlet_stand(struct sh_inlet *inlet, uint64_t now)
{
	uint8_t *buffer = malloc(READ_BYTES);
	(void)sh_watch_want(inlet->transport, &inlet->watch, 0);
	inlet->watch.in_intake = inlet->hello->lane != SH_LANE_BULK;
	if (buffer == NULL || !sh_watch_want(inlet->transport, &inlet->watch, EPOLLIN)) {
		free(buffer);
		sh_inlet_close(inlet);
		return;
	}
	free(inlet->buffer);
	inlet->buffer = buffer;
	inlet->ponged = inlet->heard = now;
}

static void inlet_welcome(struct sh_inlet *inlet, struct sh_remote *remote, uint64_t now)
{
	struct sh_transport *transport = inlet->transport;
	const struct sh_handshake *hello = inlet->hello;
	struct sh_handshake words = {.kind = SH_WELCOME, .who = transport->options.self};
	uint32_t version =
		hello->version_max < SH_VERSION_MAX ? hello->version_max : SH_VERSION_MAX;
	words.version_min = version;
	words.version_max = version;
	/* The old connection ends before the new one begins. */
	struct sh_inlet *old = remote->inlet[hello->lane];
	if (old != NULL) {
		sh_inlet_close(old);
	}
	transport->unfinished--;
	transport->changed = true;
	inlet->state = SH_INLET_STANDS;
	inlet->remote = remote;
	remote->inlet[hello->lane] = inlet;
	if (hello->who.incarnation > remote->incarnation) {
		remote->incarnation = hello->who.incarnation;
	}
	if (hello->lane == SH_LANE_RAFT) {
		/* The node is there, and this one's answers go over the connection that this one
		 * dials. */
		sh_outlet_retry_now(&remote->outlet[SH_LANE_RAFT]);
	}
	if (inlet_say(inlet, &words)) {
		inlet_stand(inlet, now);
	} else {
		sh_inlet_close(inlet);
	}
}

/* Another process was connected as the same node when this one said hello. If that process is heard
 * after the hello, it lives, and this one is refused. If it closes, or is silent for long enough,
 * it is gone. */
static void judge_clone(struct sh_inlet *inlet, struct sh_remote *remote, uint64_t now)
{
	struct sh_transport *transport = inlet->transport;
	const struct sh_inlet *old = remote->inlet[SH_LANE_RAFT];
	if (old == NULL || old->hello->who.instance == inlet->hello->who.instance) {
		inlet_welcome(inlet, remote, now);
		return;
	}
	uint64_t heard = old->heard;
	if (heard > inlet->greeted) {
		char why[SH_REFUSAL_MAX + 1];
		sh_gate_clone(old, inlet->hello, why);
		inlet_refuse(inlet, why);
	} else if (now >= heard + transport->silence) {
		inlet_welcome(inlet, remote, now);
	} else {
		inlet->state = SH_INLET_HELD;
		inlet->deadline = heard + transport->silence + SH_HANDSHAKE_MS;
		(void)sh_watch_want(transport, &inlet->watch, 0);
		/* Nothing tells this inlet when the other process is heard, so it looks again
		 * soon. */
		sh_transport_note_due(transport, now + 10);
	}
}

static void inlet_judge(struct sh_inlet *inlet, uint64_t now)
{
	struct sh_transport *transport = inlet->transport;
	const struct sh_handshake *hello = inlet->hello;
	char why[SH_REFUSAL_MAX + 1];
	if (!sh_gate_hello(transport, hello, why)) {
		inlet_refuse(inlet, why);
		return;
	}
	struct sh_remote *remote = sh_transport_remote(transport, hello->who.node);
	if (remote == NULL) {
		sh_inlet_close(inlet);
		return;
	}
	if (hello->lane == SH_LANE_RAFT) {
		judge_clone(inlet, remote, now);
		return;
	}
	const struct sh_inlet *raft = remote->inlet[SH_LANE_RAFT];
	if (raft == NULL || raft->hello->who.instance != hello->who.instance) {
		/* The node's RAFT lane just broke; the node will see that too, and dial all lanes
		 * anew. */
		sh_inlet_close(inlet);
		return;
	}
	inlet_welcome(inlet, remote, now);
}

static void close_stranger(struct sh_inlet *inlet, const char *why)
{
	sh_transport_log(inlet->transport, 0, SH_NOTE_MS, "closed a connection from %s: %s",
		inlet->address, why);
	sh_inlet_close(inlet);
}

static void hear_hello(struct sh_inlet *inlet, uint64_t now)
{
	char words[SH_REFUSAL_MAX + 1];
	const char *why = "it said no hello of a node";
	rt_err err = sh_gate_recv(inlet->watch.fd, inlet->buffer, &inlet->have, inlet->hello, &why);
	if (err == RT_E_AGAIN) {
		return;
	}
	inlet->have = 0;
	inlet->greeted = now;
	if (err == RT_E_VERSION) {
		(void)sh_gate_version(inlet->transport, inlet->hello, words);
		inlet_refuse(inlet, words);
	} else if (err != RT_OK || inlet->hello->kind != SH_HELLO) {
		close_stranger(inlet, why);
	} else {
		inlet_judge(inlet, now);
	}
}

static void inlet_on_ready(struct sh_watch *watch, uint32_t events, uint64_t now)
{
	struct sh_inlet *inlet = (struct sh_inlet *)(void *)watch;
	(void)events;
	if (inlet->state == SH_INLET_STANDS) {
		inlet_receive(inlet, now);
	} else if (inlet->state == SH_INLET_HELLO) {
		hear_hello(inlet, now);
	} else {
		sh_inlet_close(inlet); /* the node that was refused has hung up */
	}
}

/* A paused inlet reads nothing, so it cannot know whether the peer lives, but it goes on sending
 * pongs. A dead peer shows when it reads again. */
static void inlet_watch(struct sh_inlet *inlet, uint64_t now)
{
	struct sh_transport *transport = inlet->transport;
	uv_mutex_lock(&inlet->lock);
	bool paused = inlet->paused;
	uv_mutex_unlock(&inlet->lock);
	if (inlet->hello->lane != SH_LANE_RAFT) {
		return;
	}
	if (paused) {
		uint64_t due = inlet->ponged + transport->silence / 4;
		if (now >= due) {
			inlet_pong(inlet, now);
			due = now + transport->silence / 4;
		}
		sh_transport_note_due(transport, due);
		return;
	}
	uint64_t silent_at = inlet->heard + 2 * transport->silence;
	if (now >= silent_at) {
		sh_transport_log(transport, inlet->hello->who.node, SH_NOTE_MS,
			"closed its connection: it is silent");
		sh_inlet_close(inlet);
		return;
	}
	sh_transport_note_due(transport, silent_at);
}

static void inlet_resume(struct sh_inlet *inlet, uint64_t now)
{
	uv_mutex_lock(&inlet->lock);
	inlet->paused = false;
	uv_mutex_unlock(&inlet->lock);
	inlet->heard = now;
	if (!sh_watch_want(inlet->transport, &inlet->watch, EPOLLIN)) {
		inlet_broken(inlet, sh_socket_error(errno));
	}
}

void sh_inlet_step(struct sh_inlet *inlet, uint64_t now)
{
	if (inlet->state == SH_INLET_HELD) {
		judge_clone(
			inlet, sh_transport_remote(inlet->transport, inlet->hello->who.node), now);
	}
	if (inlet->state == SH_INLET_STANDS && atomic_exchange(&inlet->resume, false)) {
		inlet_resume(inlet, now);
	}
	if (inlet->state == SH_INLET_STANDS) {
		inlet_watch(inlet, now);
	} else if (inlet->state == SH_INLET_HELLO && now >= inlet->deadline) {
		close_stranger(inlet, "it said no hello in time");
	} else if (inlet_unfinished(inlet) && now >= inlet->deadline) {
		sh_inlet_close(inlet);
	} else if (inlet_unfinished(inlet)) {
		sh_transport_note_due(inlet->transport, inlet->deadline);
	}
}
