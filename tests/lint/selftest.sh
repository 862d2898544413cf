#!/bin/sh
# A guard that never failed proves nothing: plants one fault at a time in a copy of the tree and
# expects layers.awk and purity.sh to go red, and green without it. Prints one line per case and
# "N passed, N failed".
root=$(cd "$(dirname "$0")/../.." && pwd)
copy=$(mktemp -d) || exit 2
trap 'rm -rf "$copy"' EXIT
passed=0
failed=0

result() { # name, wanted status, found status
	if [ "$2" = "$3" ]; then
		passed=$((passed + 1))
		echo "ok     $1"
	else
		failed=$((failed + 1))
		echo "FAILED $1: status $3, expected $2"
	fi
}

layers() { # name, wanted status, file, line to plant
	mkdir -p "$copy/$(dirname "$3")"
	printf '%s\n' "$4" > "$copy/$3"
	(cd "$copy" && awk -f "$root/tests/lint/layers.awk" "$3") > "$copy/out" 2>&1
	status=$?
	result "layers: $1" "$2" "$status"
	if [ "$status" = 1 ] && ! grep -q "$3:1: layering:" "$copy/out"; then
		result "layers: $1 names the line" 0 1
	fi
}

purity() { # name, wanted status, C text
	mkdir -p "$copy/cmd/examples/account"
	printf '%s\n' "$3" > "$copy/cmd/examples/account/planted.c"
	(cd "$copy" && ${CC:-cc} -c -o cmd/examples/account/planted.o cmd/examples/account/planted.c) || exit 2
	sh "$root/tests/lint/purity.sh" "$copy/cmd/examples/account/planted.o" > "$copy/out" 2>&1
	result "purity: $1" "$2" $?
}

layers 'downwards is fine' 0 sharding/region/a.c '#include "actors/call/call.h"'
layers 'upwards is not' 1 persistence/a.c '#include "actors/call/call.h"'
layers 'upwards with blanks is not' 1 persistence/a.c ' # include "actors/call/call.h"'
layers 'relative path' 1 runtime/sched/a.c '#include "lane.h"'
layers 'the contract as a path' 1 sharding/region/a.c '#include "proto/include/troupe/route.h"'
layers 'application reads the contract' 0 cmd/examples/account/a.c '#include <troupe/aggregate.h>'
layers 'application reads runtime/base' 0 cmd/examples/account/a.c '#include "runtime/base/bytes.h"'
layers 'application reads the registry' 1 cmd/examples/account/a.c '#include "actors/catalog/registry.h"'
layers 'application reads another' 1 cmd/examples/account/a.c '#include "cmd/examples/calculator/calculator.h"'
layers 'application reads the clock' 1 cmd/examples/account/a.c '#include <time.h>'
layers 'application prints' 1 cmd/examples/account/a.c '#include <stdio.h>'
layers 'runtime knows an application' 1 actors/entity/a.c '#include "cmd/examples/account/account.h"'

