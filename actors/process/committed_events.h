/*
 * committed_events.h - the events of a record that is being committed, as the feed would show them.
 *
 * So a process manager that has seen to everything before the record needs no feed.
 *
 * Threads: one at a time for each struct ac_committed.
 * Memory:  an event lives until the next one is asked for; texts are copies, the payload is the
 *          record's.
 */
#ifndef ACTORS_PROCESS_COMMITTED_EVENTS_H
#define ACTORS_PROCESS_COMMITTED_EVENTS_H

#include <troupe/process.h>

#include "actors/projection/page.h"
#include "persistence/record.h"
#include "runtime/base/arena.h"

struct ac_committed {
	struct ac_projection_event event; /* the one at hand */
	const struct troupe_process *process;
	const struct ps_record *record;
	struct rt_bytes rest;
	struct rt_arena texts;
};

void ac_committed_init(struct ac_committed *committed, const struct troupe_process *process);
void ac_committed_done(struct ac_committed *committed);
void ac_committed_begin(struct ac_committed *committed, uint32_t shard, uint64_t offset,
	const struct ps_record *record);
/* The next event that the process manager wants, or false. */
bool ac_committed_next(struct ac_committed *committed);

#endif
