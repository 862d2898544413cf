/* transport_recv.c - reads frames from inbound connections, responds to pings, and pauses reading
 * while too many frames are unreleased. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/uio.h>

#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "sharding/transport/compress.h"
#include "sharding/transport/socket.h"
#include "sharding/transport/transport_core.h"

#define READ_BYTES  (128u * 1024u)
#define LARGE_BYTES 4096u /* a partial frame of this size or more is read into its own memory */

struct sh_box {
	struct sh_inbound *inbound;
	size_t size; /* size of the whole allocation */
	bool compressed;
	uint32_t checksum; /* valid if the connection's version has checksums */
	struct sh_frame frame;
	uint8_t data[];
};

/* ---- frames ---- */

static struct sh_box *box_new(struct sh_inbound *inbound, size_t size, bool compressed)
{
	struct sh_box *box = malloc(sizeof(*box) + size);
	if (box == NULL) {
		return NULL;
	}
	box->inbound = inbound;
	box->compressed = compressed;
	box->size = sizeof(*box) + size;
	box->frame.from = inbound->hello->who.node;
	box->frame.lane = inbound->hello->lane;
	box->frame.bytes.data = box->data;
	box->frame.bytes.size = size;
	atomic_init(&box->frame.references, 1);
	return box;
}

/* Frees the box, and returns a new box with the decompressed frame. Returns NULL on failure. */
static struct sh_box *box_decompress(struct sh_box *compressed)
{
	const size_t size = sh_decompressed_size(compressed->frame.bytes);
	struct sh_box *box = size == 0 ? NULL : box_new(compressed->inbound, size, false);
	if (box != NULL && !sh_decompress(compressed->frame.bytes, box->data, size)) {
		free(box);
		box = NULL;
	}
	free(compressed);
	return box;
}

static bool inbound_has_checksums(const struct sh_inbound *inbound)
{
	return inbound->hello->version_max >= SH_VERSION_CHECKSUMS;
}

/* Counts a frame with a wrong checksum, and returns the reason for closing the connection. Closing
 * it is safe: as with any broken connection, only the messages in flight are lost. */
static const char *inbound_note_damage(const struct sh_inbound *inbound)
{
	struct sh_transport *transport = inbound->transport;
	transport->damaged_from = inbound->hello->who.node;
	transport->damaged_ms = rt_clock_now_ms();
	transport->damaged_frames++;
	return "the checksum of a frame is wrong";
}

struct sh_damaged_frames sh_transport_damaged_frames(const struct sh_transport *transport)
{
	/* The count is written last, so reading it first ensures that the other fields are at least
	 * as new. */
	const uint64_t count = transport->damaged_frames;
	return (struct sh_damaged_frames){count, transport->damaged_from, transport->damaged_ms};
}

/* Verifies and decompresses a received frame, and passes it to the port's `receive`. Takes
 * ownership of `box`, the allocation that holds the frame. Sets *why if the connection must be
 * closed. */
static void inbound_deliver(struct sh_box *box, const char **why)
{
	struct sh_inbound *inbound = box->inbound;
	struct sh_transport *transport = inbound->transport;
	if (inbound_has_checksums(inbound) &&
		box->checksum != sh_checksum(box->data, box->frame.bytes.size)) {
		free(box);
		*why = inbound_note_damage(inbound);
		return;
	}
	if (box->compressed && (box = box_decompress(box)) == NULL) {
		*why = "a frame cannot be decompressed";
		return;
	}
	atomic_fetch_add(&inbound->references, 1);
	atomic_fetch_add(&inbound->unreleased, box->size);
	transport->options.port->receive(transport->options.arg, &box->frame);
}

void sh_frame_hold(struct sh_frame *frame, uint32_t count)
{
	uint32_t before = atomic_fetch_add(&frame->references, count);
	RT_ASSERT(before > 0 && before + count > before);
}

/* Accounts for a released frame. A paused connection resumes only when half of the limit is free,
 * so that it does not keep pausing and resuming. */
static void recv_uncharge(struct sh_inbound *inbound, size_t size)
{
	uint64_t before = atomic_fetch_sub(&inbound->unreleased, size);
	RT_ASSERT(before >= size);
	/* The transport and its options may be freed already, so they are read only under the lock.
	 * A pause is also decided under the lock, after rechecking `unreleased`: either this thread
	 * sees the pause, or the I/O thread sees the released bytes and does not pause. */
	uv_mutex_lock(&inbound->lock);
	if (inbound->paused && !inbound->closed) {
		uint64_t half = inbound->transport->options.unreleased_bytes / 2;
		if (before > half && before - size <= half) {
			atomic_store(&inbound->resume, true);
			sh_transport_wake(inbound->transport);
		}
	}
	uv_mutex_unlock(&inbound->lock);
}

