/* admission.c - checks each RPC message against the limits of the node, of its connection and of
 * its token, and writes the rejections. */
#include "cmd/trouped/rpc/admission.h"

#include <stdarg.h>
#include <stdio.h>

#include "proto/field.h"
#include "proto/guess.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/budget.h"
#include "runtime/base/log.h"

#define MIB            ((size_t)1 << 20)
/* limit on the total size of all RPC messages in flight */
#define BYTES_MAX      ((size_t)rt_budget(RT_BUDGET_MESSAGES) / 2)
#define PEER_BYTES_MAX (32 * MIB)
/* The extra capacity that workers' calls may use beyond the node's limits. */
#define WORKERS_CALLS  4096u
#define WORKERS_BYTES  BYTES_MAX
#define WARN_EVERY_MS  60000u

void td_admission_add_peer(struct td_peer *peer, const struct td_peer_ops *ops)
{
	struct td_rpc_server *server = td_rpc_server_of(td_net_conn_loop(&peer->conn));
	uint64_t now_ms = peer->conn.accepted_ms;
	peer->server = server;
	peer->ops = ops;
	peer->id = ++server->last_id;
	if (peer->conn.slot == TD_SLOT_ADMITTED) {
		return;
	}
	atomic_fetch_add_explicit(&server->refused, 1, memory_order_relaxed);
	if (server->warned_ms == 0 || now_ms >= server->warned_ms + WARN_EVERY_MS) {
		server->warned_ms = now_ms;
		rt_log(RT_LOG_WARN, "rpc",
			"rejecting new clients with BUSY: %u are connected, and the limit is %u; "
			"raise --connections or ulimit -n",
			atomic_load(&server->net.connections),
			server->net.options.limits.connections);
	}
}

void td_admission_warn_of_protocol(struct td_peer *peer, const char *protocol)
{
	struct td_rpc_server *server = peer->server;
	uint64_t now_ms = peer->conn.accepted_ms;
	if (server->protocol_warned_ms == 0 ||
		now_ms >= server->protocol_warned_ms + WARN_EVERY_MS) {
		server->protocol_warned_ms = now_ms;
		rt_log(RT_LOG_WARN, "rpc",
			"rejecting a client whose nng protocol is %s; it must use a REQ socket",
			protocol);
	}
}

/* Writes the same response for each call of the message, or for the first PR_CALLS_MAX. */
static void admission_put_for_each_call(const struct td_incoming *request, struct pr_answer one)
{
	struct td_peer *peer = request->peer;
	struct rt_bytes rest = request->body;
	struct pr_call call;
	size_t size = 0;
	uint32_t count = 0;
	for (; count < PR_CALLS_MAX && pr_batch_next(&rest, &call) == 1; count++) {
		one.call_id = call.call_id;
		size += pr_answer_size(&one);
	}
	uint8_t *at = peer->ops->reserve(peer, request->route, size);
	rest = request->body;
	for (; at != NULL && count > 0 && pr_batch_next(&rest, &call) == 1; count--) {
		one.call_id = call.call_id;
		at = pr_answer_put(at, &one);
	}
}

/* Responds in plaintext, because a client without TLS could not show any other error to its
 * user. */
void td_admission_reject_plaintext(
	struct td_peer *peer, const struct td_reply_route *route, struct rt_bytes body)
{
	const struct td_incoming request = {.peer = peer, .route = route, .body = body};
	static const char text[] = "this port speaks TLS: use tls+tcp:// in place of tcp://";
	const struct pr_answer one = {
		.code = TROUPE__CODE__CODE_UNAUTHENTICATED, .error = rt_bytes_str(text)};
	if (pr_batch_next(&body, &(struct pr_call){0}) != 1) {
		td_admission_reject_message(&request, one.code, text);
		return;
	}
	admission_put_for_each_call(&request, one);
	peer->ops->send(peer, route);
}

void td_admission_reject_message(const struct td_incoming *request, uint32_t code, const char *text)
{
	struct td_peer *peer = request->peer;
	const struct pr_answer one = {.code = code, .error = rt_bytes_str(text)};
	atomic_fetch_add_explicit(&peer->server->malformed, 1, memory_order_relaxed);
	uint8_t *at = peer->ops->reserve(peer, request->route, pr_answer_size(&one));
	if (at != NULL) {
		pr_answer_put(at, &one);
	}
	peer->ops->send(peer, request->route);
}

void td_admission_reject_calls(const struct td_incoming *request, uint32_t code,
	uint32_t retry_after_ms, const char *format, ...)
{
	struct td_peer *peer = request->peer;
	char text[200];
	va_list args;
	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	const struct pr_answer one = {
		.code = code, .error = rt_bytes_str(text), .retry_after_ms = retry_after_ms};
	struct pr_call call;
	for (struct rt_bytes cursor = request->body; pr_batch_next(&cursor, &call) == 1;) {
		td_thread_counters_refusal(td_peer_counters(peer), &call, code);
	}
	atomic_fetch_add_explicit(&peer->server->busy,
		code == TROUPE__CODE__CODE_BUSY || code == TROUPE__CODE__CODE_UNAVAILABLE,
		memory_order_relaxed);
	admission_put_for_each_call(request, one);
	if (code == TROUPE__CODE__CODE_UNAUTHENTICATED) {
		peer->ops->pause_reads(peer, TD_REFUSED_PAUSE_MS);
	}
	peer->ops->send(peer, request->route);
}

