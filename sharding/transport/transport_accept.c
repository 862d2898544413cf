/* transport_accept.c - accepts connections from other nodes, and runs their TLS and node
 * handshakes. */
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

/* A TLS handshake is free for the caller, but costs the I/O thread a millisecond in which it reads
 * no frames. So handshakes get a share of the thread's time, and connections beyond it are closed.
 * Callers from the addresses of known nodes have a separate share. */
#define CALLERS_SHARE    8u
#define STEP_NS_MAX      (5u * RT_NS_PER_MS)
/* Burst allowance of TLS handshakes. Each handshake pushes the time tls_debt_ns further ahead, in
 * proportion to its cost; this is how far that time may lie in the future. */
#define CALLERS_AHEAD_NS (1000u * RT_NS_PER_MS)

void sh_inbound_release(struct sh_inbound *inbound)
{
	if (atomic_fetch_sub(&inbound->references, 1) == 1) {
		uv_mutex_destroy(&inbound->lock);
		free(inbound);
	}
}

/* Closes the socket and frees the buffers, which only an open connection needs. */
static void inbound_strip(struct sh_inbound *inbound)
{
	sh_watch_close(&inbound->watch);
	free(inbound->buffer);
	free(inbound->hello);
	free(inbound->big);
	inbound->buffer = NULL;
	inbound->hello = NULL;
	inbound->big = NULL;
}

static bool inbound_build(struct sh_inbound *inbound)
{
	inbound->buffer = malloc(SH_HANDSHAKE_MAX);
	inbound->hello = calloc(1, sizeof(*inbound->hello));
	return inbound->buffer != NULL && inbound->hello != NULL;
}

static bool inbound_unfinished(const struct sh_inbound *inbound)
{
	return inbound->state != SH_INBOUND_OPEN && inbound->state != SH_INBOUND_DEAD;
}

static bool inbound_is_known(const struct sh_inbound *inbound)
{
	const struct sh_transport *transport = inbound->transport;
	for (uint32_t i = 0; i < atomic_load(&transport->count); i++) {
		const struct sh_remote *remote = transport->remotes[i];
		if (remote->dialled[0] != '\0' && strcmp(remote->address, inbound->address) == 0) {
			return true;
		}
	}
	return false;
}

/* Evicts the oldest connection that has not finished its handshake, which real nodes do in an
 * instant. Connections from the addresses of known nodes are evicted last. */
static void inbound_make_room(struct sh_transport *transport)
{
	struct sh_inbound *oldest = NULL;
	for (struct sh_inbound *at = transport->inlets;
		at != NULL && (oldest == NULL || oldest->known_address); at = at->next) {
		if (inbound_unfinished(at) && (oldest == NULL || !at->known_address)) {
			oldest = at;
		}
	}
	RT_ASSERT(oldest != NULL);
	sh_inbound_close(oldest);
}

static void inbound_on_ready(struct sh_watch *watch, uint32_t events, uint64_t now);

void sh_inbound_accept(struct sh_transport *transport, int fd, uint64_t now)
{
	struct sh_inbound *inbound = calloc(1, sizeof(*inbound));
	if (inbound == NULL || uv_mutex_init(&inbound->lock) != 0) {
		(void)close(fd);
		free(inbound);
		return;
	}
	inbound->watch = (struct sh_watch){.ready = inbound_on_ready, .fd = -1};
	inbound->transport = transport;
	inbound->state =
		transport->options.security.tls != NULL ? SH_INBOUND_FIRST : SH_INBOUND_HELLO;
	atomic_init(&inbound->references, 1);
	if (!sh_watch_open(transport, &inbound->watch, fd, EPOLLIN) || !inbound_build(inbound)) {
		inbound_strip(inbound);
		sh_inbound_release(inbound);
		return;
	}
	if (transport->unfinished == SH_UNFINISHED_MAX) {
		inbound_make_room(transport);
	}
	transport->unfinished++;
	*transport->inlets_tail = inbound;
	transport->inlets_tail = &inbound->next;
	sh_socket_peer(fd, inbound->address, sizeof(inbound->address));
	inbound->known_address = inbound_is_known(inbound);
	inbound->deadline = now + SH_HANDSHAKE_MS;
}

