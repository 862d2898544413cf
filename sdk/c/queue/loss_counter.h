/*
 * loss_counter.h - counts the messages of each sender that never arrived, from gaps in their
 * message numbers. The code is pure.
 *
 * Limits:  only the last PR_LOSS_SENDERS senders are tracked.
 * Threads: one owning thread.
 */
#ifndef SDK_C_QUEUE_LOSS_COUNTER_H
#define SDK_C_QUEUE_LOSS_COUNTER_H

#include "sdk/c/queue/delivery.h"

#define PR_LOSS_SENDERS 16u

struct pr_loss_counter {
	struct pr_loss_counter_sender {
		char name[PR_DELIVERY_SENDER_MAX];
		size_t name_size;
		uint64_t incarnation, number;
	} senders[PR_LOSS_SENDERS];
	uint32_t next;
};

/* Returns how many messages are missing between this sender's previous message and this one. */
uint64_t pr_loss_counter_update(struct pr_loss_counter *lost, const struct pr_delivery *delivery);

#endif
