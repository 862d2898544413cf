# sdk/java with Maven. Neither `make` nor `make test` needs it.
#
#   make java                the jars with their dependencies, and the example worker, in build/java
#   make install-java        the package and this build's node, into MAVEN_REPOSITORY
#   make test-java           its tests, with real nodes and PostgreSQL, and Checkstyle
#   make conformance-java    the conformance suite in Java; CONFORMANCE="'field-*' -v" goes to its runner
#   make chaos-workers-java  `make chaos-workers` with Java, Python and TypeScript workers for the same accounts
JAVA_SDK := sdk/java
JAVA_OUT := build/java
MVN      ?= mvn
MAVEN_REPOSITORY ?= $(HOME)/.m2/repository
# A build is too short for the optimizing compiler to pay off.
JAVA_MVN  = MAVEN_OPTS="-XX:TieredStopAtLevel=1 $$MAVEN_OPTS" $(MVN) -B -q -f $(JAVA_SDK)
JAVA_SOURCES := $(shell find $(JAVA_SDK) -name target -prune -o -type f -print 2>/dev/null)
JAVA_COLLECT  = rm -rf $(JAVA_OUT)/lib && mkdir -p $(JAVA_OUT) && \
  cp -r $(JAVA_SDK)/troupe-testing/target/dependency $(JAVA_OUT)/lib && touch $(JAVA_OUT)/lib.ok

.PHONY: java install-java test-java conformance-java chaos-workers-java
java: $(JAVA_OUT)/examples/Account.class

$(JAVA_OUT)/lib.ok: $(JAVA_SOURCES)
	$(call say,MVN)
	$(Q)$(JAVA_MVN) -Dmaven.test.skip package
	$(Q)$(JAVA_COLLECT)

install-java: $(JAVA_OUT)/lib.ok
	$(Q)$(MAKE) --no-print-directory V=release all
	$(Q)python3 -B packaging/dist/maven.py $(VERSION) build/release/cmd/trouped/trouped "$(MAVEN_REPOSITORY)"

test-java:
	$(Q)$(MAKE) --no-print-directory V=release all
	$(Q)python3 -B tests/java/run.py env $(JAVA_MVN) package checkstyle:check
	$(Q)$(JAVA_COLLECT)

$(JAVA_OUT)/examples/Account.class: $(JAVA_OUT)/lib.ok
	$(call say,JAVAC)
	$(Q)javac -cp '$(JAVA_OUT)/lib/*' -processor io.troupe.processor.TroupeProcessor -d $(@D) $(JAVA_SDK)/examples/*.java

chaos-workers-java: java
	$(Q)$(MAKE) --no-print-directory chaos-workers CHAOS_ROUNDS="--java $(CHAOS_ROUNDS)"

# A row starts about ten JVMs, so fewer rows run at once than in other languages.
conformance-java: all java
	$(Q)PYTHONDONTWRITEBYTECODE=1 python3 tests/conformance/run.py --language java --jobs $$(nproc) $(CONFORMANCE)
