/* transport.c - the transport's public functions, its table of remote nodes, and the event loop of
 * its I/O thread. */
#include "sharding/transport/transport.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "runtime/base/assert.h"
#include "runtime/base/budget.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"
#include "runtime/base/log.h"
#include "sharding/transport/relay.h"
#include "sharding/transport/socket.h"
#include "sharding/transport/transport_core.h"

#define SILENCE_MS       2000u
/* Limit of one send queue. The budget covers two peers, each with three queues (lanes). */
#define QUEUE_BYTES      (rt_budget(RT_BUDGET_PEERS) / 6)
#define UNRELEASED_BYTES (32u * 1024u * 1024u)
#define ACCEPT_AGAIN_MS  100u /* delay after a failed accept, most likely for lack of descriptors */
#define NEVER            UINT64_MAX
#define EVENTS           64

void sh_transport_wake(struct sh_transport *transport)
{
	uint64_t one = 1;
	/* The write fails only if the eventfd's counter is full, after 2^64 wakeups. */
	(void)!write(transport->waker.fd, &one, sizeof(one));
}

void sh_transport_note_due(struct sh_transport *transport, uint64_t at)
{
	transport->due = at < transport->due ? at : transport->due;
}

/* ---- sockets ---- */

bool sh_watch_want(struct sh_transport *transport, struct sh_watch *watch, uint32_t events)
{
	struct epoll_event event = {.events = events, .data.ptr = watch};
	int how = !watch->on ? EPOLL_CTL_ADD : events == 0 ? EPOLL_CTL_DEL : EPOLL_CTL_MOD;
	if (events == 0 && !watch->on) {
		return true;
	}
	int epoll = watch->in_intake ? transport->intake.watch.fd : transport->epoll;
	bool done = epoll_ctl(epoll, how, watch->fd, &event) == 0;
	RT_ASSERT(done || how == EPOLL_CTL_ADD);
	if (how != EPOLL_CTL_MOD) {
		/* Threads that send frames also get here, with EPOLL_CTL_MOD only, and must not
		 * write `on`. */
		watch->on = done && events != 0;
	}
	return done;
}

bool sh_watch_open(struct sh_transport *transport, struct sh_watch *watch, int fd, uint32_t events)
{
	RT_ASSERT(watch->fd < 0 && fd >= 0 && watch->ready != NULL);
	watch->fd = fd;
	watch->on = false;
	return sh_watch_want(transport, watch, events);
}

void sh_watch_close(struct sh_watch *watch)
{
	rt_tls_close(watch->tls);
	watch->tls = NULL;
	if (watch->fd >= 0) {
		(void)close(watch->fd);
		watch->fd = -1;
	}
}

/* ---- log ---- */

/* Rate-limits log lines by a hash of node and text. Two lines that collide in the table are both
 * logged more often. */
static bool logged_recently(
	struct sh_transport *transport, uint64_t node, const char *text, uint64_t period_ms)
{
	uint64_t hash = rt_hash(text, strlen(text)) ^ rt_hash_mix(node);
	uint64_t now = rt_clock_now_ms();
	struct sh_note *note = &transport->notes[hash % SH_NOTES];
	if (note->hash == hash && now < note->at + period_ms) {
		return true;
	}
	*note = (struct sh_note){.hash = hash, .at = now};
	return false;
}

void sh_transport_log(
	struct sh_transport *transport, uint64_t node, uint64_t period_ms, const char *fmt, ...)
{
	char text[SH_REFUSAL_MAX + 512];
	va_list list;
	va_start(list, fmt);
	(void)vsnprintf(text, sizeof(text), fmt, list);
	va_end(list);
	if (logged_recently(transport, node, text, period_ms)) {
		return;
	}
	if (node == 0) {
		rt_log(RT_LOG_WARN, "transport", "%s", text);
	} else {
		rt_log(RT_LOG_WARN, "transport", "node %" PRIu64 ": %s", node, text);
	}
}

/* ---- nodes ---- */

static uint32_t transport_slot_of(uint64_t node)
{
	return (uint32_t)(node * UINT64_C(0x9e3779b97f4a7c15) >> 52) % SH_SLOTS;
}

