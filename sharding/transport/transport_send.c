/* transport_send.c - queues frames on an outbound connection, and writes them to the socket from
 * the sender's own thread where possible. */
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/uio.h>

#include "runtime/base/assert.h"
#include "sharding/transport/compress.h"
#include "sharding/transport/transport_core.h"

#define CHUNK_BYTES (64u * 1024u)
#define PIECES      8u /* maximum chunks in one write */

/* ---- the send queue ---- */

static struct sh_chunk *chunk_new(size_t capacity)
{
	struct sh_chunk *chunk = malloc(sizeof(*chunk) + capacity);
	if (chunk != NULL) {
		*chunk = (struct sh_chunk){.capacity = capacity};
	}
	return chunk;
}

static void chunk_put(struct sh_chunk *chunk, struct rt_bytes head, struct rt_bytes frame)
{
	uint8_t *at = chunk->data + chunk->used;
	RT_ASSERT(head.size + frame.size <= chunk->capacity - chunk->used);
	memcpy(at, head.data, head.size);
	memcpy(at + head.size, frame.data, frame.size);
	chunk->used += head.size + frame.size;
}

static void queue_link(struct sh_outbound *outbound, struct sh_chunk *chunk)
{
	*(outbound->last == NULL ? &outbound->queue : &outbound->last->next) = chunk;
	outbound->last = chunk;
}

/* Appends a frame to the queue. `own` is NULL, or a chunk that already holds this large frame. */
static rt_err queue_put(struct sh_outbound *outbound, struct rt_bytes head, struct rt_bytes frame,
	struct sh_chunk *own, uint64_t limit_bytes)
{
	size_t need = head.size + frame.size;
	/* One frame always fits, whatever the limit. */
	if (outbound->queued != 0 && outbound->queued + need > limit_bytes) {
		return RT_E_FULL;
	}
	if (own != NULL) {
		queue_link(outbound, own);
		outbound->queued += need;
		return RT_OK;
	}
	struct sh_chunk *last = outbound->last;
	if (last == NULL || last->capacity - last->used < need) {
		last = outbound->spare != NULL ? outbound->spare : chunk_new(CHUNK_BYTES);
		if (last == NULL) {
			return RT_E_NOMEM;
		}
		outbound->spare = NULL;
		queue_link(outbound, last);
	}
	chunk_put(last, head, frame);
	outbound->queued += need;
	return RT_OK;
}

/* Inserts a ping into the chunks being sent: at the front, or after the first chunk if that is
 * partly sent. Chunks hold whole frames, so the ping never splits a frame. */
static void flight_ping(struct sh_outbound *outbound)
{
	struct sh_chunk *ping = chunk_new(SH_LENGTH);
	if (ping == NULL) {
		return;
	}
	memset(ping->data, 0, SH_LENGTH);
	ping->used = SH_LENGTH;
	struct sh_chunk **at = outbound->flown == 0 ? &outbound->flight : &outbound->flight->next;
	ping->next = *at;
	*at = ping;
	outbound->queued += SH_LENGTH;
	outbound->ping = false;
}

/* Moves the queued chunks into `flight`, the list of chunks being written, if that list is empty.
 * Also adds a ping if one was requested. Returns false if nothing is left to send. The sending
 * thread calls it with the lock held. */
static bool flight_load(struct sh_outbound *outbound)
{
	if (outbound->flight == NULL) {
		outbound->flight = outbound->queue;
		outbound->flown = 0;
		outbound->queue = NULL;
		outbound->last = NULL;
	}
	if (outbound->ping) {
		flight_ping(outbound);
	}
	outbound->sending = outbound->flight != NULL;
	return outbound->sending;
}

/* Writes the chunks in flight, on the sending thread and without the lock. Returns the bytes
 * written, or 0 if the socket is full or broken. TLS gets one chunk at a time, because it may
 * already have encrypted bytes that it has not accepted, and no ping may be inserted before
 * those. */
static size_t flight_write(struct sh_outbound *outbound)
{
	struct iovec iov[PIECES];
	size_t count = 0;
	size_t most = outbound->watch.tls != NULL ? 1 : PIECES;
	size_t flown = outbound->flown;
	for (struct sh_chunk *at = outbound->flight; at != NULL && count < most; at = at->next) {
		iov[count++] = (struct iovec){at->data + flown, at->used - flown};
		flown = 0;
	}
	RT_ASSERT(count > 0);
	uv_mutex_lock(&outbound->tls_lock);
	size_t size = sh_watch_write(&outbound->watch, iov, count);
	uv_mutex_unlock(&outbound->tls_lock);
	return size;
}

