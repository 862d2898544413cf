/*
 * latency.h - a latency histogram with fixed buckets, for metrics.
 *
 * There are six buckets for each power of ten from 100 us to 10 s. Every second bound is 1, 2.5 or
 * 5 times a power of ten, which are the bounds that dashboards commonly use.
 *
 * Threads: only one thread may add at a time, so adding needs no locked instruction. Any thread may
 *          read meanwhile.
 */
#ifndef RUNTIME_BASE_LATENCY_H
#define RUNTIME_BASE_LATENCY_H

#include <stdatomic.h>
#include <stdint.h>

#define RT_LATENCY_BUCKETS 32u /* the last bucket has no upper bound */

/* The live histogram: the sum of all durations, and a count for each bucket. All accesses are
 * relaxed, since no other data depends on a count. */
struct rt_latency {
	_Atomic uint64_t sum_ns, steps[RT_LATENCY_BUCKETS];
};
/* A plain copy of one histogram, or the sum of several. */
struct rt_latency_snapshot {
	uint64_t count, sum_ns, steps[RT_LATENCY_BUCKETS];
};

/* Returns the inclusive upper bound of the bucket with index `step`, in nanoseconds. */
static inline uint64_t rt_latency_bucket_max_ns(uint32_t step)
{
#define RT_DECADE(ns) (ns) * 10, (ns) * 16, (ns) * 25, (ns) * 35, (ns) * 50, (ns) * 70
	static const uint64_t ends[RT_LATENCY_BUCKETS] = {RT_DECADE(UINT64_C(10000)),
		RT_DECADE(UINT64_C(100000)), RT_DECADE(UINT64_C(1000000)),
		RT_DECADE(UINT64_C(10000000)), RT_DECADE(UINT64_C(100000000)),
		UINT64_C(10000000000), UINT64_MAX};
#undef RT_DECADE
	return ends[step];
}

/* Adds to a counter without a locked instruction. Only one thread may write the counter. */
static inline void rt_count(_Atomic uint64_t *counter, uint64_t by)
{
	atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + by,
		memory_order_relaxed);
}

/* Records `count` operations that each took `ns` nanoseconds. */
static inline void rt_latency_add(struct rt_latency *latency, uint64_t ns, uint64_t count)
{
	uint32_t step = 0;
	for (uint32_t half = RT_LATENCY_BUCKETS / 2; half > 0; half /= 2) {
		step += ns > rt_latency_bucket_max_ns(step + half - 1) ? half : 0;
	}
	rt_count(&latency->steps[step], count);
	rt_count(&latency->sum_ns, ns * count);
}

/* Adds the histogram's current counts to *sum, which the caller has initialized. */
static inline void rt_latency_snapshot(
	const struct rt_latency *latency, struct rt_latency_snapshot *sum)
{
	sum->sum_ns += atomic_load_explicit(&latency->sum_ns, memory_order_relaxed);
	for (uint32_t i = 0; i < RT_LATENCY_BUCKETS; i++) {
		uint64_t count = atomic_load_explicit(&latency->steps[i], memory_order_relaxed);
		sum->steps[i] += count;
		sum->count += count;
	}
}

#endif
