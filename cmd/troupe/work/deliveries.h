/*
 * deliveries.h - runs a process manager of a module for the events that "$consumers" delivers.
 *
 * Each order gets its command id by a Step, and is sent until it is decided. When the last outcome
 * has been told, or something has failed, the delivery is reported.
 *
 * Threads: the functions may be called on any; the module's code runs on `worker`.
 */
#ifndef CMD_TROUPE_WORK_DELIVERIES_H
#define CMD_TROUPE_WORK_DELIVERIES_H

#include <stdatomic.h>
#include <troupe/client.h>

#include "actors/process/job.h"
#include "proto/consumers.pb-c.h"

struct tr_deliveries {
	struct ac_jobs runner;
	struct rt_thread *thread;
	struct troupe_client *client;
	_Atomic uint64_t session; /* deliveries of any other are given up */
	_Atomic uint32_t open;    /* deliveries that are not reported yet */
	uint64_t logged[64];      /* hashes of the places of events whose failure was logged */
};

/* Moves the work in. */
void tr_deliveries_start(struct tr_deliveries *deliveries, Troupe__Consumers__Work *work);

#endif
