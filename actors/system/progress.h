/*
 * progress.h - the built-in aggregate "process", which stores each process manager's checkpoint:
 * the offset that it has reached in each shard.
 *
 * A shard's next leader resumes from that offset. Offsets only grow, so a node that has lost a
 * shard without knowing it yet does no harm. The aggregate also stores the events that an operator
 * has told the process manager to skip. The process manager looks at those only when it halts at an
 * event.
 */
#ifndef ACTORS_SYSTEM_PROGRESS_H
#define ACTORS_SYSTEM_PROGRESS_H

#include <troupe/aggregate.h>

#include "actors/system/progress.pb-c.h"
#include "runtime/base/bytes.h"

#define AC_PROGRESS_TYPE   "process"
#define AC_PROGRESS_SHARDS 65536u
#define AC_PROGRESS_SKIPS  1024u /* most events that operators have queued to be skipped */

/* Return the 32-bit hash of a process manager's name, which its command ids contain. */
uint32_t ac_process_key(const char *name);
uint32_t ac_process_key_of(struct rt_bytes name);

/* Returns how often the shard's log forked before `offset`: how often `troupe cluster recover` made
 * it continue with different records (Parted in progress.proto). A process manager's command ids
 * contain that number. `progress` may be NULL. */
uint32_t ac_progress_forks_before(
	const Troupe__Process__Progress *progress, uint32_t shard, uint64_t offset);
/* Returns true if an operator has asked to skip the record at this shard and offset. */
bool ac_progress_skips(const Troupe__Process__Progress *progress, uint32_t shard, uint64_t offset);

extern const struct troupe_aggregate ac_progress_aggregate;

#endif
