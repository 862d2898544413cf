# What a newcomer types: deps, run, test. Installation is in install.mk.
.PHONY: deps deps-build deps-check deps-test run demo docs test test-full
DEPS = CC='$(CC)' INCLUDES='$(INCLUDES) $(CPPFLAGS)' sh packaging/deps.sh
deps:
	$(Q)$(DEPS) full
deps-test:
	$(Q)$(DEPS) test
deps-build:
	$(Q)$(DEPS) build
deps-check:
	$(Q)$(DEPS) check

RUN_DIR ?= run
run: deps-build
	$(Q)$(MAKE) --no-print-directory V=release all
	@sh packaging/run.sh build/release "$(RUN_DIR)"

# Three nodes, a flight schedule, one node killed: SCHEDULE=FILE takes another than the example.
demo: deps-build
	$(Q)$(MAKE) --no-print-directory V=release all
	@python3 packaging/demo.py "$(SCHEDULE)"

# The man pages and the reference are committed, so that installing and cross builds run no program.
docs: all
	$(Q)$(PYTHON) packaging/reference.py $(B)/cmd/troupe/troupe $(B)/cmd/trouped/trouped

# The two tiers. Each ends with the line "N passed, N failed"; that of test-full counts both tiers.
# TEST_ARGS go to tests/run.py: "--only unit,lint" runs some stages, and "--list" lists them.
test: deps-test
	$(Q)exec $(PYTHON) tests/run.py --tier quick $(TEST_ARGS)
test-full: test
	$(Q)$(DEPS) full
	$(Q)exec $(PYTHON) tests/run.py --tier full --resume $(TEST_ARGS)

-include packaging/install.mk packaging/deb.mk packaging/chaos.mk packaging/interop.mk packaging/sdk.mk packaging/dist.mk packaging/typescript.mk packaging/java.mk
