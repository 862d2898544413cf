/*
 * loss_counter.h - how many messages of each sender never came, told by the numbers that senders give them.
 * Pure.
 *
 * Limits:  the last PR_LOST_SENDERS senders are known.
 * Threads: one owner.
 */
#ifndef PROTO_QUEUE_LOSS_COUNTER_H
#define PROTO_QUEUE_LOSS_COUNTER_H

#include "proto/queue/delivery.h"

#define PR_LOST_SENDERS 16u

struct pr_lost {
	struct pr_lost_sender {
		char name[PR_DELIVERY_SENDER_MAX];
		size_t name_size;
		uint64_t incarnation, number;
	} senders[PR_LOST_SENDERS];
	uint32_t next;
};

/* How many messages are missing between the last one of this sender and this one. */
uint64_t pr_lost_before(struct pr_lost *lost, const struct pr_delivery *delivery);

#endif
