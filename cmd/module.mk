# cmd: the daemon and the command line. Nothing else includes from here but tests, which are linked with
# it like with any module.
cmd_SRCS := \
	cmd/applications.c \
	cmd/event.c \
	cmd/flight/cells.c \
	cmd/flight/command.c \
	cmd/flight/folder.c \
	cmd/flight/job.c \
	cmd/flight/kinds.c \
	cmd/flight/lanes.c \
	cmd/flight/load.c \
	cmd/flight/loads.c \
	cmd/flight/minima.c \
	cmd/flight/plan.c \
	cmd/flight/report.c \
	cmd/flight/row.c \
	cmd/flight/search.c \
	cmd/flight/source.c \
	cmd/flight/table.c \
	cmd/given/effects.c \
	cmd/given/entity.c \
	cmd/given/plans.c \
	cmd/given/processes.c \
	cmd/given/routes.c \
	cmd/given/state.c \
	cmd/given/test.c \
	cmd/given/then.c \
	cmd/given/timers.c \
	cmd/given/views.c \
	cmd/listing.c \
	cmd/nearest.c \
	cmd/option_help.c \
	cmd/path.c \
	cmd/trouped/address.c \
	cmd/trouped/assertion.c \
	cmd/trouped/config.c \
	cmd/trouped/ending.c \
	cmd/trouped/keys.c \
	cmd/trouped/keys_auto.c \
	cmd/trouped/keys_desk.c \
	cmd/trouped/keys_files.c \
	cmd/trouped/lines.c \
	cmd/trouped/local.c \
	cmd/trouped/machine.c \
	cmd/trouped/porter.c \
	cmd/trouped/role.c \
	cmd/trouped/room.c \
	cmd/trouped/safety.c \
	cmd/trouped/screen.c \
	cmd/trouped/value.c \
	cmd/trouped/views/desk.c \
	cmd/trouped/views/views.c
cmd_LIBS := -lunistring -lcurl
cmd_LISTS := $(addprefix cmd/,troupe/module.mk trouped/gateway/module.mk trouped/guard/module.mk trouped/listener/module.mk \
	trouped/consumers/module.mk trouped/effects/module.mk trouped/metrics/module.mk trouped/traces/module.mk trouped/troubles/module.mk)
include $(cmd_LISTS)

PROGRAMS += cmd/trouped/trouped
cmd/trouped/trouped_SRCS := cmd/trouped/main.c cmd/commit.c
cmd/trouped/trouped_LIBS := $(cmd_LIBS)
# Modules find troupe_* in the program that loads them, and protobuf_c_* in its shared library. Nothing
# else is shown: a module's own names would be taken for ours. What only modules call has to be asked for.
cmd/trouped/trouped_LDFLAGS := -Wl,--export-dynamic-symbol='troupe_*',--undefined=troupe_effect

PROGRAMS += cmd/troupe/troupe
cmd/troupe/troupe_SRCS := cmd/troupe/main.c cmd/commit.c
cmd/troupe/troupe_LIBS := -lunistring
# `troupe work` loads the same modules. It links the built-in applications, and so all that modules call.
cmd/troupe/troupe_LDFLAGS := $(cmd/trouped/trouped_LDFLAGS)

# Files served as they are, compiled in: pages.c.
cmd_PAGES := $(sort $(wildcard cmd/trouped/gateway/pages/*.*))
$(B)/gen/cmd/trouped/gateway/pages.inc: $(cmd_PAGES) cmd/trouped/gateway/pages cmd/module.mk
	@mkdir -p $(@D)
	@i=0; for page in $(notdir $(cmd_PAGES)); do \
	  echo "PAGE($$i, \"$$page\")"; i=$$((i + 1)); done > $@
$(B)/cmd/trouped/gateway/pages.o: $(B)/gen/cmd/trouped/gateway/pages.inc
