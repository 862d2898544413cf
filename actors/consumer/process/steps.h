/*
 * steps.h - one run of a worker's process manager for one event.
 *
 * This module handles the calls Step and Record of consumers.proto. It looks up each command and
 * recorded step in the event's journal (journal.h) by content, not by position. So a run whose code
 * has changed, or whose branches finish in another order, still gets the command ids and results of
 * the earlier runs.
 *
 * Threads: everything, including the callbacks, runs on the port's thread. No callback runs from
 *          inside these functions.
 * Memory:  arguments are copied. A call is borrowed until it is passed to `answered`.
 * Failure: a call fails with UNAVAILABLE if the journal cannot be reached, and may be retried.
 */
#ifndef ACTORS_CONSUMER_PROCESS_STEPS_H
#define ACTORS_CONSUMER_PROCESS_STEPS_H

#include "actors/call/call.h"
#include "proto/consumers.pb-c.h"

struct ac_steps;

/* The functions through which runs reach the node. The port must outlive the runs, and every call
 * that they have submitted. */
struct ac_steps_port {
	struct rt_thread *thread;
	/* Submits a chain of calls. The `done` of each runs exactly once, on any thread. */
	void (*submit)(void *arg, struct ac_call *chain);
	/* Returns a call that was passed to a function of this file, with its response set in
	 * `out`. */
	void (*answered)(void *arg, struct ac_call *call);
	void *arg;
};

struct ac_steps_event {
	const char *process; /* the process manager's name */
	uint64_t offset, time_ms;
	uint32_t shard, index;
	/* The number of fork points (Parted in progress.proto) before the event: those whose offset
	 * in this shard is below the event's offset. */
	uint32_t history;
};

/* Starts a run. Call it for each delivery of an event, including repeated ones. It makes no call
 * until the first Step. */
struct ac_steps *ac_steps_new(const struct ac_steps_port *port, const struct ac_steps_event *event);
/* Ends a run, at any time. Calls that still wait fail later with NOT_FOUND. Does nothing if `steps`
 * is NULL. */
void ac_steps_free(struct ac_steps *steps);

/* Handle a worker's Step or Record call. Both respond with a Stepped message, as JSON if the call
 * asks for JSON. */
void ac_steps_step(
	struct ac_steps *steps, const Troupe__Consumers__Step *step, struct ac_call *call);
void ac_steps_record(
	struct ac_steps *steps, const Troupe__Consumers__Record *record, struct ac_call *call);

/* Call this when the worker has reported the delivery; `done` says that it reported STATUS_DONE.
 * Returns NULL if the run agrees with the earlier ones. Otherwise returns a text that says how it
 * differs and what the operator can do; the event has then failed, whatever the worker reported.
 * The text is valid until ac_steps_free. */
const char *ac_steps_difference(struct ac_steps *steps, bool done);
/* Returns the number of commands for which this run was given an id. */
uint32_t ac_steps_commands(const struct ac_steps *steps);

/* Implements `troupe process continue`: records durably in the journal that the events at this
 * shard and offset may proceed despite differences between runs. That applies to all later runs,
 * including those of process managers in the node or in workers with older SDK packages. Sets the
 * call's code, and then passes the call to `done` instead of port->answered. The event's `index`
 * and `history` must be 0. */
void ac_steps_continue(const struct ac_steps_port *port, const struct ac_steps_event *event,
	struct ac_call *call, void (*done)(void *arg, struct ac_call *call), void *arg);

#endif