/* Returns true if the body is a valid Call, and has a field of Call that a Batch cannot have. Field
 * 2 shows nothing, because it is a string in both messages. */
static bool admission_is_bare_call(struct rt_bytes body)
{
	const ProtobufCMessageDescriptor *call = &troupe__call__descriptor;
	struct pr_field field;
	if (pr_validate(call, body, NULL) != RT_OK) {
		return false;
	}
	while (pr_field_next(&body, &field) > 0) {
		if (field.number != PR_BATCH_TOKEN &&
			protobuf_c_message_descriptor_get_field(call, field.number) != NULL) {
			return true;
		}
	}
	return false;
}

/* Rejects a body that is no Batch with calls. Names the mistake if it is a common one, and otherwise
 * gives `why`. */
static void admission_reject_no_batch(const struct td_incoming *request, const char *why)
{
	const enum pr_format format = pr_format_guess(request->body);
	char text[RT_ERRINFO_TEXT + 200];
	if (request->body.size == 0) {
		why = "the request is empty";
	} else if (format == PR_FORMAT_JSON) {
		why = "the request is JSON, which only the HTTP port takes";
	} else if (format == PR_FORMAT_TEXT) {
		why = "the request is text, which protoc --encode troupe.Batch can encode";
	} else if (admission_is_bare_call(request->body)) {
		why = "the request is a Call without a Batch around it";
	}
	snprintf(text, sizeof(text),
		"%s; send a troupe.Batch of calls in binary protobuf (`troupe proto` prints the "
		"messages, and docs/protocol.md has examples)",
		why);
	td_admission_reject_message(request, TROUPE__CODE__CODE_BAD_REQUEST, text);
}

bool td_admission_reject_malformed(const struct td_incoming *request, uint32_t count)
{
	struct rt_errinfo info;
	rt_err err = RT_OK;
	if (request->body.size > PR_FRAME_MAX) {
		err = rt_errinfo_set(
			&info, RT_E_TOOLARGE, "a message may hold at most %u bytes", PR_FRAME_MAX);
	} else {
		info.text[0] = '\0';
		err = pr_validate(&troupe__batch__descriptor, request->body, &info);
	}
	if (err == RT_OK && count > PR_CALLS_MAX) {
		err = rt_errinfo_set(
			&info, RT_E_TOOLARGE, "a message may hold at most %u calls", PR_CALLS_MAX);
	}
	if (err == RT_OK && count == 0) {
		err = rt_errinfo_set(&info, RT_E_PROTO, "the request has no calls");
	}
	if (err == RT_E_TOOLARGE) {
		td_admission_reject_message(request, TROUPE__CODE__CODE_TOO_LARGE, info.text);
	} else if (err != RT_OK) {
		admission_reject_no_batch(request, info.text);
	}
	return err != RT_OK;
}

static void admission_reject_overflow(const struct td_incoming *request)
{
	const struct td_net *net = &request->peer->server->net;
	uint32_t now = atomic_load(&net->connections);
	if (now < net->options.limits.connections) {
		td_admission_reject_calls(request, TROUPE__CODE__CODE_BUSY, TD_RETRY_LATER_MS,
			"this node has %u connections, and its limit of open files (ulimit -n) "
			"allows no more",
			now);
	} else {
		td_admission_reject_calls(request, TROUPE__CODE__CODE_BUSY, TD_RETRY_LATER_MS,
			"this node takes at most %u connections (--connections)",
			net->options.limits.connections);
	}
}

/* Counts the message's calls and bytes against its token's fair share of the node's capacity. Does
 * so only while over half of that capacity is in use, so that normal load does not pay for the
 * counting. Returns false if the token has used up its share. */
static bool admission_take_share(struct td_message *message, uint32_t calls, uint64_t bytes)
{
	uint32_t half = message->server->options.calls_max / 2;
	if (calls + message->count <= half && bytes + message->size <= BYTES_MAX / 2) {
		return true;
	}
	struct td_principal *owner = td_share_owner(&message->caller);
	if (!td_share_take(owner, TD_SHARE_CALLS, message->count, half)) {
		return false;
	}
	message->shared =
		td_share_take(owner, TD_SHARE_MESSAGE_BYTES, message->size, BYTES_MAX / 2);
	if (!message->shared) {
		td_share_release(owner, TD_SHARE_CALLS, message->count);
	}
	return message->shared;
}

