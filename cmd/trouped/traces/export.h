/*
 * export.h - the queue of spans that have ended, and the thread that empties it.
 *
 * Threads: any adds. The lock is held for a copy, never while the collector is waited for.
 */
#ifndef CMD_TROUPED_TRACES_EXPORT_H
#define CMD_TROUPED_TRACES_EXPORT_H

#include <uv.h>

#include "cmd/trouped/traces/collector.h"

struct td_batch {
	uint8_t *bytes; /* TD_TRACES_BYTES */
	uint32_t size, count;
};

struct td_traces {
	/* Set at creation. */
	uint32_t sample;
	uv_thread_t thread;
	bool started;

	uv_mutex_t lock;
	struct td_batch waiting;
	uint64_t sent, dropped;
	bool failing;

	/* The thread's. */
	struct td_collector collector;
	struct td_batch sending;
	uint32_t sending_at; /* the bytes before it are sent or dropped */
	size_t post_bytes;   /* of spans in one post; halved by each 413 */
	bool said_full;
};

void td_export_add(struct td_traces *traces, struct rt_bytes span);

#endif
