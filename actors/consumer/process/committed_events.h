/*
 * committed_events.h - iterates over the events of a record that is being committed, in the form in
 * which the feed would deliver them.
 *
 * With this, a process manager that has handled everything before the record need not read the
 * feed.
 *
 * Threads: a struct ac_committed is not thread-safe.
 * Memory:  an event is valid until the next one is requested. Its strings are copies, and its
 *          payload points into the record.
 */
#ifndef ACTORS_CONSUMER_PROCESS_COMMITTED_EVENTS_H
#define ACTORS_CONSUMER_PROCESS_COMMITTED_EVENTS_H

#include <troupe/process.h>

#include "actors/consumer/feed/page.h"
#include "persistence/record.h"
#include "runtime/base/arena.h"

struct ac_committed {
	struct ac_projection_event event; /* the current event */
	const struct troupe_process *process;
	const struct ps_record *record;
	struct rt_bytes rest;
	struct rt_arena texts;
};

void ac_committed_init(struct ac_committed *committed, const struct troupe_process *process);
void ac_committed_done(struct ac_committed *committed);
void ac_committed_begin(struct ac_committed *committed, uint32_t shard, uint64_t offset,
	const struct ps_record *record);
/* Advances committed->event to the next event that the process manager follows. Returns false at
 * the end of the record. */
bool ac_committed_next(struct ac_committed *committed);

#endif