/* Looks up a remote without a lock, on any thread. A table entry is never cleared, and is stored
 * (seq_cst) only after its remote is initialised. The table is never full, so the loop ends. */
static struct sh_remote *transport_find(const struct sh_transport *transport, uint64_t node)
{
	for (uint32_t at = transport_slot_of(node);; at = (at + 1) % SH_SLOTS) {
		struct sh_remote *remote = atomic_load(&transport->slots[at]);
		if (remote == NULL || remote->node == node) {
			return remote;
		}
	}
}

static void remote_free(struct sh_remote *remote)
{
	for (uint32_t i = 0; i < SH_LANES; i++) {
		sh_outbound_done(&remote->outbound[i]);
	}
	free(remote);
}

/* The caller holds transport->lock. */
static struct sh_remote *find_or_make(struct sh_transport *transport, uint64_t node)
{
	struct sh_remote *remote = transport_find(transport, node);
	uint32_t count = atomic_load(&transport->count);
	if (remote != NULL || count == SH_REMOTES_MAX) {
		return remote;
	}
	remote = calloc(1, sizeof(*remote));
	if (remote == NULL) {
		return NULL;
	}
	remote->transport = transport;
	remote->node = node;
	for (uint32_t i = 0; i < SH_LANES; i++) {
		sh_outbound_init(&remote->outbound[i], remote, (enum sh_lane)i);
	}
	uint32_t at = transport_slot_of(node);
	while (atomic_load(&transport->slots[at]) != NULL) {
		at = (at + 1) % SH_SLOTS;
	}
	transport->remotes[count] = remote;
	atomic_store(&transport->slots[at], remote);
	atomic_store(&transport->count, count + 1);
	return remote;
}

struct sh_remote *sh_transport_remote(struct sh_transport *transport, uint64_t node)
{
	struct sh_remote *remote = transport_find(transport, node);
	if (remote == NULL) {
		uv_mutex_lock(&transport->lock);
		remote = find_or_make(transport, node);
		uv_mutex_unlock(&transport->lock);
	}
	return remote;
}

static bool transport_lane_is_open(const struct sh_remote *remote, enum sh_lane lane)
{
	return remote->outbound[lane].state == SH_DIAL_OPEN;
}

void sh_remote_update(struct sh_remote *remote, const char *why)
{
	const struct sh_transport_options *options = &remote->transport->options;
	bool up = transport_lane_is_open(remote, SH_LANE_RAFT) &&
		  transport_lane_is_open(remote, SH_LANE_CALL);
	if (atomic_load(&remote->up) == up) {
		return;
	}
	atomic_store(&remote->up, up);
	if (up) {
		rt_log(RT_LOG_INFO, "transport", "node %" PRIu64 ": connected to %s", remote->node,
			remote->dialled);
	} else {
		rt_log(RT_LOG_WARN, "transport", "node %" PRIu64 ": lost the connection to %s: %s",
			remote->node, remote->dialled, why == NULL ? "this node closed it" : why);
	}
	options->port->changed(options->arg, remote->node, up);
}

/* Closes the connections to the node if its URL has changed or was removed. */
static void transport_redirect(struct sh_remote *remote)
{
	struct sh_transport *transport = remote->transport;
	uv_mutex_lock(&transport->lock);
	bool changed = remote->url_changed;
	char url[SH_URL_MAX + 1];
	memcpy(url, remote->url, sizeof(url));
	remote->url_changed = false;
	uv_mutex_unlock(&transport->lock);
	if (!changed) {
		return;
	}
	for (uint32_t i = 0; i < SH_LANES; i++) {
		sh_outbound_close(&remote->outbound[i]);
		sh_outbound_retry_now(&remote->outbound[i]);
	}
	sh_remote_update(remote, url[0] == '\0' ? NULL : "the node has another URL now");
	memcpy(remote->dialled, url, sizeof(url));
	if (url[0] == '\0' && remote->inbound[SH_LANE_RAFT] != NULL) {
		sh_inbound_close(remote->inbound[SH_LANE_RAFT]);
	}
}

