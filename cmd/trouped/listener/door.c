/* The way of one message: it is taken apart into its calls, each call is answered here or handed
 * on, and one message with all answers goes back. */
#include "cmd/trouped/listener/connection.h"
#include "cmd/trouped/listener/listener_core.h"
#include "proto/call_kinds.h"
#include "proto/guard.h"
#include "proto/json.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"

#define BUSY_RETRY_MS   20u
#define ANSWERS_MAX     (32u * 1024u * 1024u)  /* of one message */
#define BYTES_MAX       (256u * 1024u * 1024u) /* of messages under way in all */
#define DEADLINE_MS     30000u                 /* of a call that names none */
#define DEADLINE_MAX_MS (10u * 60u * 1000u)

void td_door_receive(struct td_door *door)
{
	door->state = TD_DOOR_RECEIVING;
	nng_aio_set_timeout(door->aio, NNG_DURATION_INFINITE);
	nng_ctx_recv(door->ctx, door->aio);
}

/* Gives up everything the message held except the context. */
static void door_release(struct td_door *door)
{
	struct td_listener *listener = door->listener;
	size_t size = nng_msg_len(door->request);
	if (door->peer != NULL) {
		td_peer_give(door->peer, door->count, size);
		door->peer = NULL;
	}
	atomic_fetch_sub_explicit(&listener->bytes, size, memory_order_relaxed);
	if (door->polls) {
		door->polls = false;
		atomic_fetch_sub_explicit(&listener->polls, 1, memory_order_relaxed);
	}
	nng_msg_free(door->request);
	door->request = NULL;
	td_callpool_give(listener->pool, door->blocks);
	door->blocks = NULL;
	door->last = NULL;
	door->count = 0;
}

/* The count falls last: until then close waits and the door is there. */
static void door_again(struct td_door *door)
{
	struct td_listener *listener = door->listener;
	td_door_receive(door);
	atomic_fetch_sub(&listener->active, 1);
}

static bool door_is_cut(const struct td_peer *peer)
{
	return peer != NULL && atomic_load_explicit(&peer->cut, memory_order_relaxed);
}

/* Disconnects a client. Until nng has noticed, what comes from it is dropped. */
static void door_cut_off(struct td_door *door)
{
	struct td_peer *peer =
		td_peers_find(door->listener->peers, (uint32_t)nng_pipe_id(door->pipe));
	if (peer == NULL || atomic_exchange(&peer->cut, true)) {
		return;
	}
	uint64_t key = atomic_load(&peer->key);
	if (key == 0) {
		nng_pipe_close(door->pipe);
	} else {
		/* False: the client has left, and nng will notice. */
		(void)td_connection_sever(key);
	}
}

/* Many clients that do not read must not take the last doors from those that do. */
static nng_duration door_patience_ms(struct td_listener *listener)
{
	uint32_t scarce = listener->door_count - listener->door_count / 4;
	nng_duration whole = (nng_duration)listener->options.send_timeout_ms;
	return atomic_load_explicit(&listener->active, memory_order_relaxed) < scarce
		       ? whole
		       : whole / 8 + 1;
}

/* Sends the answers; without any (no memory for them) the client is cut off, so that it repeats. */
static void door_answer(struct td_door *door, nng_msg *reply)
{
	bool cut = door_is_cut(door->peer);
	door_release(door);
	if (reply == NULL) {
		door_cut_off(door);
	}
	if (reply == NULL || cut) {
		nng_msg_free(reply);
		door_again(door);
		return;
	}
	door->state = TD_DOOR_SENDING;
	nng_aio_set_timeout(door->aio, door_patience_ms(door->listener));
	nng_aio_set_msg(door->aio, reply);
	nng_ctx_send(door->ctx, door->aio);
}

static nng_msg *door_message_of(size_t size)
{
	nng_msg *message = NULL;
	return nng_msg_alloc(&message, size) == 0 ? message : NULL;
}

/* A walk over the calls of a door in their order. */
struct walk {
	struct td_block *block;
	uint32_t left, at;
};

