/* websocket.c - serves RPC clients over ws://. nng does the WebSocket handshake and framing. Its
 * threads only post events to the accept loop, where these clients stay. */
#include <errno.h>
#include <nng/nng.h>
#include <nng/protocol/reqrep0/rep.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>

#include "cmd/trouped/rpc/admission.h"
#include "proto/client/monotonic.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define CLIENTS_SPARE   32u /* capacity that is kept free by evicting unauthenticated clients */
#define BUCKETS         256u
#define RECEIVERS       4u
#define SEND_WITHIN_MS  250
#define CLOSE_WITHIN_MS 1000u
#define WARN_EVERY_MS   10000u

struct ws_client {
	struct td_peer peer;
	LIST_ENTRY(ws_client) in_bucket;
	nng_pipe pipe;
	bool gone;
};

/* A connect or disconnect, which an nng thread posts to the accept loop. */
struct ws_event {
	struct rt_post post;
	struct td_ws *ws;
	nng_pipe pipe;
};

/* One nng context. It receives a message, sends the response, and then waits in the idle list. */
struct ws_exchange {
	struct td_ws *ws;
	struct ws_exchange *next, *next_idle;
	struct rt_post post;
	nng_ctx ctx;
	nng_aio *aio;
	nng_pipe pipe;
	nng_msg *answer;
	bool sending;
};

struct td_ws {
	struct td_rpc_server *server;
	nng_socket socket;
	sem_t closed;
	_Atomic uint32_t count;     /* the number of clients */
	_Atomic uint32_t unsent;    /* the number of responses being sent */
	_Atomic uint64_t warned_ms; /* when a rejected web page was last logged */

	/* Only the accept loop uses the remaining fields. */
	LIST_HEAD(, ws_client) clients[BUCKETS];
	struct ws_exchange *all, *idle;
	uint32_t receiving;
};

static void ws_post(struct td_ws *ws, struct rt_post *post)
{
	rt_thread_post(ws->server->net.accept_loop->thread, post);
}

/* ---- clients ---- */

/* Returns NULL if the client has disconnected. */
static struct ws_client *ws_find(struct td_ws *ws, nng_pipe pipe)
{
	struct ws_client *client;
	LIST_FOREACH (client, &ws->clients[pipe.id % BUCKETS], in_bucket) {
		if (client->pipe.id == pipe.id) {
			break;
		}
	}
	return client;
}

static void ws_free_if_unused(struct ws_client *client)
{
	if (client->gone && client->peer.messages == 0) {
		free(client);
	}
}

static void ws_forget(struct td_ws *ws, struct ws_client *client)
{
	LIST_REMOVE(client, in_bucket);
	client->gone = true;
	atomic_fetch_sub(&ws->count, 1);
	td_net_set_slot(&client->peer.conn, TD_SLOT_NONE);
	td_dispatch_disconnected(&client->peer);
	ws_free_if_unused(client);
}

static void ws_cut_off(struct td_ws *ws, nng_pipe pipe)
{
	struct ws_client *client = ws_find(ws, pipe);
	if (client != NULL) {
		ws_forget(ws, client);
		nng_pipe_close(pipe);
	}
}

/* Returns the oldest unauthenticated client other than `favoured`, or NULL if there is none. */
static struct ws_client *ws_oldest_unauthenticated(
	struct td_ws *ws, const struct td_net_conn *favoured, bool only_admitted)
{
	struct ws_client *oldest = NULL, *client;
	for (uint32_t i = 0; i < BUCKETS; i++) {
		LIST_FOREACH (client, &ws->clients[i], in_bucket) {
			const struct td_peer *peer = &client->peer;
			if (!peer->trusted && &peer->conn != favoured &&
				(peer->conn.slot == TD_SLOT_ADMITTED || !only_admitted) &&
				(oldest == NULL || peer->id < oldest->peer.id)) {
				oldest = client;
			}
		}
	}
	return oldest;
}

bool td_ws_evict(const struct td_net_conn *favoured)
{
	const struct td_net_loop *loop = td_net_conn_loop(favoured);
	struct td_ws *ws = td_rpc_server_of(loop)->ws;
	struct ws_client *oldest =
		ws != NULL ? ws_oldest_unauthenticated(ws, favoured, true) : NULL;
	if (oldest == NULL ||
		oldest->peer.conn.accepted_ms + TD_GRACE_MS > rt_thread_now_ms(loop->thread)) {
		return false;
	}
	ws_cut_off(ws, oldest->pipe);
	return true;
}

/* Evicts the oldest unauthenticated client when the server is nearly full, because nng's threads
 * reject every new client once TD_WS_CLIENTS_MAX is reached. */
