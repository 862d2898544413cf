/*
 * mailbox.c - mailboxes, and the run queue through which a thread serves them round-robin.
 *
 * Invariant: a mailbox is in the run queue exactly if it has messages and is not `run.current`.
 */
#include "runtime/sched/core.h"

/* Messages that one mailbox may handle in a row. With 8, the next mailbox waits about 8 us, and
 * throughput is the same as with more. */
#define QUANTUM         8u
/* Mailboxes that are served in one round, before the thread checks posts and timers again. */
#define ROUND_MAILBOXES 32u

void rt_mailbox_init(struct rt_mailbox *mailbox, uint32_t capacity, rt_mailbox_handler *handler)
{
	*mailbox = (struct rt_mailbox){.capacity = capacity, .handler = handler};
}

void rt_mailbox_done(struct rt_thread *thread, struct rt_mailbox *mailbox)
{
	RT_DASSERT(rt_is_owner(thread));
	if (mailbox == thread->run.current) {
		thread->run.current = NULL;
	} else if (mailbox->first != NULL) {
		TAILQ_REMOVE(&thread->run.queue, mailbox, in_run_queue);
	}
	*mailbox = (struct rt_mailbox){0};
}

rt_err rt_mailbox_push(
	struct rt_thread *thread, struct rt_mailbox *mailbox, struct rt_message *message)
{
	RT_DASSERT(rt_is_owner(thread));
	if (mailbox->count >= mailbox->capacity) {
		return RT_E_FULL;
	}
	if (mailbox->first == NULL && mailbox != thread->run.current) {
		TAILQ_INSERT_TAIL(&thread->run.queue, mailbox, in_run_queue);
	}
	message->next = NULL;
	*(mailbox->first == NULL ? &mailbox->first : &mailbox->last->next) = message;
	mailbox->last = message;
	mailbox->count++;
	return RT_OK;
}

/* Handles up to a quantum of messages, then sends the mailbox to the end of the run queue. */
static void mailbox_serve(struct rt_thread *thread, struct rt_mailbox *mailbox)
{
	TAILQ_REMOVE(&thread->run.queue, mailbox, in_run_queue);
	thread->run.current = mailbox;
	for (uint32_t left = rt_slice_limit(thread, QUANTUM); left > 0 && mailbox->first != NULL;
		left--) {
		struct rt_message *message = mailbox->first;
		mailbox->first = message->next;
		mailbox->count--;
		mailbox->handler(mailbox, message);
		if (thread->run.current == NULL) {
			return; /* The handler may have freed the mailbox. */
		}
	}
	thread->run.current = NULL;
	if (mailbox->first != NULL) {
		TAILQ_INSERT_TAIL(&thread->run.queue, mailbox, in_run_queue);
	}
}

bool rt_mailboxes_run(struct rt_thread *thread)
{
	const uint32_t most = rt_slice_limit(thread, ROUND_MAILBOXES);
	uint32_t served = 0;
	for (; served < most && !TAILQ_EMPTY(&thread->run.queue); served++) {
		mailbox_serve(thread, TAILQ_FIRST(&thread->run.queue));
	}
	return served > 0;
}
