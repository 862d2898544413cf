/*
 * export.h - the queue of finished spans, and the thread that sends them to the collector.
 *
 * Threads:  any thread may add spans. The lock is held only to copy, never while waiting for the
 *           collector.
 */
#ifndef CMD_TROUPED_TRACES_EXPORT_H
#define CMD_TROUPED_TRACES_EXPORT_H

#include <uv.h>

#include "cmd/trouped/traces/collector_client.h"

struct td_batch {
	uint8_t *bytes; /* a buffer of TD_TRACES_BYTES */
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

	/* Only the export thread uses the fields below. */
	struct td_collector collector;
	struct td_batch sending;
	/* Offset in `sending` of the first span that is not yet sent or dropped. */
	uint32_t sending_at;
	size_t post_bytes; /* the maximum bytes of spans in one POST; halved after each HTTP 413 */
	bool said_full;
	uint64_t rejected;        /* spans that the collector rejected; part of `dropped` */
	uint64_t say_rejected_ms; /* the earliest time to log rejected spans again */
};

void td_export_add(struct td_traces *traces, struct rt_bytes span);

#endif
