/*
 * deliveries.h - runs a module's process manager on the events that the node's "$consumers" service
 * delivers.
 *
 * Each command of the process manager gets its command id from a Step call, and is retried until
 * its outcome is known. The delivery is reported to the node when the process manager has seen the
 * last outcome, or when something has failed.
 *
 * Threads: any thread may call the functions. The module's code runs on `thread`.
 */
#ifndef CMD_TROUPE_WORK_DELIVERIES_H
#define CMD_TROUPE_WORK_DELIVERIES_H

#include <stdatomic.h>
#include <troupe/client.h>

#include "actors/consumer/process/job.h"
#include "proto/consumers.pb-c.h"

struct tr_deliveries {
	struct ac_jobs runner;
	struct rt_thread *thread;
	struct troupe_client *client;
	/* The current session; deliveries of any other session are abandoned. */
	_Atomic uint64_t session;
	_Atomic uint32_t open; /* number of deliveries not yet reported */
	uint64_t logged[64];   /* hashes of the positions of events whose failure has been logged */
};

/* Starts processing the deliveries in `work`, and takes ownership of it. */
void tr_deliveries_start(struct tr_deliveries *deliveries, Troupe__Consumers__Work *work);

#endif
