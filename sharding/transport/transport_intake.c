/* transport_intake.c - keeps the inbound RAFT and CALL connections in an epoll set of their own, so
 * that the shard thread that needs their frames can poll and read them directly. BULK connections
 * stay with the I/O thread, since no call waits for a single chunk. */
#include <sys/epoll.h>

#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "sharding/transport/transport_core.h"

#define EVENTS 128 /* epoll events per wait: a RAFT and a CALL connection from each of 64 nodes */
#define PASSES 64u /* reads up to 8 MiB per connection, more than a socket buffers */
/* How often per silence_ms the I/O thread reads the connections that another thread polls
 * (sh_transport_lend), so that pings get a pong in time. */
#define HELPS  8u

/* Reads everything that has arrived, so that a heartbeat behind many records is seen too. */
static void intake_read(struct sh_transport *transport, uint64_t now)
{
	struct sh_intake *intake = &transport->intake;
	struct epoll_event events[EVENTS];
	uint32_t passes = 0;
	do {
		int count = epoll_wait(intake->watch.fd, events, EVENTS, 0);
		intake->more = count == EVENTS;
		for (int i = 0; i < count; i++) {
			struct sh_watch *watch = events[i].data.ptr;
			if (watch->fd >= 0) {
				watch->ready(watch, events[i].events, now);
			}
		}
	} while (intake->more && ++passes < PASSES);
}

static void intake_on_ready(struct sh_watch *watch, uint32_t events, uint64_t now)
{
	(void)events;
	intake_read(RT_CONTAINER(watch, struct sh_transport, intake.watch), now);
}

bool sh_intake_open(struct sh_transport *transport)
{
	int fd = epoll_create1(EPOLL_CLOEXEC);
	transport->intake.watch.ready = intake_on_ready;
	return fd >= 0 && sh_watch_open(transport, &transport->intake.watch, fd, EPOLLIN);
}

void sh_intake_help(struct sh_transport *transport, uint64_t now)
{
	if (!transport->intake.watch.on) {
		intake_read(transport, now);
	}
}

void sh_intake_step(struct sh_transport *transport, uint64_t now)
{
	struct sh_intake *intake = &transport->intake;
	bool lent = atomic_load(&intake->lent);
	if (lent == intake->watch.on) {
		/* Poll the epoll set unless it is lent to a shard thread, which then polls it. If
		 * memory is short, the set is not polled here either, and the next step retries. */
		(void)sh_watch_want(transport, &intake->watch, lent ? 0 : EPOLLIN);
	}
	if (!intake->watch.on && transport->inlets != NULL) {
		sh_transport_note_due(transport, now + transport->silence / HELPS + 1);
	}
}

int sh_transport_lend(struct sh_transport *transport)
{
	atomic_store(&transport->intake.lent, true);
	sh_transport_wake(transport);
	return transport->intake.watch.fd;
}

void sh_transport_recall(struct sh_transport *transport)
{
	atomic_store(&transport->intake.lent, false);
	sh_transport_wake(transport);
}

void sh_transport_take(struct sh_transport *transport)
{
	uv_mutex_lock(&transport->io_lock);
	intake_read(transport, rt_clock_now_ms());
	bool changed = transport->changed;
	uv_mutex_unlock(&transport->io_lock);
	if (changed) {
		sh_transport_wake(transport);
	}
}
