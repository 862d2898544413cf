# examples: the example applications, which `make purity` checks. The flight loader does I/O, and is part of cmd.
examples_SRCS := $(filter-out cmd/examples/flight_loader/%,$(call sources_in,cmd/examples))
examples_PROTOS := \
	cmd/examples/account/account.proto \
	cmd/examples/account/http.proto \
	cmd/examples/calculator/calculator.proto \
	cmd/examples/calculator/http.proto \
	cmd/examples/flight/flight.proto \
	cmd/examples/flight/http.proto \
	cmd/examples/household/household.proto \
	cmd/examples/household/http.proto \
	cmd/examples/notes/http.proto \
	cmd/examples/notes/notes.proto \
	cmd/examples/notes/sharded.proto
