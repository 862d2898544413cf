/* push.c - queues a sender's messages, and sends them over an nng PUSH socket. */
#include "sdk/c/queue/push.h"

#include <nng/protocol/pipeline0/push.h>
#include <stdlib.h>

#include "proto/client/attach.h"
#include "runtime/base/assert.h"
#include "sdk/c/queue/delivery.h"

struct pr_pushed {
	STAILQ_ENTRY(pr_pushed) next;
	nng_msg *msg;
};

rt_err pr_push_open(struct pr_push *push, const struct pr_sender_options *options,
	void (*sent)(void *arg), nng_pipe_cb on_pipe, void *arg, struct rt_errinfo *info)
{
	int result = nng_push0_open(&push->socket);
	if (result != 0 || (result = nng_aio_alloc(&push->aio, sent, arg)) != 0 ||
		(result = nng_socket_set_ms(push->socket, NNG_OPT_RECONNMINT, 20)) != 0 ||
		(result = nng_socket_set_ms(push->socket, NNG_OPT_RECONNMAXT, 500)) != 0 ||
		(result = nng_pipe_notify(push->socket, NNG_PIPE_EV_ADD_POST, on_pipe, arg)) != 0 ||
		(result = nng_pipe_notify(push->socket, NNG_PIPE_EV_REM_POST, on_pipe, arg)) != 0) {
		return rt_errinfo_set(info, RT_E_NOMEM, "open: %s", nng_strerror(result));
	}
	nng_aio_set_timeout(push->aio, NNG_DURATION_INFINITE);
	return pr_attach(push->socket, options->push, options->listen, info);
}

static nng_msg *push_take_first(struct pr_push *push)
{
	struct pr_pushed *first = STAILQ_FIRST(&push->queue);
	nng_msg *msg = first->msg;
	STAILQ_REMOVE_HEAD(&push->queue, next);
	push->bytes -= nng_msg_len(msg);
	free(first);
	return msg;
}

void pr_push_close(struct pr_push *push)
{
	nng_aio_stop(push->aio);
	nng_close(push->socket);
	nng_aio_free(push->aio);
	while (!STAILQ_EMPTY(&push->queue)) {
		nng_msg_free(push_take_first(push));
	}
	free(push->name);
}

nng_msg *pr_push_message(struct pr_push *push)
{
	nng_msg *msg;
	uint8_t front[PR_DELIVERY_FRONT_MAX];
	const struct pr_delivery delivery = {.sender = rt_bytes_str(push->name),
		.incarnation = push->incarnation,
		.number = ++push->number};
	size_t size = (size_t)(pr_delivery_front_put(front, &delivery) - front);
	RT_ASSERT(nng_msg_alloc(&msg, size) == 0);
	memcpy(nng_msg_body(msg), front, size);
	return msg;
}

void pr_push_unused(struct pr_push *push, nng_msg *msg)
{
	push->number--;
	nng_msg_free(msg);
}

static void push_next(struct pr_push *push)
{
	if (!push->sending && !STAILQ_EMPTY(&push->queue)) {
		push->sending = true;
		nng_aio_set_msg(push->aio, push_take_first(push));
		nng_send_aio(push->socket, push->aio);
	}
}

bool pr_push_send(struct pr_push *push, nng_msg *msg)
{
	size_t size = nng_msg_len(msg);
	if (push->bytes + size > push->bytes_max) {
		nng_msg_free(msg);
		return false;
	}
	struct pr_pushed *last = RT_MUST(malloc(sizeof(*last)));
	last->msg = msg;
	STAILQ_INSERT_TAIL(&push->queue, last, next);
	push->bytes += size;
	push->stats->messages++;
	push->stats->bytes += size;
	push_next(push);
	return true;
}

void pr_push_sent(struct pr_push *push)
{
	push->sending = false;
	push_next(push);
}

bool pr_push_is_idle(const struct pr_push *push)
{
	return !push->sending && STAILQ_EMPTY(&push->queue);
}
