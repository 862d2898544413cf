# Troupe: a clustered, event-sourced actor runtime.
#
#   make run        install what is missing, build a release, start one node with the examples
#   make demo       three nodes, a flight schedule in them, and one of them killed
#   make test       install what is missing, run the unit tests and short tests of real nodes
#   make test-full  the same, and then all other tests that CI runs
#   make            trouped and troupe, release build     make install  PREFIX=/usr/local, DESTDIR=
#   make deb        the packages troupe and troupe-dev, into build/deb
#   make dist       archive, wheel, npm tarball and image, for x86-64 and arm64, into build/dist
#   make sdk        the packages for Python and TypeScript without the node, into build/sdk
#
# After a change:
#   make t T=node   build and run the C or Python test of that name; C=word: only cases with that word
#   make check      the unit tests that the change concerns
#   make docs       rewrite the generated pages and the examples, and build the site into build/site
#   make fmt        rewrite in the house format           make lint     format, layers, purity, tidy
#
# The long forms of what test-full does, and the rest:
#   make release-check  as root: all long runs, resumable, with one table at the end
#   make chaos      kill -9, partitions, power cuts, damaged disks
#   make conformance  the protocol of workers, and every kind of change as deploy and as rollback
#   make sim        groups and whole clusters in one thread, from seeds: SEEDS=n SEED=s JOBS=n
#   make campaign-build  the cluster simulator at its fastest, into build/campaign
#   make explore    every order of events in small groups of the real core, DEPTH=n
#   make spin       models of members and hand-off, every state; every planted fault is found
#   make mutants    rules of consensus broken one by one, and the tests that notice
#   make fuzz       libFuzzer, FUZZ_SECONDS=n             make stress   threads against each other
#   make bench      the tables of bench/                  make coverage lines that unit tests reach
#   make profile    a flame graph of one of their rows: BENCH=rpc.many
#   make test-packages  as root: packages, unit and container in a bare Debian tree
#   make test-dist  as root: the files of make dist in bare Debian trees
#   make deps       install all that test-full needs      make clean    remove build/
#
# V = debug release asan tsan ubsan cov. Each keeps its own build/$(V); t, check and stress are debug
# builds, others release, unless V says so. VERBOSE=1 shows all.

V ?= $(if $(filter t check check-build stress,$(MAKECMDGOALS)),debug,release)
B := build/$(V)
FAST_LINKER := $(if $(wildcard /usr/bin/ld.gold),-fuse-ld=gold)
# Where tests are linked with shared libraries.
PIC := $(if $(filter release cov,$(V)),,-fPIC)
.DEFAULT_GOAL := all
MAKEFLAGS += --no-builtin-rules
.SUFFIXES:
.DELETE_ON_ERROR:
comma := ,
space := $() $()
hash  := \#

# Each release raises the minor version; tests/lint/versions.py lists the other places that name it.
VERSION := 0.25.0
PREFIX ?= /usr/local
DESTDIR ?=
# packaging/runtimes.sh fills these directories.
PYTHON := $(CURDIR)/build/venv/bin/python
export PATH := $(CURDIR)/build/venv/bin:$(CURDIR)/build/runtimes/bin:$(PATH)
# Goals that only build use all cores, unless the caller has given -j.
BUILD_GOALS := all trouped troupe tools libraries typescript java check check-build stress lint tidy build/%
ifeq ($(filter-out $(BUILD_GOALS),$(MAKECMDGOALS))$(findstring -j,$(shell echo "$$MAKEFLAGS")),)
MAKEFLAGS += -j$(shell nproc)
endif

# Bottom to top. A module may include headers of the modules to its left, never to its right.
MODULES := runtime proto persistence actors sharding

