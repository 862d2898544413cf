/* transport_dial.c - outbound connections: resolves, connects, handshakes, sends keep-alives, and
 * redials with backoff. */
#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include "runtime/base/assert.h"
#include "sharding/transport/socket.h"
#include "sharding/transport/transport_core.h"

/* ---- one attempt to connect ---- */

void sh_outbound_close(struct sh_outbound *outbound)
{
	if (outbound->state == SH_DIAL_IDLE) {
		return;
	}
	uv_mutex_lock(&outbound->lock);
	outbound->is_open = false;
	uv_mutex_unlock(&outbound->lock);
	while (atomic_load(&outbound->writers) != 0) {
		(void)sched_yield();
	}
	outbound->state = SH_DIAL_IDLE;
	sh_watch_close(&outbound->watch);
	uv_mutex_lock(&outbound->lock);
	sh_outbound_drop(outbound);
	uv_mutex_unlock(&outbound->lock);
}

static uint64_t retry_ms(const struct sh_outbound *outbound)
{
	return outbound->remote->transport->options.retry_ms;
}

void sh_outbound_retry_now(struct sh_outbound *outbound)
{
	outbound->next_at = 0;
	outbound->backoff = retry_ms(outbound);
}

/* Schedules the next dial for one backoff after `since`, and doubles the backoff up to a limit. For
 * a failed dial, `since` is its start, so that the time spent timing out counts toward the
 * backoff. */
static void outbound_later(struct sh_outbound *outbound, uint64_t since)
{
	uint64_t most = SH_RETRY_TIMES * retry_ms(outbound);
	outbound->next_at = since + outbound->backoff;
	outbound->backoff = outbound->backoff * 2 < most ? outbound->backoff * 2 : most;
}

/* Ends an attempt or a connection. Only the RAFT lane shows whether a node is alive, so the other
 * lanes close with it. */
static void outbound_fail(struct sh_outbound *outbound, const char *why, uint64_t now)
{
	/* `why` may belong to the TLS stream, which is freed below. */
	char said[SH_REFUSAL_MAX + 1];
	(void)snprintf(said, sizeof(said), "%s", why);
	struct sh_remote *remote = outbound->remote;
	bool opened = outbound->state == SH_DIAL_OPEN;
	if (opened && now - outbound->opened > SH_STABLE_MS) {
		outbound->backoff = retry_ms(outbound);
	}
	outbound_later(outbound, opened ? now : outbound->began);
	remote->transport->changed = true;
	if (outbound->lane == SH_LANE_RAFT && opened) {
		for (uint32_t i = SH_LANE_RAFT + 1; i < SH_LANES; i++) {
			sh_outbound_close(&remote->outbound[i]);
			sh_outbound_retry_now(&remote->outbound[i]);
		}
	}
	sh_outbound_close(outbound);
	outbound->plain = false;
	sh_remote_update(remote, said);
}

static void dial_failed(struct sh_outbound *outbound, const char *why, uint64_t now)
{
	struct sh_remote *remote = outbound->remote;
	sh_transport_log(remote->transport, remote->node, SH_NOTE_DOWN_MS, "cannot reach %s: %s",
		remote->dialled, why);
	outbound_fail(outbound, why, now);
}

/* Handles a TLS failure. Unless this node requires TLS, it retries without TLS, because the other
 * node may not speak TLS yet, or may have no certificate. */
static void dial_tls_failed(struct sh_outbound *outbound, const char *why, uint64_t now)
{
	struct sh_remote *remote = outbound->remote;
	if (sh_auth_is_strict(remote->transport) || outbound->watch.tls == NULL) {
		dial_failed(outbound, why, now);
		return;
	}
	sh_transport_log(remote->transport, remote->node, SH_NOTE_DOWN_MS,
		"TLS with %s failed, so connecting without TLS: %s", remote->dialled, why);
	sh_outbound_close(outbound);
	outbound->plain = true;
	outbound->next_at = now;
	remote->transport->changed = true;
}

/* Handles a refused handshake. Any process at the node's address can send a refusal, so it is acted
 * on only if the sender has proven the node's identity. */
