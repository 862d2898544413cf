# make dist: an archive, a wheel, an npm tarball, a Maven repository and an OCI image per architecture, into build/dist.
# make test-dist: installs and runs them in bare trees, as root. docs/building.md has both.
ARCHS ?= amd64 arm64
DIST  := build/dist
MACHINE_amd64 := x86_64
MACHINE_arm64 := aarch64
ifneq ($(filter-out amd64 arm64,$(ARCHS)),)
$(error ARCHS=$(ARCHS): the architectures are amd64 and arm64)
endif
DIST_CROSS = $(foreach arch,$(filter-out $(shell dpkg --print-architecture),$(ARCHS)),\
	gcc-$(subst _,-,$(MACHINE_$(arch)))-linux-gnu libc6-dev-$(arch)-cross)

.PHONY: dist test-dist
dist:
	$(Q)sh packaging/deps.sh dist default-jdk-headless maven $(DIST_CROSS)
	$(Q)$(MAKE) --no-print-directory sdk java $(ARCHS:%=dist-programs-%)
	$(Q)$(PYTHON) packaging/dist/package.py $(VERSION) $(ARCHS)

# Remove build/sysroot to get Debian's latest fixes.
.PRECIOUS: build/sysroot/%/complete
build/sysroot/%/complete: packaging/dist/sysroot.sh packaging/dist/libraries.sh packaging/dist/packages.txt
	$(Q)sh $< $* $(MACHINE_$*)-linux-gnu $(@D)

# The search path is DT_RPATH, which the libraries inherit from the program and which LD_LIBRARY_PATH
# does not override. Nothing is passed in the environment, so child processes are not affected.
dist-programs-%: SYSROOT = build/sysroot/$*/root
dist-programs-%: TRIPLET = $(MACHINE_$*)-linux-gnu
dist-programs-%: build/sysroot/%/complete FORCE
	$(Q)$(MAKE) --no-print-directory V=release B=build/dist-$* PORTABLE=1 DEBUGGER=-fno-omit-frame-pointer \
	  CC='$(TRIPLET)-gcc --sysroot=$(SYSROOT)' AR=$(TRIPLET)-ar PKG_CONFIG=false \
	  CPPFLAGS='-isystem $(SYSROOT)/usr/include/postgresql' LDFLAGS=-L$(SYSROOT)/usr/lib/$(TRIPLET) trouped troupe

ifdef PORTABLE
$(B)/cmd/trouped/trouped $(B)/cmd/troupe/troupe: $(B)/packaging/dist/old_glibc.o
ALL_LDFLAGS += -Wl,--disable-new-dtags,-rpath,'$$ORIGIN/../lib' \
	-Wl,--export-dynamic-symbol='arc4random*',--export-dynamic-symbol=_dl_find_object \
	-Wl,--export-dynamic-symbol='__isoc23_*',--export-dynamic-symbol=strlcpy,--allow-shlib-undefined
endif

# DIST_ARGS=Python or Archive.test_... runs a part.
test-dist: interop-tools
	$(Q)sh packaging/deps.sh packages
	$(Q)$(MAKE) --no-print-directory dist
	$(Q)$(WITH_TOOLS) $(PYTHON) tests/packages/downloads.py $(DIST_ARGS)
