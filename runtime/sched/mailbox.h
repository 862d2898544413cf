/*
 * mailbox.h - a bounded queue of messages for one actor, which its thread handles one at a time.
 *
 * Each entity embeds a mailbox. A thread serves its non-empty mailboxes round-robin, at most 8
 * messages each, so that a busy entity cannot starve the others.
 *
 * Threads: a mailbox belongs to one rt_thread, and all calls are made on that thread (or while it
 *          does not run). Other threads use rt_thread_post.
 * Memory:  nothing is allocated. The caller owns the mailbox and the messages.
 * Order:   the messages of one mailbox are handled in the order in which they were pushed.
 */
#ifndef RUNTIME_SCHED_MAILBOX_H
#define RUNTIME_SCHED_MAILBOX_H

#include <sys/queue.h>

#include "runtime/sched/thread.h"

/* The list link that a message embeds. A message can be in only one mailbox at a time. */
struct rt_message {
	struct rt_message *next;
};

struct rt_mailbox;

/* Handles one message, which has already left the mailbox. The handler may push to any mailbox of
 * its thread, and may call rt_mailbox_done on its own mailbox and free that mailbox. */
typedef void rt_mailbox_handler(struct rt_mailbox *mailbox, struct rt_message *message);

/* The fields are private to runtime/sched/. */
struct rt_mailbox {
	struct rt_message *first, *last;
	TAILQ_ENTRY(rt_mailbox) in_run_queue;
	rt_mailbox_handler *handler;
	uint32_t count, capacity;
};

/* Initializes an empty mailbox in which at most `capacity` messages can wait. */
void rt_mailbox_init(struct rt_mailbox *mailbox, uint32_t capacity, rt_mailbox_handler *handler);

/* Detaches the mailbox from its thread, after which the caller may free the mailbox. Messages that
 * still wait are never handled, and their memory is not touched. */
void rt_mailbox_done(struct rt_thread *thread, struct rt_mailbox *mailbox);

/* Appends a message, which must stay alive until the handler gets it. The handler runs later, never
 * inside this call. Returns RT_E_FULL, and changes nothing, if `capacity` messages already wait. */
rt_err rt_mailbox_push(
	struct rt_thread *thread, struct rt_mailbox *mailbox, struct rt_message *message);

#endif
