#include "proto/queue/loss_counter.h"

#include <string.h>

static struct pr_lost_sender *lost_sender_of(struct pr_lost *lost, struct rt_bytes name)
{
	for (uint32_t i = 0; i < PR_LOST_SENDERS; i++) {
		struct pr_lost_sender *sender = &lost->senders[i];
		if (rt_bytes_equal(rt_bytes_of(sender->name, sender->name_size), name)) {
			return sender;
		}
	}
	struct pr_lost_sender *sender = &lost->senders[lost->next++ % PR_LOST_SENDERS];
	sender->name_size = name.size;
	memcpy(sender->name, name.data, name.size);
	sender->incarnation = 0;
	return sender;
}

uint64_t pr_lost_before(struct pr_lost *lost, const struct pr_delivery *delivery)
{
	struct pr_lost_sender *sender = lost_sender_of(lost, delivery->sender);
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