static struct walk walk_of(const struct td_door *door)
{
	return (struct walk){.block = door->blocks, .left = door->count};
}

static struct ac_call *next_of(struct walk *walk)
{
	if (walk->left == 0) {
		return NULL;
	}
	if (walk->at == TD_BLOCK_CALLS) {
		walk->block = walk->block->next;
		walk->at = 0;
	}
	walk->left--;
	return &walk->block->calls[walk->at++];
}

/* All calls are done: one message with their answers, in the order of the calls. */
static void door_finish(struct td_door *door)
{
	size_t size = 0;
	struct ac_call *call;
	for (struct walk walk = walk_of(door); (call = next_of(&walk)) != NULL;) {
		size_t one = pr_answer_size(&call->out);
		if (size > 0 && size + one > ANSWERS_MAX &&
			call->in.kind != TROUPE__KIND__KIND_COMMAND) {
			/* Reads can be asked for again, one message each. */
			ac_call_clear(call);
			call->out = (struct pr_answer){.call_id = call->in.call_id,
				.code = TROUPE__CODE__CODE_TOO_LARGE,
				.error = rt_bytes_str("answers of one message exceed 32 MiB; "
						      "ask for less at a time")};
			one = pr_answer_size(&call->out);
		}
		size += one;
	}
	nng_msg *reply = door_message_of(size);
	uint8_t *at = reply != NULL ? nng_msg_body(reply) : NULL;
	for (struct walk walk = walk_of(door); (call = next_of(&walk)) != NULL;) {
		if (at != NULL) {
			at = pr_answer_put(at, &call->out);
		}
		ac_call_clear(call);
	}
	RT_ASSERT(reply == NULL || at == (uint8_t *)nng_msg_body(reply) + size);
	door_answer(door, reply);
}

/* Release: the answer is written before the count falls; acquire: the last one sees all answers. */
static void door_drop(struct td_door *door, uint32_t count)
{
	if (atomic_fetch_sub_explicit(&door->remaining, count, memory_order_acq_rel) == count) {
		door_finish(door);
	}
}

static void door_call_done(struct ac_call *call)
{
	door_drop(call->owner, 1);
}

/* One answer to a message that cannot be taken apart. */
static void door_refuse_message(struct td_door *door, uint32_t code, const char *text)
{
	struct pr_answer one = {.code = code, .error = rt_bytes_str(text)};
	nng_msg *reply = door_message_of(pr_answer_size(&one));
	if (reply != NULL) {
		pr_answer_put(nng_msg_body(reply), &one);
	}
	atomic_fetch_add_explicit(&door->listener->malformed, 1, memory_order_relaxed);
	door_answer(door, reply);
}

/* The same answer to every call of a message, without taking room for calls. */
static void door_refuse_calls(struct td_door *door, const struct pr_answer *with)
{
	struct rt_bytes body = rt_bytes_of(nng_msg_body(door->request), nng_msg_len(door->request));
	struct pr_answer one = *with;
	struct pr_call call;
	size_t size = 0;
	for (struct rt_bytes cursor = body; pr_batch_next(&cursor, &call) == 1;) {
		one.call_id = call.call_id;
		size += pr_answer_size(&one);
	}
	nng_msg *reply = door_message_of(size);
	if (reply != NULL) {
		uint8_t *at = nng_msg_body(reply);
		for (struct rt_bytes cursor = body; pr_batch_next(&cursor, &call) == 1;) {
			one.call_id = call.call_id;
			at = pr_answer_put(at, &one);
		}
	}
	atomic_fetch_add_explicit(&door->listener->busy, 1, memory_order_relaxed);
	door_answer(door, reply);
}

static void door_refuse_busy(struct td_door *door, const char *text)
{
	const struct pr_answer busy = {.code = TROUPE__CODE__CODE_BUSY,
		.error = rt_bytes_str(text),
		.retry_after_ms = BUSY_RETRY_MS};
	door_refuse_calls(door, &busy);
}