# A directory may include the public headers of a lower one, and nothing of a higher one.
border() { # lower directory, its public header, a private one, upper directory, its public header
	layers "$4 reads $1" 0 "$4/a.c" "#include \"$1/$2\""
	layers "$1 reads $4" 1 "$1/a.c" "#include \"$4/$5\""
	[ -z "$3" ] || layers "$4 reads a private header of $1" 1 "$4/a.c" "#include \"$1/$3\""
}
border persistence store.h db.h persistence/view view.h
border persistence/journal writer.h journal.h actors/call call.h
border actors/call call.h '' actors/catalog registry.h
border actors/catalog registry.h catalog_core.h actors/module out.h
border actors/module out.h '' actors/system progress.h
border actors/system progress.h '' actors/entity entity.h
border actors/entity entity.h dedupe.h actors/consumer/feed event.h
border actors/consumer/feed event.h '' actors/consumer/projection projections.h
border actors/consumer/projection projections.h runner.h actors/consumer/process processes.h
border actors/consumer/runs runs.h runs_core.h actors/consumer consumers.h
border sharding/raft raft.h raft_core.h sharding/replica replica.h
border sharding/replica replica.h replica_core.h sharding/transport transport.h
border sharding/transport transport.h transport_core.h sharding/cluster cluster.h
border sharding/cluster coordinator.h coordinator_core.h sharding/region region.h
border sharding/region region.h region_core.h sharding/feed feed.h
border sharding/feed feed.h feed_core.h sharding/recover recover.h
border sharding/recover recover.h meta_log.h sharding/node node.h
border sharding/node node.h node_core.h sdk/c/testkit test.h
border cmd/trouped/effects effects.h http_attempt.h cmd/trouped/config config.h
border cmd/trouped/net net.h net_core.h cmd/trouped/rpc rpc_server.h
border cmd/trouped/net net.h net_core.h cmd/trouped/http http_server.h
border cmd/trouped/rpc rpc_server.h peers.h cmd/trouped/http http_server.h
layers 'parts of one whole share private headers' 0 sharding/services/a.c '#include "sharding/node/node_core.h"'
layers 'the servers read the internal client' 0 cmd/trouped/http/a.c '#include "cmd/trouped/internal_client.h"'
layers 'it does not read them' 1 cmd/trouped/internal_client.c '#include "cmd/trouped/rpc/rpc_server.h"'
layers 'a directory without a layer' 1 actors/new/a.c '#include "runtime/base/err.h"'
layers 'the receiver reads the store' 1 sdk/c/queue/a.c '#include "persistence/store.h"'
layers 'the event browser reads the clock' 1 cmd/event_browser/a.c '#include <time.h>'
layers 'the flight loader is no application' 0 cmd/examples/flight_loader/a.c '#include <time.h>'
layers 'an application reads the loader' 1 cmd/examples/flight/a.c '#include "cmd/examples/flight_loader/csv.h"'
layers 'the daemon reads a private header of flights' 1 cmd/trouped/main.c '#include "cmd/examples/flight_loader/job.h"'
layers 'applications.h wires flights in' 0 cmd/applications.h '#include "cmd/examples/flight_loader/loads.h"'
layers 'nobody else does' 1 cmd/trouped/config/config.c '#include "cmd/examples/flight_loader/loads.h"'
layers 'the daemon reads a private header of consumers' 1 cmd/trouped/main.c '#include "cmd/trouped/consumers/consumers_core.h"'

layers 'rocksdb outside persistence' 1 sharding/node/a.c '#include <rocksdb/c.h>'
layers 'nng below the client' 1 runtime/sched/a.c '#include <nng/nng.h>'
layers 'the receiver has a socket' 0 sdk/c/queue/receiver.c '#include <nng/nng.h>'
layers 'what it sorts with has none' 1 sdk/c/queue/sequence.c '#include <nng/nng.h>'
layers 'nor a clock' 1 sdk/c/queue/heads.c '#include <time.h>'
layers 'product reads tests' 1 cmd/troupe/a.c '#include "tests/support/test.h"'
layers 'tests read everything' 0 tests/unit/cmd/a.c '#include "cmd/trouped/rpc/rpc_server.h"'
layers 'stand-alone fence' 1 runtime/sched/a.c 'atomic_thread_fence(memory_order_acquire);'

printf 'static int answer(void)\n{\n}\n' > "$copy/a.c"
printf 'static int listener_answer(void)\n{\n\treturn answer();\n}\n' > "$copy/b.c"
awk -f "$root/tests/lint/names.awk" "$copy/a.c" "$copy/b.c" > /dev/null
result 'names: each its own' 0 $?
awk -f "$root/tests/lint/names.awk" "$copy/a.c" "$copy/b.c" "$copy/a.c" "$copy/./a.c" > /dev/null
result 'names: one for two' 1 $?

purity 'arithmetic is fine' 0 'int account_f(int x); int account_f(int x) { return x + 1; }'
purity 'constants are fine' 0 'extern int account_x; int *const account_p = &account_x;'
purity 'the clock is not' 1 'long time(long *); long account_f(void); long account_f(void) { return time(0); }'
purity 'malloc is not' 1 'void *malloc(unsigned long); void *account_f(void); void *account_f(void) { return malloc(1); }'
purity 'printing is not' 1 'int puts(const char *); int account_f(void); int account_f(void) { return puts("x"); }'
purity 'another domain is not' 1 'int calculator_g(void); int account_f(void); int account_f(void) { return calculator_g(); }'
purity 'a static counter is not' 1 'int account_f(void); int account_f(void) { static int n; return ++n; }'
sh "$root/tests/lint/purity.sh" "$copy/missing.o" > /dev/null 2>&1
result 'purity: a missing object' 1 $?
sh "$root/tests/lint/purity.sh" > /dev/null 2>&1
result 'purity: no object' 2 $?

# run.py takes their word for it.
found=$(cd "$root" && grep -rlF '/* Threads: one. */' tests/unit | xargs grep -lE '\b(pthread|uv_thread|thrd)_create')
result "tests that say 'Threads: one' start none${found:+: $found}" '' "$found"

echo "$passed passed, $failed failed"
[ "$failed" = 0 ]
