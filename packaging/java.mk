# sdk/java with Maven. Neither `make` nor `make test` needs it.
#
#   make java                the jars with their dependencies, and the workers of the chaos tests, in build/java
#   make install-java        the package and this build's node, into MAVEN_REPOSITORY
#   make test-java           its tests, with real nodes and PostgreSQL, and Checkstyle
#   make conformance-java    the conformance suite in Java; CONFORMANCE="'field-*' -v" goes to its runner
#   make chaos-workers-java  `make chaos-workers` with Java, Python and TypeScript workers for the same accounts
#   make chaos-everything-java  `make chaos-everything` with the application in Java
JAVA_SDK := sdk/java
JAVA_OUT := build/java
MVN      ?= mvn
MAVEN_REPOSITORY ?= $(HOME)/.m2/repository
# A build is too short for the optimizing compiler or a concurrent collector to pay off.
JAVA_QUICK := -XX:TieredStopAtLevel=1 -XX:+UseSerialGC
JAVA_MVN  = MAVEN_OPTS="$(JAVA_QUICK) $$MAVEN_OPTS" $(MVN) -B -q -f $(JAVA_SDK)
JAVA_SOURCES := $(shell find $(JAVA_SDK) -name target -prune -o -type f -print 2>/dev/null)
JAVAC         = javac $(JAVA_QUICK:%=-J%) -cp '$(JAVA_OUT)/lib/*' -processor io.troupe.processor.TroupeProcessor -d $(@D)

.PHONY: java install-java test-java conformance-java chaos-workers-java chaos-everything-java
java: $(JAVA_OUT)/examples/Account.class $(JAVA_OUT)/marked/EverythingApp.class $(JAVA_OUT)/unmarked/EverythingApp.class

$(JAVA_OUT)/lib.ok: $(JAVA_SOURCES)
	$(call say,MVN)
	$(Q)$(JAVA_MVN) -Dmaven.test.skip package
	$(Q)rm -rf $(@D)/lib && mkdir -p $(@D) && cp -r $(JAVA_SDK)/troupe-testing/target/dependency $(@D)/lib
	$(Q)cp $(JAVA_SDK)/troupe-testing/target/troupe-testing-$(VERSION).jar $(@D)/lib/troupe-testing.jar
	@touch $@

install-java: $(JAVA_OUT)/lib.ok
	$(Q)$(MAKE) --no-print-directory V=release all
	$(Q)python3 -B packaging/dist/maven.py $(VERSION) build/release/cmd/trouped/trouped "$(MAVEN_REPOSITORY)"

# It writes no jar, so programs that use build/java can run meanwhile.
test-java:
	$(Q)$(MAKE) --no-print-directory V=release all
	$(Q)python3 -B tests/java/run.py env $(JAVA_MVN) test checkstyle:check

$(JAVA_OUT)/examples/Account.class: $(JAVA_OUT)/lib.ok
	$(call say,JAVAC)
	$(Q)$(JAVAC) $(JAVA_SDK)/examples/*.java

# The two releases of everything.py differ in their personal markers.
$(JAVA_OUT)/%/EverythingApp.class: tests/chaos/EverythingApp.java $(JAVA_OUT)/lib.ok
	$(call say,JAVAC)
	$(Q)mkdir -p $(@D) && sed '$(if $(filter unmarked,$*),s/@Personal("wallet") //)' $< > $(@:.class=.java)
	$(Q)$(JAVAC) $(@:.class=.java)

chaos-workers-java chaos-everything-java: %-java: java
	$(Q)$(MAKE) --no-print-directory $* CHAOS_ROUNDS="--java $(CHAOS_ROUNDS)"

# A row starts about ten JVMs, so fewer rows run at once than in other languages.
conformance-java: all java
	$(Q)PYTHONDONTWRITEBYTECODE=1 python3 tests/conformance/run.py --language java --jobs $$(nproc) $(CONFORMANCE)
