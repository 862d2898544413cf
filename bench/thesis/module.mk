# The load test of the flight system: docs/flight-benchmark.md. Its short form is among the tests.
BENCHES += bench/thesis/load
bench/thesis/load_SRCS := bench/thesis/load.c bench/thesis/line.c
bench/thesis/load_LIBS := -lhttp_parser
tools: $(B)/bench/thesis/load
