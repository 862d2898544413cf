# make install, make uninstall: programs, the client library and the test kit for C, headers, pages.
#
# The library holds the client and the receiver of queues, without the runtime, and shows troupe_*
# only.
LIB_VERSION := 0
LIB_BASE    := proto/client/url.c proto/token.c runtime/base/assert.c runtime/base/err.c runtime/base/text.c \
	runtime/tls/fingerprint.c
LIB_SRCS    := proto/client/attach.c proto/client/blocking.c proto/client/client.c proto/client/credentials.c \
	proto/client/requests.c proto/client/nodes.c proto/client/pending.c proto/event_page.c proto/metadata.c \
	proto/buffer.c proto/client/routes.c proto/client/schedules.c proto/client/together_call.c proto/together.c \
	sdk/c/queue/copy.c sdk/c/queue/delivery.c sdk/c/queue/fetch.c sdk/c/queue/loss_counter.c sdk/c/queue/receiver.c \
	sdk/c/queue/sequence.c proto/trace.c proto/utf8.c proto/wire.c runtime/base/arena.c $(LIB_BASE)
# What needs OpenSSL is a member of its own in libtroupe.a, which troupe.pc asks for by the name of its
# table (proto/client/connections.h). Programs that are linked without it have no tls+tcp.
LIB_TLS     := proto/client/credentials.c proto/client/connections.c proto/client/link.c runtime/base/date.c \
	runtime/base/instant.c $(addprefix runtime/tls/,certificate.c pem.c stream.c tls.c trust.c) $(LIB_BASE)
LIB_PROTOS  := proto/troupe.proto
LIB_PLAIN   := $(LIB_SRCS:%.c=$(B)/lib/%.o) $(LIB_PROTOS:%.proto=$(B)/lib/%.pb-c.o)
LIB_OBJS    := $(sort $(LIB_PLAIN) $(LIB_TLS:%.c=$(B)/lib/%.o))
LIB_LIBS    := -lnng -lprotobuf-c -lssl -lcrypto -lpthread
LIB_SO      := libtroupe.so.$(LIB_VERSION)
LIBRARIES   := $(B)/lib/libtroupe.a $(B)/lib/$(LIB_SO) $(B)/lib/libtroupe-given.a

# Their own objects: shared code cannot be position-independent for executables only.
LIB_CFLAGS = $(filter-out -fPIE,$(ALL_CFLAGS)) $(WERROR) -fPIC -DPR_LIBRARY
$(B)/lib/%.o: %.c $(B)/.flags | $(PB_HEADERS)
	$(call say,CC)
	@mkdir -p $(@D)
	$(Q)$(CC) $(LIB_CFLAGS) -MMD -MP -c $< -o $@
$(B)/lib/%.pb-c.o: $(GEN)/%.pb-c.c $(B)/.flags
	$(call say,CC)
	@mkdir -p $(@D)
	$(Q)$(CC) $(filter-out -fPIE,$(GEN_CFLAGS)) -fPIC -MMD -MP -c $< -o $@
-include $(LIB_OBJS:.o=.d)

$(B)/lib/libtroupe.a: $(LIB_OBJS)
	$(call say,AR)
	$(Q)ld -r -o $(@:.a=.o) $(LIB_PLAIN)
	$(Q)ld -r -o $(@:.a=-tls.o) $(LIB_TLS:%.c=$(B)/lib/%.o)
	$(Q)for o in $(@:.a=.o) $(@:.a=-tls.o); do objcopy --wildcard --keep-global-symbol='troupe_*' $$o || exit 1; done
	$(Q)rm -f $@ && ar rcs $@ $(@:.a=.o) $(@:.a=-tls.o)
$(B)/lib/$(LIB_SO): $(LIB_OBJS) packaging/libtroupe.map
	$(call say,LD)
	$(Q)$(CC) $(filter-out -pie,$(ALL_LDFLAGS)) -shared -Wl,-soname,$(LIB_SO) \
	  -Wl,--version-script=packaging/libtroupe.map -Wl,-z,defs -o $@ $(LIB_OBJS) $(LIB_LIBS)