/* Detaches the connection from its remote. Only the RAFT lane shows whether the node is alive, so
 * the other lanes close with it. */
static void inbound_detach(struct sh_inbound *inbound)
{
	struct sh_remote *remote = inbound->remote;
	enum sh_lane lane = SH_LANE_RAFT;
	inbound->remote = NULL;
	while (remote->inbound[lane] != inbound) {
		lane++;
		RT_ASSERT(lane < SH_LANES);
	}
	remote->inbound[lane] = NULL;
	for (uint32_t i = 0; lane == SH_LANE_RAFT && i < SH_LANES; i++) {
		if (remote->inbound[i] != NULL) {
			sh_inbound_close(remote->inbound[i]);
		}
	}
}

/* Closes the connection. Unreleased frames keep the struct allocated, but not the socket. */
void sh_inbound_close(struct sh_inbound *inbound)
{
	if (inbound->state == SH_INBOUND_DEAD) {
		return;
	}
	if (inbound_unfinished(inbound)) {
		inbound->transport->unfinished--;
	}
	inbound->state = SH_INBOUND_DEAD;
	uv_mutex_lock(&inbound->lock);
	inbound->closed = true;
	uv_mutex_unlock(&inbound->lock);
	inbound->transport->changed = true;
	inbound_strip(inbound);
	if (inbound->remote != NULL) {
		inbound_detach(inbound);
	}
}

/* The socket stays open until the other side closes it: closing it first could discard the refusal
 * before it was read. */
static void inbound_refuse(struct sh_inbound *inbound, const char *why)
{
	struct sh_transport *transport = inbound->transport;
	struct sh_handshake words = {
		.kind = SH_REFUSAL, .version_min = SH_VERSION_MIN, .version_max = SH_VERSION_MAX};
	sh_transport_log(transport, inbound->hello->who.node, SH_NOTE_MS, "refused %s: %s",
		inbound->address, why);
	(void)snprintf(words.text, sizeof(words.text), "%s", why);
	inbound->state = SH_INBOUND_REFUSING;
	if (!sh_auth_send(transport, &inbound->watch, &words) ||
		!sh_watch_want(transport, &inbound->watch, EPOLLIN)) {
		sh_inbound_close(inbound);
	}
}

static void inbound_welcome(struct sh_inbound *inbound, struct sh_remote *remote, uint64_t now)
{
	struct sh_transport *transport = inbound->transport;
	const struct sh_handshake *hello = inbound->hello;
	struct sh_handshake words = {.kind = SH_WELCOME, .who = sh_auth_self(remote)};
	uint32_t version =
		hello->version_max < SH_VERSION_MAX ? hello->version_max : SH_VERSION_MAX;
	words.version_min = version;
	words.version_max = version;
	/* The old connection ends before the new one begins. */
	struct sh_inbound *old = remote->inbound[hello->lane];
	if (old != NULL) {
		sh_inbound_close(old);
	}
	transport->unfinished--;
	transport->changed = true;
	inbound->state = SH_INBOUND_OPEN;
	inbound->remote = remote;
	remote->inbound[hello->lane] = inbound;
	remote->incarnation = hello->who.incarnation;
	if (hello->lane == SH_LANE_RAFT) {
		/* The peer is up, so dial it at once: this node's responses travel over the
		 * outbound connection. */
		sh_outbound_retry_now(&remote->outbound[SH_LANE_RAFT]);
	}
	if (sh_auth_send(transport, &inbound->watch, &words)) {
		sh_inbound_open(inbound, now);
	} else {
		sh_inbound_close(inbound);
	}
}