static void ws_keep_spare_slots(struct td_ws *ws, const struct td_net_conn *newcomer)
{
	if (atomic_load(&ws->count) > TD_WS_CLIENTS_MAX - CLIENTS_SPARE &&
		td_auth_required(ws->server->options.auth)) {
		const struct ws_client *oldest = ws_oldest_unauthenticated(ws, newcomer, false);
		if (oldest != NULL) {
			ws_cut_off(ws, oldest->pipe);
		}
	}
}

/* ---- messages ---- */

static void ws_on_completion(struct rt_thread *thread, struct rt_post *post);

/* Runs on an nng thread, and posts the completion to the accept loop. */
static void ws_on_aio(void *arg)
{
	struct ws_exchange *exchange = arg;
	exchange->post = (struct rt_post){.run = ws_on_completion};
	ws_post(exchange->ws, &exchange->post);
}

/* Returns an idle or new exchange, or NULL if memory runs out or the socket is closed. */
static struct ws_exchange *ws_exchange_take(struct td_ws *ws)
{
	struct ws_exchange *exchange = ws->idle;
	if (exchange != NULL) {
		ws->idle = exchange->next_idle;
		return exchange;
	}
	exchange = RT_MUST(calloc(1, sizeof(*exchange)));
	if (nng_aio_alloc(&exchange->aio, ws_on_aio, exchange) != 0 ||
		nng_ctx_open(&exchange->ctx, ws->socket) != 0) {
		nng_aio_free(exchange->aio);
		free(exchange);
		return NULL;
	}
	exchange->ws = ws;
	exchange->next = ws->all;
	ws->all = exchange;
	return exchange;
}

static void ws_receive(struct td_ws *ws)
{
	struct ws_exchange *exchange;
	while (ws->receiving < RECEIVERS && (exchange = ws_exchange_take(ws)) != NULL) {
		ws->receiving++;
		exchange->sending = false;
		nng_aio_set_timeout(exchange->aio, NNG_DURATION_INFINITE);
		nng_ctx_recv(exchange->ctx, exchange->aio);
	}
}

static void ws_exchange_release(struct ws_exchange *exchange)
{
	exchange->next_idle = exchange->ws->idle;
	exchange->ws->idle = exchange;
	ws_receive(exchange->ws);
}

static uint8_t *ws_reserve(struct td_peer *peer, const struct td_reply_route *route, size_t size)
{
	struct ws_exchange *exchange = route->exchange;
	bool gone = RT_CONTAINER(peer, struct ws_client, peer)->gone;
	if (gone || nng_msg_alloc(&exchange->answer, size) != 0) {
		exchange->answer = NULL;
		return NULL;
	}
	return nng_msg_body(exchange->answer);
}

static void ws_send(struct td_peer *peer, const struct td_reply_route *route)
{
	struct ws_exchange *exchange = route->exchange;
	if (exchange->answer == NULL) {
		nng_pipe_close(exchange->pipe); /* Disconnecting makes the client retry. */
		ws_exchange_release(exchange);
	} else {
		atomic_fetch_add(&exchange->ws->unsent, 1);
		exchange->sending = true;
		nng_aio_set_timeout(exchange->aio, SEND_WITHIN_MS);
		nng_aio_set_msg(exchange->aio, exchange->answer);
		nng_ctx_send(exchange->ctx, exchange->aio);
	}
	ws_free_if_unused(RT_CONTAINER(peer, struct ws_client, peer));
}

static void ws_sent(struct ws_exchange *exchange, int result)
{
	struct td_ws *ws = exchange->ws;
	if (result != 0) {
		nng_msg_free(exchange->answer);
		atomic_fetch_add_explicit(&ws->server->send_failures, 1, memory_order_relaxed);
		ws_cut_off(ws, exchange->pipe);
	}
	atomic_fetch_sub(&ws->unsent, 1);
	if (result != NNG_ECLOSED) {
		ws_exchange_release(exchange);
	}
}

static void ws_received(struct ws_exchange *exchange, nng_msg *message)
{
	exchange->pipe = nng_msg_get_pipe(message);
	struct ws_client *client = ws_find(exchange->ws, exchange->pipe);
	if (client == NULL) {
		ws_exchange_release(exchange);
	} else {
		ws_receive(exchange->ws);
		td_dispatch_message(&client->peer, &(struct td_reply_route){.exchange = exchange},
			rt_bytes_of(nng_msg_body(message), nng_msg_len(message)));
	}
	nng_msg_free(message);
}