/* ---- the I/O thread ---- */

static void on_woken(struct sh_watch *watch, uint32_t events, uint64_t now)
{
	struct sh_transport *transport = RT_CONTAINER(watch, struct sh_transport, waker);
	uint64_t count;
	(void)events;
	(void)now;
	(void)!read(watch->fd, &count, sizeof(count));
	transport->changed = true;
}

static void on_accept(struct sh_watch *watch, uint32_t events, uint64_t now)
{
	struct sh_transport *transport = RT_CONTAINER(watch, struct sh_transport, listener);
	(void)events;
	int fd = accept4(watch->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
	transport->changed = true;
	if (fd >= 0) {
		sh_inbound_accept(transport, fd, now);
	} else if (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED) {
		sh_transport_log(transport, 0, SH_NOTE_MS, "cannot accept a connection on %s: %s",
			transport->url, sh_socket_error(errno));
		transport->accept_at = now + ACCEPT_AGAIN_MS;
		(void)sh_watch_want(transport, watch, 0);
	}
}

static void accept_again(struct sh_transport *transport, uint64_t now)
{
	if (transport->accept_at != 0 && now >= transport->accept_at) {
		bool on = sh_watch_want(transport, &transport->listener, EPOLLIN);
		transport->accept_at = on ? 0 : now + ACCEPT_AGAIN_MS;
	}
	if (transport->accept_at != 0) {
		sh_transport_note_due(transport, transport->accept_at);
	}
}

static void transport_sweep(struct sh_transport *transport)
{
	struct sh_inbound **at = &transport->inlets;
	while (*at != NULL) {
		struct sh_inbound *inbound = *at;
		if (inbound->state == SH_INBOUND_DEAD) {
			*at = inbound->next;
			sh_inbound_release(inbound);
		} else {
			at = &inbound->next;
		}
	}
	transport->inlets_tail = at;
}

static void transport_step(struct sh_transport *transport, uint64_t now)
{
	transport->due = NEVER;
	accept_again(transport, now);
	sh_intake_step(transport, now);
	for (struct sh_inbound *at = transport->inlets; at != NULL; at = at->next) {
		sh_inbound_step(at, now);
	}
	transport_sweep(transport);
	uint32_t count = atomic_load(&transport->count);
	for (uint32_t i = 0; i < count; i++) {
		transport_redirect(transport->remotes[i]);
		for (uint32_t lane = 0; lane < SH_LANES; lane++) {
			sh_outbound_step(&transport->remotes[i]->outbound[lane], now);
		}
	}
	if (count > 0 && transport->options.port->tick != NULL) {
		if (now >= transport->tick_at) {
			transport->tick_at = now + SH_RELAY_TICK_MS;
			transport->options.port->tick(transport->options.arg);
		}
		sh_transport_note_due(transport, transport->tick_at);
	}
}

static int transport_timeout_ms(const struct sh_transport *transport, uint64_t now)
{
	if (transport->due == NEVER) {
		return -1;
	}
	uint64_t left = transport->due > now ? transport->due - now : 0;
	return left < INT_MAX ? (int)left : INT_MAX;
}

static void hang_up_all(struct sh_transport *transport)
{
	sh_watch_close(&transport->listener);
	sh_socket_unlink(transport->url);
	for (uint32_t i = 0; i < atomic_load(&transport->count); i++) {
		struct sh_remote *remote = transport->remotes[i];
		for (uint32_t lane = 0; lane < SH_LANES; lane++) {
			sh_outbound_close(&remote->outbound[lane]);
		}
		sh_remote_update(remote, NULL);
	}
	for (struct sh_inbound *at = transport->inlets; at != NULL; at = at->next) {
		sh_inbound_close(at);
	}
	transport_sweep(transport);
}

static void transport_run(void *arg)
{
	struct sh_transport *transport = arg;
	struct epoll_event events[EVENTS];
	uint64_t now = rt_clock_now_ms();
	(void)prctl(PR_SET_NAME, "sh-transport");
	uv_mutex_lock(&transport->io_lock);
	transport->changed = true;
	while (!atomic_load(&transport->stopping)) {
		/* Check the connections only after a change of state or when a timeout is due, not
		 * for each frame. */
		if (transport->changed || now >= transport->due) {
			transport->changed = false;
			transport_step(transport, now);
		}
		int timeout_ms = transport_timeout_ms(transport, now);
		uv_mutex_unlock(&transport->io_lock);
		int count = epoll_wait(transport->epoll, events, EVENTS, timeout_ms);
		uv_mutex_lock(&transport->io_lock);
		now = rt_clock_now_ms();
		sh_intake_help(transport, now);
		for (int i = 0; i < count; i++) {
			struct sh_watch *watch = events[i].data.ptr;
			if (watch->fd >= 0) {
				watch->ready(watch, events[i].events, now);
			}
		}
	}
	hang_up_all(transport);
	uv_mutex_unlock(&transport->io_lock);
}

/* ---- open and close ---- */

static rt_err listen_on(
	struct sh_transport *transport, const char *listen, int *socket, struct rt_errinfo *info)
{
	int fd = -1;
	if (socket != NULL && *socket >= 0) {
		fd = *socket;
		*socket = -1;
		(void)snprintf(transport->url, sizeof(transport->url), "%s", listen);
	} else {
		RT_TRY(sh_socket_listen(listen, transport->url, sizeof(transport->url), &fd, info));
	}
	int waker = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
	transport->epoll = epoll_create1(EPOLL_CLOEXEC);
	if (!sh_watch_open(transport, &transport->listener, fd, EPOLLIN) || waker < 0 ||
		!sh_watch_open(transport, &transport->waker, waker, EPOLLIN) ||
		!sh_intake_open(transport)) {
		return rt_errinfo_set(info, RT_E_IO, "open transport: %s", sh_socket_error(errno));
	}
	return RT_OK;
}

static rt_err take_options(struct sh_transport *transport,
	const struct sh_transport_options *options, struct rt_errinfo *info)
{
	struct sh_identity *self = &transport->options.self;
	transport->options = *options;
	transport->silence = options->silence_ms == 0 ? SILENCE_MS : options->silence_ms;
	if (options->retry_ms == 0) {
		transport->options.retry_ms = SH_RETRY_MS;
	}
	if (options->queue_bytes == 0) {
		transport->options.queue_bytes = QUEUE_BYTES;
	}
	if (options->unreleased_bytes == 0) {
		transport->options.unreleased_bytes = UNRELEASED_BYTES;
	}
	transport->options.listen = NULL;
	transport->options.socket = NULL;
	self->rpc = strdup(options->self.rpc == NULL ? "" : options->self.rpc);
	self->peer = strdup(options->self.peer == NULL ? transport->url : options->self.peer);
	if (self->rpc == NULL || self->peer == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "open transport: out of memory");
	}
	if (!sh_identity_valid(self)) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"open transport: this node's cluster id, node id, key or URL is invalid");
	}
	return RT_OK;
}

