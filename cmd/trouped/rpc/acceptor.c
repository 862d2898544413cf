/* Accepts connections. One too many is accepted as well, as a guest: it is answered BUSY, and
 * admitted once there is a place. Guests have few places of their own, and the oldest gives its
 * place to the next. Where tokens are needed, a place is one's own only once a good one was shown. */
#include <errno.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cmd/trouped/rpc/rpc_core.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/budget.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define ACCEPTS         32u /* before those that are here have their turn */
#define GUESTS_MAX      1024u
#define GUEST_MS        100u /* in which a guest can ask and be told */
#define OUSTED_MAX      4u   /* for one place; a guest that goes leaves none */
#define PAUSE_MS        10u
#define WARN_EVERY_MS   60000u
#define DESCRIPTORS_MAX (1u << 24)

/* ---- how many ---- */

static uint32_t entrance_least(uint64_t a, uint64_t b)
{
	return (uint32_t)(a < b ? a : b);
}

static void entrance_set_limits(struct td_listener *listener)
{
	struct td_listener_options *options = &listener->options;
	struct td_entrance *entrance = &listener->entrance;
	struct rlimit limit = {.rlim_cur = DESCRIPTORS_MAX};
	(void)getrlimit(RLIMIT_NOFILE, &limit);
	uint32_t all = entrance_least(limit.rlim_cur, DESCRIPTORS_MAX);
	entrance->guests_max = entrance_least(all / 32 + 1, GUESTS_MAX);
	uint32_t most = all - all / 8 - entrance->guests_max;
	entrance->descriptor_max = (int)most;
	if (options->connections_max == 0) {
		options->connections_max = entrance_least(
			most - entrance_least(options->descriptors_wanted, all / 4),
			rt_budget(RT_BUDGET_CONNECTIONS) * 2 / 3 / /* the rest is for HTTP */
				(options->tls != NULL ? RT_BUDGET_TLS_BYTES
						      : RT_BUDGET_CONNECTION_BYTES));
	} else if (options->connections_max > most) {
		rt_log(RT_LOG_WARN, "listener",
			"%u connections were asked for, but %u open files (ulimit -n) allow %u",
			options->connections_max, all, most);
		options->connections_max = most;
	}
}

static int entrance_new_descriptor(void)
{
	return open("/", O_PATH | O_CLOEXEC);
}

/* The kernel gives out the lowest descriptor that is free, so a new one tells how many the process
 * has, whoever holds them. */
static bool entrance_has_descriptors(const struct td_entrance *entrance)
{
	int fd = entrance_new_descriptor();
	if (fd >= 0) {
		close(fd);
	}
	return fd >= 0 && fd < entrance->descriptor_max;
}

/* While they are few, each has the time to show a token: else newcomers would oust each other. */
static bool entrance_oust_stranger(const struct td_peer *peer)
{
	const struct td_entrance *entrance = &peer->listener->entrance;
	return td_auth_required(peer->listener->options.auth) &&
	       (td_strangers_dismiss(
			peer, entrance->crowd.count > entrance->guest_count + entrance->guests_max
				      ? 0
				      : GUEST_MS) ||
		       td_ws_evict(peer->listener->ws, peer, GUEST_MS));
}

static bool entrance_has_place(const struct td_listener *listener)
{
	return atomic_load(&listener->connections) < listener->options.connections_max &&
	       entrance_has_descriptors(&listener->entrance);
}

bool td_entrance_admit(struct td_peer *peer)
{
	struct td_listener *listener = peer->listener;
	bool place = entrance_has_place(listener);
	for (uint32_t i = 0; !place && i < OUSTED_MAX && entrance_oust_stranger(peer); i++) {
		place = entrance_has_place(listener);
	}
	peer->admitted = place;
	atomic_fetch_add(&listener->connections, peer->admitted);
	return peer->admitted;
}

void td_entrance_greet(struct td_listener *listener, struct td_peer *peer)
{
	struct td_entrance *entrance = &listener->entrance;
	peer->listener = listener;
	peer->id = ++entrance->last_id;
	atomic_init(&peer->hall, listener->lobby);
	if (td_entrance_admit(peer)) {
		return;
	}
	atomic_fetch_add_explicit(&listener->refused, 1, memory_order_relaxed);
	uint64_t now_ms = rt_thread_now_ms(listener->lobby->worker);
	if (entrance->warned_ms == 0 || now_ms >= entrance->warned_ms + WARN_EVERY_MS) {
		entrance->warned_ms = now_ms;
		rt_log(RT_LOG_WARN, "listener",
			"new clients are told BUSY: %u are connected, of at most %u "
			"(--connections, "
			"ulimit -n)",
			atomic_load(&listener->connections), listener->options.connections_max);
	}
}

/* In plain words, which are the only ones that such a client can show to its user. */
void td_entrance_turn_away(struct td_peer *peer, const struct td_route *route, struct rt_bytes body)
{
	struct pr_answer one = {.code = TROUPE__CODE__CODE_UNAUTHENTICATED,
		.error = rt_bytes_str("this port speaks TLS: use tls+tcp:// in place of tcp://")};
	struct pr_call call;
	size_t size = 0;
	uint32_t count = 0;
	for (struct rt_bytes rest = body; count < PR_CALLS_MAX && pr_batch_next(&rest, &call) == 1;
		count++) {
		one.call_id = call.call_id;
		size += pr_answer_size(&one);
	}
	uint8_t *at = peer->carrier->room(peer, route, size);
	for (; at != NULL && count > 0 && pr_batch_next(&body, &call) == 1; count--) {
		one.call_id = call.call_id;
		at = pr_answer_put(at, &one);
	}
	peer->carrier->send(peer, route);
}