/* RT_E_FULL: no room for more calls. */
static rt_err door_add_call(struct td_door *door, const struct pr_call *in, uint64_t now_ms)
{
	struct td_listener *listener = door->listener;
	uint32_t place = door->count % TD_BLOCK_CALLS;
	if (place == 0) {
		struct td_block *block = td_callpool_take(
			listener->pool, door->count == 0 && in->kind == TROUPE__KIND__KIND_WORK);
		if (block == NULL) {
			return RT_E_FULL;
		}
		*(door->last == NULL ? &door->blocks : &door->last->next) = block;
		door->last = block;
	}
	struct ac_call *call = &door->last->calls[place];
	uint32_t wait_ms = in->timeout_ms == 0 ? DEADLINE_MS : in->timeout_ms;
	call->next = NULL;
	call->in = *in;
	call->deadline_ms = now_ms + (wait_ms < DEADLINE_MAX_MS ? wait_ms : DEADLINE_MAX_MS);
	call->done = door_call_done;
	call->owner = door;
	door->count++;
	call->out = (struct pr_answer){.call_id = in->call_id};
	return RT_OK;
}

/* RT_E_PROTO, RT_E_TOOLARGE or RT_E_FULL; then info says what of it. */
static rt_err door_take_apart(struct td_door *door, struct rt_bytes body, struct rt_errinfo *info)
{
	if (body.size > PR_FRAME_MAX) {
		return rt_errinfo_set(
			info, RT_E_TOOLARGE, "a message holds at most %u bytes", PR_FRAME_MAX);
	}
	RT_TRY(pr_guard_check(&troupe__batch__descriptor, body, info));
	uint64_t now_ms = rt_clock_now_ms();
	struct pr_call in;
	int more = 0;
	while ((more = pr_batch_next(&body, &in)) == 1) {
		if (door->count == PR_CALLS_MAX) {
			return rt_errinfo_set(info, RT_E_TOOLARGE,
				"a message holds at most %u calls", PR_CALLS_MAX);
		}
		rt_err err = door_add_call(door, &in, now_ms);
		if (err != RT_OK) {
			return rt_errinfo_set(
				info, err, "too many calls are under way on this node");
		}
	}
	if (more < 0) {
		return rt_errinfo_set(info, RT_E_PROTO, "calls[%u]: malformed", door->count);
	}
	return RT_OK;
}

/* Adds the numbers of the listener to those of the node. */
static void door_add_stats(struct td_listener *listener, struct ac_call *call)
{
	struct rt_bytes node = call->out.payload;
	if (node.size < 2 || node.data[node.size - 1] != '}') {
		return;
	}
	struct td_listener_stats stats;
	td_listener_stats(listener, &stats);
	struct pr_text text = {0};
	pr_text_add(&text, (const char *)node.data, node.size - 1);
	pr_text_printf(&text,
		",\"rpc\":{\"connections\":%u,\"messagesUnderWay\":%u,\"messages\":%llu,"
		"\"calls\":%llu,\"malformed\":%llu,\"busy\":%llu,\"refusedConnections\":%llu,"
		"\"sendFailures\":%llu}",
		stats.connections, stats.messages_under_way, (unsigned long long)stats.messages,
		(unsigned long long)stats.calls, (unsigned long long)stats.malformed,
		(unsigned long long)stats.busy, (unsigned long long)stats.refused_connections,
		(unsigned long long)stats.send_failures);
	if (listener->options.views.take != NULL) {
		pr_text_str(&text, ",\"projections\":");
		listener->options.views.status(listener->options.views.arg, &text);
	}
	pr_text_str(&text, "}");
	if (text.failed) {
		pr_text_clear(&text);
	} else {
		ac_call_payload_take(call, (uint8_t *)text.data, text.size);
	}
}

static void door_status_done(struct ac_call *call)
{
	struct td_door *door = call->owner;
	door_add_stats(door->listener, call);
	door_drop(door, 1);
}

