/* dispatch.c - the path of one RPC message: it is parsed into calls and authenticated, each call is
 * completed here or submitted to the node or the views, and one message with all responses is sent
 * back. */
#include <stdlib.h>
#include <string.h>

#include "actors/call/operations.h"
#include "cmd/trouped/rpc/admission.h"
#include "proto/json.h"
#include "proto/status_fields.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/container.h"

#define ANSWERS_MAX        (32u << 20) /* the most bytes of responses to one message */
#define DEADLINE_MS        30000u      /* for a call without a timeout */
#define DEADLINE_MAX_MS    (10u * 60u * 1000u)
#define LIMITED_PAUSE_MS   50u /* how long reading pauses after a token exceeded its limit */
/* The most messages of one connection that may wait for a token lookup. */
#define AUTH_PENDING_MAX   16u
/* The most bytes of messages that wait for a token lookup, over all connections. */
#define AUTH_PENDING_BYTES (32u << 20)

static void dispatch_count(_Atomic uint64_t *counter, uint64_t by)
{
	atomic_fetch_add_explicit(counter, by, memory_order_relaxed);
}

/* ---- responses ---- */

/* Returns how long reading pauses after this call, so that a client which ignores rejections costs
 * the others little. */
static uint32_t dispatch_pause_after(const struct ac_call *call)
{
	bool refused = call->out.code == TROUPE__CODE__CODE_UNAUTHENTICATED ||
		       call->out.code == TROUPE__CODE__CODE_FORBIDDEN;
	return call->auth.limited ? LIMITED_PAUSE_MS : refused ? TD_REFUSED_PAUSE_MS : 0;
}

/* Adds to each response the Route that tells the client which node served the call. Fails the reads
 * whose responses would exceed ANSWERS_MAX in total, and returns the total size. */
static size_t dispatch_answers_size(struct td_message *message)
{
	const struct sh_node *node = message->server->options.node;
	size_t size = 0;
	for (uint32_t i = 0; i < message->count; i++) {
		struct ac_call *call = &message->calls[i];
		if (node != NULL) {
			call->out.route = sh_node_route(node, call);
		}
		size_t one = pr_answer_size(&call->out);
		if (size > 0 && size + one > ANSWERS_MAX &&
			call->in.kind != TROUPE__KIND__KIND_COMMAND) {
			/* Over the size limit, fail only reads: they can safely be sent again,
			 * unlike commands. */
			ac_call_clear(call);
			call->out = (struct pr_answer){.call_id = call->in.call_id,
				.code = TROUPE__CODE__CODE_TOO_LARGE,
				.error = rt_bytes_str("the responses to one message exceed 32 MiB; "
						      "send fewer reads in each message")};
			one = pr_answer_size(&call->out);
		}
		size += one;
	}
	return size;
}

/* Sends one message with the responses of all calls, in the order of the calls. */
static void dispatch_answer(struct td_message *message)
{
	struct td_peer *peer = message->peer;
	struct td_rpc_server *server = message->server;
	size_t size = dispatch_answers_size(message);
	td_thread_counters_calls(td_peer_counters(peer), message->calls, message->count,
		rt_clock_now_ns() - message->received_ns);
	uint8_t *begin = peer->ops->reserve(peer, &message->route, size);
	uint8_t *at = begin;
	uint32_t pause_ms = 0;
	for (uint32_t i = 0; i < message->count; i++) {
		uint32_t ms = dispatch_pause_after(&message->calls[i]);
		pause_ms = ms > pause_ms ? ms : pause_ms;
		at = at == NULL ? NULL : pr_answer_put(at, &message->calls[i].out);
		ac_call_clear(&message->calls[i]);
	}
	RT_ASSERT(begin == NULL || at == begin + size);
	peer->messages--;
	peer->calls -= message->count;
	peer->bytes -= message->size;
	atomic_fetch_sub_explicit(&server->open_calls, message->count, memory_order_relaxed);
	atomic_fetch_sub_explicit(&server->bytes, message->size, memory_order_relaxed);
	if (message->polls) {
		atomic_fetch_sub_explicit(&server->polls, 1, memory_order_relaxed);
	}
	if (message->polls || message->shared) {
		td_admission_release_shares(message);
	}
	if (pause_ms > 0) {
		peer->ops->pause_reads(peer, pause_ms);
	}
	peer->ops->send(peer, &message->route);
	td_caller_done(&message->caller);
	free(message);
	atomic_fetch_sub(&server->active, 1); /* last, because closing the server waits for this */
}

