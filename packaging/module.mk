# What a newcomer types: deps, run, test. Installation is in install.mk.
.PHONY: deps deps-build run demo test
deps:
	$(Q)sh packaging/deps.sh test
deps-build:
	$(Q)sh packaging/deps.sh build

RUN_DIR ?= run
run: deps-build
	$(Q)$(MAKE) --no-print-directory V=release all
	@sh packaging/run.sh build/release "$(RUN_DIR)"

# Three nodes, a flight schedule, one node killed: SCHEDULE=FILE takes another than the example.
demo: deps-build
	$(Q)$(MAKE) --no-print-directory V=release all
	@python3 packaging/demo.py "$(SCHEDULE)"

# Everything that CI runs; ends with one line "N passed, N failed". TEST_ARGS="--only debug,lint"
# runs some stages, "--list" names them.
test: deps
	$(Q)$(PYTHON) tests/run.py $(TEST_ARGS)

-include packaging/install.mk packaging/deb.mk packaging/chaos.mk packaging/interop.mk packaging/sdk.mk packaging/typescript.mk