/* Long polls keep their context for as long as they wait; some are kept for everybody else. */
static bool door_may_poll(struct td_door *door)
{
	struct td_listener *listener = door->listener;
	if (door->polls) {
		return true;
	}
	uint32_t limit = listener->door_count - listener->door_count / 4;
	if (atomic_fetch_add_explicit(&listener->polls, 1, memory_order_relaxed) >= limit) {
		atomic_fetch_sub_explicit(&listener->polls, 1, memory_order_relaxed);
		return false;
	}
	door->polls = true;
	return true;
}

static bool door_refuse_poll(struct td_door *door, struct ac_call *call)
{
	if (door_may_poll(door)) {
		return false;
	}
	call->out.code = TROUPE__CODE__CODE_BUSY;
	call->out.error = rt_bytes_str("too many readers wait for events");
	call->out.retry_after_ms = 10 * BUSY_RETRY_MS;
	return true;
}

/* True: answered here. */
static bool door_answer_at_once(struct td_door *door, struct ac_call *call)
{
	const struct pr_kind *kind = pr_kind_of(call->in.kind);
	if (kind->by == PR_BY_DOOR) {
		return true;
	}
	if (kind->by == PR_BY_NOBODY) {
		call->out.code = TROUPE__CODE__CODE_BAD_REQUEST;
		call->out.error = rt_bytes_str("field kind: no such kind of call");
		return true;
	}
	if (kind->by == PR_BY_VIEWS && door->listener->options.views.take == NULL) {
		call->out.code = TROUPE__CODE__CODE_UNAVAILABLE;
		call->out.error = rt_bytes_str("this node has the write role only; ask one that "
					       "runs projections");
		call->out.retry_after_ms = 10 * BUSY_RETRY_MS;
		call->out.lasting = true;
		return true;
	}
	if (call->in.kind == TROUPE__KIND__KIND_STATUS) {
		call->done = door_status_done;
	}
	return (kind->waits == PR_WAITS_FOR_EVENTS ||
		       (kind->waits == PR_WAITS_FOR_POSITION && call->in.position.size > 0)) &&
	       door_refuse_poll(door, call);
}

static bool door_is_of_views(const struct td_door *door, const struct ac_call *call)
{
	return door->listener->options.node == NULL || pr_kind_of(call->in.kind)->by == PR_BY_VIEWS;
}

/* Hands the calls to the node as one chain. The door holds one count of its own until this has
 * returned, because the last answer gives the door away. */
static void door_submit(struct td_door *door)
{
	struct ac_call *chain = NULL;
	struct ac_call **tail = &chain;
	uint32_t here = 1;
	atomic_store_explicit(&door->remaining, door->count + 1, memory_order_relaxed);
	struct ac_call *call;
	for (struct walk walk = walk_of(door); (call = next_of(&walk)) != NULL;) {
		if (door_answer_at_once(door, call)) {
			here++;
		} else if (door_is_of_views(door, call)) {
			const struct td_listener_views *views = &door->listener->options.views;
			views->take(views->arg, call);
		} else if (call->in.kind == TROUPE__KIND__KIND_WORK) {
			sh_node_work(door->listener->options.node, call,
				(uint32_t)nng_pipe_id(door->pipe));
		} else {
			*tail = call;
			tail = &call->next;
		}
	}
	if (chain != NULL) {
		sh_node_submit(door->listener->options.node, chain);
	}
	door_drop(door, here);
}

/* Calls that fill the node may all wait for what a worker brings, so its messages always get in. */
static bool door_is_of_worker(const struct td_door *door)
{
	return door->count == 1 && door->blocks->calls[0].in.kind == TROUPE__KIND__KIND_WORK;
}

static bool door_is_kept_for_workers(const struct td_door *door)
{
	struct td_listener *listener = door->listener;
	uint32_t active = atomic_load_explicit(&listener->active, memory_order_relaxed);
	return active > listener->door_count - listener->door_count / 16 &&
	       !door_is_of_worker(door) && listener->options.node != NULL &&
	       sh_node_has_workers(listener->options.node);
}

