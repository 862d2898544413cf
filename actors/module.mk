# actors: calls, the catalog, modules, entities, timers, sweeps, transactions and consumers.
actors_PREFIX := ac|troupe
actors_SRCS := $(call sources_in,actors)
actors_PROTOS := \
	actors/access/access.proto \
	actors/system/consumer_table.proto \
	actors/system/journal.proto \
	actors/system/progress.proto \
	actors/system/removal_log.proto \
	actors/system/run_rows.proto