/* Posts the message to the thread that owns its client's connection, where `run` is called. */
static void dispatch_post(
	struct td_message *message, void (*run)(struct rt_thread *, struct rt_post *))
{
	message->post = (struct rt_post){.run = run};
	td_net_post(&message->peer->conn, &message->post);
}

/* Sends the responses if this is the peer's thread, and otherwise posts the message to that thread.
 * The peer may move meanwhile, so the post repeats this check. Runs on any thread. */
static void dispatch_deliver(struct rt_thread *here, struct rt_post *post)
{
	struct td_message *message = RT_CONTAINER(post, struct td_message, post);
	if (td_net_conn_loop(&message->peer->conn)->thread == here) {
		dispatch_answer(message);
	} else {
		dispatch_post(message, dispatch_deliver);
	}
}

/* Drops `count` references; the last one sends the responses. Release order publishes a response
 * before the count falls, and acquire order lets the last thread see all responses. */
static void dispatch_unref(struct td_message *message, uint32_t count)
{
	if (atomic_fetch_sub_explicit(&message->remaining, count, memory_order_acq_rel) == count) {
		dispatch_deliver(rt_thread_self(), &message->post);
	}
}

static void dispatch_call_done(struct ac_call *call)
{
	dispatch_unref(call->owner, 1);
}

/* Adds the RPC server's statistics, the views and the alerts to the node's status. */
static void dispatch_add_stats(
	struct td_rpc_server *server, const struct td_caller *caller, struct ac_call *call)
{
	struct rt_bytes node = call->out.payload;
	if (node.size < 2 || node.data[node.size - 1] != '}') {
		return;
	}
	struct td_rpc_server_stats stats;
	td_rpc_server_stats(
		server->options.beside != NULL ? server->options.beside : server, &stats);
	struct pr_buffer text = {0};
	pr_buffer_add(&text, (const char *)node.data, node.size - 1);
	pr_json_raw(&text, PR_FIELD(rpc), "{");
	pr_json_uint(&text, PR_FIELD(connections), stats.connections);
	pr_json_uint(&text, PR_FIELD(connectionsMax), stats.connections_max);
	pr_json_uint(&text, PR_FIELD(messagesUnderWay), stats.messages_in_flight);
	pr_json_uint(&text, PR_FIELD(messages), stats.messages);
	pr_json_uint(&text, PR_FIELD(calls), stats.calls);
	pr_json_uint(&text, PR_FIELD(malformed), stats.malformed);
	pr_json_uint(&text, PR_FIELD(busy), stats.busy);
	pr_json_uint(&text, PR_FIELD(refusedConnections), stats.refused_connections);
	pr_json_uint(&text, PR_FIELD(sendFailures), stats.send_failures);
	pr_buffer_str(&text, "}}");
	td_status_complete(&text, &server->options.views, server->options.alerts, caller);
	if (text.failed) {
		pr_buffer_clear(&text);
		ac_call_fail(call, TROUPE__CODE__CODE_INTERNAL,
			"the node's status is too large to send");
		call->out.payload = (struct rt_bytes){0};
	} else {
		ac_call_payload_take(call, (uint8_t *)text.data, text.size);
	}
}

static void dispatch_status_done(struct ac_call *call)
{
	struct td_message *message = call->owner;
	dispatch_add_stats(message->server, &message->caller, call);
	dispatch_unref(message, 1);
}

/* ---- submitting calls ---- */

/* Returns true if the call is handled here, without going to the node or the views. */
static bool dispatch_answer_at_once(struct td_message *message, struct ac_call *call)
{
	const enum ac_server server = ac_call_server(call);
	if (server == AC_BY_LISTENER) {
		return true;
	}
	if (server == AC_BY_VIEWS && message->server->options.views.take == NULL) {
		call->out.code = TROUPE__CODE__CODE_UNAVAILABLE;
		call->out.error = rt_bytes_str("this node has the write role only; ask one that "
					       "runs projections");
		call->out.retry_after_ms = TD_RETRY_LATER_MS;
		call->out.lasting = true;
		return true;
	}
	return (call->in.kind == TROUPE__KIND__KIND_EVENTS || server == AC_BY_FEED ||
		       (server == AC_BY_VIEWS && call->in.position.size > 0)) &&
	       td_admission_reject_poll(message, call);
}

/* Submits the calls; those for the node go as one linked list. Holds an extra reference to the
 * message until the end, because the last response would otherwise free the message. */