void td_admission_release_shares(const struct td_message *message)
{
	struct td_principal *owner = td_share_owner(&message->caller);
	td_share_release(owner, TD_SHARE_POLLS, message->polls);
	td_share_release(owner, TD_SHARE_CALLS, message->shared ? message->count : 0);
	td_share_release(owner, TD_SHARE_MESSAGE_BYTES, message->shared ? message->size : 0);
}

bool td_admission_own_connection(struct td_peer *peer, const struct td_caller *caller)
{
	const struct td_net_limits *limits = &peer->server->net.options.limits;
	if (peer->trusted || peer->closed) {
		return true;
	}
	struct td_principal *owner = td_share_owner(caller);
	if (!td_share_has_descriptor(owner, (uint64_t)limits->ceiling) ||
		!td_share_take(owner, TD_SHARE_RPC_CONNECTIONS, 1, limits->connections)) {
		return false;
	}
	if (peer->ops->is_ws && !td_share_take(owner, TD_SHARE_WS_CLIENTS, 1, TD_WS_CLIENTS_MAX)) {
		td_share_release(owner, TD_SHARE_RPC_CONNECTIONS, 1);
		return false;
	}
	peer->owner = owner;
	return true;
}

void td_admission_release_connection(struct td_peer *peer)
{
	td_share_release(peer->owner, TD_SHARE_RPC_CONNECTIONS, 1);
	td_share_release(peer->owner, TD_SHARE_WS_CLIENTS, peer->ops->is_ws);
	peer->owner = NULL;
}

bool td_admission_reject_excess(const struct td_incoming *request, struct td_message *message)
{
	const struct td_peer *peer = request->peer;
	const struct td_rpc_server *server = peer->server;
	const struct td_rpc_server_options *options = &server->options;
	/* Workers' calls get extra capacity, because all the calls that fill the node may be
	 * waiting for a worker's results. */
	bool is_worker =
		message->count == 1 && message->calls[0].in.kind == TROUPE__KIND__KIND_WORK;
	uint32_t calls = atomic_load_explicit(&server->open_calls, memory_order_relaxed);
	uint64_t bytes = atomic_load_explicit(&server->bytes, memory_order_relaxed);
	if (atomic_load(&server->net.stopping)) {
		/* The delay is short, because clients also wait it out before they try another
		 * node, and the others already lead this node's shards. */
		td_admission_reject_calls(request, TROUPE__CODE__CODE_UNAVAILABLE, TD_BUSY_RETRY_MS,
			"the node is shutting down");
	} else if (peer->conn.slot != TD_SLOT_ADMITTED) {
		admission_reject_overflow(request);
	} else if (calls + message->count > options->calls_max + (is_worker ? WORKERS_CALLS : 0) ||
		   bytes + message->size > BYTES_MAX + (is_worker ? WORKERS_BYTES : 0)) {
		td_admission_reject_calls(request, TROUPE__CODE__CODE_BUSY, TD_BUSY_RETRY_MS,
			"too many calls are in flight on this node: the limits are %u calls and "
			"%zu MiB",
			options->calls_max, BYTES_MAX / MIB);
	} else if (peer->messages == TD_PEER_MESSAGES_MAX ||
		   peer->calls + message->count > options->client_calls_max ||
		   peer->bytes + message->size > PEER_BYTES_MAX) {
		td_admission_reject_calls(request, TROUPE__CODE__CODE_BUSY, TD_BUSY_RETRY_MS,
			"too many calls are in flight on this connection: the limits are %u calls, "
			"%u messages and %zu MiB",
			options->client_calls_max, TD_PEER_MESSAGES_MAX, PEER_BYTES_MAX / MIB);
	} else if (!is_worker && !admission_take_share(message, calls, bytes)) {
		td_admission_reject_calls(request, TROUPE__CODE__CODE_BUSY, TD_BUSY_RETRY_MS,
			TD_SHARE_EXCEEDED, td_caller_name(&message->caller), "calls in flight");
	} else {
		return false;
	}
	return true;
}

/* The number of long polls is limited, because the node checks each of them again after every
 * commit. */
bool td_admission_reject_poll(struct td_message *message, struct ac_call *call)
{
	struct td_rpc_server *server = message->server;
	uint32_t most = server->options.polls_max;
	if (message->polls) {
		return false;
	}
	if (atomic_fetch_add_explicit(&server->polls, 1, memory_order_relaxed) >= most) {
		ac_call_fail(call, TROUPE__CODE__CODE_BUSY,
			"too many readers wait for events (long polls): at most %u", most);
	} else if (!td_share_take(td_share_owner(&message->caller), TD_SHARE_POLLS, 1, most)) {
		ac_call_fail(call, TROUPE__CODE__CODE_BUSY, TD_SHARE_EXCEEDED,
			td_caller_name(&message->caller), "waiting readers");
	} else {
		message->polls = true;
		return false;
	}
	atomic_fetch_sub_explicit(&server->polls, 1, memory_order_relaxed);
	call->out.retry_after_ms = TD_RETRY_LATER_MS;
	return true;
}