/* ---- accepting ---- */

static void entrance_keep_spares(struct td_entrance *entrance)
{
	for (int fd; entrance->spare_count < TD_SPARES && (fd = entrance_new_descriptor()) >= 0;) {
		entrance->spares[entrance->spare_count++] = fd;
	}
}

static bool entrance_spend_spare(struct td_entrance *entrance)
{
	if (entrance->spare_count == 0) {
		return false;
	}
	close(entrance->spares[--entrance->spare_count]);
	return true;
}

static void entrance_on_port(uv_poll_t *poll, int status, int events);

static void entrance_resume(struct rt_thread *worker, struct rt_timer *timer)
{
	struct td_entrance *entrance = RT_CONTAINER(timer, struct td_entrance, pause);
	(void)worker;
	for (uint32_t i = 0; i < entrance->port_count; i++) {
		(void)uv_poll_start(&entrance->ports[i].poll, UV_READABLE, entrance_on_port);
	}
}

/* A port stays readable while somebody waits there, and the loop would spin. */
static void entrance_pause(struct td_listener *listener)
{
	struct td_entrance *entrance = &listener->entrance;
	for (uint32_t i = 0; i < entrance->port_count; i++) {
		(void)uv_poll_stop(&entrance->ports[i].poll);
	}
	rt_timer_start(listener->lobby->worker, &entrance->pause, PAUSE_MS);
}

static int entrance_accept(const struct td_port *port)
{
	return accept4(port->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
}

static bool entrance_is_crowded(const struct td_entrance *entrance)
{
	return entrance->guest_count > entrance->guests_max;
}

/* Somebody waits, and is let in whatever it takes. False: nothing can be done now. */
static bool entrance_let_first_in(struct td_listener *listener, const struct td_port *port)
{
	struct td_entrance *entrance = &listener->entrance;
	if (entrance_is_crowded(entrance) && !td_hall_dismiss_guest(listener->lobby, GUEST_MS)) {
		return false;
	}
	entrance_keep_spares(entrance);
	int fd = entrance_accept(port);
	if (fd < 0 && (errno == EMFILE || errno == ENFILE)) {
		if (!entrance_spend_spare(entrance) &&
			!td_hall_dismiss_guest(listener->lobby, GUEST_MS)) {
			return false;
		}
		fd = entrance_accept(port);
	}
	if (fd < 0) {
		return errno == EAGAIN || errno == ECONNABORTED || errno == EINTR;
	}
	td_connection_open(listener, fd, port);
	return true;
}

static void entrance_on_port(uv_poll_t *poll, int status, int events)
{
	struct td_listener *listener = poll->data;
	const struct td_port *port = RT_CONTAINER(poll, struct td_port, poll);
	(void)events;
	if (status != 0 || !entrance_let_first_in(listener, port)) {
		entrance_pause(listener);
		return;
	}
	/* The kernel's queue knows no turns, so nobody is left to wait there for others' handshakes. */
	uint32_t most = TAILQ_EMPTY(&listener->entrance.crowd.waiting) ? ACCEPTS : 8 * ACCEPTS;
	for (uint32_t i = 1; i < most && !entrance_is_crowded(&listener->entrance); i++) {
		int fd = entrance_accept(port);
		if (fd < 0) {
			return;
		}
		td_connection_open(listener, fd, port);
	}
}

/* ---- life ---- */

void td_entrance_init(struct td_listener *listener)
{
	TAILQ_INIT(&listener->entrance.guests);
	rt_timer_init(&listener->entrance.pause, entrance_resume);
	entrance_set_limits(listener);
}

rt_err td_entrance_start(struct td_listener *listener, struct rt_errinfo *info)
{
	struct td_entrance *entrance = &listener->entrance;
	const struct td_listener_options *options = &listener->options;
	entrance->wary = options->beside == NULL &&
			 (options->tls != NULL || td_auth_required(options->auth));
	rt_handshake_queue_init(
		&entrance->crowd, rt_thread_loop(listener->lobby->worker), td_strangers_serve);
	for (uint32_t i = 0; i < entrance->port_count; i++) {
		struct td_port *port = &entrance->ports[i];
		int failed = uv_poll_init(
			rt_thread_loop(listener->lobby->worker), &port->poll, port->fd);
		if (failed != 0) {
			return rt_errinfo_set(info, RT_E_IO, "listen: %s", uv_strerror(failed));
		}
		port->poll.data = listener;
	}
	entrance_keep_spares(entrance);
	entrance_resume(NULL, &entrance->pause);
	return RT_OK;
}

void td_entrance_stop(struct td_listener *listener)
{
	struct td_entrance *entrance = &listener->entrance;
	if (listener->running) {
		rt_timer_stop(listener->lobby->worker, &entrance->pause);
	}
	for (; entrance->port_count > 0; entrance->port_count--) {
		struct td_port *port = &entrance->ports[entrance->port_count - 1];
		if (port->poll.data != NULL) {
			uv_close((uv_handle_t *)&port->poll, NULL);
		}
		td_port_close(port);
	}
	while (entrance_spend_spare(entrance)) {
	}
}