static void dispatch_submit(struct td_message *message)
{
	const struct td_rpc_server_options *options = &message->server->options;
	struct ac_call *chain = NULL;
	struct ac_call **tail = &chain;
	atomic_init(&message->remaining, message->count + 1);
	for (uint32_t i = 0; i < message->count; i++) {
		struct ac_call *own = &message->calls[i];
		if (own->in.kind == TROUPE__KIND__KIND_STATUS) {
			own->done = dispatch_status_done;
		}
		struct ac_call *call = td_auth_admit(options->auth, &message->caller, own);
		if (call == NULL) {
			continue;
		}
		if (dispatch_answer_at_once(message, call)) {
			call->done(call);
		} else if (options->node == NULL || ac_call_server(call) == AC_BY_VIEWS) {
			options->views.take(options->views.arg, call);
		} else if (ac_call_server(call) == AC_BY_SESSION) {
			sh_node_work(options->node, call, &message->peer->work);
		} else {
			*tail = call;
			tail = &call->next;
		}
	}
	if (chain != NULL) {
		sh_node_submit(options->node, chain);
	}
	dispatch_unref(message, 1);
}

/* ---- parsing ---- */

/* Allocates a message with `count` calls and a copy of the body. Returns NULL if memory runs
 * out. */
static struct td_message *dispatch_message_new(const struct td_incoming *request, uint32_t count)
{
	size_t head = sizeof(struct td_message) + count * sizeof(struct ac_call);
	struct td_message *message = malloc(head + request->body.size);
	if (message == NULL) {
		return NULL;
	}
	memset(message, 0, head);
	message->peer = request->peer;
	message->server = request->peer->server;
	message->route = *request->route;
	message->size = (uint32_t)request->body.size;
	message->count = count;
	memcpy(&message->calls[count], request->body.data, request->body.size);
	if (request->token.size > 0) {
		size_t at = (size_t)(request->token.data - request->body.data);
		message->token =
			rt_bytes_of((uint8_t *)&message->calls[count] + at, request->token.size);
	}
	return message;
}

/* Returns false if a call is malformed. */
static bool dispatch_parse_calls(struct td_message *message)
{
	struct rt_bytes body = rt_bytes_of(&message->calls[message->count], message->size);
	message->received_ns = rt_clock_now_ns();
	uint64_t now_ms = message->received_ns / RT_NS_PER_MS;
	for (uint32_t i = 0; i < message->count; i++) {
		struct ac_call *call = &message->calls[i];
		if (pr_batch_next(&body, &call->in) != 1) {
			return false;
		}
		uint32_t wait_ms = call->in.timeout_ms == 0 ? DEADLINE_MS : call->in.timeout_ms;
		call->deadline_ms =
			now_ms + (wait_ms < DEADLINE_MAX_MS ? wait_ms : DEADLINE_MAX_MS);
		call->done = dispatch_call_done;
		call->owner = message;
		call->out.call_id = call->in.call_id;
	}
	return true;
}

static void dispatch_admit(struct td_message *message)
{
	struct td_peer *peer = message->peer;
	struct td_rpc_server *server = message->server;
	peer->messages++;
	peer->calls += message->count;
	peer->bytes += message->size;
	atomic_fetch_add(&server->active, 1);
	atomic_fetch_add_explicit(&server->open_calls, message->count, memory_order_relaxed);
	dispatch_count(&server->bytes, message->size);
	dispatch_submit(message);
}

/* ---- authentication ---- */

static void dispatch_authenticate(
	const struct td_incoming *request, struct td_message *message, bool waited);

static size_t dispatch_pending_bytes(const struct td_message *message)
{
	return sizeof(*message) + message->count * sizeof(struct ac_call) + message->size;
}

/* Continues after a token lookup. Follows the peer to its thread, as dispatch_deliver does. */
static void dispatch_resume(struct rt_thread *here, struct rt_post *post)
{
	struct td_message *message = RT_CONTAINER(post, struct td_message, post);
	struct td_rpc_server *server = message->server;
	struct td_peer *peer = message->peer;
	if (td_net_conn_loop(&peer->conn)->thread != here) {
		dispatch_post(message, dispatch_resume);
		return;
	}
	const struct td_reply_route route = message->route;
	const struct td_incoming request = {peer, &route,
		rt_bytes_of(&message->calls[message->count], message->size), message->token};
	peer->messages--;
	peer->auth_pending--;
	atomic_fetch_sub_explicit(
		&server->auth_pending_bytes, dispatch_pending_bytes(message), memory_order_relaxed);
	message->calls[0].done = dispatch_call_done;
	dispatch_authenticate(&request, message, true);
	atomic_fetch_sub(&server->active, 1);
}

static void dispatch_on_token(struct ac_call *call)
{
	dispatch_resume(rt_thread_self(), &((struct td_message *)call->owner)->post);
}

/* Parks a message until its token has been looked up. Such messages have a limit of their own,
 * since anybody can send them. Returns false if that limit is reached. */
