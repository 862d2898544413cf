/*
 * reindex.h - indexes all records above the watermarks, in a store that has no indexer thread and
 * only committed records. Private to this module.
 */
#ifndef PERSISTENCE_INDEX_REINDEX_H
#define PERSISTENCE_INDEX_REINDEX_H

#include "persistence/store.h"

rt_err ps_reindex(struct ps_store *store, struct rt_errinfo *info);
/* Also logs that rows were lost, and saves the new ones if they are many. */
rt_err ps_reindex_at_open(struct ps_store *store, struct rt_errinfo *info);

#endif
