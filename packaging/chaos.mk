# Reliability with real processes: kill -9, power cut, damaged and full disks, partitions. Release build.
# CHAOS_SECONDS: how long the cluster is under faults (1800). CHAOS_ROUNDS="--rounds 20" and the like go
# to the single runs; each prints its seed.
CHAOS_RUNS := kill powercut damage upgrade calc_cluster grow failover zones cluster workers together everything
CHAOS_PY   := PYTHONDONTWRITEBYTECODE=1 $(PYTHON) tests/chaos
.PHONY: chaos $(CHAOS_RUNS:%=chaos-%)
chaos:
	$(Q)$(MAKE) --no-print-directory V=release tools typescript
	$(Q)EFFECTS_LONG=1 $(PYTHON) tests/integration/effects.py
	$(Q)$(CHAOS_PY)/all.py
$(CHAOS_RUNS:%=chaos-%): chaos-%:
	$(Q)$(MAKE) --no-print-directory V=release tools typescript
	$(Q)$(CHAOS_PY)/$*.py $(CHAOS_ROUNDS)

# The conformance suite. CONFORMANCE="--language python 'field-*' -v" goes to tests/conformance/run.py.
.PHONY: conformance
conformance:
	$(Q)$(MAKE) --no-print-directory V=release all typescript
	$(Q)PYTHONDONTWRITEBYTECODE=1 $(PYTHON) tests/conformance/run.py $(CONFORMANCE)
