/*
 * latency.h - how long things took, in the steps that scrapers and people know: six a decade from
 * 100 us to 10 s, of which every second one is 1, 2.5 or 5 of its decade.
 *
 * Threads: one adds at a time, without a locked instruction; any may read meanwhile.
 */
#ifndef RUNTIME_BASE_LATENCY_H
#define RUNTIME_BASE_LATENCY_H

#include <stdatomic.h>
#include <stdint.h>

#define RT_LATENCY_BUCKETS 32u /* the last has no end */

/* Relaxed everywhere: nothing else is concluded from a count. */
struct rt_latency {
	_Atomic uint64_t sum_ns, steps[RT_LATENCY_BUCKETS];
};
/* What was read of one or several. */
struct rt_latency_snapshot {
	uint64_t count, sum_ns, steps[RT_LATENCY_BUCKETS];
};

/* The longest duration that belongs to a step. */
static inline uint64_t rt_latency_bucket_max_ns(uint32_t step)
{
#define RT_DECADE(ns) (ns) * 10, (ns)*16, (ns)*25, (ns)*35, (ns)*50, (ns)*70
	static const uint64_t ends[RT_LATENCY_BUCKETS] = {RT_DECADE(UINT64_C(10000)),
		RT_DECADE(UINT64_C(100000)), RT_DECADE(UINT64_C(1000000)),
		RT_DECADE(UINT64_C(10000000)), RT_DECADE(UINT64_C(100000000)),
		UINT64_C(10000000000), UINT64_MAX};
#undef RT_DECADE
	return ends[step];
}

/* For a counter that one thread writes. */
static inline void rt_count(_Atomic uint64_t *counter, uint64_t by)
{
	atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + by,
		memory_order_relaxed);
}

/* So many things took so long each. */
static inline void rt_latency_add(struct rt_latency *latency, uint64_t ns, uint64_t count)
{
	uint32_t step = 0;
	for (uint32_t half = RT_LATENCY_BUCKETS / 2; half > 0; half /= 2) {
		step += ns > rt_latency_bucket_max_ns(step + half - 1) ? half : 0;
	}
	rt_count(&latency->steps[step], count);
	rt_count(&latency->sum_ns, ns * count);
}

/* Adds them to what `sum` has. */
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
