# sdk/java with Maven. Neither `make` nor `make test` needs it.
#
#   make java              the jars and their dependencies, in build/java/lib
#   make install-java      the package, into Maven's local repository
#   make test-java         its tests, with real nodes, and Checkstyle
#   make conformance-java  the conformance suite in Java; CONFORMANCE="'field-*' -v" goes to its runner
JAVA_SDK := sdk/java
JAVA_OUT := build/java
MVN      ?= mvn
# A build is too short for the optimizing compiler to pay off.
JAVA_MVN  = MAVEN_OPTS="-XX:TieredStopAtLevel=1 $$MAVEN_OPTS" $(MVN) -B -q -f $(JAVA_SDK)
JAVA_SOURCES := $(shell find $(JAVA_SDK) -name target -prune -o -type f -print 2>/dev/null)
JAVA_COLLECT  = rm -rf $(JAVA_OUT)/lib && mkdir -p $(JAVA_OUT) && \
  cp -r $(JAVA_SDK)/troupe-testing/target/dependency $(JAVA_OUT)/lib && touch $(JAVA_OUT)/lib.ok

.PHONY: java install-java test-java conformance-java
java: $(JAVA_OUT)/lib.ok

$(JAVA_OUT)/lib.ok: $(JAVA_SOURCES)
	$(call say,MVN)
	$(Q)$(JAVA_MVN) -Dmaven.test.skip package
	$(Q)$(JAVA_COLLECT)

install-java:
	$(Q)$(JAVA_MVN) -Dmaven.test.skip install

test-java: all
	$(Q)rm -rf $(JAVA_SDK)/*/target/surefire-reports
	$(Q)TROUPED=$(CURDIR)/build/$(V)/cmd/trouped/trouped TROUPE=$(CURDIR)/build/$(V)/cmd/troupe/troupe \
	  TROUPE_CONTEXT=none $(JAVA_MVN) package checkstyle:check
	$(Q)$(JAVA_COLLECT)

# A row starts about ten JVMs, so fewer rows run at once than in other languages.
conformance-java: all java
	$(Q)PYTHONDONTWRITEBYTECODE=1 python3 tests/conformance/run.py --language java --jobs $$(nproc) $(CONFORMANCE)
