#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/uio.h>

#include "runtime/base/assert.h"
#include "sharding/transport/transport_core.h"

#define CHUNK_BYTES (64u * 1024u)
#define PIECES      8u /* written at once */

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

/* Called by the thread that sends, without the lock. 0: the socket takes no more, or is broken.
 * TLS gets one chunk at a time: it may have sealed what it has not taken, and no ping must get in
 * front of that. */
static size_t flight_write(struct sh_outlet *outlet)
{
	struct iovec iov[PIECES];
	size_t count = 0;
	size_t most = outlet->watch.tls != NULL ? 1 : PIECES;
	size_t flown = outlet->flown;
	for (struct sh_chunk *at = outlet->flight; at != NULL && count < most; at = at->next) {
		iov[count++] = (struct iovec){at->data + flown, at->used - flown};
		flown = 0;
	}
	RT_ASSERT(count > 0);
	uv_mutex_lock(&outlet->sealing);
	size_t size = sh_watch_write(&outlet->watch, iov, count);
	uv_mutex_unlock(&outlet->sealing);
	return size;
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

/* Called by the thread that set `sending`, until nothing waits. False: the socket takes no more. */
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

void sh_outlet_drop(struct sh_outlet *outlet)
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

void sh_outlet_ping(struct sh_outlet *outlet)
{
	uv_mutex_lock(&outlet->lock);
	outlet->ping = true;
	bool start = !outlet->sending && flight_load(outlet);
	uv_mutex_unlock(&outlet->lock);
	if (start) {
		outlet_launch(outlet);
	}
}

/* It stops waiting for room before it writes: afterwards another thread may have begun to send. */
void sh_outlet_go_on(struct sh_outlet *outlet)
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
