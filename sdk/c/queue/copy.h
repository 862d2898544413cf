/* copy.h - copies a received event into the struct that the consumer gets. The code is pure. */
#ifndef SDK_C_QUEUE_COPY_H
#define SDK_C_QUEUE_COPY_H

#include <troupe/queue.h>

#include "proto/event_page.h"
#include "runtime/base/arena.h"

/* Fills *out with pointers into the arena. Returns false if out of memory. */
[[nodiscard]] bool pr_copy_event(
	struct rt_arena *arena, const struct pr_event *event, struct troupe_queue_event *out);

#endif