# The test kit, with those objects of the node that it needs; tx.o is called by projections alone.
# Static only: it is for test programs.
$(B)/lib/libtroupe-given.a: $(filter $(B)/sdk/c/testkit/%,$(call objects,cmd)) $(B)/persistence/view/tx.o $(ARCHIVES)
	$(call say,AR)
	@mkdir -p $(@D)
	$(Q)ld -r -S -o $(@:.a=.o) $^
	$(Q)objcopy --wildcard --keep-global-symbol='troupe_[a-z]*' $(@:.a=.o)
	$(Q)rm -f $@ && ar rcs $@ $(@:.a=.o)

.PHONY: libraries install uninstall
libraries: $(LIBRARIES)

BIN_DIR     := $(PREFIX)/bin
LIB_DIR     := $(PREFIX)/lib
INCLUDE_DIR := $(PREFIX)/include/troupe
MAN_DIR     := $(PREFIX)/share/man
DOC_DIR     := $(PREFIX)/share/doc/troupe
DATA_DIR    := $(PREFIX)/share/troupe
UNIT_DIR    := $(PREFIX)/lib/systemd/system
MAN_PAGES   := $(wildcard docs/man/*.[1-8])
man_path     = $(MAN_DIR)/man$(subst .,,$(suffix $(1)))/$(notdir $(1))
# Where the shells look for completions, each as SHELL:FILE below share/. Bash and fish load them by the
# command's name. Debian's zsh has another directory for /usr than for /usr/local.
COMPLETIONS := $(foreach name,troupe trouped,bash:bash-completion/completions/$(name) \
	fish:fish/vendor_completions.d/$(name).fish) \
	zsh:zsh/$(if $(and $(filter /usr,$(PREFIX)),$(wildcard /etc/debian_version)),vendor-completions,site-functions)/_troupe
completion_source = cmd/troupe/completion/troupe.$(firstword $(subst :, ,$(1)))
completion_path   = $(PREFIX)/share/$(lastword $(subst :, ,$(1)))
# Dashboard, alerts, the files for containers, and a file of settings to begin with.
DATA_FILES  := $(filter-out %_test.yml,$(patsubst packaging/%,%,\
	$(wildcard $(addprefix packaging/,grafana/* prometheus/* container/*.yaml helm/*.* helm/templates/* trouped.conf))))
# Pages lie beside each other there, so links lose their folder; what they point to comes along.
DOC_PAGES   := README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md SECURITY.md $(wildcard docs/*.md)
DOC_LINKS   := sed -e 's|](\.\./tests/conformance/|](../../troupe/conformance/|g' \
	-e 's|](docs/|](|g' -e 's,](\.\./\(proto\|sdk/c/queue\)/,](../../troupe/,g' \
	-e 's,](\.\./\(actors/access\|packaging\|persistence\)/,](../../troupe/,g' \
	-e 's,](\.\./\(README\|ARCHITECTURE\|CHANGELOG\|SECURITY\),](\1,g' -e 's,\[\([^]]*\)](\.\./\(tests/[^)]*\)),\1 (\2 in the source),g'
DOC_FILES   := LICENSE $(wildcard docs/*.png docs/*.svg)
SHOP_FILES  := $(filter-out %.pb-c.c %.pb-c.h,$(wildcard docs/shop/*.html \
	$(addprefix docs/shop/*/,Makefile *.c *.h *.proto *.py *.ts *.json *.java)))
DOC_TREES   := cmd/examples/account/account.c $(patsubst docs/%,%,\
	$(wildcard docs/tutorial/* docs/code/*/*.* docs/pekko/*.* docs/together/*.py docs/subscriptions/search.* docs/recipes/*/*.py docs/recipes/*/*.ts docs/examples/*/*.* docs/examples/*/*/*.* docs/*/*.svg docs/*/*.png) $(SHOP_FILES))
INSTALL     := install
FILLED      := sed -e 's|@PREFIX@|$(PREFIX)|g' -e 's|@VERSION@|$(VERSION)|g'