/* Frees the transport, which may be only partly built. */
static void transport_dismantle(struct sh_transport *transport)
{
	for (uint32_t i = 0; i < atomic_load(&transport->count); i++) {
		remote_free(transport->remotes[i]);
	}
	if (transport->listener.fd >= 0) {
		sh_watch_close(&transport->listener);
		sh_socket_unlink(transport->url);
	}
	sh_watch_close(&transport->waker);
	sh_watch_close(&transport->intake.watch);
	if (transport->epoll >= 0) {
		(void)close(transport->epoll);
	}
	free((void *)(uintptr_t)transport->options.self.rpc);
	free((void *)(uintptr_t)transport->options.self.peer);
	uv_mutex_destroy(&transport->io_lock);
	uv_mutex_destroy(&transport->lock);
	free(transport);
}

static rt_err transport_build(struct sh_transport *transport,
	const struct sh_transport_options *options, struct rt_errinfo *info)
{
	RT_TRY(listen_on(transport, options->listen, options->socket, info));
	RT_TRY(take_options(transport, options, info));
	if (uv_thread_create(&transport->io_thread, transport_run, transport) != 0) {
		return rt_errinfo_set(
			info, RT_E_NOMEM, "open transport: cannot start the I/O thread");
	}
	return RT_OK;
}

