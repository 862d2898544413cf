/*
 * pace.h - how fast a node reads its logs for peers that are far behind.
 *
 * Without a limit a newcomer takes whatever the node has left, and more: its pieces are large, and
 * commands queue behind them on every core and disk of the group. While commands are carried out
 * the pieces follow each other at even distances (the generic cell rate algorithm): nine eighths of
 * what the commands write, so that a newcomer arrives whatever the load is, and SH_PACE_BYTES on top.
 * That grows while pieces are read without delay, since then there are cores and disks to spare, and
 * falls quickly when they are not. An idle node sends at full speed.
 *
 * Threads: any; one struct for all workers of a node.
 */
#ifndef SHARDING_REGION_PACE_H
#define SHARDING_REGION_PACE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SH_PACE_BYTES   (5u * 1024u * 1024u) /* a second, beside what commands write */
#define SH_PACE_QUICK   2u                   /* ms for a piece: there is time to spare */
#define SH_PACE_SPARE   (2u * 256u)          /* most of `spare` */
#define SH_PACE_RECORD  512u                 /* bytes that one costs beside its own */
#define SH_PACE_PIECES  16u                  /* read at once, at most */
#define SH_PACE_LATE_NS UINT64_C(100000000)  /* a read that comes late makes up for so much */
#define SH_PACE_BUSY_NS UINT64_C(1000000000) /* after the newest command */
#define SH_PACE_WAIT_NS UINT64_C(10000000)   /* at most: commands shorten it meanwhile */

struct sh_pace {
	_Atomic uint64_t paid_ns; /* what was read so far is paid for by then */
	_Atomic uint64_t busy_ns; /* newest command; 0: none yet */
	_Atomic uint32_t spare;   /* so many 256ths of SH_PACE_BYTES more */
};

static inline uint64_t sh_pace_cost_ns(const struct sh_pace *pace, uint32_t records, size_t bytes)
{
	uint32_t spare = atomic_load_explicit(&pace->spare, memory_order_relaxed);
	uint64_t cost = (uint64_t)records * SH_PACE_RECORD + bytes;
	return cost * UINT64_C(1000000000) / SH_PACE_BYTES * 256u / (256u + spare);
}

/* A piece took so long from the wish to the records at hand. Workers may miss what another one
 * wrote. */
static inline void sh_pace_observe(struct sh_pace *pace, uint64_t took_ms)
{
	uint32_t spare = atomic_load_explicit(&pace->spare, memory_order_relaxed);
	uint32_t more = spare + (256u + spare) / 64u;
	spare = took_ms > SH_PACE_QUICK ? spare - spare / 4u
		: more < SH_PACE_SPARE  ? more
					: SH_PACE_SPARE;
	atomic_store_explicit(&pace->spare, spare, memory_order_relaxed);
}

/* So much more may be read. */
static inline void sh_pace_refund(
	struct sh_pace *pace, uint64_t now_ns, uint32_t records, size_t bytes)
{
	uint64_t cost_ns = sh_pace_cost_ns(pace, records, bytes);
	uint64_t floor_ns = now_ns > SH_PACE_LATE_NS ? now_ns - SH_PACE_LATE_NS : 0;
	uint64_t was = atomic_load_explicit(&pace->paid_ns, memory_order_relaxed);
	uint64_t next;
	do {
		next = was > floor_ns + cost_ns ? was - cost_ns : was < floor_ns ? was : floor_ns;
	} while (!atomic_compare_exchange_weak_explicit(
		&pace->paid_ns, &was, next, memory_order_relaxed, memory_order_relaxed));
}

/* Commands wrote so much: as much more, and an eighth, may be read for peers that are behind. */
static inline void sh_pace_credit(
	struct sh_pace *pace, uint64_t now_ns, uint32_t records, size_t bytes)
{
	size_t cost = (size_t)records * SH_PACE_RECORD + bytes;
	sh_pace_refund(pace, now_ns, 0, cost + cost / 8);
	atomic_store_explicit(&pace->busy_ns, now_ns, memory_order_relaxed);
}

static inline bool sh_pace_is_idle(struct sh_pace *pace, uint64_t now_ns)
{
	uint64_t busy_ns = atomic_load_explicit(&pace->busy_ns, memory_order_relaxed);
	return busy_ns == 0 || now_ns > busy_ns + SH_PACE_BUSY_NS;
}

/* How long the next read has to wait before it asks again; 0: it may begin. */
static inline uint64_t sh_pace_wait_ns(struct sh_pace *pace, uint64_t now_ns)
{
	uint64_t paid_ns = atomic_load_explicit(&pace->paid_ns, memory_order_relaxed);
	if (sh_pace_is_idle(pace, now_ns) || paid_ns <= now_ns) {
		return 0;
	}
	return paid_ns - now_ns < SH_PACE_WAIT_NS ? paid_ns - now_ns : SH_PACE_WAIT_NS;
}

/* How many pieces to read at once next, after a read of so many that is paid for. If commands wrote
 * as much while it lasted, a peer would never catch up with reads of that size. */
static inline uint32_t sh_pace_pieces(struct sh_pace *pace, uint64_t now_ns, uint32_t pieces)
{
	if (sh_pace_is_idle(pace, now_ns) || sh_pace_wait_ns(pace, now_ns) > 0) {
		return pieces > 1 ? pieces - 1 : 1;
	}
	return pieces < SH_PACE_PIECES / 2 ? 2 * pieces : SH_PACE_PIECES;
}

/* So much is read. */
static inline void sh_pace_charge(
	struct sh_pace *pace, uint64_t now_ns, uint32_t records, size_t bytes)
{
	uint64_t cost_ns = sh_pace_cost_ns(pace, records, bytes);
	uint64_t was = atomic_load_explicit(&pace->paid_ns, memory_order_relaxed);
	uint64_t next;
	if (sh_pace_is_idle(pace, now_ns)) {
		return;
	}
	do {
		next = (was + SH_PACE_LATE_NS > now_ns ? was : now_ns - SH_PACE_LATE_NS) + cost_ns;
	} while (!atomic_compare_exchange_weak_explicit(
		&pace->paid_ns, &was, next, memory_order_relaxed, memory_order_relaxed));
}

#endif
