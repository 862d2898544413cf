#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "sharding/transport/socket.h"
#include "sharding/transport/transport_core.h"

/* A handshake of TLS costs a caller nothing and the keeper a millisecond, during which no frame is
 * read. So callers get a share of its time, and beyond it they are turned away. Those from addresses
 * of nodes have a share of their own. */
#define CALLERS_SHARE    8u
#define STEP_NS_MAX      (5u * RT_NS_PER_MS)
#define CALLERS_AHEAD_NS (1000u * RT_NS_PER_MS) /* of the time that makes up for what they cost */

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
	return inlet->state != SH_INLET_STANDS && inlet->state != SH_INLET_DEAD;
}

static bool inlet_is_familiar(const struct sh_inlet *inlet)
{
	const struct sh_transport *transport = inlet->transport;
	for (uint32_t i = 0; i < atomic_load(&transport->count); i++) {
		const struct sh_remote *remote = transport->remotes[i];
		if (remote->dialled[0] != '\0' && strcmp(remote->address, inlet->address) == 0) {
			return true;
		}
	}
	return false;
}

/* The oldest connection that has not finished its handshake makes room: honest nodes need an instant
 * for it. Those from their addresses go last. */
static void inlet_make_room(struct sh_transport *transport)
{
	struct sh_inlet *oldest = NULL;
	for (struct sh_inlet *at = transport->inlets;
		at != NULL && (oldest == NULL || oldest->familiar); at = at->next) {
		if (inlet_unfinished(at) && (oldest == NULL || !at->familiar)) {
			oldest = at;
		}
	}
	RT_ASSERT(oldest != NULL);
	sh_inlet_close(oldest);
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
	inlet->state = transport->options.safety.tls != NULL ? SH_INLET_FIRST : SH_INLET_HELLO;
	atomic_init(&inlet->references, 1);
	if (!sh_watch_open(transport, &inlet->watch, fd, EPOLLIN) || !inlet_build(inlet)) {
		inlet_strip(inlet);
		sh_inlet_release(inlet);
		return;
	}
	if (transport->unfinished == SH_UNFINISHED_MAX) {
		inlet_make_room(transport);
	}
	transport->unfinished++;
	*transport->inlets_tail = inlet;
	transport->inlets_tail = &inlet->next;
	sh_socket_peer(fd, inlet->address, sizeof(inlet->address));
	inlet->familiar = inlet_is_familiar(inlet);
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
	if (!sh_gate_say(transport, &inlet->watch, &words) ||
		!sh_watch_want(transport, &inlet->watch, EPOLLIN)) {
		sh_inlet_close(inlet);
	}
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
	if (sh_gate_say(transport, &inlet->watch, &words)) {
		sh_inlet_stand(inlet, now);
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
	rt_err err = sh_gate_recv(&inlet->watch, inlet->buffer, &inlet->have, inlet->hello, &why);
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
	} else if (inlet->watch.tls == NULL && sh_gate_is_strict(inlet->transport)) {
		inlet_refuse(inlet, "this node speaks only TLS with other nodes, and the caller "
				    "has none or no certificate yet");
	} else {
		inlet_judge(inlet, now);
	}
}

/* Of a plain caller a strict node hears the hello too, so that it can be told why it is refused. */
static void hear_first(struct sh_inlet *inlet)
{
	uint8_t first = 0;
	int on = 1;
	ssize_t got = recv(inlet->watch.fd, &first, 1, MSG_PEEK);
	if (got < 0 && (errno == EAGAIN || errno == EINTR)) {
		return;
	}
	inlet->state = SH_INLET_HELLO;
	if (first != RT_TLS_FIRST_BYTE) {
		return;
	}
	if (inlet->transport->earned_ns[inlet->familiar] > rt_clock_now_ns() + CALLERS_AHEAD_NS) {
		close_stranger(inlet, "too many call at a time");
		return;
	}
	/* A welcome is not to wait until the last words of TLS are acknowledged. */
	(void)setsockopt(inlet->watch.fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	inlet->state = SH_INLET_SECURING;
	inlet->watch.tls =
		rt_tls_accept(inlet->transport->options.safety.tls, inlet->watch.fd, true);
	if (inlet->watch.tls == NULL) {
		close_stranger(inlet, "this node has no certificate yet");
	}
}

static void hear_tls(struct sh_inlet *inlet)
{
	const char *why = NULL;
	int done = sh_watch_secure(inlet->transport, &inlet->watch, &why);
	if (done < 0) {
		close_stranger(inlet, why);
	} else if (done > 0) {
		inlet->state = SH_INLET_HELLO;
	}
}

static void inlet_greet(struct sh_inlet *inlet, uint64_t now)
{
	uint64_t began_ns = rt_clock_now_ns();
	if (inlet->state == SH_INLET_FIRST) {
		hear_first(inlet);
	}
	bool costs = inlet->watch.tls != NULL;
	if (inlet->state == SH_INLET_SECURING) {
		hear_tls(inlet);
	}
	if (inlet->state == SH_INLET_HELLO) {
		hear_hello(inlet, now);
	}
	if (costs) {
		uint64_t *earned_ns = &inlet->transport->earned_ns[inlet->familiar];
		uint64_t cost_ns = rt_clock_now_ns() - began_ns;
		/* More is a wait for a core, or a process that was stopped. */
		cost_ns = cost_ns < STEP_NS_MAX ? cost_ns : STEP_NS_MAX;
		*earned_ns =
			(*earned_ns > began_ns ? *earned_ns : began_ns) + CALLERS_SHARE * cost_ns;
	}
}

static void inlet_on_ready(struct sh_watch *watch, uint32_t events, uint64_t now)
{
	struct sh_inlet *inlet = (struct sh_inlet *)(void *)watch;
	(void)events;
	if (inlet->state == SH_INLET_STANDS) {
		sh_inlet_receive(inlet, now);
	} else if (inlet->state <= SH_INLET_HELLO) {
		inlet_greet(inlet, now);
	} else {
		sh_inlet_close(inlet); /* the node that was refused has hung up */
	}
}

void sh_inlet_step(struct sh_inlet *inlet, uint64_t now)
{
	if (inlet->state == SH_INLET_HELD) {
		inlet_judge(inlet, now); /* all of it: the node may have been removed meanwhile */
	}
	if (inlet->state == SH_INLET_STANDS) {
		sh_inlet_tend(inlet, now);
	} else if (inlet->state <= SH_INLET_HELLO && now >= inlet->deadline) {
		close_stranger(inlet, "it said no hello in time");
	} else if (inlet_unfinished(inlet) && now >= inlet->deadline) {
		sh_inlet_close(inlet);
	} else if (inlet_unfinished(inlet)) {
		sh_transport_note_due(inlet->transport, inlet->deadline);
	}
}
