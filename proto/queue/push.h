/*
 * push.h - a sender's nng PUSH socket, with a bounded queue of outgoing messages that are sent one
 * at a time.
 *
 * Threads: one owning thread. nng's threads call `sent` when a send has finished, and `on_pipe`.
 * Limits:  at most bytes_max of messages wait. Further messages are dropped and counted.
 */
#ifndef PROTO_QUEUE_PUSH_H
#define PROTO_QUEUE_PUSH_H

#include <nng/nng.h>
#include <sys/queue.h>

#include "proto/queue/sender.h"

struct pr_push {
	nng_socket socket;
	nng_aio *aio;
	char *name; /* with incarnation and number in front of each message */
	uint64_t incarnation, number;
	size_t bytes, bytes_max;
	bool sending;
	STAILQ_HEAD(, pr_pushed) queue;
	struct pr_sender_stats *stats; /* the owner's: messages, bytes, dropped_messages */
};

/* The name and the limits are the caller's to set before. */
RT_NODISCARD rt_err pr_push_open(struct pr_push *push, const struct pr_sender_options *options,
	void (*sent)(void *arg), nng_pipe_cb on_pipe, void *arg, struct rt_errinfo *info);
void pr_push_close(struct pr_push *push);

/* A message with the next number and nothing in it. */
nng_msg *pr_push_message(struct pr_push *push);
/* It stayed empty: the next one gets its number. */
void pr_push_unused(struct pr_push *push, nng_msg *msg);
/* Moves the message in. False: the queue is full, and the message is dropped. */
bool pr_push_send(struct pr_push *push, nng_msg *msg);
/* The owner heard that a send is over: the next one starts. */
void pr_push_sent(struct pr_push *push);
/* Everything was given to the connection. */
bool pr_push_is_idle(const struct pr_push *push);

#endif
