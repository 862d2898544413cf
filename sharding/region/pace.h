/*
 * pace.h - the rate limit for reading a node's logs on behalf of peers that are far behind.
 *
 * Without a limit, a new node that catches up would use all spare capacity and more: its *pieces*
 * (reads of the log) are large, and commands would queue behind them on every core and disk of the
 * group. While commands are being served, pieces are spaced evenly by the generic cell rate
 * algorithm. The rate is nine eighths of what the commands write, so that the peer catches up under
 * any load, plus SH_PACE_BYTES per second. That extra rate grows while pieces are read without
 * delay, which shows spare capacity. It falls quickly after a slow read, or when commands queue up,
 * or when pieces queue up at the peer. An idle node has no limit.
 *
 * Threads: any. All shard threads of a node share one struct.
 */
#ifndef SHARDING_REGION_PACE_H
#define SHARDING_REGION_PACE_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

/* Base rate of catch-up reads in bytes per second, on top of what commands write. */
#define SH_PACE_BYTES   (5u * 1024u * 1024u)
/* If a piece (one catch-up read of a log) takes at most this many ms, the node has spare
 * capacity. */
#define SH_PACE_QUICK   2u
#define SH_PACE_SPARE   (63u * 256u) /* upper limit of sh_pace.spare: 63 times the base rate */
/* A write batch with this many records shows that commands are queueing. Such batches lower the
 * extra rate for replicas' catch-up reads (sh_pace.spare) to about SH_PACE_LOADED. */
#define SH_PACE_QUEUE   64u
#define SH_PACE_LOADED  (4u * 256u)
/* A peer with this many unacknowledged records gets them faster than it can store them. */
#define SH_PACE_BACKLOG 512u
/* Bytes that the rate limit counts for each record, in addition to the record's size. */
#define SH_PACE_RECORD  512u
/* a read for a lagging peer is at most this many times the normal size (one piece) */
#define SH_PACE_PIECES  16u
/* Burst allowance: the rate limit saves up at most this much unused time for later reads. */
#define SH_PACE_LATE_NS UINT64_C(100000000)
/* The node counts as busy for this long after a command. */
#define SH_PACE_BUSY_NS UINT64_C(1000000000)
/* Longest wait before a delayed read checks the rate limit again, because commands that write
 * meanwhile raise the limit. */
#define SH_PACE_WAIT_NS UINT64_C(10000000)

struct sh_pace {
	/* The time by which the allowed rate will have covered the cost of all reads so far. */
	_Atomic uint64_t paid_ns;
	_Atomic uint64_t busy_ns; /* when a command last wrote a record; 0 if none has */
	/* read rate that is allowed on top of SH_PACE_BYTES per second, in 256ths of that rate */
	_Atomic uint32_t spare;
};

static inline uint64_t sh_pace_cost_ns(const struct sh_pace *pace, uint32_t records, size_t bytes)
{
	uint32_t spare = atomic_load_explicit(&pace->spare, memory_order_relaxed);
	uint64_t cost = (uint64_t)records * SH_PACE_RECORD + bytes;
	return cost * UINT64_C(1000000000) / SH_PACE_BYTES * 256u / (256u + spare);
}

/* Adapts `spare`, the read rate allowed on top of SH_PACE_BYTES, to the latency of a read: raises
 * it after a quick read, and lowers it after a slow one. Concurrent updates from other threads may
 * be lost. */
static inline void sh_pace_observe(struct sh_pace *pace, uint64_t took_ms)
{
	uint32_t spare = atomic_load_explicit(&pace->spare, memory_order_relaxed);
	uint32_t more = spare + (256u + spare) / 32u;
	spare = took_ms > SH_PACE_QUICK ? spare - spare / 4u
		: more < SH_PACE_SPARE  ? more
					: SH_PACE_SPARE;
	atomic_store_explicit(&pace->spare, spare, memory_order_relaxed);
}

/* Lowers `spare` towards SH_PACE_LOADED if a peer has a backlog of this many unacknowledged records
 * when its next piece is ready. Commands for the peer's other shards wait behind that backlog. */
static inline void sh_pace_observe_peer(struct sh_pace *pace, uint64_t backlog)
{
	uint32_t spare = atomic_load_explicit(&pace->spare, memory_order_relaxed);
	if (backlog >= SH_PACE_BACKLOG && spare > SH_PACE_LOADED) {
		atomic_store_explicit(
			&pace->spare, (spare + SH_PACE_LOADED) / 2u, memory_order_relaxed);
	}
}

/* Credits the rate limit with this many records and bytes, so that more may be read. */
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

/* Records that commands wrote this many records and bytes. Marks the node as busy, and adds 9/8 of
 * that amount to the budget for reading the log for lagging peers, so that they can catch up faster
 * than the log grows. */
static inline void sh_pace_credit(
	struct sh_pace *pace, uint64_t now_ns, uint32_t records, size_t bytes)
{
	size_t cost = (size_t)records * SH_PACE_RECORD + bytes;
	sh_pace_refund(pace, now_ns, 0, cost + cost / 8);
	atomic_store_explicit(&pace->busy_ns, now_ns, memory_order_relaxed);
	uint32_t spare = atomic_load_explicit(&pace->spare, memory_order_relaxed);
	if (records >= SH_PACE_QUEUE && spare > SH_PACE_LOADED) {
		atomic_store_explicit(&pace->spare, spare - spare / 8u, memory_order_relaxed);
	}
}

static inline bool sh_pace_is_idle(struct sh_pace *pace, uint64_t now_ns)
{
	uint64_t busy_ns = atomic_load_explicit(&pace->busy_ns, memory_order_relaxed);
	return busy_ns == 0 || now_ns > busy_ns + SH_PACE_BUSY_NS;
}

/* Returns how many nanoseconds the next read of the log for a lagging peer must wait before it
 * checks this rate limit again, or 0 if it may start now. */
static inline uint64_t sh_pace_wait_ns(struct sh_pace *pace, uint64_t now_ns)
{
	uint64_t paid_ns = atomic_load_explicit(&pace->paid_ns, memory_order_relaxed);
	if (sh_pace_is_idle(pace, now_ns) || paid_ns <= now_ns) {
		return 0;
	}
	return paid_ns - now_ns < SH_PACE_WAIT_NS ? paid_ns - now_ns : SH_PACE_WAIT_NS;
}

/* Returns the size of the next read, in pieces of SH_PIECE_RECORDS, after a read of `pieces`. If
 * the rate limit, which grows with what commands write, already allows another read, the reads are
 * too small for the peer to catch up, and the size doubles. Otherwise, or on an idle node, the size
 * falls by one. */
static inline uint32_t sh_pace_pieces(struct sh_pace *pace, uint64_t now_ns, uint32_t pieces)
{
	if (sh_pace_is_idle(pace, now_ns) || sh_pace_wait_ns(pace, now_ns) > 0) {
		return pieces > 1 ? pieces - 1 : 1;
	}
	return pieces < SH_PACE_PIECES / 2 ? 2 * pieces : SH_PACE_PIECES;
}

/* Charges a read of this many records and bytes to the rate limit. Charges nothing on an idle
 * node. */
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
