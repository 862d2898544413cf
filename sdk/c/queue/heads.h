/*
 * heads.h - schedules a sender's announcements of heads. A head is the latest sequence number of a
 * recently active entity. The code is pure.
 *
 * An entity is announced one interval after its last event, and again after 2, 4 and 8 more
 * intervals; after that it is quiet. Four lost announcements in a row are not expected. An entity
 * with continuous events needs no announcement, because its next event reveals any loss. After a
 * reconnect all remembered entities, quiet ones too, are announced at once and start the schedule
 * again, because the old connection's buffers may be lost.
 *
 * Memory:  at most entities_max entities; the one that has been quiet longest is evicted first. An
 *          entity with announcements left is never evicted, so the sender reads no more events than
 *          pr_heads_space allows.
 * Threads: one owning thread.
 */
#ifndef SDK_C_QUEUE_HEADS_H
#define SDK_C_QUEUE_HEADS_H

#include <sys/queue.h>

#include "sdk/c/queue/delivery.h"

#define PR_HEADS_STAGES    4u
/* The time from an entity's last event to the last announcement of its head, in units of
 * interval_ms. The four announcements come after delays of 1, 2, 4 and 8 intervals. */
#define PR_HEADS_INTERVALS 15u

struct pr_headed;

struct pr_headed_list {
	TAILQ_HEAD(, pr_headed) all;
	uint32_t count;
};

struct pr_heads {
	struct pr_headed **slots;
	uint64_t slot_mask;
	uint32_t count, entities_max;
	uint64_t interval_ms;
	/* stages[i] lists the entities whose head (latest sequence number) is waiting to be
	 * announced for the (i + 1)th time, sorted by due time. */
	struct pr_headed_list stages[PR_HEADS_STAGES];
	struct pr_headed_list again; /* entities to announce at once, after a reconnect */
	/* entities whose head has been announced as often as scheduled */
	struct pr_headed_list quiet;
};

void pr_heads_init(struct pr_heads *h, uint32_t entities_max, uint32_t interval_ms);
void pr_heads_done(struct pr_heads *h);
uint32_t pr_heads_space(const struct pr_heads *h);
/* Records that an event of this entity was sent. Returns false if the table is full. */
bool pr_heads_note(struct pr_heads *h, struct rt_bytes type, struct rt_bytes id, uint64_t seq,
	uint64_t now_ms);
void pr_heads_again(struct pr_heads *h);
/* Takes the next head (an entity's latest sequence number) that is due to be sent, and marks it as
 * sent. Returns false if none is due. *out is valid until the next call. */
bool pr_heads_due(struct pr_heads *h, uint64_t now_ms, struct pr_head *out);
/* Returns when the next head is due, or UINT64_MAX if none is scheduled. */
uint64_t pr_heads_due_ms(const struct pr_heads *h);

#endif
