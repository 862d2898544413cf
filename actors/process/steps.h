/*
 * steps.h - one run of a worker's process manager for one event.
 *
 * Answers the calls Step and Record of consumers.proto. It finds each command and recorded step in
 * the event's journal (journal.h) by what it is, so that a run whose code has changed, or whose
 * branches finish in another order, gets the command ids and results of the earlier runs.
 *
 * Threads: everything runs on `worker`, callbacks too. No callback runs from inside these calls.
 * Memory:  arguments are copied; a call is borrowed until `answered`.
 * Failure: a call whose journal cannot be reached is UNAVAILABLE, and may be sent again.
 */
#ifndef ACTORS_PROCESS_STEPS_H
#define ACTORS_PROCESS_STEPS_H

#include "actors/contract/call.h"
#include "proto/consumers.pb-c.h"

struct ac_steps;

/* How runs reach the node. It outlives them, and every call that they have submitted. */
struct ac_steps_port {
	struct rt_thread *thread;
	/* A chain of calls; done of each runs exactly once, on any thread. */
	void (*submit)(void *arg, struct ac_call *chain);
	/* Hands back a call of this file's functions, with `out` set. */
	void (*answered)(void *arg, struct ac_call *call);
	void *arg;
};

struct ac_steps_event {
	const char *process; /* the process manager's name */
	uint64_t offset, time_ms;
	uint32_t shard, index;
	/* How many partings of the progress entity (progress.proto) lie before the event: those whose
	 * offset of this shard is below the event's. */
	uint32_t history;
};

/* For each delivery, also a repeated one. It costs no call until the first Step. */
struct ac_steps *ac_steps_new(const struct ac_steps_port *port, const struct ac_steps_event *event);
/* At any time; NULL is a no-op. Calls that still wait are answered NOT_FOUND, later. */
void ac_steps_free(struct ac_steps *steps);

/* Both answer with a Stepped, as JSON if the call asks for that. */
void ac_steps_step(
	struct ac_steps *steps, const Troupe__Consumers__Step *step, struct ac_call *call);
void ac_steps_record(
	struct ac_steps *steps, const Troupe__Consumers__Record *record, struct ac_call *call);

/* When the worker has reported the delivery; done: as STATUS_DONE. Returns how this run differs
 * from an earlier one, with what the operator can do, or NULL. If it differs, the event has failed
 * whatever the worker says. The text lasts until ac_steps_free. */
const char *ac_steps_difference(struct ac_steps *steps, bool done);
/* Commands that this run was given an id for. */
uint32_t ac_steps_commands(const struct ac_steps *steps);

/* `troupe process continue`: notes in the journal, durably, that the events at this place go on
 * despite differences. That holds for all later runs, also of process managers that are no
 * consumers (in the node, or in workers with older packages). Answers the call without a payload.
 * Of the event it needs process, shard and offset. */
void ac_steps_continue(
	const struct ac_steps_port *port, const struct ac_steps_event *event, struct ac_call *call);

#endif