void sh_frame_release(struct sh_frame *frame)
{
	uint32_t before = atomic_fetch_sub(&frame->references, 1);
	RT_ASSERT(before > 0);
	if (before > 1) {
		return;
	}
	struct sh_box *box = RT_CONTAINER(frame, struct sh_box, frame);
	struct sh_inbound *inbound = box->inbound;
	recv_uncharge(inbound, box->size);
	free(box);
	sh_inbound_release(inbound);
}

/* ---- an open connection ---- */

static void inbound_broken(struct sh_inbound *inbound, const char *why)
{
	sh_transport_log(inbound->transport, inbound->hello->who.node, SH_NOTE_MS,
		"its inbound connection ended: %s", why);
	sh_inbound_close(inbound);
}

/* Sends a pong. If the peer does not read its pongs, the socket fills, and the pong is dropped. */
static void inbound_pong(struct sh_inbound *inbound, uint64_t now)
{
	uint8_t word[SH_LENGTH] = {0};
	inbound->ponged = now;
	(void)sh_watch_write(&inbound->watch, &(struct iovec){word, sizeof(word)}, 1);
}

static size_t big_fill(struct sh_inbound *inbound, size_t size, const char **why)
{
	struct sh_box *big = inbound->big;
	if (big == NULL) {
		return size;
	}
	size_t left = big->frame.bytes.size - inbound->big_have;
	size_t taken = size < left ? size : left;
	inbound->big_have += taken;
	if (taken == left) {
		inbound->big = NULL;
		inbound_deliver(big, why);
	}
	return size - taken;
}

/* Parses one frame or ping at the start of `rest`, and returns the bytes consumed. Returns 0 if
 * more bytes are needed, or after setting *why on an error. */
static size_t inbound_take(
	struct sh_inbound *inbound, struct rt_bytes rest, bool *pinged, const char **why)
{
	if (rest.size < SH_LENGTH) {
		return 0;
	}
	const uint64_t word = rt_get_le(rest.data, SH_LENGTH);
	const size_t size = word & ~SH_LENGTH_COMPRESSED;
	const uint8_t *head = rest.data;
	const size_t head_size = inbound_has_checksums(inbound) ? SH_HEAD_MAX : SH_LENGTH;
	if (word == 0) {
		*pinged = true;
		return SH_LENGTH;
	}
	if (rest.size < head_size) {
		return 0;
	}
	rest = rt_bytes_of(rest.data + head_size, rest.size - head_size);
	if (head_size > SH_LENGTH &&
		rt_get_le(head + SH_LENGTH, SH_CHECKSUM) != sh_checksum(head, SH_LENGTH)) {
		*why = inbound_note_damage(inbound);
		return 0;
	}
	if (size > SH_FRAME_MAX) {
		*why = "a frame is too large or malformed";
		return 0;
	}
	if (size > rest.size && size < LARGE_BYTES) {
		return 0;
	}
	struct sh_box *box = box_new(inbound, size, size != word);
	if (box == NULL) {
		*why = "out of memory for a frame";
		return 0;
	}
	box->checksum = (uint32_t)rt_get_le(head + head_size - SH_CHECKSUM, SH_CHECKSUM);
	/* If the frame is incomplete, its rest will be read straight into `box`. */
	if (size > rest.size) {
		memcpy(box->data, rest.data, rest.size);
		inbound->big = box;
		inbound->big_have = rest.size;
		return head_size + rest.size;
	}
	memcpy(box->data, rest.data, size);
	inbound_deliver(box, why);
	return head_size + size;
}

/* Delivers all complete frames in the buffer. Returns NULL, or why the connection must close. */
static const char *take_all(struct sh_inbound *inbound, bool *pinged)
{
	const char *why = NULL;
	size_t at = 0;
	size_t taken;
	do {
		struct rt_bytes rest = rt_bytes_of(inbound->buffer + at, inbound->have - at);
		taken = inbound_take(inbound, rest, pinged, &why);
		at += taken;
	} while (taken > 0 && why == NULL);
	inbound->have -= at;
	memmove(inbound->buffer, inbound->buffer + at, inbound->have);
	return why;
}

static bool pause_full(struct sh_inbound *inbound)
{
	uint64_t limit = inbound->transport->options.unreleased_bytes;
	if (atomic_load(&inbound->unreleased) <= limit) {
		return false;
	}
	uv_mutex_lock(&inbound->lock);
	bool paused = atomic_load(&inbound->unreleased) > limit;
	inbound->paused = paused;
	uv_mutex_unlock(&inbound->lock);
	return paused;
}

