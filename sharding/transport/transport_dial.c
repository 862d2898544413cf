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

/* ---- a try ---- */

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
	sh_outlet_drop(outlet);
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
	char said[SH_REFUSAL_MAX + 1]; /* The words may be those of the stream, which goes. */
	(void)snprintf(said, sizeof(said), "%s", why);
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
	outlet->plain = false;
	sh_remote_update(remote, said);
}

static void fall_dialling(struct sh_outlet *outlet, const char *why, uint64_t now)
{
	struct sh_remote *remote = outlet->remote;
	sh_transport_log(remote->transport, remote->node, SH_NOTE_DOWN_MS, "cannot reach %s: %s",
		remote->dialled, why);
	outlet_fall(outlet, why, now);
}

/* The other node may not speak TLS yet, or have no certificate. */
static void fall_securing(struct sh_outlet *outlet, const char *why, uint64_t now)
{
	struct sh_remote *remote = outlet->remote;
	if (sh_gate_is_strict(remote->transport) || outlet->watch.tls == NULL) {
		fall_dialling(outlet, why, now);
		return;
	}
	sh_transport_log(remote->transport, remote->node, SH_NOTE_DOWN_MS,
		"no TLS with %s, so it is dialled without: %s", remote->dialled, why);
	sh_outlet_hang_up(outlet);
	outlet->plain = true;
	outlet->next_at = now;
	remote->transport->changed = true;
}

/* Whoever has the node's address now can refuse, and say that this one has left. */
static void fall_refused(struct sh_outlet *outlet, const struct sh_handshake *refusal, uint64_t now)
{
	struct sh_remote *remote = outlet->remote;
	const struct sh_transport_options *options = &remote->transport->options;
	bool believed = options->port->believed == NULL ||
			options->port->believed(options->arg, remote->node, refusal->who.identity);
	sh_transport_log(remote->transport, remote->node, SH_NOTE_MS, "was refused by %s%s: %s",
		remote->dialled, believed ? "" : ", where another one answers", refusal->text);
	if (believed) {
		options->port->refused(options->arg, remote->node, refusal->text);
	}
	outlet_fall(outlet, refusal->text, now);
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
	struct sh_handshake hello = {.kind = SH_HELLO,
		.version_min = SH_VERSION_MIN,
		.version_max = SH_VERSION_MAX,
		.lane = outlet->lane,
		.target = remote->node,
		.who = transport->options.self};
	if (!sh_gate_say(transport, &outlet->watch, &hello)) {
		fall_securing(outlet, "it did not take the hello", now);
		return;
	}
	outlet->state = SH_LINE_ASKING;
	/* The other side may take a while to see that an earlier process of this node is gone. */
	outlet->deadline = now + SH_HANDSHAKE_MS + transport->silence;
	transport->changed = true;
	(void)sh_watch_want(transport, &outlet->watch, EPOLLIN);
}

static void outlet_secure(struct sh_outlet *outlet, uint64_t now)
{
	const char *why = NULL;
	int done = sh_watch_secure(outlet->remote->transport, &outlet->watch, &why);
	if (done < 0) {
		fall_securing(outlet, why, now);
	} else if (done > 0) {
		outlet_greet(outlet, now);
	}
}

/* The host is not compared with the certificate: the identity says more. */
static void outlet_connected(struct sh_outlet *outlet, uint64_t now)
{
	struct sh_transport *transport = outlet->remote->transport;
	struct rt_tls *tls = transport->options.safety.tls;
	int code = 0;
	socklen_t code_size = sizeof(code);
	(void)getsockopt(outlet->watch.fd, SOL_SOCKET, SO_ERROR, &code, &code_size);
	if (code != 0) {
		fall_dialling(outlet, sh_socket_error(code), now);
		return;
	}
	sh_socket_peer(outlet->watch.fd, outlet->remote->address, sizeof(outlet->remote->address));
	if (tls != NULL && !outlet->plain) {
		outlet->watch.tls = rt_tls_connect(tls, outlet->watch.fd, NULL);
	}
	if (outlet->watch.tls != NULL) {
		outlet->state = SH_LINE_SECURING;
		outlet->deadline = now + SH_HANDSHAKE_MS;
		transport->changed = true;
		outlet_secure(outlet, now);
	} else if (sh_gate_is_strict(transport)) {
		fall_dialling(outlet, "this node has no certificate", now);
	} else {
		outlet_greet(outlet, now);
	}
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
		sh_transport_log(remote->transport, remote->node, SH_NOTE_MS, "refused %s: %s",
			remote->dialled, why);
		outlet_fall(outlet, why, now);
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
	rt_err err = sh_gate_recv(&outlet->watch, outlet->buffer, &outlet->have, &answer, &why);
	if (err == RT_E_AGAIN) {
		return;
	}
	if (err == RT_E_IO && outlet->watch.tls != NULL &&
		rt_tls_end(outlet->watch.tls) == RT_TLS_REFUSED) {
		fall_securing(outlet, why, now); /* In TLS 1.3 that is heard only now. */
	} else if (err != RT_OK || answer.kind == SH_HELLO) {
		fall_dialling(outlet, why, now);
	} else if (answer.kind == SH_REFUSAL) {
		fall_refused(outlet, &answer, now);
	} else {
		outlet_welcomed(outlet, &answer, now);
	}
}

/* ---- a connection that stands ---- */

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
		outlet->pinged = now;
		sh_outlet_ping(outlet);
		spoke = now;
	}
	sh_transport_note_due(transport, outlet->heard + transport->silence);
	sh_transport_note_due(transport, spoke + transport->silence / 4);
}

static void outlet_hear(struct sh_outlet *outlet, uint64_t now)
{
	static const uint8_t pongs[SH_HANDSHAKE_MAX];
	const struct iovec room = {outlet->buffer, sizeof(outlet->buffer)};
	const char *why = NULL;
	uv_mutex_lock(&outlet->sealing);
	ssize_t got = sh_watch_read(&outlet->watch, &room, 1, &why);
	uv_mutex_unlock(&outlet->sealing);
	if (got > 0 && memcmp(outlet->buffer, pongs, (size_t)got) == 0) {
		outlet->heard = now;
	} else if (got != 0) {
		outlet_fall(outlet, got > 0 ? "it sent what is no pong" : why, now);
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
		outlet_connected(outlet, now);
		return;
	case SH_LINE_SECURING:
		outlet_secure(outlet, now);
		return;
	case SH_LINE_ASKING:
		outlet_answered(outlet, now);
		return;
	case SH_LINE_STANDS:
		if ((events & EPOLLOUT) != 0) {
			sh_outlet_go_on(outlet);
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
	uv_mutex_init(&outlet->sealing);
}

void sh_outlet_done(struct sh_outlet *outlet)
{
	RT_ASSERT(outlet->state == SH_LINE_NONE);
	free(outlet->spare);
	uv_mutex_destroy(&outlet->lock);
	uv_mutex_destroy(&outlet->sealing);
}
