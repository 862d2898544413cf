/*
 * removal_log.h - the permanent log of removals (docs/storage.md).
 *
 * While a tombstone or a patch exists, it is itself the record of its removal. The sweep that
 * removes it first copies its non-personal data into a row of the same shard (removal_log.proto).
 * These rows are timers that never fire, so they are replicated, backed up and recovered like any
 * record. One row, the "horizons", says how far removals have reached; the feed uses it to stop a
 * reader that has missed events.
 *
 * The erasures themselves, with their outcomes, are the events of one entity in the meta group.
 *
 * Threads: any thread. The functions that take a store block on the disk.
 */
#ifndef ACTORS_SYSTEM_REMOVAL_LOG_H
#define ACTORS_SYSTEM_REMOVAL_LOG_H

#include <troupe/aggregate.h>

#include "actors/system/removal_log.pb-c.h"
#include "persistence/store.h"
#include "persistence/timer.h"

#define AC_REMOVAL_LOG_PID   "$removals|all"
#define AC_REMOVAL_LOG_QUEUE "$removals"
#define AC_HORIZONS_ROW      "horizons"
/* The prefix of a feed read's error if the reader has missed events. */
#define AC_MISSED_EVENTS     "events were removed before they were read"

#define AC_ERASURES_TYPE "troupe.removals"
#define AC_ERASURES_ID   "erasures"
#define AC_ERASURE_BEGAN "ErasureBegan"
#define AC_ERASURE_ENDED "ErasureEnded"
extern const struct troupe_aggregate ac_erasures_aggregate;

/* Sets *out to the shard's horizons: how far removals have reached in its log, for each kind of
 * removal and aggregate type. The caller frees *out with protobuf-c. */
rt_err ac_horizons_read(struct ps_store *store, uint32_t shard, Troupe__Removals__Horizons **out,
	struct rt_errinfo *info);
/* Returns the row's Entry, which the caller frees with protobuf-c, or NULL if it has no valid
 * Entry. */
Troupe__Removals__Entry *ac_removal_entry_of(const struct ps_timer *row);

#endif
