/*
 * timer_key.h - the keys of the two RocksDB rows of each timer, one by due time and one by name.
 * Private to this module.
 *
 *   key                                               value
 *   shard u16, 'd', queue, 0, due u64, ticket u64     size of the pid u8, pid, the timer
 *   shard u16, 'n', pid, 0, name                      the key of the first row
 *
 * `pid` is the persistence id of the timer's entity. `ticket` is the timer's unique number in the
 * log (ps_ticket). Both rows are written and deleted in one write batch of one column family, so a
 * crash never separates them.
 */
#ifndef PERSISTENCE_INDEX_TIMER_KEY_H
#define PERSISTENCE_INDEX_TIMER_KEY_H

#include "persistence/index/timer_rows.h"
#include "persistence/key.h"

#define PS_TIMER_DUE   'd'
#define PS_TIMER_NAMED 'n'
#define PS_KEY_TIMER   (4u + PS_PID_MAX + PS_TIMER_NAME_MAX) /* maximum size of either key */

/* Writes the key prefix that all timers of one queue share (`kind` PS_TIMER_DUE), or all timers of
 * one entity (PS_TIMER_NAMED). `name` is the queue's name or the entity's persistence id. Returns
 * the end of the prefix. */
static inline uint8_t *ps_key_timers(
	uint8_t out[PS_KEY_TIMER], uint32_t shard, uint8_t kind, struct rt_bytes name)
{
	uint8_t *at = ps_put_u16(out, shard);
	*at++ = kind;
	at = rt_bytes_put(at, name);
	*at++ = 0;
	return at;
}

static inline struct rt_bytes ps_key_timer_due(
	uint8_t out[PS_KEY_TIMER], uint32_t shard, struct rt_bytes queue, struct ps_due due)
{
	uint8_t *at = ps_key_timers(out, shard, PS_TIMER_DUE, queue);
	return rt_bytes_of(out, (size_t)(ps_put_u64(ps_put_u64(at, due.ms), due.ticket) - out));
}

static inline struct rt_bytes ps_key_timer_named(
	uint8_t out[PS_KEY_TIMER], uint32_t shard, struct rt_bytes pid, struct rt_bytes name)
{
	uint8_t *at = ps_key_timers(out, shard, PS_TIMER_NAMED, pid);
	return rt_bytes_of(out, (size_t)(rt_bytes_put(at, name) - out));
}

#endif