static void ws_on_completion(struct rt_thread *thread, struct rt_post *post)
{
	struct ws_exchange *exchange = RT_CONTAINER(post, struct ws_exchange, post);
	int result = nng_aio_result(exchange->aio);
	(void)thread;
	if (exchange->sending) {
		ws_sent(exchange, result);
	} else if (result == 0) {
		exchange->ws->receiving--;
		ws_received(exchange, nng_aio_get_msg(exchange->aio));
	} else if (result != NNG_ECLOSED && result != NNG_ECANCELED) {
		exchange->ws->receiving--;
		ws_exchange_release(exchange);
	}
}

/* Implements td_peer_ops.pause_reads for a WebSocket client. It does nothing, because nng cannot
 * pause a single client. */
static void ws_read_on(struct td_peer *peer, uint32_t ms)
{
	(void)peer, (void)ms;
}

/* ---- connections ---- */

static void ws_on_connect(struct rt_thread *thread, struct rt_post *post)
{
	static const struct td_peer_ops ops = {
		.reserve = ws_reserve, .send = ws_send, .pause_reads = ws_read_on, .is_ws = true};
	struct ws_event *event = RT_CONTAINER(post, struct ws_event, post);
	struct td_ws *ws = event->ws;
	struct ws_client *client = RT_MUST(calloc(1, sizeof(*client)));
	client->pipe = event->pipe;
	client->peer.conn.accepted_ms = rt_thread_now_ms(thread);
	atomic_init(&client->peer.conn.loop, ws->server->net.accept_loop);
	(void)td_net_admit(&client->peer.conn);
	td_admission_add_peer(&client->peer, &ops);
	LIST_INSERT_HEAD(&ws->clients[event->pipe.id % BUCKETS], client, in_bucket);
	ws_keep_spare_slots(ws, &client->peer.conn);
	ws_receive(ws);
	free(event);
}

static void ws_on_disconnect(struct rt_thread *thread, struct rt_post *post)
{
	struct ws_event *event = RT_CONTAINER(post, struct ws_event, post);
	struct ws_client *client = ws_find(event->ws, event->pipe);
	(void)thread;
	if (client != NULL) {
		ws_forget(event->ws, client);
	}
	free(event);
}

/* Returns NULL if the web page may connect, or else the option that would allow it. Some clients
 * other than browsers send the address that they connect to as their Origin. */
static const char *ws_check_page(const struct td_ws *ws, const char *origin, const char *host)
{
	const struct td_rpc_server_options *options = &ws->server->options;
	const struct td_sender sender = {
		.browser = true, .verified = td_auth_required(options->auth)};
	if (host == NULL || !td_origins_allow_host(&options->origins, host, sender)) {
		return "--allowed-hosts";
	}
	return sender.verified || td_origins_same(origin, host) ||
			       td_origins_find(&options->origins, origin) != NULL
		       ? NULL
		       : "--allowed-origins";
}

static const char *ws_printable(char *text)
{
	for (char *at = text; at != NULL && *at != '\0'; at++) {
		*at = (char)(*at >= ' ' && *at < 0x7f ? *at : '?');
	}
	return text != NULL ? text : "(none)";
}

/* Returns true if the client may connect. Browsers let any page open a WebSocket to any address,
 * but always name the page in Origin. nng has already finished the handshake, so a rejection can
 * only be explained in the log. */
static bool ws_admit(struct td_ws *ws, nng_pipe pipe)
{
	char *origin = NULL, *host = NULL;
	int failed = nng_pipe_get_string(pipe, NNG_OPT_WS_REQUEST_HEADER "Origin", &origin);
	if (failed != 0) {
		return failed == NNG_ENOENT || failed == NNG_ENOTSUP; /* inproc gives ENOTSUP */
	}
	(void)nng_pipe_get_string(pipe, NNG_OPT_WS_REQUEST_HEADER "Host", &host);
	const char *setting = ws_check_page(ws, origin, host);
	uint64_t now_ms = rt_clock_now_ms(), warned_ms = atomic_load(&ws->warned_ms);
	if (setting != NULL && (warned_ms == 0 || now_ms >= warned_ms + WARN_EVERY_MS)) {
		atomic_store(&ws->warned_ms, now_ms);
		rt_log(RT_LOG_WARN, "rpc",
			"rejected a WebSocket from a page of %.100s to the host %.100s; see %s",
			ws_printable(origin), ws_printable(host), setting);
	}
	nng_strfree(origin);
	nng_strfree(host);
	return setting == NULL;
}

