/*
 * progress.h - the built-in aggregate "process": how far each process manager is in each shard.
 *
 * The node that leads a shard next goes on from there. An offset only ever grows, so a node that
 * has lost a shard and does not know it yet does no harm. Beside the offsets stand the events that
 * an operator told the process manager to skip; it asks for them only when it stops at an event.
 */
#ifndef ACTORS_CONTRACT_PROGRESS_H
#define ACTORS_CONTRACT_PROGRESS_H

#include <troupe/aggregate.h>

#include "runtime/base/bytes.h"

#define AC_PROGRESS_TYPE   "process"
#define AC_PROGRESS_SHARDS 65536u
#define AC_PROGRESS_SKIPS  1024u /* ahead of where it is */

/* What a process manager's name is in command ids. */
uint32_t ac_process_key(const char *name);
uint32_t ac_process_key_of(struct rt_bytes name);

extern const struct troupe_aggregate ac_progress_aggregate;

#endif