/* Sets *more if the read filled its buffers, so that more may be waiting. */
static ssize_t read_some(struct sh_inbound *inbound, bool *more, const char **why)
{
	struct iovec iov[2];
	size_t count = 0;
	size_t left = inbound->big == NULL ? 0 : inbound->big->frame.bytes.size - inbound->big_have;
	size_t capacity = READ_BYTES - inbound->have;
	if (left > 0) {
		iov[count++] = (struct iovec){inbound->big->data + inbound->big_have, left};
	}
	iov[count++] = (struct iovec){inbound->buffer + inbound->have, capacity};
	ssize_t got = sh_watch_read(&inbound->watch, iov, count, why);
	*more = got == (ssize_t)(left + capacity);
	if (got >= 0 && sh_watch_has_input(&inbound->watch)) {
		/* TLS has buffered more input, which sh_inbound_tick reads */
		*more = inbound->transport->changed = true;
	}
	return got;
}

/* Returns NULL, or why the connection has ended. */
static const char *inbound_read(struct sh_inbound *inbound, uint64_t now, bool *more)
{
	bool pinged = false;
	const char *why = NULL;
	ssize_t got = read_some(inbound, more, &why);
	if (got <= 0) {
		return why;
	}
	inbound->heard = now;
	inbound->have += big_fill(inbound, (size_t)got, &why);
	why = why != NULL ? why : take_all(inbound, &pinged);
	if (why != NULL) {
		return why;
	}
	/* A ping may be stuck behind a large frame on a slow line, so any bytes count as a sign of
	 * life. */
	if (pinged || (inbound->hello->lane == SH_LANE_RAFT &&
			      now >= inbound->ponged + inbound->transport->silence / 4)) {
		inbound_pong(inbound, now);
	}
	if (pause_full(inbound)) {
		(void)sh_watch_want(inbound->transport, &inbound->watch, 0);
		inbound->transport->changed = true;
	}
	return NULL;
}

void sh_inbound_receive(struct sh_inbound *inbound, uint64_t now)
{
	bool more;
	const char *why = inbound_read(inbound, now, &more);
	if (why == NULL) {
		inbound->transport->intake.more |= more;
		return;
	}
	/* Closing a peer's Raft connection also closes its connection for calls (the CALL lane), so
	 * first read the responses that have arrived on that one. */
	struct sh_inbound *calls = inbound->remote->inbound[SH_LANE_CALL];
	more = inbound->hello->lane == SH_LANE_RAFT && calls != NULL;
	while (more && calls->watch.on) {
		more = inbound_read(calls, now, &more) == NULL && more;
	}
	inbound_broken(inbound, why);
}

void sh_inbound_open(struct sh_inbound *inbound, uint64_t now)
{
	uint8_t *buffer = malloc(READ_BYTES);
	(void)sh_watch_want(inbound->transport, &inbound->watch, 0);
	inbound->watch.in_intake = inbound->hello->lane != SH_LANE_BULK;
	if (buffer == NULL || !sh_watch_want(inbound->transport, &inbound->watch, EPOLLIN)) {
		free(buffer);
		sh_inbound_close(inbound);
		return;
	}
	free(inbound->buffer);
	inbound->buffer = buffer;
	inbound->ponged = inbound->heard = now;
}

/* Checks the liveness of a RAFT connection. A paused connection reads nothing, so it cannot tell
 * whether the peer is alive, but it keeps sending pongs. A dead peer is noticed when reading
 * resumes. */
static void inbound_watch(struct sh_inbound *inbound, uint64_t now)
{
	struct sh_transport *transport = inbound->transport;
	uv_mutex_lock(&inbound->lock);
	bool paused = inbound->paused;
	uv_mutex_unlock(&inbound->lock);
	if (inbound->hello->lane != SH_LANE_RAFT) {
		return;
	}
	if (paused) {
		uint64_t due = inbound->ponged + transport->silence / 4;
		if (now >= due) {
			inbound_pong(inbound, now);
			due = now + transport->silence / 4;
		}
		sh_transport_note_due(transport, due);
		return;
	}
	uint64_t silent_at = inbound->heard + 2 * transport->silence;
	if (now >= silent_at) {
		sh_transport_log(transport, inbound->hello->who.node, SH_NOTE_MS,
			"closed its inbound connection, because the node has gone silent");
		sh_inbound_close(inbound);
		return;
	}
	sh_transport_note_due(transport, silent_at);
}

static void inbound_resume(struct sh_inbound *inbound, uint64_t now)
{
	uv_mutex_lock(&inbound->lock);
	inbound->paused = false;
	uv_mutex_unlock(&inbound->lock);
	inbound->heard = now;
	if (!sh_watch_want(inbound->transport, &inbound->watch, EPOLLIN)) {
		inbound_broken(inbound, sh_socket_error(errno));
	}
}

void sh_inbound_tick(struct sh_inbound *inbound, uint64_t now)
{
	if (atomic_exchange(&inbound->resume, false)) {
		inbound_resume(inbound, now);
	}
	if (inbound->watch.on && sh_watch_has_input(&inbound->watch)) {
		sh_inbound_receive(inbound, now);
		sh_transport_note_due(inbound->transport, now); /* More input may be buffered. */
	}
	if (inbound->state == SH_INBOUND_OPEN) {
		inbound_watch(inbound, now);
	}
}
