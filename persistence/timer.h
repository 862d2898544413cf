/*
 * timer.h - encodes and decodes the timers in a record: troupe.Timer of persistence/record.proto.
 *
 * A timer is identified by its owner's persistence id and its name, and a later timer with the same
 * two replaces it. It waits in a queue until it is due. Effects and schedules are timers in other
 * queues.
 *
 * Memory: a decoded timer borrows the bytes that it was decoded from.
 */
#ifndef PERSISTENCE_TIMER_H
#define PERSISTENCE_TIMER_H

#include "runtime/base/bytes.h"

#define PS_TIMERS_MAX     4096u /* maximum timers in one record */
#define PS_TIMER_NAME_MAX 96u
#define PS_QUEUE_MAX      200u

/* A decoded timer. record.proto explains the fields. */
struct ps_timer {
	struct rt_bytes name, queue, pid;
	struct rt_bytes command, payload, by, to;
	struct rt_bytes what, error, traceparent, metadata;
	uint64_t due_ms; /* due time in Unix milliseconds; 0 clears the timer with this name */
	uint64_t since_ms;
	uint32_t tries, conflict_retries;
	bool json, skips, carried, is_new;
};

/* Returns a timer's ticket, from its record's offset and its index in that record. Tickets are
 * unique within a log, and increase in the order in which timers were set. */
static inline uint64_t ps_ticket(uint64_t offset, uint32_t index)
{
	return offset * PS_TIMERS_MAX + index;
}
static inline uint64_t ps_ticket_offset(uint64_t ticket)
{
	return ticket / PS_TIMERS_MAX;
}

/* Decodes a timer. Returns false if it is malformed, or if its name, queue or pid is not valid text
 * within its size limit. */
bool ps_timer_decode(struct rt_bytes packed, struct ps_timer *out);
/* Returns true if all timers of a record can be decoded, and there are at most PS_TIMERS_MAX. */
bool ps_timers_check(struct rt_bytes timers);
/* Iterates over timers that ps_timers_check has accepted. *cursor starts as record->timers. Returns
 * false at the end. */
bool ps_timers_next(struct rt_bytes *cursor, struct rt_bytes *out_packed, struct ps_timer *out);

/* Measure and encode a timer as one item of a record's timers, which are simply concatenated.
 * ps_timer_put returns the end. */
size_t ps_timer_size(const struct ps_timer *timer);
uint8_t *ps_timer_put(uint8_t *at, const struct ps_timer *timer);

#endif