/* Welcomes the caller, unless another process is connected with the same node id. If that process
 * sends anything after the caller's hello, it is alive, and the caller is refused. If it
 * disconnects, or is silent for long enough, the caller replaces it. */
static void accept_check_duplicate(
	struct sh_inbound *inbound, struct sh_remote *remote, uint64_t now)
{
	struct sh_transport *transport = inbound->transport;
	const struct sh_inbound *old = remote->inbound[SH_LANE_RAFT];
	if (old == NULL || old->hello->who.instance == inbound->hello->who.instance) {
		inbound_welcome(inbound, remote, now);
		return;
	}
	uint64_t heard = old->heard;
	if (heard > inbound->greeted) {
		char why[SH_REFUSAL_MAX + 1];
		sh_auth_duplicate(old, inbound->hello, why);
		inbound_refuse(inbound, why);
	} else if (now >= heard + transport->silence) {
		inbound_welcome(inbound, remote, now);
	} else {
		inbound->state = SH_INBOUND_HELD;
		inbound->deadline = heard + transport->silence + SH_HANDSHAKE_MS;
		(void)sh_watch_want(transport, &inbound->watch, 0);
		/* Another process is connected with the same node id. Nothing wakes this connection
		 * when a frame from that process arrives, so check again soon. */
		sh_transport_note_due(transport, now + 10);
	}
}

static void inbound_authorize(struct sh_inbound *inbound, uint64_t now)
{
	struct sh_transport *transport = inbound->transport;
	const struct sh_handshake *hello = inbound->hello;
	char why[SH_REFUSAL_MAX + 1];
	if (!sh_auth_hello(transport, hello, why)) {
		inbound_refuse(inbound, why);
		return;
	}
	struct sh_remote *remote = sh_transport_remote(transport, hello->who.node);
	if (remote == NULL) {
		sh_inbound_close(inbound);
		return;
	}
	if (hello->lane == SH_LANE_RAFT) {
		accept_check_duplicate(inbound, remote, now);
		return;
	}
	const struct sh_inbound *raft = remote->inbound[SH_LANE_RAFT];
	if (raft == NULL || raft->hello->who.instance != hello->who.instance) {
		/* The peer's Raft connection to this node has just broken. The peer will notice
		 * that too, and dial all its connections (lanes) again. */
		sh_inbound_close(inbound);
		return;
	}
	inbound_welcome(inbound, remote, now);
}

static void inbound_reject(struct sh_inbound *inbound, const char *why)
{
	sh_transport_log(inbound->transport, 0, SH_NOTE_MS, "closed a connection from %s: %s",
		inbound->address, why);
	sh_inbound_close(inbound);
}

static void accept_read_hello(struct sh_inbound *inbound, uint64_t now)
{
	char words[SH_REFUSAL_MAX + 1];
	const char *why = "the caller did not send a Troupe node's handshake";
	rt_err err = sh_auth_recv(
		&inbound->watch, inbound->buffer, &inbound->have, inbound->hello, &why);
	if (err == RT_E_AGAIN) {
		return;
	}
	inbound->have = 0;
	inbound->greeted = now;
	if (err == RT_E_VERSION) {
		(void)sh_auth_version(inbound->transport, inbound->hello, words);
		inbound_refuse(inbound, words);
	} else if (err != RT_OK || inbound->hello->kind != SH_HELLO) {
		inbound_reject(inbound, why);
	} else if (inbound->watch.tls == NULL && sh_auth_is_strict(inbound->transport)) {
		inbound_refuse(inbound, "this node speaks only TLS with other nodes, and the "
					"caller does not use TLS or has no certificate yet");
	} else {
		inbound_authorize(inbound, now);
	}
}

/* Peeks at the first byte to see whether the caller uses TLS. A node that requires TLS still reads
 * a plain caller's hello, so that it can say why it refuses. */
