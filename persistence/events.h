/*
 * events.h - the events of a stored record, to be written into another one.
 */
#ifndef PERSISTENCE_EVENTS_H
#define PERSISTENCE_EVENTS_H

#include "persistence/record.h"
#include "runtime/base/arena.h"

/* record: as ps_record_decode left it. The array is the arena's and borrows the record's bytes.
 * NULL: the arena is full. */
struct ps_event_out *ps_events_of(const struct ps_record *record, struct rt_arena *arena);

#endif