static bool dispatch_await_token(struct td_message *message)
{
	struct td_peer *peer = message->peer;
	struct td_rpc_server *server = message->server;
	size_t bytes = dispatch_pending_bytes(message);
	if (peer->auth_pending == AUTH_PENDING_MAX || peer->messages == TD_PEER_MESSAGES_MAX ||
		atomic_load_explicit(&server->auth_pending_bytes, memory_order_relaxed) + bytes >
			AUTH_PENDING_BYTES) {
		return false;
	}
	peer->messages++;
	peer->auth_pending++;
	atomic_fetch_add_explicit(&server->auth_pending_bytes, bytes, memory_order_relaxed);
	atomic_fetch_add(&server->active, 1);
	message->calls[0].done = dispatch_on_token;
	td_auth_await(server->options.auth, &peer->auth_state, &message->calls[0]);
	return true;
}

/* Authenticates the message, and then submits, parks or rejects it. Takes ownership of it. */
static void dispatch_authenticate(
	const struct td_incoming *request, struct td_message *message, bool waited)
{
	struct td_peer *peer = request->peer;
	struct td_auth *auth = peer->server->options.auth;
	struct pr_answer refusal;
	enum td_auth_result found = td_auth_identify(
		auth, &peer->auth_state, message->token, waited, &message->caller, &refusal);
	if (found == TD_AUTH_OK && !td_admission_own_connection(peer, &message->caller)) {
		/* The token has too many connections. This one stays unauthenticated, so a new
		 * connection may evict it. */
		td_admission_reject_calls(request, TROUPE__CODE__CODE_BUSY, TD_RETRY_LATER_MS,
			TD_SHARE_EXCEEDED, td_caller_name(&message->caller), "connections");
	} else if (found == TD_AUTH_OK) {
		peer->trusted |= message->caller.principal != NULL || !td_auth_required(auth);
		if (!td_admission_reject_excess(request, message)) {
			dispatch_admit(message);
			return;
		}
	} else if (found == TD_AUTH_DENIED) {
		td_auth_audit_denied_call(auth, &message->caller, &message->calls[0].in, &refusal);
		td_admission_reject_calls(request, refusal.code, refusal.retry_after_ms, "%.*s",
			(int)refusal.error.size, (const char *)refusal.error.data);
	} else if (dispatch_await_token(message)) {
		return;
	} else {
		td_admission_reject_calls(request, TROUPE__CODE__CODE_BUSY, TD_RETRY_LATER_MS,
			"too many messages wait for their tokens to be looked up");
	}
	td_caller_done(&message->caller);
	free(message);
}

void td_dispatch_message(
	struct td_peer *peer, const struct td_reply_route *route, struct rt_bytes body)
{
	struct td_incoming request = {.peer = peer, .route = route, .body = body};
	uint32_t count = 0;
	if (peer->conn.slot != TD_SLOT_ADMITTED) {
		(void)td_net_admit(&peer->conn);
	}
	dispatch_count(&peer->server->messages, 1);
	/* A body that the batch parser accepts is valid unless it has too many fields, and each
	 * field takes at least two bytes. So the full validation runs only for large messages, and
	 * to describe what is wrong with malformed ones. */
	bool plain = pr_batch_count(body, &count, &request.token) && count > 0 &&
		     count <= PR_CALLS_MAX && body.size <= (size_t)2 * PR_FIELDS_MAX;
	if (!plain && td_admission_reject_malformed(&request, count)) {
		return;
	}
	dispatch_count(&peer->server->calls, count);
	struct td_message *message = dispatch_message_new(&request, count);
	if (message == NULL) {
		td_admission_reject_calls(&request, TROUPE__CODE__CODE_BUSY, TD_RETRY_LATER_MS,
			"this node is out of memory; retry later");
	} else if (!dispatch_parse_calls(message)) {
		free(message);
		if (!td_admission_reject_malformed(&request, count)) {
			td_admission_reject_message(&request, TROUPE__CODE__CODE_BAD_REQUEST,
				"the message is not a valid batch of calls");
		}
	} else {
		dispatch_authenticate(&request, message, false);
	}
}

void td_dispatch_disconnected(struct td_peer *peer)
{
	td_admission_release_connection(peer);
	td_auth_state_close(&peer->auth_state);
	peer->closed = true;
	if (peer->work.id != 0 && !atomic_load(&peer->server->net.stopping)) {
		/* sh_node_hung_up may complete the last message; the extra count keeps the peer
		 * alive. */
		peer->messages++;
		sh_node_hung_up(peer->server->options.node, &peer->work);
		peer->messages--;
	}
}
