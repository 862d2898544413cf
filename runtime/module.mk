# runtime: errors, bytes, memory, loops, the actor scheduler, TLS. Uses nothing else of ours.
runtime_PREFIX := rt
runtime_SRCS := \
	runtime/base/arena.c \
	runtime/base/array.c \
	runtime/base/assert.c \
	runtime/base/budget.c \
	runtime/base/builds.c \
	runtime/base/crash.c \
	runtime/base/clock.c \
	runtime/base/cores.c \
	runtime/base/date.c \
	runtime/base/err.c \
	runtime/base/groups.c \
	runtime/base/hist.c \
	runtime/base/instant.c \
	runtime/base/log.c \
	runtime/base/memory.c \
	runtime/base/span.c \
	runtime/base/text.c \
	runtime/base/words.c \
	runtime/sched/actor.c \
	runtime/sched/ask.c \
	runtime/sched/lane.c \
	runtime/sched/loop.c \
	runtime/sched/post.c \
	runtime/sched/send.c \
	runtime/sched/sim.c \
	runtime/sched/slice.c \
	runtime/sched/stats.c \
	runtime/sched/supervise.c \
	runtime/sched/system.c \
	runtime/sched/timer.c \
	runtime/sched/wake.c \
	runtime/tls/authority.c \
	runtime/tls/certificate.c \
	runtime/tls/crowd.c \
	runtime/tls/fingerprint.c \
	runtime/tls/identity.c \
	runtime/tls/pem.c \
	runtime/tls/stream.c \
	runtime/tls/tls.c \
	runtime/tls/trust.c
