# cmd: the daemon, the command line, and the test kit and the queue receiver of sdk/c. Nothing else includes
# from here but tests, which are linked with it like with any module.
cmd_SRCS := $(filter-out %/main.c cmd/commit.c $(examples_SRCS),$(call sources_in,cmd sdk/c))
cmd_PROTOS := sdk/c/queue/queue.proto
cmd_LIBS := -lunistring -lhttp_parser -lcjose -lz

PROGRAMS += cmd/trouped/trouped
cmd/trouped/trouped_SRCS := cmd/trouped/main.c cmd/commit.c
cmd/trouped/trouped_LIBS := $(cmd_LIBS)
# Modules find troupe_* in the program that loads them, and protobuf_c_* in its shared library. Nothing
# else is shown: a module's own names would be taken for ours. What only modules call has to be asked for.
cmd/trouped/trouped_LDFLAGS := -Wl,--export-dynamic-symbol='troupe_*',--undefined=troupe_effect
# The debug build's linker, gold, takes no pattern there.
cmd/trouped/trouped_LDFLAGS += $(if $(filter debug,$(V)),-fuse-ld=bfd)

PROGRAMS += cmd/troupe/troupe
cmd/troupe/troupe_SRCS := cmd/troupe/main.c cmd/commit.c
cmd/troupe/troupe_LIBS := -lunistring -lcjose
# `troupe work` loads the same modules. It links the built-in applications, and so all that modules call.
cmd/troupe/troupe_LDFLAGS := $(cmd/trouped/trouped_LDFLAGS)
# Only libraries call assert_handler.c, so the linker would leave it out.
cmd/trouped/trouped_LDFLAGS += -Wl,--undefined=__assert_fail

# Files served as they are, compiled in: pages.c.
cmd_PAGES := $(sort $(wildcard cmd/trouped/http/web/*.* cmd/examples/web/*.*))
$(B)/gen/cmd/trouped/http/pages.inc: cmd/trouped/http/web cmd/examples/web cmd/module.mk
	@mkdir -p $(@D)
	@i=0; for page in $(cmd_PAGES); do i=$$((i + 1)); \
	  printf 'static const unsigned char page_%d[] = {\n#embed "%s"\n};\n' $$i $$page; \
	  rows="$$rows{\"$$page\", page_$$i, sizeof(page_$$i)}, "; \
	done > $@; echo "static const struct page pages[] = {$$rows{}};" >> $@
$(B)/cmd/trouped/http/pages.o: $(B)/gen/cmd/trouped/http/pages.inc
