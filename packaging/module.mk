# What a newcomer types: deps, run, test. Installation is in install.mk.
.PHONY: deps deps-build deps-check deps-test run demo docs test test-full release-check
DEPS = CC='$(CC)' INCLUDES='$(INCLUDES) $(CPPFLAGS)' sh packaging/deps.sh
deps:
	$(Q)$(DEPS) full
	$(Q)sh packaging/runtimes.sh full
deps-test:
	$(Q)$(DEPS) test
	$(Q)sh packaging/runtimes.sh test
# These targets run programs in Python, and the second line's also its libraries or other languages.
t versions demo spin mutants profile install-java: | deps-test
docs release-check bench chaos conformance sdk lint-python: | deps
deps-build:
	$(Q)$(DEPS) build
deps-check:
	$(Q)$(DEPS) check

RUN_DIR ?= run
run: deps-build
	$(Q)$(MAKE) --no-print-directory V=release all
	@sh packaging/run.sh build/release "$(RUN_DIR)"

# Three nodes, a flight schedule, one node killed: SCHEDULE=FILE takes another than the example.
demo:
	$(Q)$(MAKE) --no-print-directory V=release all
	@$(PYTHON) packaging/demo.py "$(SCHEDULE)"

# The man pages and the reference are committed, so that installing and cross builds run no program.
docs:
	$(Q)$(MAKE) --no-print-directory all typescript
	$(Q)$(PYTHON) packaging/reference.py $(B)/cmd/troupe/troupe $(B)/cmd/trouped/trouped
	$(Q)$(PYTHON) -B packaging/site/metrics.py
	$(Q)$(PYTHON) -B packaging/site/source_tables.py
	$(Q)$(PYTHON) -B packaging/site/snippets.py
	$(Q)$(PYTHON) -B -m mkdocs build --strict -f packaging/site/mkdocs.yml

# The two tiers. Each ends with the line "N passed, N failed"; that of test-full counts both tiers.
# TEST_ARGS go to tests/run.py: "--only unit,lint" runs some groups of jobs, and "--list" lists them.
test: deps-test
	$(Q)exec $(PYTHON) tests/run.py --tier quick $(TEST_ARGS)
test-full: test deps
	$(Q)exec $(PYTHON) tests/run.py --tier full --resume $(TEST_ARGS)

# RELEASE_CHECK="--list", or the names of some checks, go to tests/release_check.py.
release-check:
	$(Q)exec $(PYTHON) -B tests/release_check.py $(RELEASE_CHECK)

-include packaging/install.mk packaging/deb.mk packaging/chaos.mk packaging/interop.mk packaging/sdk.mk packaging/dist.mk packaging/typescript.mk packaging/java.mk
