/* allocator.c - malloc's thresholds, and the loop that trims its arenas. */
#include "cmd/trouped/allocator.h"

#include <malloc.h>
#include <uv.h>

#include "cmd/trouped/shutdown.h"
#include "runtime/base/clock.h"

/* glibc's mmap threshold: the size of one block of a RocksDB memtable */
#define MAPPED_BYTES (1 << 20)
#define KEPT_BYTES   (8 << 20) /* free bytes that glibc keeps at the end of each malloc arena */
#define PAUSE_MIN_MS 10000u
#define PAUSE_MAX_MS 60000u
#define PAUSE_FACTOR 500u /* the pause is this many times as long as the last trim took */

/* A fixed mmap threshold keeps the memtables' blocks out of the arenas, so a flush returns their
 * memory at once. By default glibc raises the threshold when the first such block is freed. */
void td_allocator_configure(void)
{
	/* NOLINTBEGIN(concurrency-mt-unsafe): there are no threads yet. */
	mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES);
	mallopt(M_TRIM_THRESHOLD, KEPT_BYTES);
	/* librdkafka makes seven small allocations for each record. Fast bins would hand these out
	 * again in a scattered order, which costs a cache miss for each. */
	mallopt(M_MXFAST, 0);
	/* NOLINTEND(concurrency-mt-unsafe) */
}

/* A trim locks one arena after the other, and makes a system call for each large free block. A heap
 * with many such blocks is therefore trimmed less often. */
void td_allocator_trim_until_shutdown(void)
{
	uint64_t pause_ms = PAUSE_MIN_MS;
	while (td_shutdown_sleep((uint32_t)pause_ms)) {
		const uint64_t began_ns = uv_hrtime();
		(void)malloc_trim(0);
		pause_ms = (uv_hrtime() - began_ns) * PAUSE_FACTOR / RT_NS_PER_MS;
		pause_ms = pause_ms < PAUSE_MIN_MS ? PAUSE_MIN_MS : pause_ms;
		pause_ms = pause_ms > PAUSE_MAX_MS ? PAUSE_MAX_MS : pause_ms;
	}
}
