/*
 * events.h - converts the events of a stored record into the form that is needed to encode them
 * into another record.
 */
#ifndef PERSISTENCE_EVENTS_H
#define PERSISTENCE_EVENTS_H

#include "persistence/record.h"
#include "runtime/base/arena.h"

/* Returns the events of a record that ps_record_decode has decoded. The array is allocated in the
 * arena, and borrows the record's bytes. Returns NULL if the arena is full. */
struct ps_event_out *ps_events_of(const struct ps_record *record, struct rt_arena *arena);

#endif
