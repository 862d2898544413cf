/*
 * consumer_table.h - the names of calls about consumers (proto/consumers.proto), and the built-in
 * aggregate in which the service behind them keeps what must outlast a leader.
 *
 * Each entity is a table of opaque rows in the meta group. Only the service writes them.
 *
 * Purity: that of aggregates.
 */
#ifndef ACTORS_CONTRACT_CONSUMER_TABLE_H
#define ACTORS_CONTRACT_CONSUMER_TABLE_H

#include <troupe/aggregate.h>

#include "proto/wire.h"

#define AC_CONSUMERS_TYPE       "$consumers"
#define AC_CONSUMER_TYPES_MAX   16u /* that a Join names */
/* The `position` of a Wait whose caller may not see other entities' ids and errors. */
#define AC_CONSUMERS_NO_DETAILS "none"
#define AC_CONSUMER_TABLE_TYPE  "troupe.consumers"
#define AC_CONSUMER_TABLE_BYTES (768u * 1024u) /* of keys and values: one answer holds a table */

static inline bool ac_consumers_is_call(const struct pr_call *in)
{
	return rt_bytes_equal(
		in->type, rt_bytes_of(AC_CONSUMERS_TYPE, sizeof(AC_CONSUMERS_TYPE) - 1));
}

extern const struct troupe_aggregate ac_consumer_table_aggregate;

#endif
