/*
 * positional.h - checks the commands of process managers against the journal as they enter a node.
 *
 * Process managers of modules in the node, and those of older packages, number their commands by
 * position and know no journal. Each such command is written to its slot before it goes on. If the
 * slot holds another command, it is UNAVAILABLE with what differs: sending it would be taken for a
 * repeat of the other one, or repeat a command under a new id. After `troupe process continue` it
 * gets the id of a slot that fits. A command whose id came from a Step finds its own entry.
 *
 * Order:   commands for one event go on in the order in which they came.
 * Limits:  it holds only calls that the node has admitted.
 * Failure: where a node without the journal leads the journal's shard, commands go on unchecked.
 * Threads: any; an event is checked on one worker.
 */
#ifndef ACTORS_PROCESS_POSITIONAL_H
#define ACTORS_PROCESS_POSITIONAL_H

#include "actors/contract/call.h"
#include "proto/json.h"

struct ac_positional;

struct ac_positional_options {
	struct rt_system *system;
	void (*submit)(void *arg, struct ac_call *chain); /* as in steps.h */
	/* The call may go to its entity, or has failed: out.code says which. On any worker. */
	void (*checked)(void *arg, struct ac_call *call);
	void *arg;
};

struct ac_positional *ac_positional_new(const struct ac_positional_options *options);
/* When the workers have stopped; NULL is a no-op. */
void ac_positional_free(struct ac_positional *positional);

/* Is it a command with the id and the cause that a process manager gives? */
bool ac_positional_is_process_command(const struct pr_call *in);
/* False: the call needs no check, and is not taken. */
bool ac_positional_take(struct ac_positional *positional, struct ac_call *call);
/* For each answer. A process manager takes BAD_REQUEST and TOO_LARGE for a refusal, so a malformed
 * command of one becomes UNAVAILABLE, unless its id is one that no entity can have. */
void ac_positional_review(struct ac_positional *positional, struct ac_call *call);
/* Adds a sentence for each event whose command was held back lately, as ac_processes_add_alerts. */
bool ac_positional_add_alerts(struct ac_positional *positional, bool first, struct pr_buffer *out);

#endif