static void accept_first_byte(struct sh_inbound *inbound)
{
	uint8_t first = 0;
	int on = 1;
	ssize_t got = recv(inbound->watch.fd, &first, 1, MSG_PEEK);
	if (got < 0 && (errno == EAGAIN || errno == EINTR)) {
		return;
	}
	inbound->state = SH_INBOUND_HELLO;
	if (first != RT_TLS_FIRST_BYTE) {
		return;
	}
	if (inbound->transport->tls_debt_ns[inbound->known_address] >
		rt_clock_now_ns() + CALLERS_AHEAD_NS) {
		inbound_reject(inbound, "too many TLS handshakes at a time");
		return;
	}
	/* Disable Nagle's algorithm, or the response to the peer's hello would wait until the last
	 * TLS handshake message is acknowledged. */
	(void)setsockopt(inbound->watch.fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	inbound->state = SH_INBOUND_TLS;
	inbound->watch.tls =
		rt_tls_accept(inbound->transport->options.security.tls, inbound->watch.fd, true);
	if (inbound->watch.tls == NULL) {
		inbound_reject(inbound, "this node has no certificate yet");
	}
}

static void accept_tls(struct sh_inbound *inbound)
{
	const char *why = NULL;
	int done = sh_watch_secure(inbound->transport, &inbound->watch, &why);
	if (done < 0) {
		inbound_reject(inbound, why);
	} else if (done > 0) {
		inbound->state = SH_INBOUND_HELLO;
	}
}

static void inbound_greet(struct sh_inbound *inbound, uint64_t now)
{
	uint64_t began_ns = rt_clock_now_ns();
	if (inbound->state == SH_INBOUND_FIRST) {
		accept_first_byte(inbound);
	}
	bool costs = inbound->watch.tls != NULL;
	if (inbound->state == SH_INBOUND_TLS) {
		accept_tls(inbound);
	}
	if (inbound->state == SH_INBOUND_HELLO) {
		accept_read_hello(inbound, now);
	}
	if (costs) {
		uint64_t *tls_debt_ns = &inbound->transport->tls_debt_ns[inbound->known_address];
		uint64_t cost_ns = rt_clock_now_ns() - began_ns;
		/* Cap the time that counts against the share for TLS handshakes: any more was spent
		 * waiting for a CPU, or while the process was suspended. */
		cost_ns = cost_ns < STEP_NS_MAX ? cost_ns : STEP_NS_MAX;
		*tls_debt_ns = (*tls_debt_ns > began_ns ? *tls_debt_ns : began_ns) +
			       CALLERS_SHARE * cost_ns;
	}
}

static void inbound_on_ready(struct sh_watch *watch, uint32_t events, uint64_t now)
{
	struct sh_inbound *inbound = (struct sh_inbound *)(void *)watch;
	(void)events;
	if (inbound->state == SH_INBOUND_OPEN) {
		sh_inbound_receive(inbound, now);
	} else if (inbound->state <= SH_INBOUND_HELLO) {
		inbound_greet(inbound, now);
	} else {
		sh_inbound_close(inbound); /* the node that was refused has hung up */
	}
}

void sh_inbound_step(struct sh_inbound *inbound, uint64_t now)
{
	if (inbound->state == SH_INBOUND_HELD) {
		/* This connection waits while another process has the same node id. Repeat all
		 * checks: the node may have been removed from the cluster meanwhile. */
		inbound_authorize(inbound, now);
	}
	if (inbound->state == SH_INBOUND_OPEN) {
		sh_inbound_tick(inbound, now);
	} else if (inbound->state <= SH_INBOUND_HELLO && now >= inbound->deadline) {
		inbound_reject(inbound, "the caller did not send its handshake in time");
	} else if (inbound_unfinished(inbound) && now >= inbound->deadline) {
		sh_inbound_close(inbound);
	} else if (inbound_unfinished(inbound)) {
		sh_transport_note_due(inbound->transport, inbound->deadline);
	}
}
