/* loss_counter.c - counts gaps in the message numbers of each sender. */
#include "sdk/c/queue/loss_counter.h"

#include <string.h>

static struct pr_loss_counter_sender *lost_sender_of(
	struct pr_loss_counter *lost, struct rt_bytes name)
{
	for (uint32_t i = 0; i < PR_LOSS_SENDERS; i++) {
		struct pr_loss_counter_sender *sender = &lost->senders[i];
		if (rt_bytes_equal(rt_bytes_of(sender->name, sender->name_size), name)) {
			return sender;
		}
	}
	struct pr_loss_counter_sender *sender = &lost->senders[lost->next++ % PR_LOSS_SENDERS];
	sender->name_size = name.size;
	memcpy(sender->name, name.data, name.size);
	sender->incarnation = 0;
	return sender;
}

uint64_t pr_loss_counter_update(struct pr_loss_counter *lost, const struct pr_delivery *delivery)
{
	struct pr_loss_counter_sender *sender = lost_sender_of(lost, delivery->sender);
	uint64_t missing = 0;
	if (sender->incarnation != delivery->incarnation) {
		sender->incarnation = delivery->incarnation;
		sender->number = delivery->number;
	} else if (delivery->number > sender->number) {
		missing = delivery->number - sender->number - 1;
		sender->number = delivery->number;
	}
	return missing;
}
