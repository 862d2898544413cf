/*
 * push.h - a sender's nng PUSH socket, with a bounded queue of outgoing messages that are sent one
 * at a time.
 *
 * Threads: one owning thread. nng's threads call `sent` when a send has finished, and `on_pipe`.
 * Limits:  at most bytes_max of messages wait. Further messages are dropped and counted.
 */
#ifndef SDK_C_QUEUE_PUSH_H
#define SDK_C_QUEUE_PUSH_H

#include <nng/nng.h>
#include <sys/queue.h>

#include "sdk/c/queue/sender.h"

struct pr_push {
	nng_socket socket;
	nng_aio *aio;
	char *name; /* the sender's name; each message begins with name, incarnation and number */
	uint64_t incarnation, number;
	size_t bytes, bytes_max;
	bool sending;
	STAILQ_HEAD(, pr_pushed) queue;
	/* borrowed; its counters `messages` and `bytes` are updated by push.c */
	struct pr_sender_stats *stats;
};

/* Opens the socket. The caller sets the name and the limits first. */
rt_err pr_push_open(struct pr_push *push, const struct pr_sender_options *options,
	void (*sent)(void *arg), nng_pipe_cb on_pipe, void *arg, struct rt_errinfo *info);
void pr_push_close(struct pr_push *push);

/* Returns an empty message that has the next message number. */
nng_msg *pr_push_message(struct pr_push *push);
/* Discards a message that stayed empty, so that the next message reuses its number. */
void pr_push_unused(struct pr_push *push, nng_msg *msg);
/* Takes ownership of the message and queues it. Returns false, and drops it, if the queue is
 * full. */
bool pr_push_send(struct pr_push *push, nng_msg *msg);
/* Starts the next send. The owner calls this after `sent` has reported that a send has finished. */
void pr_push_sent(struct pr_push *push);
/* Returns true if all messages have been handed to the connection. */
bool pr_push_is_idle(const struct pr_push *push);

#endif
