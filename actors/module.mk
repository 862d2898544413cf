# actors: the aggregate contract, entities, registry and modules, and the example domains.
actors_PREFIX := ac|troupe|account|browser|calculator|flight|household|notes
# `make purity` checks these. The event browser is no business, and may use the JSON printer.
actors_DOMAIN_SRCS := $(filter-out actors/apps/browser/%,$(call sources_in,actors/apps))
actors_SRCS := $(call sources_in,actors)
actors_PROTOS := \
	actors/access/access.proto \
	actors/system/consumer_table.proto \
	actors/apps/flight/flight.proto \
	actors/apps/flight/http.proto \
	actors/apps/account/account.proto \
	actors/apps/account/http.proto \
	actors/apps/calculator/calculator.proto \
	actors/apps/calculator/http.proto \
	actors/apps/household/household.proto \
	actors/apps/household/http.proto \
	actors/apps/notes/http.proto \
	actors/apps/notes/notes.proto \
	actors/apps/notes/sharded.proto \
	actors/system/journal.proto \
	actors/system/progress.proto \
	actors/system/removal_log.proto \
	actors/system/run_rows.proto
