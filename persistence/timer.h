/*
 * timer.h - what a record says is to be done later: troupe.Timer of persistence/record.proto.
 *
 * A timer is known by the persistence id that it belongs to and its name; a later one of both
 * replaces it. It waits in a queue until its time. Effects and schedules are timers of other queues.
 *
 * Memory: a decoded timer borrows the bytes it was decoded from.
 */
#ifndef PERSISTENCE_TIMER_H
#define PERSISTENCE_TIMER_H

#include "runtime/base/bytes.h"

#define PS_TIMERS_MAX     4096u /* of a record */
#define PS_TIMER_NAME_MAX 96u
#define PS_QUEUE_MAX      200u

/* record.proto says what the fields mean. */
struct ps_timer {
	struct rt_bytes name, queue, pid;
	struct rt_bytes command, payload, by, to;
	struct rt_bytes what, error, traceparent;
	uint64_t due_ms; /* 0: the one of that name is cleared */
	uint64_t since_ms;
	uint32_t tries, conflict_retries;
	bool json, skips, carried;
};

/* Tells a timer from every other of its log, and says which was set first. */
static inline uint64_t ps_ticket(uint64_t offset, uint32_t index)
{
	return offset * PS_TIMERS_MAX + index;
}
static inline uint64_t ps_ticket_offset(uint64_t ticket)
{
	return ticket / PS_TIMERS_MAX;
}

/* False: malformed, or name, queue or pid is no text within its limit. */
bool ps_timer_decode(struct rt_bytes packed, struct ps_timer *out);
/* All of a record's timers can be decoded, and there are not too many. */
bool ps_timers_check(struct rt_bytes timers);
/* Walks timers that were checked: *cursor starts as record->timers; false at the end. */
bool ps_timers_next(struct rt_bytes *cursor, struct rt_bytes *out_packed, struct ps_timer *out);

/* As one of a record's timers, which stand end to end. put returns the end. */
size_t ps_timer_size(const struct ps_timer *timer);
uint8_t *ps_timer_put(uint8_t *at, const struct ps_timer *timer);

#endif
