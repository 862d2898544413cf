# make dist: an archive, a wheel, an npm tarball, a Maven repository and an OCI image per architecture, into build/dist.
# make test-dist: installs and runs them in bare trees, as root. docs/building.md has both.
ARCHS ?= amd64 arm64
DIST  := build/dist
MACHINE_amd64 := x86_64
MACHINE_arm64 := aarch64
ifneq ($(filter-out amd64 arm64,$(ARCHS)),)
$(error ARCHS=$(ARCHS): the architectures are amd64 and arm64)
endif

.PHONY: dist test-dist
dist:
	$(Q)sh packaging/deps.sh dist
	$(Q)sh packaging/runtimes.sh full
	$(Q)$(MAKE) --no-print-directory $(ARCHS:%=build/sysroot/%/complete)
	$(Q)$(MAKE) --no-print-directory sdk-python sdk-typescript $(JAVA_OUT)/lib.ok $(ARCHS:%=dist-programs-%)
	$(Q)$(PYTHON) packaging/dist/package.py $(VERSION) $(ARCHS)

# Remove build/sysroot to get Debian's latest fixes.
.PRECIOUS: build/sysroot/%/complete
build/sysroot/%/complete: packaging/dist/sysroot.sh packaging/dist/libraries.sh packaging/dist/packages.txt
	$(Q)sh $< $* $(MACHINE_$*)-linux-gnu $(@D)

# This machine's architecture gets the compiler of `make`, whose code the tests and benchmarks have run. Clang compiles
# for the other. Both take glibc's headers from the sysroot, so the programs import nothing that is newer than those.
dist-programs-%: SYSROOT = build/sysroot/$*/root
dist-programs-%: TRIPLET = $(MACHINE_$*)-linux-gnu
dist-programs-%: IS_NATIVE = $(filter $(MACHINE_$*),$(shell uname -m))
dist-programs-%: build/sysroot/%/complete FORCE
	$(Q)$(MAKE) --no-print-directory V=release B=build/dist-$* PORTABLE=1 DEBUGGER=-fno-omit-frame-pointer \
	  CC='$(if $(IS_NATIVE),$(CC),$(CLANG) --target=$(TRIPLET)) --sysroot=$(SYSROOT)' PKG_CONFIG=false \
	  CPPFLAGS='-isystem $(SYSROOT)/usr/include/postgresql' \
	  LDFLAGS='-s -L$(SYSROOT)/usr/lib/$(TRIPLET) $(if $(IS_NATIVE),,-fuse-ld=lld-22)' trouped troupe

# The search path is DT_RPATH, which the libraries inherit from the program and which LD_LIBRARY_PATH
# does not override. Nothing is passed in the environment, so child processes are not affected.
ifdef PORTABLE
$(B)/cmd/trouped/trouped $(B)/cmd/troupe/troupe: $(B)/packaging/dist/old_glibc.o
ALL_LDFLAGS += -Wl,--disable-new-dtags,-rpath,'$$ORIGIN/../lib' \
	-Wl,--export-dynamic-symbol='arc4random*',--export-dynamic-symbol=_dl_find_object \
	-Wl,--export-dynamic-symbol='__isoc23_*',--export-dynamic-symbol=strlcpy,--allow-shlib-undefined
endif

# DIST_ARGS=Python or Archive.test_... runs a part.
test-dist: interop-tools
	$(Q)$(DEPS) packages
	$(Q)$(MAKE) --no-print-directory dist
	$(Q)$(WITH_TOOLS) $(PYTHON) tests/packages/downloads.py $(DIST_ARGS)
