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
	cmd/given/entity.c \
	cmd/given/processes.c \
	cmd/given/routes.c \
	cmd/given/state.c \
	cmd/given/test.c \
	cmd/given/then.c \
	cmd/given/views.c \
	cmd/nearest.c \
	cmd/troupe/bench.c \
	cmd/troupe/client.c \
	cmd/troupe/cluster/admin.c \
	cmd/troupe/cluster/ask.c \
	cmd/troupe/cluster/check.c \
	cmd/troupe/cluster/child.c \
	cmd/troupe/cluster/hashes.c \
	cmd/troupe/cluster/ports.c \
	cmd/troupe/cluster/recover.c \
	cmd/troupe/cluster/table.c \
	cmd/troupe/cluster/up.c \
	cmd/troupe/cluster/view.c \
	cmd/troupe/commands.c \
	cmd/troupe/frame.c \
	cmd/troupe/node.c \
	cmd/troupe/options.c \
	cmd/troupe/process.c \
	cmd/troupe/projection/ask.c \
	cmd/troupe/projection/orders.c \
	cmd/troupe/projection/rebuild.c \
	cmd/troupe/projection/standing.c \
	cmd/troupe/projection/table.c \
	cmd/troupe/queue.c \
	cmd/troupe/read.c \
	cmd/troupe/send.c \
	cmd/troupe/verify.c \
	cmd/troupe/view.c \
	cmd/troupe/watch.c \
	cmd/troupe/work/addresses.c \
	cmd/troupe/work/command.c \
	cmd/troupe/work/fault.c \
	cmd/troupe/work/hello.c \
	cmd/troupe/work/link.c \
	cmd/troupe/work/reactions.c \
	cmd/troupe/work/sessions.c \
	cmd/troupe/work/states.c \
	cmd/troupe/work/turns.c \
	cmd/trouped/address.c \
	cmd/trouped/assertion.c \
	cmd/trouped/config.c \
	cmd/trouped/gateway/answer.c \
	cmd/trouped/gateway/body.c \
	cmd/trouped/gateway/clients.c \
	cmd/trouped/gateway/elsewhere.c \
	cmd/trouped/gateway/front.c \
	cmd/trouped/gateway/gateway.c \
	cmd/trouped/gateway/health.c \
	cmd/trouped/gateway/keys.c \
	cmd/trouped/gateway/lookup.c \
	cmd/trouped/gateway/message.c \
	cmd/trouped/gateway/models.c \
	cmd/trouped/gateway/natives.c \
	cmd/trouped/gateway/openapi.c \
	cmd/trouped/gateway/pages.c \
	cmd/trouped/gateway/position.c \
	cmd/trouped/gateway/received.c \
	cmd/trouped/gateway/request.c \
	cmd/trouped/gateway/router.c \
	cmd/trouped/gateway/schemas.c \
	cmd/trouped/gateway/stream.c \
	cmd/trouped/gateway/terms.c \
	cmd/trouped/gateway/typed.c \
	cmd/trouped/gateway/upload.c \
	cmd/trouped/gateway/v1.c \
	cmd/trouped/lines.c \
	cmd/trouped/listener/callpool.c \
	cmd/trouped/listener/connection.c \
	cmd/trouped/listener/door.c \
	cmd/trouped/listener/listener.c \
	cmd/trouped/listener/peers.c \
	cmd/trouped/listener/socket.c \
	cmd/trouped/listener/url.c \
	cmd/trouped/role.c \
	cmd/trouped/screen.c \
	cmd/trouped/value.c \
	cmd/trouped/views/desk.c \
	cmd/trouped/views/views.c
cmd_LIBS := -lmicrohttpd -lz -lunistring

PROGRAMS += cmd/trouped/trouped
cmd/trouped/trouped_SRCS := cmd/trouped/main.c
cmd/trouped/trouped_LIBS := $(cmd_LIBS)
# Modules find troupe_* in the program that loads them, and protobuf_c_* in its shared library. Nothing
# else is shown: a module's own names would be taken for ours.
cmd/trouped/trouped_LDFLAGS := -Wl,--export-dynamic-symbol='troupe_*'

PROGRAMS += cmd/troupe/troupe
cmd/troupe/troupe_SRCS := cmd/troupe/main.c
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
