/*
 * positional.h - keeps changed code of an old process manager from losing or doubling commands. It
 * checks such commands against the built-in aggregate "$journal" (journal.h) as they enter a node.
 *
 * Process managers of packages before 0.7.0, and runs that were taken over from them, derive a
 * command's id from its position among the event's commands. If a deploy changes that order, a new
 * command would be mistaken for a retry of another, or an old command would be repeated under a new
 * id. So before such a command is passed to its entity, it is recorded in a *slot*: the write-once
 * entry of "$journal" for that event and position. If the slot holds a different command, the call
 * fails with UNAVAILABLE and a description of the difference. After `troupe process continue`, the
 * command gets the id of a slot that matches.
 *
 * A command that is among a run's stored operations (proto/runs.proto) needs no such check. A bit
 * in its id exempts it.
 *
 * Order:   the commands for one event are passed on in the order in which they arrived.
 * Limits:  the checker holds only calls that the node has admitted.
 * Failure: if the leader of the slots' shard is too old to have "$journal", commands are passed on
 *          unchecked.
 * Threads: any thread. All commands for one event are checked on the same shard thread.
 */
#ifndef ACTORS_CONSUMER_PROCESS_POSITIONAL_H
#define ACTORS_CONSUMER_PROCESS_POSITIONAL_H

#include "actors/call/call.h"
#include "proto/json.h"

struct ac_positional;

struct ac_positional_options {
	struct rt_system *system;
	/* Submits a chain of calls; the `done` of each runs exactly once, on any thread. */
	void (*submit)(void *arg, struct ac_call *chain);
	/* Called, on any shard thread, when a call has been checked. If out.code is OK, the call
	 * may go to its entity; otherwise it has failed. */
	void (*checked)(void *arg, struct ac_call *call);
	void *arg;
};

struct ac_positional *ac_positional_new(const struct ac_positional_options *options);
/* Frees the checker after the shard threads have stopped. Does nothing if it is NULL. */
void ac_positional_free(struct ac_positional *positional);

/* Returns true if the call is a command whose id and depends_on have the form that process managers
 * use. */
bool ac_positional_is_process_command(const struct pr_call *in);
/* Exempts a command from the comparison with "$journal", because it is among a run's stored
 * operations. To do so, sets the highest bit of the event index inside the command id; no real
 * index has that bit. */
void ac_positional_exempt(uint8_t *command_id);
/* Takes the call, checks it, and later passes it to the callback `checked`. Returns false, without
 * taking the call, if it needs no check. In that case the bit that ac_positional_exempt may have
 * set in its command id is cleared. */
bool ac_positional_take(struct ac_positional *positional, struct ac_call *call);
/* Call this for each response. A process manager of an SDK before 0.7.0 would take BAD_REQUEST or
 * TOO_LARGE for a business refusal, and go on. So for its commands these codes are changed to
 * UNAVAILABLE, which makes it retry until the defect is fixed. The code is left unchanged if the
 * target entity's id is invalid, which no deploy can fix. */
void ac_positional_review(struct ac_positional *positional, struct ac_call *call);
/* Appends an alert for each event for which this checker has recently failed a process manager's
 * command, stalling that process manager. `first` and the result are as in
 * ac_processes_add_alerts. */
bool ac_positional_add_alerts(struct ac_positional *positional, bool first, struct pr_buffer *out);

#endif
