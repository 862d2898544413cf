# The programs behind the tables of docs/benchmarks.md. They are listed in BENCHES, and are measured
# as release builds.

BENCHES += bench/floor
bench/floor_SRCS := bench/floor.c

# Namespaces with delayed links, for bench/hosts.py.
BENCHES += bench/network
bench/network_SRCS := bench/network.c

# The event store alone, and stores in bulk.
BENCHES += bench/store
bench/store_SRCS := bench/store.c bench/store_write.c bench/store_read.c bench/store_generate.c bench/store_weigh.c

# Replication: core, host, codec, memory, one voter against none.
BENCHES += bench/raft
bench/raft_SRCS := bench/raft.c bench/raft_group.c bench/raft_one.c bench/raft_step.c

# Events into a view, beside what its store takes in bulk.
BENCHES += bench/view
bench/view_SRCS := bench/view.c

# A node's callers.
BENCHES += bench/rpc
bench/rpc_SRCS := bench/rpc.c bench/rpc_transfer.c bench/rpc_transport.c

# What it costs to check a token.
BENCHES += bench/auth
bench/auth_SRCS := bench/auth.c
bench/auth_LIBS := -lcjose

# Feeds: how soon, and how fast.
BENCHES += bench/feed
bench/feed_SRCS := bench/feed.c

# The account as a module: `troupe work --module build/release/bench/account.so`.
account_module := $(addprefix $(B)/lib/,bench/account_module.o \
	$(addprefix cmd/examples/account/,account.o account.pb-c.o payers.o))
$(B)/bench/account.so: $(account_module)
	$(call say,LD)
	@mkdir -p $(@D)
	$(Q)$(CC) $(filter-out -pie,$(ALL_LDFLAGS)) -shared -o $@ $^
-include $(account_module:.o=.d)
tools: $(B)/bench/account.so

-include bench/thesis/module.mk

# BENCH=NAME: a group of bench/groups.py. bench/run.py lists the other variables.
bench:
	$(Q)$(PYTHON) bench/run.py --check
	$(Q)$(MAKE) --no-print-directory --silent V=release all typescript $(BENCHES:%=build/release/%) \
	  build/release/bench/account.so build/release/tests/chaos/load
	$(Q)$(PYTHON) bench/run.py

# BENCH=rpc.many: a row or probe of the tables, as a flame graph in build/profile. Rows of nodes need few programs.
profiled = $(if $(filter rpc.% together.% cluster.%,$(BENCH)),build/release/bench/rpc,\
	typescript $(BENCHES:%=build/release/%) build/release/bench/account.so)
.PHONY: profile
profile:
	$(Q)$(PYTHON) bench/flame.py --check
	$(Q)$(MAKE) --no-print-directory --silent V=release all $(profiled)
	$(Q)$(PYTHON) bench/flame.py
