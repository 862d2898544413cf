/*
 * fetch.h - one read of an entity's events from a node, to fill a gap in what was pushed.
 *
 * Threads: `done` runs exactly once on a thread of the client, never inside pr_fetch_start, and
 *          takes ownership of the fetch.
 */
#ifndef SDK_C_QUEUE_FETCH_H
#define SDK_C_QUEUE_FETCH_H

#include <stdint.h>
#include <troupe/client.h>

#include "runtime/base/bytes.h"

struct pr_entity;

struct pr_fetch {
	struct pr_fetch *next; /* a list link for the owner's use */
	void (*done)(struct pr_fetch *fetch);
	void *owner;
	struct pr_entity *entity;
	int code;             /* enum troupe_code */
	char error[256];      /* the error text; "" if the code is TROUPE_OK */
	struct rt_bytes page; /* an EventPage */
};

/* Starts the read. If the result is not TROUPE_OK, `done` will not run. */
int pr_fetch_start(struct troupe_client *client, struct pr_entity *entity, uint64_t from,
	uint32_t limit, void (*done)(struct pr_fetch *fetch), void *owner);
void pr_fetch_free(struct pr_fetch *fetch);

#endif