rt_err sh_transport_open(const struct sh_transport_options *options, struct sh_transport **out,
	struct rt_errinfo *info)
{
	struct sh_transport *transport = calloc(1, sizeof(*transport));
	if (transport == NULL) {
		return rt_errinfo_set(info, RT_E_NOMEM, "open transport: out of memory");
	}
	transport->inlets_tail = &transport->inlets;
	uv_mutex_init(&transport->lock);
	uv_mutex_init(&transport->io_lock);
	transport->epoll = -1;
	transport->intake.watch.fd = -1;
	transport->listener = (struct sh_watch){.ready = on_accept, .fd = -1};
	transport->waker = (struct sh_watch){.ready = on_woken, .fd = -1};
	rt_err err = transport_build(transport, options, info);
	if (err != RT_OK) {
		transport_dismantle(transport);
		return err;
	}
	*out = transport;
	return RT_OK;
}

void sh_transport_close(struct sh_transport *transport)
{
	if (transport == NULL) {
		return;
	}
	atomic_store(&transport->stopping, true);
	sh_transport_wake(transport);
	(void)uv_thread_join(&transport->io_thread);
	transport_dismantle(transport);
}

/* ---- functions for other threads ---- */

const char *sh_transport_url(const struct sh_transport *transport)
{
	return transport->url;
}

rt_err sh_transport_peer(struct sh_transport *transport, uint64_t node, const char *url)
{
	if (node == 0 || node == transport->options.self.node ||
		(url != NULL && (url[0] == '\0' || strlen(url) > SH_URL_MAX))) {
		return RT_E_INVAL;
	}
	struct sh_remote *remote = url == NULL ? transport_find(transport, node)
					       : sh_transport_remote(transport, node);
	if (remote == NULL) {
		return url == NULL ? RT_OK : RT_E_NOMEM;
	}
	const char *wanted = url == NULL ? "" : url;
	uv_mutex_lock(&transport->lock);
	if (url == NULL || strcmp(remote->url, wanted) != 0) {
		(void)snprintf(remote->url, sizeof(remote->url), "%s", wanted);
		remote->url_changed = true;
		sh_transport_wake(transport);
	}
	uv_mutex_unlock(&transport->lock);
	return RT_OK;
}

static rt_err transport_send(struct sh_transport *transport, uint64_t node, enum sh_lane lane,
	struct rt_bytes frame, bool compress)
{
	const uint64_t limit =
		transport->options.queue_bytes / ((lane & SH_LANE_YIELD) != 0 ? 2 : 1);
	lane &= ~SH_LANE_YIELD;
	if (frame.size == 0 || lane >= SH_LANES) {
		return RT_E_INVAL;
	}
	if (frame.size > SH_FRAME_MAX) {
		return RT_E_TOOLARGE;
	}
	struct sh_remote *remote = transport_find(transport, node);
	return remote == NULL ? RT_E_CLOSED
			      : sh_outbound_send(&remote->outbound[lane], frame, compress, limit);
}

rt_err sh_transport_send(
	struct sh_transport *transport, uint64_t node, enum sh_lane lane, struct rt_bytes frame)
{
	return transport_send(transport, node, lane, frame, false);
}

rt_err sh_transport_send_compressed(
	struct sh_transport *transport, uint64_t node, enum sh_lane lane, struct rt_bytes frame)
{
	return transport_send(transport, node, lane, frame, true);
}

bool sh_transport_up(const struct sh_transport *transport, uint64_t node)
{
	const struct sh_remote *remote = transport_find(transport, node);
	return remote != NULL && atomic_load(&remote->up);
}

bool sh_transport_rejects(const struct sh_transport *transport, uint64_t node, uint64_t instance)
{
	const struct sh_remote *remote = transport_find(transport, node);
	return remote == NULL || remote->is_refused ||
	       (atomic_load(&remote->up) && remote->instance != instance);
}
