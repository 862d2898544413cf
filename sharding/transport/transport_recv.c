#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/uio.h>

#include "runtime/base/assert.h"
#include "runtime/base/container.h"
#include "sharding/transport/socket.h"
#include "sharding/transport/transport_core.h"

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
	uint8_t word[SH_LENGTH] = {0};
	inlet->ponged = now;
	(void)sh_watch_write(&inlet->watch, &(struct iovec){word, sizeof(word)}, 1);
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
static ssize_t read_some(struct sh_inlet *inlet, bool *more, const char **why)
{
	struct iovec iov[2];
	size_t count = 0;
	size_t left = inlet->big == NULL ? 0 : inlet->big->frame.bytes.size - inlet->big_have;
	size_t room = READ_BYTES - inlet->have;
	if (left > 0) {
		iov[count++] = (struct iovec){inlet->big->data + inlet->big_have, left};
	}
	iov[count++] = (struct iovec){inlet->buffer + inlet->have, room};
	ssize_t got = sh_watch_read(&inlet->watch, iov, count, why);
	*more = got == (ssize_t)(left + room);
	if (got >= 0 && sh_watch_has_input(&inlet->watch)) {
		*more = inlet->transport->changed = true; /* sh_inlet_tend reads it */
	}
	return got;
}

/* NULL: all is well; else why the connection is over. */
static const char *inlet_read(struct sh_inlet *inlet, uint64_t now, bool *more)
{
	bool pinged = false;
	const char *why = NULL;
	ssize_t got = read_some(inlet, more, &why);
	if (got <= 0) {
		return why;
	}
	inlet->heard = now;
	inlet->have += big_fill(inlet, (size_t)got);
	why = take_all(inlet, &pinged);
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

void sh_inlet_receive(struct sh_inlet *inlet, uint64_t now)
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

void sh_inlet_stand(struct sh_inlet *inlet, uint64_t now)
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

void sh_inlet_tend(struct sh_inlet *inlet, uint64_t now)
{
	if (atomic_exchange(&inlet->resume, false)) {
		inlet_resume(inlet, now);
	}
	if (inlet->watch.on && sh_watch_has_input(&inlet->watch)) {
		sh_inlet_receive(inlet, now);
		sh_transport_note_due(inlet->transport, now); /* There may be more. */
	}
	if (inlet->state == SH_INLET_STANDS) {
		inlet_watch(inlet, now);
	}
}
