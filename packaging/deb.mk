# make deb: the packages troupe and troupe-dev, into build/deb. make test-packages: they and the
# container's files, tried in a bare Debian tree. docs/debian.md and docs/containers.md have them.
DEB_DIR  ?= build/deb
# The sources whose `make install` is packed.
DEB_TREE ?= .
DEB_MAINTAINER ?= Troupe project <packages@troupe.invalid>
# A later commit gives a higher version. Without a repository there is only the program's own.
DEB_COMMIT   = $(shell TZ=UTC git log -1 --format=+%cd.%h --date=format-local:%Y%m%d%H%M%S 2>/dev/null)
DEB_VERSION ?= $(VERSION)$(DEB_COMMIT)
DEB_DATE     = $(shell git log -1 --format=%cD 2>/dev/null || date -R)

.PHONY: deb test-packages
# Debian's tools want debian/ at the top of what they build, so they get a folder of their own.
deb: export PACKED_MAINTAINER = $(DEB_MAINTAINER)
deb: export PACKED_VERSION = $(DEB_VERSION)
deb: export PACKED_DATE = $(DEB_DATE)
deb:
	$(Q)$(DEPS) deb
	$(Q)$(MAKE) --no-print-directory -C "$(DEB_TREE)" V=release all libraries
	$(Q)rm -f "$(DEB_DIR)"/troupe*_*.deb "$(DEB_DIR)"/troupe_*.changes "$(DEB_DIR)"/troupe_*.buildinfo
	$(Q)rm -rf "$(DEB_DIR)/troupe-packing" && mkdir -p "$(DEB_DIR)/troupe-packing"
	$(Q)umask 022 && $(MAKE) --no-print-directory -C "$(DEB_TREE)" V=release install PREFIX=/usr \
	  DESTDIR="$(abspath $(DEB_DIR))/troupe-packing/installed" > /dev/null
	$(Q)cp -r packaging/debian packaging/trouped.conf packaging/trouped.service.in docs/man/libtroupe.3 \
	  "$(DEB_DIR)/troupe-packing"
	$(Q)perl -pi -e 's/\@([A-Z]+)\@/$$ENV{"PACKED_$$1"}/g' \
	  "$(DEB_DIR)/troupe-packing/debian/control" "$(DEB_DIR)/troupe-packing/debian/changelog"
	$(Q)cd "$(DEB_DIR)/troupe-packing" && env -u MAKEFLAGS -u MAKELEVEL dpkg-buildpackage --build=binary --no-sign \
	  > ../build.log 2>&1 || { tail -n 30 ../build.log; exit 1; }
	$(Q)rm -rf "$(DEB_DIR)/troupe-packing" && ls "$(DEB_DIR)"/*.deb

# As root, with Debian's mirror at hand. PACKAGES_ARGS=Debian or Containers runs one half.
test-packages: interop-tools
	$(Q)$(DEPS) packages
	$(Q)sh packaging/runtimes.sh full
	$(Q)$(MAKE) --no-print-directory deb
	$(Q)$(WITH_TOOLS) $(PYTHON) tests/packages/check.py $(PACKAGES_ARGS)