static bool door_over_limits(struct td_door *door, struct td_peer *peer, size_t size)
{
	struct td_listener *listener = door->listener;
	if (peer != NULL) {
		if (!td_peer_take(listener->peers, peer, door->count, size)) {
			return true;
		}
		door->peer = peer;
	}
	return atomic_load_explicit(&listener->bytes, memory_order_relaxed) > BYTES_MAX &&
	       !door_is_of_worker(door);
}

/* Takes part in the handshake of td_listener_stop: both sides write, then read, in one order. */
static void door_submit_unless_stopping(struct td_door *door)
{
	struct td_listener *listener = door->listener;
	atomic_fetch_add(&listener->submitting, 1);
	bool stopping = atomic_load(&listener->stopping);
	bool kept = !stopping && door_is_kept_for_workers(door);
	if (!stopping && !kept) {
		door_submit(door);
	}
	atomic_fetch_sub(&listener->submitting, 1);
	if (kept) {
		door_refuse_busy(door, "too many messages are under way on this node");
	} else if (stopping) {
		const struct pr_answer unavailable = {.code = TROUPE__CODE__CODE_UNAVAILABLE,
			.error = rt_bytes_str("the node is shutting down"),
			.retry_after_ms = 10 * BUSY_RETRY_MS};
		door_refuse_calls(door, &unavailable);
	}
}

static void door_received(struct td_door *door)
{
	struct td_listener *listener = door->listener;
	door->state = TD_DOOR_WORKING;
	door->request = nng_aio_get_msg(door->aio);
	door->pipe = nng_msg_get_pipe(door->request);
	nng_aio_set_msg(door->aio, NULL);
	struct td_peer *peer = td_peers_find(listener->peers, (uint32_t)nng_pipe_id(door->pipe));
	if (door_is_cut(peer)) {
		nng_msg_free(door->request);
		door->request = NULL;
		td_door_receive(door);
		return;
	}
	size_t size = nng_msg_len(door->request);
	atomic_fetch_add(&listener->active, 1);
	atomic_fetch_add_explicit(&listener->bytes, size, memory_order_relaxed);
	atomic_fetch_add_explicit(&listener->messages, 1, memory_order_relaxed);

	struct rt_errinfo info;
	info.text[0] = '\0';
	rt_err err = door_take_apart(door, rt_bytes_of(nng_msg_body(door->request), size), &info);
	atomic_fetch_add_explicit(&listener->calls, door->count, memory_order_relaxed);
	if (err == RT_E_FULL) {
		door_refuse_busy(door, info.text);
	} else if (err != RT_OK) {
		door_refuse_message(door,
			err == RT_E_TOOLARGE ? TROUPE__CODE__CODE_TOO_LARGE
					     : TROUPE__CODE__CODE_BAD_REQUEST,
			info.text);
	} else if (door_over_limits(door, peer, size)) {
		door_refuse_busy(door, "too many calls of this connection are under way");
	} else {
		door_submit_unless_stopping(door);
	}
}

static void door_sent(struct td_door *door, int result)
{
	struct td_listener *listener = door->listener;
	if (result != 0) {
		nng_msg_free(nng_aio_get_msg(door->aio));
		nng_aio_set_msg(door->aio, NULL);
		atomic_fetch_add_explicit(&listener->send_failures, 1, memory_order_relaxed);
		if (result == NNG_ETIMEDOUT) {
			/* It does not read, and would hold a context for each answer. */
			door_cut_off(door);
		}
	}
	if (result == NNG_ECLOSED) {
		door->state = TD_DOOR_SHUT;
		atomic_fetch_sub(&listener->active, 1);
		return;
	}
	door_again(door);
}

void td_door_moved(void *arg)
{
	struct td_door *door = arg;
	int result = nng_aio_result(door->aio);
	if (door->state == TD_DOOR_SENDING) {
		door_sent(door, result);
	} else if (result == 0) {
		door_received(door);
	} else if (result == NNG_ECLOSED || result == NNG_ECANCELED) {
		door->state = TD_DOOR_SHUT;
	} else {
		td_door_receive(door);
	}
}
