/*
 * hist.h - a histogram of 64-bit values, for percentiles.
 *
 * There are 32 buckets for each power of two, so a percentile is at most 3.2 % too high.
 *
 * Threads: one thread uses a histogram at a time.
 * Memory:  the struct has 15 KiB, and nothing is allocated.
 */
#ifndef RUNTIME_BASE_HIST_H
#define RUNTIME_BASE_HIST_H

#include <stdint.h>

#define RT_HIST_SUB_BITS 5u
#define RT_HIST_BUCKETS  ((64u - RT_HIST_SUB_BITS + 1u) << RT_HIST_SUB_BITS)

struct rt_hist {
	uint64_t count, sum, min, max; /* sum wraps around on overflow */
	uint64_t bucket[RT_HIST_BUCKETS];
};

void rt_hist_reset(struct rt_hist *hist);
void rt_hist_add(struct rt_hist *hist, uint64_t value);
/* Returns an upper bound of the given percentile (0 to 100), but never more than the largest value
 * that was added. Returns 0 if the histogram is empty. */
uint64_t rt_hist_percentile(const struct rt_hist *hist, double percent);

#endif