# Every C file in a module's directories is compiled into that module.
sources_in = $(sort $(wildcard $(foreach d,$(1),$(d)/*.c $(d)/*/*.c $(d)/*/*/*.c $(d)/*/*/*/*.c)))

PROGRAMS :=
UNIT_TESTS :=
STRESS_TESTS :=
FUZZERS :=
BENCHES :=
include $(MODULES:%=%/module.mk) cmd/examples/module.mk cmd/module.mk tests/module.mk bench/module.mk
-include local.mk

# ---- flags ----------------------------------------------------------------------------------
GEN      := $(B)/gen
# pkg-config says where the libraries are. Each is asked for alone, because some distributions have no .pc
# file for some of them. nng and http-parser have none at all, and are looked for beside the others.
PKG_CONFIG ?= pkg-config
PACKAGES := libprotobuf-c rocksdb libuv jansson sqlite3 libpq openssl zlib libzstd liblz4 libcurl expat
FOUND    := $(sort $(shell ask() { $(PKG_CONFIG) --cflags-only-I --libs-only-L "$$@" 2>/dev/null; }; \
            ask $(PACKAGES) || for package in $(PACKAGES); do ask $$package; done))
INCLUDES := -I. -Iproto/include -I$(GEN) $(patsubst -I%,-isystem %,$(filter -I%,$(FOUND)))
STD      := -std=c23 -D_GNU_SOURCE $(INCLUDES) --embed-dir=. $(CPPFLAGS)
WARN     := -Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes \
            -Wmissing-prototypes -Wold-style-definition -Wvla -Wundef -Wcast-align \
            -Wwrite-strings -Wformat=2 -Wimplicit-fallthrough -fno-common
# A backtrace or a profile needs only lines, which saves a fifth of the compiler's time. CFLAGS=-g adds the variables.
DEBUGGER := $(if $(filter debug,$(V)),-g,-g1) -fno-omit-frame-pointer
LIBS     := $(filter -L%,$(FOUND)) \
            -lprotobuf-c -lrocksdb -luv -lnng -ljansson -lsqlite3 -lpq -lssl -lcrypto -lz -lzstd -llz4 \
            -lcurl -lexpat -ldl -lpthread -lm

# GCC 16 if the machine has it. Debian 12 does not, but packaging/deps.sh can install clang 22 there.
CLANG := clang-22
C23   := $(shell for cc in gcc gcc-16; do [ "$$($$cc -dumpversion | cut -d. -f1)" -ge 16 ] && echo $$cc && exit; \
         done 2>/dev/null; echo $(CLANG))
CC_debug      := $(C23)
CC_release    := $(C23)
CC_asan       := $(CLANG)
CC_tsan       := $(CLANG)
CC_ubsan      := $(CLANG)
CC_cov        := $(CLANG)
CFLAGS_debug   := -O0 -DRT_DEBUG
# -flto gains nothing measurable, and takes a minute for each program.
CFLAGS_release  = -O2 -fPIE $(HARDENING)
LDFLAGS_release := -pie -Wl,-z,relro,-z,now
# Of unit tests and fuzzers alike: what guides those costs the tests little, and a second build a lot.
CFLAGS_asan    := -O1 -DRT_DEBUG -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all
# Many test programs are linked in each of these, which the usual linker takes a minute for.
LDFLAGS_debug  := $(FAST_LINKER)
LDFLAGS_asan   := -fuse-ld=lld
LDFLAGS_tsan   := -fuse-ld=lld
CFLAGS_tsan    := -O1 -DRT_DEBUG -fsanitize=thread
CFLAGS_ubsan   := -O1 -DRT_DEBUG -fsanitize=undefined -fno-sanitize-recover=undefined
CFLAGS_cov     := -O0 -DRT_DEBUG -fprofile-instr-generate -fcoverage-mapping
ifeq ($(filter $(V),debug release asan tsan ubsan cov),)
$(error unknown V=$(V))
endif
ifeq ($(origin CC),default)
CC := $(CC_$(V))
endif
ifeq ($(findstring clang,$(CC)),)
WARN += -Wlogical-op -Wduplicated-cond
endif
BRANCHES_x86_64  := -fcf-protection
BRANCHES_aarch64 := -mbranch-protection=standard
HARDENING := -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3 -fstack-protector-strong -fstack-clash-protection \
             $(BRANCHES_$(firstword $(subst -, ,$(shell $(CC) -dumpmachine 2>/dev/null))))
# .ci/run sets WERROR=-Werror. For users a new compiler's new warning is no reason to stop.
WERROR ?=
ALL_CFLAGS  = $(STD) $(WARN) $(DEBUGGER) $(PIC) $(CFLAGS_$(V)) $(CFLAGS)
ALL_LDFLAGS = $(CFLAGS_$(V)) $(LDFLAGS_$(V)) $(LDFLAGS)
# Under a sanitizer, most code takes longer to optimize than to run. Only what the fuzzers reach guides them.
# The asan build gives the warnings that the tsan build would.
HOT     := runtime/% proto/% persistence/% sdk/c/queue/% cmd/examples/flight/% sharding/raft/% sharding/cluster/allocate \
           sharding/cluster/copysets tests/support/% tests/clustersim/%
UNFUZZED := tests/unit/% tests/support/% tests/clustersim/% runtime/sched/% cmd/troupe/% sdk/c/testkit/% \
           $(foreach d,cluster node services recover repair region feed find,sharding/$(d)/%)
CHEAPER = $(and $(filter asan tsan,$(V)),$(filter-out $(HOT),$*),-O0) \
          $(and $(filter asan,$(V)),$(filter $(UNFUZZED),$*),-fno-sanitize=fuzzer-no-link) \
          $(and $(filter tsan,$(V)),$(filter-out tests/stress/%,$*),-w) \
          $(and $(filter release,$(V)),$(filter tests/unit/%,$*),-O0 -U_FORTIFY_SOURCE)
# Generated code is not ours to warn about. It only has tables, and functions that call protobuf-c.
GEN_CFLAGS  = $(STD) -w $(DEBUGGER) $(PIC) $(CFLAGS_$(V)) $(CFLAGS) \
              $(if $(filter asan tsan,$(V)),-O0 -fno-sanitize=fuzzer-no-link)

# A changed compiler or flag rebuilds; an unchanged one does not touch the stamp.
$(B)/.flags: FORCE
	@mkdir -p $(@D)
	@flags='$(CC) $(subst ','\'',$(ALL_CFLAGS) $(ALL_LDFLAGS))'; echo "$$flags" | cmp -s - $@ || \
	 { $(DEPS) compiler && echo "$$flags" > $@; }
FORCE:

Q := $(if $(VERBOSE),,@)
say = $(if $(VERBOSE),,@printf '  %-6s %s\n' '$(1)' '$(patsubst $(B)/%,%,$@)')

# ---- rules ----------------------------------------------------------------------------------
PROTOC     ?= $(if $(shell command -v protoc-c),protoc-c,protoc)
PROTOS     := $(foreach m,$(MODULES) examples cmd tests,$($(m)_PROTOS))
PB_HEADERS := $(PROTOS:%.proto=$(GEN)/%.pb-c.h)

$(GEN)/%.pb-c.c $(GEN)/%.pb-c.h &: %.proto
	$(call say,PROTO)
	@mkdir -p $(@D)
	$(Q)$(PROTOC) --c_out=$(GEN) $<

$(GEN)/%.pb-c.o: $(GEN)/%.pb-c.c $(B)/.flags
	$(call say,CC)
	$(Q)$(CC) $(GEN_CFLAGS) -MMD -MP -c $< -o $@

$(B)/%.o: %.c $(B)/.flags | $(PB_HEADERS)
	$(call say,CC)
	@mkdir -p $(@D)
	$(Q)$(CC) $(ALL_CFLAGS) $(WERROR) $(CHEAPER) $($*_CFLAGS) -MMD -MP -c $< -o $@

# Version and commit are in one object each. Their files are rewritten only when the value changes.
# COMMIT=hash names the commit of a tree that cannot tell it, such as the context of a container build.
update = mkdir -p $(@D); echo $(1) | cmp -s - $@ || echo $(1) > $@
$(GEN)/runtime/base/version.inc: FORCE
	@$(call update,'#define TROUPE_VERSION "$(VERSION)"')
$(GEN)/cmd/commit.inc: FORCE
	@commit='$(if $(filter command line,$(origin COMMIT)),$(COMMIT))'; commit=$${commit:-$$(sh packaging/commit.sh)}; \
	 commit=$$(echo "$$commit" | tr -cd 'A-Za-z0-9.+-' | cut -c1-48); \
	 [ -z "$$commit" -a -e $@ ] || { $(call update,"#define TROUPE_COMMIT \"$${commit:-unknown}\""); }
$(B)/runtime/base/version.o: $(GEN)/runtime/base/version.inc
$(B)/cmd/commit.o: $(GEN)/cmd/commit.inc

# A module or a program is $(name)_SRCS and its own messages, $(name)_PROTOS; $(name)_LIBS adds to LIBS,
# $(name)_LDFLAGS to the linker's flags.
objects = $($(1)_SRCS:%.c=$(B)/%.o) $($(1)_PROTOS:%.proto=$(GEN)/%.pb-c.o)

# Programs are linked with archives, upper modules before what they use; tests with shared libraries, so
# that a changed line relinks those and no test.
define module_rule
$(B)/lib$(1).a: $(objects)
	$$(call say,AR)
	$$(Q)rm -f $$@ && $(AR) rcs $$@ $$^
$(B)/lib$(1).so: $(objects) $(SHARED)
	$$(call say,LD)
	$$(Q)$(CC) $$(ALL_LDFLAGS) -shared -Wl,--as-needed -o $$@ $$^ $($(1)_LIBS) $(LIBS)
ARCHIVES := $(B)/lib$(1).a $(ARCHIVES)
SHARED += $(B)/lib$(1).so
endef
$(foreach m,$(MODULES) examples cmd,$(eval $(call module_rule,$(m))))

# The shared libraries that a test uses, once it is linked, are what makes it run again.
define program_rule
$(B)/$(1): $(objects) $(if $($(1)_SHARED),| $(SHARED),$(ARCHIVES))
	$$(call say,LD)
	@mkdir -p $$(@D)
	$$(Q)$(CC) $$(ALL_LDFLAGS) $($(1)_LDFLAGS) -o $$@ $$^ $$(filter %.so,$$|) $($(1)_LIBS) $(LIBS)
	@readelf -d $$@ | sed -n 's|.*\[\($(B)/.*\)]|$$@.passed: \1|p' > $$@.uses
endef
ALL_PROGRAMS := $(PROGRAMS) $(UNIT_TESTS) $(TEST_TOOLS) $(STRESS_TESTS) $(BENCHES) $(if $(filter asan,$(V)),$(FUZZERS))
$(foreach p,$(ALL_PROGRAMS),$(eval $(call program_rule,$(p))))

ALL_SRCS := $(sort $(foreach x,$(MODULES) examples cmd $(ALL_PROGRAMS),$($(x)_SRCS)))
-include $(ALL_SRCS:%.c=$(B)/%.d) $(UNIT_TESTS:%=$(B)/%.uses)

# ---- what people type -----------------------------------------------------------------------
.PHONY: all tools check-build check stress t fuzz sim bench coverage lint fmt-check fmt headers syntax layers names versions prefixes \
	purity tidy clean help FORCE
all: $(notdir $(PROGRAMS))
define short_name
$(notdir $(1)): $(B)/$(1)
.PHONY: $(notdir $(1))
endef
$(foreach p,$(PROGRAMS),$(eval $(call short_name,$(p))))

tools: all $(addprefix $(B)/,$(filter-out $(SKIP_TOOLS),$(TEST_TOOLS)))
check-build: tools $(UNIT_TESTS:%=$(B)/%) $(STRESS_TESTS:%=$(B)/%)

TEST_SECONDS ?= 300
SANITIZERS   := TSAN_OPTIONS=suppressions=tests/tsan.supp LSAN_OPTIONS=suppressions=tests/lsan.supp:print_suppressions=0
$(B)/%.passed: $(B)/%
	$(call say,TEST)
	@LLVM_PROFILE_FILE=$(B)/$(notdir $*).profraw $(SANITIZERS) \
	  timeout $(TEST_SECONDS) $< > $<.log 2>&1 || { cat $<.log; echo "FAILED: $<"; exit 1; }
	@touch $@
check: $(UNIT_TESTS:%=$(B)/%.passed)
stress: $(STRESS_TESTS:%=$(B)/%.passed)

t:
	@exec $(PYTHON) tests/run.py --test '$(T)' --case '$(C)' --variant $(V)

FUZZ_SECONDS ?= 60
fuzz:
	$(Q)$(MAKE) --no-print-directory V=asan $(FUZZERS:%=build/asan/%)
	$(Q)for f in $(FUZZERS); do mkdir -p build/corpus/$$f && \
	  build/asan/$$f -max_total_time=$(FUZZ_SECONDS) -rss_limit_mb=2048 build/corpus/$$f || exit 1; done

# SIM_FLAGS: -v, -k, ... as in tests/sim/main.c. Of clusters (tests/clustersim/) CLUSTER_SEEDS.
SEED  ?= 1
SEEDS ?= 1000
CLUSTER_SEEDS ?= $(SEEDS)
JOBS  ?= 2
sim: $(B)/tests/sim/sim $(B)/tests/clustersim/clustersim
	$(Q)$(B)/tests/sim/sim -s $(SEED) -n $(SEEDS) -j $(JOBS) $(SIM_FLAGS)
	$(Q)$(B)/tests/clustersim/clustersim -s $(SEED) -n $(CLUSTER_SEEDS) -j $(JOBS) $(SIM_FLAGS)
	$(Q)$(B)/tests/clustersim/clustersim nights -s $(SEED) -n 100 -j $(JOBS) $(SIM_FLAGS)

coverage:
	$(Q)$(MAKE) --no-print-directory V=cov check
	$(Q)llvm-profdata-22 merge -sparse -o build/cov/all.profdata build/cov/*.profraw
	$(Q)llvm-cov-22 report build/cov/$(firstword $(UNIT_TESTS)) \
	  $(patsubst %,--object build/cov/%,$(wordlist 2,99,$(UNIT_TESTS))) \
	  --instr-profile=build/cov/all.profdata $(filter-out tests/% bench/% cmd/%,$(ALL_SRCS))

C_FILES := $(shell git ls-files -co --exclude-standard '*.c' '*.h' ':!docs' ':!tests/fixtures' ':!tests/compat' ':!tests/conformance' 2>/dev/null)
H_FILES := $(filter %.h,$(C_FILES))
fmt:
	$(Q)clang-format-22 -i $(C_FILES)
fmt-check:
	$(Q)echo $(filter $(if $(SINCE),$(call to_format,$(changed)),%),$(C_FILES)) | xargs -r clang-format-22 --dry-run -Werror
layers:
	$(Q)awk -f tests/lint/layers.awk $(C_FILES)
names:
	$(Q)awk -f tests/lint/names.awk $(filter-out tests/% bench/%,$(C_FILES))
versions:
	$(Q)$(PYTHON) tests/lint/versions.py
$(B)/%.h.ok: %.h $(B)/.flags | $(PB_HEADERS)
	@mkdir -p $(@D)
	$(Q)$(CC) $(ALL_CFLAGS) -Werror -fsyntax-only -x c $< && touch $@
# A header must compile alone. The build already shows that for one that a C file includes first.
first_includes = $(shell awk '/^$(hash)(include|define|if)/ { if ($$1 == "$(hash)include") print $$2; nextfile }' \
	$(ALL_SRCS) | tr -d '"')
headers:
	$(Q)$(MAKE) --no-print-directory -s $(patsubst %,$(B)/%.ok,$(filter-out $(first_includes),$(H_FILES)))
DOMAIN_OBJS := $(patsubst %.c,$(B)/%.o,$(examples_SRCS))
purity: $(DOMAIN_OBJS)
	$(Q)sh tests/lint/purity.sh $^
prefixes: $(ARCHIVES)
	$(Q)$(foreach m,$(MODULES),nm -g --defined-only $(B)/lib$(m).a 2>/dev/null | awk -v p='^($($(m)_PREFIX))_' \
	  'NF == 3 && $$3 !~ p && $$3 !~ /^__/ { print "$(m)/: symbol without its prefix: " $$3; bad = 1 } END { exit bad }' || exit 1;)
# SINCE=COMMIT limits syntax and tidy to the C files that differ from that commit, or that include a header
# that does, and fmt-check to the files that differ. They check all files if their settings differ, or if the clone does
# not have the commit. CI passes SINCE=$(LINTED), a commit at which `make lint` passed on all files.
LINTED  := eebea8c2
changed  = $(shell git diff --name-only $(SINCE) -- 2>/dev/null || echo .clang-tidy .clang-format; \
           git ls-files -o --exclude-standard)
to_format = $(if $(filter %.clang-format,$(1)),%,$(1))
users_of = $(if $(1),$(shell grep -lF $(addprefix -e ,$(1:proto/include/%=%)) $(ALL_SRCS)))
concerns = $(if $(filter .clang-tidy,$(1)),%,$(1) $(call users_of,$(filter %.h,$(1))))
CHECKED  = $(filter $(if $(SINCE),$(call concerns,$(changed)),%),$(ALL_SRCS))
ANALYZED = $(filter-out tests/% bench/%,$(CHECKED))
# .ci/run builds the unit tests with clang alone. This shows that the default build would accept them too.
# The product needs no such check, because the release is built with gcc.
$(B)/%.c.ok: %.c FORCE | $(PB_HEADERS)
	$(Q)$(CC) $(ALL_CFLAGS) -Werror $($*_CFLAGS) -fsyntax-only $<
syntax:
	$(Q)$(MAKE) --no-print-directory -s V=debug FORCE $(patsubst %,build/debug/%.ok,$(filter tests/% bench/%,$(CHECKED)))
# What was found clean stays so until its object is rebuilt. The analyzer looks at so many states of
# each function; it knows 225,000 by itself, which takes over five times as long: TIDY_STATES=225000.
TIDY_STATES ?= 10000
TIDY_DEPTH  := $(addprefix --extra-arg=,-Xclang -analyzer-config -Xclang max-nodes=$(TIDY_STATES))
# These checks are about C++, Objective-C or other systems. They find nothing here, and take a quarter of the time.
TIDY_IDLE   := $(addprefix clang-analyzer-,osx.* optin.osx.* cplusplus.* optin.cplusplus.* webkit.* fuchsia.* optin.mpi.* \
               nullability.* apiModeling.llvm.* apiModeling.google.* optin.performance.GCDAntipattern) \
               bugprone-dangling-handle bugprone-sizeof-container bugprone-fold-init-type
# clang-tidy spends much of its time on small allocations.
FAST_MALLOC := GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.top_pad=16777216:glibc.malloc.tcache_count=1000
$(B)/%.tidy: $(B)/%.o .clang-tidy
	$(call say,TIDY)
	$(Q)$(FAST_MALLOC) clang-tidy-22 --quiet -p . --checks='$(subst $(space),,$(TIDY_IDLE:%=-%,))' $(TIDY_DEPTH) $*.c \
	  2>$@.log >&2 || { grep -v 'warnings generated' $@.log; exit 1; }
	@touch $@
tidy: compile_commands.json
	$(Q)$(MAKE) --no-print-directory -k FORCE $(ANALYZED:%.c=$(B)/%.tidy)
lint: fmt-check layers names versions headers prefixes purity tidy lint-python

compile_commands.json: Makefile $(MODULES:%=%/module.mk) tests/module.mk cmd/module.mk cmd/examples/module.mk bench/module.mk \
		$(sort $(dir $(ALL_SRCS))) | $(PB_HEADERS)
	$(file >$@,[)
	$(foreach s,$(ALL_SRCS),$(file >>$@,{"directory":"$(CURDIR)"$(comma)"file":"$(s)"$(comma)"command":"$(CLANG) $(STD) -Wall -Wextra -DRT_DEBUG -c $(s)"}$(if $(filter $(s),$(lastword $(ALL_SRCS))),,$(comma))))
	$(file >>$@,])

include packaging/module.mk

clean:
	rm -rf build compile_commands.json
help:
	@sed -n '/^#/!q; s/^# \{0,1\}//p' Makefile