static void dial_refused(
	struct sh_outbound *outbound, const struct sh_handshake *refusal, uint64_t now)
{
	struct sh_remote *remote = outbound->remote;
	const struct sh_transport_options *options = &remote->transport->options;
	bool believed = options->port->believed == NULL ||
			options->port->believed(options->arg, remote->node, refusal->who.identity);
	sh_transport_log(remote->transport, remote->node, SH_NOTE_MS, "was refused by %s%s: %s",
		remote->dialled, believed ? "" : ", where an unverified node responds",
		refusal->text);
	if (believed) {
		remote->is_refused = true;
		options->port->refused(options->arg, remote->node, refusal->text);
	}
	outbound_fail(outbound, refusal->text, now);
}

/* Moves a connection attempt to `state`: closes the descriptor that it has polled so far, and polls
 * `fd` for `events` instead. Returns false if `fd` is negative or cannot be polled. */
static bool outbound_wait_for(struct sh_outbound *outbound, int fd, enum sh_dial_state state,
	uint32_t events, uint64_t deadline)
{
	struct sh_transport *transport = outbound->remote->transport;
	sh_watch_close(&outbound->watch);
	outbound->state = state;
	outbound->deadline = deadline;
	transport->changed = true;
	return fd >= 0 && sh_watch_open(transport, &outbound->watch, fd, events);
}

static void outbound_connect_to(
	struct sh_outbound *outbound, const struct sh_address *place, uint64_t now)
{
	int fd = place->why == NULL ? sh_socket_dial(place) : -1;
	if (!outbound_wait_for(outbound, fd, SH_DIAL_CONNECTING, EPOLLOUT, now + SH_CONNECT_MS)) {
		dial_failed(
			outbound, place->why != NULL ? place->why : sh_socket_error(errno), now);
	}
}

static void outbound_dial(struct sh_outbound *outbound, uint64_t now)
{
	struct sh_address place;
	outbound->began = now;
	outbound->have = 0;
	if (sh_address_parse(outbound->remote->dialled, &place)) {
		outbound_connect_to(outbound, &place, now);
		return;
	}
	int fd = sh_address_resolve(outbound->remote->dialled, outbound->turn++ % 8);
	if (!outbound_wait_for(outbound, fd, SH_DIAL_RESOLVING, EPOLLIN, now + SH_LOOK_UP_MS)) {
		dial_failed(outbound, sh_socket_error(errno), now);
	}
}

static void outbound_looked_up(struct sh_outbound *outbound, uint64_t now)
{
	struct sh_address place = {.why = "the host name could not be resolved"};
	(void)recv(outbound->watch.fd, &place, sizeof(place), 0);
	outbound_connect_to(outbound, &place, now);
}

static void outbound_greet(struct sh_outbound *outbound, uint64_t now)
{
	struct sh_remote *remote = outbound->remote;
	struct sh_transport *transport = remote->transport;
	struct sh_handshake hello = {.kind = SH_HELLO,
		.version_min = SH_VERSION_MIN,
		.version_max = SH_VERSION_MAX,
		.lane = outbound->lane,
		.target = remote->node,
		.who = sh_auth_self(remote)};
	if (!sh_auth_send(transport, &outbound->watch, &hello)) {
		dial_tls_failed(outbound, "the handshake could not be sent", now);
		return;
	}
	outbound->state = SH_DIAL_HELLO_SENT;
	/* If this node has restarted, the peer responds only once it has noticed that the old
	 * process is gone, so allow time for that. */
	outbound->deadline = now + SH_HANDSHAKE_MS + transport->silence;
	transport->changed = true;
	(void)sh_watch_want(transport, &outbound->watch, EPOLLIN);
}

static void outbound_secure(struct sh_outbound *outbound, uint64_t now)
{
	const char *why = NULL;
	int done = sh_watch_secure(outbound->remote->transport, &outbound->watch, &why);
	if (done < 0) {
		dial_tls_failed(outbound, why, now);
	} else if (done > 0) {
		outbound_greet(outbound, now);
	}
}

/* Continues once the socket has connected. The host name is not checked against the certificate,
 * because the identity in the node handshake proves more. */
