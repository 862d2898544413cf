/*
 * journal_type.h - the built-in aggregate "$journal": a durable put-if-absent store whose keys are
 * command ids.
 *
 * The aggregate has no state and no events; it relies on the deduplication of commands. A Put with
 * `settled` set (its response is always stored) replies with its own payload, and any later command
 * with the same id gets that first reply. A Get without `settled` is refused and stores nothing,
 * unless its id is that of an earlier Put. An entry lasts as long as the shard remembers its
 * command id.
 */
#ifndef ACTORS_SYSTEM_JOURNAL_TYPE_H
#define ACTORS_SYSTEM_JOURNAL_TYPE_H

#include <troupe/aggregate.h>

#define AC_JOURNAL_TYPE "$journal"

extern const struct troupe_aggregate ac_journal_aggregate;

#endif
