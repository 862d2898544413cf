/*
 * tx.h - the transaction that a projection's `project` gets: changed rows in memory, and a callback
 * that loads a row from the database on demand. Private to this directory.
 */
#ifndef PERSISTENCE_VIEW_TX_H
#define PERSISTENCE_VIEW_TX_H

#include "persistence/view/write_set.h"

#define PS_TX_FAILURE 512

struct troupe_tx {
	struct ps_write_set write_set;
	const struct ps_view_schema *schema;
	/* Reads the row with this key from the database, and sets *out_found. The bytes of `values`
	 * are copied into the write set. */
	rt_err (*load)(void *arg, uint32_t table, const struct troupe_value *key,
		struct troupe_value *values, bool *out_found, struct rt_errinfo *info);
	void *arg;
	bool failed;      /* true if an event has failed since the last savepoint */
	bool unavailable; /* true if the database caused that failure, not the event */
	char failure[PS_TX_FAILURE];
};

#endif
