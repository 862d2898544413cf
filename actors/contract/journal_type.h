/*
 * journal_type.h - the built-in aggregate "$journal": durable put-if-absent, by command id.
 *
 * It has no state and no events. A `settled` Put replies with its payload, and a repeat of its
 * command id gets that first reply. A Get that is not `settled` is refused and leaves no trace,
 * unless its id is that of an earlier Put. An entry lasts as long as command ids are remembered.
 */
#ifndef ACTORS_CONTRACT_JOURNAL_TYPE_H
#define ACTORS_CONTRACT_JOURNAL_TYPE_H

#include <troupe/aggregate.h>

#define AC_JOURNAL_TYPE "$journal"

extern const struct troupe_aggregate ac_journal_aggregate;

#endif