/* Advances by `size` written bytes. Returns the fully written chunks, which the caller frees. */
static struct sh_chunk *flight_advance(struct sh_outbound *outbound, size_t size)
{
	struct sh_chunk *landed = NULL;
	while (size > 0) {
		struct sh_chunk *chunk = outbound->flight;
		RT_ASSERT(chunk != NULL);
		size_t left = chunk->used - outbound->flown;
		if (size < left) {
			outbound->flown += size;
			break;
		}
		size -= left;
		outbound->flown = 0;
		outbound->flight = chunk->next;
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

/* Keeps one written chunk of the standard size for reuse, and returns the other chunks. The caller
 * holds the lock. */
static struct sh_chunk *spare_keep(struct sh_outbound *outbound, struct sh_chunk *landed)
{
	if (landed == NULL || outbound->spare != NULL || landed->capacity != CHUNK_BYTES) {
		return landed;
	}
	struct sh_chunk *rest = landed->next;
	*landed = (struct sh_chunk){.capacity = CHUNK_BYTES};
	outbound->spare = landed;
	return rest;
}

/* Writes until the queue is empty, on the thread that set `sending`. Returns false if the socket
 * accepts no more. */
static bool outbound_flush(struct sh_outbound *outbound)
{
	bool more = true;
	while (more) {
		size_t size = flight_write(outbound);
		if (size == 0) {
			return false;
		}
		struct sh_chunk *landed = flight_advance(outbound, size);
		uv_mutex_lock(&outbound->lock);
		RT_ASSERT(outbound->queued >= size);
		outbound->queued -= size;
		landed = spare_keep(outbound, landed);
		more = flight_load(outbound);
		uv_mutex_unlock(&outbound->lock);
		chunks_free(landed);
	}
	return true;
}

/* Writes the queue, on any thread. What the socket does not accept is left to the I/O thread, which
 * also detects a broken connection. */
static void outbound_write(struct sh_outbound *outbound)
{
	if (outbound_flush(outbound)) {
		return;
	}
	uv_mutex_lock(&outbound->lock);
	outbound->left = true;
	uv_mutex_unlock(&outbound->lock);
	(void)sh_watch_want(outbound->remote->transport, &outbound->watch, EPOLLIN | EPOLLOUT);
}

static struct rt_bytes outbound_write_head(
	uint8_t out[SH_HEAD_MAX], uint32_t version, struct rt_bytes frame, uint32_t flags)
{
	uint8_t *at = rt_put_le(out, frame.size | flags, SH_LENGTH);
	if (version >= SH_VERSION_CHECKSUMS) {
		at = rt_put_le(at, sh_checksum(out, SH_LENGTH), SH_CHECKSUM);
		at = rt_put_le(at, sh_checksum(frame.data, frame.size), SH_CHECKSUM);
	}
	return rt_bytes_of(out, (size_t)(at - out));
}

static rt_err outbound_send(struct sh_outbound *outbound, uint32_t version, struct rt_bytes frame,
	uint32_t flags, uint64_t limit_bytes)
{
	uint8_t bytes[SH_HEAD_MAX];
	const struct rt_bytes head = outbound_write_head(bytes, version, frame, flags);
	struct sh_chunk *own = NULL;
	if (head.size + frame.size > CHUNK_BYTES) {
		own = chunk_new(head.size + frame.size);
		if (own == NULL) {
			return RT_E_NOMEM;
		}
		chunk_put(own, head, frame);
	}
	uv_mutex_lock(&outbound->lock);
	/* A node of another version may have replaced the peer meanwhile. */
	const bool usable = outbound->is_open && outbound->version == version;
	rt_err err = usable ? queue_put(outbound, head, frame, own, limit_bytes) : RT_E_CLOSED;
	bool start = err == RT_OK && !outbound->sending && flight_load(outbound);
	if (start) {
		atomic_fetch_add(&outbound->writers, 1);
	}
	uv_mutex_unlock(&outbound->lock);
	if (start) {
		outbound_write(outbound);
		atomic_fetch_sub(&outbound->writers, 1);
	}
	if (err != RT_OK) {
		free(own);
	}
	return err;
}

rt_err sh_outbound_send(
	struct sh_outbound *outbound, struct rt_bytes frame, bool compress, uint64_t limit_bytes)
{
	const uint32_t version = outbound->version;
	const struct rt_bytes compressed = compress && version >= SH_VERSION_COMPRESSION
						   ? sh_compress(frame)
						   : (struct rt_bytes){0};
	if (compressed.data == NULL) {
		return outbound_send(outbound, version, frame, 0, limit_bytes);
	}
	rt_err err =
		outbound_send(outbound, version, compressed, SH_LENGTH_COMPRESSED, limit_bytes);
	rt_bytes_free(compressed);
	return err;
}

void sh_outbound_drop(struct sh_outbound *outbound)
{
	chunks_free(outbound->flight);
	chunks_free(outbound->queue);
	outbound->flight = NULL;
	outbound->queue = NULL;
	outbound->last = NULL;
	outbound->queued = 0;
	outbound->flown = 0;
	outbound->sending = false;
	outbound->left = false;
	outbound->ping = false;
}

void sh_outbound_ping(struct sh_outbound *outbound)
{
	uv_mutex_lock(&outbound->lock);
	outbound->ping = true;
	bool start = !outbound->sending && flight_load(outbound);
	uv_mutex_unlock(&outbound->lock);
	if (start) {
		outbound_write(outbound);
	}
}

/* Continues sending when the socket becomes writable. Stops polling for EPOLLOUT before it writes,
 * because after the write another thread may already have begun to send. */
void sh_outbound_writable(struct sh_outbound *outbound)
{
	uv_mutex_lock(&outbound->lock);
	bool left = outbound->left;
	outbound->left = false;
	uv_mutex_unlock(&outbound->lock);
	(void)sh_watch_want(outbound->remote->transport, &outbound->watch, EPOLLIN);
	if (left) {
		outbound_write(outbound);
	}
}