static void outbound_connected(struct sh_outbound *outbound, uint64_t now)
{
	struct sh_transport *transport = outbound->remote->transport;
	struct rt_tls *tls = transport->options.security.tls;
	int code = 0;
	socklen_t code_size = sizeof(code);
	(void)getsockopt(outbound->watch.fd, SOL_SOCKET, SO_ERROR, &code, &code_size);
	if (code != 0) {
		dial_failed(outbound, sh_socket_error(code), now);
		return;
	}
	sh_socket_peer(
		outbound->watch.fd, outbound->remote->address, sizeof(outbound->remote->address));
	if (tls != NULL && !outbound->plain) {
		outbound->watch.tls = rt_tls_connect(tls, outbound->watch.fd, NULL);
	}
	if (outbound->watch.tls != NULL) {
		outbound->state = SH_DIAL_TLS;
		outbound->deadline = now + SH_HANDSHAKE_MS;
		transport->changed = true;
		outbound_secure(outbound, now);
	} else if (sh_auth_is_strict(transport)) {
		dial_failed(outbound, "this node has no certificate", now);
	} else {
		outbound_greet(outbound, now);
	}
}

static void outbound_establish(
	struct sh_outbound *outbound, const struct sh_handshake *welcome, uint64_t now)
{
	const struct sh_identity *who = &welcome->who;
	struct sh_remote *remote = outbound->remote;
	if (outbound->lane == SH_LANE_RAFT) {
		remote->instance = who->instance;
	}
	remote->incarnation = who->incarnation;
	remote->is_refused = false;
	outbound->state = SH_DIAL_OPEN;
	/* so that the node's other connections (lanes) are dialled */
	remote->transport->changed = true;
	outbound->opened = outbound->pinged = outbound->heard = now;
	uv_mutex_lock(&outbound->lock);
	RT_ASSERT(!outbound->is_open && outbound->queue == NULL && !outbound->sending);
	outbound->is_open = true;
	outbound->version = welcome->version_max;
	uv_mutex_unlock(&outbound->lock);
	sh_remote_update(remote, NULL);
}

static void outbound_welcomed(
	struct sh_outbound *outbound, const struct sh_handshake *answer, uint64_t now)
{
	struct sh_remote *remote = outbound->remote;
	char why[SH_REFUSAL_MAX + 1];
	if (!sh_auth_welcome(remote, answer, why)) {
		sh_transport_log(remote->transport, remote->node, SH_NOTE_MS, "refused %s: %s",
			remote->dialled, why);
		remote->is_refused = true;
		outbound_fail(outbound, why, now);
	} else if (outbound->lane != SH_LANE_RAFT && answer->who.instance != remote->instance) {
		outbound_fail(&remote->outbound[SH_LANE_RAFT],
			"another process has replaced the node", now);
	} else {
		outbound_establish(outbound, answer, now);
	}
}

static void outbound_answered(struct sh_outbound *outbound, uint64_t now)
{
	struct sh_handshake answer;
	const char *why = "the response is not a Troupe node's handshake";
	rt_err err =
		sh_auth_recv(&outbound->watch, outbound->buffer, &outbound->have, &answer, &why);
	if (err == RT_E_AGAIN) {
		return;
	}
	if (err == RT_E_IO && outbound->watch.tls != NULL &&
		rt_tls_end(outbound->watch.tls) == RT_TLS_REFUSED) {
		dial_tls_failed(outbound, why, now); /* TLS 1.3 reports a refusal only now. */
	} else if (err != RT_OK || answer.kind == SH_HELLO) {
		dial_failed(outbound, why, now);
	} else if (answer.kind == SH_REFUSAL) {
		dial_refused(outbound, &answer, now);
	} else {
		outbound_welcomed(outbound, &answer, now);
	}
}

/* ---- an open connection ---- */

