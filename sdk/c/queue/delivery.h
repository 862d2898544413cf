/*
 * delivery.h - a hand-written codec for the messages of queue.proto, like wire.h for calls. Events
 * are copied from a feed page into a Delivery as bytes, without being re-encoded.
 *
 * Memory:  decoded values borrow the bytes that they were read from.
 * Limits:  a message is accepted or rejected as a whole. No length is trusted.
 * Threads: any thread may call these functions.
 */
#ifndef SDK_C_QUEUE_DELIVERY_H
#define SDK_C_QUEUE_DELIVERY_H

#include <stdint.h>

#include "proto/event_page.h"
#include "proto/field.h"
#include "runtime/base/bytes.h"
#include "runtime/base/hash.h"

#define PR_DELIVERY_MAX        ((size_t)4 * 1024 * 1024) /* one nng message */
#define PR_DELIVERY_SENDER_MAX 64u

enum { /* field numbers of repeated fields, for pr_item_next and pr_item_put */
	PR_PAGE_EVENT = 1,
	PR_DELIVERY_EVENT = 4,
	PR_DELIVERY_HEAD = 5
};

struct pr_head {
	struct rt_bytes type, id;
	uint64_t seq;
};

struct pr_delivery {
	struct rt_bytes sender;
	uint64_t incarnation, number;
	uint32_t events, heads;
};

/* Validates a whole message, including every event and head. Returns false if it is malformed, or
 * has an empty or oversized type or id, or a sequence number of 0. */
bool pr_delivery_read(struct rt_bytes message, struct pr_delivery *out);

bool pr_head_read(struct rt_bytes body, struct pr_head *out);

static inline uint64_t pr_entity_hash(struct rt_bytes type, struct rt_bytes id)
{
	return rt_hash_mix(rt_hash(type.data, type.size)) ^ rt_hash(id.data, id.size);
}

#define PR_ITEM_OVERHEAD      6u /* bytes of tag and length in front of an item */
#define PR_DELIVERY_FRONT_MAX (2u + PR_DELIVERY_SENDER_MAX + 22u)
uint8_t *pr_delivery_front_put(uint8_t *at, const struct pr_delivery *delivery);
uint8_t *pr_head_put(uint8_t *at, const struct pr_head *head); /* also writes tag and length */

#endif