# A build of its own first, so that it is whole before the first file is copied.
install: deps-build
	$(Q)$(MAKE) --no-print-directory all libraries
	$(Q)$(INSTALL) -d $(addprefix "$(DESTDIR)",$(BIN_DIR) $(LIB_DIR)/pkgconfig $(INCLUDE_DIR) \
	  $(DOC_DIR) $(DATA_DIR) $(UNIT_DIR))
	$(Q)$(INSTALL) $(B)/cmd/trouped/trouped $(B)/cmd/troupe/troupe "$(DESTDIR)$(BIN_DIR)"
	$(Q)$(INSTALL) -m 644 $(LIBRARIES) "$(DESTDIR)$(LIB_DIR)"
	$(Q)ln -sf $(LIB_SO) "$(DESTDIR)$(LIB_DIR)/libtroupe.so"
	$(Q)$(INSTALL) -m 644 proto/include/troupe/*.h $(GEN)/proto/troupe.pb-c.h "$(DESTDIR)$(INCLUDE_DIR)"
	$(Q)sh packaging/protocol.sh "$(DESTDIR)$(DATA_DIR)"
	$(Q)$(foreach file,$(DATA_FILES),$(INSTALL) -D -m 644 packaging/$(file) "$(DESTDIR)$(DATA_DIR)/$(file)" &&) true
	$(Q)$(foreach page,$(MAN_PAGES),$(INSTALL) -D -m 644 $(page) "$(DESTDIR)$(call man_path,$(page))" &&) true
	$(Q)$(foreach one,$(COMPLETIONS),$(INSTALL) -D -m 644 $(call completion_source,$(one)) \
	  "$(DESTDIR)$(call completion_path,$(one))" &&) true
	$(Q)$(foreach page,$(DOC_PAGES),$(DOC_LINKS) $(page) > "$(DESTDIR)$(DOC_DIR)/$(notdir $(page))" &&) true
	$(Q)$(INSTALL) -m 644 $(DOC_FILES) "$(DESTDIR)$(DOC_DIR)"
	$(Q)$(foreach file,$(DOC_TREES),$(INSTALL) -D -m 644 $(firstword $(wildcard $(file) docs/$(file))) \
	  "$(DESTDIR)$(DOC_DIR)/$(file)" &&) true
	$(Q)$(FILLED) packaging/troupe.pc.in > "$(DESTDIR)$(LIB_DIR)/pkgconfig/troupe.pc"
	$(Q)$(FILLED) packaging/troupe-given.pc.in > "$(DESTDIR)$(LIB_DIR)/pkgconfig/troupe-given.pc"
	$(Q)$(FILLED) packaging/trouped.service.in > "$(DESTDIR)$(UNIT_DIR)/trouped.service"
	$(Q)[ -n "$(DESTDIR)" ] || [ "$$(id -u)" != 0 ] || ldconfig || true
	@echo "installed to $(DESTDIR)$(PREFIX)"

# What install wrote, and the directories that are Troupe's alone. Data is never touched.
uninstall:
	$(Q)rm -f $(addprefix "$(DESTDIR)",$(BIN_DIR)/trouped $(BIN_DIR)/troupe \
	  $(LIB_DIR)/libtroupe.a $(LIB_DIR)/libtroupe.so $(LIB_DIR)/$(LIB_SO) \
	  $(LIB_DIR)/libtroupe-given.a $(LIB_DIR)/pkgconfig/troupe-given.pc \
	  $(LIB_DIR)/pkgconfig/troupe.pc $(UNIT_DIR)/trouped.service \
	  $(foreach page,$(MAN_PAGES),$(call man_path,$(page))) $(foreach one,$(COMPLETIONS),$(call completion_path,$(one))))
	$(Q)rm -rf $(addprefix "$(DESTDIR)",$(INCLUDE_DIR) $(DOC_DIR) $(DATA_DIR))
	@echo "removed from $(DESTDIR)$(PREFIX)"