/* Handles a connect or disconnect on an nng thread, before any message of that connection. */
static void ws_on_pipe(nng_pipe pipe, nng_pipe_ev what, void *arg)
{
	struct td_ws *ws = arg;
	bool comes = what == NNG_PIPE_EV_ADD_PRE;
	if (comes && (atomic_fetch_add(&ws->count, 1) >= TD_WS_CLIENTS_MAX ||
			     atomic_load(&ws->server->net.stopping) || !ws_admit(ws, pipe))) {
		atomic_fetch_sub(&ws->count, 1);
		atomic_fetch_add_explicit(&ws->server->refused, 1, memory_order_relaxed);
		nng_pipe_close(pipe);
		return;
	}
	struct ws_event *event = RT_MUST(malloc(sizeof(*event)));
	*event = (struct ws_event){
		.post.run = comes ? ws_on_connect : ws_on_disconnect, .ws = ws, .pipe = pipe};
	ws_post(ws, &event->post);
}

/* ---- life cycle ---- */

/* Opens the REP socket. Returns 0, or an nng error code. */
static int ws_open(struct td_rpc_server *server)
{
	nng_socket socket;
	int failed = nng_rep0_open(&socket);
	if (failed != 0) {
		return failed;
	}
	struct td_ws *ws = server->ws = RT_MUST(calloc(1, sizeof(*ws)));
	ws->server = server;
	ws->socket = socket;
	sem_init(&ws->closed, 0, 0);
	/* Sets the size limit before listening, because nng has no limit by default. */
	failed = nng_socket_set_size(socket, NNG_OPT_RECVMAXSZ, TD_FRAME_BYTES_MAX);
	if (failed == 0) {
		failed = nng_pipe_notify(socket, NNG_PIPE_EV_ADD_PRE, ws_on_pipe, ws);
	}
	return failed != 0 ? failed : nng_pipe_notify(socket, NNG_PIPE_EV_REM_POST, ws_on_pipe, ws);
}

rt_err td_ws_listen(
	struct td_rpc_server *server, const char *url, int *port, struct rt_errinfo *info)
{
	nng_listener at;
	int failed = server->ws == NULL ? ws_open(server) : 0;
	if (failed == 0) {
		failed = nng_listener_create(&at, server->ws->socket, url);
	}
	if (failed == 0) {
		(void)nng_listener_set_bool(at, NNG_OPT_TCP_KEEPALIVE, true);
		failed = nng_listener_start(at, 0);
	}
	if (failed != 0) {
		return rt_errinfo_set(info, failed == NNG_EINVAL ? RT_E_INVAL : RT_E_IO,
			"listen on %s: %s", url, nng_strerror(failed));
	}
	(void)nng_listener_get_int(at, NNG_OPT_TCP_BOUND_PORT, port);
	return RT_OK;
}

bool td_ws_has_unsent(const struct td_ws *ws)
{
	return ws != NULL && atomic_load(&ws->unsent) > 0;
}

static void *ws_close_socket(void *arg)
{
	struct td_ws *ws = arg;
	nng_close(ws->socket);
	sem_post(&ws->closed);
	return NULL;
}

/* Closes the socket on a separate thread, with a timeout: nng 1.5.2 can lose track of a connection
 * that is closed in the middle of a message, and then waits for it forever. */
bool td_ws_close(struct td_ws *ws)
{
	pthread_t thread;
	const struct timespec until = pr_wait_until(CLOSE_WITHIN_MS);
	if (pthread_create(&thread, NULL, ws_close_socket, ws) != 0) {
		return false;
	}
	int result;
	while ((result = sem_clockwait(&ws->closed, CLOCK_MONOTONIC, &until)) != 0 &&
		errno == EINTR) {
	}
	if (result != 0) {
		pthread_detach(thread);
		rt_log(RT_LOG_WARN, "rpc",
			"the WebSocket connections did not close within a second; leaving them "
			"open");
		return false;
	}
	pthread_join(thread, NULL);
	return true;
}

void td_ws_stop_callbacks(struct td_ws *ws)
{
	for (const struct ws_exchange *at = ws->all; at != NULL; at = at->next) {
		nng_aio_stop(at->aio); /* This waits for the aio's callback. */
	}
}

void td_ws_free(struct td_ws *ws)
{
	for (struct ws_exchange *at = ws->all, *next; at != NULL; at = next) {
		next = at->next;
		nng_aio_free(at->aio);
		free(at);
	}
	for (uint32_t i = 0; i < BUCKETS; i++) {
		for (struct ws_client *at = LIST_FIRST(&ws->clients[i]), *next; at != NULL;
			at = next) {
			next = LIST_NEXT(at, in_bucket);
			free(at);
		}
	}
	sem_destroy(&ws->closed);
	free(ws);
}
