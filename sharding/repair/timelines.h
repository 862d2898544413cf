/*
 * timelines.h - the history of one data directory, by which a node detects that it runs on an old
 * copy.
 *
 * Each start that changes a log begins a *timeline* with a random id. The next start ends it at the
 * store's *progress*, a counter that never falls (persistence/journal/progress.h). A *stamp* is a
 * timeline and a progress within it. A copy lacks the stamps that the original has reached since
 * the copy was made. Restarting the copy does not change that, because each start begins a new
 * timeline. A refill restores all that was lost, so it begins a new *era*, which voids older
 * stamps.
 *
 * Purity: no I/O, clock or random source.
 * Limits: only the newest SH_TIMELINES timelines are kept. Any older stamp is accepted.
 */
#ifndef SHARDING_REPAIR_TIMELINES_H
#define SHARDING_REPAIR_TIMELINES_H

#include "runtime/base/bytes.h"

#define SH_TIMELINES       256u
#define SH_TIMELINES_BYTES (17u + 16u * SH_TIMELINES)

struct sh_stamp {
	uint64_t era, timeline, progress;
};

/* The history of a data directory: one entry (timeline) for each start of the node that changed a
 * log, with the value that the store's progress counter reached before the next start. All zero for
 * a new store. */
struct sh_timelines {
	uint64_t era;
	/* the store's progress counter at the end of the newest timeline that no longer fits into
	 * `all` */
	uint64_t floor;
	/* true if the last entry of `all` has not been closed by a later start of the node */
	bool is_open;
	uint32_t count;
	struct sh_timeline {
		uint64_t id, end;
	} all[SH_TIMELINES];
};

/* Records that the store's progress counter has reached `progress` in the current timeline, which
 * is the period since the node's last start. If no timeline is open, first begins one with this
 * id. */
void sh_timelines_advance(struct sh_timelines *timelines, uint64_t id, uint64_t progress);
/* Closes the timeline of the node's previous start, if it is still open. A timeline is the period
 * of one start; `progress` is the store's ever-rising progress counter when this start began. */
void sh_timelines_end(struct sh_timelines *timelines, uint64_t progress);
struct sh_stamp sh_timelines_newest(const struct sh_timelines *timelines);
/* Returns false if the stamp names a point that this directory's history has not reached, which
 * means that the directory has lost data. */
bool sh_timelines_include(const struct sh_timelines *timelines, const struct sh_stamp *stamp);

/* Encodes the timelines into `out`, and returns the bytes written. */
struct rt_bytes sh_timelines_encode(
	const struct sh_timelines *timelines, uint8_t out[SH_TIMELINES_BYTES]);
/* Returns false if the row is malformed. */
bool sh_timelines_decode(struct rt_bytes row, struct sh_timelines *out);

#endif