static void outbound_watch(struct sh_outbound *outbound, uint64_t now)
{
	struct sh_transport *transport = outbound->remote->transport;
	if (outbound->lane != SH_LANE_RAFT) {
		return;
	}
	if (now >= outbound->heard + transport->silence) {
		outbound_fail(outbound, "the node stopped responding to pings", now);
		return;
	}
	/* All connections ping at the same moments, so that the thread wakes once for all. */
	const uint64_t period = (transport->silence + 3) / 4, moment = now - now % period;
	if (outbound->heard < moment && outbound->pinged < moment) {
		outbound->pinged = now;
		sh_outbound_ping(outbound);
	}
	sh_transport_note_due(transport, outbound->heard + transport->silence);
	sh_transport_note_due(transport, moment + period);
}

static void outbound_hear(struct sh_outbound *outbound, uint64_t now)
{
	static const uint8_t pongs[SH_HANDSHAKE_MAX];
	const struct iovec capacity = {outbound->buffer, sizeof(outbound->buffer)};
	const char *why = NULL;
	uv_mutex_lock(&outbound->tls_lock);
	ssize_t got = sh_watch_read(&outbound->watch, &capacity, 1, &why);
	uv_mutex_unlock(&outbound->tls_lock);
	if (got > 0 && memcmp(outbound->buffer, pongs, (size_t)got) == 0) {
		outbound->heard = now;
	} else if (got != 0) {
		outbound_fail(outbound,
			got > 0 ? "the node sent unexpected data instead of a pong" : why, now);
	}
}

static void outbound_on_ready(struct sh_watch *watch, uint32_t events, uint64_t now)
{
	struct sh_outbound *outbound = (struct sh_outbound *)(void *)watch;
	switch (outbound->state) {
	case SH_DIAL_RESOLVING:
		outbound_looked_up(outbound, now);
		return;
	case SH_DIAL_CONNECTING:
		outbound_connected(outbound, now);
		return;
	case SH_DIAL_TLS:
		outbound_secure(outbound, now);
		return;
	case SH_DIAL_HELLO_SENT:
		outbound_answered(outbound, now);
		return;
	case SH_DIAL_OPEN:
		if ((events & EPOLLOUT) != 0) {
			sh_outbound_writable(outbound);
		}
		if ((events & ~(uint32_t)EPOLLOUT) != 0) {
			outbound_hear(outbound, now);
		}
		return;
	case SH_DIAL_IDLE:
		return;
	}
}

static bool outbound_wanted(const struct sh_outbound *outbound)
{
	return outbound->remote->dialled[0] != '\0' &&
	       (outbound->lane == SH_LANE_RAFT ||
		       outbound->remote->outbound[SH_LANE_RAFT].state == SH_DIAL_OPEN);
}

void sh_outbound_step(struct sh_outbound *outbound, uint64_t now)
{
	struct sh_transport *transport = outbound->remote->transport;
	if (outbound->state == SH_DIAL_IDLE && outbound_wanted(outbound) &&
		now >= outbound->next_at) {
		outbound_dial(outbound, now);
	}
	if (outbound->state == SH_DIAL_OPEN) {
		outbound_watch(outbound, now);
	} else if (outbound->state != SH_DIAL_IDLE && now >= outbound->deadline) {
		dial_failed(outbound, "no response in time", now);
	}
	if (outbound->state == SH_DIAL_IDLE && outbound_wanted(outbound)) {
		sh_transport_note_due(transport, outbound->next_at);
	} else if (outbound->state != SH_DIAL_IDLE && outbound->state != SH_DIAL_OPEN) {
		sh_transport_note_due(transport, outbound->deadline);
	}
}

void sh_outbound_init(struct sh_outbound *outbound, struct sh_remote *remote, enum sh_lane lane)
{
	*outbound = (struct sh_outbound){.watch = {.ready = outbound_on_ready, .fd = -1},
		.remote = remote,
		.lane = lane,
		.backoff = remote->transport->options.retry_ms};
	uv_mutex_init(&outbound->lock);
	uv_mutex_init(&outbound->tls_lock);
}

void sh_outbound_done(struct sh_outbound *outbound)
{
	RT_ASSERT(outbound->state == SH_DIAL_IDLE);
	free(outbound->spare);
	uv_mutex_destroy(&outbound->lock);
	uv_mutex_destroy(&outbound->tls_lock);
}
